//! The client's address, which proxies that an operator trusts pass on in `X-Forwarded-For`.

use std::net::{IpAddr, SocketAddr};

use hyper::HeaderMap;

use crate::config::Network;

/// Each proxy appends the address that it was called from.
const FORWARDED_FOR: &str = "x-forwarded-for";

/// The address that a request comes from: `peer`, or, if that is a trusted proxy, whom it names. The header is read
/// from its end, up to the first address that is no trusted proxy: the client may have written what is before it.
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

/// An address, also one with a port, as some proxies write it.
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
    fn only_what_trusted_proxies_say_counts() {
        assert_eq!(from("192.0.2.1", &["198.51.100.7"]), "192.0.2.1", "it is no proxy");
        assert_eq!(from("10.0.0.1", &[]), "10.0.0.1");
        assert_eq!(from("10.0.0.1", &["198.51.100.7"]), "198.51.100.7");
        assert_eq!(from("10.0.0.1", &["203.0.113.9, 198.51.100.7, 10.0.0.2"]), "198.51.100.7", "a client's own words");
        assert_eq!(from("10.0.0.1", &["203.0.113.9", "198.51.100.7,10.0.0.2"]), "198.51.100.7", "several headers");
        assert_eq!(from("10.0.0.1", &["10.0.0.3, 10.0.0.2"]), "10.0.0.3", "a proxy's own request");
        assert_eq!(from("::1", &["::ffff:198.51.100.7"]), "198.51.100.7");
        assert_eq!(from("::1", &["198.51.100.7:4711"]), "198.51.100.7");
        assert_eq!(from("::1", &["[2001:db8::7]:4711"]), "2001:db8::7");
        assert_eq!(from("10.0.0.1", &["198.51.100.7, unknown"]), "10.0.0.1", "who that was, nobody knows");
    }
}
