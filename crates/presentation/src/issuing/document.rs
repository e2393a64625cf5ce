//! Recognizes a vendor's file or response, and splits it into the fields of its licenses.
//!
//! No error quotes the input, because it may contain a vendor's key.

use quartermaster_core::domain::license::Format;
use quartermaster_signing::json;
use quartermaster_signing::vendor::VendorLicense;
use serde_json::{Map, Value};

use super::{atom, foreign};

/// Maximum number of values in a JSON input. Splunk lists about 50 for each indexer.
const MAX_VALUES: usize = 4_000_000;
/// Maximum number of objects and lists in a JSON input. Splunk lists about 12 for each indexer.
const MAX_CONTAINERS: usize = 800_000;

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
    let text = body(text)?;
    match text.chars().next() {
        Some('<') => from_xml(text),
        Some('{' | '[') => from_json(&parse_json(text)?),
        _ if foreign::contains_vendor_document(text) => Err(OTHER_TEXT.to_owned()),
        _ if text.contains("LICENSE START") => Err(OPAQUE_REDIS.to_owned()),
        _ if text.contains(foreign::OWN_MARK) => Err(OWN_FILE.to_owned()),
        _ => Err(UNKNOWN_TEXT.to_owned()),
    }
}

/// Returns the entries of one of Splunk's lists in JSON, or the reason why the text is not all of such a list.
pub fn splunk_entries(text: &str) -> Result<Vec<Value>, String> {
    let text = body(text)?;
    if text.starts_with('<') {
        let is_error = atom::parse(text).is_ok_and(|xml| xml.root_element().has_tag_name("response"));
        return Err(
            if is_error { ERROR_RESPONSE } else { "this is XML; add output_mode=json to the request" }.to_owned()
        );
    }

    let mut list = parse_json(text)?;
    whole_list(&list, "entries")?;
    Ok(list.get_mut("entry").and_then(Value::as_array_mut).map_or_default(std::mem::take))
}

/// Trims an input, and refuses what a failed request leaves behind.
fn body(text: &str) -> Result<&str, String> {
    let text = text.trim_end_matches(|letter: char| letter == '\0' || letter.is_whitespace()).trim_start();
    let is_html = || ["<html", "<!doctype html"].iter().any(|tag| text.to_ascii_lowercase().contains(tag));
    let problem = match text {
        "" => "the input is empty; if it comes from a request, that request has failed",
        _ if text.starts_with("HTTP/") => "the input begins with HTTP headers; save only the body",
        _ if text.starts_with('<') && is_html() => {
            "this is a web page, such as an error or login page; check the URL and the credentials"
        }
        _ => return Ok(text),
    };
    Err(problem.to_owned())
}

fn parse_json(text: &str) -> Result<Value, String> {
    // The tree's size depends on the number of values rather than on that of the text. Marks in strings count too,
    // which the limits leave room for.
    let count = |mark: char, limit: usize| text.matches(mark).take(limit + 1).count();
    if count(',', MAX_VALUES) > MAX_VALUES {
        return Err(format!("the JSON has more than {MAX_VALUES} values"));
    }
    if count('{', MAX_CONTAINERS) + count('[', MAX_CONTAINERS) > MAX_CONTAINERS {
        return Err(format!("the JSON has more than {MAX_CONTAINERS} objects and lists"));
    }

    json::parse(text.as_bytes()).map_err(|error| {
        if error.is_eof() { format!("the JSON is truncated: {error}") } else { format!("invalid JSON: {error}") }
    })
}

fn from_xml(text: &str) -> Result<Document, String> {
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

/// Returns the entries of Splunk's response, unless it is an error or one page of a longer list. `noun` names them.
fn whole_list<'a>(list: &'a Value, noun: &str) -> Result<&'a [Value], String> {
    let entries = list["entry"].as_array().map_or(&[][..], Vec::as_slice);
    let messages = list["messages"].as_array().map_or(&[][..], Vec::as_slice);
    let has_only_messages = list["entry"].is_null() && !messages.is_empty();
    if has_only_messages || messages.iter().any(|message| message["type"] == "ERROR") {
        return Err(ERROR_RESPONSE.to_owned());
    }

    // Splunk returns 30 entries by default.
    if let Some(total) = list["paging"]["total"].as_u64()
        && total > entries.len() as u64
    {
        return Err(format!("this page has only {} of {total} {noun}; request all with count=0", entries.len()));
    }
    Ok(entries)
}

fn from_splunk_list(list: &Value) -> Result<Document, String> {
    let mut licenses = Vec::new();
    for entry in whole_list(list, "licenses")? {
        let fields: Map<String, Value> = entry["content"].as_object().cloned().unwrap_or_default();
        if !fields.contains_key("license_hash") {
            return Err(
                "an entry has no license_hash; pass the whole response to GET /services/licenser/licenses".into()
            );
        }
        licenses.push(VendorLicense { format: Format::Splunk, fields });
    }
    Ok(Document { licenses, lists_all: Some(Format::Splunk) })
}
