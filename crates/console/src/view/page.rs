//! Pages. A page consists of sections inside a common frame, and each section contains blocks.

use std::collections::BTreeMap;

use askama::Template;
use hyper::StatusCode;
use quartermaster_api::response::Response;

use super::cell::readable;
use super::glossary::Term;
use super::{Cell, Chart, Clock, Form, Link, Notice, Prose, Table};
use crate::api::{Problem, Result};
use crate::url::Url;
use crate::{assets, manual};

#[derive(Default)]
pub(crate) struct Page {
    /// The screen that it belongs to.
    screen: Option<&'static str>,
    title: String,
    lead: String,
    pub(crate) menus: Vec<Menu>,
    links: Vec<Link>,
    /// The actions in the "More" menu.
    more: Vec<Link>,
    sections: Vec<Section>,
    pub(crate) notices: Vec<Notice>,
    pub(crate) status: StatusCode,
    /// True if the console's JavaScript refreshes the page periodically.
    pub(crate) is_live: bool,
    /// True for forms, which have no historical view.
    is_form: bool,
}

#[derive(Default, Template)]
#[template(path = "section.html")]
pub(crate) struct Section {
    title: String,
    /// A short note next to the title.
    pub(crate) note: String,
    presets: Vec<Preset>,
    links: Vec<Link>,
    blocks: Vec<Block>,
    width: Width,
    is_collapsed: bool,
}

/// The part of a row that a section takes, where there is room for two.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Width {
    #[default]
    Full,
    Half,
    /// What a wide section leaves.
    Narrow,
    Wide,
    /// A column beside all other sections, for a form that confirms them.
    Beside,
}

pub(crate) enum Block {
    Text(Prose),
    /// The text shown instead of an empty table.
    Empty(&'static str),
    /// A secret that is shown once.
    Secret(String),
    /// A few large numbers.
    Tiles(Vec<(Term, Cell)>),
    Facts(Vec<(Term, Cell)>),
    /// Numbered steps, each with its text and its command.
    Steps(Vec<(&'static str, &'static str)>),
    /// Like `Steps`, for alternatives that are collapsed to a summary.
    Commands(&'static str, Vec<(&'static str, &'static str)>),
    /// Alternative actions, each with its button and a description.
    Offers(Vec<(Link, &'static str)>),
    Links(Vec<Link>),
    Notice(Notice),
    Table(Table),
    /// A table that is collapsed to this summary until the reader opens it.
    Collapsed(String, Table),
    Chart(Chart),
    Form(Form),
}

/// A control in the heading that changes what the page shows.
pub(crate) struct Menu {
    pub(crate) label: String,
    pub(crate) presets: Vec<Preset>,
    pub(crate) form: Form,
}

/// A link that selects the period of a page or a chart.
pub(crate) struct Preset {
    pub(crate) label: &'static str,
    pub(crate) url: Url,
    pub(crate) is_current: bool,
}

/// The attention badge and list in the page header.
pub(crate) struct Summary {
    pub(crate) badge: Cell,
    pub(crate) list: Option<Table>,
    /// The link to the items that the list leaves out.
    pub(crate) more: Option<Link>,
}

/// A part of the navigation. A screen that stands alone has no group title.
pub(crate) struct ScreenGroup {
    pub(crate) title: &'static str,
    pub(crate) screens: Vec<ScreenLink>,
}

/// An entry of the navigation.
pub(crate) struct ScreenLink {
    /// The screen's path below `/ui/`.
    pub(crate) name: &'static str,
    pub(crate) title: &'static str,
    pub(crate) url: Url,
}

/// The navigation and header that a signed-in user sees.
pub(crate) struct Frame<'a> {
    pub(crate) cluster: &'a str,
    pub(crate) user: Cell,
    pub(crate) node: &'a str,
    /// Names and URLs of the other nodes, offered if this one stops responding.
    pub(crate) others: Vec<(&'a str, &'a str)>,
    pub(crate) takes_writes: bool,
    pub(crate) can_look_back: bool,
    pub(crate) attention: Option<Summary>,
    pub(crate) data_time: String,
    pub(crate) navigation: Vec<ScreenGroup>,
    /// The target of the "Look back" form.
    pub(crate) here: Url,
    /// The time of a historical view, or empty for the present.
    pub(crate) at: String,
}

#[derive(Template)]
#[template(path = "page.html")]
struct Document<'a> {
    page: &'a Page,
    frame: Option<Frame<'a>>,
}

pub(crate) fn framed_page(page: &Page, frame: Frame<'_>) -> Response {
    Document { page, frame: Some(frame) }.response()
}

/// Renders a page for a signed-out user. It reveals nothing about the cluster.
pub(crate) fn bare_page(page: &Page) -> Response {
    Document { page, frame: None }.response()
}

impl Document<'_> {
    fn response(&self) -> Response {
        Response::of(self.page.status, "text/html; charset=utf-8", self.to_string())
    }
}

impl Page {
    pub(crate) fn new(screen: &'static str, title: &str) -> Page {
        Page { screen: Some(screen), title: readable(title), is_live: true, ..Page::default() }
    }

    pub(crate) fn form(screen: &'static str, title: &str) -> Page {
        Page { is_live: false, is_form: true, ..Page::new(screen, title) }
    }

    /// Adds an error notice and sets the HTTP status.
    pub(crate) fn problem(self, problem: Problem) -> Page {
        Page { status: problem.status, ..self }.notice(Notice::from(problem))
    }

    /// Sets the line below the title.
    pub(crate) fn lead(self, lead: &str) -> Page {
        if lead == self.title { self } else { Page { lead: readable(lead), ..self } }
    }

    pub(crate) fn links(mut self, links: impl IntoIterator<Item = Link>) -> Page {
        self.links.extend(links);
        self
    }

    /// Adds actions, most important first. The first that is not dangerous becomes the primary button, and the others
    /// go into a menu.
    pub(crate) fn actions(mut self, actions: impl IntoIterator<Item = Link>) -> Page {
        for action in actions {
            if action.is_dangerous || self.links.iter().any(|link| link.is_primary) {
                self.more.push(action);
            } else {
                self.links.push(Link { is_primary: true, ..action });
            }
        }
        self
    }

    pub(crate) fn notice(mut self, notice: impl Into<Option<Notice>>) -> Page {
        self.notices.extend(notice.into());
        self
    }

    pub(crate) fn section(mut self, section: impl Into<Option<Section>>) -> Page {
        self.sections.extend(section.into());
        self
    }

    pub(crate) const fn has_sections(&self) -> bool {
        !self.sections.is_empty()
    }

    /// Converts the times in all notices to the cluster's zone. This is a separate step, because the code that turns an
    /// error into a notice has no clock.
    pub(crate) fn localize_times(&mut self, clock: &Clock) {
        for notice in &mut self.notices {
            notice.localize_times(clock);
        }
        for block in self.sections.iter_mut().flat_map(|section| &mut section.blocks) {
            if let Block::Notice(notice) = block {
                notice.localize_times(clock);
            }
        }
    }

    fn belongs_to(&self, screen: &str) -> bool {
        self.screen == Some(screen)
    }

    /// Returns the page of the manual that explains this screen, unless this is an error page.
    fn topic(&self) -> Option<String> {
        self.screen.map(manual::page_about)
    }

    /// Returns the definitions of the labels and column headings on this page, by label.
    fn definitions(&self) -> BTreeMap<&str, &'static str> {
        let terms = self.sections.iter().flat_map(|section| &section.blocks).flat_map(|block| match block {
            Block::Tiles(facts) | Block::Facts(facts) => facts.iter().map(|(term, _)| term).collect(),
            Block::Table(table) => table.heads.iter().collect(),
            _ => Vec::new(),
        });
        terms.filter_map(|term| Some((term.label.as_str(), term.definition?))).collect()
    }
}

impl From<Problem> for Page {
    fn from(problem: Problem) -> Page {
        let title = match problem.status {
            StatusCode::NOT_FOUND => "Not found",
            StatusCode::FORBIDDEN => "Not allowed",
            StatusCode::GONE => "No longer available",
            _ => "Request failed",
        };
        Page { title: title.to_owned(), ..Page::default() }.problem(problem)
    }
}

impl Section {
    pub(crate) fn new(title: &str) -> Section {
        Section { title: readable(title), ..Section::default() }
    }

    pub(crate) fn width(self, width: Width) -> Section {
        Section { width, ..self }
    }

    /// Shows only the title, until the reader opens the section.
    pub(crate) fn collapsed(self) -> Section {
        Section { is_collapsed: true, ..self }
    }

    pub(crate) fn half(self) -> Section {
        self.width(Width::Half)
    }

    pub(crate) fn links(mut self, links: impl IntoIterator<Item = Link>) -> Section {
        self.links.extend(links);
        self
    }

    pub(crate) fn has_form(&self) -> bool {
        self.blocks.iter().any(|block| matches!(block, Block::Form(_)))
    }

    pub(crate) fn presets(self, presets: Vec<Preset>) -> Section {
        Section { presets, ..self }
    }

    pub(crate) fn block(self, block: impl Into<Block>) -> Section {
        self.blocks([block])
    }

    pub(crate) fn blocks(mut self, blocks: impl IntoIterator<Item = impl Into<Block>>) -> Section {
        self.blocks.extend(blocks.into_iter().map(Into::into));
        self
    }
}

impl Block {
    pub(crate) fn text(text: impl AsRef<str>) -> Block {
        Block::Text(Prose::plain(text.as_ref()))
    }

    pub(crate) fn tiles(tiles: impl IntoIterator<Item = (&'static str, Cell)>) -> Block {
        Block::Tiles(tiles.into_iter().map(|(label, cell)| (Term::new(label), cell)).collect())
    }

    pub(crate) fn facts(facts: impl IntoIterator<Item = (impl AsRef<str>, Cell)>) -> Block {
        Block::Facts(facts.into_iter().map(|(label, cell)| (Term::new(label.as_ref()), cell)).collect())
    }
}

impl From<Form> for Block {
    fn from(form: Form) -> Block {
        Block::Form(form)
    }
}

impl From<Problem> for Block {
    fn from(problem: Problem) -> Block {
        Block::Notice(problem.into())
    }
}

/// A block that fails shows its error, and the rest of the page is still rendered.
impl From<Result<Block>> for Block {
    fn from(block: Result<Block>) -> Block {
        block.unwrap_or_else(Block::from)
    }
}
