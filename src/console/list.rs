//! A list of the API as a section of a page: filters, one page of rows, and the export of all of them.
//!
//! A page may have several lists, so their parameters begin with the list's name: `slaves.search`, `slaves.after`.

use quartermaster_types::api::Page;
use serde::de::DeserializeOwned;

use super::url::Url;
use super::view::{Block, Cell, Control, Form, Input, Link, Section, Table, grouped};
use super::visit::Visit;

/// Rows on a page.
pub(super) const ROWS: usize = 50;

/// A parameter of the API that the reader can set.
#[derive(Clone, Copy)]
pub(super) enum Filter {
    /// Its name, its label and the type of its input.
    Typed(&'static str, &'static str, &'static str),
    /// Its name, its label and its values.
    Choice(&'static str, &'static str, &'static [&'static str]),
}

pub(super) const SEARCH: Filter = Filter::Typed("search", "Part of a name", "search");

#[derive(Default)]
pub(super) struct List<'a> {
    pub(super) title: &'static str,
    /// Its path in the API.
    pub(super) name: &'static str,
    /// Parameters that the page sets.
    pub(super) only: &'a [(&'a str, &'a str)],
    pub(super) filters: &'a [Filter],
    pub(super) heads: &'a [&'a str],
    /// What stands there while it has no rows.
    pub(super) empty: &'static str,
}

impl List<'_> {
    pub(super) async fn section<T: DeserializeOwned>(self, visit: &Visit, row: impl Fn(&T) -> Vec<Cell>) -> Section {
        let url =
            self.filtered(visit, Url::api(self.name)).with("limit", ROWS).with("after", self.param(visit, "after"));
        let page: Page<T> = match visit.api.get(url).await {
            Ok(page) => page,
            Err(problem) => return Section::new(self.title).blocks(self.form(visit)).block(problem),
        };
        let mut section = self.with_rows(visit, page.items.iter().map(row).collect(), &page.next.unwrap_or_default());
        section.note = page.total.map(|total| grouped(total as u64)).unwrap_or_default();
        section
    }

    /// The section with these rows. `next` is where the next page begins, if there is one.
    pub(super) fn with_rows(&self, visit: &Visit, rows: Vec<Vec<Cell>>, next: &str) -> Section {
        let is_first = self.param(visit, "after").is_empty();
        let is_whole = is_first && next.is_empty() && self.chosen(visit).all(|(_, value)| value.is_empty());
        if rows.is_empty() && is_whole {
            return Section::new(self.title).block(Block::Empty(self.empty));
        }
        let page = |after: &str| visit.here().with(&self.key("after"), after);
        let first = (!is_first).then(|| Link::new("First page", page("")));
        let empty =
            if next.is_empty() { "Nothing matches." } else { "Nothing matches so far. The next page searches on." };
        let next = (!next.is_empty()).then(|| Link::new("Next page", page(next)));
        let pages: Vec<Link> = first.into_iter().chain(next).collect();
        Section::new(self.title)
            .links([self.export(visit, "CSV", "csv")])
            .blocks(self.form(visit))
            .block(Table::new(self.heads, rows).or(empty))
            .blocks((!pages.is_empty()).then_some(Block::Links(pages)))
    }

    pub(super) fn export(&self, visit: &Visit, label: &'static str, ending: &str) -> Link {
        Link::new(label, self.filtered(visit, visit.page("export").join(&format!("{}.{ending}", self.name))))
    }

    /// Adds the filters to an address, as the API names them.
    pub(super) fn filtered(&self, visit: &Visit, url: Url) -> Url {
        let url = self.chosen(visit).fold(url, |url, (name, value)| url.with(name, value.trim()));
        self.only.iter().fold(url, |url, (name, value)| url.with(name, value))
    }

    pub(super) fn param<'v>(&self, visit: &'v Visit, name: &str) -> &'v str {
        visit.param(&self.key(name))
    }

    fn key(&self, name: &str) -> String {
        format!("{}.{name}", self.name)
    }

    fn chosen<'v>(&self, visit: &'v Visit) -> impl Iterator<Item = (&'static str, &'v str)> {
        self.filters.iter().map(|(Filter::Typed(name, ..) | Filter::Choice(name, ..))| (*name, self.param(visit, name)))
    }

    pub(super) fn form(&self, visit: &Visit) -> Option<Form> {
        let input = |filter: &Filter| {
            let (name, label, control) = match *filter {
                Filter::Typed(name, label, kind) => (name, label, Control::Line(kind)),
                Filter::Choice(name, label, values) => (name, label, Control::select([""].iter().chain(values))),
            };
            Input::new(&self.key(name), label, control).value(self.param(visit, name))
        };
        let inputs: Vec<Input> = self.filters.iter().map(input).collect();
        (!inputs.is_empty()).then(|| Form::get(visit.here().with(&self.key("after"), ""), inputs, "Filter"))
    }
}

/// The same address, with every list on its first page.
pub(super) fn first_pages(mut url: Url) -> Url {
    url.pairs.retain(|(name, _)| !name.ends_with(".after"));
    url
}
