//! The license terms for a vendor's own program, since rules version 7.
//!
//! The program enforces these terms itself, using its [seat proof](crate::domain::seat::cover). The key of the
//! cluster's CA is not part of the state, so site restrictions are checked by the node that accepts the license.

use serde::{Deserialize, Serialize};

use super::{Format, License, LicenseStatus, Term};
use crate::codec::sha256::Hash;
use crate::domain::limits::Limits;
use crate::domain::name::Name;
use crate::domain::state::{FIRST_RULES, State};
use crate::domain::time::Moment;

/// Maximum number of sites of one license.
pub const MAX_SITES: usize = 100;

/// Restrictions on a vendor's program.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProgramTerms {
    /// The sites that may install the license: SHA-256 of the public keys of their CAs.
    pub sites: Vec<Hash>,
    /// The license covers versions released up to this time. [`crate::domain::time::NEVER`] covers all versions.
    pub releases_until: Moment,
    /// Time for which the program may keep running after a lease was not renewed.
    pub grace_ms: u64,
    /// Maximum duration of a borrow.
    pub borrow_ms: u64,
}

impl License {
    /// Returns the restrictions on a vendor's program, if the license is bound to sites.
    #[must_use]
    pub fn program(&self) -> Option<&ProgramTerms> {
        self.terms.iter().find_map(|term| if let Term::Program(terms) = term { Some(terms) } else { None })
    }

    /// Returns true if this license is in Quartermaster's own (native) format and has a revision number, which its
    /// document calls `issue`.
    #[must_use]
    pub fn is_numbered(&self) -> bool {
        let is_own = |term: &Term| matches!(term, Term::Issue(issue) if Some(&issue.series) == self.series().as_ref());
        self.terms.iter().any(is_own)
    }

    /// Returns the series of a native license. The name includes the signing key, so that one issuer cannot replace
    /// another's license.
    #[must_use]
    pub fn series(&self) -> Option<Name> {
        if self.format != Format::Native {
            return None;
        }

        let key = self.key.as_ref()?;
        Some(format!("{key}/{}", self.issue).into())
    }

    /// Returns true if nodes without rules version 7 would decode or decide this license differently.
    #[must_use]
    pub fn needs_rules_7(&self) -> bool {
        self.program().is_some() || self.is_numbered() || self.terms.len() > Limits::of(FIRST_RULES).terms_per_license
    }
}

/// Returns the licenses that grant seats of a type and currently have this status.
pub fn of_type<'a>(state: &'a State, seat_type: &'a Name, status: LicenseStatus) -> impl Iterator<Item = &'a License> {
    state.licensing.licenses.values().map(AsRef::as_ref).filter(move |license: &&License| {
        license.seat_grants().any(|grant| grant.seat_type == *seat_type) && license.status(state, state.now) == status
    })
}

/// Returns the longest borrow that the vendor allows for a seat type, or `None` if the type has no valid site-bound
/// license.
#[must_use]
pub fn longest_borrow_ms(state: &State, seat_type: &Name) -> Option<u64> {
    of_type(state, seat_type, LicenseStatus::Valid).filter_map(License::program).map(|terms| terms.borrow_ms).min()
}
