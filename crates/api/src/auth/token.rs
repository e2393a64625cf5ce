//! Tokens: 256 random bits, shown once; only their hash is stored.

use aws_lc_rs::rand::{SecureRandom as _, SystemRandom};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use quartermaster_core::domain::name::{Hash, sha256};
use quartermaster_replica::Unavailable;

/// What every token begins with, so that secret scanners recognize a leaked one.
pub const PREFIX: &str = "qm_";
/// The length of the random bits in base64.
const RANDOM_CHARS: usize = 43;

/// A fresh token and its hash.
///
/// # Errors
/// When the machine has no randomness.
pub fn fresh() -> Result<(String, Hash), Unavailable> {
    fresh_before_step(0)
}

/// The same while cluster time has yet to step forward by `step_ms`. The token's expiry is in cluster time, so by the
/// clocks it would have expired already. It therefore ends with the step, where every node can read it; the hash covers
/// that, too.
///
/// # Errors
/// When the machine has no randomness.
pub fn fresh_before_step(step_ms: u64) -> Result<(String, Hash), Unavailable> {
    let mut bits = [0_u8; 32];
    SystemRandom::new()
        .fill(&mut bits)
        .map_err(|_unspecified| Unavailable::NotServing("the machine gave no randomness".to_owned()))?;
    let step = if step_ms == 0 { String::new() } else { step_ms.to_string() };
    let token = format!("{PREFIX}{}{step}", URL_SAFE_NO_PAD.encode(bits));
    let hash = sha256(&[token.as_bytes()]);
    Ok((token, hash))
}

/// The step that cluster time had yet to make when this token was created.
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
