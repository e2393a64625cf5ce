//! The client crate, the example in Python, and the example as the latest release has it.

use std::collections::BTreeMap;
use std::process::Stdio;

use quartermaster::client::types::Timestamp;
use quartermaster::client::{Expected, Program, ProofError, Verified};
use quartermaster_testkit::{Command, Process, client_library};
use quartermaster_types::duration::millis;
use serde_json::{Value, json};

const ISSUER: &str = "examples/example-issuer.pem.pub";

pub(super) struct Verifiers {
    python: Option<Process>,
    /// How often each verdict was given.
    pub(super) verdicts: BTreeMap<&'static str, u64>,
}

impl Verifiers {
    pub(super) fn start() -> Verifiers {
        let python = Command::new("python3")
            .args(format!("scripts/tools/checks/verify_proofs.py {ISSUER}"))
            .args("examples/verify_proof.py tests/released/0.15/verify_proof.py")
            .env("PYTHONPATH", client_library("cryptography-51.0.1"))
            .current_dir(env!("CARGO_MANIFEST_DIR"))
            .stdin(Stdio::piped())
            .spawn();
        Verifiers { python: Some(python), ..Verifiers::client_crate_only() }
    }

    pub(super) fn client_crate_only() -> Verifiers {
        Verifiers { python: None, verdicts: BTreeMap::new() }
    }

    /// Returns the crate's verdict. The example and its released copy have to agree.
    pub(super) fn verify(
        &mut self,
        proof: &str,
        expected: &Expected,
        released: &str,
        now_ms: u64,
    ) -> Result<Verified, ProofError> {
        let program = Program::new(include_str!("../../../examples/example-issuer.pem.pub"), released);
        let ours = program.expect("a program").verify_at(proof.as_bytes(), expected, Timestamp::from_millis(now_ms));
        let code = ours.as_ref().map_or_else(ProofError::code, |_| "valid");
        *self.verdicts.entry(code).or_default() += 1;

        let Some(python) = &mut self.python else { return ours };
        let question = json!({
            "proof": proof, "released": released, "seat_type": expected.product, "client": expected.client,
            "nonce": expected.nonce, "renewal": expected.is_renewal, "now_ms": now_ms,
        });
        python.write_line(&question.to_string());
        let line = python.read_line();
        let [example, copy]: [Value; 2] = serde_json::from_str(&line).expect("two results");
        for (field, value) in copy.as_object().expect("an object") {
            assert_eq!(&example[field], value, "{question}");
        }

        assert_eq!(example["verdict"], code, "{question}");
        if let Ok(verified) = &ours {
            let (valid_for_ms, features) = (millis(verified.valid_for), json!(verified.features));
            assert_eq!((example["valid_for_ms"].as_u64(), &example["features"]), (Some(valid_for_ms), &features));
            assert_eq!(example["owner"], verified.owner);
            let expires: Option<Timestamp> = serde_json::from_value(example["expires"].clone()).expect("a time");
            let seconds = |time: Timestamp| time.millis() / 1_000;
            assert_eq!(expires.map(seconds), verified.expires.map(seconds), "{question}");
        }
        ours
    }
}
