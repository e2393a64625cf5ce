//! Request bodies for issuer keys and licenses.

use serde::{Deserialize, Serialize};

/// A request to trust an issuer's key.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
#[serde(deny_unknown_fields)]
pub struct NewKey {
    /// The public key, either in PEM format or as the base64 encoding of a 32-byte Ed25519 key.
    pub public_key: String,
    /// A label that identifies the key in lists.
    #[serde(default, skip_serializing_if = "super::is_default")]
    pub label: String,
}

impl NewKey {
    /// Creates the request body with its optional fields unset.
    #[must_use]
    pub fn new(public_key: impl Into<String>) -> NewKey {
        NewKey { public_key: public_key.into(), label: String::new() }
    }
}

/// A request to create a built-in license, which needs no issuer.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
#[serde(deny_unknown_fields)]
pub struct GrantRequest {
    /// The license to create: `splunk_free`, `splunk_forwarder`, `splunk_trial`, `elastic_basic` or `elastic_trial`.
    pub grant: String,
}

impl GrantRequest {
    /// Creates the request body.
    #[must_use]
    pub fn new(grant: impl Into<String>) -> GrantRequest {
        GrantRequest { grant: grant.into() }
    }
}

/// A request for the warnings about installing several licenses.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
#[serde(deny_unknown_fields)]
pub struct LicenseWarningsQuery {
    /// Up to 100 licenses, in the order of their installation.
    pub licenses: Vec<PlannedLicense>,
    /// Up to 10 public keys in PEM format. The licenses are judged as if these keys were trusted, unless the cluster
    /// has distrusted them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub assumed_keys: Vec<String>,
}

impl LicenseWarningsQuery {
    /// Creates the request body.
    #[must_use]
    pub const fn new(licenses: Vec<PlannedLicense>) -> LicenseWarningsQuery {
        LicenseWarningsQuery { licenses, assumed_keys: Vec::new() }
    }
}

/// A license that is about to be installed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
#[serde(deny_unknown_fields)]
pub struct PlannedLicense {
    /// The signed document.
    pub document: String,
    /// The ids of the installed licenses to remove in the same step.
    #[serde(default)]
    pub instead_of: Vec<String>,
}

impl PlannedLicense {
    /// Creates an entry of a [`LicenseWarningsQuery`].
    #[must_use]
    pub fn new(document: impl Into<String>, instead_of: Vec<String>) -> PlannedLicense {
        PlannedLicense { document: document.into(), instead_of }
    }
}
