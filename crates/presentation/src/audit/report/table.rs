//! The tables of a report. Each is written in full as CSV, and its first rows are kept for the printable page.

use crate::csv::{BOM, line};

/// Maximum number of rows in a table, about as many as a spreadsheet can open.
pub(super) const MAX_ROWS: usize = 1_000_000;
/// Maximum size of a table. Only the pool and seat tables can come close.
pub(super) const MAX_TABLE_BYTES: usize = 96 << 20;

/// The name of a column, and its definition.
pub(super) type Column = (&'static str, &'static str);

/// The file name, title and columns of a table.
pub(super) struct Layout {
    pub(super) file: &'static str,
    pub(super) title: &'static str,
    /// Maximum number of rows on the printable page.
    pub(super) printed: usize,
    pub(super) columns: &'static [Column],
}

impl Layout {
    /// Returns the CSV header line.
    pub(super) fn head(&self) -> String {
        format!("{BOM}{}\n", self.columns.iter().map(|(name, _)| *name).collect::<Vec<_>>().join(","))
    }
}

pub(super) struct Table {
    pub(super) layout: &'static Layout,
    pub(super) csv: String,
    pub(super) printed: Vec<Vec<String>>,
    pub(super) rows: usize,
    left_out: usize,
}

impl Table {
    pub(super) fn new(layout: &'static Layout) -> Table {
        Table { layout, csv: layout.head(), printed: Vec::new(), rows: 0, left_out: 0 }
    }

    /// Adds a row, if there is room for it.
    pub(super) fn push(&mut self, cells: Vec<String>) {
        debug_assert_eq!(cells.len(), self.layout.columns.len(), "a cell for each column");
        if self.rows >= MAX_ROWS || self.csv.len() >= MAX_TABLE_BYTES {
            self.left_out += 1;
            return;
        }
        self.csv += &line(&cells);
        self.print(cells);
    }

    /// Adds a row to the printable page only.
    pub(super) fn print(&mut self, cells: Vec<String>) {
        self.rows += 1;
        if self.printed.len() < self.layout.printed {
            self.printed.push(cells);
        }
    }

    pub(super) fn extend(&mut self, rows: impl Iterator<Item = Vec<String>>) {
        for cells in rows {
            self.push(cells);
        }
    }

    /// Returns a note if rows were omitted.
    pub(super) fn note(&self) -> Option<String> {
        let file = self.layout.file;
        let left_out = self.left_out;
        (left_out > 0)
            .then(|| format!("{file} is too large, so its last {left_out} rows were omitted. Use a shorter period."))
    }
}

/// Returns the definitions of all columns, as CSV.
pub(super) fn definitions(tables: &[Table]) -> String {
    let layouts = tables.iter().map(|table| table.layout);
    let lines = layouts
        .flat_map(|layout| layout.columns.iter().map(|(name, definition)| line([layout.file, name, definition])));
    format!("{BOM}file,column,definition\n{}", lines.collect::<String>())
}
