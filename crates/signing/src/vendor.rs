//! Detection of license files that were signed by a vendor. They cannot be verified here, but detecting them lets us
//! show their terms and tell the user what to do.
//!
//! Our own licenses imitate the vendors' formats, so the two are told apart by their signatures. An operator can also
//! convert a vendor's license to claims, the input of `license sign`, and sign the same terms with their own key.

use quartermaster_core::domain::license::Format;
use quartermaster_core::domain::time::Moment;
use quartermaster_types::license_name;
use roxmltree::{Document, Node, ParsingOptions};
use serde_json::{Map, Value};

use super::claims::{ClaimsFile, bad};
use super::elastic::is_vendor_signature;
use super::splunk::{LISTS, MAX_NODES, MAX_QUOTES, PERPETUAL, text_value};
use super::{LicenseError, MAX_DOCUMENT_BYTES, format_name, json, redis};

/// A longer signature is taken to be Splunk's. Ours have 88 characters, and Splunk's have 344.
const OWN_SIGNATURE_CHARS: usize = 100;
/// The fields that `license sign` takes.
const SPLUNK_CLAIMS: &str = "type group_id stack_id quota max_violations window_period creation_time label expiration_time features sourcetypes guid";
const ELASTIC_CLAIMS: &str =
    "uid type issue_date_in_millis start_date_in_millis expiry_date_in_millis max_nodes max_resource_units issued_to";

/// A vendor's own license.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct VendorLicense {
    pub format: Format,
    /// The license's fields. [`VendorLicense::recognize`] leaves out the signature, and finds none in an opaque key of
    /// Redis Enterprise.
    pub fields: Map<String, Value>,
}

/// Returns a vendor's name for its product.
#[must_use]
pub fn product(format: Format) -> &'static str {
    license_name::product(format_name(format)).unwrap_or("another product")
}

impl VendorLicense {
    /// Returns the license, if the text looks like a vendor's own.
    #[must_use]
    pub fn recognize(text: &str) -> Option<VendorLicense> {
        let text = text.trim().trim_end_matches('\0');
        if text.len() > MAX_DOCUMENT_BYTES {
            return None;
        }

        let (format, fields) = match text.chars().next()? {
            '<' => (Format::Splunk, splunk(text)?),
            '{' => (Format::Elastic, elastic(text)?),
            _ if is_redis(text) => (Format::Redis, Map::new()),
            _ => return None,
        };
        Some(VendorLicense { format, fields })
    }

    /// Returns the license in a Splunk license file, whoever has signed it.
    #[must_use]
    pub fn from_splunk_file(document: &Document<'_>) -> Option<VendorLicense> {
        let payload = document.root_element().children().find(|child| child.has_tag_name("payload"))?;
        Some(VendorLicense { format: Format::Splunk, fields: splunk_fields(payload) })
    }

    /// Returns the license's terms as claims, and the names of the fields that have no corresponding claim. A trial
    /// period starts at `now`.
    ///
    /// # Errors
    /// Fails if the license is limited in time, but its end cannot be determined.
    pub fn claims(&self, now: Moment) -> Result<(ClaimsFile, Vec<String>), LicenseError> {
        let known = if self.format == Format::Splunk { SPLUNK_CLAIMS } else { ELASTIC_CLAIMS };
        let mut fields = self.fields.clone();
        if self.format == Format::Splunk {
            merge_expiries(&mut fields, now)?;
        }

        // Vendors write an absent value as null, -1 or an empty string.
        let given = fields.into_iter().filter(|(_, value)| !value.is_null() && *value != -1 && value != "");
        let (mut claims, others): (Map<_, _>, Map<_, _>) =
            given.partition(|(name, _)| known.split(' ').any(|claim| claim == name));
        if self.format == Format::Elastic {
            claims.insert("issuer".to_owned(), "quartermaster".into());
        }

        let ignored = others.into_iter().map(|(name, _)| name).filter(|name| name != "issuer").collect();
        Ok((ClaimsFile(claims), ignored))
    }
}

/// Replaces the fields that limit a Splunk license in time with `expiration_time`, which is the earliest of them. A
/// trial ends a fixed time after its first use, and at the latest on a fixed date.
fn merge_expiries(fields: &mut Map<String, Value>, now: Moment) -> Result<(), LicenseError> {
    let mut end = PERPETUAL;
    for (name, counted_from) in
        [("expiration_time", 0), ("absolute_expiration_time", 0), ("relative_expiration_interval", now.seconds())]
    {
        let Some(value) = fields.remove(name).filter(|value| value != "") else { continue };
        let seconds = value.as_u64().ok_or_else(|| bad(name, "expected a number of seconds"))?;
        // Zero means that there is no limit, except in `expiration_time`. `PERPETUAL` is a date in 2038 that stands for
        // "never", so any real limit replaces it, even a later one.
        if seconds > 0 || name == "expiration_time" {
            let limit = counted_from.saturating_add(seconds);
            end = if end == PERPETUAL { limit } else { end.min(limit) };
        }
    }

    let is_trial =
        |name: &str| fields.get(name).and_then(Value::as_str).is_some_and(|text| text.to_lowercase().contains("trial"));
    if end == PERPETUAL
        && (is_trial("type") || is_trial("group_id") || fields.keys().any(|name| name.contains("expir")))
    {
        return Err(bad(
            "expiration_time",
            "the license is limited in time, but its end is unknown; use a claims file",
        ));
    }

    fields.insert("expiration_time".to_owned(), end.into());
    Ok(())
}

/// Returns the text of an element, or the values of its attributes and those of its descendants if it has no text.
fn words(element: Node<'_, '_>) -> String {
    let text = element.text().unwrap_or_default().trim();
    if !text.is_empty() {
        return text.to_owned();
    }
    let values = element.descendants().flat_map(|node| node.attributes()).map(|attribute| attribute.value());
    values.collect::<Vec<_>>().join(" ")
}

/// Returns the fields of a Splunk license, unless its signature is one of ours.
fn splunk(text: &str) -> Option<Map<String, Value>> {
    if text.bytes().filter(|byte| matches!(byte, b'"' | b'\'')).count() > MAX_QUOTES {
        return None;
    }

    let options = ParsingOptions { allow_dtd: false, nodes_limit: MAX_NODES, ..ParsingOptions::default() };
    let document = Document::parse_with_options(text, options).ok()?;
    let child = |name| document.root_element().children().find(|child| child.has_tag_name(name));
    let (signature, payload) = child("signature").zip(child("payload"))?;
    if signature.has_attribute("key") || signature.text()?.trim().len() <= OWN_SIGNATURE_CHARS {
        return None;
    }
    Some(splunk_fields(payload))
}

fn splunk_fields(payload: Node<'_, '_>) -> Map<String, Value> {
    let field = |element: Node<'_, '_>| {
        let name = element.tag_name().name();
        let is_list = LISTS.iter().any(|(list, _)| *list == name) || element.first_element_child().is_some();
        let is_time = name.ends_with("_time") || name.ends_with("_interval");
        let text = words(element);
        let value: Value = if is_list {
            element.children().filter(Node::is_element).map(words).collect()
        } else if is_time && let Ok(seconds) = text.parse::<u64>() {
            Value::from(seconds)
        } else {
            text_value(name, &text)
        };
        (name.to_owned(), value)
    };
    payload.children().filter(Node::is_element).map(field).collect()
}

/// Returns the fields of an Elasticsearch license, if the vendor has signed it.
fn elastic(text: &str) -> Option<Map<String, Value>> {
    let top = json::parse(text.as_bytes()).ok()?;
    let mut fields = top.get("license").or_else(|| top.get("licenses")?.get(0))?.as_object()?.clone();
    is_vendor_signature(fields.remove("signature")?.as_str()?).then_some(fields)
}

/// Returns true if the text is one block in the format of Redis Enterprise, and not one of ours.
fn is_redis(text: &str) -> bool {
    if text.starts_with(redis::DEFAULT_BEGIN) {
        return true;
    }

    let Some(rest) = text.strip_prefix(redis::BEGIN) else { return false };
    if !rest.contains(redis::END_MARK) || rest.contains(redis::BEGIN_MARK) {
        return false;
    }

    // Our own licenses start with the byte 1, which is `AQ` to `Af` in base64. That identifies them even if they are
    // damaged further on.
    let rest = rest.replace("\\n", "").replace("\\r", "");
    let body = rest.trim_start().as_bytes();
    if matches!(body, [b'A', b'Q'..=b'Z' | b'a'..=b'f', ..]) {
        return false;
    }

    let first_line = body.split(u8::is_ascii_whitespace).next().unwrap_or_default();
    !first_line.is_empty() && first_line.iter().all(|byte| byte.is_ascii_alphanumeric() || b"+/=".contains(byte))
}
