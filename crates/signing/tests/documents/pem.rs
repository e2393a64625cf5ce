//! PEM armor, as used for keys.

use quartermaster_core::domain::license::issuer_key::Algorithm;
use quartermaster_signing::keys::{PublicKey, SigningKey};

fn public_key(algorithm: Algorithm) -> PublicKey {
    SigningKey::generate(algorithm).and_then(|key| key.public()).expect("a key")
}

#[test]
fn pem_round_trips_and_tolerates_reformatting() {
    let key = public_key(Algorithm::Rsa2048);
    let text = key.to_pem();
    assert!(text.lines().all(|line| line.len() <= 64));
    assert_eq!(PublicKey::parse(&text).as_ref(), Ok(&key));
    for changed in [
        text.replace('\n', "\r\n"),
        text.replace('\n', "\n> "),
        text.replace('\n', " "),
        format!("Subject: your key\n\n{text}\n-- \nthe issuer"),
    ] {
        assert_eq!(PublicKey::parse(&changed).as_ref(), Ok(&key), "{changed}");
    }
}

#[test]
fn multiple_or_mismatched_blocks_are_rejected() {
    let text = public_key(Algorithm::Ed25519).to_pem();
    assert!(PublicKey::parse(&format!("{text}{text}")).is_err());
    assert!(PublicKey::parse(&text.replace("END PUBLIC KEY", "END OTHER")).is_err());
    assert!(PublicKey::parse("no armor").is_err());
}
