//! The claims that restrict a vendor's program.

use std::assert_matches;

use quartermaster_core::domain::license::Format;
use quartermaster_core::domain::license::issuer_key::Algorithm;
use quartermaster_core::domain::license::program::ProgramTerms;
use quartermaster_core::domain::time::Moment;
use quartermaster_signing::claims::ClaimsFile;
use quartermaster_signing::keys::SigningKey;
use quartermaster_signing::{Document, LicenseError, SignError, native, sign};
use serde_json::{Value, json};

/// Signs a license for one seat with these further claims. `SITE` stands for a valid `sites` claim.
fn signed(claims: &str) -> Result<String, SignError> {
    let claims = claims.replace("SITE", &format!("sites = [\" {} \"]", "Ab".repeat(32)));
    let claims = ClaimsFile::parse(&format!("seats = [{{ type = 'a', count = 1 }}]\n{claims}"))?;
    sign(Format::Native, &SigningKey::generate(Algorithm::Ed25519)?, claims, Moment(1))
}

fn terms(license: &str) -> ProgramTerms {
    let license = Document::parse(license).and_then(|document| document.license(&"key".into())).expect("a license");
    license.program().expect("a site-bound license").clone()
}

#[test]
fn claims_are_signed_in_canonical_form() {
    let text = signed("SITE\ngrace = \"4 hours\"\nborrow_for = 90\nreleases_until = 2027-12-31").unwrap();
    let payload: Value = serde_json::from_slice(&native::parse(&text).unwrap().payload).unwrap();
    assert_eq!(
        ["sites", "grace", "borrow_for", "releases_until"].map(|claim| payload[claim].clone()),
        [json!(["ab".repeat(32)]), json!(14_400), json!(90), json!("2027-12-31T23:59:59Z")]
    );
    let releases_until = Moment(1_830_297_599_000);
    let expected = ProgramTerms { sites: vec![[0xab; 32]], releases_until, grace_ms: 14_400_000, borrow_ms: 90_000 };
    assert_eq!(terms(&text), expected);
    assert_eq!(terms(&signed("SITE\ngrace = \"0s\"\nborrow_for = 0").unwrap()), terms(&signed("SITE").unwrap()));
}

#[test]
fn invalid_program_claims_are_rejected() {
    for (claims, wrong) in [
        ("grace = \"1h\"", "grace"),
        ("releases_until = 2027-12-31", "releases_until"),
        ("sites = []", "sites"),
        ("sites = [\"ab\"]", "sites"),
        ("SITE\ngrace = -1", "grace"),
        ("SITE\ngrace = \"1500ms\"", "grace"),
        ("SITE\nborrow_for = \"367d\"", "borrow_for"),
    ] {
        assert_matches!(signed(claims), Err(SignError::Claims(LicenseError::BadClaims { field, .. })) if field == wrong,
            "{claims}");
    }
}
