//! Writes CSV that a spreadsheet neither evaluates as formulas nor reformats.

/// The byte-order mark. At the start of a file it tells spreadsheets that the file is UTF-8.
pub const BOM: &str = "\u{feff}";
/// Maximum number of digits that a spreadsheet preserves in a number.
const MAX_DIGITS: usize = 15;
/// Leading characters that make a spreadsheet evaluate a cell as a formula, including their full-width forms.
const FORMULA: [char; 11] = ['=', '+', '-', '@', '\t', '\r', '\n', '\u{ff1d}', '\u{ff0b}', '\u{ff0d}', '\u{ff20}'];

/// Formats one terminated line. Integers that a spreadsheet preserves are written bare; everything else is [`quoted`].
#[must_use]
pub fn line(cells: impl IntoIterator<Item = impl AsRef<str>>) -> String {
    let cell = |text: &str| {
        let is_number = text.len() <= MAX_DIGITS && text.bytes().all(|byte| byte.is_ascii_digit());
        if is_number && (text == "0" || !text.starts_with('0')) { text.to_owned() } else { quoted(text) }
    };
    cells.into_iter().map(|text| cell(text.as_ref())).collect::<Vec<_>>().join(",") + "\n"
}

/// Quotes text so that a spreadsheet does not treat it as a formula, number or date. Our own dates remain dates.
#[must_use]
pub fn quoted(text: &str) -> String {
    let bare = text.trim_start_matches(' ');
    let guard = if bare.starts_with(FORMULA) || is_like_a_number(bare) { "'" } else { "" };
    format!("\"{guard}{}\"", text.replace(char::is_control, "\u{fffd}").replace('"', "\"\""))
}

/// Returns true if a spreadsheet would reformat the text, such as `0012`, `1e5` or `1-2`.
fn is_like_a_number(text: &str) -> bool {
    let starts_like_number = text.starts_with(|letter: char| letter.is_ascii_digit() || letter == '.');
    if starts_like_number && text.parse::<f64>().is_ok() {
        return true;
    }

    // Two or three short groups of digits are read as a date or a time. That is only wanted for a day like 2026-12-21.
    let parts: Vec<&str> = text.split(['-', '/', '.', ':', ',']).collect();
    let digits = |part: &&str| !part.is_empty() && part.len() <= 4 && part.bytes().all(|byte| byte.is_ascii_digit());
    let is_day = matches!(parts[..], [year, month, day] if year.len() == 4 && month.len() == 2 && day.len() == 2);
    (2..=3).contains(&parts.len()) && parts.iter().all(digits) && !is_day
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn whole_numbers_stay_numbers() {
        let cells = ["0", "1536", "", "007", "1234567890123456", "a \"b\",\nc"];
        assert_eq!(line(cells), "0,1536,,\"'007\",\"'1234567890123456\",\"a \"\"b\"\",\u{fffd}c\"\n");
    }

    #[test]
    fn text_stays_text() {
        for text in
            ["0012", "1e5", "1.5", "1-2", "3/4/26", "10:30", "+1", "-1", "@SUM(A1)", "\t=1", "\r=1", " =1", "\u{ff1d}1"]
        {
            assert!(quoted(text).starts_with("\"'"), "{text:?}");
        }
        for text in ["a=1", "2026-12-21", "10.0.0.5", "127.0.0.1:8090", "2026-12-21T10:00:00Z", "n1"] {
            assert_eq!(quoted(text), format!("\"{text}\""));
        }
    }
}
