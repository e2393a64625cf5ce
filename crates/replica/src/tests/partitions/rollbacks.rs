//! Rolls random nodes back to random earlier copies of their disks.
//!
//! Writes may be lost here, so the history is not linearizable. Instead, the nodes' journals are compared directly, and
//! what the nodes report and do must match that comparison.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::rc::Rc;
use std::time::Duration;

use fastrand::Rng;
use futures_util::future::join_all;
use openraft::async_runtime::WatchReceiver as _;
use quartermaster_core::codec::sha256::Hash;
use tokio::time::{Instant, sleep};

use super::plan::Fault::{self, Crash, Cut, Throttle};
use super::run::{Goal, Passed, Wait};
use super::testbed::{POLL_INTERVAL, Testbed};
use crate::apply::verify::verify;
use crate::tests::fixture::{LONG, Node, admin, copy, large_usage, replace_disk};
use crate::{FlushPolicy, Phase};

/// Small enough that the logs are purged, and that returning nodes need snapshots.
const KEEP_LOG_BYTES: u64 = 4 << 10;
/// Nodes with different histories must report that within this time.
const REPORTS_WITHIN: Duration = Duration::from_secs(5);
/// Time to wait for a leader among nodes that may not be a majority.
const ELECTION_TIMEOUT: Duration = Duration::from_secs(6);
/// Timeout of a write that may have no majority.
const WRITE_TIMEOUT: Duration = Duration::from_secs(2);

/// The record number and the digest of a journal's last record.
type End = (u64, Hash);

struct Run {
    testbed: Testbed,
    rng: Rng,
    /// The copies of each node's disk. Like the faults, this is indexed by the node's id minus one.
    copies: Vec<Vec<PathBuf>>,
    /// What each node has been seen to apply since the rollback, by node id and log index.
    applied: BTreeMap<u64, BTreeMap<u64, End>>,
}

/// Runs the scenario for a seed.
pub(super) fn run(seed: u64) -> Result<Passed, String> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
    runtime.block_on(Box::pin(async {
        let mut rng = Rng::with_seed(seed);
        let size = if rng.u8(..4) == 0 { 5 } else { 3 };
        let keep_log_bytes = if rng.bool() { KEEP_LOG_BYTES } else { FlushPolicy::default().keep_log_bytes };
        let testbed = Testbed::start(size, FlushPolicy { keep_log_bytes, ..FlushPolicy::default() }).await;

        let mut run = Run { testbed, rng, copies: vec![Vec::new(); size], applied: BTreeMap::new() };
        let result = run.scenario(keep_log_bytes).await;
        run.testbed.stop().await;

        let timeline = run.testbed.timeline();
        match result {
            Ok(waits) => Ok(Passed { operations: 0, waits, timeline }),
            Err(error) => Err(format!("rollback seed {seed}: {error}{timeline}")),
        }
    }))
}

impl Run {
    async fn scenario(&mut self, keep_log_bytes: u64) -> Result<Vec<Wait>, String> {
        let all: Vec<usize> = (0..self.copies.len()).collect();
        self.copy_disks(&all).await;
        let some = self.subset();
        self.copy_disks(&some).await;

        // A node that misses writes can later form a majority with a node that loses them.
        let lagging = vec![self.rng.usize(..all.len())];
        self.testbed.set_faults(&[if self.rng.bool() { Crash(lagging) } else { Throttle(lagging) }]).await;
        self.write_some(LONG).await;
        self.wait_until("the logs are within their limit", |run| {
            let mut stats = run.alive().into_iter().filter_map(|node| node.replica.stats());
            stats.all(|stats| stats.log_bytes <= 4 * keep_log_bytes)
        })
        .await?;
        if self.alive().len() < self.testbed.running().len() {
            return Err("a node has stopped before any rollback".to_owned());
        }

        let rolled_back = self.roll_back(&all).await;
        self.write_some(ELECTION_TIMEOUT).await;
        self.observe()?;
        self.testbed.set_faults(&[]).await;
        self.wait_until("all nodes start", |run| run.alive().iter().all(|node| node.cluster.phase().borrow().runs()))
            .await?;

        let took = self.wait_until("differences are reported", Run::reports_differences).await?;
        self.settle().await?;
        self.wait_until("differences are still reported", Run::reports_differences).await?;
        self.check_data(&rolled_back).await?;
        Ok(vec![Wait { goal: Goal::ConflictReported, took, limit: REPORTS_WITHIN }])
    }

    fn subset(&mut self) -> Vec<usize> {
        let mut ranks = Vec::new();
        for rank in 0..self.copies.len() {
            if self.rng.bool() {
                ranks.push(rank);
            }
        }
        ranks
    }

    fn node(&self, rank: usize) -> Rc<Node> {
        self.testbed.node(rank as u64 + 1)
    }

    fn alive(&self) -> Vec<Rc<Node>> {
        self.testbed.running().into_iter().filter(|node| failure(node).is_none()).collect()
    }

    /// Stops or kills the nodes. Nodes that are already down stay down.
    async fn stop(&mut self, ranks: &[usize]) {
        if self.rng.bool() {
            join_all(ranks.iter().map(async |&rank| self.node(rank).replica.stop().await)).await;
        }
        let running: Vec<u64> = self.testbed.running().iter().map(|node| node.id).collect();
        let down =
            (0..self.copies.len()).filter(|rank| ranks.contains(rank) || !running.contains(&self.node(*rank).id));
        self.testbed.set_faults(&[Crash(down.collect())]).await;
    }

    async fn copy_disks(&mut self, ranks: &[usize]) {
        self.write_some(LONG).await;
        self.stop(ranks).await;
        for &rank in ranks {
            let path = self.testbed.fixture.path(&format!("copy-{rank}-{}", self.copies[rank].len()));
            copy(&self.node(rank).dir, &path);
            self.copies[rank].push(path);
        }
        self.testbed.set_faults(&[]).await;
    }

    /// Rolls some nodes back and starts them while some of the others are away. Returns their ids.
    async fn roll_back(&mut self, all: &[usize]) -> Vec<u64> {
        let ranks = self.subset();
        // Nodes that keep running remember what the others have acknowledged.
        let others_keep_running = self.rng.bool();
        self.stop(if others_keep_running { &ranks } else { all }).await;
        for &rank in &ranks {
            let chosen = self.rng.choice(&self.copies[rank]).expect("a copy");
            self.testbed.note(&format!("node {} gets {}", rank + 1, chosen.display()));
            replace_disk(&self.node(rank), chosen);
        }

        let (away, present): (Vec<usize>, Vec<usize>) =
            all.iter().partition(|rank| !ranks.contains(rank) && self.rng.u8(..3) > 0);
        let fault: Fault = if others_keep_running { Cut(away, present) } else { Crash(away) };
        self.testbed.set_faults(&[fault]).await;
        ranks.iter().map(|&rank| self.node(rank).id).collect()
    }

    /// Waits until some node serves, and then tries up to seven writes there.
    async fn write_some(&mut self, timeout: Duration) {
        let reports: Vec<_> = (0..self.rng.u8(..8)).map(|_| large_usage(self.rng.u64(..), 2 << 10)).collect();
        let deadline = Instant::now() + timeout;
        let node = loop {
            let mut nodes = self.alive().into_iter();
            if let Some(node) =
                nodes.find(|node| node.cluster.phase().borrow().serves() && node.replica.status().leader.is_some())
            {
                break node;
            }
            if Instant::now() > deadline {
                return;
            }
            sleep(POLL_INTERVAL).await;
        };

        for report in reports {
            if node.replica.submit(&admin(), None, &report, Instant::now() + WRITE_TIMEOUT).await.is_err() {
                return;
            }
        }
    }

    async fn wait_until(&mut self, what: &str, holds: impl Fn(&Run) -> bool) -> Result<Duration, String> {
        let start = Instant::now();
        loop {
            if !self.applied.is_empty() {
                self.observe()?;
            }
            if holds(self) {
                return Ok(start.elapsed());
            }
            if start.elapsed() > LONG {
                return Err(self.timed_out(what));
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    fn timed_out(&self, what: &str) -> String {
        for node in self.testbed.running() {
            let status = node.replica.status();
            let view = (status.term, status.leader, status.rejected, status.problem);
            let index = node.cluster.shared().map(|shared| shared.published.newest().log);
            self.testbed.note(&format!("node {} at {index:?}, record {}: {view:?}", node.id, status.applied_seq));
            if let Some(raft) = node.cluster.shared().ok().and_then(|shared| shared.raft()) {
                self.testbed.note(&raft.metrics().borrow_watched().to_string());
            }
        }
        format!("not within {LONG:?}: {what}")
    }

    /// Records what each node has applied.
    fn observe(&mut self) -> Result<(), String> {
        for id in self.testbed.ids() {
            self.applied.entry(id).or_default();
        }
        for node in self.testbed.running() {
            let Ok(shared) = node.cluster.shared() else { continue };
            let published = shared.published.newest();
            let end = (published.state.heads.seq, published.state.journal_digest());
            let before = self.applied.entry(node.id).or_default().insert(published.index(), end);
            if before.is_some_and(|before| before != end) {
                return Err(format!("node {} has replaced entry {}", node.id, published.index()));
            }
        }
        Ok(())
    }

    /// Returns true if the nodes had different results at the same log index, or have different records.
    fn differ(&self, one: &Node, other: &Node) -> bool {
        self.applied[&one.id].iter().any(|(index, end)| {
            let record = other.cluster.parts().journal.get(end.0).ok().flatten();
            self.applied[&other.id].get(index).is_some_and(|theirs| theirs != end)
                || record.is_some_and(|record| record.digest != end.1)
        })
    }

    fn reports_differences(&self) -> bool {
        let nodes = self.alive();
        let is_known =
            |one: &Node, other: &Node| !self.differ(one, other) || (reports(one, other) && reports(other, one));
        nodes.iter().all(|one| nodes.iter().all(|other| is_known(one, other)))
    }

    /// Waits until all remaining nodes accept writes, unless no majority of them agrees.
    async fn settle(&mut self) -> Result<(), String> {
        let deadline = Instant::now() + LONG;
        while Instant::now() < deadline {
            self.observe()?;
            let nodes = self.alive();
            let agrees = |members: &u32| {
                let group =
                    || nodes.iter().enumerate().filter(|(bit, _)| members >> bit & 1 == 1).map(|(_, node)| node);
                group().all(|one| group().all(|other| !reports(one, other)))
            };
            let largest = (0..1_u32 << nodes.len()).filter(agrees).map(u32::count_ones).max().unwrap_or(0);
            if largest as usize * 2 <= self.copies.len() {
                self.testbed.note("no majority agrees");
                return Ok(());
            }

            let report = large_usage(self.rng.u64(..), 1);
            let write = async |node: &Rc<Node>| {
                node.replica.submit(&admin(), None, &report, Instant::now() + WRITE_TIMEOUT).await.is_ok()
            };
            let decided = nodes.iter().filter(|node| !lacks_witnesses(node, &nodes));
            if !join_all(decided.map(write)).await.contains(&false) {
                return Ok(());
            }
            sleep(POLL_INTERVAL).await;
        }
        Err(self.timed_out("the majority accepts writes, and all other nodes follow it or stop"))
    }

    /// Checks that every node has kept what it applied, and that nodes stopped only for a valid reason.
    async fn check_data(&self, rolled_back: &[u64]) -> Result<(), String> {
        let nodes = self.testbed.running();
        let failures: Vec<Option<String>> = nodes.iter().map(|node| failure(node)).collect();
        join_all(nodes.iter().map(|node| node.replica.stop())).await;

        let mut outvoted = 0;
        for (node, failure) in nodes.iter().zip(failures) {
            let id = node.id;
            let seen = &self.applied[&id];
            for &(seq, digest) in seen.values().take(1).chain(seen.values().next_back()).filter(|end| end.0 > 0) {
                let verified =
                    verify(&node.dir, Some(seq), |_, _| {}).map_err(|error| format!("node {id}: {error}"))?;
                if verified.asked.and_then(|(_, digest)| digest) != Some(digest) {
                    return Err(format!("node {id} no longer has record {seq}"));
                }
            }

            let Some(reason) = failure else { continue };
            let is_justified = if reason.contains("a majority of the voters") {
                self.testbed.note("a node was outvoted");
                outvoted += 1;
                !rolled_back.is_empty() && outvoted * 2 < nodes.len()
            } else {
                self.testbed.note("a node had lost entries");
                rolled_back.contains(&id)
            };
            if !is_justified || !node.dir.join("conflict").exists() {
                return Err(format!("node {id} must not have stopped like this: {reason}"));
            }
        }
        Ok(())
    }
}

/// Returns true if a node is rejected, but a peer cannot confirm the conflict: it has all of the node's records, and has
/// purged the log entries that differ. The node then neither follows nor stops, as docs/operations.md describes.
fn lacks_witnesses(node: &Node, nodes: &[Rc<Node>]) -> bool {
    let Ok(shared) = node.cluster.shared() else { return false };
    let applied = shared.published.newest();

    let cannot_confirm = |peer: &Rc<Node>| {
        let Some(raft) = peer.cluster.shared().ok().and_then(|shared| shared.raft()) else { return false };
        let purged = raft.metrics().borrow_watched().purged;
        let record = peer.cluster.parts().journal.get(applied.state.heads.seq).ok().flatten();
        purged > applied.log && record.is_some_and(|record| record.digest == applied.state.journal_digest())
    };
    nodes.iter().any(|peer| reports(peer, node)) && nodes.iter().any(cannot_confirm)
}

fn failure(node: &Node) -> Option<String> {
    let Phase::Failed(reason) = node.cluster.phase().borrow().clone() else { return None };
    Some(reason)
}

fn reports(node: &Node, other: &Node) -> bool {
    node.replica.status().members.iter().any(|member| member.id == other.id && member.state_differs)
}
