//! Licenses in the shapes that the vendors document, with made-up values.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};

/// Stands for a vendor's key or signature.
pub(super) const SECRET: &str = "VendorSecretVendorSecret";
pub(super) const GUID: &str = "7D2A41C0-5B1E-4F63-9A70-3C8E15D2B9F4";
/// The start of 2024, of 2090 and of 2091, in seconds.
pub(super) const START: u64 = 1_704_067_200;
pub(super) const END: u64 = 3_786_912_000;
pub(super) const LATER_END: u64 = 3_818_448_000;

pub(super) fn with(mut value: Value, changes: Value) -> Value {
    value.as_object_mut().expect("an object").extend(changes.as_object().expect("an object").clone());
    value
}

/// Splunk's documentation lists no `guid`, although current servers send one.
pub(super) fn splunk() -> Value {
    json!({
        "creation_time": START, "expiration_time": END, "features": ["Acceleration", "Auth", "LocalSearch"],
        "group_id": "Enterprise", "label": "Web logs", "license_hash": "A1".repeat(32), "max_violations": 45,
        "quota": 100_u64 << 30, "sourcetypes": [], "stack_id": "enterprise", "status": "VALID", "type": "enterprise",
        "window_period": 60,
    })
}

/// Lists only the features of [`splunk_file`]. A response with more would replace that file's copy once.
pub(super) fn splunk_as_in_file() -> Value {
    with(splunk(), json!({"features": ["Auth", "LocalSearch"]}))
}

pub(super) fn splunk_list(licenses: &[Value]) -> Value {
    let entries = licenses.iter().map(|content| json!({"name": content["license_hash"], "content": content}));
    json!({"entry": Value::from_iter(entries), "paging": {"total": licenses.len(), "offset": 0}, "messages": []})
}

pub(super) fn splunk_file() -> String {
    format!(
        "<license>\n<signature>{}</signature>\n<payload>\n<type>enterprise</type><group_id>Enterprise</group_id>\
         <quota>107374182400</quota><max_violations>45</max_violations><window_period>60</window_period>\n\
         <creation_time>{START}</creation_time><label>Web logs</label><expiration_time>{END}</expiration_time>\n\
         <features><feature>LocalSearch</feature><feature>Auth</feature></features><add_ons/><sourcetypes/>\
         <guid>{GUID}</guid>\n</payload>\n</license>\n",
        SECRET.repeat(14)
    )
}

/// The fields that a file and a response have in common.
pub(super) fn elastic(changes: Value) -> Value {
    let license = json!({
        "uid": "search-1", "type": "enterprise", "issue_date_in_millis": START * 1_000, "start_date_in_millis": -1,
        "expiry_date_in_millis": END * 1_000 - 1, "max_nodes": null, "max_resource_units": 16, "issued_to": "Acme",
        "issuer": "API",
    });
    json!({"license": with(license, changes)})
}

/// A file whose signature has Elastic's layout: a version, then a nonce, a key and the signature, each with its length.
pub(super) fn vendor_signed_elastic() -> Value {
    let mut signature = 3_u32.to_be_bytes().to_vec();
    for length in [13_u32, 408, 256] {
        signature.extend(length.to_be_bytes());
        signature.extend((0..length).map(|_| b'x'));
    }
    elastic(json!({"signature": STANDARD.encode(signature)}))
}

pub(super) fn redis() -> Value {
    let key = format!("----- LICENSE START -----\n{SECRET}\n----- LICENSE END -----\n");
    json!({
        "license": key, "key": key, "expired": false, "activation_date": "2024-01-01T00:00:00Z",
        "expiration_date": "2090-01-01T00:00:00Z", "ram_shards_in_use": 25, "ram_shards_limit": 30,
        "flash_shards_in_use": 2, "flash_shards_limit": 10, "shards_limit": 40, "features": ["bigstore"],
        "owner": "Acme", "cluster_name": "cache.example",
    })
}

pub(super) fn immuta() -> Value {
    json!({
        "id": 1, "uuid": GUID.to_lowercase(), "features": {"FPE": {"enabled": true}}, "handlers": {},
        "expires": "2090-01-01T00:00:00.000Z", "seats": 25, "createdAt": "2024-01-01T09:30:00.125Z", "notice": null,
        "noticeOnExpire": "Call purchasing",
    })
}

/// As shown to a request without a token.
pub(super) fn nuix() -> Value {
    json!({
        "shortname": "review", "count": 7, "configuredCount": 12, "description": "Reviewer", "workers": 5,
        "configuredWorkers": 24, "audited": false, "auditThreshold": 0, "source": null, "type": null, "location": null,
        "expiry": null, "legalHoldHoldCountLimit": null, "concurrentUserLimit": null, "canChooseWorkers": null,
    })
}

pub(super) fn nuix_with_token() -> Value {
    with(nuix(), json!({"type": "server", "expiry": END * 1_000, "concurrentUserLimit": 9, "canChooseWorkers": false}))
}
