//! Creates signed proofs for borrowed seats. They can be verified offline.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use quartermaster_core::domain::seat::{Session, cover};
use quartermaster_core::domain::state::State;
use quartermaster_presentation::borrow_proof::{Borrowed, FORMAT, STAYS_BORROWED};
use quartermaster_system::identity::IdentityError;
use quartermaster_types::api::{BorrowProof, Timestamp};

use super::Context;
use crate::response::Response;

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

/// Adds a warning to the response if the seat stays borrowed until its proof ends.
pub(crate) fn warn_if_kept(response: Response, state: &State, id: u64) -> Response {
    let Some(until) = cover::stays_borrowed_until(state, id).map(Timestamp::from) else { return response };
    response.with_warning(&format!(
        "{STAYS_BORROWED} {until}, because its license is site-bound; \
         a return, a release or a shorter borrow does not free it sooner"
    ))
}
