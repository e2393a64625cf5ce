//! The options and output that `seat verify` and `seat run` share for checking a vendor's licenses.
//!
//! A vendor's program does not trust the customer's cluster. It asks for a seat proof, and checks it against the
//! vendor's keys and its own release date. A `Program` holds these two values, and the options let the command line do
//! the same check.

use std::path::PathBuf;

use clap::Args;
use quartermaster_client::{Program, ProofError, Verified};
use quartermaster_signing::keys::PublicKey;
use quartermaster_types::duration::millis;
use serde_json::json;

use crate::license::key;
use crate::print::{Field, Kind};
use crate::{Context, Failure};

/// The values that a vendor would otherwise compile into the program.
#[derive(Debug, Args)]
pub(super) struct Vendor {
    /// Accept only licenses that can be verified with this vendor's public key; can be repeated
    #[arg(long, value_name = "FILE", requires = "released")]
    issuer: Vec<PathBuf>,
    /// Release date of this version of the program, such as 2027-03-01 (requires --issuer)
    #[arg(long, value_name = "DATE", requires = "issuer")]
    released: Option<String>,
}

const FIELDS: [Field; 8] = [
    ("Verdict", "/verdict", Kind::Plain),
    ("Seat", "/seat", Kind::Plain),
    ("Owner", "/owner", Kind::Plain),
    ("Workers", "/workers", Kind::Plain),
    ("Features", "/features", Kind::Plain),
    ("License expires", "/expires", Kind::Time),
    ("Valid for", "/valid_for_ms", Kind::Wait),
    ("Next proof in", "/next_proof_in_ms", Kind::Wait),
];

impl Vendor {
    /// Returns the values to check proofs against, or `None` if the options were not given.
    pub(super) fn program(&self) -> Result<Option<Program>, Failure> {
        let Some(released) = &self.released else { return Ok(None) };
        let pem = |file: &PathBuf| key::read_public(file, None).map(|key| PublicKey::from_trusted(&key).to_pem());
        let keys = self.issuer.iter().map(pem).collect::<Result<String, Failure>>()?;
        Program::new(&keys, released).map(Some).map_err(|error| Failure::usage(error.to_string()))
    }
}

/// Prints the result of a verification. JSON output also includes a failure, with its code as the verdict.
pub(super) fn show(context: &Context, verdict: Result<Verified, ProofError>) -> Result<(), Failure> {
    match verdict {
        Ok(Verified { seat, workers, owner, features, expires, valid_for, lease, .. }) => {
            let output = json!({
                "verdict": "valid", "seat": seat, "owner": owner, "workers": workers, "features": features,
                "expires": expires, "valid_for_ms": millis(valid_for), "next_proof_in_ms": millis(lease / 3),
            });
            context.out.one(&output, &FIELDS)
        }
        Err(error) => {
            if context.out.is_json() {
                context.out.one(&json!({"verdict": error.code(), "message": error.to_string()}), &[])?;
            }
            Err(Failure::refused(error.to_string()))
        }
    }
}
