//! The five vendors' license APIs.

mod curl;
mod documented;
mod nuix;
pub(crate) mod splunk;
mod vendor_licenses;
