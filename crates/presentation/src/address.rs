//! Validates the addresses that an operator gives to a node.

use quartermaster_client::host_of;

/// The hint for an error of [`api_host`].
pub const API_HINT: &str = "use a URL such as https://10.0.0.11:8089";

/// Returns the host of an API URL. The URL must have a scheme, because other nodes and clients receive it unchanged.
pub fn api_host(api: &str) -> Result<String, String> {
    if !api.contains("://") {
        return Err(format!("invalid --api {api}: not a URL"));
    }
    host_of(api).map_err(|error| format!("invalid --api {api}: {error}"))
}

/// Checks that `peer` is a host and a port.
pub fn check_peer(peer: &str) -> Result<(), String> {
    if is_host_and_port(peer) {
        return Ok(());
    }
    Err(format!("invalid --peer {peer}: expected HOST:PORT"))
}

/// Returns true if `address` has the form `HOST:PORT`.
#[must_use]
pub fn is_host_and_port(address: &str) -> bool {
    address
        .rsplit_once(':')
        .is_some_and(|(host, port)| !host.is_empty() && port.parse::<u16>().is_ok_and(|port| port > 0))
}
