//! Requests about keys and licenses.

use serde::Deserialize;
use utoipa::ToSchema;

/// Asks to trust a key.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NewKey {
    /// The public key: PEM, or base64 of the 32 bytes of an Ed25519 key.
    pub public_key: String,
    /// What the operator calls it.
    #[serde(default)]
    pub label: String,
}

/// Asks for a license without an issuer.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct GrantRequest {
    /// `splunk_free`, `splunk_forwarder`, `splunk_trial`, `elastic_basic` or `elastic_trial`.
    pub grant: String,
}
