//! Runs a plan: imposes each step's faults on a cluster under load, heals it, and checks what clients saw.
//!
//! Every expected event has a timeout of [`LONG`]. The actual time is only recorded, for the campaign to evaluate.

use std::cell::RefCell;
use std::pin::pin;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::future::{join_all, try_join_all};
use futures_util::stream::FuturesUnordered;
use tokio::time::{Instant, sleep, sleep_until, timeout, timeout_at};

use super::clients::{Clients, Mode};
use super::plan::{Conditions, Load, Plan, Step};
use super::testbed::{POLL_INTERVAL, Testbed};
use super::{history, invariants, lost_disk};
use crate::store::slow_disk::HANGS;
use crate::tests::fixture::{LONG, Node, admin, long_deadline, usage};
use crate::{FlushPolicy, Phase, ignore};

/// How long a write waits for its answer: the default of `request_timeout_ms`.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// Within this time, what a node says agrees with what a write at it gets.
const AGREES_WITHIN: Duration = Duration::from_secs(5);
/// Within this time, a connected majority serves, if its links and disks are fast.
const SERVES_WITHIN: Duration = Duration::from_secs(4);
/// If they are slow, it gets the time of so many round trips and syncs more: for elections, and for the writes.
const SLOW_ROUNDS: u32 = 16;
/// Extra time allowed for detecting a hung disk.
const HANG_NOTICED: Duration = Duration::from_secs(2);
/// Extra time allowed for sending and installing a snapshot.
const SNAPSHOT_TIME: Duration = Duration::from_secs(5);
/// The time between two drops of connections: enough to connect and send requests again.
const BETWEEN_DROPS: Duration = Duration::from_millis(350);
/// The quiet spell after healing: longer than a leader's lease.
const QUIET_SPELL: Duration = Duration::from_millis(1_500);

/// What a run waits for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Goal {
    /// A majority takes writes, with fast links and disks.
    Majority,
    /// The same with slow or hanging ones.
    SlowMajority,
    /// A node's status agrees with what a write gets.
    Agreement,
    /// All nodes take writes after healing.
    Recovery,
    /// Nodes with different histories report that.
    ConflictReported,
}

/// How long it took to reach a goal, and how long it should take on an idle machine.
#[derive(Debug, Clone)]
pub(super) struct Wait {
    pub goal: Goal,
    pub took: Duration,
    pub limit: Duration,
}

impl Wait {
    fn is_late(&self) -> bool {
        self.took > self.limit
    }
}

/// What a run that passed has measured.
pub(super) struct Passed {
    pub operations: usize,
    pub waits: Vec<Wait>,
    pub timeline: String,
}

impl Passed {
    pub(super) fn is_late(&self) -> bool {
        self.waits.iter().any(Wait::is_late)
    }
}

/// Runs the plan on a runtime of its own. An error says what went wrong, with the seed and the faults.
pub(super) fn run(plan: &Plan) -> Result<Passed, String> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
    runtime.block_on(Box::pin(run_on_testbed(plan))).map_err(|error| format!("{plan}\n{error}"))
}

async fn run_on_testbed(plan: &Plan) -> Result<Passed, String> {
    let testbed = Testbed::start(plan.nodes, FlushPolicy::default()).await;
    let catch_up = if plan.purges { SNAPSHOT_TIME } else { Duration::ZERO };
    let run = Run { testbed: &testbed, clients: Clients::new(&testbed), waits: RefCell::default(), catch_up };
    let ended = tokio::select! {
        ended = run.all(plan) => ended,
        broken = invariants::watch(&testbed) => Err(broken),
    };
    let ended = ended.map_err(|error| format!("{error}{}", testbed.timeline()));
    let stopped = within("the nodes stop", testbed.stop()).await;
    ended.and(stopped)?;
    invariants::check_released(&testbed)?;
    let calls = run.clients.calls.take();
    let operations = calls.len();
    history::check(calls)?;
    Ok(Passed { operations, waits: run.waits.take(), timeline: format!("{plan}{}", testbed.timeline()) })
}

async fn within<T>(what: &str, work: impl Future<Output = T>) -> Result<T, String> {
    timeout(LONG, work).await.map_err(|_elapsed| format!("not within {LONG:?}: {what}"))
}

struct Run<'a> {
    testbed: &'a Testbed,
    clients: Clients<'a>,
    waits: RefCell<Vec<Wait>>,
    /// The time that a node gets to catch up.
    catch_up: Duration,
}

impl Run<'_> {
    async fn all(&self, plan: &Plan) -> Result<(), String> {
        self.clients.prepare().await?;
        let mut clients = pin!(self.clients.run(plan.seed));
        let faults = async {
            for (number, step) in (1..).zip(&plan.steps) {
                self.step(number, step).await?;
                if plan.purges {
                    self.testbed.purge().await;
                }
            }
            self.testbed.note("healing");
            self.clients.mode.set(Mode::Work);
            let healed = Conditions::default().with_emptied(self.testbed.emptied(), &self.testbed.ids());
            self.testbed.impose(&healed).await?;
            self.replace().await?;
            self.recover("all nodes take writes after healing").await
        };
        tokio::select! {
            done = faults => done?,
            ended = &mut clients => return ended,
        }
        self.clients.mode.set(Mode::Stop);
        within("all clients get their answers", clients).await??;
        sleep(QUIET_SPELL).await;
        self.recover("all nodes take writes after a quiet spell").await?;
        let read = async |node| {
            while !self.clients.read(node, long_deadline()).await {
                sleep(POLL_INTERVAL).await;
            }
        };
        within("all nodes answer a read", join_all(self.testbed.ids().into_iter().map(read))).await?;
        within("all nodes apply the last record", invariants::check_digests(self.testbed)).await??;
        let idle = async {
            while !invariants::held(self.testbed).is_empty() {
                sleep(POLL_INTERVAL).await;
            }
        };
        let released = within("all counters return to zero", idle).await;
        released.map_err(|error| format!("{error}: {:?}", invariants::held(self.testbed)))
    }

    /// Replaces the member that has lost its disk, if there is one.
    async fn replace(&self) -> Result<(), String> {
        let Some(old) = self.testbed.emptied() else { return Ok(()) };
        within("the node with the empty disk is replaced", Box::pin(lost_disk::replace(self.testbed, old))).await?
    }

    async fn step(&self, number: usize, step: &Step) -> Result<(), String> {
        let ids = self.testbed.ids_by_rank();
        self.testbed.note(&format!("step {number}, with nodes {ids:?} by rank"));
        let conditions = Conditions::new(&step.faults, &ids).with_emptied(self.testbed.emptied(), &ids);
        self.clients.mode.set(if step.load == Load::Quiet { Mode::Pause } else { Mode::Work });
        within("nodes end", self.testbed.impose(&conditions)).await??;
        let (nodes, times) = &conditions.drops;
        for _ in 0..*times {
            sleep(BETWEEN_DROPS).await;
            self.testbed.network.drop_connections(nodes);
        }
        if conditions.replaces && conditions.has_connected_majority(&ids) {
            self.replace().await?;
        }
        let end = Instant::now() + Duration::from_millis(step.ms);
        let transfer = async {
            if let Some(node) = conditions.transfer {
                // It may be refused. What counts is that the cluster goes on.
                ignore(self.testbed.node(node).replica.transfer(node, end).await);
            }
        };
        let checks = async {
            if step.load == Load::Busy {
                self.cope(&conditions).await?;
            }
            sleep_until(end).await;
            if step.load == Load::Brief { Ok(()) } else { self.cope(&conditions).await }
        };
        let come_back = async {
            let Some(id) = self.testbed.emptied() else { return Ok(()) };
            // Without a leader, nobody may answer it.
            timeout_at(end, Box::pin(lost_disk::come_back(self.testbed, id))).await.unwrap_or(Ok(()))
        };
        let ((), checked, refused) = tokio::join!(transfer, checks, come_back);
        refused.and(checked)
    }

    /// Waits until a majority takes writes, if one is connected, and until each node tells the truth about itself.
    async fn cope(&self, conditions: &Conditions) -> Result<(), String> {
        let nodes = self.testbed.running();
        let ids = self.testbed.ids();
        let serve = async {
            if !conditions.has_connected_majority(&ids) {
                return Ok(());
            }
            self.wait_for_starts(conditions).await?;
            let took = within("a connected majority takes writes", self.take_writes(ids.len() / 2 + 1)).await?;
            let has_hang = ids.iter().any(|&node| conditions.sync_time(node) == HANGS);
            let slowness = SLOW_ROUNDS * conditions.slowest_round() + HANG_NOTICED * u32::from(has_hang);
            let goal = if slowness.is_zero() { Goal::Majority } else { Goal::SlowMajority };
            self.note(Wait { goal, took, limit: SERVES_WITHIN + slowness + self.catch_up });
            Ok(())
        };
        let agree = async |node: &Node| {
            let what = format!("the status of node {} agrees with what a write gets", node.id);
            let took = within(&what, agreement(node)).await?;
            self.note(Wait { goal: Goal::Agreement, took, limit: AGREES_WITHIN });
            Ok::<_, String>(())
        };
        tokio::try_join!(serve, try_join_all(nodes.iter().map(|node| agree(node)))).map(drop)
    }

    /// Waits until the nodes that were started have read their data. Only then are they part of a majority.
    async fn wait_for_starts(&self, conditions: &Conditions) -> Result<(), String> {
        for node in self.testbed.running().iter().filter(|node| conditions.sync_time(node.id) != HANGS) {
            ignore(within("nodes start", node.cluster.phase().wait_for(Phase::runs)).await?);
        }
        Ok(())
    }

    fn note(&self, wait: Wait) {
        if wait.is_late() {
            self.testbed.note(&format!("late: {wait:.1?}"));
        }
        self.waits.borrow_mut().push(wait);
    }

    async fn recover(&self, what: &str) -> Result<(), String> {
        self.wait_for_starts(&Conditions::default()).await?;
        let took = within(what, self.take_writes(self.testbed.ids().len())).await?;
        // A connection that lost packets may first have to time out.
        self.note(Wait { goal: Goal::Recovery, took, limit: SERVES_WITHIN + REQUEST_TIMEOUT + self.catch_up });
        self.cope(&Conditions::default()).await
    }

    /// Waits until so many nodes have each taken a write, and returns how long that took.
    async fn take_writes(&self, count: usize) -> Duration {
        let begun = Instant::now();
        let nodes = self.testbed.running();
        let takes_one = async |node: &Node| {
            while !takes_write(node).await {
                sleep(POLL_INTERVAL).await;
            }
        };
        nodes.iter().map(|node| takes_one(node)).collect::<FuturesUnordered<_>>().take(count).count().await;
        begun.elapsed()
    }
}

async fn takes_write(node: &Node) -> bool {
    node.replica.submit(&admin(), None, &usage("probe", 1, 0), Instant::now() + REQUEST_TIMEOUT).await.is_ok()
}

/// What `/readyz` says.
fn is_ready(node: &Node) -> bool {
    let status = node.replica.status();
    status.quorum_lost.is_none() && !status.is_busy && status.problem.is_none()
}

/// Writes until the node's status fits the result: it is ready after a write that was taken, or was not ready at some
/// time during one that was not. Returns how long it took until the status said so.
async fn agreement(node: &Node) -> Duration {
    let begun = Instant::now();
    loop {
        let mut write = pin!(takes_write(node));
        let mut ready = None;
        let mut unready = None;
        let mut look = || {
            let said = if is_ready(node) { &mut ready } else { &mut unready };
            said.get_or_insert(begun.elapsed());
        };
        let is_taken = loop {
            let answer = timeout(POLL_INTERVAL, &mut write).await;
            look();
            if let Ok(is_taken) = answer {
                break is_taken;
            }
        };
        match (is_taken, ready, unready) {
            (true, Some(since), _) if is_ready(node) => return since,
            (false, _, Some(since)) => return since,
            _ => sleep(POLL_INTERVAL).await,
        }
    }
}
