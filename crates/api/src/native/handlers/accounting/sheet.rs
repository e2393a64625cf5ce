//! CSV responses whose rows are of several kinds, and therefore fill different columns.

use hyper::StatusCode;
use quartermaster_presentation::csv;

use super::period::bad;
use crate::native::handlers::{Call, Result};
use crate::native::schema::{DayState, PeriodCoverage};
use crate::response::Response;

/// Returns true if the request asks for CSV instead of JSON.
pub(in crate::native) fn is_requested(call: &Call) -> Result<bool> {
    match call.head.param("format") {
        None | Some("json") => Ok(false),
        Some("csv") => Ok(true),
        Some(_) => Err(bad("format", "expected json or csv")),
    }
}

/// A column's name and a formatted value.
pub(in crate::native) type Cell = (&'static str, String);

/// Creates a cell for a name or other text, which a spreadsheet must not interpret.
pub(in crate::native) fn text(column: &'static str, text: &str) -> Cell {
    (column, if text.is_empty() { String::new() } else { csv::quoted(text) })
}

/// Creates a cell for a number, date or flag.
pub(in crate::native) fn value(column: &'static str, value: impl ToString) -> Cell {
    (column, value.to_string())
}

/// Like [`value`], but leaves the cell empty for `None`.
pub(in crate::native) fn maybe(column: &'static str, value: Option<impl ToString>) -> Cell {
    (column, value.map_or_default(|value| value.to_string()))
}

/// Returns the cells that say how far a row can be relied on.
pub(in crate::native) fn coverage(coverage: Option<&PeriodCoverage>) -> Vec<Cell> {
    let Some(coverage) = coverage else { return Vec::new() };
    vec![
        value("complete", coverage.complete),
        value("final", coverage.is_final),
        text("provisional_days", &DayState::Provisional.days_in(&coverage.states)),
        text("unknown_days", &DayState::Unknown.days_in(&coverage.states)),
    ]
}

/// Formats parts per million as an exact percentage.
pub(in crate::native) fn percent(ppm: u64) -> String {
    format!("{}.{:04}", ppm / 10_000, ppm % 10_000)
}

/// A CSV file under construction.
pub(in crate::native) struct Sheet {
    columns: &'static [&'static str],
    /// The cells that every row has.
    common: Vec<Cell>,
    text: String,
}

impl Sheet {
    pub(in crate::native) fn new(columns: &'static [&'static str], common: Vec<Cell>) -> Sheet {
        Sheet { columns, common, text: format!("{}{}\n", csv::BOM, columns.join(",")) }
    }

    /// Appends a row. The cells may be in any order, and columns without a cell stay empty.
    pub(in crate::native) fn row(&mut self, cells: &[Cell]) {
        debug_assert!(cells.iter().all(|(column, _)| self.columns.contains(column)), "every cell has a column");
        let find = |column: &&str| cells.iter().chain(&self.common).find(|(name, _)| name == column);
        let line: Vec<&str> = self.columns.iter().map(|column| find(column).map_or("", |(_, cell)| cell)).collect();
        self.text.extend([line.join(",").as_str(), "\n"]);
    }

    pub(in crate::native) fn into_response(self, file: &str) -> Response {
        Response::of(StatusCode::OK, "text/csv; charset=utf-8", self.text)
            .with("content-disposition", &format!("attachment; filename=\"{file}.csv\""))
    }
}
