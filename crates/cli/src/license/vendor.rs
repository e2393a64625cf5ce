//! Handles third-party vendors' license files in `license inspect` and `license sign`.
//!
//! A cluster cannot verify a license that a vendor such as Splunk has signed, and so never accepts one. Its fields can
//! often still be read. `license inspect` shows them, and `license sign` can use them as the claims of a license that
//! is signed with the operator's own key.

use quartermaster_core::domain::license::Format;
use quartermaster_core::domain::time::Moment;
use quartermaster_presentation::issuing::{FLEXNET_HINT, Input, Obstacle, ObstacleKind, is_foreign};
use quartermaster_signing::claims::ClaimsFile;
use quartermaster_signing::vendor::{VendorLicense, product};
use quartermaster_signing::{LicenseError, format_name};
use quartermaster_types::duration::{self, missing_unit_warning};
use quartermaster_types::text::is_blank_toml;
use serde_json::{Value, json};

use super::request_body;
use crate::print::{Kind, grid, plain};
use crate::{Context, Failure, print, times, warnings};

/// Prints the license's fields, then fails, because a cluster would not accept the license.
pub(crate) fn inspect(context: &Context, source: &str, license: &VendorLicense) -> Result<(), Failure> {
    let verdict = format!("unverified: a vendor-issued license for {}", product(license.format));
    let output = json!({ "source": source, "format": format_name(license.format), "verdict": verdict, "fields": license.fields });
    context.out.either(&output, || {
        let rows: Vec<_> =
            license.fields.iter().map(|(name, value)| vec![plain(name), format_field(name, value)]).collect();
        let terms = if rows.is_empty() {
            "only the vendor's server can read this license's terms\n".to_owned()
        } else {
            grid(&["FIELD", "VALUE"], rows, &[])
        };
        format!("{verdict}\n\n{terms}")
    })?;
    Err(LicenseError::Vendor(license.format).into())
}

/// Returns a better error than the one with this code, if the file was not signed for Quartermaster at all.
pub(super) fn diagnose(text: &str, code: &str) -> Option<Failure> {
    const COPY: &str = "copy a vendor's license with `quartermaster license issue --from FILE`; its --help lists each \
        vendor's request";
    // `license issue --from` cannot read such a file either.
    const REQUESTS: &str = "to copy a vendor's terms, see the requests in `quartermaster license issue --help`";
    if !is_foreign(text, code) {
        return None;
    }

    // The message begins as the node's would. A command with several files adds the file's name itself.
    Some(match Input::parse("cannot read the license", text) {
        Ok(_) => Failure::refused("this file has a vendor's terms, but is not signed for Quartermaster").hint(COPY),
        Err(Obstacle { kind: ObstacleKind::UnknownInput, message }) => Failure::refused(message).hint(REQUESTS),
        Err(Obstacle { kind: ObstacleKind::FlexNetFile, message }) => Failure::refused(message).hint(FLEXNET_HINT),
        Err(Obstacle { message, .. }) => Failure::refused(message),
    })
}

fn format_field(name: &str, value: &Value) -> String {
    match value.as_u64() {
        Some(seconds) if name.ends_with("_time") => times::minutes(Moment(seconds.saturating_mul(1_000)).into()),
        Some(seconds) if name.ends_with("_interval") => duration::format(seconds.saturating_mul(1_000)),
        Some(ms) if name.ends_with("_in_millis") => times::minutes(Moment(ms).into()),
        _ => print::cell(Some(value), if name == "quota" { Kind::ExactBytes } else { Kind::Plain }),
    }
}

/// Parses a claims file, or extracts the claims from a request body or a vendor's license in the given format.
pub(crate) fn claims(text: &str, format: Format) -> Result<ClaimsFile, Failure> {
    let Some(license) = VendorLicense::recognize(text) else {
        return request_body::claims(parse_claims(text)?, format);
    };

    let description = format!("this is a vendor-issued license for {}", product(license.format));
    if license.fields.is_empty() {
        let hint = LicenseError::Vendor(license.format).hint();
        return Err(
            Failure::usage(format!("{description}, and only the vendor's server can read its terms")).hint(hint)
        );
    }
    if license.format != format {
        return Err(Failure::usage(description)
            .hint(format!("to sign its terms, add --format {}", format_name(license.format))));
    }

    let (claims, unsupported) = license.claims(crate::now())?;
    if license.fields.get("relative_expiration_interval").and_then(Value::as_u64).is_some_and(|seconds| seconds > 0) {
        let end = claims.0.get("expiration_time").map_or_default(|end| format_field("expiration_time", end));
        print::say(&format!("note: this is a trial license; the signed license expires at {end}"));
    }
    if !unsupported.is_empty() {
        print::say(&plain(&format!("warning: ignoring unsupported fields: {}", unsupported.join(", "))));
    }
    Ok(claims)
}

fn parse_claims(text: &str) -> Result<ClaimsFile, Failure> {
    // The curl example in Elasticsearch's documentation encodes the body as a JSON string.
    let unquoted = serde_json::from_str::<String>(text).ok();
    let text = unquoted.as_deref().unwrap_or(text);

    let claims = ClaimsFile::parse(text).map_err(|problem| Failure::usage(problem.to_string()))?;
    if is_blank_toml(text) {
        return Err(Failure::usage("the claims file is empty").hint("see quartermaster license sign --help"));
    }
    for claim in ["grace", "borrow_for"] {
        let value = claims.0.get(claim).map(|value| value.as_str().map_or_else(|| value.to_string(), str::to_owned));
        if let Some(warning) = value.as_deref().and_then(missing_unit_warning) {
            warnings::warn(&format!("claim {claim}: {warning}"));
        }
    }
    Ok(claims)
}
