//! A license that is planned but not yet signed.

use std::sync::LazyLock;

use quartermaster_core::domain::license::Format;
use quartermaster_core::domain::license::issuer_key::Algorithm;
use quartermaster_core::domain::name::Map;
use quartermaster_core::domain::time::Moment;
use quartermaster_signing::claims::ClaimsFile;
use quartermaster_signing::keys::{KeyError, SigningKey};
use quartermaster_signing::{self as signing, SignError};
use quartermaster_types::api::{License, LicenseState, PlannedLicense};

use crate::convert;

#[derive(Clone)]
pub struct UnsignedLicense {
    pub(super) format: Format,
    pub(super) claims: ClaimsFile,
    pub(super) now: Moment,
    /// The ids of the licenses that its installation removes.
    pub replaced: Vec<String>,
}

impl UnsignedLicense {
    pub fn algorithm(&self) -> Algorithm {
        if self.format == Format::Elastic { Algorithm::Rsa2048 } else { Algorithm::Ed25519 }
    }

    pub fn sign(&self, key: &SigningKey) -> Result<PlannedLicense, SignError> {
        let document = signing::sign(self.format, key, self.claims.clone(), self.now)?;
        Ok(PlannedLicense::new(document, self.replaced.clone()))
    }

    /// Returns the license as a cluster would list it.
    pub fn preview(&self) -> Result<License, SignError> {
        let signed = self.sign(scratch_key(self.algorithm())?)?;
        let license = signing::inspect(&signed.document, &Map::new())?.license?;

        let state = if license.expires <= self.now {
            LicenseState::Expired
        } else if license.starts > self.now {
            LicenseState::NotYetValid
        } else {
            LicenseState::Valid
        };
        Ok(convert::license(&license, state))
    }
}

/// Returns a key that is only used for previews, and must never be trusted. Claims are checked by signing them and
/// reading the result, and that should need none of the operator's keys.
pub(super) fn scratch_key(algorithm: Algorithm) -> Result<&'static SigningKey, KeyError> {
    static KEYS: [LazyLock<Result<SigningKey, KeyError>>; 2] = [
        LazyLock::new(|| SigningKey::generate(Algorithm::Ed25519)),
        LazyLock::new(|| SigningKey::generate(Algorithm::Rsa2048)),
    ];
    KEYS[usize::from(algorithm == Algorithm::Rsa2048)].as_ref().map_err(Clone::clone)
}
