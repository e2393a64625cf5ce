//! How messages refer to a license.

use quartermaster_types::license_name::LicenseName;

use crate::domain::license::{License, format_name};

/// Returns the license's name with its product, such as "Elasticsearch platinum".
#[must_use]
pub fn display_name(license: &License) -> String {
    let License { id, format, label, kind, issue, .. } = license;
    LicenseName { id: &hex::encode(id), format: format_name(*format), label, kind, issue }.to_string()
}

/// Returns the display name followed by the start of the id, because several licenses can have the same name.
#[must_use]
pub fn name_and_id(license: &License) -> String {
    format!("{} ({})", display_name(license), hex::encode(&license.id[..4]))
}
