//! Verifies that a seat is held under licenses issued by the program's vendor.
//!
//! A proof has two parts: a *statement* about the seat, signed by a node, and the licenses, signed by the vendor. The
//! site links them: it identifies the CA that certified the node, and each license must name it.
//! `docs/reference/proofs.md` describes the steps.
//!
//! A running program regularly requests a *fresh* proof, which repeats the random nonce of its request. A program that
//! has borrowed a seat for offline use has a saved proof instead, without a nonce.

mod error;
mod licenses;
mod signature;

use std::collections::BTreeSet;
use std::time::{Duration, SystemTime};

pub use error::ProofError;
use error::malformed;
use licenses::Grant;
use quartermaster_types::duration::millis;
use quartermaster_types::text;
use rustls::pki_types::SubjectPublicKeyInfoDer;
use rustls::pki_types::pem::PemObject as _;

use crate::types::{Date, SeatProof, SeatStatement, Timestamp};
use crate::{Client, ClientError, Request};

/// Maximum size of a proof in bytes. It is large enough for the maximum number of licenses in a cluster.
pub const PROOF_BYTES: usize = 16 << 20;
/// Maximum time for which one proof is trusted. The customer controls the lease and can end a seat before its lease
/// expires, so a long lease must not be taken at face value.
const MAX_LEASE_MS: u64 = 15 * 60_000;
/// Maximum difference between this machine's clock and the cluster's. It tolerates a misconfigured time zone.
const MAX_CLOCK_SKEW_MS: u64 = 24 * 3_600_000;
/// The bytes that precede a 32-byte Ed25519 key in a `SubjectPublicKeyInfo` (RFC 8410).
const ED25519_PREFIX: [u8; 12] = [0x30, 0x2a, 0x30, 0x05, 0x06, 0x03, 0x2b, 0x65, 0x70, 0x03, 0x21, 0x00];

/// The data that a vendor embeds in a program: the public keys for its licenses, and the program's release date.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Program {
    keys: Vec<Vec<u8>>,
    released: Timestamp,
}

/// The seat that a proof must refer to.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Expected {
    /// The seat type.
    pub product: String,
    /// The client name: a random id for this process or, for a borrowed seat, the name of this machine.
    pub client: String,
    /// The nonce that was sent with the request; `None` for the saved proof of a borrowed seat.
    pub nonce: Option<String>,
    /// True if an earlier proof for this seat was verified. The seat then stays valid as long as the cluster has
    /// license capacity for it, regardless of how many other seats are held.
    pub is_renewal: bool,
}

impl Expected {
    /// Expects the first proof for a seat, in response to a request with this random nonce.
    pub fn fresh(product: impl Into<String>, client: impl Into<String>, nonce: impl Into<String>) -> Expected {
        Expected { nonce: Some(nonce.into()), ..Expected::borrowed(product, client) }
    }

    /// Expects the saved proof of a borrowed seat.
    pub fn borrowed(product: impl Into<String>, client: impl Into<String>) -> Expected {
        Expected { product: product.into(), client: client.into(), nonce: None, is_renewal: false }
    }
}

/// The facts that a valid proof establishes.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Verified {
    /// The session id.
    pub seat: u64,
    /// The number of workers that the seat holds.
    pub workers: u64,
    /// The licensee of the first license.
    pub owner: String,
    /// The features that all of the seat's licenses have in common.
    pub features: BTreeSet<String>,
    /// The last second that is covered by the seat's licenses, or by later licenses in the proof that extend them;
    /// `None` if they never expire.
    pub expires: Option<Timestamp>,
    /// The time for which the program may run without another proof, measured from when this one was requested.
    pub valid_for: Duration,
    /// `valid_for` without the grace period. Request the next proof after a third of this time.
    pub lease: Duration,
    /// True if `valid_for` is limited by the expiry of the licenses.
    pub(crate) ends_with_license: bool,
}

impl Program {
    /// Creates a `Program` from one or more PEM public keys, as written by `quartermaster license keygen`, and a
    /// release date such as `2027-03-01`.
    ///
    /// # Errors
    /// Fails if a key is not an Ed25519 public key, or if the date is invalid.
    pub fn new(issuer_keys: &str, released: &str) -> Result<Program, ClientError> {
        let raw_key = |key: Result<SubjectPublicKeyInfoDer<'_>, _>| {
            Some(key.ok()?.strip_prefix(&ED25519_PREFIX).filter(|key| key.len() == 32)?.to_vec())
        };
        let pem = issuer_keys.trim_start_matches('\u{feff}').as_bytes();
        let keys: Option<Vec<_>> = SubjectPublicKeyInfoDer::pem_slice_iter(pem).map(raw_key).collect();
        let no_key = || ClientError::Config("the issuer's key is not an Ed25519 public key in PEM format".to_owned());
        let no_date = |_cause| {
            ClientError::Config(format!("invalid release date `{released}`: expected a date such as 2027-03-01"))
        };

        let Date(day) = released.parse().map_err(no_date)?;
        let released = Timestamp(day.and_time(Default::default()).and_utc());
        Ok(Program { keys: keys.filter(|keys| !keys.is_empty()).ok_or_else(no_key)?, released })
    }

    /// Verifies a fresh or saved proof against this machine's clock.
    ///
    /// # Errors
    /// Returns the reason why the program must not run.
    #[expect(clippy::disallowed_methods, reason = "licenses end by the wall clock")]
    pub fn verify(&self, proof: &[u8], expected: &Expected) -> Result<Verified, ProofError> {
        let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
        self.verify_at(proof, expected, Timestamp::from_millis(millis(now)))
    }

    /// Like [`Program::verify`], but at the given time.
    ///
    /// # Errors
    /// Returns the reason why the program must not run.
    pub fn verify_at(&self, proof: &[u8], expected: &Expected, now: Timestamp) -> Result<Verified, ProofError> {
        if proof.len() > PROOF_BYTES {
            return Err(malformed(format!("larger than {PROOF_BYTES} bytes")));
        }
        let proof: SeatProof = serde_json::from_str(&text::decode(proof).map_err(malformed)?)
            .map_err(|error| malformed(text::without_values(&error.to_string())))?;
        let (statement, site) = signature::verify(&proof)?;

        if expected.nonce.as_ref().is_some_and(|nonce| nonce.is_empty() || *nonce != statement.nonce) {
            return Err(ProofError::Replayed);
        }
        if statement.product != expected.product || statement.client != expected.client {
            return Err(ProofError::OtherHolder);
        }

        let is_saved = expected.nonce.is_none();
        let grant = licenses::verify(self, &proof.licenses, &statement, &site, is_saved)?;
        check_amounts(&statement, &grant, expected.is_renewal)?;

        // `ends_ms` is the first instant without a license, or `u64::MAX` for never, while `expires` is the last second
        // with one. The later of the two clocks counts, so that setting one back gains nothing.
        let expires = (grant.ends_ms != u64::MAX).then(|| Timestamp::from_millis(grant.ends_ms.saturating_sub(1_000)));
        let latest_ms = now.millis().max(statement.time_ms);
        if let Some(at) = expires
            && grant.ends_ms <= latest_ms
        {
            return Err(ProofError::Expired { at });
        }

        // The program may run until the seat or the licenses end, whichever comes first.
        let (lease_ms, grace_ms) = match expected.nonce {
            Some(_) => (lease_ms(&statement, now.millis())?, grant.grace_ms),
            None => (borrow_ms(&statement, &grant, now.millis())?, 0),
        };
        let seat_ms = lease_ms.saturating_add(grace_ms);
        let licensed_ms = grant.ends_ms - latest_ms;
        Ok(Verified {
            seat: statement.seat,
            workers: statement.workers,
            owner: grant.owner,
            features: grant.features,
            expires,
            valid_for: Duration::from_millis(seat_ms.min(licensed_ms)),
            lease: Duration::from_millis(lease_ms.min(licensed_ms)),
            ends_with_license: licensed_ms <= seat_ms,
        })
    }
}

/// Checks that the licenses cover the seats and workers in use. This detects seats that were taken under a license that
/// has since been removed.
fn check_amounts(statement: &SeatStatement, grant: &Grant, is_renewal: bool) -> Result<(), ProofError> {
    // `count` is the number of licensed seats according to the node, and `held` is the number in use.
    if statement.count > grant.seats {
        return Err(malformed(format!("it claims {} seats, but its licenses grant {}", statement.count, grant.seats)));
    }

    // A running program keeps its seat, however many others are held, so its later proofs skip the remaining checks.
    // However, if the licenses no longer have room for the seat, the cluster states that the seat has already ended.
    // Such a proof fails in any case, and is checked here because `Overused` is a clearer error than `SeatEnded`.
    let has_seat_ended = statement.ends_ms <= statement.time_ms;
    if is_renewal && !has_seat_ended {
        return Ok(());
    }
    if statement.held > statement.count {
        return Err(ProofError::Overused { held: statement.held, licensed: statement.count });
    }

    // Every seat gets at least one worker, so one worker per held seat is allowed even if the licenses grant fewer.
    let held = statement.held_workers.max(statement.workers);
    let licensed = grant.workers.max(statement.held);
    if held > licensed {
        return Err(ProofError::Overused { held, licensed });
    }
    Ok(())
}

/// Returns the time for which a fresh proof is valid.
fn lease_ms(statement: &SeatStatement, now_ms: u64) -> Result<u64, ProofError> {
    if now_ms.abs_diff(statement.time_ms) > MAX_CLOCK_SKEW_MS {
        return Err(ProofError::WrongClock { cluster: Timestamp::from_millis(statement.time_ms) });
    }
    Ok(remaining_ms(statement.time_ms, statement.ends_ms)?.min(MAX_LEASE_MS))
}

/// Returns the time for which a saved proof of a borrowed seat remains valid.
fn borrow_ms(statement: &SeatStatement, grant: &Grant, now_ms: u64) -> Result<u64, ProofError> {
    if !statement.borrowed || grant.borrow_ms == 0 {
        return Err(ProofError::NotBorrowed);
    }
    if now_ms.saturating_add(MAX_CLOCK_SKEW_MS) < statement.time_ms {
        return Err(ProofError::WrongClock { cluster: Timestamp::from_millis(statement.time_ms) });
    }

    let ends_ms = statement.ends_ms.min(statement.time_ms.saturating_add(grant.borrow_ms));
    remaining_ms(now_ms.max(statement.time_ms), ends_ms)
}

fn remaining_ms(now_ms: u64, ends_ms: u64) -> Result<u64, ProofError> {
    let remaining = ends_ms.checked_sub(now_ms).filter(|remaining| *remaining > 0);
    remaining.ok_or(ProofError::SeatEnded { at: Timestamp::from_millis(ends_ms) })
}

impl Client {
    /// Fetches the proof for one of the caller's seats, to be passed to [`Program::verify`]. The nonce consists of
    /// random hex digits; leave it empty to get a proof that can be saved for a borrowed seat.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn seat_proof(&self, seat: u64, nonce: &str) -> Result<Vec<u8>, ClientError> {
        let request = Request::seat_proof(seat).query("nonce", nonce);
        Ok(self.send(request).await?.body.into())
    }
}
