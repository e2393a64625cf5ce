//! The checks of `cluster prepare --replace`: which node each argument means, and whether that node is down.
//!
//! That command removes a node that has lost its disk, and lets it join again with a new id. A removal is permanent, so
//! an argument must be a node's exact name or its host. Each argument arrives as a `TicketMember`, whose name and
//! addresses were derived from it: `n2.example` has the name `n2`.

use std::time::Duration;

use quartermaster_client::Client;
use quartermaster_client::types::{Cluster, Member};
use quartermaster_presentation::health::quoted;
use quartermaster_system::identity::TicketMember;

use super::lookup::{self, peer_host};
use crate::{Failure, status};

/// Number of seconds to wait for the cluster to notice that a node is down.
const NOTICE_SECONDS: u32 = 10;

/// Gives each wanted node the name and addresses of the node that it replaces, except for the ports that were given.
/// That node may already have been removed, for example by an interrupted run.
pub(super) fn resolve(
    cluster: &Cluster,
    wanted: Vec<TicketMember>,
    api_port: Option<u16>,
    peer_port: Option<u16>,
) -> Result<Vec<TicketMember>, Failure> {
    wanted.into_iter().map(|requested| lookup::with_ports(find(cluster, requested)?, api_port, peer_port)).collect()
}

/// Returns the member or former member that the operator has named.
fn find(cluster: &Cluster, requested: TicketMember) -> Result<TicketMember, Failure> {
    let host = peer_host(&requested.peer);
    let known: Vec<TicketMember> = lookup::members(cluster).chain(lookup::former_members(cluster)).collect();
    if let Some(old) = lookup::by_name_or_host(&known, &requested)? {
        return Ok(old.clone());
    }

    let Some(old) = known.iter().find(|node| node.name == requested.name) else {
        let names: Vec<&str> = cluster.members.iter().map(|member| member.name.as_str()).collect();
        let message =
            format!("no node named {} has been a member; the members are {}", requested.name, names.join(", "));
        return Err(Failure::usage(message).hint(format!(
            "check the name; to replace a node with another host, run `quartermaster cluster remove NODE`, and then \
             `quartermaster cluster prepare {host}`"
        )));
    };

    let flag = if lookup::is_standby(cluster, &old.name) { "--standby " } else { "" };
    let mut commands = format!("`quartermaster cluster prepare {flag}{host}`");
    if cluster.members.iter().any(|member| member.id == old.id) {
        commands = format!("`quartermaster cluster remove {}`, and then {commands}", quoted(&old.name));
    }
    let message = lookup::is_elsewhere(old, host);
    Err(Failure::usage(message).hint(format!("check the host name; to use another host, run {commands}")))
}

/// Waits until the cluster reports `lost` as down, which takes a few seconds after the node stops.
pub(super) async fn wait_until_down(client: &Client, lost: &Member) -> Result<(), Failure> {
    for _ in 0..NOTICE_SECONDS {
        if status::cluster(client).await?.members.iter().all(|one| one.id != lost.id || one.down_since.is_some()) {
            return Ok(());
        }
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
    Err(Failure::refused(format!("{} is up, so it has not lost its disk", lost.name)).hint("stop it first"))
}

#[cfg(test)]
mod tests {
    use quartermaster_client::types::FormerMember;

    use super::*;

    /// Node `n1` is a member with two hosts and unusual ports, and the standby `n2` was removed.
    fn cluster() -> Cluster {
        let member = Member {
            id: 1,
            name: "n1".into(),
            peer: "[fd00::1]:7001".into(),
            api: "https://n1.example:7000".into(),
            ..Member::default()
        };
        let former = FormerMember {
            id: 2,
            name: "n2".into(),
            peer: "n2.example:9001".into(),
            api: "https://n2.example:9000".into(),
            standby: true,
        };
        Cluster { node: 1, members: vec![member], former_members: vec![former], ..Cluster::default() }
    }

    fn addresses(cluster: &Cluster, host: &str, ports: [Option<u16>; 2]) -> String {
        let name = host.split('.').next().unwrap().to_owned();
        let own = TicketMember { id: 1, name, peer: format!("{host}:8090"), api: format!("https://{host}:8089") };
        match resolve(cluster, vec![own], ports[0], ports[1]) {
            Ok(nodes) => format!("{} {}", nodes[0].api, nodes[0].peer),
            Err(failure) => failure.to_string(),
        }
    }

    #[test]
    fn a_replacement_keeps_the_addresses_except_for_the_given_ports() {
        for (host, ports, expected) in [
            ("n1.example", [None, None], "https://n1.example:7000 [fd00::1]:7001"),
            ("n1", [Some(8089), None], "https://n1.example:8089 [fd00::1]:7001"),
            ("n1", [None, Some(8090)], "https://n1.example:7000 [fd00::1]:8090"),
            ("n2.example", [None, None], "https://n2.example:9000 n2.example:9001"),
        ] {
            assert_eq!(addresses(&cluster(), host, ports), expected);
        }
    }

    #[test]
    fn another_name_or_host_is_refused_with_the_commands_that_add_it() {
        for (host, expected) in [
            ("n11.example", "no node named n11 has been a member; the members are n1"),
            (
                "n1.exmaple",
                "run `quartermaster cluster remove n1`, and then `quartermaster cluster prepare n1.exmaple`",
            ),
            ("n2.exmaple", "run `quartermaster cluster prepare --standby n2.exmaple`"),
        ] {
            let error = addresses(&cluster(), host, [None, None]);
            assert!(error.starts_with("error: ") && error.contains(expected), "{error}");
        }
    }

    #[test]
    fn the_name_of_a_member_is_free_only_on_its_own_hosts() {
        for (host, is_free) in [("n1.example", true), ("n1", true), ("n2.dc2.example", true), ("n1.dc2.example", false)]
        {
            let name = host.split('.').next().unwrap().to_owned();
            let node = TicketMember { id: 1, name, peer: format!("{host}:8090"), api: format!("https://{host}:8089") };
            assert_eq!(lookup::check_name_is_free(&cluster(), &node).is_ok(), is_free, "{host}");
        }
    }

    #[test]
    fn a_host_means_the_member_that_has_taken_over_the_address_of_a_former_one() {
        let mut cluster = cluster();
        cluster.members[0].peer = "n2.example:9001".into();
        assert_eq!(addresses(&cluster, "n2.example", [None, None]), "https://n1.example:7000 n2.example:9001");

        // On another port, the member only shares the host with the node that is named after it.
        cluster.members[0].peer = "n2.example:7001".into();
        assert_eq!(addresses(&cluster, "n2.example", [None, None]), "https://n2.example:9000 n2.example:9001");
    }
}
