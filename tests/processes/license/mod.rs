//! Issuing and installing licenses, and reading those of other servers.

mod hostile_licenses;
mod license_issue;
mod sources;
