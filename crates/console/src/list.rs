//! Shows an API list as a section of a page, with filters, one page of rows, and an export link.
//!
//! A page may have several lists, so their parameters begin with the list's name: `slaves.search`, `slaves.after`.
//!
//! In the API's default order, `after` is the API's cursor. In any other order, it is the number of rows to skip. The
//! API sorts the rows if it offers that order; otherwise, up to [`MAX_SORTED_ROWS`] are fetched and sorted here.

use quartermaster_types::api::Page;
use serde::de::DeserializeOwned;

use super::api::Result;
use super::url::Url;
use super::view::{Block, Cell, Control, Form, Input, Link, Section, Sorting, Table, grouped};
use super::visit::Visit;

/// Rows on a page.
pub(super) const ROWS: usize = 50;
/// A list with fewer rows has no filters.
const MIN_FILTERED_ROWS: usize = 10;
/// Maximum number of rows that are sorted, which is one page of the API.
const MAX_SORTED_ROWS: usize = 10_000;

/// A parameter of the API that the reader can set.
#[derive(Clone, Copy)]
pub(super) enum Filter {
    /// A text input: name, label and input type.
    Typed(&'static str, &'static str, &'static str),
    /// A select: name, label and values.
    Choice(&'static str, &'static str, &'static [&'static str]),
    /// The page's own `search` parameter, which applies to several lists.
    PageSearch,
}

pub(super) const SEARCH: Filter = Filter::Typed("search", "Search by name", "search");

#[derive(Default)]
pub(super) struct List<'a> {
    pub(super) title: &'static str,
    /// The list's path in the API.
    pub(super) name: &'static str,
    /// Parameters that the page sets.
    pub(super) fixed_params: &'a [(&'a str, &'a str)],
    pub(super) filters: &'a [Filter],
    /// The column headings.
    pub(super) heads: &'a [&'a str],
    /// The text shown if there are no rows.
    pub(super) empty: &'static str,
    /// For lists that may be too long to sort here: the headings that the API can sort by, with their API names.
    pub(super) orders: &'a [(&'a str, &'a str)],
    /// The default sort column, with a leading `-` for descending order. If empty, the API's order is kept.
    pub(super) sorted_by: &'a str,
    /// The value of the API's `sort` parameter that yields the order of `sorted_by`. If this is not empty, the API does
    /// the sorting for that one order, even if `orders` does not list it.
    pub(super) default_order: &'static str,
}

impl List<'_> {
    /// Fetches the requested page of the list, and converts each item to cells with `row`.
    pub(super) async fn section<T: DeserializeOwned>(self, visit: &Visit, row: impl Fn(&T) -> Vec<Cell>) -> Section {
        self.section_without(visit, |_: &T| false, row).await
    }

    /// Like [`List::section`], but omits some items. Exports still include them.
    pub(super) async fn section_without<T: DeserializeOwned>(
        self,
        visit: &Visit,
        is_hidden: fn(&T) -> bool,
        row: impl Fn(&T) -> Vec<Cell>,
    ) -> Section {
        let sorting = self.sorting(visit);
        let page = if self.can_sort_by(&sorting.head) {
            self.sorted_page(visit, &sorting, is_hidden, row).await
        } else {
            let url = self.filtered(visit, Url::api(self.name)).with("after", self.param(visit, "after"));
            visit.api.get(url.with("limit", ROWS)).await.map(|page: Page<T>| rows_of(page, is_hidden, row))
        };
        let page = match page {
            Ok(page) => page,
            Err(problem) => return Section::new(self.title).blocks(self.form(visit)).block(problem),
        };

        let mut section = self.with_rows(visit, page.items, &page.next.unwrap_or_default());
        section.note = page.total.map_or_default(|total| grouped(total as u64));
        let is_sorted_here = self.can_sort_by(&sorting.head) && self.api_order(&sorting).is_none();
        if is_sorted_here && page.total > Some(MAX_SORTED_ROWS) {
            section.note += &format!(" (only the first {} are sorted)", grouped(MAX_SORTED_ROWS as u64));
        }
        section
    }

    /// Returns a page of the list in the order of a column.
    async fn sorted_page<T: DeserializeOwned>(
        &self,
        visit: &Visit,
        sorting: &Sorting,
        is_hidden: fn(&T) -> bool,
        row: impl Fn(&T) -> Vec<Cell>,
    ) -> Result<Page<Vec<Cell>>> {
        // A sorted list has no cursor, so it is fetched from its first row, and the rows of earlier pages are skipped.
        let skipped = self.param(visit, "after").parse().unwrap_or(0).min(MAX_SORTED_ROWS - ROWS);
        let end = skipped + ROWS;

        // If the API sorts, one row beyond this page is enough to tell whether there is a next page.
        let url = self.filtered(visit, Url::api(self.name));
        let order = self.api_order(sorting);
        let url = match &order {
            Some(order) => url.with("sort", order).with("limit", MAX_SORTED_ROWS.min(end + 1)),
            None => url.with("limit", MAX_SORTED_ROWS),
        };
        let page: Page<T> = visit.api.get(url).await?;

        let Page { items: mut rows, total, .. } = rows_of(page, is_hidden, row);
        if order.is_none() {
            sorting.sort(self.heads, &mut rows);
        }
        let next = (rows.len() > end).then(|| end.to_string());
        Ok(Page { items: rows.into_iter().skip(skipped).take(ROWS).collect(), next, total })
    }

    /// Returns the value of the API's `sort` parameter, if the API offers this order.
    fn api_order(&self, sorting: &Sorting) -> Option<String> {
        let sign = if sorting.is_descending { "-" } else { "" };
        if !self.default_order.is_empty() && format!("{sign}{}", sorting.head) == self.sorted_by {
            return Some(self.default_order.to_owned());
        }

        let (_, name) = self.orders.iter().find(|(head, _)| *head == sorting.head)?;
        Some(format!("{sign}{name}"))
    }

    /// Builds the section around these rows. `next` is the start of the next page, or empty on the last page.
    pub(super) fn with_rows(&self, visit: &Visit, rows: Vec<Vec<Cell>>, next: &str) -> Section {
        let is_first_page = self.param(visit, "after").is_empty();
        let is_entire_list =
            is_first_page && next.is_empty() && self.filter_values(visit).all(|(_, value)| value.is_empty());
        if rows.is_empty() && is_entire_list {
            return Section::new(self.title).block(Block::Empty(self.empty));
        }

        let form = if is_entire_list && rows.len() < MIN_FILTERED_ROWS { None } else { self.form(visit) };
        let empty =
            if next.is_empty() { "No matches." } else { "No matches so far. The search continues on the next page." };

        let page_url = |after: &str| visit.here().with(&self.key("after"), after);
        let mut pages = Vec::new();
        if !is_first_page {
            pages.push(Link::new("First page", page_url("")));
        }
        if !next.is_empty() {
            pages.push(Link::new("Next page", page_url(next)));
        }

        Section::new(self.title)
            .links([self.export(visit, "CSV", "csv")])
            .blocks(form)
            .block(Table::new(self.heads, rows).sortable(&self.sorting(visit), |head| self.can_sort_by(head)).or(empty))
            .blocks((!pages.is_empty()).then_some(Block::Links(pages)))
    }

    fn sorting(&self, visit: &Visit) -> Sorting {
        visit.sorting(self.name, self.sorted_by)
    }

    /// Returns true if a column is sortable. The journal is always chronological.
    fn can_sort_by(&self, head: &str) -> bool {
        let is_offered = self.orders.is_empty() || self.orders.iter().any(|(known, _)| *known == head);
        self.name != "journal" && self.heads.contains(&head) && is_offered
    }

    pub(super) fn export(&self, visit: &Visit, label: &'static str, extension: &str) -> Link {
        Link::new(label, self.filtered(visit, visit.page("export").join(&format!("{}.{extension}", self.name))))
    }

    /// Adds the filters to an address, as the API names them.
    pub(super) fn filtered(&self, visit: &Visit, url: Url) -> Url {
        let url = self.filter_values(visit).fold(url, |url, (name, value)| url.with(name, value.trim()));
        self.fixed_params.iter().fold(url, |url, (name, value)| url.with(name, value))
    }

    pub(super) fn param<'v>(&self, visit: &'v Visit, name: &str) -> &'v str {
        visit.param(&self.key(name))
    }

    fn key(&self, name: &str) -> String {
        format!("{}.{name}", self.name)
    }

    /// Returns the API name and the entered value of each filter.
    fn filter_values<'v>(&self, visit: &'v Visit) -> impl Iterator<Item = (&'static str, &'v str)> {
        self.filters.iter().map(move |filter| match *filter {
            Filter::Typed(name, ..) | Filter::Choice(name, ..) => (name, self.param(visit, name)),
            Filter::PageSearch => ("search", visit.param("search")),
        })
    }

    /// Returns the form with the list's own filters, if it has any.
    pub(super) fn form(&self, visit: &Visit) -> Option<Form> {
        let input = |filter: &Filter| {
            let (name, label, control) = match *filter {
                Filter::Typed(name, label, kind) => (name, label, Control::Line(kind)),
                Filter::Choice(name, label, values) => {
                    (name, label, Control::words([""].iter().chain(values).copied()))
                }
                Filter::PageSearch => return None,
            };
            Some(Input::new(&self.key(name), label, control).value(self.param(visit, name)))
        };

        let inputs: Vec<Input> = self.filters.iter().filter_map(input).collect();
        (!inputs.is_empty()).then(|| Form::get(visit.here().with(&self.key("after"), ""), inputs, "Filter"))
    }
}

fn rows_of<T>(page: Page<T>, is_hidden: fn(&T) -> bool, row: impl Fn(&T) -> Vec<Cell>) -> Page<Vec<Cell>> {
    let items: Vec<Vec<Cell>> = page.items.iter().filter(|&item| !is_hidden(item)).map(row).collect();
    let hidden = page.items.len() - items.len();
    Page { items, next: page.next, total: page.total.map(|total| total.saturating_sub(hidden)) }
}

/// Returns the URL with every list reset to its first page.
pub(super) fn first_pages(mut url: Url) -> Url {
    url.pairs.retain(|(name, _)| !name.ends_with(".after"));
    url
}
