//! Recognizes input that was never signed for Quartermaster.
//!
//! A cluster takes whatever it is given for one of our own licenses, so its advice about such input would send the user
//! to `license sign` or `key trust`.

use quartermaster_core::domain::name::Map;
use quartermaster_core::domain::time::Moment;
use quartermaster_signing::claims::ClaimsFile;
use quartermaster_signing::vendor::VendorLicense;
use quartermaster_signing::{LicenseError, inspect};

use super::document;
use super::terms::Terms;

/// How the reason for [`LicenseError::Unreadable`] begins if the text resembles none of our formats.
const UNKNOWN_FORMAT: &str = "unknown license format";
/// Part of both the first and the last line of a license in our native format.
pub(super) const OWN_MARK: &str = "QUARTERMASTER LICENSE";
/// The first and last characters of the vendors' XML and JSON documents.
const DOCUMENT_MARKS: [(&str, &str); 4] = [("<license>", "</license>"), ("<feed", "</feed>"), ("[", "]"), ("{", "}")];
const REDIS_MARKS: (&str, &str) = ("----- LICENSE START", "LICENSE END -----");

/// Returns true if [`Input::parse`](super::Input::parse) explains a text better than the cluster's error with this code.
pub fn is_foreign(text: &str, code: &str) -> bool {
    let has_vendor_license = || {
        let redis_key = between(text, REDIS_MARKS).and_then(VendorLicense::recognize);
        redis_key.is_some() || contains_vendor_document(text)
    };

    match code {
        "license_unreadable" => has_unknown_format(text) || has_vendor_license(),
        "license_key_unknown" | "license_signature_bad" | "license_claims_bad" => has_vendor_license(),
        _ => false,
    }
}

/// Returns true if the text is neither one of our licenses, nor what remains of one, nor claims that are not yet signed.
fn has_unknown_format(text: &str) -> bool {
    let is_claims = ClaimsFile::parse(text).is_ok_and(|claims| !claims.0.contains_key("licenseKey"));
    if is_claims || text.trim().is_empty() || text.contains(OWN_MARK) {
        return false;
    }
    matches!(inspect(text, &Map::new()), Err(LicenseError::Unreadable(why)) if why.starts_with(UNKNOWN_FORMAT))
}

/// Returns true if a part of the text is a vendor's license file, or a response of its API.
pub(super) fn contains_vendor_document(text: &str) -> bool {
    let has_terms = |license: &VendorLicense| Terms::read(license, Moment(0)).is_ok();
    // Our own licenses imitate the vendors' files, and the response of our Redis API contains one.
    let is_response = |part: &str| {
        !part.contains("signature")
            && document::parse(part).is_ok_and(|document| document.licenses.iter().any(has_terms))
            && inspect(part, &Map::new()).is_err()
    };
    let mut parts = DOCUMENT_MARKS.into_iter().filter_map(|marks| between(text, marks));
    parts.any(|part| VendorLicense::recognize(part).is_some() || is_response(part))
}

/// Returns true for a license file of FlexNet or RLM, including a client's file that only names the server.
pub(super) fn is_flexnet_file(text: &str) -> bool {
    text.lines().any(|line| match line.split_whitespace().take(4).collect::<Vec<_>>()[..] {
        ["FEATURE" | "INCREMENT" | "LICENSE", _, _, version] => {
            version.chars().all(|letter| letter.is_ascii_digit() || letter == '.')
        }
        ["USE_SERVER"] => true,
        _ => false,
    })
}

/// Returns the text from the first opening mark to the last closing one, including both.
fn between<'a>(text: &'a str, (opening, closing): (&str, &str)) -> Option<&'a str> {
    text.get(text.find(opening)?..text.rfind(closing)? + closing.len())
}
