//! Parses and writes the claims with which a vendor restricts the use of its own program.
//!
//! `sites` lists the clusters that may install the license, each by the hash of its CA's public key. The other claims
//! require it. `releases_until` is the latest release date that the license covers, `grace` is how long the program may
//! keep running after its lease was not renewed, and `borrow_for` is how long a seat may be taken offline.

use hex::FromHex as _;
use quartermaster_core::codec::sha256::Hash;
use quartermaster_core::domain::license::program::{MAX_SITES, ProgramTerms};
use quartermaster_core::domain::time::NEVER;
use quartermaster_types::duration;
use serde_json::Value;

use super::LicenseError;
use super::claims::{Bound, Fields, bad};
use super::native::rfc3339;

/// Maximum grace period and maximum borrow duration.
const MAX_SPAN_MS: u64 = 366 * 86_400_000;

/// Reads the program's terms. Returns `None` for a license that is not bound to a site.
pub(super) fn parse(fields: &mut Fields) -> Result<Option<ProgramTerms>, LicenseError> {
    let sites = fields.names("sites")?;
    let releases_until = fields.moment("releases_until", Bound::Last)?;
    let grace_ms = duration_ms(fields, "grace")?;
    let borrow_ms = duration_ms(fields, "borrow_for")?;

    let Some(sites) = sites else {
        let given =
            [("releases_until", releases_until.is_some()), ("grace", grace_ms > 0), ("borrow_for", borrow_ms > 0)];
        return match given.into_iter().find(|(_, is_given)| *is_given) {
            Some((claim, _)) => Err(bad(claim, "has no effect without `sites`; add a site or remove this claim")),
            None => Ok(None),
        };
    };

    if !(1..=MAX_SITES).contains(&sites.len()) {
        return Err(bad("sites", format!("expected 1 to {MAX_SITES} sites, found {}", sites.len())));
    }
    let sites = sites.iter().map(|text| site(text)).collect::<Result<_, _>>()?;
    Ok(Some(ProgramTerms { sites, releases_until: releases_until.unwrap_or(NEVER), grace_ms, borrow_ms }))
}

fn site(text: &str) -> Result<Hash, LicenseError> {
    let invalid =
        || bad("sites", format!("invalid site `{text}`: expected the 64 hex digits from `quartermaster cluster site`"));
    Hash::from_hex(text).map_err(|_not_hex| invalid())
}

/// Reads a duration, given in whole seconds or with a unit, and returns it in milliseconds. An absent claim gives 0.
fn duration_ms(fields: &mut Fields, claim: &'static str) -> Result<u64, LicenseError> {
    let text = match fields.take(claim) {
        None => return Ok(0),
        Some(Value::String(text)) => text,
        Some(other) => other.to_string(),
    };

    // The parser for durations rejects zero, but here `0` and `0d` are valid.
    let is_zero = text.strip_prefix('0').is_some_and(|unit| unit.chars().all(|letter| letter.is_ascii_alphabetic()));
    let ms = if is_zero { Ok(0) } else { duration::parse(&text).map(duration::millis) };
    match ms.map_err(|error| bad(claim, error.to_string()))? {
        ms if ms <= MAX_SPAN_MS && ms.is_multiple_of(1_000) => Ok(ms),
        _ => Err(bad(claim, "expected a whole number of seconds, up to 366 days")),
    }
}

/// Adds the terms to a payload, in the canonical form that programs parse.
pub(super) fn write(terms: &ProgramTerms, payload: &mut Value) {
    payload["sites"] = terms.sites.iter().map(hex::encode).collect();
    payload["grace"] = Value::from(terms.grace_ms / 1_000);
    payload["borrow_for"] = Value::from(terms.borrow_ms / 1_000);
    if terms.releases_until != NEVER {
        payload["releases_until"] = Value::from(rfc3339(terms.releases_until));
    }
}
