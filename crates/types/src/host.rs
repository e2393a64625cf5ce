//! Recognizes the hosts that may be reached without TLS. This module is not part of the crate's stable API.

use std::net::IpAddr;

/// Returns true if the host of a URL is `localhost` or a loopback address. No name is resolved.
#[must_use]
pub fn is_loopback(host: &str) -> bool {
    let host = host.trim_matches(['[', ']']);
    host == "localhost" || host.parse::<IpAddr>().is_ok_and(|address| address.is_loopback())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_localhost_and_loopback_addresses_are_loopback() {
        for host in ["localhost", "127.0.0.1", "127.8.9.10", "[::1]"] {
            assert!(is_loopback(host), "{host}");
        }
        for host in ["", "localhost.example", "127.0.0.1.example", "0.0.0.0", "192.0.2.1", "[::]"] {
            assert!(!is_loopback(host), "{host}");
        }
    }
}
