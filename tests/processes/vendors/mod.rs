//! The five vendors' license APIs.

mod curl;
mod documented;
pub(crate) mod splunk;
mod vendor_licenses;
