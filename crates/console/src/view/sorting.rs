//! The sort order of a table. It is stored in the page's `sort` parameter, for example `slaves.-Used today`.

use super::Cell;
use crate::url::Url;

const PARAMETER: &str = "sort";

pub(crate) struct Sorting {
    here: Url,
    table: String,
    /// The column's head; empty if the rows keep their order.
    pub(crate) head: String,
    pub(crate) is_descending: bool,
}

impl Sorting {
    pub(crate) fn new(here: Url, table: &str, default: &str) -> Sorting {
        let chosen =
            here.param(PARAMETER).strip_prefix(table).and_then(|rest| rest.strip_prefix('.')).unwrap_or(default);
        let (head, is_descending) = chosen.strip_prefix('-').map_or((chosen, false), |head| (head, true));
        Sorting { head: head.to_owned(), is_descending, table: table.to_owned(), here: here.clone() }
    }

    pub(crate) fn sort(&self, heads: &[&str], rows: &mut [Vec<Cell>]) {
        let Some(column) = heads.iter().position(|head| *head == self.head) else { return };
        let key = |row: &Vec<Cell>| row.get(column).map(Cell::sort_key);
        if self.is_descending {
            rows.sort_by_cached_key(|row| std::cmp::Reverse(key(row)));
        } else {
            rows.sort_by_cached_key(key);
        }
    }

    /// Returns the link and `aria-sort` value of a column heading. Amounts sort in descending order first.
    pub(super) fn link(&self, head: &str, is_amount: bool) -> (Url, &'static str) {
        let (descends, now) = match (head == self.head, self.is_descending) {
            (false, _) => (is_amount, ""),
            (true, false) => (true, "ascending"),
            (true, true) => (false, "descending"),
        };
        let sign = if descends { "-" } else { "" };
        (self.here.clone().with(PARAMETER, format!("{}.{sign}{head}", self.table)), now)
    }
}
