//! Chooses the context in which `login` saves a login, if the user has named none.
//!
//! A restored copy has the name and the CA of its original, and differs only in its cluster id. It takes over the
//! original's context if the original is gone, as after a real restore, but not while the original still responds.

use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use quartermaster_client::Client;
use quartermaster_client::types::Cluster;

use crate::Context;
use crate::contexts::{Contexts, SavedLogin};

/// What is needed to name a new login's context. It is gathered first, so that no request is sent while the contexts
/// file is locked.
pub(super) struct Naming {
    /// The cluster's name, if the user may see it.
    cluster_name: Option<String>,
    /// The contexts that the login would replace, if they did not lead to another running cluster.
    pub(super) kept: Vec<KeptContext>,
}

pub(super) struct KeptContext {
    pub(super) name: String,
    /// The address at which the other cluster has responded.
    pub(super) node: String,
}

impl Naming {
    /// Checks each context that the login would replace, until it finds one that it may replace or a name that is free.
    pub(super) async fn new(context: &Context, login: &SavedLogin, cluster: Option<&Cluster>) -> Naming {
        let mut naming = Naming { cluster_name: cluster.map(|cluster| cluster.name.clone()), kept: Vec::new() };
        if context.client.context_name().is_some() {
            return naming;
        }

        // An unreadable file is reported when the login is stored.
        let contexts = Contexts::read().unwrap_or_default();
        while let Some((name, old)) = contexts.by_name.get_key_value(&naming.choose(&contexts, login))
            && let Some(new_id) = login.cluster_id()
            && let Some(node) = find_other_cluster(old, new_id, context.client.timeout()).await
        {
            naming.kept.push(KeptContext { name: name.clone(), node });
        }
        naming
    }

    /// Returns the name of the context that has the login's addresses. Otherwise the context is named after the
    /// cluster, with `@HOST` appended if another cluster has taken that name.
    pub(super) fn choose(&self, contexts: &Contexts, login: &SavedLogin) -> String {
        let is_kept = |name: &str| self.kept.iter().any(|kept| kept.name == name);
        if let Some(name) = contexts.name_for(&login.addr)
            && contexts.by_name[name].was_given_all(&login.addr)
            && !is_kept(name)
        {
            return name.clone();
        }

        let host = login.addr[0].rsplit('/').next().unwrap_or_default();
        let cluster_name = self.cluster_name.as_deref().unwrap_or(host);
        let has_same_ca = |other: &SavedLogin| login.ca.is_some() && other.ca == login.ca;
        if contexts.by_name.get(cluster_name).is_none_or(has_same_ca) && !is_kept(cluster_name) {
            return cluster_name.to_owned();
        }

        let mut name = format!("{cluster_name}@{host}");
        let mut number = 1;
        while is_kept(&name) {
            number += 1;
            name = format!("{cluster_name}@{host}-{number}");
        }
        name
    }
}

/// Returns the id of the new login's cluster. It needs a request only if the user may not see the cluster, and no
/// members were discovered.
pub(super) async fn cluster_id(client: &Client, login: &SavedLogin, cluster: Option<&Cluster>) -> Option<String> {
    if let Some(cluster) = cluster {
        return Some(cluster.cluster_id.clone());
    }
    if let Some(members) = &login.members {
        return Some(members.cluster_id.clone());
    }

    for node in &login.addr {
        if let Some(id) = client.cluster_id_at(node).await {
            return Some(id);
        }
    }
    None
}

/// Returns an address at which the `old` context reaches a cluster other than `new_id`.
async fn find_other_cluster(old: &SavedLogin, new_id: &str, timeout: Duration) -> Option<String> {
    let old_id = old.members.as_ref().map(|members| members.cluster_id.as_str());
    if old_id == Some(new_id) {
        return None;
    }

    let client = &old.client(timeout).ok()?;
    let nodes = [client.nodes(), client.discovered_nodes()].concat();
    let mut probes: FuturesUnordered<_> =
        nodes.iter().map(|node| async move { (node, client.cluster_id_at(node).await) }).collect();
    while let Some((node, id)) = probes.next().await {
        let Some(id) = id else { continue };
        // A context only uses a discovered member while that has the saved id.
        let is_used = old.addr.contains(node) || old_id == Some(id.as_str());
        if is_used && id != new_id {
            return Some(node.clone());
        }
    }
    None
}
