//! Importing our own responses into an empty cluster must reproduce them.

use std::fmt::Display;
use std::fs;

use proptest::collection::{btree_set, vec};
use proptest::option;
use proptest::prelude::*;
use proptest::sample::select;
use serde_json::{Value, json};

use super::samples::{END, LATER_END, START};
use super::{SPLUNK, import, written};
use crate::harness::Cluster;

/// Each request, and the fields of its response that are ids, keys, the issuer or the cluster's name.
const REQUESTS: [(&str, &str); 5] = [
    (SPLUNK, "license_hash"),
    ("/_license", "issuer"),
    ("/v1/license", "license key cluster_name"),
    ("/admin/license", "id"),
    ("/svc/licenses", "source location"),
];
const TEXT: &str = "[A-Z][a-z0-9 <&\"'+é日]{0,12}[a-z]";

fn time(seconds: u64) -> String {
    chrono::DateTime::from_timestamp(seconds.cast_signed(), 0).expect("a valid time").to_rfc3339()
}

prop_compose! {
    /// The claims of one license in each format, in the order of `REQUESTS`.
    fn claims()(
        amount in 1_u64..5,
        limit in option::of(1_u64..500),
        text in option::of(TEXT),
        names in btree_set(TEXT, 0..3),
        starts in select(vec![START, START + 86_399, END]),
        ends in option::of(END + 1..LATER_END),
        flags in any::<[bool; 3]>(),
    ) -> [(&'static str, Value); 5] {
        let (edition, level) = if flags[0] { ("enterprise", "max_resource_units") } else { ("platinum", "max_nodes") };
        let kind = if flags[0] { "enterprise" } else { "fixed-sourcetype" };
        [
            ("splunk", json!({
                "type": kind, "quota": amount << 30, "label": text, "creation_time": starts, "expiration_time": ends,
                "features": flags[1].then_some(&names), "sourcetypes": flags[2].then_some(&names), "max_violations": amount,
            })),
            ("elastic", json!({
                "type": edition, level: amount, "issued_to": text.as_deref().unwrap_or("Acme"), "issuer": "Sales",
                "issue_date_in_millis": START * 1_000, "start_date_in_millis": limit.map(|ms| START * 1_000 + ms),
                "expiry_date_in_millis": ends.unwrap_or(END) * 1_000 - 1,
            })),
            ("redis", json!({
                "owner": text, "features": names, "activation_date": time(START), "expiration_date": time(ends.unwrap_or(END)),
                "shards_limit": limit, "ram_shards_limit": flags[1].then_some(amount), "flash_shards_limit": flags[2].then_some(0),
            })),
            ("immuta", json!({
                "seats": amount, "softSeats": limit, "features": names, "handlers": {"Hive": flags[0]}, "notice": text,
                "createdAt": time(starts), "expires": ends.map(time),
            })),
            ("nuix", json!({
                "shortname": edition, "count": amount, "workers": limit, "description": text, "issued": time(START),
                "expiry": ends.map(time), "canChooseWorkers": flags[1], "audited": flags[2], "auditThreshold": limit,
                "concurrentUserLimit": limit, "legalHoldHoldCountLimit": flags[2].then_some(amount),
            })),
        ]
    }
}

/// Returns the licenses of a response without the ignored fields, in an order that does not depend on their ids.
fn comparable(response: &Value, ignored: &str) -> Vec<Value> {
    let mut licenses = match (&response["entry"], &response["license"], response) {
        (Value::Array(entries), ..) => entries.iter().map(|entry| entry["content"].clone()).collect(),
        (.., Value::Array(items)) => items.clone(),
        (_, license @ Value::Object(_), _) | (.., license) => vec![license.clone()],
    };
    for license in &mut licenses {
        license.as_object_mut().expect("an object").retain(|field, _| ignored.split(' ').all(|name| name != field));
    }
    licenses.sort_by_key(Value::to_string);
    licenses
}

fn cluster_with(licenses: &[(&str, Value)]) -> Cluster {
    let cluster = Cluster::start(1);
    for algorithm in ["ed25519", "rsa"] {
        cluster.anonymous(&format!("license keygen --algorithm {algorithm} --out {algorithm}")).run().succeeds();
        cluster.run(&format!("key trust {algorithm}.pub")).succeeds();
    }
    for (format, claims) in licenses {
        let key = if *format == "elastic" { "rsa" } else { "ed25519" };
        fs::write(cluster.path("claims"), claims.to_string()).expect("cannot write the file");
        let signed = cluster.anonymous(&format!("license sign --format {format} --key {key} --claims claims")).run();
        cluster.install(signed.succeeds().stdout().as_bytes());
    }
    cluster
}

proptest! {
    // Each case starts two clusters.
    #![proptest_config(ProptestConfig { cases: 6, max_shrink_iters: 0, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn our_own_responses_are_reproduced(licenses in vec(claims(), 1..5)) {
        let first = cluster_with(licenses.as_flattened());
        let responses = REQUESTS.map(|(path, _)| first.get(0, path));
        let inputs = responses.each_ref().map(|response| response as &dyn Display);

        let second = Cluster::start(1);
        import(&second, &inputs, "--limit-accounts").succeeds();
        for ((path, ignored), response) in REQUESTS.iter().zip(&responses) {
            assert_eq!(comparable(&second.get(0, path), ignored), comparable(response, ignored));
        }

        let before = written(&second);
        import(&second, &inputs, "--limit-accounts").succeeds();
        let atom = first.request_any("GET", "/services/licenser/licenses?count=0", b"").text();
        import(&second, &[&atom], "").succeeds().prints("unchanged");
        assert_eq!(written(&second), before);
    }
}
