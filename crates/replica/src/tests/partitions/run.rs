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
pub(super) const KEEP_LOG_BYTES: u64 = 16 << 10;
/// The time between two drops of connections, which is enough to connect and send requests again.
const BETWEEN_DROPS: Duration = Duration::from_millis(350);
/// The quiet spell after healing, which is longer than a leader's lease.
const QUIET_SPELL: Duration = Duration::from_millis(1_500);
/// The longest pause before each of a visitor's membership changes.
const MAX_VISITOR_PAUSE_MS: u64 = 2_000;

pub(super) fn simulate(plan: Plan) -> Outcome {
    let setup =
        Setup { seed: plan.seed, keep_log_bytes: plan.purges.then_some(KEEP_LOG_BYTES), ..Setup::voters(plan.nodes) };
    setup.simulate(async move |testbed: &Testbed| {
        let faults = async |clients: &Clients<'_>| {
            let run = Run { testbed, plan: &plan, clients, is_healed: Cell::new(false) };
            join(Box::pin(run.steps()), Box::pin(run.visitors())).await;
        };
        Box::pin(under_load(testbed, plan.seed, faults)).await;
    })
}

/// Runs clients during `work`, which must leave the cluster without faults. Then checks what the clients saw.
pub(super) async fn under_load(testbed: &Testbed, seed: u64, work: impl AsyncFnOnce(&Clients<'_>)) {
    let clients = Clients::new(testbed);
    require(clients.prepare().await);

    let requests = async { require(clients.run(seed).await) };
    let work = async {
        work(&clients).await;
        eventually("all nodes accept writes after healing", limits::take_writes(testbed, testbed.ids().len())).await;
        clients.mode.set(Mode::Stop);
    };
    join(Box::pin(requests), Box::pin(work)).await;
    Box::pin(check_result(testbed, &clients)).await;
}

async fn check_result(testbed: &Testbed, clients: &Clients<'_>) {
    sleep(QUIET_SPELL).await;
    limits::check_all_serve(testbed, &testbed.running()).await;
    limits::check_readiness(testbed).await;
    for id in testbed.ids() {
        assert!(clients.read(id, long_deadline()).await, "node {id} serves no read");
    }
    require(history::check(clients.calls.take()));
    require(eventually("all nodes apply the last record", invariants::check_digests(testbed)).await);

    let deadline = long_deadline();
    while !invariants::held(testbed).is_empty() {
        assert!(Instant::now() < deadline, "idle nodes still hold {:?}", invariants::held(testbed));
        sleep(POLL_INTERVAL).await;
    }
    testbed.stop(&testbed.ids()).await;
    require(invariants::check_released(testbed));
}

fn require(result: Result<(), String>) {
    result.unwrap_or_else(|error| panic!("{error}"));
}

struct Run<'a> {
    testbed: &'a Testbed,
    plan: &'a Plan,
    clients: &'a Clients<'a>,
    is_healed: Cell<bool>,
}

impl Run<'_> {
    async fn steps(&self) {
        let testbed = self.testbed;
        for step in &self.plan.steps {
            self.step(step).await;
            if self.plan.purges {
                testbed.purge(testbed.all_running()).await;
            }
        }

        self.is_healed.set(true);
        self.step(&Step { load: Load::Brief, ms: 0, faults: Vec::new() }).await;
        limits::check_service(testbed).await;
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
            match step.load {
                Load::Brief => sleep_until(end).await,
                Load::Busy | Load::Quiet | Load::Lasting => self.check_limits(step.load, end).await,
            }
        };
        join3(transfer, come_back, checks).await;

        if step.load == Load::Lasting {
            tolerance::check(testbed).await;
        }
    }

    /// Checks the time limits of a step that lasts at least until `end`.
    async fn check_limits(&self, load: Load, end: Instant) {
        let testbed = self.testbed;
        let mode = self.clients.mode.get();
        let is_past_deadline = Cell::new(false);
        let service = async {
            if load == Load::Busy {
                limits::check_service(testbed).await;
            }
            sleep_until(end).await;
            limits::check_service(testbed).await;

            // Requests during the wait for the deadline would only make the run slower.
            if !is_past_deadline.get() {
                self.clients.mode.set(Mode::Pause);
            }
        };
        let resume = || {
            is_past_deadline.set(true);
            self.clients.mode.set(mode);
        };
        limits::check_readiness_during(testbed, service, resume).await;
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
}
