//! Writes feeds as JSON with native types. Unlike in XML, the ACL and the fields are siblings of the content.
//!
//! A feed can be too large for memory, so it is written piece by piece instead of being serialized as a whole.

use quartermaster_core::domain::name::Name;
use serde_json::{Value as Json, json};

use super::value::{Entry, Feed, Value};

/// Writes the beginning of a feed, up to its entries.
pub(in crate::splunk) fn begin(out: &mut String, feed: &Feed) {
    out.push_str("{\"links\":");
    let links = feed.links.iter().map(|relation| ((*relation).to_owned(), Json::from(feed.link(relation))));
    out.push_str(&Json::Object(links.collect()).to_string());
    member(out, "origin", &Json::from(format!("{}{}", feed.base, feed.path)));
    member(out, "updated", &Json::from(feed.updated.as_str()));
    member(out, "generator", &json!({"build": crate::splunk::BUILD, "version": crate::splunk::VERSION}));
    out.push_str(",\"entry\":[");
}

/// Writes the end of a feed.
pub(in crate::splunk) fn end(out: &mut String, feed: &Feed) {
    out.push(']');
    member(out, "paging", &json!({"total": feed.total, "perPage": feed.per_page, "offset": feed.offset}));
    member(out, "messages", &json!([]));
    out.push('}');
}

/// Writes the beginning of an entry, up to the first key of its content.
pub(in crate::splunk) fn begin_entry(out: &mut String, feed: &Feed, entry: &Entry) {
    out.push_str("{\"name\":");
    out.push_str(&Json::from(&*entry.name).to_string());
    member(out, "id", &Json::from(format!("{}{}", feed.base, entry.path)));
    member(out, "updated", &Json::from(feed.updated.as_str()));

    let relations = std::iter::once(&"alternate").chain(&entry.links);
    let links = relations.map(|relation| ((*relation).to_owned(), Json::from(entry.link(relation))));
    member(out, "links", &Json::Object(links.collect()));

    let acl = &entry.acl;
    member(out, "author", &Json::from(acl.owner));
    member(
        out,
        "acl",
        &json!({
            "app": acl.app, "can_list": true, "can_write": acl.can_write, "modifiable": false, "owner": acl.owner,
            "perms": {"read": list(&acl.read), "write": list(&acl.write)}, "removable": false, "sharing": "system",
        }),
    );

    if let Some(fields) = &entry.fields {
        let fields = json!({"required": fields.required, "optional": fields.optional, "wildcard": []});
        member(out, "fields", &fields);
    }
    out.push_str(",\"content\":{");
}

/// Writes the end of an entry.
pub(in crate::splunk) fn end_entry(out: &mut String) {
    out.push_str("}}");
}

/// Writes one key of a content.
pub(in crate::splunk) fn key(out: &mut String, name: &str, value: &Value) {
    write_name(out, name);
    out.push_str(&to_json(value).to_string());
}

/// Writes the beginning of a dict that is written pair by pair.
pub(in crate::splunk) fn begin_dict(out: &mut String, name: &str) {
    write_name(out, name);
    out.push('{');
}

/// Writes one pair of such a dict.
pub(in crate::splunk) fn pair(out: &mut String, name: &str, number: u64) {
    write_name(out, name);
    out.push_str(&number.to_string());
}

/// Writes the end of such a dict.
pub(in crate::splunk) fn end_dict(out: &mut String) {
    out.push('}');
}

/// Returns the whole response to an error.
pub(in crate::splunk) fn message(kind: &str, code: Option<&str>, text: &str) -> String {
    let mut message = json!({"type": kind, "text": text});
    if let Some(code) = code {
        message["code"] = Json::from(code);
    }
    json!({"messages": [message]}).to_string()
}

/// Returns the whole response to a login.
pub(in crate::splunk) fn session(key: &str) -> String {
    json!({"sessionKey": key}).to_string()
}

fn to_json(value: &Value) -> Json {
    match value {
        Value::Text(text) => Json::from(&**text),
        Value::Number(number) => Json::from(*number),
        Value::Flag(yes) => Json::from(*yes),
        // The caller writes `UsedBy` itself, with `begin_dict` and `pair`, because it can be very large.
        Value::Nothing | Value::UsedBy(_) => Json::Null,
        Value::List(items) => list(items),
        Value::Dict(pairs) => {
            Json::Object(pairs.iter().map(|(name, value)| (name.to_string(), to_json(value))).collect())
        }
    }
}

fn list(names: &[Name]) -> Json {
    names.iter().map(|name| Json::from(&**name)).collect()
}

/// Writes a member that is not the first of its object.
fn member(out: &mut String, name: &str, value: &Json) {
    out.push(',');
    out.push_str(&Json::from(name).to_string());
    out.push(':');
    out.push_str(&value.to_string());
}

/// Writes the name of a member, after a comma unless it is the first.
fn write_name(out: &mut String, name: &str) {
    if !out.ends_with('{') {
        out.push(',');
    }
    out.push_str(&Json::from(name).to_string());
    out.push(':');
}
