//! Verifies the vendor's part of a proof: the licenses and their combined entitlements.
//!
//! The proof's statement lists the licenses that the seat counts against, and the proof has a copy of them. Each must
//! be signed by the vendor, and must name the cluster's site.

use std::collections::{BTreeMap, BTreeSet};

use aws_lc_rs::signature::{ED25519, UnparsedPublicKey};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::Deserialize;

use super::Program;
use super::error::{ProofError, malformed};
use super::signature::sha256;
use crate::types::{SeatStatement, SignedClaims, Timestamp};

/// Maximum number of licenses in a proof, which equals the limit for a cluster.
const MAX_LICENSES: usize = 1_000;

/// The claims that are relevant to a program, as written by `license sign`.
#[derive(Deserialize)]
struct Claims {
    #[serde(default)]
    owner: String,
    starts: Timestamp,
    expires: Option<Timestamp>,
    #[serde(default)]
    features: BTreeSet<String>,
    #[serde(default)]
    seats: Vec<Seats>,
    sites: Vec<String>,
    releases_until: Option<Timestamp>,
    /// How long a program may keep running after its lease, in seconds.
    grace: u64,
    /// The longest time for which a seat may be borrowed, in seconds.
    borrow_for: u64,
}

#[derive(Deserialize)]
struct Seats {
    #[serde(rename = "type")]
    product: String,
    count: u64,
    workers: u64,
}

/// The combined entitlements of a seat's licenses.
pub(super) struct Grant {
    pub(super) owner: String,
    pub(super) seats: u64,
    pub(super) workers: u64,
    pub(super) features: BTreeSet<String>,
    pub(super) grace_ms: u64,
    pub(super) borrow_ms: u64,
    /// The first instant that neither a license nor a renewal covers; `u64::MAX` if there is none.
    pub(super) ends_ms: u64,
}

impl Claims {
    /// A license is valid through the whole second of its expiry.
    fn ends_ms(&self) -> u64 {
        self.expires.map_or(u64::MAX, |expires| expires.millis() / 1_000 * 1_000 + 1_000)
    }

    fn seats_of<'a>(&'a self, product: &'a str) -> impl Iterator<Item = &'a Seats> {
        self.seats.iter().filter(move |seats| seats.product == product)
    }

    fn has_seats(&self, product: &str) -> bool {
        self.seats_of(product).next().is_some()
    }

    /// Checks that the license covers this site and this release.
    fn check(&self, id: &str, program: &Program, site: &str) -> Result<(), ProofError> {
        if !self.sites.iter().any(|allowed| allowed == site) {
            return Err(ProofError::OtherSite { license: id.to_owned(), site: site.to_owned() });
        }
        match self.releases_until.filter(|until| *until < program.released) {
            Some(releases_until) => Err(ProofError::NewerRelease { license: id.to_owned(), releases_until }),
            None => Ok(()),
        }
    }
}

/// Returns the licenses that the program's vendor signed, keyed by id.
fn signed_by_vendor(program: &Program, licenses: &[SignedClaims]) -> Result<BTreeMap<String, Claims>, ProofError> {
    if licenses.len() > MAX_LICENSES {
        return Err(malformed(format!("more than {MAX_LICENSES} licenses")));
    }

    let mut signed = BTreeMap::new();
    for license in licenses {
        let payload = STANDARD.decode(&license.payload).map_err(malformed)?;
        let signature = STANDARD.decode(&license.signature).map_err(malformed)?;
        let has_signed = |key| UnparsedPublicKey::new(&ED25519, key).verify(&payload, &signature).is_ok();
        if program.keys.iter().any(has_signed)
            && let Ok(claims) = serde_json::from_slice(&payload)
        {
            signed.insert(sha256(&payload), claims);
        }
    }
    Ok(signed)
}

/// Verifies each license that the node's statement lists, and combines their entitlements. Seats and workers add up. A
/// feature applies only if all licenses have it. For the grace period and the borrowing time, the shortest one applies.
///
/// The proof may contain further licenses. Those with seats of the same type are *renewals*, which only extend the
/// time. `is_saved` is true for the saved proof of a borrowed seat.
pub(super) fn verify(
    program: &Program,
    licenses: &[SignedClaims],
    statement: &SeatStatement,
    site: &str,
    is_saved: bool,
) -> Result<Grant, ProofError> {
    let mut unlisted = signed_by_vendor(program, licenses)?;
    let mut listed = Vec::new();
    for id in &statement.licenses {
        // Removing the entry ensures that a license that is listed twice is not counted twice.
        let claims = unlisted.remove(id).ok_or_else(|| ProofError::ForeignLicense { license: printable(id) })?;
        claims.check(id, program, site)?;
        if let Some(at) = claims.expires
            && claims.ends_ms() <= statement.time_ms
        {
            return Err(ProofError::Expired { at });
        }
        if claims.starts.millis() > statement.time_ms || !claims.has_seats(&statement.product) {
            return Err(malformed(format!("license {id} is not yet valid or has no seats of this type")));
        }
        listed.push(claims);
    }

    let first = listed.first().ok_or(ProofError::NoLicense)?;
    let is_common = |feature: &&String| listed.iter().all(|claims| claims.features.contains(*feature));
    let features: BTreeSet<String> = first.features.iter().filter(is_common).cloned().collect();

    unlisted.retain(|id, claims| claims.check(id, program, site).is_ok() && claims.has_seats(&statement.product));
    let mut renewals: Vec<Claims> = unlisted.into_values().collect();
    renewals.sort_by_key(|claims| claims.starts);

    // The grant ends at the first gap between the licenses, or earlier if the node says so. A saved proof is never
    // refreshed, so it must also end as soon as the remaining licenses are too small for the seat.
    let mut ends_ms = coverage_end_ms(&listed, &renewals).min(statement.until_ms.unwrap_or(u64::MAX));
    if is_saved {
        let all: Vec<&Claims> = listed.iter().chain(&renewals).collect();
        ends_ms = ends_ms.min(first_shortage(&all, statement, &features));
    }

    let seats = || listed.iter().flat_map(|claims| claims.seats_of(&statement.product));
    let shortest_ms = |seconds: fn(&Claims) -> u64| listed.iter().map(seconds).min().unwrap_or(0).saturating_mul(1_000);
    Ok(Grant {
        owner: first.owner.clone(),
        seats: seats().map(|seats| seats.count).fold(0, u64::saturating_add),
        workers: seats().map(|seats| seats.workers).fold(0, u64::saturating_add),
        features,
        grace_ms: shortest_ms(|claims| claims.grace),
        borrow_ms: shortest_ms(|claims| claims.borrow_for),
        ends_ms,
    })
}

/// Returns the end of the time that the licenses cover without a gap. The renewals must be sorted by their start.
///
/// For example, a listed license ends on day 30, and renewals cover the days 20 to 60 and 70 to 90. The result is day
/// 60.
fn coverage_end_ms(listed: &[Claims], renewals: &[Claims]) -> u64 {
    let mut ends_ms = listed.iter().map(Claims::ends_ms).max().unwrap_or(0);
    for renewal in renewals {
        if renewal.starts.millis() <= ends_ms {
            ends_ms = ends_ms.max(renewal.ends_ms());
        }
    }
    ends_ms
}

/// Returns the first license expiry after which the remaining licenses lack the seat's workers or one of its features,
/// or `u64::MAX` if there is none. The client checks this itself, because only the licenses are signed by the vendor.
fn first_shortage(licenses: &[&Claims], statement: &SeatStatement, features: &BTreeSet<String>) -> u64 {
    let has_shortage_at = |at: &u64| {
        let valid = || licenses.iter().filter(|claims| (claims.starts.millis()..claims.ends_ms()).contains(at));
        let workers = valid().flat_map(|claims| claims.seats_of(&statement.product)).map(|seats| seats.workers);
        // A seat may always have one worker, even if the licenses grant none.
        let has_workers = statement.workers <= workers.fold(0, u64::saturating_add).max(1);
        let has_feature = |feature: &String| valid().any(|claims| claims.features.contains(feature));
        !has_workers || !features.iter().all(has_feature)
    };
    let ends = licenses.iter().map(|claims| claims.ends_ms());
    ends.filter(|at| *at > statement.time_ms).filter(has_shortage_at).min().unwrap_or(u64::MAX)
}

/// Sanitizes an untrusted license id for use in an error message.
fn printable(id: &str) -> String {
    id.chars().filter(char::is_ascii_hexdigit).take(64).collect()
}
