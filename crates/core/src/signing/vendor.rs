//! Detection of license files that were signed by a vendor. They cannot be verified here, but detecting them lets us
//! show their terms and tell the user what to do.

use roxmltree::{Document, Node, ParsingOptions};
use serde_json::{Map, Value};

use super::claims::ClaimsFile;
use super::splunk::{LISTS, MAX_NODES, MAX_QUOTES, text_value};
use super::{MAX_DOCUMENT_BYTES, json, redis};
use crate::domain::license::Format;

/// Our signatures of Splunk licenses have 88 characters, and Splunk's 344.
const OWN_SIGNATURE_CHARS: usize = 100;
/// The issuer names in Elastic's own licenses.
const ELASTIC_ISSUERS: [&str; 4] = ["api", "web form", "elasticsearch", "elastic"];
/// The fields that `license sign` takes.
const SPLUNK_CLAIMS: &str = "type group_id stack_id quota max_violations window_period creation_time label expiration_time features sourcetypes guid";
const ELASTIC_CLAIMS: &str =
    "uid type issue_date_in_millis start_date_in_millis expiry_date_in_millis max_nodes max_resource_units issued_to";

/// A vendor's own license.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct VendorLicense {
    pub format: Format,
    /// The license's fields, without the signature. Empty for Redis Enterprise, whose licenses are opaque.
    pub fields: Map<String, Value>,
}

/// Returns a vendor's name for its product.
#[must_use]
pub const fn product(format: Format) -> &'static str {
    match format {
        Format::Splunk => "Splunk",
        Format::Elastic => "Elasticsearch",
        Format::Redis => "Redis Enterprise",
        Format::Native | Format::Immuta | Format::Nuix | Format::Builtin => "another product",
    }
}

impl VendorLicense {
    /// Returns the license, if the text looks like a vendor's own.
    #[must_use]
    pub fn recognize(text: &str) -> Option<VendorLicense> {
        let text = Some(text.trim().trim_end_matches('\0')).filter(|text| text.len() <= MAX_DOCUMENT_BYTES)?;
        let (format, fields) = match text.chars().next()? {
            '<' => (Format::Splunk, splunk(text)?),
            '{' => (Format::Elastic, elastic(text)?),
            _ => (Format::Redis, is_redis(text).then(Map::new)?),
        };
        Some(VendorLicense { format, fields })
    }

    /// Returns the license's terms as claims, and the names of the fields that have no corresponding claim.
    #[must_use]
    pub fn claims(&self) -> (ClaimsFile, Vec<String>) {
        let known = if self.format == Format::Splunk { SPLUNK_CLAIMS } else { ELASTIC_CLAIMS };
        let given =
            self.fields.clone().into_iter().filter(|(_, value)| !value.is_null() && *value != -1 && value != "");
        let (mut taken, others): (Map<_, _>, Map<_, _>) =
            given.partition(|(name, _)| known.split(' ').any(|one| one == name));
        if self.format == Format::Elastic {
            taken.insert("issuer".to_owned(), "quartermaster".into());
        }
        (ClaimsFile(taken), others.into_iter().map(|(name, _)| name).filter(|name| name != "issuer").collect())
    }
}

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
    let words = |node: Node<'_, '_>| node.text().unwrap_or_default().trim().to_owned();
    let field = |element: Node<'_, '_>| {
        let name = element.tag_name().name();
        let is_list = LISTS.iter().any(|(list, _)| *list == name) || element.first_element_child().is_some();
        let items = element.children().filter(Node::is_element).map(words);
        (name.to_owned(), if is_list { items.collect() } else { text_value(name, &words(element)) })
    };
    Some(payload.children().filter(Node::is_element).map(field).collect())
}

fn elastic(text: &str) -> Option<Map<String, Value>> {
    let top = json::parse(text.as_bytes()).ok()?;
    let mut fields = top.get("license").or_else(|| top.get("licenses")?.get(0))?.as_object()?.clone();
    fields.remove("signature")?;
    ELASTIC_ISSUERS.contains(&&*fields.get("issuer")?.as_str()?.to_lowercase()).then_some(fields)
}

/// Our own Redis licenses start with the byte 1, which identifies them even if they are damaged further on.
fn is_redis(text: &str) -> bool {
    let inner = text
        .strip_prefix(redis::BEGIN)
        .filter(|rest| rest.contains(redis::END_MARK) && !rest.contains(redis::BEGIN_MARK));
    let inner = inner.map(|rest| rest.replace("\\n", "").replace("\\r", ""));
    inner.is_some_and(|rest| match rest.trim_start().as_bytes() {
        [b'A', b'Q'..=b'Z' | b'a'..=b'f', ..] => false,
        other => {
            let first_line = other.split(u8::is_ascii_whitespace).next().unwrap_or_default();
            !first_line.is_empty()
                && first_line.iter().all(|byte| byte.is_ascii_alphanumeric() || b"+/=".contains(byte))
        }
    })
}
