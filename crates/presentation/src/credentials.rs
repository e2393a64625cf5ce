//! The forms of passwords, tokens and key labels.

/// The prefix of every token, which lets secret scanners recognize a leaked one.
pub const TOKEN_PREFIX: &str = "qm_";
/// Marks a new account as having no password. The API requires one, so the command line sends this prefix and a random
/// value that it then discards. A current cluster recognizes the prefix and stores no password. An older one stores a
/// password that nobody knows.
pub const DISCARDED: &str = "quartermaster-no-password-";
/// The start of the label with which `license issue` trusts its key. The user's name follows.
pub const OWN_KEY_LABEL: &str = "license issue by ";
/// Minimum password length in bytes.
pub const MIN_PASSWORD_BYTES: usize = 8;
/// Maximum password length in bytes, which bounds the cost of hashing.
pub const MAX_PASSWORD_BYTES: usize = 1024;

/// A password is too short or too long. Contains its length in bytes.
#[derive(Debug, thiserror::Error)]
#[error("a password must be {MIN_PASSWORD_BYTES} to {MAX_PASSWORD_BYTES} bytes long, not {0}")]
pub struct InvalidLength(pub usize);

/// Validates a new password.
///
/// # Errors
/// Fails if the password is too short or too long.
pub const fn check_password(password: &str) -> Result<(), InvalidLength> {
    match password.len() {
        MIN_PASSWORD_BYTES..=MAX_PASSWORD_BYTES => Ok(()),
        bytes => Err(InvalidLength(bytes)),
    }
}
