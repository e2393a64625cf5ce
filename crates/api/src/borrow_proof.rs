//! Creates signed proofs for borrowed seats. They can be verified offline.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use quartermaster_core::domain::seat::Session;
use quartermaster_core::domain::state::State;
use quartermaster_presentation::borrow_proof::{Borrowed, FORMAT};
use quartermaster_system::identity::IdentityError;
use quartermaster_types::api::BorrowProof;

use super::Context;

/// Creates the proof for a borrowed session; `None` when this node has no certificate to sign with.
///
/// # Errors
/// Fails if signing fails.
pub fn prove(cx: &Context, state: &State, session: &Session) -> Result<Option<BorrowProof>, IdentityError> {
    let Some(signer) = &cx.signer else { return Ok(None) };

    let borrowed = Borrowed {
        cluster: state.authority().to_string(),
        seat: session.id,
        seat_type: session.seat_type.to_string(),
        user: session.user.to_string(),
        client: session.client.to_string(),
        workers: session.workers,
        issued_ms: state.now.0,
        until_ms: session.ends.0,
    };
    let payload = serde_json::to_vec(&borrowed).expect("plain values are always JSON");

    let signer = signer.at(state.now.seconds())?;
    let signature = signer.sign(&payload)?;
    let certificate = signer.certificate().to_owned();
    Ok(Some(BorrowProof {
        format: FORMAT.to_owned(),
        payload: STANDARD.encode(payload),
        signature: STANDARD.encode(signature),
        certificate,
    }))
}
