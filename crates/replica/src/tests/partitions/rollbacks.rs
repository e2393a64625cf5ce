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

use super::machine::Ending;
use super::plan::Fault::{self, Crash, Cut, Throttle};
use super::testbed::{POLL_INTERVAL, Setup, Testbed};
use super::tolerance;
use crate::apply::verify::verify;
use crate::host::Outcome;
use crate::tests::fixture::{LONG, Node, admin, large_usage};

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

struct Run<'a> {
    testbed: &'a Testbed,
    rng: Rng,
    /// The copies of each node's disk. Like the faults, this is indexed by the node's id minus one.
    copies: Vec<Vec<PathBuf>>,
    /// What each node has been seen to apply since the rollback, by node id and log index.
    applied: BTreeMap<u64, BTreeMap<u64, End>>,
    /// The nodes that kept running and stayed reachable during the rollback. What they have applied must not be lost.
    witnesses: Vec<u64>,
}

pub(super) fn simulate(seed: u64) -> Outcome {
    let mut rng = Rng::with_seed(seed);
    let voters = if rng.u8(..4) == 0 { 5 } else { 3 };
    let setup = Setup { seed, keep_log_bytes: rng.bool().then_some(KEEP_LOG_BYTES), ..Setup::voters(voters) };
    setup.simulate(async move |testbed: &Testbed| {
        let mut run =
            Run { testbed, rng, copies: vec![Vec::new(); voters], applied: BTreeMap::new(), witnesses: Vec::new() };
        Box::pin(run.scenario()).await.unwrap_or_else(|error| panic!("{error}"));
    })
}

impl Run<'_> {
    async fn scenario(&mut self) -> Result<(), String> {
        let all: Vec<usize> = (0..self.copies.len()).collect();
        self.write_some(LONG).await;
        self.testbed.stop(&self.testbed.ids()).await;
        self.copy_disks(&all);

        // The later copies are either from stopped nodes or from running ones.
        self.write_some(LONG).await;
        let some = self.subset();
        if self.rng.bool() {
            self.stop(&some).await;
        }
        self.copy_disks(&some);

        // A node that misses writes can later form a majority with a node that loses them.
        let lagging = vec![self.rng.usize(..all.len())];
        self.testbed.set_faults(&[if self.rng.bool() { Crash(lagging) } else { Throttle(lagging) }]);
        self.write_some(LONG).await;
        self.wait_until("the logs are within their limit", |run| {
            let mut stats = run.alive().into_iter().filter_map(|node| node.replica.stats());
            stats.all(|stats| stats.log_bytes <= 4 * run.testbed.flush_policy.keep_log_bytes)
        })
        .await?;

        let rolled_back = self.roll_back(&all).await;
        self.write_some(ELECTION_TIMEOUT).await;
        self.observe()?;
        self.testbed.set_faults(&[]);
        self.wait_until("all nodes start", |run| run.alive().iter().all(|node| node.cluster.phase().borrow().runs()))
            .await?;

        let took = self.wait_until("differences are reported", Self::reports_differences).await?;
        assert!(took <= REPORTS_WITHIN, "differences were reported only after {took:?}");
        self.settle().await?;
        self.wait_until("differences are still reported", Self::reports_differences).await?;
        tolerance::check(self.testbed).await;
        self.check_data(&rolled_back).await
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
        self.testbed.running().into_iter().filter(|node| node.failure().is_none()).collect()
    }

    /// Stops or kills the nodes, or cuts their power.
    async fn stop(&mut self, ranks: &[usize]) {
        let ids: Vec<u64> = ranks.iter().map(|&rank| self.node(rank).id).collect();
        if self.rng.bool() {
            return self.testbed.stop(&ids).await;
        }
        for id in ids {
            self.testbed.end(id, if self.rng.bool() { Ending::Kill } else { Ending::PowerCut });
        }
    }

    /// Copies the disks of these nodes, and starts all nodes that are down.
    fn copy_disks(&mut self, ranks: &[usize]) {
        for &rank in ranks {
            let copy = self.testbed.copy_disk(self.node(rank).id);
            self.copies[rank].push(copy);
        }
        self.testbed.set_faults(&[]);
    }

    /// Rolls some nodes back and starts them while some of the others are away. Returns their ids.
    async fn roll_back(&mut self, all: &[usize]) -> Vec<u64> {
        let ranks = self.subset();
        // Nodes that keep running remember what the others have acknowledged.
        let others_keep_running = self.rng.bool();
        self.stop(if others_keep_running { &ranks } else { all }).await;
        for &rank in &ranks {
            let id = self.node(rank).id;
            let chosen = self.rng.usize(..self.copies[rank].len());
            self.testbed.note(&format!("node {id} is rolled back to its copy {chosen}"));
            self.testbed.roll_back(id, &self.copies[rank][chosen]);
        }

        let (away, present): (Vec<usize>, Vec<usize>) =
            all.iter().partition(|rank| !ranks.contains(rank) && self.rng.u8(..3) > 0);
        if away.is_empty() {
            let running = self.alive().into_iter().filter(|node| node.cluster.phase().borrow().runs());
            self.witnesses = running.map(|node| node.id).collect();
        }
        let fault: Fault = if others_keep_running { Cut(away, present) } else { Crash(away) };
        self.testbed.set_faults(&[fault]);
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

    async fn wait_until(&mut self, what: &str, holds: impl Fn(&Self) -> bool) -> Result<Duration, String> {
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
            let record = other.cluster.parts().storage.journal.get(end.0).ok().flatten();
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
            if !join_all(nodes.iter().map(write)).await.contains(&false) {
                return Ok(());
            }
            sleep(POLL_INTERVAL).await;
        }
        Err(self.timed_out("the majority accepts writes, and all other nodes follow it or stop"))
    }

    /// Checks that every node has kept what it applied, and that nodes stopped only for a valid reason.
    async fn check_data(&self, rolled_back: &[u64]) -> Result<(), String> {
        let nodes = self.testbed.running();
        let failures: Vec<Option<String>> = nodes.iter().map(|node| node.failure()).collect();
        self.testbed.stop(&self.testbed.ids()).await;

        let mut outvoted = 0;
        for (node, failure) in nodes.iter().zip(failures) {
            let id = node.id;
            let disk = self.testbed.machine(id).disk;
            let seen = &self.applied[&id];
            for &(seq, digest) in seen.values().take(1).chain(seen.values().next_back()).filter(|end| end.0 > 0) {
                let verified = verify(&disk, Some(seq), |_, _| {}).map_err(|error| format!("node {id}: {error}"))?;
                if verified.asked.and_then(|(_, digest)| digest) != Some(digest) {
                    return Err(format!("node {id} no longer has record {seq}"));
                }
            }

            let Some(reason) = failure else { continue };
            let is_justified = if reason.contains("a majority of the voters") {
                self.testbed.note("a node was outvoted");
                outvoted += 1;
                !rolled_back.is_empty() && !self.witnesses.contains(&id) && outvoted * 2 < self.copies.len()
            } else {
                self.testbed.note("a node had lost entries");
                rolled_back.contains(&id)
            };
            if !is_justified || !disk.join("conflict").exists() {
                return Err(format!("node {id} must not have stopped like this: {reason}"));
            }
        }
        Ok(())
    }
}

fn reports(node: &Node, other: &Node) -> bool {
    node.replica.status().members.iter().any(|member| member.id == other.id && member.state_differs)
}
