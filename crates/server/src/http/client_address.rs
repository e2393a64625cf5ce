//! Determines the client's address, using `X-Forwarded-For` if the request came through a trusted proxy.

use std::net::{IpAddr, SocketAddr};

use hyper::HeaderMap;

use crate::config::Network;

/// Each proxy appends the address from which it received the request.
const FORWARDED_FOR: &str = "x-forwarded-for";

/// Returns the address that a request comes from.
///
/// If `peer` is a trusted proxy, the header is read from right to left until the first untrusted address. Anything
/// further left may have been forged by the client.
pub(super) fn client_address(headers: &HeaderMap, peer: IpAddr, trusted: &[Network]) -> IpAddr {
    let is_trusted = |address: IpAddr| trusted.iter().any(|network| network.contains(address));
    let values = headers.get_all(FORWARDED_FOR).iter().rev().map(|value| value.to_str().unwrap_or_default());
    let mut hops = values.flat_map(|value| value.rsplit(','));
    let mut address = peer;
    while is_trusted(address)
        && let Some(before) = hops.next().and_then(parse)
    {
        address = before;
    }
    address
}

/// Parses one address from the header. Some proxies add a port.
fn parse(hop: &str) -> Option<IpAddr> {
    let hop = hop.trim();
    let address = hop.parse().or_else(|_port| hop.parse::<SocketAddr>().map(|address| address.ip()));
    address.ok().map(|address: IpAddr| address.to_canonical())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn from(peer: &str, forwarded: &[&str]) -> String {
        let trusted = ["10.0.0.0/8", "::1"].map(|text| text.parse().expect("a network"));
        let mut headers = HeaderMap::new();
        for value in forwarded {
            headers.append(FORWARDED_FOR, value.parse().expect("a header"));
        }
        client_address(&headers, peer.parse().expect("an address"), &trusted).to_string()
    }

    #[test]
    fn forwarded_addresses_are_used_only_from_trusted_proxies() {
        assert_eq!(from("192.0.2.1", &["198.51.100.7"]), "192.0.2.1", "an untrusted peer");
        assert_eq!(from("10.0.0.1", &[]), "10.0.0.1");
        assert_eq!(from("10.0.0.1", &["198.51.100.7"]), "198.51.100.7");
        assert_eq!(from("10.0.0.1", &["203.0.113.9, 198.51.100.7, 10.0.0.2"]), "198.51.100.7", "a forged entry");
        assert_eq!(from("10.0.0.1", &["203.0.113.9", "198.51.100.7,10.0.0.2"]), "198.51.100.7", "several headers");
        assert_eq!(from("10.0.0.1", &["10.0.0.3, 10.0.0.2"]), "10.0.0.3", "a proxy's own request");
        assert_eq!(from("::1", &["::ffff:198.51.100.7"]), "198.51.100.7");
        assert_eq!(from("::1", &["198.51.100.7:4711"]), "198.51.100.7");
        assert_eq!(from("::1", &["[2001:db8::7]:4711"]), "2001:db8::7");
        assert_eq!(from("10.0.0.1", &["198.51.100.7, unknown"]), "10.0.0.1", "an invalid entry");
    }
}
