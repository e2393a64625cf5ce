//! Parses the JSON that the program of a `command` source prints.

use std::collections::BTreeMap;

use jiff::civil::Date;
use quartermaster_types::api::Holding;
use serde::Deserialize;

use super::output::{Status, StatusError, add_expiry, holder};

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Output {
    features: Vec<Pool>,
}

/// A feature, or one of several pools of a feature.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Pool {
    name: String,
    /// Null means unlimited. The field is required, so that a mistake cannot remove the limit.
    #[serde(deserialize_with = "Option::deserialize")]
    issued: Option<u64>,
    used: u64,
    /// The last day of validity, or `never`.
    expires: Option<String>,
    #[serde(default)]
    hosts: BTreeMap<String, u64>,
}

pub(super) fn parse(text: &str) -> Result<Status, StatusError> {
    let output: Output = serde_json::from_str(text).map_err(|error| format!("invalid JSON: {error}"))?;
    let mut status = Status::default();
    for Pool { name, issued, used, expires, hosts } in output.features {
        let seats_without_host = hosts.values().try_fold(used, |remaining, seats| remaining.checked_sub(*seats));
        if seats_without_host.is_none() {
            status.unclear.push(format!("the hosts of {name} hold more seats than are used"));
            status.add(&name, None, None);
            continue;
        }

        let Some(feature) = status.add(&name, issued, Some(used)) else { continue };
        feature.holders.extend(hosts.iter().map(|(host, seats)| holder(Holding::CheckedOut, host, *seats)));

        let Some(expires) = expires else { continue };
        if expires == "never" {
            add_expiry(&mut feature.expiries, None, issued);
        } else if let Ok(last_day) = expires.parse::<Date>() {
            add_expiry(&mut feature.expiries, Some(last_day), issued);
        } else {
            status.unclear.push(format!("invalid expires of {name}: expected a date such as 2027-12-31, or never"));
        }
    }
    status.finish()
}
