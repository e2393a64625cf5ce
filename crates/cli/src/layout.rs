//! Lays out tables and labelled lines. On a terminal they fit its width; in a pipe nothing is wrapped or left out.

use comfy_table::{CellAlignment, ColumnConstraint, ContentArrangement, Table, Width, presets};
use quartermaster_client::types::Timestamp;

/// Blanks between two columns.
const GAP: usize = 2;
/// The longest word that is never broken: a GUID.
const WORD: usize = 36;
/// A column of sentences gets at least this width.
const SENTENCE: usize = 16;

/// The width of the terminal that standard output is.
pub(super) fn terminal_width() -> Option<usize> {
    let size = rustix::termios::tcgetwinsize(std::io::stdout()).ok()?;
    Some(usize::from(size.ws_col)).filter(|columns| *columns > 0)
}

/// A table of `rows` under `heads`. The columns in `right` hold numbers and are aligned to the right.
pub(super) fn grid(heads: &[&str], rows: Vec<Vec<String>>, right: &[usize]) -> String {
    grid_within(terminal_width(), heads, rows, right)
}

/// A table that is too wide gets times without seconds, then wrapped cells, and at last loses columns from its end.
fn grid_within(width: Option<usize>, heads: &[&str], mut rows: Vec<Vec<String>>, right: &[usize]) -> String {
    let whole = render(heads, &rows, right, &[]);
    let Some(width) = width.filter(|width| whole.lines().any(|line| line.chars().count() > *width)) else {
        return whole;
    };
    for cell in rows.iter_mut().flatten().filter(|cell| cell.parse::<Timestamp>().is_ok() && cell.ends_with('Z')) {
        *cell = cell.chars().take("2026-12-31T23:59".len()).chain(['Z']).collect();
    }
    for list in rows.iter_mut().flatten().filter(|cell| !cell.contains(' ')) {
        *list = list.replace(',', ", ");
    }
    let widths = fit(heads, &rows, width);
    let (shown, hidden) = heads.split_at(widths.len());
    rows.iter_mut().for_each(|row| row.truncate(shown.len()));
    let table = render(shown, &rows, right, &widths);
    if hidden.is_empty() {
        return table;
    }
    table + &wrap(&format!("(no room for {}; | less -S shows all)", hidden.join(", ")), width).join("\n") + "\n"
}

/// The widths of the first columns, as many as fit.
fn fit(heads: &[&str], rows: &[Vec<String>], width: usize) -> Vec<usize> {
    let length = |text: &str| text.chars().count();
    let (mut columns, mut used) = (Vec::new(), 0);
    for (at, head) in heads.iter().enumerate() {
        let cells = || rows.iter().filter_map(|row| row.get(at)).map(String::as_str);
        let widest = cells().map(length).max().unwrap_or_default();
        let word = cells().chain([*head]).flat_map(|cell| cell.split(' ')).map(length).max().unwrap_or_default();
        let least = word.min(WORD).max(widest.min(SENTENCE)).min(width).max(1);
        if at > 0 && used + least > width {
            break;
        }
        used += least + GAP;
        columns.push((least, widest.max(length(head))));
    }
    // the column that lacks least is served first
    let mut spare = (width + GAP).saturating_sub(used);
    let mut order: Vec<&mut (usize, usize)> = columns.iter_mut().collect();
    order.sort_by_key(|(least, wanted)| wanted.saturating_sub(*least));
    for (least, wanted) in order {
        let more = wanted.saturating_sub(*least).min(spare);
        (*least, spare) = (*least + more, spare - more);
    }
    columns.into_iter().map(|(width, _)| width).collect()
}

fn render(heads: &[&str], rows: &[Vec<String>], right: &[usize], widths: &[usize]) -> String {
    let mut table = Table::new();
    table.load_style(presets::NOTHING).set_content_arrangement(ContentArrangement::Disabled);
    table.set_header(heads).add_rows(rows);
    for (at, column) in table.column_iter_mut().enumerate() {
        column.set_padding((0, GAP as u16));
        if right.contains(&at) {
            column.set_cell_alignment(CellAlignment::Right);
        }
        if let Some(width) = widths.get(at).and_then(|width| u16::try_from(width + GAP).ok()) {
            column.set_constraint(ColumnConstraint::Absolute(Width::Fixed(width)));
        }
    }
    table.lines().map(|line| format!("{}\n", line.trim_end())).collect()
}

/// A text behind a label of this width. A text of several lines, and a command, are there to be copied: they stay whole.
pub(super) fn labelled(label: &str, label_width: usize, text: &str) -> String {
    let room = terminal_width().filter(|_| !text.contains('\n') && !text.starts_with("quartermaster "));
    let lines = wrap(text, room.map_or(usize::MAX, |width| width.saturating_sub(label_width + GAP).max(SENTENCE)));
    let labels = std::iter::once(label).chain(std::iter::repeat(""));
    labels
        .zip(lines)
        .map(|(label, line)| format!("{label:label_width$}  {line}").trim_end().to_owned() + "\n")
        .collect()
}

/// Breaks a text after blanks and commas. A longer word gets a line of its own.
fn wrap(text: &str, width: usize) -> Vec<String> {
    let (mut lines, mut line, mut used) = (Vec::new(), String::new(), 0);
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
        let row = [GUID, "2026-12-26T02:31:23.123Z", "a sentence that is longer than its column may be", "19.5 GB"];
        grid_within(width, &["GUID", "LAST REPORT", "TEXT", "USED TODAY"], vec![row.map(str::to_owned).into()], &[3])
    }

    #[test]
    fn a_table_fits_every_terminal_and_breaks_no_guid() {
        for width in 36..140 {
            let text = table(Some(width));
            assert!(text.lines().all(|line| line.chars().count() <= width) && text.contains(GUID), "{width}:\n{text}");
            assert!(text.contains("19.5 GB") != text.contains("no room"), "{width}:\n{text}");
        }
        assert!(table(Some(100)).contains("  2026-12-26T02:31Z  "));
    }

    #[test]
    fn a_pipe_gets_everything_on_one_line() {
        assert_eq!(table(None).lines().count(), 2);
        assert_eq!(table(None), table(Some(200)));
    }

    #[test]
    fn a_text_breaks_after_blanks_and_commas() {
        assert_eq!(wrap("one two,three fourteen", 8), ["one two,", "three", "fourteen"]);
    }
}
