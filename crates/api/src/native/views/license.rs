//! Converts license states and key algorithms to their API form.

use quartermaster_core::domain::license::LicenseStatus;
use quartermaster_core::domain::license::issuer_key::Algorithm;

use crate::native::schema::{KeyAlgorithm, LicenseState};

pub(in crate::native) const fn standing(standing: LicenseStatus) -> LicenseState {
    match standing {
        LicenseStatus::Valid => LicenseState::Valid,
        LicenseStatus::Expired => LicenseState::Expired,
        LicenseStatus::NotYetValid => LicenseState::NotYetValid,
        LicenseStatus::Untrusted => LicenseState::Untrusted,
        LicenseStatus::Superseded => LicenseState::Superseded,
    }
}

pub(in crate::native) const fn algorithm(algorithm: Algorithm) -> KeyAlgorithm {
    match algorithm {
        Algorithm::Ed25519 => KeyAlgorithm::Ed25519,
        Algorithm::Rsa2048 => KeyAlgorithm::Rsa2048,
    }
}
