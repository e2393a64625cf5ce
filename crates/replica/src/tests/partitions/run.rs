//! Runs a plan: imposes each step's faults on a cluster under load, heals it, and checks what the clients saw.

use std::cell::Cell;
use std::time::Duration;

use futures_util::future::{join, join3};
use tokio::time::{Instant, sleep, sleep_until, timeout_at};

use super::clients::{Clients, Mode};
use super::conditions::Conditions;
use super::limits::{self, eventually};
use super::plan::{Load, Plan, Step};
use super::testbed::{POLL_INTERVAL, Setup, Testbed};
use super::{history, invariants, operator, tolerance};
use crate::host::{self, Outcome};
use crate::ignore;
use crate::peers::messages::MembersCall;
use crate::tests::fixture::long_deadline;

/// The size of the log in plans that purge it. The clients write this much within seconds.
const KEEP_LOG_BYTES: u64 = 16 << 10;
/// The time between two drops of connections, which is enough to connect and send requests again.
const BETWEEN_DROPS: Duration = Duration::from_millis(350);
/// The quiet spell after healing, which is longer than a leader's lease.
const QUIET_SPELL: Duration = Duration::from_millis(1_500);
/// The longest pause before each of a visitor's membership changes.
const MAX_VISITOR_PAUSE_MS: u64 = 2_000;

pub(super) fn simulate(plan: Plan) -> Outcome {
    let setup = Setup { seed: plan.seed, voters: plan.nodes, keep_log_bytes: plan.purges.then_some(KEEP_LOG_BYTES) };
    setup.simulate(async move |testbed: &Testbed| {
        let run = Run { testbed, plan, clients: Clients::new(testbed), is_healed: Cell::new(false) };
        Box::pin(run.under_load()).await;
        Box::pin(run.check_result()).await;
    })
}

fn require(result: Result<(), String>) {
    result.unwrap_or_else(|error| panic!("{error}"));
}

struct Run<'a> {
    testbed: &'a Testbed,
    plan: Plan,
    clients: Clients<'a>,
    is_healed: Cell<bool>,
}

impl Run<'_> {
    async fn under_load(&self) {
        require(self.clients.prepare().await);
        let clients = async { require(self.clients.run(self.plan.seed).await) };
        let faults = async {
            join(Box::pin(self.steps()), Box::pin(self.visitors())).await;
            self.recover("all nodes accept writes after healing").await;
            self.clients.mode.set(Mode::Stop);
        };
        join(clients, faults).await;
    }

    async fn steps(&self) {
        let testbed = self.testbed;
        for step in &self.plan.steps {
            self.step(step).await;
            if self.plan.purges {
                testbed.purge(testbed.all_running()).await;
            }
        }

        self.is_healed.set(true);
        self.step(&Step { load: Load::Busy, ms: 0, faults: Vec::new() }).await;
        eventually("the node with the empty disk is replaced", operator::replace_emptied(testbed)).await;
    }

    async fn visitors(&self) {
        while self.plan.has_visitors && !self.is_healed.get() {
            operator::host_visitor(self.testbed, Duration::from_millis(host::random() % MAX_VISITOR_PAUSE_MS)).await;
        }
    }

    async fn step(&self, step: &Step) {
        let testbed = self.testbed;
        let conditions = self.begin(step).await;
        let end = Instant::now() + Duration::from_millis(step.ms);

        let transfer = async {
            if let Some(node) = conditions.transfer {
                // The transfer may be refused. What counts is that the cluster goes on.
                ignore(testbed.change(node, MembersCall::Transfer(node), end).await);
            }
        };
        let come_back = async {
            if let Some(id) = testbed.emptied.get() {
                // Without a leader, it may get no response.
                ignore(timeout_at(end, operator::come_back(testbed, id)).await);
            }
        };
        let checks = async {
            if step.load == Load::Busy {
                limits::check(testbed, &conditions).await;
            }
            sleep_until(end).await;
            if step.load != Load::Brief {
                limits::check(testbed, &conditions).await;
            }
        };
        join3(transfer, come_back, checks).await;

        if step.load == Load::Lasting {
            tolerance::check(testbed).await;
        }
    }

    /// Imposes the faults of a step, and carries out those that happen only once.
    async fn begin(&self, step: &Step) -> Conditions {
        let testbed = self.testbed;
        let ids = testbed.ids_by_rank();
        testbed.note(&format!("{step:?}, with nodes {ids:?} by rank"));
        let conditions = Conditions::new(&step.faults, &ids, testbed.emptied.get());
        self.clients.mode.set(if matches!(step.load, Load::Quiet | Load::Lasting) { Mode::Pause } else { Mode::Work });
        testbed.impose(&conditions);

        if let Some(id) = conditions.wiped {
            testbed.wipe(id).await;
        }
        let (nodes, times) = &conditions.drops;
        for _ in 0..*times {
            sleep(BETWEEN_DROPS).await;
            testbed.simulation.network().reset_connections(nodes);
        }
        if conditions.replaces && !conditions.connected_majority(&ids).is_empty() {
            eventually("the node with the empty disk is replaced", operator::replace_emptied(testbed)).await;
        }
        conditions
    }

    async fn recover(&self, what: &str) {
        eventually(what, limits::take_writes(self.testbed, self.plan.nodes)).await;
        limits::check(self.testbed, &Conditions::default()).await;
    }

    async fn check_result(&self) {
        let testbed = self.testbed;
        sleep(QUIET_SPELL).await;
        self.recover("all nodes accept writes after a quiet spell").await;
        for id in testbed.ids() {
            assert!(self.clients.read(id, long_deadline()).await, "node {id} serves no read");
        }
        require(history::check(self.clients.calls.take()));
        require(eventually("all nodes apply the last record", invariants::check_digests(testbed)).await);

        let deadline = long_deadline();
        while !invariants::held(testbed).is_empty() {
            assert!(Instant::now() < deadline, "idle nodes still hold {:?}", invariants::held(testbed));
            sleep(POLL_INTERVAL).await;
        }
        testbed.stop(&testbed.ids()).await;
        require(invariants::check_released(testbed));
    }
}
