//! Parses a file of usage reports: a single report, a list, `{"reports":[…]}`, or a sequence of these.

use std::collections::BTreeMap;
use std::fmt;

use quartermaster_client::Report;
use quartermaster_core::domain::slave::spelling::canonical;
use quartermaster_types::text::without_values;
use serde::de::{Error as _, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer as _};
use serde_json::Deserializer;
use serde_json::value::RawValue;

/// The maximum number of reports in a file. The command holds them and their results in memory.
const MAX_REPORTS: usize = 500_000;
/// The maximum number of rows (amounts of bytes) and levels (current counts) in all reports together.
const MAX_ROWS: usize = 2_000_000;
/// The maximum size of one report. It is several times a node's limit, to leave room for indentation.
const MAX_REPORT_BYTES: usize = 8 << 20;

/// Distinguishes an object that wraps a list of reports from a single report.
#[derive(Deserialize)]
struct Envelope<'a> {
    #[serde(borrow)]
    reports: Option<&'a RawValue>,
}

/// Splits a list into raw items. Parsing it into JSON values could take a hundred times the size of the file.
struct RawItemsVisitor;

impl<'a> Visitor<'a> for RawItemsVisitor {
    type Value = Vec<&'a RawValue>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a list of reports")
    }

    fn visit_seq<A: SeqAccess<'a>>(self, mut list: A) -> Result<Self::Value, A::Error> {
        let mut items = Vec::new();
        while let Some(item) = list.next_element()? {
            if items.len() == MAX_REPORTS {
                return Err(A::Error::custom(too_many()));
            }
            items.push(item);
        }
        Ok(items)
    }
}

fn too_many() -> String {
    format!("more than {MAX_REPORTS} reports")
}

/// Formats an error without its position, which would be relative to an item rather than to the file.
fn message(error: &serde_json::Error) -> String {
    let text = without_values(&error.to_string()).replace("expected u64", "expected a non-negative integer");
    text.rsplit_once(" at line ").map_or(&*text, |(description, _)| description).to_owned()
}

pub(crate) fn parse(text: &str) -> Result<Vec<Report>, String> {
    let mut reports = Vec::new();
    let mut rows = 0;
    for value in Deserializer::from_str(text).into_iter::<&RawValue>() {
        let mut value = value.map_err(|error| error.to_string())?;
        if value.get().starts_with('{') {
            value = serde_json::from_str::<Envelope<'_>>(value.get())
                .ok()
                .and_then(|envelope| envelope.reports)
                .unwrap_or(value);
        }
        let items = if value.get().starts_with('[') {
            Deserializer::from_str(value.get()).deserialize_seq(RawItemsVisitor).map_err(|error| message(&error))?
        } else {
            vec![value]
        };

        for item in items {
            if reports.len() == MAX_REPORTS {
                return Err(too_many());
            }
            if item.get().len() > MAX_REPORT_BYTES {
                return Err(format!("report {}: larger than {MAX_REPORT_BYTES} bytes", reports.len() + 1));
            }

            let invalid = |error| format!("report {}: {}", reports.len() + 1, message(&error));
            let mut report: Report = serde_json::from_str(item.get()).map_err(invalid)?;
            rows += report.rows.len() + report.levels.len();
            if rows > MAX_ROWS {
                return Err(format!("more than {MAX_ROWS} rows"));
            }
            report.rows.shrink_to_fit();
            reports.push(report);
        }
    }
    if reports.is_empty() { Err("no reports found".to_owned()) } else { Ok(reports) }
}

/// Returns a warning if reports differ, although the cluster will take them for duplicates of each other.
pub(crate) fn conflict_warning(reports: &[Report]) -> Option<String> {
    let mut first_indexes = BTreeMap::new();
    let mut conflicts = Vec::new();
    for (index, report) in reports.iter().enumerate() {
        let key = match (report.sequence, &report.report_id) {
            (Some(_), _) => report.epoch.as_deref().unwrap_or_default(),
            (None, Some(id)) => id.as_str(),
            (None, None) => continue,
        };
        let first_index = *first_indexes.entry((canonical(&report.slave), key, report.sequence)).or_insert(index);
        let first = &reports[first_index];
        if (&first.time, &first.rows, &first.levels) != (&report.time, &report.rows, &report.levels) {
            conflicts.push((first_index, index));
        }
    }

    let (first, second) = *conflicts.first()?;
    let (key, field) = match reports[first].sequence {
        Some(_) => ("slave, epoch and sequence", "sequence"),
        None => ("slave and report_id", "report_id"),
    };
    let others =
        if conflicts.len() > 1 { format!(" ({} such conflicts in all)", conflicts.len()) } else { String::new() };
    Some(format!(
        "reports {} and {} differ but have the same {key}, so only one of them can count{others}; give the later one a \
         new {field}, and send the file again",
        first + 1,
        second + 1
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reports_are_read_alone_in_lists_and_one_a_line() {
        let one = r#"{"slave":"a","sequence":1,"rows":[{"bytes":5}]}"#;
        for (text, count) in [
            (one.to_owned(), 1),
            (format!("[{one},{one}]"), 2),
            (format!("{{\"reports\": [{one}]}}"), 1),
            (format!("{one}\n{one}\n\n {one}\n"), 3),
        ] {
            assert_eq!(parse(&text).map(|reports| reports.len()), Ok(count), "{text}");
        }
        assert!(parse("").is_err() && parse("{").is_err() && parse(r#"{"rows":[]}"#).is_err());
    }

    #[test]
    fn a_whole_number_can_be_written_as_a_float() {
        let report = |number: &str| {
            parse(&r#"{"slave":"a","sequence":N,"rows":[{"bytes":N}],"levels":{"shards":N}}"#.replace('N', number))
        };
        for number in ["12345.0", "1.2345e4"] {
            assert_eq!(report(number).unwrap(), report("12345").unwrap());
        }
        for number in ["12345.5", "-1.0", "9007199254740993.0", "1e30"] {
            assert!(report(number).is_err(), "{number}");
        }
    }

    #[test]
    fn only_differing_reports_with_one_identity_conflict() {
        let numbered = r#""slave":"a","sequence":1"#;
        let named = r#""slave":"a","report_id":"x""#;
        let guid = |id: &str| format!(r#""slave":"{}","sequence":1"#, id.repeat(32));
        let (lowercase, uppercase) = (guid("a"), guid("A"));
        for (first, second, bytes, conflicts) in [
            (numbered, numbered, 5, false),
            (numbered, numbered, 6, true),
            (numbered, r#""slave":"a","sequence":1,"time":"2030-01-01T00:00:00Z""#, 5, true),
            (numbered, r#""slave":"a","sequence":1,"epoch":"e""#, 6, false),
            (numbered, r#""slave":"a","sequence":2"#, 6, false),
            (numbered, r#""slave":"b","sequence":1"#, 6, false),
            (lowercase.as_str(), uppercase.as_str(), 5, false),
            (lowercase.as_str(), uppercase.as_str(), 6, true),
            (named, named, 5, false),
            (named, named, 6, true),
            (r#""slave":"a""#, r#""slave":"a""#, 6, false),
        ] {
            let text = format!(r#"{{{first},"rows":[{{"bytes":5}}]}} {{{second},"rows":[{{"bytes":{bytes}}}]}}"#);
            assert_eq!(conflict_warning(&parse(&text).unwrap()).is_some(), conflicts, "{text}");
        }
    }

    #[test]
    fn a_list_is_refused_beyond_the_limit_before_its_items_are_read() {
        let list = |count: usize| format!("[{}0]", "0,".repeat(count - 1));
        assert!(parse(&list(MAX_REPORTS)).unwrap_err().starts_with("report 1:"));
        assert_eq!(parse(&list(MAX_REPORTS + 1)), Err(too_many()));
    }
}
