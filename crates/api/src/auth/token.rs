//! API tokens. A token consists of 256 random bits and is shown only once. Only its hash is stored.

use aws_lc_rs::rand::{SecureRandom as _, SystemRandom};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use quartermaster_core::codec::sha256::{Hash, sha256};
use quartermaster_presentation::credentials::TOKEN_PREFIX as PREFIX;
use quartermaster_replica::Unavailable;

/// The length of a token's random part in base64.
const RANDOM_CHARS: usize = 43;

/// Generates a token and returns it with its hash.
///
/// # Errors
/// Fails if the system cannot provide random bytes.
pub fn fresh() -> Result<(String, Hash), Unavailable> {
    fresh_before_step(0)
}

/// Like [`fresh`], but for use while cluster time is `step_ms` behind the nodes' own clocks and is about to jump
/// forward by that much.
///
/// Expiry is in cluster time, so a node that checks its own clock would see the token as already expired. The step is
/// therefore appended to the token, so that every node can read it. The token's hash protects it from tampering.
///
/// # Errors
/// Fails if the system cannot provide random bytes.
pub fn fresh_before_step(step_ms: u64) -> Result<(String, Hash), Unavailable> {
    let mut bits = [0_u8; 32];
    SystemRandom::new()
        .fill(&mut bits)
        .map_err(|_unspecified| Unavailable::Internal("cannot generate random bytes".to_owned()))?;
    let step = if step_ms == 0 { String::new() } else { step_ms.to_string() };
    let token = format!("{PREFIX}{}{step}", URL_SAFE_NO_PAD.encode(bits));
    let hash = sha256(&[token.as_bytes()]);
    Ok((token, hash))
}

/// Returns the forward step of cluster time, in milliseconds, that was pending when this token was created.
pub(super) fn step_ms(token: &str) -> u64 {
    token.get(PREFIX.len() + RANDOM_CHARS..).and_then(|step| step.parse().ok()).unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn two_tokens_differ_and_carry_256_bits() {
        let (one, hash) = fresh().expect("randomness");
        let (two, _) = fresh().expect("randomness");
        assert_ne!(one, two);
        assert_eq!(one.len(), PREFIX.len() + 43);
        assert_eq!(hash, sha256(&[one.as_bytes()]));
    }
}
