//! Tables. On a narrow screen, the style sheet displays each row as a card.

use askama::Template;
use serde::Serialize;
use serde_json::{Value, json};

use super::glossary::Term;
use super::sorting::SortLink;
use super::{Block, Cell, Clock, Sorting, words};

/// Fields that identify a row, and therefore come first.
const NAMES: [&str; 8] = ["day", "user", "name", "label", "type", "pool", "slave", "stack"];

#[derive(Template)]
#[template(path = "table.html")]
pub(crate) struct Table {
    pub(super) heads: Vec<Term>,
    rows: Vec<Vec<Cell>>,
    /// The link of each column, or `None` if the table cannot be sorted by that column.
    sort_links: Vec<Option<SortLink>>,
}

impl Table {
    /// Creates a table. A last column of buttons is omitted if it is empty in every row.
    pub(crate) fn new(heads: &[impl AsRef<str>], rows: impl IntoIterator<Item = Vec<Cell>>) -> Table {
        let mut heads: Vec<Term> = heads.iter().map(|head| Term::new(head.as_ref())).collect();
        let rows: Vec<Vec<Cell>> = rows.into_iter().collect();
        if rows.iter().all(|row| row.last().is_some_and(Cell::is_blank)) {
            // The template only renders the cells that have a heading.
            heads.pop();
        }
        Table { heads, rows, sort_links: Vec::new() }
    }

    /// Turns the headings that `can_sort_by` accepts into links. The rows must already be sorted.
    pub(crate) fn sortable(self, sorting: &Sorting, can_sort_by: impl Fn(&str) -> bool) -> Table {
        let sort_link = |(column, head): (usize, &Term)| {
            let cells = || self.rows.iter().filter_map(|row| row.get(column));
            let can_sort =
                self.rows.len() > 1 && can_sort_by(&head.label) && cells().all(|cell| cell.class() != "buttons");
            can_sort.then(|| sorting.link(&head.label, cells().any(Cell::is_amount)))
        };
        Table { sort_links: self.heads.iter().enumerate().map(sort_link).collect(), ..self }
    }

    /// Creates a table from a complete set of rows, and sorts them.
    pub(crate) fn sorted(heads: &[&str], rows: impl IntoIterator<Item = Vec<Cell>>, sorting: &Sorting) -> Table {
        let mut rows: Vec<Vec<Cell>> = rows.into_iter().collect();
        sorting.sort(heads, &mut rows);
        Table::new(heads, rows).sortable(sorting, |_| true)
    }

    fn sort_link(&self, column: usize) -> Option<&SortLink> {
        self.sort_links.get(column)?.as_ref()
    }

    fn is_sortable(&self) -> bool {
        self.sort_links.iter().any(Option::is_some)
    }

    /// Creates a table of arbitrary objects, with a column for each field.
    pub(crate) fn of_objects(clock: &Clock, objects: &[impl Serialize]) -> Table {
        let objects: Vec<Value> = objects.iter().map(|object| json!(object)).collect();
        let mut names: Vec<&String> = objects.iter().filter_map(Value::as_object).flat_map(|row| row.keys()).collect();
        names.sort_by_key(|name| (NAMES.iter().position(|first| first == name).unwrap_or(NAMES.len()), *name));
        names.dedup();

        let row = |object: &Value| names.iter().map(|name| Cell::field(clock, name, &object[name])).collect();
        Table::new(&names.iter().map(|name| words(name)).collect::<Vec<_>>(), objects.iter().map(row))
    }

    /// Returns the table, or this text if it has no rows.
    pub(crate) fn or(self, empty: &'static str) -> Block {
        if self.rows.is_empty() { Block::Empty(empty) } else { Block::Table(self) }
    }

    /// Returns each column's heading and class. A column is right-aligned only if all its cells are numbers.
    fn columns(&self) -> Vec<(&Term, &'static str)> {
        // The CSS classes are "", "buttons" and "number". The empty one sorts first, so a single text cell makes the
        // whole column a text column.
        let class = |column: usize| self.rows.iter().filter_map(|row| row.get(column)).map(Cell::class).min();
        self.heads.iter().enumerate().map(|(column, head)| (head, class(column).unwrap_or_default())).collect()
    }
}
