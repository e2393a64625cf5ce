//! `/_nodes`: lists the cluster's members for clients that discover nodes.
//!
//! A path such as `/_nodes/_local,n2/http` has a list that selects nodes, and a list of *metrics*, which is
//! Elasticsearch's word for the sections of a node's description.

use quartermaster_replica::{MemberStatus, Status};

use super::handlers::{build_hash, output_options, render};
use super::json::{Node, list, object};
use super::{VERSION, params};
use crate::error::BadRequest;
use crate::router::Result;
use crate::{Call, wildcard};

/// The node metrics that Elasticsearch knows. If a path has one list, it names either these or nodes. Only `http` and
/// `settings` are implemented.
const METRICS: [&str; 12] = [
    "aggregations",
    "http",
    "indices",
    "ingest",
    "jvm",
    "os",
    "plugins",
    "process",
    "remote_cluster_server",
    "settings",
    "thread_pool",
    "transport",
];
/// Elasticsearch's other APIs under `/_nodes`. They are not implemented, and must not be mistaken for node names.
const ELSEWHERE: [&str; 4] = ["hot_threads", "hotthreads", "stats", "usage"];
/// The roles of every node.
const ROLES: [&str; 2] = ["data", "master"];

/// Returns the members, each with the API address that it was configured to advertise.
pub(super) fn nodes(call: &Call) -> Result {
    let path = call.head.path.get(1..).unwrap_or_default();
    if path.iter().any(|name| ELSEWHERE.contains(&name.as_str())) {
        return Err(BadRequest::UnknownPath.into());
    }

    let options = output_options(call)?;
    let flat = params::flag(&call.head, "flat_settings")?.unwrap_or(false);
    let (selectors, metrics) = lists(path);

    let status = call.cx.replica.status();
    let chosen = status.members.iter().filter(|member| is_chosen(member, &status, selectors));
    let members: Vec<(String, Node)> =
        chosen.map(|member| (member.id.to_string(), describe(call, member, metrics, flat))).collect();

    let count = members.len() as u64;
    let total = object([("total", count.into()), ("successful", count.into()), ("failed", 0.into())]);
    let name = call.view().state.cluster_name.as_str().into();
    let body = object([("_nodes", total), ("cluster_name", name), ("nodes", Node::Object(members))]);
    Ok(render(call, &options, body))
}

/// Describes one member, with the sections that `metrics` names.
fn describe(call: &Call, member: &MemberStatus, metrics: &str, flat: bool) -> Node {
    let address = address(member);
    let host = address.rsplit_once(':').map_or(&*address, |(host, _)| host);
    let mut node: Vec<(&str, Node)> = vec![
        ("name", member.member.name.as_str().into()),
        ("transport_address", address.as_str().into()),
        ("host", host.into()),
        ("ip", host.into()),
        ("version", VERSION.into()),
        ("build_flavor", "default".into()),
        ("build_type", "tar".into()),
        ("build_hash", build_hash().into()),
        ("roles", list(ROLES)),
    ];

    let wants = |metric: &str| words(metrics).any(|word| word == metric || word == "_all");
    if wants("settings") {
        node.push(("settings", settings(&call.view().state.cluster_name, &member.member.name, flat)));
    }
    if wants("http") {
        let http = object([
            ("bound_address", list([address.as_str()])),
            ("publish_address", address.as_str().into()),
            ("max_content_length_in_bytes", (call.cx.limits.license_bytes as u64).into()),
        ]);
        node.push(("http", http));
    }
    object(node)
}

/// Returns the lists of nodes and of metrics in a path, from its second segment on.
fn lists(path: &[String]) -> (&str, &str) {
    match path {
        [] => ("_all", "_all"),
        [metrics] if words(metrics).all(|word| METRICS.contains(&word)) => ("_all", metrics),
        [nodes] => (nodes, "_all"),
        [nodes, .., metrics] => (nodes, metrics),
    }
}

fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(',').map(str::trim).filter(|word| !word.is_empty())
}

/// Returns true if the comma-separated selectors in `nodes` select this member. They apply from left to right: each
/// adds the nodes that it matches, except for `ROLE:false`, which removes the nodes with that role.
fn is_chosen(member: &MemberStatus, status: &Status, nodes: &str) -> bool {
    words(nodes).fold(false, |chosen, word| match (word, word.split_once(':')) {
        ("_all", _) => true,
        ("_local", _) => chosen || member.id == status.node,
        ("_master", _) => chosen || status.leader == Some(member.id),
        (_, Some((role, "true"))) => chosen || ROLES.contains(&role),
        (_, Some((role, "false"))) => chosen && !ROLES.contains(&role),
        _name => chosen || is_named(member, word),
    })
}

/// Returns true if a word, which may contain `*`, is the node's id, name or address.
fn is_named(member: &MemberStatus, word: &str) -> bool {
    let address = address(member);
    let host = address.rsplit_once(':').map_or(&*address, |(host, _)| host);
    let id = member.id.to_string();
    let names = [id.as_str(), member.member.name.as_str(), host, address.as_str()];
    names.iter().any(|name| wildcard::matches(word, name))
}

/// Returns the host and port of a node's URL. Clients need both.
fn address(member: &MemberStatus) -> String {
    let api = member.member.api.as_str();
    let (scheme, address) = api.split_once("://").unwrap_or(("", api));
    let address = address.trim_end_matches('/');
    let has_port = address.rsplit_once(':').is_some_and(|(_, port)| port.bytes().all(|byte| byte.is_ascii_digit()));
    let port = if scheme == "https" { 443 } else { 80 };
    if has_port { address.to_owned() } else { format!("{address}:{port}") }
}

/// Returns the few settings that exist here, in one object or, if `flat`, with dotted names.
fn settings(cluster: &str, node: &str, flat: bool) -> Node {
    if flat {
        return object([("cluster.name", cluster.into()), ("node.name", node.into())]);
    }
    let name = |name: &str| object([("name", name.into())]);
    object([("cluster", name(cluster)), ("node", name(node))])
}

#[cfg(test)]
mod tests {
    use quartermaster_replica::types::Member;

    use super::*;

    fn member(id: u64, api: &str) -> MemberStatus {
        let member = Member { name: format!("n{id}"), peer: String::new(), api: api.to_owned() };
        MemberStatus { id, member, ..MemberStatus::default() }
    }

    #[test]
    fn one_list_in_a_path_is_of_metrics_or_else_of_nodes() {
        let lists = |names: &[&str]| {
            let names: Vec<String> = names.iter().map(|name| (*name).to_owned()).collect();
            let (nodes, metrics) = super::lists(&names);
            format!("{nodes} {metrics}")
        };
        assert_eq!(lists(&[]), "_all _all");
        assert_eq!(lists(&["http,settings"]), "_all http,settings");
        assert_eq!(lists(&["http,n1"]), "http,n1 _all");
        assert_eq!(lists(&["_local", "http"]), "_local http");
        assert_eq!(lists(&["_local", "info", "http"]), "_local http");
    }

    #[test]
    fn nodes_are_chosen_by_name_place_and_role() {
        let status = Status { node: 1, leader: Some(2), ..Status::default() };
        let members = [member(1, "http://10.0.0.1:8089"), member(2, "http://10.0.0.2:8089"), member(3, "http://c:1")];
        let chosen = |nodes: &str| -> String {
            members
                .iter()
                .filter(|member| is_chosen(member, &status, nodes))
                .map(|member| member.id.to_string())
                .collect()
        };
        for (nodes, wanted) in [
            ("_all", "123"),
            ("_local", "1"),
            ("_master,n3", "23"),
            ("n*", "123"),
            ("10.0.0.*", "12"),
            ("10.0.0.1:8089", "1"),
            ("2", "2"),
            ("data:true", "123"),
            ("ingest:true", ""),
            ("_all,ingest:false", "123"),
            ("_all,master:false", ""),
            ("nobody", ""),
            (",", ""),
        ] {
            assert_eq!(chosen(nodes), wanted, "{nodes}");
        }
    }

    #[test]
    fn an_address_has_a_port() {
        for (api, wanted) in [
            ("https://n1.example:8089/", "n1.example:8089"),
            ("https://n1.example", "n1.example:443"),
            ("http://[::1]:80", "[::1]:80"),
            ("http://[fd00::1]", "[fd00::1]:80"),
        ] {
            assert_eq!(address(&member(1, api)), wanted);
        }
    }
}
