//! The bodies of the requests that install a license: `license sign` writes them, and reads Elasticsearch's as claims.

use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use quartermaster_core::domain::license::Format;
use quartermaster_signing::claims::ClaimsFile;
use serde_json::{Value, json};

use crate::Failure;

/// Returns the body that installs a signed document through the API of its format.
pub(super) fn wrap(document: String, format: Format) -> String {
    match format {
        // Splunk documents `name` as required, but ignores it if there is a payload.
        Format::Splunk => format!("name=license&payload={}\n", utf8_percent_encode(&document, NON_ALPHANUMERIC)),
        Format::Redis => format!("{}\n", json!({ "license": document })),
        Format::Immuta => format!("{}\n", json!({ "licenseKey": document.trim() })),
        Format::Native | Format::Elastic | Format::Nuix | Format::Builtin => document,
    }
}

/// Returns the request that takes the body. Nuix's API cannot install licenses, so they go through the native one.
pub(super) const fn request(format: Format) -> &'static str {
    match format {
        Format::Splunk => "POST /services/licenser/licenses",
        Format::Elastic => "PUT /_license?acknowledge=true, as application/json",
        Format::Redis => "PUT /v1/license, as application/json",
        Format::Immuta => "POST /admin/license, as application/json",
        Format::Native | Format::Nuix | Format::Builtin => "POST /api/v1/licenses",
    }
}

/// Returns the claims inside a request body, or the file itself if it is not one.
pub(super) fn claims(ClaimsFile(mut fields): ClaimsFile, format: Format) -> Result<ClaimsFile, Failure> {
    if ["license", "licenseKey", "licensekey"].iter().any(|name| fields.get(*name).is_some_and(Value::is_string)) {
        return Err(Failure::usage("this request body has a license text, but no claims that can be signed").hint(
            "write the terms to a claims file (see quartermaster license sign --help), or pass the vendor's GET \
             response to quartermaster license issue --from FILE",
        ));
    }

    if fields.len() == 1
        && let Some(licenses) = fields.remove("licenses").or_else(|| fields.remove("license"))
    {
        if format != Format::Elastic {
            return Err(Failure::usage("this is a request body for Elasticsearch").hint("add --format elastic"));
        }
        let licenses = if let Value::Array(items) = licenses { items } else { vec![licenses] };
        let Ok([Value::Object(license)]) = <[Value; 1]>::try_from(licenses) else {
            return Err(Failure::usage("the request body must contain exactly one license object"));
        };
        fields = license;
    }

    // The new signature replaces this one.
    if format == Format::Elastic {
        fields.remove("signature");
    }
    Ok(ClaimsFile(fields))
}
