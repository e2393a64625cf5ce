//! Parses a file of usage reports: a single report, a list, `{"reports":[…]}`, or a sequence of these.
//!
//! A file that would not be billed as it is written is refused as a whole, before any of it is sent.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use quartermaster_client::Report;
use quartermaster_client::types::Timestamp;
use quartermaster_core::domain::slave::MAX_TIME_LEAD_MS;
use quartermaster_core::domain::slave::spelling::canonical;
use quartermaster_core::domain::time::Moment;
use quartermaster_presentation::refusal_messages::truncate;
use quartermaster_types::text::without_values;
use serde::de::{Error as _, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer as _};
use serde_ignored::Path;
use serde_json::Deserializer;
use serde_json::value::RawValue;

/// The maximum number of reports in a file. The command holds them and their results in memory.
const MAX_REPORTS: usize = 500_000;
/// The maximum number of rows (amounts of bytes) and levels (current counts) in all reports together.
const MAX_ROWS: usize = 2_000_000;
/// The maximum size of one report. It is several times a node's limit, to leave room for indentation.
const MAX_REPORT_BYTES: usize = 8 << 20;
/// The maximum number of unknown fields that an error names.
const MAX_NAMED_FIELDS: usize = 5;

const NOT_JSON: &str = r#"expected JSON, with reports such as {"slave":"web-1","sequence":17,"rows":[{"bytes":1234}]}"#;

/// The contents of a file.
#[derive(Debug, Default)]
struct ReportFile {
    reports: Vec<Report>,
    /// The first fields that no report has. One more than an error names is kept, to show that there are others.
    unknown_fields: BTreeSet<String>,
}

impl ReportFile {
    /// Reads a value, and remembers the fields that its type lacks.
    fn read<'a, T: Deserialize<'a>>(&mut self, value: &'a RawValue) -> Result<T, serde_json::Error> {
        serde_ignored::deserialize(&mut Deserializer::from_str(value.get()), |path| {
            if let Path::Map { parent, key } = path
                && self.unknown_fields.len() <= MAX_NAMED_FIELDS
            {
                let place = if matches!(parent, Path::Root) { "" } else { " in a row" };
                self.unknown_fields.insert(format!("{:?}{place}", truncate(&key)));
            }
        })
    }

    /// Fails if any field is unknown, because a misspelled `time` or `index` would change a bill.
    fn check_fields(&self) -> Result<(), String> {
        if self.unknown_fields.is_empty() {
            return Ok(());
        }

        let named: Vec<&str> = self.unknown_fields.iter().take(MAX_NAMED_FIELDS).map(String::as_str).collect();
        let others = if self.unknown_fields.len() > MAX_NAMED_FIELDS { " and others" } else { "" };
        Err(format!(
            "unknown fields: {}{others}; a report has slave, sequence, epoch, report_id, pool, time, rows and \
             levels, and a row has bytes, sourcetype, host, source and index",
            named.join(", ")
        ))
    }
}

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
    if text.trim_start().starts_with(|first| first != '{' && first != '[') {
        return Err(NOT_JSON.to_owned());
    }

    let mut file = ReportFile::default();
    let mut rows = 0;
    for value in Deserializer::from_str(text).into_iter::<&RawValue>() {
        let mut value = value.map_err(|error| error.to_string())?;
        if value.get().starts_with('{')
            && let Ok(Envelope { reports: Some(list) }) = serde_json::from_str(value.get())
        {
            // Only now is it known that the object's other fields do not belong to a report.
            file.read::<Envelope<'_>>(value).map_err(|error| message(&error))?;
            value = list;
        }
        let items = if value.get().starts_with('[') {
            Deserializer::from_str(value.get()).deserialize_seq(RawItemsVisitor).map_err(|error| message(&error))?
        } else {
            vec![value]
        };

        for item in items {
            let number = file.reports.len() + 1;
            if number > MAX_REPORTS {
                return Err(too_many());
            }
            if item.get().len() > MAX_REPORT_BYTES {
                return Err(format!("report {number}: larger than {MAX_REPORT_BYTES} bytes"));
            }

            let mut report: Report =
                file.read(item).map_err(|error| format!("report {number}: {}", message(&error)))?;
            rows += report.rows.len() + report.levels.len();
            if rows > MAX_ROWS {
                return Err(format!("more than {MAX_ROWS} rows"));
            }
            report.rows.shrink_to_fit();
            file.reports.push(report);
        }
    }
    if file.reports.is_empty() {
        return Err("no reports found".to_owned());
    }

    file.check_fields()?;
    check_conflicts(&file.reports)?;
    Ok(file.reports)
}

/// Fails if a report's time is far ahead of `now`, as after swapping the day and the month. The cluster would refuse only
/// that report, and count the others, whose dates are probably wrong too.
pub(crate) fn check_times(reports: &[Report], now: Moment) -> Result<(), String> {
    let is_far_ahead =
        |time: &&str| Timestamp::parse_lenient(time).is_ok_and(|time| time.millis() > now.plus_ms(MAX_TIME_LEAD_MS).0);
    let mut times = reports.iter().filter_map(|report| report.time.as_deref()).filter(is_far_ahead);
    let Some(first) = times.next() else { return Ok(()) };
    let others = match times.count() {
        0 => String::new(),
        count => format!(" (and {count} more)"),
    };
    Err(format!("the time {}{others} is more than two days ahead", truncate(first)))
}

/// Fails if reports differ although they have the same identity.
fn check_conflicts(reports: &[Report]) -> Result<(), String> {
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

    let Some(&(first, second)) = conflicts.first() else { return Ok(()) };
    let (key, field) = match reports[first].sequence {
        Some(_) => ("slave, epoch and sequence", "sequence"),
        None => ("slave and report_id", "report_id"),
    };
    let others =
        if conflicts.len() > 1 { format!(" ({} such conflicts in all)", conflicts.len()) } else { String::new() };
    Err(format!(
        "reports {} and {} differ but have the same {key}{others}; remove one, or give the later one a new {field}",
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
            assert_eq!(
                parse(&text).err().map(|error| error.contains("1 and 2 differ")),
                conflicts.then_some(true),
                "{text}"
            );
        }
    }

    #[test]
    fn a_list_is_refused_beyond_the_limit_before_its_items_are_read() {
        let list = |count: usize| format!("[{}0]", "0,".repeat(count - 1));
        assert!(parse(&list(MAX_REPORTS)).unwrap_err().starts_with("report 1:"));
        assert_eq!(parse(&list(MAX_REPORTS + 1)).unwrap_err(), too_many());
    }

    #[test]
    fn unknown_fields_are_named_once() {
        let named = |text: &str| {
            let error = parse(text).err()?;
            Some(error.split([':', ';']).nth(1).unwrap().trim().to_owned())
        };
        let complete = r#"{"slave":"a","sequence":1,"epoch":"e","report_id":"r","pool":"p","time":null,
            "levels":{"any":1},"rows":[{"bytes":1,"sourcetype":"s","host":"h","source":"f","index":"i"}]}"#;
        for text in [complete.to_owned(), format!("[{complete}]"), format!(r#"{{"reports":[{complete}]}}"#)] {
            assert_eq!(named(&text), None, "{text}");
        }

        let stamped = r#"{"slave":"a","timestamp":{"at":1},"rows":[{"bytes":1,"idx":"i"},{"bytes":1,"idx":"j"}]}"#;
        assert_eq!(named(&stamped.repeat(2)).unwrap(), r#""idx" in a row, "timestamp""#);
        assert_eq!(named(r#"{"slave":"a","bytes":5,"rows":[]}"#).unwrap(), r#""bytes""#);
        assert_eq!(named(&format!(r#"{{"day":1,"reports":[{complete}]}}"#)).unwrap(), r#""day""#);

        let many = r#"{"slave":"a","rows":[],"a":1,"b":1,"c":1,"d":1,"e\u001b":1,"f":1,"g":1}"#;
        assert_eq!(named(many).unwrap(), r#""a", "b", "c", "d", "e\u{1b}" and others"#);
    }

    #[test]
    fn text_that_is_not_json_is_refused_with_an_example() {
        for text in ["slave,bytes\nweb-1,5\n", "\"slave\",\"bytes\"\n", "  <reports/>"] {
            assert_eq!(parse(text).unwrap_err(), NOT_JSON);
        }
        assert_eq!(parse(&NOT_JSON[NOT_JSON.find('{').unwrap()..]).unwrap().len(), 1);
        assert!(parse("\n\n{\"slave\":\n}").unwrap_err().contains("line 4"));
        assert_eq!(parse(" \n").unwrap_err(), "no reports found");
    }

    #[test]
    fn only_a_time_more_than_two_days_ahead_is_refused() {
        let now = Moment("2027-01-06T00:00:00Z".parse::<Timestamp>().unwrap().millis());
        for (time, is_refused) in [
            ("2027-01-05T12:00:00Z", false),
            ("2027-01-07T12:00:00Z", false),
            ("2027-01-08T00:00:00Z", false),
            ("2027-01-08T00:00:01Z", true),
            ("2027-05-01T12:00:00+0000", true),
            ("next year", false),
        ] {
            let report = Report { time: Some(time.to_owned()), ..Report::default() };
            assert_eq!(check_times(&[Report::default(), report], now).is_err(), is_refused, "{time}");
        }
    }
}
