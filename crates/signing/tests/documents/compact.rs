//! The single-line license keys of the Immuta and Nuix formats.

use std::assert_matches;

use quartermaster_core::domain::license::issuer_key::TrustedKey;
use quartermaster_core::domain::license::{Format, License, Term};
use quartermaster_core::domain::name::{Map, Name};
use quartermaster_core::domain::time::Moment;
use quartermaster_signing::claims::ClaimsFile;
use quartermaster_signing::keys::SigningKey;
use quartermaster_signing::{FORMATS, LicenseError, Verdict, inspect, read_license, sign};

const ISSUER: &str = include_str!("../../../../tests/in_memory/api/transcripts/issuer.pem");
const CLAIMS: [(Format, &str); 2] = [
    (
        Format::Immuta,
        "uuid = \"4ceaf808-5d3c-4a51-8f0e-1d4a753fc5a0\"\nseats = 20\nsoftSeats = 3\nfeatures = [\"FPE\"]\n\
         expires = \"2199-01-01T00:00:00Z\"\nhardExpiration = true\nnotice = \"Welcome\"",
    ),
    (
        Format::Nuix,
        "id = \"4ceaf808-5d3c-4a51-8f0e-1d4a753fc5a0\"\nshortname = \"enterprise-workstation\"\ncount = 10\n\
         workers = 8\nexpiry = 7226582400000\nconcurrentUserLimit = 2\nlegalHoldHoldCountLimit = 0",
    ),
];

fn issuer() -> (SigningKey, Map<Name, TrustedKey>) {
    let key = SigningKey::from_pem(ISSUER).expect("is a key");
    let trusted = key.public().expect("has a public half").trusted("test".into());
    (key, Map::unit(trusted.id.clone(), trusted))
}

fn signed(format: Format, claims: &str) -> String {
    sign(format, &issuer().0, ClaimsFile::parse(claims).expect("are claims"), Moment(1)).expect("can be signed")
}

fn read(text: &str) -> Result<License, LicenseError> {
    read_license(text, &issuer().1)
}

#[test]
fn signed_licenses_round_trip() {
    let [immuta, nuix] = CLAIMS.map(|(format, claims)| read(&signed(format, claims)).expect("is a license"));
    let Some(Term::Accounts(grant)) = immuta.terms.first() else { panic!("{immuta:?}") };
    assert_eq!((grant.seats, grant.soft_seats, grant.hard_expiration), (20, 3, true));
    assert_eq!(grant.features.get("FPE"), Some(&true));
    let [Term::Seats(grant), Term::SeatLimits(limits)] = nuix.terms.as_slice() else { panic!("{nuix:?}") };
    assert_eq!((&*grant.seat_type, grant.count, grant.workers), ("enterprise-workstation", 10, 8));
    assert_eq!((limits.users, limits.holds, nuix.expires), (Some(2), Some(0), Moment(7_226_582_400_000)));
    assert_eq!(read(&format!("  {}\r\n\n", signed(CLAIMS[0].0, CLAIMS[0].1).trim())).expect("blanks").id, immuta.id);
}

#[test]
fn a_changed_byte_is_refused_or_changes_nothing() {
    for (format, claims) in CLAIMS {
        let text = signed(format, claims);
        let license = read(&text).expect("is a license");
        for at in 0..text.len() {
            for bit in 0..8 {
                let mut bytes = text.clone().into_bytes();
                bytes[at] ^= 1 << bit;
                let Ok(changed) = String::from_utf8(bytes) else { continue };
                if let Ok(other) = read(&changed) {
                    assert_eq!(other, license, "byte {at} of {text}");
                }
            }
        }
    }
}

#[test]
fn a_signature_of_one_format_is_invalid_in_another() {
    let text = signed(CLAIMS[0].0, CLAIMS[0].1);
    let other = format!("nuix{}", text.strip_prefix("immuta").expect("begins so"));
    assert_matches!(read(&other), Err(LicenseError::BadSignature { .. }));
    let Verdict { format, license, .. } = inspect(&text, &Map::new()).expect("can be looked into");
    assert_eq!((format, license.is_ok()), (Format::Immuta, true));
    assert!(FORMATS.iter().any(|(name, _)| *name == "immuta"));
}

#[test]
fn invalid_claims_are_not_signed() {
    let none = |format, claims: &str| {
        let claims = ClaimsFile::parse(claims).expect("are claims");
        assert!(sign(format, &issuer().0, claims, Moment(1)).is_err());
    };
    for claims in [
        "",
        "seats = -1",
        "seats = 1.5",
        "seats = \"20\"",
        "seats = 1\nsudo = true",
        "seats = 1\nuuid = \"x\"",
        "seats = 1\nexpires = \"1969-01-01T00:00:00Z\"",
        "seats = 1\nfeatures = { FPE = 7 }",
        "seats = 1\nhardDelete = 1",
    ] {
        none(Format::Immuta, claims);
    }
    for claims in [
        "",
        "shortname = \"a\"",
        "shortname = \"a\"\ncount = 0",
        "shortname = \"a/b\"\ncount = 1",
        "shortname = \"a\"\ncount = 1\nexpiry = -5",
        "shortname = \"a\"\ncount = 1\nconcurrentUserLimit = 0",
    ] {
        none(Format::Nuix, claims);
    }
}
