//! Parses the lines of Splunk's `license_usage.log`, in which a license master records each indexer's usage:
//!
//! ```text
//! 09-18-2020 10:02:11.793 +0100 INFO  LicenseUsage - type=Usage s="/var/log/a" st="syslog" h="web-1" o="" idx="main"
//! i="18F9C3EA-EBB2-497C-801A-098D0C52F9E2" pool="auto_generated_pool_enterprise" b=2034451 poolsz=53687091200
//! ```
//!
//! `i` is the indexer's GUID and `b` the number of bytes. The source `s` and the host `h` are empty if Splunk has
//! dropped them because there were too many combinations. Daily summaries (`type=RolloverSummary`) only repeat these
//! lines, and are ignored.

use chrono::NaiveDate;
use memchr::memmem;

use crate::config::MAX_LABEL_BYTES;
use crate::spool::state::Label;

/// The marker before the fields of a usage line. It follows the component and an optional thread name.
const USAGE: &[u8] = b" - type=Usage ";
const COMPONENT: &[u8] = b" LicenseUsage";

/// A line of the log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Line<'a> {
    /// Bytes that an indexer used.
    Usage {
        /// The line's time in Unix milliseconds; `None` if it cannot be parsed.
        at_ms: Option<u64>,
        /// All fields before the number of bytes. The same text appears in many lines.
        series: &'a [u8],
        bytes: u64,
    },
    /// A summary, or a message of another kind.
    Other,
    /// A line about usage that cannot be read.
    Malformed,
}

impl Line<'_> {
    pub(crate) fn parse(line: &[u8]) -> Line<'_> {
        let Some(begin) = memmem::find(line, USAGE) else { return Line::Other };
        if memmem::find(&line[..begin], COMPONENT).is_none() {
            return Line::Malformed;
        }

        let fields = &line[begin + USAGE.len()..];
        // The numbers come last, so search from the end to avoid matching quoted text.
        let Some(end) = memmem::rfind(fields, b" b=") else { return Line::Malformed };
        let digits = &fields[end + 3..];
        let length = digits.iter().take_while(|byte| byte.is_ascii_digit()).count();
        let ends_after_digits = digits.get(length).is_none_or(u8::is_ascii_whitespace);
        let bytes = std::str::from_utf8(&digits[..length]).ok().and_then(|digits| digits.parse().ok());
        match bytes {
            Some(bytes) if ends_after_digits => Line::Usage { at_ms: time(line), series: &fields[..end], bytes },
            Some(_) | None => Line::Malformed,
        }
    }
}

/// Returns the indexer and the label of a series, or `None` if it names no indexer.
pub(crate) fn series(fields: &[u8]) -> Option<(String, Label)> {
    let text = String::from_utf8_lossy(fields);
    let mut indexer = None;
    let mut label = Label::default();
    let mut rest = text.trim_start();
    while let Some((name, after)) = rest.split_once('=') {
        let (value, next) = value(after);
        match name {
            "i" => indexer = Some(value),
            "s" => label.source = value,
            "st" => label.sourcetype = value,
            "h" => label.host = value,
            "idx" => label.index = value,
            _ => {}
        }
        rest = next.trim_start();
    }
    indexer.filter(|indexer| !indexer.is_empty()).map(|indexer| (indexer, label))
}

/// Returns the value at the beginning of `text`, and what follows it. A quote ends a value only if another field or
/// nothing follows: a source may contain quotes, and end with a backslash.
fn value(text: &str) -> (String, &str) {
    let Some(quoted) = text.strip_prefix('"') else {
        let end = text.find(' ').unwrap_or(text.len());
        return (shortened(&text[..end]), &text[end..]);
    };

    let mut quotes = quoted.match_indices('"').map(|(at, _)| at);
    let end = quotes.find(|at| is_end(&quoted[at + 1..])).unwrap_or(quoted.len());
    (shortened(&quoted[..end].replace("\\\"", "\"")), quoted.get(end + 1..).unwrap_or_default())
}

/// Returns true if `text`, which follows a quote, begins with another field.
fn is_end(text: &str) -> bool {
    let Some(next) = text.strip_prefix(' ') else { return text.is_empty() };
    next.split_once('=').is_some_and(|(name, _)| !name.is_empty() && name.bytes().all(|byte| byte.is_ascii_lowercase()))
}

fn shortened(text: &str) -> String {
    text[..text.floor_char_boundary(MAX_LABEL_BYTES)].to_owned()
}

/// Returns the time at the beginning of a line, such as `09-18-2020 10:02:11.793 +0100`.
fn time(line: &[u8]) -> Option<u64> {
    let text = std::str::from_utf8(line.get(..29)?).ok()?;
    let number = |range: std::ops::Range<usize>| text.get(range)?.parse::<u32>().ok();
    let date = NaiveDate::from_ymd_opt(i32::try_from(number(6..10)?).ok()?, number(0..2)?, number(3..5)?)?;
    let time = date.and_hms_milli_opt(number(11..13)?, number(14..16)?, number(17..19)?, number(20..23)?)?;

    let hours = i64::from(number(25..27)?);
    let minutes = i64::from(number(27..29)?);
    let zone_offset_ms = (hours * 60 + minutes) * 60_000;
    let local_ms = time.and_utc().timestamp_millis();
    let ms = if text.as_bytes()[24] == b'-' { local_ms + zone_offset_ms } else { local_ms - zone_offset_ms };
    u64::try_from(ms).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    const LINE: &str = "09-18-2020 10:02:11.793 +0100 INFO  LicenseUsage - type=Usage s=\"/var/log/a\" st=\"syslog\" \
                        h=\"web-1\" o=\"\" idx=\"main\" i=\"18F9C3EA\" pool=\"auto\" b=2034451 poolsz=53687091200";

    fn read(line: &str) -> (Option<u64>, String, [String; 4], u64) {
        let Line::Usage { at_ms, series: fields, bytes } = Line::parse(line.as_bytes()) else { panic!("{line}") };
        let (indexer, Label { source, sourcetype, host, index }) = series(fields).expect("an indexer");
        (at_ms, indexer, [source, sourcetype, host, index], bytes)
    }

    #[test]
    fn a_usage_line_yields_its_indexer_and_bytes() {
        let labels = ["/var/log/a", "syslog", "web-1", "main"].map(str::to_owned);
        assert_eq!(read(LINE), (Some(1_600_419_731_793), "18F9C3EA".to_owned(), labels, 2_034_451));
        assert_eq!(read(&LINE.replace("LicenseUsage -", "LicenseUsage [4711 LMStackMgr] -")), read(LINE));
        let west = LINE.replace("+0100", "-0230");
        assert_eq!(read(&west).0, Some(1_600_419_731_793 + 210 * 60_000));
    }

    #[test]
    fn values_may_be_squashed_unquoted_or_hold_quotes() {
        for (field, value) in [
            ("s=\"\"", ""),
            ("s=a", "a"),
            (r#"s="C:\logs\""#, r"C:\logs\"),
            (r#"s="a \"b\" c""#, r#"a "b" c"#),
            (r#"s="a "b" c""#, r#"a "b" c"#),
            ("s=\"x b=5 y\"", "x b=5 y"),
            ("s=\"tcp:1=ü\"", "tcp:1=ü"),
        ] {
            let line = LINE.replace("s=\"/var/log/a\"", field);
            let (_, indexer, [source, sourcetype, ..], bytes) = read(&line);
            assert_eq!((source.as_str(), sourcetype.as_str()), (value, "syslog"), "{field}");
            assert_eq!((indexer.as_str(), bytes), ("18F9C3EA", 2_034_451), "{field}");
        }
    }

    #[test]
    fn other_lines_do_not_count() {
        let summary = LINE.replace("type=Usage", "type=RolloverSummary");
        for (line, expected) in [
            (summary.as_str(), Line::Other),
            ("", Line::Other),
            (&LINE.replace("b=2034451", "b=2x"), Line::Malformed),
            (&LINE.replace("b=2034451", "b=99999999999999999999"), Line::Malformed),
            (&LINE[..100], Line::Malformed),
        ] {
            assert_eq!(Line::parse(line.as_bytes()), expected, "{line}");
        }
        assert_eq!(series(b"s=\"a\" st=\"b\""), None);
        // Without a readable time the bytes still count.
        assert_eq!(read(&LINE.replace("09-18-2020", "2020-18-09")).0, None);
    }
}
