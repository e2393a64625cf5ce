//! Formats tables, help texts and numbers for the manual.

/// Returns a table. The last cell of a row is its description, which must not be empty.
pub(super) fn table<const N: usize>(header: [&str; N], rows: impl IntoIterator<Item = [String; N]>) -> String {
    let mut lines = vec![format!("| {} |", header.join(" | ")), format!("|{}", "---|".repeat(N))];
    for row in rows {
        assert!(!row[N - 1].is_empty(), "{} has no description", row[0]);
        lines.push(format!("| {} |", row.map(|cell| cell.replace('|', "\\|")).join(" | ")));
    }
    assert!(lines.len() > 2, "the table {header:?} is empty");
    lines.join("\n")
}

/// Escapes a help text, in which only backticks are markup, and removes its final period.
pub(super) fn description(text: &str) -> String {
    let mut escaped = String::new();
    let mut is_code = false;
    for character in text.trim().trim_end_matches('.').chars() {
        if character == '`' {
            is_code = !is_code;
        }
        if !is_code && "\\*<".contains(character) {
            escaped.push('\\');
        }
        escaped.push(character);
    }
    escaped
}

pub(super) fn code(text: &str) -> String {
    format!("`{text}`")
}

pub(super) fn code_list<'a>(items: impl IntoIterator<Item = &'a str>) -> String {
    items.into_iter().map(code).collect::<Vec<_>>().join(", ")
}

pub(super) fn count(number: u64) -> String {
    if number < 1_000 { number.to_string() } else { format!("{},{:03}", count(number / 1_000), number % 1_000) }
}

/// Formats a size in the largest unit that divides it.
pub(super) fn bytes(size: u64) -> String {
    const UNITS: [&str; 7] = ["bytes", "KiB", "MiB", "GiB", "TiB", "PiB", "EiB"];
    let power = size.trailing_zeros() as usize / 10;
    format!("{} {}", count(size >> (10 * power)), UNITS[power])
}

#[test]
fn numbers_and_help_texts_are_formatted() {
    assert_eq!([999, 1_000, 4_050_000].map(count), ["999", "1,000", "4,050,000"]);
    assert_eq!([1_500, 262_144, 1 << 53].map(bytes), ["1,500 bytes", "256 KiB", "8 PiB"]);
    assert_eq!(description("Either web-* or `*`."), "Either web-\\* or `*`");
}
