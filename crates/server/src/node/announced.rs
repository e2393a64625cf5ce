//! Warns if a node announces an address on which it does not listen. Its peers and clients would only see refused
//! connections, and its own log would not say why.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::Duration;

use quartermaster_client::{host_of, port_of};
use quartermaster_replica::{Consistency, Phase, Replica};
use tokio::time::{Instant, sleep};

use crate::config::{NodeConfig, NodeFile};

/// Maximum time to wait for the cluster. A node that listens on the wrong address may never hear from it.
const MAX_WAIT: Duration = Duration::from_secs(5);
const RETRY_DELAY: Duration = Duration::from_millis(250);

/// Checks the addresses that the cluster's list of members has for this node. Those in `node.toml` are only used if the
/// list lacks the node, because `cluster update` changes the list but not the file.
pub(super) async fn check_member(replica: Replica, config: NodeConfig, file: NodeFile) {
    let mut phase = replica.phase();
    if phase.wait_for(|phase| !matches!(phase, Phase::Opening | Phase::Replaying { .. })).await.is_err() {
        return;
    }

    // Try to catch up with the cluster first. The state on disk may still have an old address, and the warning would
    // then tell the operator to go back to it.
    let until = Instant::now() + MAX_WAIT;
    while Instant::now() < until && replica.view(Consistency::Linearizable, until).await.is_err() {
        sleep(RETRY_DELAY).await;
    }

    let status = replica.status();
    let Some(own) = status.members.iter().find(|member| member.id == file.node) else {
        return check(&config, &file.peer, &file.api);
    };
    for warning in warnings(&config, &own.member.peer, &own.member.api) {
        tracing::warn!("{warning}, or announce another address with `quartermaster cluster update`");
    }
}

/// Logs a warning for each address that no listener serves. It is not an error, because a port may be forwarded.
pub(crate) fn check(config: &NodeConfig, peer: &str, api: &str) {
    for warning in warnings(config, peer, api) {
        tracing::warn!("{warning}");
    }
}

/// An address that the node announces, and the listeners that should serve it.
struct Endpoint<'a> {
    announced: &'a str,
    audience: &'static str,
    /// The name of the setting for `listen`.
    setting: &'static str,
    listen: SocketAddr,
    extra: &'a [SocketAddr],
}

fn warnings(config: &NodeConfig, peer: &str, api: &str) -> Vec<String> {
    let endpoints = [
        Endpoint {
            announced: peer,
            audience: "other nodes",
            setting: "peer_listen",
            listen: config.peer_listen,
            extra: &[],
        },
        Endpoint {
            announced: api,
            audience: "clients",
            setting: "listen",
            listen: config.listen,
            extra: &config.extra_listen,
        },
    ];

    let mut warnings = Vec::new();
    for Endpoint { announced, audience, setting, listen, extra } in endpoints {
        let (Ok(host), Ok(port)) = (host_of(announced), port_of(announced)) else { continue };
        if extra.iter().chain([&listen]).any(|listen| may_serve(*listen, &host, port)) {
            continue;
        }

        let wanted = SocketAddr::new(listen_ip(&host), port);
        let flag = setting.replace('_', "-");
        warnings.push(format!(
            "this node announces {announced} to {audience}, but listens on {listen}; unless that address is forwarded, \
             set {setting} to {wanted} (--{flag} {wanted})"
        ));
    }
    warnings
}

/// Returns false if connections to this host and port are not expected to arrive at `listen`. Names are not resolved,
/// because they may mean something else on other machines.
fn may_serve(listen: SocketAddr, host: &str, port: u16) -> bool {
    // Port 0 lets the system choose. `serve --dev` does that for its peer port, which nobody connects to.
    if listen.port() != port && listen.port() != 0 {
        return false;
    }
    if listen.ip().is_unspecified() {
        return true;
    }

    match host.parse::<IpAddr>() {
        Ok(ip) => ip == listen.ip(),
        // Assume that `localhost` leads to a loopback address, and that no other name does.
        Err(_) => listen.ip().is_loopback() == (host == "localhost"),
    }
}

/// Returns the IP address to listen on for a node that announces `host`. A node on loopback is not opened to the network.
#[must_use]
pub fn listen_ip(host: &str) -> IpAddr {
    match host.parse::<IpAddr>() {
        Ok(ip) if ip.is_loopback() => ip,
        Ok(IpAddr::V6(_)) => Ipv6Addr::UNSPECIFIED.into(),
        Err(_) if host == "localhost" => Ipv4Addr::LOCALHOST.into(),
        Ok(IpAddr::V4(_)) | Err(_) => Ipv4Addr::UNSPECIFIED.into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Settings;

    #[test]
    fn default_settings_are_named_for_a_node_with_a_host_name() {
        let config = Settings::default().decide("/d".into()).unwrap();
        let found = warnings(&config, "n1.example:8090", "https://n1.example:8089");
        assert_eq!(found.len(), 2);
        assert!(found[0].ends_with("set peer_listen to 0.0.0.0:8090 (--peer-listen 0.0.0.0:8090)"), "{found:?}");
        assert!(found[1].ends_with("set listen to 0.0.0.0:8089 (--listen 0.0.0.0:8089)"), "{found:?}");

        assert_eq!(warnings(&config, "localhost:8090", "https://127.0.0.1:8089"), [""; 0]);
        let extra = NodeConfig { extra_listen: vec!["0.0.0.0:443".parse().unwrap()], ..config };
        let dev = NodeConfig { peer_listen: "127.0.0.1:0".parse().unwrap(), ..extra.clone() };
        assert_eq!(warnings(&dev, "127.0.0.1:8090", "https://n1.example"), [""; 0]);
        assert_eq!(warnings(&extra, "localhost:8090", "https://n1.example"), [""; 0]);
    }

    #[test]
    fn only_a_certain_mismatch_counts() {
        for (listen, host, expected) in [
            ("0.0.0.0:8090", "n1.example", true),
            ("[::]:8090", "10.0.0.1", true),
            ("10.0.0.1:8090", "n1.example", true),
            ("0.0.0.0:9000", "n1.example", false),
            ("127.0.0.1:8090", "127.0.0.2", false),
            ("10.0.0.1:8090", "localhost", false),
        ] {
            assert_eq!(may_serve(listen.parse().unwrap(), host, 8090), expected, "{listen} {host}");
        }
    }
}
