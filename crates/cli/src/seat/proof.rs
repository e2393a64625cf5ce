//! Saves the proof of a borrowed seat, and verifies proofs offline (`seat verify`).
//!
//! There are two kinds of proof. A *borrow proof* says that the seat may be used offline until a fixed time, and is
//! verified with the cluster's CA. A *seat proof* shows a vendor's program that the seat is covered by that vendor's
//! site-bound licenses, and is verified with the vendor's key (`--issuer`). For a seat of such a license, `seat borrow`
//! saves both in one file.

use std::path::{Path, PathBuf};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use clap::Args;
use quartermaster_client::types::{
    BorrowAnswer, BorrowProof, SEAT_PROOF_TITLE, SeatProof, SeatStatement, SignedClaims,
};
use quartermaster_client::{Client, Expected, PROOF_BYTES, Program, Request};
use quartermaster_core::codec::sha256::sha256;
use quartermaster_core::domain::time::Moment;
use quartermaster_presentation::borrow_proof::{Borrowed, FORMAT};
use quartermaster_presentation::fields::{name, pointer};
use quartermaster_system::identity;
use serde::Deserialize;
use serde_json::{Map, Value, json};

use super::SESSION;
use super::vendor::{self, Vendor};
use crate::print::{Field, Kind};
use crate::{Context, Failure, Response, files, print};

/// The field that `seat borrow` adds to a seat proof. Verifiers of seat proofs ignore it.
#[derive(Deserialize)]
struct Attachment {
    borrow: Option<BorrowProof>,
}

#[derive(Debug, Args)]
pub(crate) struct Verify {
    /// Proof file: from `seat borrow` (use --ca, or --issuer for a site-bound license), or from `seat proof` (use --issuer)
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
        let text = files::read_text(&self.file, PROOF_BYTES)?;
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
        let verified = program.verify(&files::read(&self.file, PROOF_BYTES)?, &expected);
        vendor::show(context, verified)
    }
}

/// Verifies a borrow proof and returns its contents. Fails if the proof has expired.
fn verdict(authority: &str, text: &str, now: Moment) -> Result<Value, Failure> {
    let proof = parse_borrow_proof(text)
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

/// Parses a borrow proof, which is either attached to a seat proof or the whole text.
fn parse_borrow_proof(text: &str) -> serde_json::Result<BorrowProof> {
    match serde_json::from_str::<Attachment>(text)?.borrow {
        Some(proof) => Ok(proof),
        None => serde_json::from_str(text),
    }
}

fn invalid(reason: impl std::fmt::Display) -> Failure {
    Failure::refused(format!("invalid proof: {reason}"))
}

/// Writes the proof to `file`, if there is one, and prints the rest of the response.
pub(super) async fn save(
    context: &Context,
    client: &Client,
    response: Response<BorrowAnswer>,
    file: Option<&Path>,
) -> Result<(), Failure> {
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

    let borrow_proof = response.part(pointer!(BorrowAnswer.proof)).clone();
    let saved = match site_bound_proof(client, response.seat.seat).await? {
        Some(mut seat_proof) => {
            seat_proof.insert("borrow".to_owned(), borrow_proof);
            Value::Object(seat_proof)
        }
        None => borrow_proof,
    };
    files::write(file, format!("{saved:#}\n").as_bytes())?;
    context.out.one(&response.without(name!(BorrowAnswer.proof)), &SESSION)
}

/// Fetches the seat proof of a borrowed seat, and returns it if the seat counts against a site-bound license.
async fn site_bound_proof(client: &Client, id: u64) -> Result<Option<Map<String, Value>>, Failure> {
    let reply = client.send(Request::seat_proof(id)).await?;
    let proof: SeatProof = reply.read()?;
    let statement: SeatStatement =
        serde_json::from_str(proof.statement.trim_start_matches(SEAT_PROOF_TITLE)).map_err(invalid)?;

    // A proof has the claims of site-bound licenses only, but those may be renewals that have not begun.
    let is_current = |claims: &SignedClaims| {
        STANDARD
            .decode(&claims.payload)
            .is_ok_and(|payload| statement.licenses.contains(&hex::encode(sha256(&[&payload]))))
    };
    // If none of them has room for the seat, the statement says that it has ended.
    let is_covered = statement.ends_ms > statement.time_ms && proof.licenses.iter().any(is_current);
    Ok(if is_covered { Some(reply.read()?) } else { None })
}
