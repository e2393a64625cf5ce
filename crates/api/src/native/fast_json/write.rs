//! Writes the responses to the most frequent requests in one pass, byte for byte as serde would. Responses with rare
//! content, such as a string that needs escaping, fall back to serde. A writer returns `None` to ask for that.
//!
//! The writers destructure their input without `..`, so a new field is a compile error here instead of being dropped.

use bytes::Bytes;
use hyper::StatusCode;
use quartermaster_core::codec;
use quartermaster_core::domain::license::warning::FeatureStatus;
use serde::Serialize;

use super::read::plain_length;
use crate::native::schema::{QuickSlave, ReportResult, UsageAnswer};
use crate::response::Response;

/// Returns the reply to usage reports.
pub(in crate::native) fn usage_reply(answer: &UsageAnswer<'_>) -> Response {
    response(|out| usage(out, answer), answer)
}

/// Returns the response that describes one slave.
pub(in crate::native) fn slave_reply(value: &QuickSlave) -> Response {
    response(|out| slave(out, value), value)
}

fn response(write: impl FnOnce(&mut JsonWriter<'_>) -> Option<()>, value: &impl Serialize) -> Response {
    write_line(write, Bytes::copy_from_slice)
        .map_or_else(|| Response::ok(value), |json| Response::written(StatusCode::OK, json))
}

/// Writes a line of JSON to a reused buffer, and returns the copy that `copy` makes of it.
fn write_line<R>(write: impl FnOnce(&mut JsonWriter<'_>) -> Option<()>, copy: impl FnOnce(&[u8]) -> R) -> Option<R> {
    let mut succeeded = None;
    let write_with_newline = |out: &mut Vec<u8>| {
        succeeded = write(&mut JsonWriter(out));
        out.push(b'\n');
    };
    let line = codec::with_written(write_with_newline, copy);
    succeeded.map(|()| line)
}

fn usage(out: &mut JsonWriter<'_>, answer: &UsageAnswer<'_>) -> Option<()> {
    let UsageAnswer { results, next_report_in_ms } = answer;
    out.put("{\"results\":[");
    for (index, result) in results.iter().enumerate() {
        let ReportResult { sequence, report_id, status, pool, reason, slave, day, disallowed_bytes, features, record } =
            result;
        if day.is_some() || disallowed_bytes.is_some() || features.is_some() || record.is_some() {
            return None;
        }

        out.put(if index == 0 { "{\"sequence\":" } else { ",{\"sequence\":" });
        match sequence {
            Some(sequence) => out.number("", *sequence),
            None => out.put("null"),
        }
        out.text_or_null(",\"report_id\":", *report_id)?;
        out.text(",\"status\":", status)?;
        out.text_or_null(",\"pool\":", *pool)?;
        out.text_or_null(",\"reason\":", *reason)?;
        out.text(",\"slave\":", slave)?;
        out.put("}");
    }

    out.number("],\"next_report_in_ms\":", *next_report_in_ms);
    out.put("}");
    Some(())
}

fn slave(out: &mut JsonWriter<'_>, slave: &QuickSlave) -> Option<()> {
    let QuickSlave {
        slave: id,
        label,
        state,
        used_bytes,
        warning_count,
        warning_days,
        in_violation,
        pools,
        pool,
        used_bytes_by_pool,
        disallowed_bytes,
        features,
        first_report,
        last_report,
        silent,
        levels,
        adjusted_bytes: None,
    } = slave
    else {
        return None;
    };

    out.text("{\"slave\":", id)?;
    out.text(",\"label\":", label)?;
    out.text(",\"state\":", state)?;
    out.number(",\"used_bytes\":", *used_bytes);
    out.number(",\"warning_count\":", *warning_count);
    out.each(",\"warning_days\":[", warning_days, |out, comma, day| out.text(comma, day))?;
    out.flag("],\"in_violation\":", *in_violation);

    out.each(",\"pools\":[", pools, |out, comma, pool| out.text(comma, pool))?;
    out.text_or_null("],\"pool\":", pool.as_deref())?;
    out.each(",\"used_bytes_by_pool\":{", used_bytes_by_pool, |out, comma, (pool, bytes)| {
        out.text(comma, pool)?;
        out.number(":", *bytes);
        Some(())
    })?;
    out.number("},\"disallowed_bytes\":", *disallowed_bytes);

    out.each(",\"features\":{", features.iter(), |out, comma, (feature, status)| {
        out.text(comma, feature)?;
        out.flag(":", status == FeatureStatus::Enabled);
        Some(())
    })?;

    out.text("},\"first_report\":", first_report)?;
    out.text(",\"last_report\":", last_report)?;
    out.flag(",\"silent\":", *silent);
    out.each(",\"levels\":{", levels, |out, comma, (level, value)| {
        out.text(comma, level)?;
        out.number(":", *value);
        Some(())
    })?;
    out.put("}}");
    Some(())
}

/// The output buffer. Each method first writes `prefix` verbatim: the punctuation and field name before the value.
struct JsonWriter<'a>(&'a mut Vec<u8>);

impl JsonWriter<'_> {
    fn put(&mut self, json: &str) {
        self.0.extend_from_slice(json.as_bytes());
    }

    /// Writes a string. Returns `None` if it needs escaping.
    fn text(&mut self, prefix: &str, text: &str) -> Option<()> {
        self.put(prefix);
        self.put("\"");
        self.put(text);
        self.put("\"");
        (plain_length(text.as_bytes()) == text.len()).then_some(())
    }

    fn text_or_null(&mut self, prefix: &str, text: Option<&str>) -> Option<()> {
        if let Some(text) = text {
            return self.text(prefix, text);
        }
        self.put(prefix);
        self.put("null");
        Some(())
    }

    fn number(&mut self, prefix: &str, number: u64) {
        self.put(prefix);
        self.put(itoa::Buffer::new().format(number));
    }

    fn flag(&mut self, prefix: &str, value: bool) {
        self.put(prefix);
        self.put(if value { "true" } else { "false" });
    }

    /// Writes the items of a list or an object. `write_item` gets the separator to write first, which may be empty.
    fn each<T>(
        &mut self,
        prefix: &str,
        items: impl IntoIterator<Item = T>,
        mut write_item: impl FnMut(&mut JsonWriter<'_>, &str, T) -> Option<()>,
    ) -> Option<()> {
        self.put(prefix);
        let mut comma = "";
        for item in items {
            write_item(self, comma, item)?;
            comma = ",";
        }
        Some(())
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use quartermaster_core::domain::license::warning::Features;
    use quartermaster_core::domain::state::State;
    use quartermaster_core::projection::slave::InlineVec;

    use super::*;

    fn text(write: impl FnOnce(&mut JsonWriter<'_>) -> Option<()>) -> Option<String> {
        write_line(write, |line| String::from_utf8(line.strip_suffix(b"\n").unwrap().to_vec()).unwrap())
    }

    #[test]
    fn an_answer_is_written_at_once_as_serde_writes_it() {
        let result = |sequence, report_id, pool, reason| ReportResult {
            sequence,
            report_id,
            status: "accepted",
            pool,
            reason,
            slave: "S\u{e9}-1",
            day: None,
            disallowed_bytes: None,
            features: None,
            record: None,
        };
        let mut answer = UsageAnswer { results: Vec::new(), next_report_in_ms: 60_000 };
        let written = |answer: &UsageAnswer<'_>| text(|out| usage(out, answer));
        for item in [
            result(Some(u64::MAX), None, Some("p 1"), None),
            result(None, Some("r"), None, Some("gap_closed")),
            result(Some(0), Some(""), Some(""), None),
        ] {
            assert_eq!(written(&answer), serde_json::to_string(&answer).ok());
            answer.results.push(item);
        }
        assert_eq!(written(&answer), serde_json::to_string(&answer).ok());
        for rare in [
            ReportResult { day: "2026-11-22".parse().ok(), ..result(None, None, None, None) },
            ReportResult { disallowed_bytes: Some(1), ..result(None, None, None, None) },
            ReportResult { features: Some(BTreeMap::new()), ..result(None, None, None, None) },
            ReportResult { record: Some(7), ..result(None, None, None, None) },
            result(None, Some("a\"b"), None, None),
            result(None, None, Some("a\\b"), None),
            result(None, None, Some("a\tb"), None),
        ] {
            let answer = UsageAnswer { results: vec![rare], next_report_in_ms: 1 };
            assert_eq!(written(&answer), None, "{answer:?}");
        }
    }

    #[test]
    fn a_slave_is_written_at_once_as_serde_writes_it() {
        let features = ["Alerting", "Auth"].map(|name| (name.into(), name == "Auth")).into();
        let mut state = State::default();
        state.licensing.features = features;
        let slave = || QuickSlave {
            slave: "S\u{e9}-1".into(),
            label: "".into(),
            state: "active",
            used_bytes: 0,
            warning_count: 0,
            warning_days: Vec::new(),
            in_violation: false,
            pools: InlineVec::new(),
            pool: None,
            used_bytes_by_pool: InlineVec::new(),
            disallowed_bytes: u64::MAX,
            features: Features::when(&State::default(), true),
            first_report: "2026-12-18T18:31:12.644Z".to_owned(),
            last_report: "2026-12-18T18:31:13.644Z".to_owned(),
            silent: true,
            levels: BTreeMap::new(),
            adjusted_bytes: None,
        };
        let full = QuickSlave {
            warning_count: 2,
            warning_days: vec!["2026-12-16".to_owned(), "2026-12-17".to_owned()],
            in_violation: true,
            pools: ["p 1".into(), "p 2".into()].into_iter().collect(),
            pool: Some("p 1".into()),
            used_bytes_by_pool: [("".into(), 1), ("p 1".into(), 20)].into_iter().collect(),
            features: Features::when(&state, true),
            levels: [("cores".into(), 8), ("hosts".into(), 1)].into(),
            ..slave()
        };
        for usual in [slave(), full] {
            assert_eq!(text(|out| super::slave(out, &usual)), serde_json::to_string(&usual).ok());
        }
        let escaped = QuickSlave { label: "a\"b".into(), ..slave() };
        assert_eq!(text(|out| super::slave(out, &escaped)), None);
        let escaped = QuickSlave { pools: ["a\\b".into()].into_iter().collect(), ..slave() };
        assert_eq!(text(|out| super::slave(out, &escaped)), None);
    }
}
