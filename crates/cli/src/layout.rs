//! Lays out tables and labeled lines. Output is fitted to the width of the terminal, but is never wrapped or
//! truncated when it is piped.

use comfy_table::{CellAlignment, ColumnConstraint, ContentArrangement, Table, Width, presets};
use quartermaster_client::types::Date;
use unicode_width::UnicodeWidthStr as _;

/// Number of spaces between columns.
const GAP: usize = 2;
/// Maximum length of a word that is never broken, which is that of a GUID.
const MAX_WORD_CHARS: usize = 36;
/// Minimum width of a column of wrapped text.
const MIN_TEXT_WIDTH: usize = 16;
/// Maximum width to which a cell is padded. Without a limit, one long name would add its length to every row.
const MAX_PADDED_WIDTH: usize = 100;

/// Returns the width of the terminal, or `None` if standard output is not a terminal.
pub(super) fn terminal_width() -> Option<usize> {
    let size = rustix::termios::tcgetwinsize(std::io::stdout()).ok()?;
    Some(usize::from(size.ws_col)).filter(|columns| *columns > 0)
}

/// Formats a table, right-aligning the columns whose indexes are in `right`. Returns an empty string for no rows.
pub(super) fn grid(heads: &[&str], rows: Vec<Vec<String>>, right: &[usize]) -> String {
    if rows.is_empty() { String::new() } else { grid_within(terminal_width(), heads, rows, right) }
}

/// Fits a table into `width` by wrapping cells and, if that is not enough, by dropping the last columns.
fn grid_within(width: Option<usize>, heads: &[&str], mut rows: Vec<Vec<String>>, right: &[usize]) -> String {
    let whole = render_unwrapped(heads, &rows, right);
    let Some(width) = width.filter(|width| whole.lines().any(|line| line.chars().count() > *width)) else {
        return whole;
    };

    // Allow comma-separated lists to wrap.
    for list in rows.iter_mut().flatten().filter(|cell| !cell.contains(' ')) {
        *list = list.replace(',', ", ");
    }

    let widths = fit(heads, &rows, width);
    let (visible, hidden) = heads.split_at(widths.len());
    rows.iter_mut().for_each(|row| row.truncate(visible.len()));
    let table = render_wrapped(visible, &rows, right, &widths);
    if hidden.is_empty() {
        return table;
    }

    let note = format!("(hidden columns: {}; pipe to less -S to see all)", hidden.join(", "));
    table + &wrap(&note, width).join("\n") + "\n"
}

/// The width that a column has been given, and the width at which none of its cells would wrap.
struct ColumnWidth {
    current: usize,
    wanted: usize,
}

impl ColumnWidth {
    const fn shortfall(&self) -> usize {
        self.wanted.saturating_sub(self.current)
    }
}

/// Returns the widths of as many leading columns as fit into `width`.
///
/// Each column first gets its minimum: enough for its longest word, and for a readable amount of text. The first column
/// that does not fit is dropped with all that follow it. The remaining space is then handed out.
///
/// For example, four columns with the minimums 4, 16, 10 and 8 want 4, 50, 12 and 8, and `width` is 40. With two gaps
/// of 2, the first three take 34, so the fourth is dropped. Of the 6 that remain, the third column gets 2 and the
/// second gets 4. The result is 4, 20 and 12.
fn fit(heads: &[&str], rows: &[Vec<String>], width: usize) -> Vec<usize> {
    let length = |text: &str| text.chars().count();
    // A cell that starts with a date is a time, which must stay on one line.
    let longest_word = |cell: &str| match cell.split(' ').next().map(str::parse::<Date>) {
        Some(Ok(_)) => length(cell),
        _ => cell.split(' ').map(length).max().unwrap_or_default(),
    };

    let mut columns = Vec::new();
    let mut used = 0;
    for (index, head) in heads.iter().enumerate() {
        let cells = || rows.iter().filter_map(|row| row.get(index)).map(String::as_str);
        let widest = cells().map(length).max().unwrap_or_default();
        let word = cells().chain([*head]).map(longest_word).max().unwrap_or_default();
        let unbroken_width = word.min(MAX_WORD_CHARS);
        let readable_width = widest.min(MIN_TEXT_WIDTH);
        let minimum = unbroken_width.max(readable_width).min(width).max(1);
        if index > 0 && used + minimum > width {
            break;
        }
        used += minimum + GAP;
        columns.push(ColumnWidth { current: minimum, wanted: widest.max(length(head)) });
    }

    // Widen the columns that need the least extra space first, so that as few as possible wrap.
    let mut spare = (width + GAP).saturating_sub(used);
    let mut order: Vec<&mut ColumnWidth> = columns.iter_mut().collect();
    order.sort_by_key(|column| column.shortfall());
    for column in order {
        let extra = column.shortfall().min(spare);
        column.current += extra;
        spare -= extra;
    }
    columns.into_iter().map(|column| column.current).collect()
}

/// Puts each row on one line. A cell that is wider than [`MAX_PADDED_WIDTH`] only shifts the rest of its own row.
fn render_unwrapped(heads: &[&str], rows: &[Vec<String>], right: &[usize]) -> String {
    let heads: Vec<String> = heads.iter().map(|head| (*head).to_owned()).collect();
    let lines = || std::iter::once(&heads).chain(rows);

    let mut widths = vec![0; lines().map(Vec::len).max().unwrap_or_default()];
    for (index, cell) in lines().flat_map(|cells| cells.iter().enumerate()) {
        if cell.width() <= MAX_PADDED_WIDTH {
            widths[index] = widths[index].max(cell.width());
        }
    }

    let mut text = String::new();
    for cells in lines() {
        let mut line = String::new();
        for (index, cell) in cells.iter().enumerate() {
            let padding = " ".repeat(widths[index].saturating_sub(cell.width()));
            line.extend(if right.contains(&index) { [padding.as_str(), cell] } else { [cell, padding.as_str()] });
            line.push_str(&" ".repeat(GAP));
        }
        text.push_str(line.trim_end());
        text.push('\n');
    }
    text
}

/// Wraps the cells of each column to its width.
fn render_wrapped(heads: &[&str], rows: &[Vec<String>], right: &[usize], widths: &[usize]) -> String {
    let mut table = Table::new();
    table.load_style(presets::NOTHING).set_content_arrangement(ContentArrangement::Disabled);
    table.set_header(heads).add_rows(rows);
    for (index, column) in table.column_iter_mut().enumerate() {
        column.set_padding((0, GAP as u16));
        if right.contains(&index) {
            column.set_cell_alignment(CellAlignment::Right);
        }
        if let Some(width) = widths.get(index).and_then(|width| u16::try_from(width + GAP).ok()) {
            column.set_constraint(ColumnConstraint::Absolute(Width::Fixed(width)));
        }
    }
    table.lines().map(|line| format!("{}\n", line.trim_end())).collect()
}

/// Formats a label and its text. Commands and multi-line text are not wrapped, because users copy them.
pub(super) fn labelled(label: &str, label_width: usize, text: &str) -> String {
    let may_wrap = !text.contains('\n') && !text.starts_with("quartermaster ");
    let text_width = match terminal_width() {
        Some(width) if may_wrap => width.saturating_sub(label_width + GAP).max(MIN_TEXT_WIDTH),
        _ => usize::MAX,
    };
    let lines = wrap(text, text_width);

    let labels = std::iter::once(label).chain(std::iter::repeat(""));
    labels
        .zip(lines)
        .map(|(label, line)| format!("{label:label_width$}  {line}").trim_end().to_owned() + "\n")
        .collect()
}

/// Wraps text after spaces and commas. A word longer than `width` gets its own line.
fn wrap(text: &str, width: usize) -> Vec<String> {
    let mut lines = Vec::new();
    let mut line = String::new();
    let mut used = 0;
    for word in text.split_inclusive([' ', ',']) {
        if used > 0 && used + word.trim_end().chars().count() > width {
            lines.push(std::mem::take(&mut line).trim_end().to_owned());
            used = 0;
        }
        line.push_str(word);
        used += word.chars().count();
    }
    lines.push(line);
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    const GUID: &str = "6a4d2a0c-1111-2222-3333-444455556666";

    fn table(width: Option<usize>) -> String {
        let row = [GUID, "2026-12-26 02:31 CET", "a sentence that is longer than its column may be", "19.5 GB"];
        grid_within(width, &["GUID", "LAST REPORT", "TEXT", "USED TODAY"], vec![row.map(str::to_owned).into()], &[3])
    }

    #[test]
    fn a_table_fits_every_terminal_and_breaks_no_guid() {
        for width in 36..140 {
            let text = table(Some(width));
            assert!(text.lines().all(|line| line.chars().count() <= width) && text.contains(GUID), "{width}:\n{text}");
            assert!(text.contains("19.5 GB") != text.contains("hidden columns"), "{width}:\n{text}");
        }
        assert!(table(Some(100)).contains("  2026-12-26 02:31 CET  "));
    }

    #[test]
    fn a_pipe_gets_everything_on_one_line() {
        assert_eq!(table(None).lines().count(), 2);
        assert_eq!(table(None), table(Some(200)));
    }

    #[test]
    fn columns_are_aligned_by_their_width_on_the_screen() {
        let rows = [["日本", "1", "a"], ["e\u{301}", "12345", ""]].map(|row| row.map(str::to_owned).into());
        let expected = "ID     USED  X\n日本      1  a\ne\u{301}     12345\n";
        assert_eq!(grid_within(None, &["ID", "USED", "X"], rows.into(), &[1]), expected);
    }

    #[test]
    fn a_wide_cell_adds_nothing_to_the_other_rows() {
        let wide = "x".repeat(70_000);
        let table = |width, first: &str, right: &[usize]| {
            let mut rows = vec![vec!["main".to_owned(), "1 B".to_owned()]; 1_000];
            rows[0][0] = first.to_owned();
            grid_within(width, &["INDEX", "USED"], rows, right)
        };

        for right in [&[0][..], &[]] {
            let piped = table(None, &wide, right);
            assert!(piped.lines().nth(1) == Some(&format!("{wide}  1 B")), "the cell is neither wrapped nor truncated");
            assert!(piped.lines().skip(2).eq(table(None, "main", right).lines().skip(2)));
            assert!(table(Some(80), &wide, right).len() < 2 * wide.len() + 1_000 * 80);
        }
    }

    #[test]
    fn text_wraps_after_spaces_and_commas() {
        assert_eq!(wrap("one two,three fourteen", 8), ["one two,", "three", "fourteen"]);
    }
}
