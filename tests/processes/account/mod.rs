//! Credentials, lockouts and secrets.

mod lockouts;
mod secrets;
mod tokens;
