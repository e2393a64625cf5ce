//! The Redis Enterprise license format: a text block that looks like the vendor's, but has our own Ed25519 signature.
//!
//! ```text
//! ----- LICENSE START -----
//! (base64, 60 characters per line)
//! ----- LICENSE END -----
//! ```
//!
//! The decoded data consists of a layout number, an 8-byte key id, a 64-byte signature, and the payload, which is a
//! JSON object of claims. The signature covers exactly the payload's bytes. Whitespace is allowed anywhere in the
//! base64 text, and a literal `\n` counts as a line ending, because email, YAML and shells change line endings. The
//! block is stored in canonical form.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use quartermaster_core::codec::sha256::sha256;
use quartermaster_core::domain::license::issuer_key::Algorithm;
use quartermaster_core::domain::license::term::{IssueOrder, LevelLimit};
use quartermaster_core::domain::license::{Format, License, Term};
use quartermaster_core::domain::name::{Name, Set};
use quartermaster_core::domain::time::Moment;
use serde_json::{Map, Value, json};

use super::claims::{Bound, ClaimsFile, Fields, bad, missing, this_minute};
use super::keys::{SigningKey, key_id};
use super::native::rfc3339;
use super::{Envelope, LicenseError, SignError, pem, unwrap};

/// The first line of every document of this format.
pub(super) const BEGIN: &str = "----- LICENSE START -----";
/// The first line of the trial license that the product generates itself.
pub(super) const DEFAULT_BEGIN: &str = "----- DEFAULT LICENSE START -----";
const END: &str = "----- LICENSE END -----";
/// The words in the first and the last line.
pub(super) const BEGIN_MARK: &str = "LICENSE START";
pub(super) const END_MARK: &str = "LICENSE END";
/// Characters of base64 on a line, as the product's documentation shows it.
const LINE_CHARS: usize = 60;
/// The layout number, which is the first byte of the decoded data.
const LAYOUT: u8 = 1;
/// Number of bytes of a key's hash that identify the key.
const KEY_BYTES: usize = 8;
/// Length of an Ed25519 signature, in bytes.
const SIGNATURE_BYTES: usize = 64;

/// Parses a document.
pub(super) fn parse(text: &str) -> Result<Envelope, LicenseError> {
    let text = text.replace("\\r", "\r").replace("\\n", "\n");
    let inner = text.trim().strip_circumfix(BEGIN, END);
    let inner = inner.ok_or_else(|| unreadable(format!("the license is not enclosed in `{BEGIN}` and `{END}`")))?;
    let inner: String = inner.chars().filter(|letter| !letter.is_ascii_whitespace()).collect();
    let bytes = STANDARD.decode(&inner).map_err(|error| unreadable(format!("invalid base64: {error}")))?;

    let truncated = || unreadable("the license is truncated");
    let (layout, rest) = bytes.split_first().ok_or_else(truncated)?;
    if *layout != LAYOUT {
        return Err(unreadable(format!("unsupported layout {layout} (expected {LAYOUT})")));
    }
    let (key, rest) = rest.split_at_checked(KEY_BYTES).ok_or_else(truncated)?;
    let (signature, payload) = rest.split_at_checked(SIGNATURE_BYTES).ok_or_else(truncated)?;

    Ok(Envelope {
        key: key_id(Algorithm::Ed25519, key),
        signature: signature.to_vec(),
        payload: payload.to_vec(),
        prefix: Vec::new(),
        text: block(&inner).into(),
    })
}

/// Returns the license that the signed claims describe.
pub(super) fn license(envelope: &Envelope, key: &Name) -> Result<License, LicenseError> {
    let claims = Claims::parse(envelope.claims()?)?;
    Ok(License {
        id: envelope.id(),
        format: Format::Redis,
        key: Some(key.clone()),
        text: envelope.text.clone(),
        label: claims.label(),
        owner: claims.owner.clone().unwrap_or_default(),
        kind: "cluster".into(),
        issue: claims.id.clone(),
        created: claims.issued,
        starts: claims.activation,
        expires: claims.expiration,
        terms: claims.terms(),
        installed: Moment(0),
        expired: false,
    })
}

/// Returns the canonical block around base64 without white space.
fn block(base64: &str) -> String {
    format!("{BEGIN}\n{}{END}\n", pem::lines(base64, LINE_CHARS))
}

/// Reconstructs the original document from one whose line breaks or surroundings were changed.
pub(super) fn restore(text: &str) -> Option<String> {
    unwrap::between(text, BEGIN_MARK, END_MARK).map(|base64| block(&base64))
}

/// Signs claims. A missing id, issue date and activation date are filled in.
pub(super) fn sign(key: &SigningKey, file: ClaimsFile, now: Moment) -> Result<String, SignError> {
    if let SigningKey::Rsa2048(_) = key {
        return Err(SignError::WrongKey { format: "redis", expected: "Ed25519", given: "RSA" });
    }

    let ClaimsFile(mut map) = file;
    let now = Value::String(rfc3339(this_minute(now)));
    map.entry("id").or_insert_with(|| Value::String(uuid::Uuid::new_v4().to_string()));
    map.entry("issued").or_insert_with(|| now.clone());
    map.entry("activation_date").or_insert(now);

    let payload = Claims::parse(map)?.payload();
    let hash = sha256(&[&key.public()?.bytes]);
    let signature = key.sign(payload.as_bytes())?;
    let bytes = [&[LAYOUT][..], &hash[..KEY_BYTES], &signature, payload.as_bytes()].concat();
    Ok(block(&STANDARD.encode(bytes)))
}

/// The claims of this format.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Claims {
    id: Name,
    owner: Option<Name>,
    cluster: Option<Name>,
    shards: Option<u32>,
    ram_shards: Option<u32>,
    flash_shards: Option<u32>,
    features: Set<Name>,
    issue: Option<u32>,
    issued: Moment,
    activation: Moment,
    expiration: Moment,
}

impl Claims {
    fn parse(map: Map<String, Value>) -> Result<Claims, LicenseError> {
        let mut fields = Fields::new(map);
        let claims = Claims {
            id: fields.line("id")?.ok_or_else(|| missing("id"))?,
            owner: fields.line("owner")?,
            cluster: fields.name("cluster_name")?,
            shards: fields.number("shards_limit", u32::MAX)?,
            ram_shards: fields.number("ram_shards_limit", u32::MAX)?,
            flash_shards: fields.number("flash_shards_limit", u32::MAX)?,
            features: fields.names("features")?.unwrap_or_default(),
            issue: fields.number("issue", u32::MAX)?,
            issued: fields.moment("issued", Bound::First)?.ok_or_else(|| missing("issued"))?,
            activation: fields.moment("activation_date", Bound::First)?.ok_or_else(|| missing("activation_date"))?,
            expiration: fields.moment("expiration_date", Bound::Last)?.ok_or_else(|| missing("expiration_date"))?,
        };
        fields.finish()?;

        for (field, moment) in [("activation_date", claims.activation), ("expiration_date", claims.expiration)] {
            if moment.0 % 1_000 != 0 {
                return Err(bad(field, "must be a whole second, because clients cannot parse fractions"));
            }
        }
        if claims.expiration <= claims.activation {
            let ends = rfc3339(claims.expiration);
            let begins = rfc3339(claims.activation);
            return Err(bad("expiration_date", format!("{ends} is not after the activation date ({begins})")));
        }
        Ok(claims)
    }

    /// Returns the shard limit of the whole cluster: as claimed, or else the sum of RAM and flash shards.
    fn all_shards(&self) -> Option<u64> {
        let both = || Some(u64::from(self.ram_shards?) + u64::from(self.flash_shards?));
        self.shards.map(u64::from).or_else(both)
    }

    fn label(&self) -> Name {
        self.cluster.clone().or_else(|| self.owner.clone()).unwrap_or_else(|| self.id.clone())
    }

    fn terms(&self) -> Vec<Term> {
        // A level is a count that slaves report. A limit of `None` means unlimited.
        let level = |name: &str, limit: Option<u64>| Term::Level(LevelLimit { level: name.into(), limit });
        let mut terms = vec![
            level("shards", self.all_shards()),
            level("ram_shards", self.ram_shards.map(u64::from)),
            level("flash_shards", self.flash_shards.map(u64::from)),
            Term::Features(self.features.clone()),
        ];
        terms.extend(self.cluster.clone().map(Term::Cluster));
        // `issue` is a revision number, and a higher one supersedes a lower one. This format does not name its series
        // of revisions, so the name is empty.
        let order = |number: u32| Term::Issue(IssueOrder { series: "".into(), number: u64::from(number) });
        terms.extend(self.issue.map(order));
        terms
    }

    /// Returns the bytes that are signed.
    fn payload(&self) -> String {
        let mut payload = json!({
            "id": self.id.as_str(),
            "issued": rfc3339(self.issued),
            "activation_date": rfc3339(self.activation),
            "expiration_date": rfc3339(self.expiration),
            "features": self.features.iter().map(AsRef::as_ref).collect::<Vec<&str>>(),
        });

        let texts = [("owner", &self.owner), ("cluster_name", &self.cluster)];
        for (field, text) in texts {
            if let Some(text) = text {
                payload[field] = Value::from(text.as_str());
            }
        }

        let numbers = [
            ("shards_limit", self.shards),
            ("ram_shards_limit", self.ram_shards),
            ("flash_shards_limit", self.flash_shards),
            ("issue", self.issue),
        ];
        for (field, number) in numbers {
            if let Some(number) = number {
                payload[field] = Value::from(number);
            }
        }
        payload.to_string()
    }
}

fn unreadable(reason: impl Into<String>) -> LicenseError {
    LicenseError::Unreadable(reason.into())
}
