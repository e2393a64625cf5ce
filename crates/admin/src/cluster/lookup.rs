//! Finds the node that an argument of `cluster prepare` means. A node keeps its name when it moves, so the node on
//! `lic3.example` may be named `n3`.

use quartermaster_client::types::{Cluster, FormerMember, Member};
use quartermaster_client::{host_of, port_of};
use quartermaster_system::identity::TicketMember;

use crate::Failure;

/// Returns the node that has the argument as its name, or as the host of one of its addresses. `requested` is the new
/// node that the argument would describe. If several `nodes` have the same peer address, the first one owns it.
pub(super) fn by_name_or_host<'a>(
    nodes: &'a [TicketMember],
    requested: &TicketMember,
) -> Result<Option<&'a TicketMember>, Failure> {
    let argument = peer_host(&requested.peer);
    let is_argument = |text: &str| text.eq_ignore_ascii_case(argument);
    if let Some(node) = nodes.iter().find(|node| is_argument(&node.name)) {
        return Ok(Some(node));
    }

    let mut on_host: Vec<&TicketMember> = Vec::new();
    for node in nodes {
        let has_host = is_argument(peer_host(&node.peer)) || host_of(&node.api).is_ok_and(|host| is_argument(&host));
        if has_host && on_host.iter().all(|owner| owner.peer != node.peer) {
            on_host.push(node);
        }
    }

    if let Some(node) = on_host.iter().copied().find(|node| node.name == requested.name) {
        return Ok(Some(node));
    }
    if on_host.len() > 1 {
        let names: Vec<&str> = on_host.iter().map(|node| node.name.as_str()).collect();
        return Err(Failure::usage(format!("several nodes are on {argument}: {}", names.join(", ")))
            .hint("give the node's name instead of its host"));
    }
    Ok(on_host.pop())
}

/// Fails if a member on another host has the name of the requested node. Its file would be overwritten, and the new
/// machine would get its identity.
pub(super) fn check_name_is_free(cluster: &Cluster, requested: &TicketMember) -> Result<(), Failure> {
    let Some(member) = members(cluster).find(|member| member.name == requested.name) else { return Ok(()) };
    if by_name_or_host(std::slice::from_ref(&member), requested)?.is_some() {
        return Ok(());
    }

    Err(Failure::usage(is_elsewhere(&member, peer_host(&requested.peer))).hint(
        "a node is named after the first part of its host name, so give a new node another one; to renew the member \
         for a move, pass its current host, and the new one with --host",
    ))
}

/// Says that a node is not on the host that the operator has named.
pub(super) fn is_elsewhere(node: &TicketMember, host: &str) -> String {
    format!("node {} is not on {host}: its addresses are {} and {}", node.name, node.api, node.peer)
}

/// Returns true if the member or former member with this name is marked as a standby.
pub(super) fn is_standby(cluster: &Cluster, name: &str) -> bool {
    cluster.members.iter().any(|member| member.name == name && member.standby)
        || cluster.former_members.iter().any(|former| former.name == name && former.standby)
}

pub(super) fn members(cluster: &Cluster) -> impl Iterator<Item = TicketMember> {
    cluster.members.iter().cloned().map(|Member { id, name, peer, api, .. }| TicketMember { id, name, peer, api })
}

pub(super) fn former_members(cluster: &Cluster) -> impl Iterator<Item = TicketMember> {
    let former = cluster.former_members.iter().cloned();
    former.map(|FormerMember { id, name, peer, api, .. }| TicketMember { id, name, peer, api })
}

/// Returns the node with the given ports instead of its own.
pub(super) fn with_ports(
    mut node: TicketMember,
    api_port: Option<u16>,
    peer_port: Option<u16>,
) -> Result<TicketMember, Failure> {
    if let Some(port) = api_port.filter(|port| port_of(&node.api) != Ok(*port)) {
        node.api = format!("https://{}", with_port(&host_of(&node.api)?, port));
    }
    if let Some(port) = peer_port {
        node.peer = with_port(peer_host(&node.peer), port);
    }
    Ok(node)
}

pub(super) fn peer_host(peer: &str) -> &str {
    peer.rsplit_once(':').map_or(peer, |(host, _)| host).trim_matches(['[', ']'])
}

fn with_port(host: &str, port: u16) -> String {
    if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
}
