//! Chooses the host names for a new API certificate, so that it keeps those of the certificate that it replaces.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::path::Path;

use quartermaster_client::host_of;
use quartermaster_client::types::Member;
use quartermaster_server::setup::{IssuedHosts, NodeRef, with_loopback};
use quartermaster_system::identity::ClusterCa;

use crate::{Failure, print};

/// Returns the `required` names, loopback, and the `earlier` names that are not `removed`.
pub(super) fn choose(required: Vec<String>, earlier: Vec<String>, removed: &[String]) -> Result<Vec<String>, Failure> {
    let removed: BTreeSet<String> = removed.iter().map(|host| canonical(host)).collect();
    let is_removed = |host: &String| removed.contains(&canonical(host));

    let mut hosts = with_loopback(required);
    if let Some(host) = hosts.iter().find(|host| is_removed(host)) {
        return Err(Failure::usage(format!("cannot remove {host} from the certificate"))
            .hint("a certificate always has the node's own host, the loopback names and every --host"));
    }

    hosts.extend(earlier.into_iter().filter(|host| !is_removed(host)));
    // This second call removes duplicates.
    Ok(with_loopback(hosts))
}

fn canonical(host: &str) -> String {
    host.parse::<IpAddr>().map_or_else(|_not_an_address| host.to_ascii_lowercase(), |address| address.to_string())
}

/// Guesses the names for a node whose previous certificate is unknown. `served` has the names in the certificate that
/// each running node presents, by node id. The result is those that all have in common, such as a load balancer's,
/// without loopback and the members' own hosts.
pub(super) fn shared(served: &BTreeMap<u64, Vec<String>>, members: &[Member]) -> Vec<String> {
    let member_hosts = with_loopback(members.iter().filter_map(|member| host_of(&member.api).ok()).collect());
    let mut hosts = served.values().next().cloned().unwrap_or_default();
    hosts.retain(|host| !member_hosts.contains(host) && served.values().all(|other| other.contains(host)));
    hosts
}

/// Warns that the new certificate may lack names that the node had before.
pub(super) fn warn_of_unknown(node: &str) {
    print::say(&format!(
        "warning: the host names in the previous certificate of node {node} are unknown; check that the new one has \
         every name that clients use, and add missing ones with --host"
    ));
}

/// Records the names of a new certificate. A failure is only a warning, because the directory may be read-only.
pub(super) fn record(operator_dir: &Path, authority: &ClusterCa, node: NodeRef<'_>, hosts: &[String]) {
    if let Err(error) = IssuedHosts::record(operator_dir, authority, node, hosts) {
        print::say(&format!(
            "warning: the host names and the lifetime were not recorded for the next renewal: {error}"
        ));
    }
}
