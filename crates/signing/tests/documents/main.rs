//! Tests of license documents and issuer keys.

mod compact;
mod formats;
mod json;
mod keys;
mod native;
mod pem;
mod program;
mod splunk;
mod unwrap;
