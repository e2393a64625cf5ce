//! Any bytes as the proof of a seat, as a statement that the customer's node signs, or as claims that the vendor signs.
//! None panics, and nothing that the customer does gives more than the vendor signed.
#![no_main]

use std::sync::LazyLock;
use std::time::Duration;

use aws_lc_rs::digest::{SHA256, digest};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use libfuzzer_sys::fuzz_target;
use quartermaster_client::types::{SEAT_PROOF_TITLE, Timestamp};
use quartermaster_client::{Expected, Program};
use quartermaster_fuzz::seed;
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, IsCa, KeyPair, PublicKeyData as _, SigningKey as _};
use serde_json::json;

const NOW_MS: u64 = 1_795_341_600_000;

struct Site {
    vendor: KeyPair,
    node: KeyPair,
    certificate: String,
    authority: String,
    claims: String,
    program: Program,
}

static SITE: LazyLock<Site> = LazyLock::new(|| {
    let [ca, node] = [(); 2].map(|()| KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).expect("a key"));
    let vendor = KeyPair::generate_for(&rcgen::PKCS_ED25519).expect("a key");
    let claims = json!({
        "starts": "2026-01-01T00:00:00Z", "expires": "2026-12-31T23:59:59Z", "releases_until": "2026-12-31T23:59:59Z",
        "sites": [sha256(&ca.subject_public_key_info())], "grace": 60, "borrow_for": 3_600, "features": ["gpu"],
        "owner": "Acme", "seats": [{"type": "solver", "count": 5, "workers": 10}],
    });
    let mut params = CertificateParams::default();
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    let ca = CertifiedIssuer::self_signed(params, ca).expect("a CA");
    let certificate = CertificateParams::default().signed_by(&node, &ca).expect("a certificate").pem();
    let program = Program::new(&vendor.public_key_pem(), "2026-06-01").expect("a program");
    Site { vendor, node, certificate, authority: ca.pem(), claims: claims.to_string(), program }
});

fn sha256(bytes: &[u8]) -> String {
    hex::encode(digest(&SHA256, bytes))
}

/// `ID` stands for the license's id, which differs between runs.
fn statement() -> String {
    let statement = json!({
        "nonce": "0f", "cluster": "c", "seat": 1, "type": "solver", "client": "me", "workers": 1, "time_ms": NOW_MS,
        "ends_ms": NOW_MS + 60_000, "borrowed": true, "count": 5, "held": 1, "held_workers": 1, "licenses": ["ID"],
    });
    statement.to_string()
}

fn proof(statement: &str, claims: &[u8]) -> Vec<u8> {
    let statement = format!("{SEAT_PROOF_TITLE}{}", statement.replace("ID", &sha256(claims)));
    let signed = |key: &KeyPair, bytes: &[u8]| STANDARD.encode(key.sign(bytes).expect("signed"));
    let proof = json!({
        "signature": signed(&SITE.node, statement.as_bytes()), "statement": statement,
        "certificate": SITE.certificate, "authority": SITE.authority,
        "licenses": [{"payload": STANDARD.encode(claims), "signature": signed(&SITE.vendor, claims)}],
    });
    proof.to_string().into_bytes()
}

fn seeds() -> [Vec<u8>; 3] {
    let good = proof(&statement(), SITE.claims.as_bytes());
    let now = Timestamp::from_millis(NOW_MS);
    SITE.program.verify_at(&good, &Expected::fresh("solver", "me", "0f"), now).expect("the first input is valid");
    [[&[0][..], &good].concat(), format!("\x01{}", statement()).into(), format!("\x02{}", SITE.claims).into()]
}

fuzz_target!(init: seed(seeds()), |bytes: &[u8]| {
    let Some((kind, bytes)) = bytes.split_first() else { return };
    let proof = match kind % 3 {
        0 => bytes.to_vec(),
        1 => proof(&String::from_utf8_lossy(bytes), SITE.claims.as_bytes()),
        _ => proof(&statement(), bytes),
    };
    for (expected, most_s) in [(Expected::fresh("solver", "me", "0f"), 960), (Expected::borrowed("solver", "me"), 3_600)] {
        match SITE.program.verify_at(&proof, &expected, Timestamp::from_millis(NOW_MS)) {
            Ok(verified) if kind % 3 < 2 => {
                assert!(verified.valid_for <= Duration::from_secs(most_s) && verified.workers <= 10, "{verified:?}");
                assert_eq!(Vec::from_iter(verified.features), ["gpu"]);
            }
            Ok(_) => {}
            Err(error) => assert!(!error.to_string().is_empty()),
        }
    }
});
