//! Creates signed proofs that a seat is borrowed, which can be checked without the cluster.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::{Deserialize, Serialize};

use super::Context;
use crate::audit::Sign;
use crate::domain::seat::Session;
use crate::domain::state::State;

/// The name of the proof format.
pub const FORMAT: &str = "quartermaster-borrow-1";

/// Gives this node's own key for statements of a time, in seconds since 1970. It refuses if the key's certificate is not
/// valid then, because they would never verify.
pub type Prover = dyn Fn(u64) -> Result<Box<Sign>, String> + Send + Sync;

/// The statement of a proof. The signature covers its JSON, with the fields in this order.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Borrowed {
    /// The cluster's id.
    pub cluster: String,
    /// The session.
    pub seat: u64,
    /// The seat's type.
    #[serde(rename = "type")]
    pub product: String,
    /// Who borrowed it.
    pub user: String,
    /// The client's name for itself.
    pub client: String,
    /// How many workers the session has.
    pub workers: u64,
    /// When the proof was made: milliseconds of cluster time since 1970.
    pub issued_ms: u64,
    /// When it ends: milliseconds of cluster time since 1970. Never later than the end of the type's licenses.
    pub until_ms: u64,
}

/// A proof in text form.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Proof {
    /// The signed JSON, in base64.
    pub payload: String,
    /// The signature, in base64.
    pub signature: String,
    /// The signer's certificate, as PEM.
    pub certificate: String,
}

/// Creates the proof for a borrowed session; `None` when this node has no certificate to sign with.
///
/// # Errors
/// When signing fails.
pub fn prove(cx: &Context, state: &State, session: &Session) -> Result<Option<Proof>, String> {
    let Some(prover) = &cx.prover else { return Ok(None) };
    let borrowed = Borrowed {
        cluster: state.authority().to_string(),
        seat: session.id,
        product: session.product.to_string(),
        user: session.user.to_string(),
        client: session.client.to_string(),
        workers: session.workers,
        issued_ms: state.now.0,
        until_ms: session.ends.0,
    };
    let payload = serde_json::to_vec(&borrowed).map_err(|error| error.to_string())?;
    let (signature, certificate) = prover(state.now.seconds())?(&payload)?;
    Ok(Some(Proof { payload: STANDARD.encode(payload), signature: STANDARD.encode(signature), certificate }))
}
