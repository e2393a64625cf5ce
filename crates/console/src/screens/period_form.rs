//! The parts that the Statement and Renewals screens share: the choice of a period, and the notes on its coverage.
//!
//! There is one `PeriodCoverage` for volume and one for seats.

use quartermaster_api::response::Response;
use quartermaster_types::api::{Date, PeriodCoverage};

use super::period;
use crate::api::Result;
use crate::url::Url;
use crate::view::{Block, Form, Input, Link, Notice, Section, Tone};
use crate::visit::Visit;

/// Maximum number of rows in a table. The CSV file has all of them.
pub(super) const MAX_ROWS: usize = 100;
/// Maximum number of seat types that get sections of their own.
pub(super) const MAX_SEAT_TYPES: usize = 20;

/// Returns links to common periods, and a form with the dates and other `inputs`. `shown` is the displayed period, or
/// `None` after an error, in which case the form is open for corrections. Otherwise it is collapsed to `summary`, so
/// that the figures come first on a phone.
pub(super) fn picker(visit: &Visit, shown: Option<(Date, Date)>, summary: &'static str, inputs: Vec<Input>) -> Section {
    let inputs = period::inputs(visit, shown).into_iter().chain(inputs).collect();
    let form = Form::get(visit.here().with("period", ""), inputs, "Show");
    let form = if shown.is_some() { Block::CollapsedForm(summary, form) } else { form.into() };
    Section::new("Period").presets(period::presets(visit, shown)).block(form)
}

/// Returns the notes of a response, as a warning if the period is not completely covered.
pub(super) fn notes(notes: &[String], coverage: [&Option<PeriodCoverage>; 2]) -> Option<Notice> {
    let (first, rest) = notes.split_first()?;
    let is_complete = coverage.into_iter().flatten().all(|coverage| coverage.complete);
    Some(if is_complete {
        rest.iter().fold(Notice::new(Tone::Info, first), Notice::more)
    } else {
        Notice::new(Tone::Warning, "This period is only partly covered.").more(notes.join(" "))
    })
}

/// Says that only the first `limit` of `count` items are shown, if that is the case.
pub(super) fn truncation(count: usize, limit: usize, items: &str) -> Option<Block> {
    (count > limit)
        .then(|| Block::text(format!("Only {limit} of {count} {items} are shown. The CSV file has all of them.")))
}

/// Returns the link to a screen's CSV file.
pub(super) fn csv_link(visit: &Visit, file: &'static str) -> Link {
    Link::new("CSV", Url { pairs: visit.here().pairs, ..Url::page(file) })
}

/// Responds with the CSV form of an API request.
pub(crate) async fn export(visit: &Visit, request: Url) -> Result<Response> {
    visit.api.read(request.with("format", "csv")).await
}
