//! Stops this node if it is shown a [`RescueNotice`], which says that another cluster was rescued from its own.
//!
//! Otherwise a site whose power returns would grant the same seats as the cluster that has replaced it. The node learns
//! of the rescue when it dials the rescued node (see `peers::rescue_notices`). It dials every member before it votes
//! or serves, and then once a second.
//!
//! A cluster that has been working all along does not stop, because it was only cut off from the rescued node, and its
//! clients depend on it. Both clusters then report the problem, and the operator chooses one.

pub(crate) mod files;
mod majority_time;

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
pub(crate) use majority_time::MajorityTime;
use parking_lot::Mutex;
use quartermaster_system::identity::RescueNotice;
use tokio::time::{Instant, sleep};

use crate::host;
use crate::node::shared::Shared;
use crate::node::start::StartError;
use crate::store::Ballast;
use crate::types::{NodeReport, Phase, TwoClusters};

/// A cluster keeps serving if one of its voters has been in a working majority for this long.
const MIN_MAJORITY_TIME: Duration = Duration::from_mins(10);
/// Time for which a voter that does not respond is asked again, before this node stops without its response.
const ASK_TIMEOUT: Duration = Duration::from_secs(3);
/// Pause between two attempts to ask a voter.
const RETRY_DELAY: Duration = Duration::from_millis(100);

/// What this node needs to decide whether it obeys the notice of a rescue, and the result.
pub(crate) struct RescueNoticeCheck {
    /// See [`Options::trusted_cas`](crate::Options::trusted_cas).
    trusted_cas: Arc<Mutex<String>>,
    pub majority_time: MajorityTime,
    /// The rescued cluster beside which this node keeps running.
    new_cluster: Mutex<Option<String>>,
}

impl RescueNoticeCheck {
    pub(crate) fn new(trusted_cas: Arc<Mutex<String>>) -> RescueNoticeCheck {
        RescueNoticeCheck { trusted_cas, majority_time: MajorityTime::default(), new_cluster: Mutex::default() }
    }
}

/// Acts on the notices that peers have shown to this node.
pub(crate) async fn check(shared: &Shared) {
    let notice = binding_notice(shared).await;
    if let Some(notice) = &notice
        && !has_lasting_majority(shared).await
    {
        return stop(shared, notice);
    }

    let new_cluster = notice.map(|notice| notice.new_cluster);
    let previous = std::mem::replace(&mut *shared.rescue_notice.new_cluster.lock(), new_cluster.clone());
    if new_cluster != previous
        && let Some(new_cluster) = new_cluster
    {
        tracing::error!(
            "cluster {new_cluster} was rescued from this one, and both are running; see `quartermaster status`"
        );
    }
}

/// Returns a notice that the CA has signed for this cluster, and that the operator has not overridden.
async fn binding_notice(shared: &Shared) -> Option<RescueNotice> {
    let mut notices = shared.peers.rescue_notices().received();
    notices.retain(|notice| {
        notice.old_cluster == shared.peers.local().cluster
            && notice.verify(&shared.rescue_notice.trusted_cas.lock()).is_ok()
    });
    if notices.is_empty() {
        return None;
    }

    // The file is read every time, because an override also applies to a running node.
    let dir = shared.storage.dirs.root.clone();
    let ignored = host::file_io(move || files::ignored(&dir)).await.unwrap_or_else(|error| {
        tracing::error!(%error, "cannot read the rescues that this node ignores");
        Vec::new()
    });
    notices.into_iter().find(|notice| !ignored.contains(&notice.new_cluster))
}

/// Returns true if this node or any voter has been in a working majority for long enough.
async fn has_lasting_majority(shared: &Shared) -> bool {
    let is_lasting = |time: Option<Duration>| time >= Some(MIN_MAJORITY_TIME);
    if is_lasting(shared.rescue_notice.majority_time.get()) {
        return true;
    }

    let deadline = Instant::now() + ASK_TIMEOUT;
    let reports = join_all(other_voters(shared).into_iter().map(|voter| ask(shared, voter, deadline))).await;
    reports.into_iter().flatten().any(|report| is_lasting(report.majority_time))
}

/// Returns a fresh report of `voter`. One attempt is not enough, because it fails at once during a connection's backoff.
async fn ask(shared: &Shared, voter: u64, deadline: Instant) -> Option<NodeReport> {
    while Instant::now() < deadline {
        if let Some(report) = shared.peers.report(voter, deadline).await {
            return Some(report);
        }
        sleep(RETRY_DELAY).await;
    }
    None
}

fn other_voters(shared: &Shared) -> Vec<u64> {
    shared.published.newest().membership.voter_ids().filter(|&voter| voter != shared.node).collect()
}

/// Records that a majority has just confirmed this node's leader.
///
/// The node continues from the longest time of any voter. Otherwise a rolling restart would end a cluster's protection,
/// although it never stopped working.
pub(crate) fn note_majority(shared: &Shared) {
    let times = other_voters(shared).into_iter().filter_map(|voter| shared.peer_reports.current(voter).majority_time);
    shared.rescue_notice.majority_time.extend(times.max().unwrap_or_default());
}

/// Returns both clusters if this node runs beside one that was rescued from its own, or the other way around.
pub(crate) fn two_clusters(shared: &Shared) -> Option<TwoClusters> {
    let own = || shared.peers.local().cluster.clone();
    if let Some(new_cluster) = shared.rescue_notice.new_cluster.lock().clone() {
        return Some(TwoClusters { old_cluster: own(), new_cluster });
    }
    let old_cluster = shared.peers.rescue_notices().running_old_cluster()?;
    Some(TwoClusters { old_cluster, new_cluster: own() })
}

/// Stores the notice and stops the node. This blocks the replica's thread, so that the node casts no vote in between.
fn stop(shared: &Shared, notice: &RescueNotice) {
    if matches!(*shared.phase.borrow(), Phase::Failed(_)) {
        return;
    }

    // Without the file, a restarted node would serve again whenever it cannot reach the rescued one.
    let dir = &shared.storage.dirs.root;
    if let Err(error) = Ballast::of(dir).lend(|| files::save_obeyed(dir, notice)) {
        tracing::error!(%error, "cannot store the rescue notice");
    }
    shared.fail(&reason(dir, notice));
}

/// Returns an error if a node of `cluster` has stopped in this data directory, and the operator has not overridden that.
pub(crate) fn check_at_start(dir: &Path, cluster: &str) -> Result<(), StartError> {
    match files::obeyed_rescue_notice(dir, cluster).map_err(StartError::other)? {
        Some(notice) => Err(StartError::Other(reason(dir, &notice))),
        None => Ok(()),
    }
}

fn reason(dir: &Path, notice: &RescueNotice) -> String {
    let RescueNotice { old_cluster, new_cluster, .. } = notice;
    let dir = dir.display();
    format!(
        "cluster {old_cluster} was given up, and cluster {new_cluster} has replaced it, so this node no longer serves. \
         Its data is intact. To add this machine to the new cluster, follow \"The way back\" in \
         docs/operate/site-loss.md. If the new cluster was a mistake, stop it, and run `quartermaster cluster \
         ignore-rescue {new_cluster} --data-dir {dir}` on each old node"
    )
}
