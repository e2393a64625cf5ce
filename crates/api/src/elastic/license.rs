//! Renders a license in Elasticsearch's format, with the fields of license version 5 but without the signature.
//!
//! Its numeric limits, such as the number of nodes, are stored as limits on levels.

use chrono::{DateTime, SecondsFormat};
use quartermaster_core::domain::license::in_force::{self, Mode};
use quartermaster_core::domain::license::{Format, License, LicenseStatus};
use quartermaster_core::domain::state::State;
use quartermaster_core::domain::time::{Moment, NEVER};
use quartermaster_signing::Document;
use serde_json::Value;

use super::json::{Node, object};

/// The issuer of licenses that the cluster granted itself.
const ISSUER: &str = "quartermaster";
/// The start date of a license that names none.
const ABSENT: i64 = -1;

/// Returns the license in force.
pub(super) fn in_force(state: &State) -> Option<&License> {
    in_force::in_force(state, Format::Elastic)
}

/// Returns the license's status, in Elasticsearch's terms.
pub(super) fn status(license: &License, state: &State) -> &'static str {
    match license.status(state, state.now) {
        LicenseStatus::Valid => "active",
        LicenseStatus::Expired => "expired",
        LicenseStatus::NotYetValid | LicenseStatus::Untrusted | LicenseStatus::Superseded => "invalid",
    }
}

/// Renders all members of a license. `human` adds a readable start date.
pub(super) fn details(license: &License, state: &State, human: bool) -> Node {
    let (issuer, start) = issuer_and_start(license);
    let limit = |name: &str| {
        license
            .levels()
            .find(|level| *level.level == *name)
            .and_then(|level| level.limit)
            .map_or(Value::Null, Value::from)
    };

    let mut members = vec![
        ("status", Node::from(status(license, state))),
        ("uid", license.issue.as_str().into()),
        ("type", license.kind.as_str().into()),
        ("issue_date", date(millis(license.created)).into()),
        ("issue_date_in_millis", license.created.0.into()),
    ];
    if license.expires != NEVER {
        members.push(("expiry_date", date(millis(license.expires)).into()));
        members.push(("expiry_date_in_millis", license.expires.0.into()));
    }
    members.extend([
        ("max_nodes", limit("nodes").into()),
        ("max_resource_units", limit("resource_units").into()),
        ("issued_to", license.owner.as_str().into()),
        ("issuer", issuer.into()),
    ]);
    if human {
        members.push(("start_date", date(start).into()));
    }
    members.push(("start_date_in_millis", start.into()));
    object(members)
}

/// Returns the issuer and the start date, which only the signed document has.
fn issuer_and_start(license: &License) -> (String, i64) {
    match Document::parse(&license.text) {
        Ok(Document::Elastic(envelope)) => (envelope.spec.issuer, envelope.spec.start_ms),
        Ok(_) | Err(_) => (ISSUER.to_owned(), ABSENT),
    }
}

/// Renders the short form of a license for `/_xpack`. `human` adds a readable expiry date.
pub(super) fn summary(license: &License, state: &State, human: bool) -> Node {
    let mut members = vec![
        ("uid", Node::from(license.issue.as_ref())),
        ("type", license.kind.as_str().into()),
        ("mode", mode(license).into()),
        ("status", status(license, state).into()),
    ];
    if license.expires != NEVER {
        if human {
            members.push(("expiry_date", date(millis(license.expires)).into()));
        }
        members.push(("expiry_date_in_millis", license.expires.0.into()));
    }
    object(members)
}

/// Returns the mode of the license type, in Elasticsearch's terms.
fn mode(license: &License) -> &'static str {
    match in_force::mode_of(&license.kind) {
        Some(Mode::Trial) => "trial",
        Some(Mode::Basic) => "basic",
        Some(Mode::Standard) => "standard",
        Some(Mode::Gold) => "gold",
        Some(Mode::Platinum) => "platinum",
        Some(Mode::Enterprise) => "enterprise",
        Some(Mode::Missing) | None => "missing",
    }
}

/// Elasticsearch's features, and the lowest mode that allows each. Clients expect the response to list every one. A
/// trial allows everything.
const FEATURES: [(&str, Mode); 29] = [
    ("aggregate_metric", Mode::Basic),
    ("analytics", Mode::Basic),
    ("archive", Mode::Enterprise),
    ("ccr", Mode::Platinum),
    ("data_streams", Mode::Basic),
    ("data_tiers", Mode::Basic),
    ("enrich", Mode::Basic),
    ("enterprise_search", Mode::Platinum),
    ("eql", Mode::Basic),
    ("esql", Mode::Basic),
    ("frozen_indices", Mode::Basic),
    ("gpu_vector_indexing", Mode::Enterprise),
    ("graph", Mode::Platinum),
    ("ilm", Mode::Basic),
    ("logsdb", Mode::Basic),
    ("logstash", Mode::Gold),
    ("ml", Mode::Platinum),
    ("monitoring", Mode::Basic),
    ("rollup", Mode::Basic),
    ("runtime_fields", Mode::Basic),
    ("searchable_snapshots", Mode::Enterprise),
    ("security", Mode::Basic),
    ("slm", Mode::Basic),
    ("spatial", Mode::Basic),
    ("sql", Mode::Basic),
    ("transform", Mode::Basic),
    ("universal_profiling", Mode::Enterprise),
    ("voting_only", Mode::Basic),
    ("watcher", Mode::Gold),
];

/// Returns the features, and whether the license in force allows them.
pub(super) fn features(license: Option<&License>, state: &State) -> Node {
    let active = license.filter(|license| status(license, state) == "active");
    let mode = active.and_then(|license| in_force::mode_of(&license.kind)).unwrap_or(Mode::Missing);
    let feature = |(name, required): (&str, Mode)| {
        let available = mode == Mode::Trial || mode >= required;
        (name.to_owned(), object([("available", available.into()), ("enabled", true.into())]))
    };
    Node::Object(FEATURES.into_iter().map(feature).collect())
}

fn millis(moment: Moment) -> i64 {
    i64::try_from(moment.0).unwrap_or(i64::MAX)
}

/// Returns a date as Elasticsearch writes it. One that the calendar cannot represent stays a number.
fn date(ms: i64) -> String {
    let time = DateTime::from_timestamp_millis(ms);
    time.map_or_else(|| ms.to_string(), |time| time.to_rfc3339_opts(SecondsFormat::Millis, true))
}
