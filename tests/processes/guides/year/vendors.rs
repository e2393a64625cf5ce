//! The vendors' license servers, which list the licenses that the story gives them.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use jiff::civil::Date;
use quartermaster_testkit::Reaction;
use serde_json::{Value, json};

use super::{GB, utc};
use crate::harness::Cluster;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Vendor {
    Splunk,
    Elasticsearch,
    Redis,
    Immuta,
}

impl Vendor {
    pub(super) const ALL: [Vendor; 4] = [Vendor::Splunk, Vendor::Elasticsearch, Vendor::Redis, Vendor::Immuta];

    pub(super) fn named(name: &str) -> Vendor {
        Vendor::ALL.into_iter().find(|vendor| format!("{vendor:?}") == name).expect(name)
    }

    /// Returns the address by which the manual refers to the vendor's server.
    pub(super) fn example_url(self) -> &'static str {
        match self {
            Vendor::Splunk => "https://splunk.example:8089",
            Vendor::Elasticsearch => "https://search.example:9200",
            Vendor::Redis => "https://redis.example:9443",
            Vendor::Immuta => "https://immuta.example",
        }
    }

    /// Returns the amount that the cluster serves in the vendor's API, in the story's unit.
    pub(super) fn amount_in(self, cluster: &Cluster) -> u64 {
        let (path, field, unit) = match self {
            Vendor::Splunk => ("/services/licenser/stacks/enterprise?output_mode=json", "/entry/0/content/quota", GB),
            Vendor::Elasticsearch => ("/_license?accept_enterprise=true", "/license/max_resource_units", 1),
            Vendor::Redis => ("/v1/license", "/shards_limit", 1),
            Vendor::Immuta => ("/admin/license/licenseStatus", "/licenseSeats", 1),
        };
        let response = cluster.get(0, path);
        response.pointer(field).and_then(Value::as_u64).unwrap_or_else(|| panic!("no {field} in {response}")) / unit
    }
}

#[derive(Clone)]
pub(super) struct License {
    pub(super) vendor: Vendor,
    pub(super) label: String,
    pub(super) amount: u64,
    pub(super) days: RangeInclusive<Date>,
    /// True if the vendor's server no longer lists it.
    pub(super) is_withdrawn: bool,
}

impl License {
    fn to_json(&self, number: u64, today: Date) -> Value {
        let start = utc(self.days.start().at(0, 0, 0, 0));
        let end = utc(self.days.end().at(23, 59, 59, 0));
        let is_valid = self.days.contains(&today);
        let uuid = format!("{number:08}-0000-4000-8000-000000000000");
        let hash = format!("{number:02}").repeat(32);

        match self.vendor {
            Vendor::Splunk => json!({"name": hash, "content": {
                "label": self.label, "guid": uuid, "license_hash": hash, "quota": self.amount * GB,
                "creation_time": start.as_second(), "expiration_time": end.as_second(),
                "status": if is_valid { "VALID" } else { "EXPIRED" }, "type": "enterprise", "group_id": "Enterprise",
                "stack_id": "enterprise", "max_violations": 5, "window_period": 30, "sourcetypes": [],
                "features": ["Auth", "LocalSearch"],
            }}),
            Vendor::Elasticsearch => json!({"license": {
                "uid": uuid, "type": "enterprise", "status": if is_valid { "active" } else { "expired" },
                "issue_date_in_millis": start.as_millisecond(), "start_date_in_millis": start.as_millisecond(),
                "expiry_date_in_millis": end.as_millisecond(), "max_nodes": null, "max_resource_units": self.amount,
                "issued_to": "Acme", "issuer": "API",
            }}),
            Vendor::Redis => json!({
                "owner": "Acme", "cluster_name": "redis.example", "shards_limit": self.amount, "features": [],
                "activation_date": start.to_string(), "expiration_date": end.to_string(), "expired": !is_valid,
            }),
            Vendor::Immuta => json!({
                "id": number, "uuid": uuid, "seats": self.amount, "features": {}, "handlers": {},
                "createdAt": format!("{start:.3}"), "expires": format!("{end:.3}"), "notice": null,
                "noticeOnExpire": null,
            }),
        }
    }
}

#[derive(Default)]
pub(super) struct Servers {
    pub(super) today: Date,
    pub(super) licenses: Vec<License>,
    pub(super) down: BTreeSet<Vendor>,
}

impl Servers {
    pub(super) fn respond(&self, target: &str) -> Reaction {
        let vendor = match target {
            "/services/licenser/licenses?output_mode=json&count=0" => Vendor::Splunk,
            "/_license?accept_enterprise=true" => Vendor::Elasticsearch,
            "/v1/license" => Vendor::Redis,
            "/admin/license" => Vendor::Immuta,
            _ => return Reaction::respond(404, ""),
        };
        if self.down.contains(&vendor) {
            return Reaction::respond(503, "");
        }

        let numbered = self.licenses.iter().zip(1..);
        let listed = numbered.filter(|(license, _)| license.vendor == vendor && !license.is_withdrawn);
        let list: Vec<Value> = listed.map(|(license, number)| license.to_json(number, self.today)).collect();
        let body = match vendor {
            Vendor::Splunk => json!({"entry": list, "paging": {"total": list.len(), "offset": 0}, "messages": []}),
            Vendor::Immuta => json!(list),
            Vendor::Elasticsearch | Vendor::Redis => json!(list.last()),
        };
        Reaction::respond(200, body.to_string())
    }
}
