//! Recognizes a vendor's file or response, and splits it into the fields of its licenses.
//!
//! No error quotes the input, because it may contain a vendor's key.

use quartermaster_core::domain::license::Format;
use quartermaster_core::signing::json;
use quartermaster_core::signing::vendor::VendorLicense;
use serde_json::{Map, Value};

use super::{atom, foreign};

const UNKNOWN: &str = "not a license file of Splunk or Elasticsearch, or a response of a vendor's license API";
const ERROR_RESPONSE: &str = "this is an error response; check the URL and the credentials of the request";
const OPAQUE_REDIS: &str = "only Redis Enterprise can read this key; pass its response to GET /v1/license instead";
const OTHER_TEXT: &str = "there is other text before the vendor's license; save the license alone, without changing it";
const OWN_FILE: &str = "this license was signed for Quartermaster, so it needs no copy; install it with `license add`";
const UNKNOWN_TEXT: &str = "unknown license format; if this is a key that only its vendor can read, such as Immuta's, use \
    the response of the vendor's license API instead";

pub(super) struct Document {
    pub(super) licenses: Vec<VendorLicense>,
    /// The server's format, if these are all of its licenses. A license file says nothing about other licenses.
    pub(super) lists_all: Option<Format>,
}

pub(super) fn parse(text: &str) -> Result<Document, String> {
    let text = text.trim_end_matches(|letter: char| letter == '\0' || letter.is_whitespace()).trim_start();
    match text.chars().next() {
        None => Err("the input is empty; if it comes from a request, that request has failed".to_owned()),
        Some('<') => from_xml(text),
        Some('{' | '[') => match json::parse(text.as_bytes()) {
            Ok(value) => from_json(&value),
            Err(error) if error.is_eof() => Err(format!("the JSON is truncated: {error}")),
            Err(error) => Err(format!("invalid JSON: {error}")),
        },
        _ if text.starts_with("HTTP/") => Err("the input begins with HTTP headers; save only the body".to_owned()),
        _ if foreign::contains_vendor_document(text) => Err(OTHER_TEXT.to_owned()),
        _ if text.contains("LICENSE START") => Err(OPAQUE_REDIS.to_owned()),
        _ if text.contains(foreign::OWN_MARK) => Err(OWN_FILE.to_owned()),
        _ => Err(UNKNOWN_TEXT.to_owned()),
    }
}

fn from_xml(text: &str) -> Result<Document, String> {
    let lowercase = text.to_ascii_lowercase();
    if ["<html", "<!doctype html"].iter().any(|tag| lowercase.contains(tag)) {
        return Err("this is a web page, such as an error or login page; check the URL and the credentials".to_owned());
    }

    let document = atom::parse(text)?;
    match document.root_element().tag_name().name() {
        "feed" => from_splunk_list(&atom::to_json(document.root_element())),
        "response" => Err(ERROR_RESPONSE.to_owned()),
        _ => {
            let license = VendorLicense::from_splunk_file(&document).ok_or(UNKNOWN)?;
            Ok(Document { licenses: vec![license], lists_all: None })
        }
    }
}

fn from_json(value: &Value) -> Result<Document, String> {
    if value["entry"].is_array() {
        return from_splunk_list(value);
    }

    let list = value.as_array().or_else(|| value["licenses"].as_array());
    let licenses = match list {
        Some(items) => items.iter().map(from_object).collect::<Result<_, _>>()?,
        None => vec![from_object(if value["license"].is_object() { &value["license"] } else { value })?],
    };

    // Redis Enterprise and Elasticsearch have one license, so their response is complete without being a list.
    let is_complete = |license: &&VendorLicense| match license.format {
        Format::Redis => true,
        Format::Elastic => license.fields.contains_key("status"),
        Format::Splunk | Format::Immuta | Format::Nuix | Format::Native | Format::Builtin => list.is_some(),
    };
    let lists_all = licenses.first().filter(is_complete).map(|license| license.format);
    Ok(Document { licenses, lists_all })
}

/// Recognizes the vendor by a field that the others do not have.
fn from_object(value: &Value) -> Result<VendorLicense, String> {
    let fields = value.as_object().ok_or(UNKNOWN)?;
    let has = |names: &[&str]| names.iter().any(|name| fields.contains_key(*name));

    let format = if has(&["shortname"]) {
        Format::Nuix
    } else if has(&["seats"]) {
        Format::Immuta
    } else if has(&["issued_to"]) {
        Format::Elastic
    } else if has(&["shards_limit", "ram_shards_limit", "flash_shards_limit"]) {
        Format::Redis
    } else if has(&["licenseSeats", "licenseKey", "licensekey"]) {
        return Err("this does not have the terms of Immuta's keys; pass the response to GET /admin/license".to_owned());
    } else if value["license"].is_string() && fields.len() == 1 {
        return Err(OPAQUE_REDIS.to_owned());
    } else if has(&["error", "error_code", "errorCode", "message", "messages"]) {
        return Err(ERROR_RESPONSE.to_owned());
    } else {
        return Err(UNKNOWN.to_owned());
    };
    Ok(VendorLicense { format, fields: fields.clone() })
}

fn from_splunk_list(list: &Value) -> Result<Document, String> {
    let entries = list["entry"].as_array().map_or(&[][..], Vec::as_slice);
    if list["messages"].as_array().into_iter().flatten().any(|message| message["type"] == "ERROR") {
        return Err(ERROR_RESPONSE.to_owned());
    }

    let mut licenses = Vec::new();
    for entry in entries {
        let fields: Map<String, Value> = entry["content"].as_object().cloned().unwrap_or_default();
        if !fields.contains_key("license_hash") {
            return Err(
                "an entry has no license_hash; pass the whole response to GET /services/licenser/licenses".into()
            );
        }
        licenses.push(VendorLicense { format: Format::Splunk, fields });
    }

    // Splunk returns 30 entries by default.
    if let Some(total) = list["paging"]["total"].as_u64()
        && total > entries.len() as u64
    {
        return Err(format!("this page has only {} of {total} licenses; request all with count=0", entries.len()));
    }
    Ok(Document { licenses, lists_all: Some(Format::Splunk) })
}
