//! Issuing and installing licenses, and reading those of other servers.

mod add;
mod hostile_licenses;
mod import;
mod license_issue;
mod overview;
mod sources;
