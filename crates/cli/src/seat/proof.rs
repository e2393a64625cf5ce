//! Saves the proof of a borrowed seat, and verifies proofs offline (`seat verify`).
//!
//! There are two kinds of proof. A *borrow proof*, from `seat borrow`, says that the seat may be used offline until a
//! fixed time, and is verified with the cluster's CA. A proof from `seat proof` shows a vendor's program that the seat
//! is covered by that vendor's licenses, and is verified with the vendor's key (`--issuer`).

use std::path::{Path, PathBuf};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use clap::Args;
use quartermaster_client::types::{BorrowAnswer, BorrowProof};
use quartermaster_client::{self, Expected, Program};
use quartermaster_core::domain::time::Moment;
use quartermaster_presentation::borrow_proof::{Borrowed, FORMAT};
use quartermaster_presentation::fields::{name, pointer};
use quartermaster_system::identity;
use serde_json::{Value, json};

use super::SESSION;
use super::vendor::{self, Vendor};
use crate::print::{Field, Kind};
use crate::{Context, Failure, Response, files, print};

/// Maximum size of a borrow proof in bytes. It contains only a certificate and a few names.
const MAX_BORROW_PROOF_BYTES: usize = 64 << 10;

#[derive(Debug, Args)]
pub(crate) struct Verify {
    /// Proof file: from `seat borrow` (use --ca), or from `seat proof` (use --issuer)
    file: PathBuf,
    #[command(flatten)]
    vendor: Vendor,
    /// Expected seat type (requires --issuer)
    #[arg(long = "type", value_name = "TYPE", requires = "issuer")]
    seat_type: Option<String>,
    /// Expected client name, as given to `seat take` (requires --issuer)
    #[arg(long, requires = "issuer")]
    client: Option<String>,
    /// Nonce that was given to `seat proof`; without it, the seat must be borrowed (requires --issuer)
    #[arg(long, value_name = "HEX", requires = "issuer")]
    nonce: Option<String>,
    /// Treat the proof as a renewal, which stays valid even if more seats are held than the licenses now allow
    #[arg(long, requires = "nonce")]
    renewal: bool,
}

const FIELDS: [Field; 9] = [
    ("Verdict", "/verdict", Kind::Plain),
    ("Seat", "/seat", Kind::Plain),
    ("Type", "/type", Kind::Plain),
    ("User", "/user", Kind::Plain),
    ("Workers", "/workers", Kind::Plain),
    ("Cluster", "/cluster", Kind::Plain),
    ("Signed by node", "/node", Kind::Plain),
    ("Issued", "/issued", Kind::ExactTime),
    ("Until", "/until", Kind::ExactTime),
];

impl Verify {
    pub(super) fn run(self, context: &Context) -> Result<(), Failure> {
        if let Some(program) = self.vendor.program()? {
            return self.run_for(&program, context);
        }

        let authority = context.client.authority()?;
        let text = files::read_text(&self.file, MAX_BORROW_PROOF_BYTES)?;
        let output = verdict(&authority, &text, crate::now())?;
        context.out.one(&output, &FIELDS)
    }

    /// Verifies a proof as the vendor's program would.
    fn run_for(self, program: &Program, context: &Context) -> Result<(), Failure> {
        let (Some(seat_type), Some(client)) = (self.seat_type, self.client) else {
            return Err(Failure::usage("--issuer requires --type and --client"));
        };
        let mut expected = Expected::borrowed(seat_type, client);
        expected.nonce = self.nonce;
        expected.is_renewal = self.renewal;
        let verified = program.verify(&files::read(&self.file, quartermaster_client::PROOF_BYTES)?, &expected);
        vendor::show(context, verified)
    }
}

/// Verifies a borrow proof and returns its contents. Fails if the proof has expired.
fn verdict(authority: &str, text: &str, now: Moment) -> Result<Value, Failure> {
    let proof: BorrowProof = serde_json::from_str(text)
        .map_err(|error| invalid(quartermaster_types::text::without_values(&error.to_string())))?;
    if proof.format != FORMAT {
        return Err(invalid(format!("its format is not {FORMAT}")));
    }

    let decode = |field: &str, text: &str| STANDARD.decode(text).map_err(|error| invalid(format!("{field}: {error}")));
    let payload = decode("payload", &proof.payload)?;
    let signature = decode("signature", &proof.signature)?;
    let borrowed: Borrowed = serde_json::from_slice(&payload).map_err(invalid)?;
    let issued = Moment(borrowed.issued_ms);
    let until = Moment(borrowed.until_ms);

    // The node's certificate must have been valid when the proof was issued.
    let node = identity::verify_by_node(authority, &proof.certificate, &payload, &signature, issued.seconds())
        .map_err(invalid)?;

    if borrowed.cluster != node.cluster {
        return Err(invalid("its cluster id does not match its certificate"));
    }
    if until <= now {
        return Err(invalid(format!("it expired at {}", print::moment(until))));
    }

    Ok(json!({
        "verdict": format!("good, ends in {}", print::duration_text(now, until)), "seat": borrowed.seat,
        "type": borrowed.seat_type, "user": borrowed.user, "workers": borrowed.workers, "cluster": node.cluster,
        "node": node.node, "issued": print::moment(issued), "until": print::moment(until),
    }))
}

fn invalid(reason: impl std::fmt::Display) -> Failure {
    Failure::refused(format!("invalid proof: {reason}"))
}

/// Writes the proof to `file`, if there is one, and prints the rest of the response.
pub(super) fn save(context: &Context, response: Response<BorrowAnswer>, file: Option<&Path>) -> Result<(), Failure> {
    if response.shortened {
        context.out.say("warning: the borrowing period was shortened, because no license covers all of it");
    }

    let file = match file {
        Some(file) if !context.client.is_dry_run() => file,
        _ => return context.out.one(&response.json, &SESSION),
    };
    if response.proof.is_none() {
        return Err(Failure::failed("the node that responded does not sign proofs"));
    }
    files::write(file, format!("{:#}\n", response.part(pointer!(BorrowAnswer.proof))).as_bytes())?;
    context.out.one(&response.without(name!(BorrowAnswer.proof)), &SESSION)
}
