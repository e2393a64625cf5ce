//! Issues signed proofs that a held seat is covered by a vendor's licenses.
//!
//! A vendor's program asks for a proof, with a random nonce that rules out replays. The node signs a statement about
//! the seat, and attaches its certificates and the seat's *basis*: the licenses that it counts against, and their
//! renewals.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use quartermaster_core::domain::license::License;
use quartermaster_core::domain::seat::cover::{self, Basis};
use quartermaster_core::domain::seat::{self, Session};
use quartermaster_core::domain::state::State;
use quartermaster_replica::Consistency;
use quartermaster_signing::{Envelope, native};

use crate::error::{ApiError, BadRequest};
use crate::native::handlers::journal::audit::{failed, signer};
use crate::native::handlers::{Call, Result};
use crate::native::schema::{SEAT_PROOF_TITLE, SeatProof, SeatStatement, SignedClaims};
use crate::pipeline::consistency;
use crate::response::Response;

/// Maximum length of a nonce in hex digits.
const MAX_NONCE_DIGITS: usize = 128;

pub(in crate::native) fn get(call: &Call) -> Result {
    let id = call.number()?;
    let bad = |name, what: String| Err(BadRequest::BadQuery { name, what }.into());
    if consistency(&call.head)? == Consistency::Stale {
        return bad("consistency", "a proof requires a linearizable read".to_owned());
    }
    let nonce = call.head.param("nonce").unwrap_or_default();
    if nonce.len() > MAX_NONCE_DIGITS || !nonce.bytes().all(|digit| digit.is_ascii_hexdigit()) {
        return bad("nonce", format!("expected at most {MAX_NONCE_DIGITS} hex digits"));
    }

    let state = &call.view().state;
    let session = seat::own_session(state, &call.caller().actor, id).map_err(ApiError::Refused)?;
    seat::binding::check_not_bound(state, &session.seat_type).map_err(ApiError::Refused)?;

    let signer = signer(&call.cx, state.now.seconds())?;
    let basis = cover::basis(state, session);
    let statement = serde_json::to_string(&statement(state, session, nonce, &basis)).map_err(failed)?;
    let statement = format!("{SEAT_PROOF_TITLE}{statement}");
    let proof = SeatProof {
        signature: STANDARD.encode(signer.sign(statement.as_bytes()).map_err(failed)?),
        statement,
        certificate: signer.certificate().to_owned(),
        authority: signer
            .authority()
            .ok_or_else(|| failed("ca.pem does not contain the issuer of node.pem"))?
            .to_owned(),
        licenses: basis.licenses.into_iter().chain(basis.renewals).filter_map(signed_claims).collect(),
    };
    Ok(Response::ok(&proof).with("cache-control", "no-store"))
}

fn statement(state: &State, session: &Session, nonce: &str, basis: &Basis<'_>) -> SeatStatement {
    SeatStatement {
        nonce: nonce.to_owned(),
        cluster: state.cluster_id.to_string(),
        seat: session.id,
        product: session.seat_type.to_string(),
        client: session.client.to_string(),
        workers: session.workers,
        time_ms: state.now.0,
        ends_ms: basis.ends.0,
        borrowed: session.borrowed,
        count: basis.count,
        held: basis.held.seats,
        held_workers: basis.held.workers,
        licenses: basis.licenses.iter().map(|license| hex::encode(license.id)).collect(),
        until_ms: basis.until.map(|until| until.0),
    }
}

/// Returns the signed content of a license, but only if it has program terms, which tie it to specific installations.
/// Any other license could be copied from the proof and installed wherever its key is trusted.
fn signed_claims(license: &License) -> Option<SignedClaims> {
    license.program()?;

    let Envelope { payload, signature, .. } = native::parse(&license.text).ok()?;
    Some(SignedClaims { payload: STANDARD.encode(payload), signature: STANDARD.encode(signature) })
}
