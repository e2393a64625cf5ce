//! Why a proof is refused.

use std::fmt;

use crate::types::Timestamp;

/// Why a proof does not let a program run. Licenses are named by their ids, as `quartermaster license list` shows them.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum ProofError {
    /// It is no proof, or contradicts itself.
    Malformed(String),
    /// It was altered, or no node of the CA that it names has signed it.
    BadSignature,
    /// It answers another request.
    Replayed,
    /// It is about a seat of another type, or of another client.
    OtherHolder,
    /// No valid license has seats of this type.
    NoLicense,
    /// A license adds seats that the program's vendor has not signed for any site.
    ForeignLicense {
        /// Its id.
        license: String,
    },
    /// A license is bound to other sites.
    OtherSite {
        /// Its id.
        license: String,
        /// The site that signed the proof.
        site: String,
    },
    /// The licenses have expired.
    Expired {
        /// When.
        at: Timestamp,
    },
    /// The program was released after the last date that a license covers.
    NewerRelease {
        /// Its id.
        license: String,
        /// That date.
        releases_until: Timestamp,
    },
    /// More seats or workers are in use than the licenses grant. That may pass.
    Overused {
        /// How many are in use.
        held: u64,
        /// How many there are.
        licensed: u64,
    },
    /// A saved proof is not of a borrowed seat, or the licenses allow no borrowing.
    NotBorrowed,
    /// The seat has ended.
    SeatEnded {
        /// When.
        at: Timestamp,
    },
    /// This machine's clock and the cluster's are more than a day apart.
    WrongClock {
        /// The cluster's time in the proof.
        cluster: Timestamp,
    },
}

impl ProofError {
    /// A stable word for the reason.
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

pub(super) fn malformed(why: impl fmt::Display) -> ProofError {
    ProofError::Malformed(why.to_string())
}

impl fmt::Display for ProofError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ProofError::Malformed(why) => write!(f, "the proof cannot be read: {why}"),
            ProofError::BadSignature => f.write_str("the proof's signature is not valid"),
            ProofError::Replayed => f.write_str("the proof answers another request"),
            ProofError::OtherHolder => f.write_str("the proof is about another client or seat type"),
            ProofError::NoLicense => f.write_str("no valid license has seats of this type"),
            ProofError::ForeignLicense { license } => {
                write!(
                    f,
                    "license {license} adds seats that this program's vendor has not signed for a site: remove it"
                )
            }
            ProofError::OtherSite { license, site } => {
                write!(f, "license {license} is for another site; this one is {site}")
            }
            ProofError::Expired { at } => write!(f, "the license expired at {at}"),
            ProofError::NewerRelease { license, releases_until } => {
                write!(
                    f,
                    "license {license} covers versions released until {releases_until}, and this one is newer: wait \
                     for a seat of a newer license if there is one, or ask the vendor to extend this license"
                )
            }
            ProofError::Overused { held, licensed } => {
                write!(f, "{held} seats or workers are held or borrowed, and the licenses grant {licensed}")
            }
            ProofError::NotBorrowed => f.write_str("the seat is not borrowed, or its license allows no borrowing"),
            ProofError::SeatEnded { at } => write!(f, "the seat ended at {at}"),
            ProofError::WrongClock { cluster } => {
                write!(f, "this machine's clock is more than a day off the cluster's, which said {cluster}")
            }
        }
    }
}

impl std::error::Error for ProofError {}
