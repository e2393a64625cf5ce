//! The sort order of a table. It is stored in the page's `sort` parameter, for example `slaves.-Used today`.

use super::Cell;
use crate::url::Url;

const PARAMETER: &str = "sort";

pub(crate) struct Sorting {
    /// The URL of the page.
    here: Url,
    /// The name that distinguishes this table from the others on the page.
    table: String,
    /// The column's head; empty if the rows keep their order.
    pub(crate) head: String,
    pub(crate) is_descending: bool,
}

/// The link in the heading of a sortable column.
pub(super) struct SortLink {
    /// The page, sorted by this column or in the opposite direction.
    pub(super) url: Url,
    /// The column's current order, or empty if the table is not sorted by it.
    pub(super) aria_sort: &'static str,
}

impl Sorting {
    /// Reads the order from the page's URL. If that names no order for this table, `default` applies.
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

    /// Returns the link for a column heading. Amounts sort in descending order first.
    pub(super) fn link(&self, head: &str, is_amount: bool) -> SortLink {
        let is_current = head == self.head;
        let aria_sort = match (is_current, self.is_descending) {
            (false, _) => "",
            (true, false) => "ascending",
            (true, true) => "descending",
        };

        let link_descends = if is_current { !self.is_descending } else { is_amount };
        let sign = if link_descends { "-" } else { "" };
        let url = self.here.clone().with(PARAMETER, format!("{}.{sign}{head}", self.table));
        SortLink { url, aria_sort }
    }
}
