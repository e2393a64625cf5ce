//! Parses arbitrary text as a license. Only the licenses that were really signed may pass verification.
#![no_main]

use libfuzzer_sys::fuzz_target;
use quartermaster_fuzz::{DOCUMENTS, KNOWN, TRUSTED, seed};
use quartermaster_signing::{elastic, inspect, read_license};

fuzz_target!(
    init: seed(DOCUMENTS.iter().map(|text| text.clone().into_bytes())),
    |text: &str| {
        if let Ok(license) = read_license(text, &TRUSTED) {
            assert!(KNOWN.contains(&license.id), "forged: {license:?}");
            let again = read_license(&license.text, &TRUSTED).expect("what is kept is a document");
            assert_eq!(license, again);
        }
        if let Ok(verdict) = inspect(text, &TRUSTED) {
            assert_eq!(verdict.is_valid(), read_license(text, &TRUSTED).is_ok());
        }
        // Few inputs have a valid signature, so also run the parser on its own.
        if let Ok(all) = elastic::parse_all(text) {
            for envelope in all {
                let _canonical = envelope.spec.canonical();
            }
        }
    }
);
