//! How long idempotency keys last when many accounts share their tables.

use std::assert_matches;

use proptest::prelude::*;
use quartermaster_core::domain::account::user::UserCommand;
use quartermaster_core::domain::command::{Command, IdempotencyKey};
use quartermaster_core::domain::engine::record::{Outcome, Record};
use quartermaster_core::domain::engine::replies::KeyReply;
use quartermaster_core::domain::gate::GateCommand;
use quartermaster_core::domain::gate::agent::CheckIn;
use quartermaster_core::domain::name::Set;
use quartermaster_core::domain::refusal::Refusal;
use quartermaster_core::domain::rules::Rules;
use quartermaster_core::domain::source::SourceCommand;
use quartermaster_core::domain::state::{NEWEST_RULES, RULES_9, RULES_10, RULES_11, RULES_12};
use quartermaster_core::domain::time::Moment;
use quartermaster_testkit::assert_durable;
use quartermaster_testkit::world::{DAY_MS, World, report, seats, source_description, source_reading, system};

use crate::fair_use::checkout;

/// The documented size of each table.
const TABLE_KEYS: u64 = 200_000;

fn world(rules: Rules) -> World {
    let mut world = World::licensed_under(rules, 1 << 40);
    let license = Box::new(seats("seats", "review", 9, 0));
    world.run(world.admin(), Command::InstallLicense { license, replaced: None });
    world
}

fn send(world: &mut World, user: &str, key: &str, command: Command) -> Outcome {
    world.run_keyed(world.user(user), Some(IdempotencyKey { key: key.into(), body: [1; 32] }), command)
}

fn usage(slave: &str, sequence: u64) -> Command {
    Command::ReportUsage { reports: [report(slave, sequence, 1)].into() }
}

fn check_in(host: &str) -> Command {
    Command::Gate(GateCommand::CheckIn(CheckIn { host: host.into(), id: "agent".into(), ..CheckIn::default() }))
}

/// Sends requests from agents that each have an account. The first `gates` agents also check in.
fn run_fleet(world: &mut World, agents: u64, gates: u64, requests: u64) {
    for agent in 0..agents {
        let create = UserCommand::CreateUser {
            name: format!("host-{agent}").into(),
            password: "$argon2id$x".into(),
            roles: Set::unit("reporter".into()),
            slave: None,
            source: None,
        };
        world.run(world.admin(), Command::User(create));
    }

    for number in 0..requests {
        let agent = number % agents;
        let turn = number / agents;
        let host = format!("host-{agent}");
        let command = if agent >= gates {
            usage(&host, turn + 1)
        } else if turn.is_multiple_of(2) {
            usage(&host, turn / 2 + 1)
        } else {
            check_in(&host)
        };

        world.now += 1;
        let outcome = send(world, &host, &turn.to_string(), command);
        assert_matches!(outcome, Outcome::Done(_) | Outcome::Counted(_));
    }
}

proptest! {
    // Each case fills a table of the real size twice.
    #![proptest_config(ProptestConfig { cases: 1, max_shrink_iters: 0, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn reports_make_a_repeated_checkout_take_a_second_seat_only_before_rules_10(
        agents in 3..2_000_u64,
        gates in 0..500_u64,
        requests in TABLE_KEYS + 1..TABLE_KEYS + 1_000,
    ) {
        for (rules, sessions, report_keys) in [(RULES_9, 2, 0), (RULES_10, 1, TABLE_KEYS)] {
            let mut world = world(rules);
            send(&mut world, "admin", "mine", checkout());
            run_fleet(&mut world, agents, gates, requests);
            send(&mut world, "admin", "mine", checkout());

            prop_assert_eq!(world.ledger.state.seats.sessions.len(), sessions);
            prop_assert_eq!(world.ledger.state.replies.report_keys.iter().count() as u64, report_keys);
        }
    }
}

#[test]
fn the_key_of_every_kind_of_report_is_honored_for_a_day_in_its_own_table() {
    let source = |description| {
        let reading = source_reading(1);
        Command::Source(SourceCommand::Report {
            source: "lm".into(),
            description,
            reading,
            verdict: None,
            holders: None,
        })
    };
    let late_usage = Command::ReportLateUsage { reports: Vec::new(), is_from_agent: false };

    for command in [usage("idx", 1), late_usage, check_in("idx"), source(Some(source_description(2))), source(None)] {
        let mut world = world(NEWEST_RULES);
        send(&mut world, "admin", "k", command.clone());
        assert_eq!(world.ledger.state.replies.keys.iter().count(), 0, "{command:?}");
        assert_durable(&world.ledger.state, &world.journal);

        world.now += DAY_MS;
        assert_matches!(send(&mut world, "admin", "k", command.clone()), Outcome::Repeated { .. });
        world.now += 1;
        assert!(!matches!(send(&mut world, "admin", "k", command), Outcome::Repeated { .. }));
    }
}

#[test]
fn keys_from_before_and_after_the_upgrade_identify_their_requests() {
    let mut world = world(RULES_9);
    send(&mut world, "admin", "old", usage("old", 1));
    let seq = world.ledger.state.heads.seq;
    world.run(system(), Command::UpgradeRules { rules: RULES_10 });
    send(&mut world, "admin", "new", usage("new", 1));

    for (name, seq) in [("old", seq), ("new", world.ledger.state.heads.seq)] {
        assert_eq!(send(&mut world, "admin", name, usage(name, 1)), Outcome::Repeated { seq });

        for other in [usage(name, 2), checkout()] {
            let key = IdempotencyKey { key: name.into(), body: [2; 32] };
            let mismatch = Refusal::IdempotencyMismatch { key: name.into() };
            assert_eq!(world.run_keyed(world.admin(), Some(key), other), Outcome::Refused(mismatch));
        }
    }
    assert_durable(&world.ledger.state, &world.journal);
}

#[test]
fn only_reports_under_rules_10_are_recorded_with_a_short_hash() {
    for (rules, command, kept) in [
        (RULES_9, usage("idx", 1), 32),
        (RULES_9, check_in("idx"), 32),
        (RULES_10, usage("idx", 1), 8),
        (RULES_10, check_in("idx"), 8),
        (RULES_10, checkout(), 32),
    ] {
        let mut world = world(rules);
        send(&mut world, "admin", "k", command);

        let key = world.journal.iter().find_map(|stored| Record::decode(&stored.bytes).unwrap().key).unwrap();
        assert_eq!(key.body.to_vec(), [vec![1_u8; kept], vec![0; 32 - kept]].concat());
    }
}

/// Fills the table with this many keys of each account in turn, and sends one more request. Returns the indexes of the
/// accounts that have lost their oldest key.
fn displaced(rules: Rules, accounts: &[u64]) -> Vec<usize> {
    let mut world = world(rules);
    let state = &mut world.ledger.state;
    for (account, keys) in accounts.iter().enumerate() {
        for key in 0..*keys {
            state.heads.seq += 1;
            let reply = KeyReply { seq: state.heads.seq, body: [0; 32], token: None };
            state.replies.keys.insert((account.to_string().into(), key.to_string().into()), reply, Moment(world.now));
        }
    }

    send(&mut world, "admin", "k", checkout());
    let keys = &world.ledger.state.replies.keys;
    (0..accounts.len()).filter(|account| keys.get(&account.to_string().into(), &"0".into()).is_none()).collect()
}

#[test]
fn busy_accounts_lose_their_keys_before_quiet_ones() {
    let accounts = [1_000, 1_001, 97_999, 100_000];
    assert_eq!(displaced(RULES_9, &accounts), [0]);
    assert_eq!(displaced(RULES_10, &accounts), [1]);
}

#[test]
fn many_quiet_accounts_do_not_displace_the_recent_keys_of_a_busy_one() {
    let mut accounts = vec![1_000; 100];
    accounts.push(100_000);
    assert_eq!(displaced(NEWEST_RULES, &accounts), [0]);
}

#[test]
fn only_a_key_from_rules_12_binds_the_arguments_of_the_query() {
    let revoke = |series| Command::RevokeLicense { license: seats("seats", "review", 9, 0).id, series };
    for rules in [RULES_11, RULES_12] {
        for series in [false, true] {
            let mut world = world(rules);
            assert_matches!(send(&mut world, "admin", "key", revoke(series)), Outcome::Done(_));
            world.run(system(), Command::UpgradeRules { rules: RULES_12 });

            let retry = send(&mut world, "admin", "key", revoke(series));
            assert_matches!(retry, Outcome::Repeated { .. });
            let mismatch = Outcome::Refused(Refusal::IdempotencyMismatch { key: "key".into() });
            assert_eq!(
                send(&mut world, "admin", "key", revoke(!series)),
                if rules == RULES_12 { mismatch } else { retry }
            );
            assert_durable(&world.ledger.state, &world.journal);
        }
    }
}
