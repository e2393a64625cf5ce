//! Credentials, lockouts and secrets.

mod lockouts;
mod rejected_writes;
mod secrets;
mod tokens;
