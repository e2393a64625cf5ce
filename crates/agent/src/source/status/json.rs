//! Parses the JSON that the program of a `command` source prints.

use std::collections::BTreeMap;

use jiff::civil::Date;
use serde::Deserialize;

use super::output::{Status, add_expiry};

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

pub(super) fn parse(text: &str) -> Result<Status, String> {
    let output: Output = serde_json::from_str(text).map_err(|error| format!("invalid JSON: {error}"))?;
    let mut status = Status::default();
    for Pool { name, issued, used, expires, hosts } in output.features {
        if hosts.values().try_fold(used, |left, seats| left.checked_sub(*seats)).is_none() {
            return Err(format!("the hosts of {name} hold more seats than are used"));
        }
        let feature = status.add(&name, issued, Some(used));
        hosts.iter().for_each(|(host, seats)| feature.add_holder(host, *seats));
        let invalid = |_cause| format!("invalid expires of {name}: expected a date such as 2027-12-31, or never");
        if let Some(date) = expires {
            let last_day = (date != "never").then(|| date.parse::<Date>()).transpose().map_err(invalid)?;
            add_expiry(&mut feature.expiries, last_day, issued);
        }
    }
    status.finish()
}
