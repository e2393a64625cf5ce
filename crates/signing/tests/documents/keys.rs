//! Generating, encoding and parsing issuer keys.

use quartermaster_core::domain::license::issuer_key::Algorithm;
use quartermaster_signing::keys::{PublicKey, SigningKey};

#[test]
fn a_key_of_either_kind_survives_pem_and_verifies_what_it_signed() {
    for (algorithm, prefix) in [(Algorithm::Ed25519, "ed25519:"), (Algorithm::Rsa2048, "rsa:")] {
        let key = SigningKey::generate(algorithm).expect("a key");
        let key = SigningKey::from_pem(&key.to_pem().expect("pem")).expect("its own pem");
        let public = key.public().expect("its public half");
        assert_eq!(PublicKey::parse(&public.to_pem()).expect("its own pem"), public);
        assert!(public.id().starts_with(prefix) && public.id().len() == prefix.len() + 16);
        let signature = key.sign(b"ten").expect("a signature");
        assert!(public.verifies(b"ten", &signature));
        assert!(!public.verifies(b"tem", &signature));
        assert!(!public.verifies(b"ten", &[]));
    }
}

#[test]
fn keys_that_openssl_made_are_read() {
    let ed25519 = "-----BEGIN PUBLIC KEY-----\nMCowBQYDK2VwAyEA11qYAYKxCrfVS/7TyWQHOg7hcvPapiMlrwIaaPcHURo=\n-----END PUBLIC KEY-----\n";
    let key = PublicKey::parse(ed25519).expect("RFC 8032's first key");
    let signature = "e5564300c360ac729086e2cc806e828a84877f1eb8e5d974d873e065224901555fb8821590a33bacc61e39701cf9b46bd25bf5f0595bbe24655141438e7a100b";
    let signature = hex::decode(signature).expect("hex");
    assert!(key.verifies(b"", &signature));
    assert_eq!(PublicKey::parse("11qYAYKxCrfVS/7TyWQHOg7hcvPapiMlrwIaaPcHURo="), Ok(key));
}

#[test]
fn invalid_public_keys_are_rejected_with_a_reason() {
    let private = SigningKey::generate(Algorithm::Ed25519).and_then(|key| key.to_pem()).expect("a key");
    let problem = PublicKey::parse(&private).expect_err("a private key");
    assert!(problem.to_string().contains("private key"));
    assert!(PublicKey::parse("bm90IGEga2V5").is_err());
    assert!(PublicKey::parse("").is_err());
    assert!(SigningKey::from_pem("-----BEGIN RSA PRIVATE KEY-----\nAAAA\n-----END RSA PRIVATE KEY-----").is_err());
}
