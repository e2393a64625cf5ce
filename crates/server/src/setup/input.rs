//! Validates the names and addresses that an operator gives to a new node.

use quartermaster_core::domain::name::{check_new_name, is_name};
use quartermaster_core::domain::state::NEWEST_RULES;
use quartermaster_core::domain::stored::words::Word;
use quartermaster_presentation::address;

use super::SetupError;

/// Returns the names for a node's API certificate: `given`, or the host of `api` if that is empty, plus loopback.
pub fn certificate_hosts(given: Vec<String>, api: &str) -> Result<Vec<String>, SetupError> {
    let host = api_host(api)?;
    Ok(with_loopback(if given.is_empty() { vec![host] } else { given }))
}

/// Adds the loopback names. Every certificate has them, because commands on the node's own machine use them.
pub fn with_loopback(mut hosts: Vec<String>) -> Vec<String> {
    hosts.extend(["127.0.0.1", "::1", "localhost"].map(str::to_owned));
    hosts.sort();
    hosts.dedup();
    hosts
}

/// Returns the host of an API URL.
pub fn api_host(api: &str) -> Result<String, SetupError> {
    address::api_host(api).map_err(|message| SetupError::invalid(message).hint(address::API_HINT))
}

/// Checks the name of a cluster or node that was given with `flag`.
pub fn check_name(flag: &str, name: &str) -> Result<(), SetupError> {
    if is_name(name) {
        return Ok(());
    }
    let rule = "a name must have 1 to 100 characters, without `/` or control characters";
    Err(SetupError::invalid(format!("invalid {flag} {name}: {rule}")))
}

/// Checks that an administrator can have this name and sign in with it.
pub fn check_admin(name: &str) -> Result<(), SetupError> {
    let rule =
        "a user name must have 1 to 100 characters, without `/`, colons, control characters or surrounding spaces";
    check_new_name(NEWEST_RULES, Word::USER, name)
        .map_err(|_refusal| SetupError::invalid(format!("invalid --admin {name}: {rule}")))
}

/// Checks that `zone` is a known time zone.
pub fn check_zone(zone: &str) -> Result<(), SetupError> {
    if quartermaster_system::zone::is_zone(zone) {
        return Ok(());
    }
    Err(SetupError::invalid(format!("invalid --zone {zone}: unknown time zone"))
        .hint("use a name such as Europe/Berlin"))
}

/// Checks that `peer` is a host and a port.
pub fn check_peer(peer: &str) -> Result<(), SetupError> {
    address::check_peer(peer).map_err(SetupError::Invalid)
}
