//! Tests that the state of gates follows the agents' reports, and survives replays and checkpoints.

use std::collections::BTreeMap;
use std::sync::Arc;

use proptest::prelude::*;
use quartermaster_core::codec;
use quartermaster_core::domain::accounting::settlement::Days;
use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::engine::deadline::next_deadline;
use quartermaster_core::domain::event::Event;
use quartermaster_core::domain::gate::agent::{Agent, AgentKey, CheckIn, Problems, ReportedGate};
use quartermaster_core::domain::gate::enforcement::{GateState, RecordedChange, state_of};
use quartermaster_core::domain::gate::policy::{GatePolicy, PolicyChange};
use quartermaster_core::domain::gate::{Entry, GateCommand, GateEvent};
use quartermaster_core::domain::name::Set;
use quartermaster_core::domain::pool::{CreatePool, EditPool, Members, Quota};
use quartermaster_core::domain::slave::Report;
use quartermaster_core::domain::state::{NEWEST_RULES, RULES_11};
use quartermaster_core::domain::time::{Moment, NEVER};
use quartermaster_core::projection::accounting::demand::PastDemand;
use quartermaster_core::projection::accounting::verdict::of_quota;
use quartermaster_core::projection::usage::UsageHistory;
use quartermaster_testkit::assert_durable;
use quartermaster_testkit::world::{DAY_MS, World, report};

use crate::golden::golden_lines;

const POLICY: PolicyChange = PolicyChange { near_at: Some(5_000), close_at: None, warn_only: Some(false) };

fn gate(command: GateCommand) -> Command {
    Command::Gate(command)
}

fn create() -> Command {
    let members = Members { all: false, named: Set::unit("web@*".into()) };
    let create = CreatePool {
        pool: "web".into(),
        stack: "enterprise".into(),
        quota: Quota::Bytes(10),
        members,
        description: "".into(),
        owner: None,
        policy: Some(POLICY),
    };
    Command::CreatePool(create)
}

fn check_in(host: &str, state: GateState) -> Command {
    let gates = vec![ReportedGate { pool: "web".into(), slave: "web@h".into(), state, until: NEVER }];
    gate(GateCommand::CheckIn(CheckIn {
        host: host.into(),
        id: "A".into(),
        is_ephemeral: true,
        gates,
        ..CheckIn::default()
    }))
}

fn sample_agent() -> (AgentKey, Agent) {
    let problems = Problems { counter: Some("down".into()), gate: None };
    let agent = Agent { first_seen: Moment(1), last_seen: Moment(2), expires: Moment(3), problems };
    (AgentKey { user: "shippers".into(), host: "h".into(), id: "A".into() }, agent)
}

pub(crate) fn sample_commands() -> Vec<Command> {
    let edit = EditPool {
        pool: "web".into(),
        quota: None,
        members: None,
        append: false,
        description: None,
        owner: Some(None),
        policy: Some(POLICY),
    };
    vec![
        create(),
        Command::EditPool(edit),
        gate(GateCommand::Open { pool: "web".into(), until: Some(Moment(1)) }),
        check_in("h", GateState::Closed),
        gate(GateCommand::ForgetAgents { host: "h".into() }),
    ]
}

pub(crate) fn sample_events() -> [Event; 7] {
    let (key, agent) = sample_agent();
    [
        GateEvent::Configured { pool: "web".into(), policy: GatePolicy::default() },
        GateEvent::Opened { pool: "web".into(), until: Some(Moment(1)) },
        GateEvent::Changed { pool: "web".into(), state: GateState::Closed, until: Moment(1) },
        GateEvent::AgentSeen { key: key.clone(), agent },
        GateEvent::Enforced { key: key.clone(), pools: Arc::new(vec![(1, GateState::Near)]) },
        GateEvent::AgentForgotten { key },
        GateEvent::Swept { expired: vec!["a@h".into()], to: "b@h".into() },
    ]
    .map(Event::from)
}

#[test]
fn stored_checkpoint_entries_are_read_and_written_again_unchanged() {
    let (key, agent) = sample_agent();
    let entries = vec![
        Entry::Policy("web".into(), GatePolicy::default()),
        Entry::Opening("web".into(), Moment(1)),
        Entry::Agent(key.clone(), agent),
        Entry::Enforced(key, Arc::new(vec![(1, GateState::Near)])),
        Entry::Recorded(1, RecordedChange::default()),
        Entry::SweptTo("b@h".into()),
    ];
    for (_, bytes) in golden_lines("gates", &[("Entries", codec::encode(2, &entries))]) {
        assert_eq!(codec::encode(2, &codec::decode::<Vec<Entry>>(2, &bytes).unwrap()), bytes);
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(32))]

    #[test]
    fn a_pool_has_the_strictest_state_of_its_agents(steps in prop::collection::vec((0..10_usize, "[abc]"), 1..40)) {
        let mut world = World::licensed(100);
        world.run(world.admin(), create());
        let mut reported = BTreeMap::new();

        for (step, host) in steps {
            let command = match step {
                0 => {
                    reported.clear();
                    world.run(world.admin(), Command::DeletePool { pool: "web".into() });
                    create()
                }
                // Ephemeral agents expire in less than two hours.
                1 | 2 => {
                    reported.clear();
                    world.now += if step == 1 { DAY_MS } else { DAY_MS / 12 };
                    gate(GateCommand::Open { pool: "web".into(), until: Some(Moment(world.now + 1)) })
                }
                3 => {
                    reported.remove(&host);
                    gate(GateCommand::ForgetAgents { host: host.into() })
                }
                _ => {
                    let state = [GateState::Open, GateState::Near, GateState::Closed][step % 3];
                    reported.insert(host.clone(), state);
                    check_in(&host, state)
                }
            };
            world.run(world.admin(), command);

            let state = &world.ledger.state;
            let strictest = reported.values().copied().max().unwrap_or_default();
            prop_assert_eq!(state_of(state, &state.pools.by_name["web"]), strictest);
        }
        assert_durable(&world.ledger.state, &world.journal);

        world.pass();
        prop_assert!(next_deadline(&world.ledger.state) > Moment(world.now));
        assert_durable(&world.ledger.state, &world.journal);
    }
}

#[test]
fn a_quota_is_not_called_enough_after_a_gate_has_closed() {
    let mut world = World::licensed(100);
    world.run(world.admin(), create());

    for (gate, expected) in [(GateState::Near, "enough"), (GateState::Closed, "unknown")] {
        world.run(world.admin(), check_in("h", gate));
        world.pass();
        let today = world.ledger.state.calendar.today;
        let past = PastDemand::new(&world.ledger.state, &UsageHistory::default(), Days { from: today, to: today });
        assert_eq!(of_quota(&past, "enterprise", 100).result.as_str(), expected);
    }
}

#[test]
fn transient_slaves_expire_without_agents_only_under_the_new_rules() {
    for (rules, remaining) in [(RULES_11, 1_200), (NEWEST_RULES, 0)] {
        let mut world = World::licensed_under(rules, 100);
        let pod = |number| Report { epoch: "qm-transient:e".into(), ..report(&format!("pod-{number}"), 1, 0) };
        world.run(world.admin(), Command::ReportUsage { reports: (0..1_200).map(pod).collect::<Vec<_>>().into() });
        for _ in 0..8 {
            world.now += DAY_MS;
            world.pass();
        }

        assert_eq!(world.ledger.state.slaves.len(), remaining);
        assert!(next_deadline(&world.ledger.state) > Moment(world.now));
        assert_durable(&world.ledger.state, &world.journal);
    }
}
