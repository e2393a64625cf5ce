//! Verifies that a seat is held under the licenses of a program's vendor. `docs/vendors.md` has the steps in words.

mod error;
mod licenses;
mod statement;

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

/// Largest proof, in bytes: room for as many licenses as a cluster holds.
pub const PROOF_BYTES: usize = 16 << 20;
/// The longest lease that a proof is trusted for. The customer sets the lease, and can end a seat within it.
const LONGEST_LEASE_MS: u64 = 15 * 60_000;
/// How far two clocks may be apart: more than a wrong time zone makes.
const CLOCKS_APART_MS: u64 = 24 * 3_600_000;
/// What precedes the 32 bytes of an Ed25519 key in a `SubjectPublicKeyInfo` (RFC 8410).
const ED25519_PREFIX: [u8; 12] = [0x30, 0x2a, 0x30, 0x05, 0x06, 0x03, 0x2b, 0x65, 0x70, 0x03, 0x21, 0x00];

/// What a vendor builds into a program: the keys that sign its licenses, and the date of this release.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Program {
    keys: Vec<Vec<u8>>,
    released: Timestamp,
}

/// The seat that a proof has to be about.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Expected {
    /// Its type.
    pub product: String,
    /// Its client: a random id of this process, or for a borrowed seat the name of this machine.
    pub client: String,
    /// The nonce that was sent with the request; `None` for the saved proof of a borrowed seat.
    pub nonce: Option<String>,
    /// Whether an earlier proof of this seat was verified. It then stays valid for as long as the cluster
    /// finds room for it, whatever other seats are held.
    pub is_renewal: bool,
}

impl Expected {
    /// The first proof of a seat, in answer to a request with this random nonce.
    pub fn fresh(product: impl Into<String>, client: impl Into<String>, nonce: impl Into<String>) -> Expected {
        Expected { nonce: Some(nonce.into()), ..Expected::borrowed(product, client) }
    }

    /// The saved proof of a borrowed seat.
    pub fn borrowed(product: impl Into<String>, client: impl Into<String>) -> Expected {
        Expected { product: product.into(), client: client.into(), nonce: None, is_renewal: false }
    }
}

/// What a proof has shown.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Verified {
    /// The seat's id.
    pub seat: u64,
    /// Its workers.
    pub workers: u64,
    /// Whom the first license was issued to.
    pub owner: String,
    /// The features that all its licenses have.
    pub features: BTreeSet<String>,
    /// The last second that its licenses and the renewals in the proof cover; `None`: they do not expire.
    pub expires: Option<Timestamp>,
    /// How long the program may run without another proof, from when this one was asked for.
    pub valid_for: Duration,
    /// The part of that which is no grace. Ask for the next proof after a third of it.
    pub lease: Duration,
    /// Whether `valid_for` ends with the licenses.
    pub(crate) ends_with_license: bool,
}

impl Program {
    /// Takes one or more public keys in PEM, as `quartermaster license keygen` writes them, and a date such as
    /// `2027-03-01`.
    ///
    /// # Errors
    /// If a key is not a public Ed25519 key, or the date is none.
    pub fn new(issuer_keys: &str, released: &str) -> Result<Program, ClientError> {
        let raw = |key: Result<SubjectPublicKeyInfoDer<'_>, _>| {
            Some(key.ok()?.strip_prefix(&ED25519_PREFIX).filter(|key| key.len() == 32)?.to_vec())
        };
        let pem = issuer_keys.trim_start_matches('\u{feff}').as_bytes();
        let keys: Option<Vec<_>> = SubjectPublicKeyInfoDer::pem_slice_iter(pem).map(raw).collect();
        let no_key = || ClientError::Config("the issuer's key is not a public Ed25519 key in PEM".to_owned());
        let no_date = |_why| ClientError::Config(format!("`{released}` is not a date such as 2027-03-01"));
        let Date(day) = released.parse().map_err(no_date)?;
        let released = Timestamp(day.and_time(Default::default()).and_utc());
        Ok(Program { keys: keys.filter(|keys| !keys.is_empty()).ok_or_else(no_key)?, released })
    }

    /// Verifies a proof, as a node sent it or as it was saved, by this machine's clock.
    ///
    /// # Errors
    /// Why the program must not run.
    #[expect(clippy::disallowed_methods, reason = "licenses end by the wall clock")]
    pub fn verify(&self, proof: &[u8], expected: &Expected) -> Result<Verified, ProofError> {
        let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
        self.verify_at(proof, expected, Timestamp::from_millis(millis(now)))
    }

    /// Like [`Program::verify`], at a given time.
    ///
    /// # Errors
    /// Why the program must not run.
    pub fn verify_at(&self, proof: &[u8], expected: &Expected, now: Timestamp) -> Result<Verified, ProofError> {
        if proof.len() > PROOF_BYTES {
            return Err(malformed(format!("it has more than {PROOF_BYTES} bytes")));
        }
        let proof: SeatProof = serde_json::from_str(&text::decode(proof).map_err(malformed)?)
            .map_err(|error| malformed(text::without_values(&error.to_string())))?;
        let (said, site) = statement::verify(&proof)?;
        if expected.nonce.as_ref().is_some_and(|nonce| nonce.is_empty() || *nonce != said.nonce) {
            return Err(ProofError::Replayed);
        }
        if said.product != expected.product || said.client != expected.client {
            return Err(ProofError::OtherHolder);
        }
        let grant = licenses::verify(self, &proof.licenses, &said, &site, expected.nonce.is_none())?;
        check_amounts(&said, &grant, expected.is_renewal)?;
        let expires = (grant.ends_ms != u64::MAX).then(|| Timestamp::from_millis(grant.ends_ms.saturating_sub(1_000)));
        let latest_ms = now.millis().max(said.time_ms);
        if let Some(at) = expires.filter(|_| grant.ends_ms <= latest_ms) {
            return Err(ProofError::Expired { at });
        }
        let (lease_ms, grace_ms) = match expected.nonce {
            Some(_) => (lease_ms(&said, now.millis())?, grant.grace_ms),
            None => (borrow_ms(&said, &grant, now.millis())?, 0),
        };
        let (seat_ms, licensed_ms) = (lease_ms.saturating_add(grace_ms), grant.ends_ms - latest_ms);
        Ok(Verified {
            seat: said.seat,
            workers: said.workers,
            owner: grant.owner,
            features: grant.features,
            expires,
            valid_for: Duration::from_millis(seat_ms.min(licensed_ms)),
            lease: Duration::from_millis(lease_ms.min(licensed_ms)),
            ends_with_license: licensed_ms <= seat_ms,
        })
    }
}

/// Seats that were taken under a license that is gone again show here.
fn check_amounts(said: &SeatStatement, grant: &Grant, is_renewal: bool) -> Result<(), ProofError> {
    if said.count > grant.seats {
        return Err(malformed(format!("it counts {} seats, and its licenses grant {}", said.count, grant.seats)));
    }
    // An even share of the workers is at least one.
    let amounts = [(said.held, said.count), (said.held_workers.max(said.workers), grant.workers.max(said.held))];
    // The cluster ends the proof of a running program that no license has room for. This gives the reason.
    let is_kept = is_renewal && said.ends_ms > said.time_ms;
    match amounts.into_iter().find(|(held, licensed)| held > licensed) {
        Some((held, licensed)) if !is_kept => Err(ProofError::Overused { held, licensed }),
        _ => Ok(()),
    }
}

/// How long a fresh proof shows that the seat is held.
fn lease_ms(said: &SeatStatement, now_ms: u64) -> Result<u64, ProofError> {
    if now_ms.abs_diff(said.time_ms) > CLOCKS_APART_MS {
        return Err(ProofError::WrongClock { cluster: Timestamp::from_millis(said.time_ms) });
    }
    Ok(left_ms(said.time_ms, said.ends_ms)?.min(LONGEST_LEASE_MS))
}

/// How long a saved proof still shows that the seat is borrowed.
fn borrow_ms(said: &SeatStatement, grant: &Grant, now_ms: u64) -> Result<u64, ProofError> {
    if !said.borrowed || grant.borrow_ms == 0 {
        return Err(ProofError::NotBorrowed);
    }
    if now_ms.saturating_add(CLOCKS_APART_MS) < said.time_ms {
        return Err(ProofError::WrongClock { cluster: Timestamp::from_millis(said.time_ms) });
    }
    left_ms(now_ms.max(said.time_ms), said.ends_ms.min(said.time_ms.saturating_add(grant.borrow_ms)))
}

fn left_ms(now_ms: u64, ends_ms: u64) -> Result<u64, ProofError> {
    let left = ends_ms.checked_sub(now_ms).filter(|left| *left > 0);
    left.ok_or(ProofError::SeatEnded { at: Timestamp::from_millis(ends_ms) })
}

impl Client {
    /// The proof for one's own seat, for [`Program::verify`]. The nonce is random hex digits; leave it empty to save the
    /// proof of a borrowed seat.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn seat_proof(&self, seat: u64, nonce: &str) -> Result<Vec<u8>, ClientError> {
        let request = Request::get(["sessions", &seat.to_string(), "proof"]).query("nonce", nonce);
        Ok(self.send(request).await?.body.into())
    }
}
