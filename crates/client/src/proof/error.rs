//! Errors from verifying a seat proof.

use std::fmt;

use crate::types::Timestamp;

/// The reason why a proof does not allow a program to run. Licenses are identified by the ids that `quartermaster
/// license list` shows.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum ProofError {
    /// The input is not a valid proof, or is inconsistent.
    Malformed(String),
    /// The proof was altered, or was not signed by a node of the CA that it names.
    BadSignature,
    /// The proof was issued for a different request.
    Replayed,
    /// The proof is for a different seat type or client.
    OtherHolder,
    /// No valid license has seats of this type.
    NoLicense,
    /// A license adds seats, but is not a site-bound license signed by the program's vendor.
    ForeignLicense {
        /// The license id.
        license: String,
    },
    /// A license is bound to other sites.
    OtherSite {
        /// The license id.
        license: String,
        /// The site that signed the proof.
        site: String,
    },
    /// The licenses have expired.
    Expired {
        /// The time of the expiry.
        at: Timestamp,
    },
    /// The program was released after the last date that a license covers.
    NewerRelease {
        /// The license id.
        license: String,
        /// The last release date that the license covers.
        releases_until: Timestamp,
    },
    /// More seats or workers are in use than the licenses grant. This condition may be temporary.
    Overused {
        /// The number in use.
        held: u64,
        /// The number that the licenses grant.
        licensed: u64,
    },
    /// A saved proof is not for a borrowed seat, or the licenses do not allow borrowing.
    NotBorrowed,
    /// The seat has ended.
    SeatEnded {
        /// The time at which the seat ended.
        at: Timestamp,
    },
    /// This machine's clock and the cluster's are more than a day apart.
    WrongClock {
        /// The cluster time in the proof.
        cluster: Timestamp,
    },
}

impl ProofError {
    /// Returns a stable, machine-readable code for the error.
    #[must_use]
    pub const fn code(&self) -> &'static str {
        match self {
            ProofError::Malformed(_) => "malformed",
            ProofError::BadSignature => "bad_signature",
            ProofError::Replayed => "replayed",
            ProofError::OtherHolder => "other_holder",
            ProofError::NoLicense => "no_license",
            ProofError::ForeignLicense { .. } => "foreign_license",
            ProofError::OtherSite { .. } => "other_site",
            ProofError::Expired { .. } => "expired",
            ProofError::NewerRelease { .. } => "newer_release",
            ProofError::Overused { .. } => "overused",
            ProofError::NotBorrowed => "not_borrowed",
            ProofError::SeatEnded { .. } => "seat_ended",
            ProofError::WrongClock { .. } => "wrong_clock",
        }
    }
}

pub(super) fn malformed(reason: impl fmt::Display) -> ProofError {
    ProofError::Malformed(reason.to_string())
}

impl fmt::Display for ProofError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ProofError::Malformed(reason) => write!(f, "invalid proof: {reason}"),
            ProofError::BadSignature => f.write_str("the proof's signature is not valid"),
            ProofError::Replayed => f.write_str("the proof was issued for a different request"),
            ProofError::OtherHolder => f.write_str("the proof is for a different client or seat type"),
            ProofError::NoLicense => f.write_str("no valid license has seats of this type"),
            ProofError::ForeignLicense { license } => {
                write!(
                    f,
                    "license {license} adds seats but is not a site license from this program's vendor; remove it"
                )
            }
            ProofError::OtherSite { license, site } => {
                write!(f, "license {license} is for another site; this one is {site}")
            }
            ProofError::Expired { at } => write!(f, "the license expired at {at}"),
            ProofError::NewerRelease { license, releases_until } => {
                write!(
                    f,
                    "license {license} covers versions released until {releases_until}, but this version is newer: \
                     ask the vendor to extend this license"
                )
            }
            ProofError::Overused { held, licensed } => {
                write!(f, "{held} seats or workers are held or borrowed, but the licenses grant only {licensed}")
            }
            ProofError::NotBorrowed => f.write_str("the seat is not borrowed, or its license does not allow borrowing"),
            ProofError::SeatEnded { at } => write!(f, "the session ended at {at}"),
            ProofError::WrongClock { cluster } => {
                write!(f, "this machine's clock differs from cluster time ({cluster}) by more than a day")
            }
        }
    }
}

impl std::error::Error for ProofError {}
