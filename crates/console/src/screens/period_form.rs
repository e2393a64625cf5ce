//! The parts that the Statement and Renewals screens share: the choice of a period, and the notes on its coverage.
//!
//! There is one `PeriodCoverage` for volume and one for seats.

use quartermaster_api::response::Response;
use quartermaster_types::api::{Date, PeriodCoverage};

use super::period;
use crate::api::Result;
use crate::url::Url;
use crate::view::{Block, Form, Input, Link, Menu, Notice, Preset, Section, Tone};
use crate::visit::Visit;

/// Maximum number of rows in a table. The CSV file has all of them.
pub(super) const MAX_ROWS: usize = 100;
/// Maximum number of seat types that get sections of their own.
pub(super) const MAX_SEAT_TYPES: usize = 20;

/// Returns the menu that selects the period. `shown` is the first and last day that the page displays.
pub(super) fn period_menu(visit: &Visit, shown: (Date, Date), presets: Vec<Preset>) -> Menu {
    let current = presets.iter().find(|preset| preset.is_current).map_or("Custom", |preset| preset.label);
    let form = Form::get(visit.here().with("period", ""), period::inputs(visit, Some(shown)).into(), "Show");
    Menu { label: format!("Period: {current}"), presets, form }
}

/// Returns a menu that sets other parameters, and keeps the period.
pub(super) fn options_menu(visit: &Visit, label: &str, inputs: Vec<Input>) -> Menu {
    Menu { label: label.to_owned(), presets: Vec::new(), form: Form::get(visit.here(), inputs, "Show") }
}

/// Returns the fields of both menus as an open form, in which the user can correct a request that has failed.
pub(super) fn correction(visit: &Visit, inputs: Vec<Input>) -> Section {
    let inputs = period::inputs(visit, None).into_iter().chain(inputs).collect();
    Section::new("Period").presets(period::presets(visit, None)).block(Form::get(visit.here(), inputs, "Show"))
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
