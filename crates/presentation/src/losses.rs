//! Presents what licenses lose at their expiry.

use quartermaster_core::codec::sha256::sha256;
use quartermaster_core::projection::license::expiry;
use quartermaster_types::api::{ExpiringLicense, ExpiryLoss};
use serde_json::json;

/// Returns the losses that a table names, and a phrase that counts the others.
pub fn shortened(license: &ExpiringLicense) -> (&[ExpiryLoss], Option<String>) {
    expiry::shortened(&license.losses, |loss| loss.kind == "feature")
}

/// Identifies what a person decides on: each drop, and whether the recent use would fit afterwards. The use itself is left
/// out, because it changes with every report.
pub fn drop_digest(licenses: &[ExpiringLicense]) -> String {
    let losses = licenses.iter().flat_map(|license| &license.losses);
    let drops: Vec<_> = losses
        .map(|loss| (&loss.kind, &loss.name, loss.before, loss.after, loss.peak.or(loss.current) > Some(loss.after)))
        .collect();
    hex::encode(&sha256(&[json!(drops).to_string().as_bytes()])[..12])
}
