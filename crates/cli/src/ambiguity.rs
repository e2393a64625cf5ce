//! Keeps a script from guessing its cluster. The current context changes with every sign-in, so a command without a
//! terminal must name its cluster if the saved logins lead to several.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::future::join_all;
use futures_util::stream::FuturesUnordered;

use crate::contexts::{CONTEXT_VARIABLE, Contexts, SavedLogin};
use crate::{Failure, runtime};

/// How long the addresses of a login may take to name their cluster.
const MAX_PROBE_TIME: Duration = Duration::from_secs(3);

/// The current login, and the others that may belong to another cluster.
#[derive(Debug, Clone)]
pub(super) struct Rivals {
    /// The current login comes first.
    logins: Vec<(String, SavedLogin)>,
    /// The names of the logins if they are for several clusters. All clients of a command share this result.
    conflict: Arc<OnceLock<Option<String>>>,
}

impl Rivals {
    /// Returns `None` if the saved ids already show that there is a single cluster. Plain HTTP only reaches a node on this
    /// machine, so an earlier demo is no rival.
    pub(super) fn of(contexts: &Contexts) -> Option<Rivals> {
        let (name, current) = contexts.by_name.get_key_value(contexts.current.as_ref()?)?;
        let others = contexts.by_name.iter().filter(|(other, login)| {
            let is_same = login.cluster_id().is_some() && login.cluster_id() == current.cluster_id();
            *other != name && !is_same && login.is_signed_in() && login.addr.iter().any(|url| url.starts_with("https:"))
        });

        let all = std::iter::once((name, current)).chain(others);
        let logins: Vec<_> = all.map(|(name, login)| (name.clone(), login.clone())).collect();
        (logins.len() > 1).then(|| Rivals { logins, conflict: Arc::default() })
    }

    /// Fails unless all logins lead to the same cluster.
    pub(super) fn check(&self) -> Result<(), Failure> {
        let Some(names) = self.conflict.get_or_init(|| self.find_conflict()) else { return Ok(()) };
        let message = format!("without a terminal, the command must name one of the saved logins: {names}");
        Err(Failure::usage(message).hint(format!("add --context NAME, or set {CONTEXT_VARIABLE}")))
    }

    fn find_conflict(&self) -> Option<String> {
        // The caller may be on a runtime already, which cannot be blocked on from within.
        let ask = || Some(runtime().ok()?.block_on(join_all(self.logins.iter().map(|(_, login)| cluster_id(login)))));
        let ids = std::thread::scope(|scope| scope.spawn(ask).join().ok().flatten()).unwrap_or_default();

        let is_single = ids.first().is_some_and(|current| current.is_some() && ids.iter().all(|id| id == current));
        (!is_single).then(|| Vec::from_iter(self.logins.iter().map(|(name, _)| name.as_str())).join(", "))
    }
}

/// Asks a login's addresses for their cluster, which a restore may have changed. If none responds, the saved id counts.
async fn cluster_id(login: &SavedLogin) -> Option<String> {
    let ask = async {
        let client = login.client(MAX_PROBE_TIME).ok()?;
        let probes: FuturesUnordered<_> = login.addr.iter().map(|node| client.cluster_id_at(node)).collect();
        probes.filter_map(std::future::ready).next().await
    };
    let answer = tokio::time::timeout(MAX_PROBE_TIME, ask).await.ok().flatten();
    answer.or_else(|| login.cluster_id().map(str::to_owned))
}
