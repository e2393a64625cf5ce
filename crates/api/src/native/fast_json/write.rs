//! Writes the responses to the most frequent requests in one pass, byte for byte as serde would. Responses with rare
//! content, such as a string that needs escaping, fall back to serde.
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

/// The reply to usage reports.
pub(in crate::native) fn usage_reply(answer: &UsageAnswer<'_>) -> Response {
    response(|to| usage(to, answer), answer)
}

/// The reply with a slave.
pub(in crate::native) fn slave_reply(value: &QuickSlave) -> Response {
    response(|to| slave(to, value), value)
}

fn response(write: impl FnOnce(&mut Json<'_>) -> Option<()>, value: &impl Serialize) -> Response {
    write_line(write, Bytes::copy_from_slice)
        .map_or_else(|| Response::ok(value), |json| Response::written(StatusCode::OK, json))
}

/// Writes a line of JSON and returns what `with` makes of it. `None`: serde must write it.
fn write_line<R>(write: impl FnOnce(&mut Json<'_>) -> Option<()>, with: impl FnOnce(&[u8]) -> R) -> Option<R> {
    let mut whole = None;
    let write = |to: &mut Vec<u8>| {
        whole = write(&mut Json(to));
        to.push(b'\n');
    };
    let made = codec::with_written(write, with);
    whole.map(|()| made)
}

/// `None`: serde must write it.
fn usage(to: &mut Json<'_>, answer: &UsageAnswer<'_>) -> Option<()> {
    let UsageAnswer { results, next_report_in_ms } = answer;
    to.put("{\"results\":[");
    for (at, result) in results.iter().enumerate() {
        let ReportResult { sequence, report_id, status, pool, reason, slave, day, disallowed_bytes, features, record } =
            result;
        if day.is_some() || disallowed_bytes.is_some() || features.is_some() || record.is_some() {
            return None;
        }
        to.put(if at == 0 { "{\"sequence\":" } else { ",{\"sequence\":" });
        match sequence {
            Some(sequence) => to.number("", *sequence),
            None => to.put("null"),
        }
        to.text_or_null(",\"report_id\":", *report_id)?;
        to.text(",\"status\":", status)?;
        to.text_or_null(",\"pool\":", *pool)?;
        to.text_or_null(",\"reason\":", *reason)?;
        to.text(",\"slave\":", slave)?;
        to.put("}");
    }
    to.number("],\"next_report_in_ms\":", *next_report_in_ms);
    to.put("}");
    Some(())
}

/// `None`: serde must write it.
fn slave(to: &mut Json<'_>, slave: &QuickSlave) -> Option<()> {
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
    } = slave;
    to.text("{\"slave\":", id)?;
    to.text(",\"label\":", label)?;
    to.text(",\"state\":", state)?;
    to.number(",\"used_bytes\":", *used_bytes);
    to.number(",\"warning_count\":", *warning_count);
    to.each(",\"warning_days\":[", warning_days, |to, comma, day| to.text(comma, day))?;
    to.flag("],\"in_violation\":", *in_violation);
    to.each(",\"pools\":[", pools, |to, comma, pool| to.text(comma, pool))?;
    to.text_or_null("],\"pool\":", pool.as_deref())?;
    to.each(",\"used_bytes_by_pool\":{", used_bytes_by_pool, |to, comma, (pool, bytes)| {
        to.text(comma, pool)?;
        to.number(":", *bytes);
        Some(())
    })?;
    to.number("},\"disallowed_bytes\":", *disallowed_bytes);
    to.each(",\"features\":{", features.iter(), |to, comma, (feature, status)| {
        to.text(comma, feature)?;
        to.flag(":", status == FeatureStatus::Enabled);
        Some(())
    })?;
    to.text("},\"first_report\":", first_report)?;
    to.text(",\"last_report\":", last_report)?;
    to.flag(",\"silent\":", *silent);
    to.each(",\"levels\":{", levels, |to, comma, (level, value)| {
        to.text(comma, level)?;
        to.number(":", *value);
        Some(())
    })?;
    to.put("}}");
    Some(())
}

/// The output. `before` is written as it is, in front of the value.
struct Json<'a>(&'a mut Vec<u8>);

impl Json<'_> {
    fn put(&mut self, json: &str) {
        self.0.extend_from_slice(json.as_bytes());
    }

    /// `None`: something in the text must be escaped.
    fn text(&mut self, before: &str, text: &str) -> Option<()> {
        self.put(before);
        self.put("\"");
        self.put(text);
        self.put("\"");
        (plain_length(text.as_bytes()) == text.len()).then_some(())
    }

    fn text_or_null(&mut self, before: &str, text: Option<&str>) -> Option<()> {
        if let Some(text) = text {
            return self.text(before, text);
        }
        self.put(before);
        self.put("null");
        Some(())
    }

    fn number(&mut self, before: &str, number: u64) {
        self.put(before);
        self.put(itoa::Buffer::new().format(number));
    }

    fn flag(&mut self, before: &str, yes: bool) {
        self.put(before);
        self.put(if yes { "true" } else { "false" });
    }

    /// Writes the items of a list or an object. `one` writes each item after a comma, and the first one after nothing.
    fn each<T>(
        &mut self,
        before: &str,
        all: impl IntoIterator<Item = T>,
        mut one: impl FnMut(&mut Json<'_>, &str, T) -> Option<()>,
    ) -> Option<()> {
        self.put(before);
        let mut comma = "";
        for next in all {
            one(self, comma, next)?;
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
    use quartermaster_core::projection::slaves::InlineVec;

    use super::*;

    fn text(write: impl FnOnce(&mut Json<'_>) -> Option<()>) -> Option<String> {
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
        let written = |answer: &UsageAnswer<'_>| text(|to| usage(to, answer));
        for next in [
            result(Some(u64::MAX), None, Some("p 1"), None),
            result(None, Some("r"), None, Some("gap_closed")),
            result(Some(0), Some(""), Some(""), None),
        ] {
            assert_eq!(written(&answer), serde_json::to_string(&answer).ok());
            answer.results.push(next);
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
            assert_eq!(text(|to| super::slave(to, &usual)), serde_json::to_string(&usual).ok());
        }
        let escaped = QuickSlave { label: "a\"b".into(), ..slave() };
        assert_eq!(text(|to| super::slave(to, &escaped)), None);
        let escaped = QuickSlave { pools: ["a\\b".into()].into_iter().collect(), ..slave() };
        assert_eq!(text(|to| super::slave(to, &escaped)), None);
    }
}
