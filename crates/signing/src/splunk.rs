//! The Splunk license format: XML with the same structure as the vendor's, but with our own Ed25519 signature.
//!
//! ```xml
//! <?xml version="1.0" encoding="UTF-8"?>
//! <license>
//!   <signature key="ed25519:0123456789abcdef">(base64 of 64 bytes)</signature>
//!   <payload>
//!     <type>enterprise</type>
//!     …
//!   </payload>
//! </license>
//! ```
//!
//! The signature covers the payload element's own bytes, from `<payload>` to `</payload>`, exactly as written. Line
//! endings are normalized to `\n`, because web forms change them. Nothing else is allowed in a document: no other
//! element, attribute, comment or processing instruction. A DTD is rejected before parsing, so the only entities are
//! XML's five predefined ones.

use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use quartermaster_core::codec::sha256::sha256;
use quartermaster_core::domain::license::issuer_key::Algorithm;
use quartermaster_core::domain::license::stack::{POOLABLE_GROUP, group_of_stack};
use quartermaster_core::domain::license::{Format, License, MAX_WINDOW_DAYS, Meter, Term};
use quartermaster_core::domain::name::{MAX_NAME_CHARS, Name, Set};
use quartermaster_core::domain::time::{Moment, NEVER};
use roxmltree::{Document, Node, ParsingOptions};
use serde_json::{Map, Value, json};

use super::claims::{Bound, ClaimsFile, Fields, bad, missing};
use super::keys::{PublicKey, SigningKey};
use super::native::{FEATURES, MAX_QUOTA_BYTES, MAX_VIOLATIONS, known_group, rfc3339};
use super::unwrap::strip_mail_noise;
use super::{LicenseError, SignError, Signer};

/// Maximum number of nodes that a document may have: a thousand features and as many sourcetypes, and white space
/// between them.
pub(super) const MAX_NODES: u32 = 10_000;
/// Maximum number of quotation marks in a document. This limits the number of XML attributes before parsing; a real
/// license has three. The parser needs quadratic time for attributes and namespaces, so 256 KiB of them would keep it
/// busy for hours.
pub(super) const MAX_QUOTES: usize = 200;
/// Length of an Ed25519 signature, in bytes.
const SIGNATURE_BYTES: usize = 64;
/// "Never", in seconds since 1970.
pub(super) const PERPETUAL: u64 = 2_147_483_647;
/// The kind of a license that is for some sourcetypes only: each such set has a stack of its own.
const FIXED_SOURCETYPE: &str = "fixed-sourcetype";
/// Elements of the payload that hold a number.
const NUMBERS: [&str; 5] = ["quota", "max_violations", "window_period", "creation_time", "expiration_time"];
/// Elements of the payload that hold a list, and what its items are called.
pub(super) const LISTS: [(&str, &str); 2] = [("features", "feature"), ("sourcetypes", "sourcetype")];

/// A parsed document whose signature is not verified yet.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Envelope {
    key: Name,
    signature: Vec<u8>,
    payload: String,
    claims: Map<String, Value>,
}

impl Envelope {
    /// Parses a document.
    pub(super) fn parse(text: &str) -> Result<Envelope, LicenseError> {
        if text.contains("<!") {
            return Err(unreadable("declarations, comments and CDATA are not allowed in a license"));
        }
        let quotes = text.bytes().filter(|byte| matches!(byte, b'"' | b'\'')).count();
        if quotes > MAX_QUOTES {
            return Err(unreadable(format!(
                "too many quotation marks: {quotes} (maximum {MAX_QUOTES}); use &quot; and &apos; instead"
            )));
        }

        let text = text.trim_end_matches(['\0', '\n', '\r', ' ']).replace("\r\n", "\n");
        let options = ParsingOptions { allow_dtd: false, nodes_limit: MAX_NODES, ..ParsingOptions::default() };
        let document = Document::parse_with_options(text.trim_start(), options)
            .map_err(|error| unreadable(format!("invalid XML: {error}")))?;
        if !document.descendants().all(|node| node.is_element() || node.is_text() || node.is_root()) {
            return Err(unreadable("processing instructions are not allowed in a license"));
        }

        let license = document.root_element();
        check_element(license, "license", &[])?;
        let [signature, payload] = children(license)?[..] else {
            return Err(unreadable("<license> must contain exactly <signature> and <payload>"));
        };
        check_element(signature, "signature", &["key"])?;
        check_element(payload, "payload", &[])?;

        let key = signature.attribute("key").filter(|key| key.chars().count() <= MAX_NAME_CHARS);
        let key = key.ok_or_else(|| unreadable("<signature> has no valid `key` attribute"))?;
        Ok(Envelope {
            key: key.into(),
            signature: decode_signature(content(signature)?)?,
            payload: document.input_text()[payload.range()].to_owned(),
            claims: claims(payload)?,
        })
    }

    /// Returns the key that the document names as its signer.
    pub(super) fn signer(&self) -> Signer {
        Signer::Named(self.key.clone())
    }

    /// Verifies the signature over the payload with `key`.
    pub(super) fn verify(&self, key: &PublicKey) -> Result<(), LicenseError> {
        match key.algorithm {
            Algorithm::Ed25519 if key.verifies(self.payload.as_bytes(), &self.signature) => Ok(()),
            Algorithm::Ed25519 => Err(LicenseError::BadSignature { key: self.key.clone() }),
            Algorithm::Rsa2048 => {
                Err(unreadable(format!("key {} is an RSA key, but this format requires Ed25519", self.key)))
            }
        }
    }

    /// Returns the license that the signed claims describe.
    pub(super) fn license(&self, key: &Name) -> Result<License, LicenseError> {
        let claims = Claims::parse(self.claims.clone())?;
        let meter = Meter {
            group: claims.group,
            stack: claims.stack,
            quota_bytes: claims.quota_bytes,
            max_violations: claims.max_violations,
            window_days: claims.window_days,
            features: claims.features,
            sourcetypes: claims.sourcetypes,
        };

        Ok(License {
            id: sha256(&[self.payload.as_bytes()]),
            format: Format::Splunk,
            key: Some(key.clone()),
            text: self.text(),
            label: claims.label,
            owner: Name::default(),
            kind: claims.kind,
            issue: claims.guid,
            created: claims.created,
            starts: claims.created,
            expires: claims.expires,
            terms: vec![Term::Meter(meter)],
            installed: Moment(0),
            expired: false,
        })
    }

    /// Returns the document in canonical form: the unsigned parts are always written in the same way.
    fn text(&self) -> Arc<str> {
        let signature = STANDARD.encode(&self.signature);
        let payload = &self.payload;
        format!(
            "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<license>\n  <signature key=\"{}\">{signature}</signature>\n  \
             {payload}\n</license>\n",
            escaped(&self.key)
        )
        .into()
    }
}

/// Decodes the base64 of a signature, and repairs it if mail or a web form has changed it.
fn decode_signature(untrimmed: &str) -> Result<Vec<u8>, LicenseError> {
    let signature = untrimmed.trim();
    let error = match STANDARD.decode(signature) {
        Ok(bytes) => return Ok(bytes),
        Err(error) => error,
    };

    // A form that does not encode plus signs turns them into spaces, even at the start of the signature.
    let repaired = [strip_mail_noise(signature), signature.replace(' ', "+"), untrimmed.replace(' ', "+")];
    repaired
        .iter()
        .filter_map(|text| STANDARD.decode(text).ok())
        .find(|bytes| bytes.len() == SIGNATURE_BYTES)
        .ok_or_else(|| unreadable(format!("invalid base64 in the signature: {error}")))
}

/// Reconstructs the original document from a reformatted one. This works because the payload's text is fully determined
/// by its claims.
pub(super) fn restore(text: &str) -> Option<String> {
    let mut envelope = Envelope::parse(text).ok()?;
    for (name, value) in &mut envelope.claims {
        match value {
            Value::String(text) => *value = text_value(name, text.trim()),
            Value::Array(items) => {
                items.iter_mut().for_each(|item| *item = item.as_str().unwrap_or_default().trim().into());
            }
            _number => {}
        }
    }

    envelope.payload = Claims::parse(envelope.claims.clone()).ok()?.payload();
    Some(envelope.text().to_string())
}

/// Signs claims. A missing GUID and creation time are filled in.
pub(super) fn sign(key: &SigningKey, file: ClaimsFile, now: Moment) -> Result<String, SignError> {
    if let SigningKey::Rsa2048(_) = key {
        return Err(SignError::WrongKey { format: "splunk", expected: "Ed25519", given: "RSA" });
    }

    let ClaimsFile(mut map) = file;
    let guid = || Value::String(uuid::Uuid::new_v4().to_string().to_uppercase());
    map.entry("guid").or_insert_with(guid);
    map.entry("creation_time").or_insert_with(|| Value::from(now.seconds()));

    let claims = Claims::parse(map)?;
    let payload = claims.payload();
    let envelope =
        Envelope { key: key.public()?.id(), signature: key.sign(payload.as_bytes())?, payload, claims: claims.json() };
    let text = envelope.text().to_string();

    // Never return a document that cannot be parsed again, for example because XML forbids one of its characters.
    if Envelope::parse(&text)? == envelope {
        Ok(text)
    } else {
        Err(unreadable("the claims contain characters that XML does not allow").into())
    }
}

/// The claims of this format, with defaults filled in.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Claims {
    kind: Name,
    group: Name,
    stack: Name,
    quota_bytes: u64,
    max_violations: u32,
    window_days: u32,
    created: Moment,
    label: Name,
    expires: Moment,
    features: Set<Name>,
    sourcetypes: Set<Name>,
    guid: Name,
}

impl Claims {
    fn parse(map: Map<String, Value>) -> Result<Claims, LicenseError> {
        let mut fields = Fields::new(map);
        let kind = fields.line("type")?.unwrap_or_else(|| "enterprise".into());
        let group = fields.name("group_id")?;
        let stack = fields.name("stack_id")?;
        let quota_bytes = fields.bytes("quota")?.ok_or_else(|| missing("quota"))?;
        let max_violations = fields.number("max_violations", MAX_VIOLATIONS)?.unwrap_or(5);
        let window_days = fields.number("window_period", MAX_WINDOW_DAYS)?.unwrap_or(30);
        let created = fields.seconds("creation_time", Bound::First)?.ok_or_else(|| missing("creation_time"))?;
        let label = fields.line("label")?;
        let expires = fields.seconds("expiration_time", Bound::Last)?.unwrap_or(NEVER);
        let features = fields.names("features")?;
        let sourcetypes = fields.names("sourcetypes")?.unwrap_or_default();
        let guid = fields.line("guid")?.ok_or_else(|| missing("guid"))?;
        fields.finish()?;

        let expires = if expires.seconds() == PERPETUAL { NEVER } else { expires };
        if quota_bytes > MAX_QUOTA_BYTES {
            return Err(bad("quota", format!("{quota_bytes} bytes per day exceeds the maximum of {MAX_QUOTA_BYTES}")));
        }
        if expires <= created {
            let reason = format!("{} is not after the creation time ({})", rfc3339(expires), rfc3339(created));
            return Err(bad("expiration_time", reason));
        }

        let stack = stack.map_or_else(|| stack_of(&kind, &sourcetypes), |stack| stack.to_lowercase().into());
        let group = match group {
            Some(group) => known_group(&group).map_err(|problem| with_field(problem, "group_id"))?,
            None => group_of_stack(&stack).unwrap_or(POOLABLE_GROUP),
        };

        Ok(Claims {
            group: group.into(),
            stack,
            kind,
            quota_bytes,
            max_violations,
            window_days,
            created,
            label: label.unwrap_or_else(|| guid.clone()),
            expires,
            features: features.unwrap_or_else(|| FEATURES.iter().map(|feature| Name::from(*feature)).collect()),
            sourcetypes,
            guid,
        })
    }

    /// Returns the claims as JSON values, as parsed from a document.
    fn json(&self) -> Map<String, Value> {
        let names = |set: &Set<Name>| set.iter().map(|name| Value::from(&**name)).collect::<Vec<_>>();
        let expires = if self.expires == NEVER { PERPETUAL } else { self.expires.seconds() };
        let fields = json!({
            "type": &*self.kind,
            "group_id": &*self.group,
            "stack_id": &*self.stack,
            "quota": self.quota_bytes,
            "max_violations": self.max_violations,
            "window_period": self.window_days,
            "creation_time": self.created.seconds(),
            "label": &*self.label,
            "expiration_time": expires,
            "features": names(&self.features),
            "sourcetypes": names(&self.sourcetypes),
            "guid": &*self.guid,
        });
        if let Value::Object(map) = fields { map } else { Map::new() }
    }

    /// Returns the bytes that are signed.
    fn payload(&self) -> String {
        let mut out = String::from("<payload>\n");
        for (name, value) in self.json() {
            match value {
                Value::Array(items) => {
                    let item = LISTS.iter().find(|(list, _)| *list == name).map_or("item", |(_, item)| item);
                    let items = items.iter().filter_map(Value::as_str);
                    let items: String = items.map(|text| format!("<{item}>{}</{item}>", escaped(text))).collect();
                    out += &format!("    <{name}>{items}</{name}>\n");
                }
                Value::String(text) => out += &format!("    <{name}>{}</{name}>\n", escaped(&text)),
                other => out += &format!("    <{name}>{other}</{name}>\n"),
            }
        }
        out + "  </payload>"
    }
}

/// Returns the default stack for a license kind. A `fixed-sourcetype` license gets a stack for its set of sourcetypes.
/// Any other gets the standard stack with the same name as its kind, or `enterprise` if there is none.
fn stack_of(kind: &str, sourcetypes: &Set<Name>) -> Name {
    let lower = kind.to_lowercase();
    if lower == FIXED_SOURCETYPE {
        let names: Vec<&str> = sourcetypes.iter().map(AsRef::as_ref).collect();
        return format!("{FIXED_SOURCETYPE}_{}", hex::encode(sha256(&[names.join(",").as_bytes()]))).into();
    }
    if group_of_stack(&lower).is_some() { lower.into() } else { "enterprise".into() }
}

/// Returns true for the stack of a `fixed-sourcetype` license, whose name is derived from the license's sourcetypes.
#[must_use]
pub fn is_fixed_sourcetype_stack(stack: &str) -> bool {
    stack.strip_prefix(FIXED_SOURCETYPE).is_some_and(|rest| rest.starts_with('_'))
}

fn with_field(problem: LicenseError, field: &str) -> LicenseError {
    match problem {
        LicenseError::BadClaims { why, .. } => bad(field, why),
        other => other,
    }
}

/// Returns the payload's elements as JSON values.
fn claims(payload: Node<'_, '_>) -> Result<Map<String, Value>, LicenseError> {
    let mut map = Map::new();
    for element in children(payload)? {
        let name = element.tag_name().name();
        check_element(element, name, &[])?;
        let value = match LISTS.iter().find(|(list, _)| *list == name) {
            Some((_, item)) => Value::Array(items(element, item)?),
            None => text_value(name, content(element)?),
        };
        if map.insert(name.to_owned(), value).is_some() {
            return Err(bad(name, "duplicate element"));
        }
    }
    Ok(map)
}

fn items(list: Node<'_, '_>, item: &str) -> Result<Vec<Value>, LicenseError> {
    let items = children(list)?.into_iter().map(|child| {
        check_element(child, item, &[])?;
        content(child).map(Value::from)
    });
    items.collect()
}

/// Converts an element's text to JSON: a number if `NUMBERS` lists the element, and a string otherwise. An invalid
/// number also stays a string, and is reported when the claims are parsed.
pub(super) fn text_value(name: &str, text: &str) -> Value {
    let digits = NUMBERS.contains(&name) && text.bytes().all(|byte| byte.is_ascii_digit());
    match text.parse::<u64>() {
        Ok(number) if digits => Value::from(number),
        Ok(_) | Err(_) => Value::from(text),
    }
}

/// Returns the element children; text between them must be white space.
fn children<'a, 'input>(node: Node<'a, 'input>) -> Result<Vec<Node<'a, 'input>>, LicenseError> {
    let blank = |node: &Node<'_, '_>| node.text().is_none_or(|text| text.trim().is_empty());
    match node.children().find(|child| child.is_text() && !blank(child)) {
        Some(_) => Err(unreadable(format!("unexpected text between the elements of <{}>", node.tag_name().name()))),
        None => Ok(node.children().filter(Node::is_element).collect()),
    }
}

/// Returns the text of an element that holds nothing else.
fn content<'a>(node: Node<'a, '_>) -> Result<&'a str, LicenseError> {
    if node.children().any(|child| child.is_element()) {
        return Err(unreadable(format!("<{}> must not contain elements", node.tag_name().name())));
    }
    Ok(node.text().unwrap_or_default())
}

/// Refuses an element of another name, in a namespace, or with unknown attributes.
fn check_element(node: Node<'_, '_>, name: &str, attributes: &[&str]) -> Result<(), LicenseError> {
    let tag = node.tag_name();
    let plain = tag.namespace().is_none();
    let known = node.attributes().all(|found| found.namespace().is_none() && attributes.contains(&found.name()));
    if tag.name() == name && plain && known {
        return Ok(());
    }
    Err(unreadable(format!("expected <{name}> without a namespace or extra attributes, found <{}>", tag.name())))
}

fn escaped(text: &str) -> String {
    let text = text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;");
    text.replace('"', "&quot;").replace('\'', "&apos;")
}

fn unreadable(reason: impl Into<String>) -> LicenseError {
    LicenseError::Unreadable(reason.into())
}
