//! The parts that the Statement and Renewals screens share: the choice of a period, and the notes on its coverage.

use quartermaster_api::api::response::Response;
use quartermaster_types::api::{Date, PeriodCoverage, PeriodPreset};

use crate::api::Result;
use crate::url::Url;
use crate::view::{Block, Control, Form, Input, Link, Notice, Section, Tone, words};
use crate::visit::Visit;

/// Maximum number of rows in a table. The CSV file has all of them.
pub(super) const MAX_ROWS: usize = 100;
/// Maximum number of seat types that get sections of their own.
pub(super) const MAX_SEAT_TYPES: usize = 20;

/// Adds the page's period to an API request. Dates take precedence over a preset.
pub(super) fn with_period(visit: &Visit, url: Url) -> Url {
    let (from, to) = (visit.param("from"), visit.param("to"));
    let preset = if from.is_empty() && to.is_empty() { visit.param("period") } else { "" };
    url.with("period", preset).with("from", from).with("to", to)
}

/// Returns a button for each preset, and a form with the dates and other `inputs`.
pub(super) fn picker(visit: &Visit, shown: Option<(Date, Date)>, inputs: Vec<Input>) -> Section {
    let preset = |word: &&str| {
        let url = visit.here().with("from", "").with("to", "").with("period", word);
        Link::new(words(&word.replace('-', " ")), url)
    };
    let date = |name, label, shown: Option<Date>| {
        let value = shown.map_or_else(|| visit.param(name).to_owned(), |date| date.to_string());
        Input::new(name, label, Control::Line("date")).value(&value)
    };
    let (from, to) = shown.unzip();
    let inputs = [date("from", "From", from), date("to", "To", to)].into_iter().chain(inputs).collect();
    Section::new("").block(Block::Links(PeriodPreset::WORDS.iter().map(preset).collect())).block(Form::get(
        visit.here().with("period", ""),
        inputs,
        "Show",
    ))
}

/// Returns the notes of a response, as a warning if the period is not completely covered.
pub(super) fn notes(notes: &[String], coverage: [&Option<PeriodCoverage>; 2]) -> Option<Notice> {
    let (first, rest) = notes.split_first()?;
    Some(if coverage.into_iter().flatten().all(|coverage| coverage.complete) {
        rest.iter().fold(Notice::new(Tone::Info, first), Notice::more)
    } else {
        Notice::new(Tone::Warning, "This period is only partly covered.").more(notes.join(" "))
    })
}

/// Says that only the first `most` of `count` items are shown, if that is the case.
pub(super) fn truncation(count: usize, most: usize, items: &str) -> Option<Block> {
    (count > most)
        .then(|| Block::text(format!("Only {most} of {count} {items} are shown. The CSV file has all of them.")))
}

/// Returns the link to a screen's CSV file.
pub(super) fn csv_link(visit: &Visit, file: &'static str) -> Link {
    Link::new("CSV", Url { pairs: visit.here().pairs, ..Url::page(file) })
}

/// Responds with the CSV form of an API request.
pub(crate) async fn export(visit: &Visit, request: Url) -> Result<Response> {
    visit.api.read(request.with("format", "csv")).await
}
