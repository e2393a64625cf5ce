//! The five vendors' license APIs.

mod curl;
pub(crate) mod splunk;
mod vendor_licenses;
