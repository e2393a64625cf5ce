//! Handlers that show and replace the Redis Enterprise license in force.
//!
//! The license limits the number of database shards, and the features that may be used. Slaves report both as levels,
//! such as `ram_shards = 3`. A new license is refused if it does not cover them.

use std::sync::Arc;

use ::metrics::counter;
use chrono::{DateTime, SecondsFormat};
use hyper::StatusCode;
use hyper::header::CONTENT_TYPE;
use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::license::in_force::{self, ReplaceLicense};
use quartermaster_core::domain::license::{Format, License, LicenseStatus, Term};
use quartermaster_core::domain::refusal::Refusal;
use quartermaster_core::domain::slave::Level;
use quartermaster_core::domain::state::State;
use quartermaster_core::domain::time::Moment;
use quartermaster_core::domain::usage;
use quartermaster_replica::metrics;
use quartermaster_signing::{LicenseError, json};
use serde_json::{Value, json};

use crate::Call;
use crate::error::{ApiError, BadRequest};
use crate::request::check_depth;
use crate::response::Response;
use crate::router::Result;

/// The largest number that clients can read.
const MAX_NUMBER: u64 = u32::MAX as u64;
/// Maximum body size on endpoints that take none.
const MAX_STRAY_BYTES: usize = 8 << 10;
/// Maximum number of slaves whose levels a quick request adds up.
const MAX_QUICK_SLAVES: usize = 500;

/// Replaces the license in force, and counts the result in the metrics.
pub(super) async fn put(call: &mut Call) -> Result {
    let result = replace(call).await;
    let outcome = match &result {
        Ok(_) => "installed",
        Err(ApiError::License(LicenseError::BadSignature { .. })) => "bad_signature",
        Err(ApiError::License(_) | ApiError::BadRequest(_)) => "malformed",
        Err(_) => "refused",
    };
    if !call.head.dry_run {
        counter!(metrics::LICENSE_INSTALLS, "dialect" => "redis", "result" => outcome).increment(1);
    }
    result
}

/// Shards and features in use, as the slaves report them.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct ReportedUsage {
    pub(super) total: u64,
    pub(super) ram: u64,
    pub(super) flash: u64,
    features: Vec<Level>,
}

impl ReportedUsage {
    /// Adds up the reports of slaves that are not silent.
    pub(super) fn from_state(state: &State) -> ReportedUsage {
        let levels = usage::levels(state);
        let used = levels.iter().filter(|(name, value)| **value > 0 && in_force::feature_of(name).is_some());
        let features = used.map(|(name, value)| Level { name: (*name).into(), value: *value }).collect();
        let [total, ram, flash] =
            ["shards", "ram_shards", "flash_shards"].map(|name| levels.get(name).copied().unwrap_or(0));
        ReportedUsage { total, ram, flash, features }
    }

    /// Returns the usage that a new license must cover: the shards, and the first feature in use that it lacks. One is
    /// enough for a refusal, and a log entry must not grow with what slaves report.
    fn levels(&self, license: &License) -> Vec<Level> {
        let level = |name: &str, value| Level { name: name.into(), value };
        let is_licensed =
            |level: &&Level| license.features().any(|feature| in_force::feature_of(&level.name) == Some(&**feature));
        let unlicensed = self.features.iter().find(|level| !is_licensed(level)).cloned();

        let shards = [level("shards", self.total), level("ram_shards", self.ram), level("flash_shards", self.flash)];
        shards.into_iter().chain(unlicensed).collect()
    }
}

/// Like [`ReportedUsage::from_state`], but on the runtime for slow requests if many slaves report levels.
async fn in_use(call: &Call) -> ReportedUsage {
    let state = Arc::clone(&call.view().state);
    if state.usage.slaves_with_gauges.len() <= MAX_QUICK_SLAVES {
        return ReportedUsage::from_state(&state);
    }
    call.cx.offload.run(async move { ReportedUsage::from_state(&state) }).await
}

pub(super) async fn get(call: &mut Call) -> Result {
    call.body.read(&call.head, MAX_STRAY_BYTES).await?;
    let state = &call.view().state;
    let license = in_force::in_force(state, Format::Redis);
    let license = license.ok_or(ApiError::NotFound { what: "license", name: String::new() })?;
    let in_use = in_use(call).await;
    Ok(Response::ok(&render(license, state, &in_use)).with("cache-control", "no-store"))
}

/// Renders a license. As in Redis Enterprise, everybody who may view the license also gets its text.
fn render(license: &License, state: &State, in_use: &ReportedUsage) -> Value {
    let limit = |name: &str| {
        let limit = license.levels().find(|level| *level.level == *name).and_then(|level| level.limit);
        limit.map(|limit| limit.min(MAX_NUMBER))
    };
    let cluster = license.terms.iter().find_map(|term| if let Term::Cluster(name) = term { Some(name) } else { None });
    let status = license.status(state, state.now);

    json!({
        "activation_date": date(license.starts),
        "cluster_name": cluster.map_or(&*state.cluster_name, |name| &**name),
        "expiration_date": date(license.expires),
        "expired": matches!(status, LicenseStatus::Expired | LicenseStatus::Untrusted),
        "features": license.features().map(AsRef::as_ref).collect::<Vec<&str>>(),
        "flash_shards_in_use": in_use.flash.min(MAX_NUMBER),
        "flash_shards_limit": limit("flash_shards"),
        "key": &*license.text,
        "license": &*license.text,
        "owner": (!license.owner.is_empty()).then_some(&*license.owner),
        "ram_shards_in_use": in_use.ram.min(MAX_NUMBER),
        "ram_shards_limit": limit("ram_shards"),
        "shards_limit": limit("shards"),
    })
}

/// Returns a date without a fraction or offset, which is the only format that clients read.
fn date(moment: Moment) -> Option<String> {
    let time = i64::try_from(moment.0).ok().and_then(DateTime::from_timestamp_millis)?;
    Some(time.to_rfc3339_opts(SecondsFormat::Secs, true))
}

async fn replace(call: &mut Call) -> Result {
    if call.head.flag("dry_run")? {
        Arc::make_mut(&mut call.head).dry_run = true;
    }
    let content_type = call.head.header(CONTENT_TYPE).map(|header| header.split(';').next().unwrap_or_default().trim());
    if content_type.is_some_and(|content_type| !content_type.eq_ignore_ascii_case("application/json")) {
        return Err(BadRequest::WrongType { wants: "application/json" }.into());
    }

    let body = call.body.read(&call.head, call.cx.limits.license_bytes).await?;
    let license = call.read_license(&license_text(&body)?)?;
    if license.format != Format::Redis {
        return Err(LicenseError::Unreadable("the license is for another product".to_owned()).into());
    }

    let in_use = in_use(call).await.levels(&license);
    // This API has no step in which the client confirms a change, so every change counts as acknowledged.
    let request = ReplaceLicense { license: Box::new(license), acknowledged: true, in_use };
    match call.submit(Command::ReplaceLicense(request), &body).await {
        // The same license again is no change.
        Ok(_) | Err(ApiError::Refused(Refusal::LicenseExists { .. })) => Ok(Response::empty(StatusCode::OK)),
        Err(error) => Err(error),
    }
}

/// Returns the license in a body: an object with the one member `license`.
fn license_text(body: &[u8]) -> Result<String> {
    check_depth(body)?;
    let bad_body = |what: String| ApiError::from(BadRequest::BadBody { what });
    match json::parse(body) {
        Ok(Value::Object(mut members)) => match (members.remove("license"), members.keys().next()) {
            (Some(Value::String(text)), None) => Ok(text),
            (Some(_), None) => Err(bad_body("license must be a string".to_owned())),
            (_, Some(other)) => Err(bad_body(format!("unexpected key {other:?}; the only key is license"))),
            (None, None) => Err(bad_body("the key license is missing".to_owned())),
        },
        Ok(_) => Err(bad_body("the body must be a JSON object".to_owned())),
        Err(error) => Err(bad_body(format!("the body is not JSON: {error}"))),
    }
}
