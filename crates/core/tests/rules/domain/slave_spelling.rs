//! Different spellings of one GUID.

use quartermaster_core::domain::slave::spelling::{canonical, is_same, is_uuid};

const LOWER: &str = "4f2cab19-0d3e-4a51-8f0e-1d4a753fc5a0";

#[test]
fn a_uuid_has_many_spellings() {
    for id in [
        LOWER.to_owned(),
        LOWER.to_uppercase(),
        LOWER.replace('-', ""),
        format!("{{{}}}", LOWER.to_uppercase()),
        format!("urn:uuid:{LOWER}"),
        format!(" {LOWER} "),
    ] {
        assert!(is_uuid(&id), "{id}");
        assert_eq!(canonical(&id), LOWER, "{id}");
        assert!(is_same(&id, LOWER));
    }
    for id in ["", "web-1", &LOWER[1..], &LOWER.replace('4', "g"), "4f2cab190d3e-4a51-8f0e-1d4a753fc5a0"] {
        assert!(!is_uuid(id), "{id}");
    }
    assert!(is_same("web-1", "web-1") && !is_same("web-1", "WEB-1"));
}
