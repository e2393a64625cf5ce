//! The components of a page. Each has a template of the same name in `templates/`, which escapes all text.

mod cell;
mod chart;
mod clock;
mod form;
pub(super) mod glossary;
mod notice;
mod page;
mod prose;
mod sorting;
mod table;

use askama::filters::HtmlSafe;
pub(super) use cell::{Cell, Link, Tone, grouped, hours, joined, quota_text, readable, sentence, words};
pub(super) use chart::{Bar, Chart, Unit};
pub(super) use clock::Clock;
pub(super) use form::{Choice, Control, Form, Input};
pub(super) use notice::Notice;
pub(super) use page::{
    Block, Frame, Menu, Page, Preset, ScreenGroup, ScreenLink, Section, Summary, Width, bare_page, framed_page,
};
pub(super) use prose::Prose;
pub(super) use sorting::Sorting;
pub(super) use table::Table;

// A nested component is already HTML, and must not be escaped again.
impl HtmlSafe for Cell {}
impl HtmlSafe for Chart {}
impl HtmlSafe for Form {}
impl HtmlSafe for Input {}
impl HtmlSafe for Link {}
impl HtmlSafe for Notice {}
impl HtmlSafe for Prose {}
impl HtmlSafe for Section {}
impl HtmlSafe for Table {}
impl HtmlSafe for glossary::Term {}
