//! Reads the files of a license form, and tells a vendor's license from one that was signed for Quartermaster.

use hyper::StatusCode;
use quartermaster_core::domain::license::MAX_LICENSES;
use quartermaster_core::domain::license::issuer_key::TrustedKey;
use quartermaster_core::domain::name::{Map, Name};
use quartermaster_presentation::issuing::{Input, Obstacle, is_foreign};
use quartermaster_replica::Consistency;
use quartermaster_signing::{Document, LicenseError, Signer, read_license};

use super::{blocking, too_many};
use crate::api::{Problem, Result};
use crate::forms::field::is_private_key;
use crate::forms::values::{File, UPLOADS, Values};
use crate::visit::Visit;

/// The field for a pasted license.
pub(in crate::forms) const TEXT: &str = "text";
/// The hidden field that carries the uploaded files from one step of the form to the next.
pub(in crate::forms) const FILES: &str = "_files";
/// Maximum size of the input. The confirmation sends it again, and must fit into a request with the rest of the form.
const MAX_UPLOAD_BYTES: usize = 900 << 10;

/// Leaves only the newest input in the form: files that were just chosen, or else pasted text, or else earlier files.
pub(super) fn keep_newest(values: &mut Values) {
    let uploads = values.take(UPLOADS);
    if !uploads.is_empty() {
        values.set(FILES, uploads);
        values.take(TEXT);
    } else if !values.get(TEXT).trim().is_empty() {
        values.take(FILES);
    }
}

pub(in crate::forms) fn too_large() -> Problem {
    let message = format!("the console takes about {} KB at a time", MAX_UPLOAD_BYTES >> 10);
    Problem::new(StatusCode::PAYLOAD_TOO_LARGE, message)
        .hint("for a larger input, run `quartermaster license issue --from FILE`")
}

/// Returns the vendors' inputs. If the input is for the API to verify instead, leaves it in [`TEXT`] and returns `None`.
pub(super) async fn read(visit: &Visit, values: &mut Values) -> Result<Option<Vec<Input>>> {
    // The files only return to the form if they can be read.
    let encoded = values.take(FILES);
    if encoded.len() + values.get(TEXT).len() > MAX_UPLOAD_BYTES {
        return Err(too_large());
    }
    let files: Vec<File> = if encoded.is_empty() {
        vec![File { name: "the pasted text".to_owned(), text: values.get(TEXT).to_owned() }]
    } else {
        serde_json::from_str(&encoded).map_err(|_invalid| Problem::bad_input("cannot read the form"))?
    };
    if files.len() > MAX_LICENSES {
        return Err(too_many());
    }

    // An account that installs signed files need not have the permission to list keys.
    let api = &visit.api;
    let view = api.cx.replica.view(Consistency::Stale, api.head.deadline).await;
    let keys = view.map_err(|error| Problem::of(&api.head, error))?.state.licensing.keys.clone();

    let file_count = files.len();
    let mut inputs = Vec::new();
    for file in files {
        let keys = keys.clone();
        match blocking(move || Ok((vendor_input(&file, &keys)?, file))).await? {
            (Some(input), _) => inputs.push(input),
            (None, file) if file_count == 1 => {
                values.set(TEXT, file.text);
                return Ok(None);
            }
            (None, File { name, .. }) => {
                return Err(Problem::bad_input(format!("{name} is not a vendor's license; upload it on its own")));
            }
        }
    }

    if inputs.iter().map(Input::license_count).sum::<usize>() > MAX_LICENSES {
        return Err(too_many());
    }
    values.set(FILES, encoded);
    Ok(Some(inputs))
}

/// Parses a vendor's file or response. Returns `None` for a file that the API installs, or whose refusal it can explain
/// better. That includes every file that names an issuer's key, because a copy would bypass the check of its signature.
fn vendor_input(file: &File, keys: &Map<Name, TrustedKey>) -> Result<Option<Input>> {
    let text = file.text.trim_start();
    let input = Input::parse(&file.name, text);
    let names_key = || Document::parse(text).is_ok_and(|document| matches!(document.signer(), Signer::Named(_)));

    let is_for_api = match read_license(&file.text, keys) {
        Ok(_) | Err(LicenseError::DistrustedKey { .. }) => true,
        Err(LicenseError::Vendor(_)) => false,
        Err(_) if input.is_ok() => names_key(),
        Err(error) if is_foreign(text, error.code()) => false,
        Err(LicenseError::Unreadable(_)) => !["{", "[", "<", "HTTP/"].iter().any(|start| text.starts_with(start)),
        Err(_) => true,
    };
    if is_for_api || is_private_key(text) {
        return Ok(None);
    }

    // The message begins with the file's name, which must not be capitalized.
    let unreadable = |error: Obstacle| Obstacle { message: format!("cannot read {}", error.message), ..error };
    Ok(Some(input.map_err(unreadable)?))
}
