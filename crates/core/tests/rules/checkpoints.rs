//! Golden checkpoints, which must stay loadable forever. Together with those of the releases, they contain every kind of
//! chunk, which the replica's `tests/released.rs` checks.

use std::assert_matches;

use quartermaster_core::domain::account::user::{TokenKind, UserCommand};
use quartermaster_core::domain::accounting::acceptance::AcceptLosses;
use quartermaster_core::domain::accounting::adjustment::AdjustUsage;
use quartermaster_core::domain::accounting::correction::{CorrectUsage, SlaveDay};
use quartermaster_core::domain::accounting::settlement::{self, Days};
use quartermaster_core::domain::accounting::{late_usage, silence};
use quartermaster_core::domain::cluster::node::{CreateTicket, TicketCommand};
use quartermaster_core::domain::cluster::restore::RestoreCluster;
use quartermaster_core::domain::command::{Command, IdempotencyKey};
use quartermaster_core::domain::engine::record::Outcome;
use quartermaster_core::domain::license::License;
use quartermaster_core::domain::name::{Name, Set};
use quartermaster_core::domain::seat::binding::Binding;
use quartermaster_core::domain::seat::rules::{ChangeSeatRules, Principal};
use quartermaster_core::domain::seat::{Checkout, OverflowPolicy, SeatCommand};
use quartermaster_core::domain::slave::{Level, Report};
use quartermaster_core::domain::source::SourceCommand;
use quartermaster_core::domain::source::mirror::Mark;
use quartermaster_core::domain::source::survey::{Holder, Survey};
use quartermaster_core::domain::state::{
    FIRST_RULES, RULES_15, RULES_16, RULES_17, RULES_18, RULES_19, RULES_20, State,
};
use quartermaster_core::domain::stored::checkpoint::{Loader, encode_chunks};
use quartermaster_core::domain::time::Moment;
use quartermaster_core::domain::usage::backlog::BacklogReport;
use quartermaster_testkit::assert_durable;
use quartermaster_testkit::world::{
    DAY_MS, START, World, license, report, restore, source_description, source_reading, system,
};

use crate::golden::{golden_lines, list};

/// Returns a state with the kinds of data that the first release had.
fn state() -> World {
    let mut world = World::licensed_under(FIRST_RULES, 100);
    let token = UserCommand::CreateToken {
        user: "admin".into(),
        hash: [8; 32],
        kind: TokenKind::Session,
        label: "".into(),
        ttl_ms: DAY_MS,
    };
    let key = IdempotencyKey { key: "k".into(), body: [1; 32] };
    world.run_keyed(world.admin(), Some(key), Command::User(token));
    world.run(world.admin(), Command::ReportUsage { reports: [report("s1", 9, 200), report("s2", 1, 5)].into() });
    world.now += DAY_MS;
    let mut by_id = report("s3", 0, 7);
    by_id.sequence = None;
    by_id.report_id = Name::from("r");
    by_id.time = Some(Moment(world.now));
    by_id.levels = vec![Level { name: "shards".into(), value: 3 }];
    world.run(world.admin(), Command::ReportUsage { reports: [by_id, report("s1", 10, 1)].into() });
    seats(&mut world);
    group(&mut world);
    crate::script::jobs::add_jobs(&mut world);
    world
}

/// Seats held, borrowed, reserved and waited for.
fn seats(world: &mut World) {
    let license = quartermaster_testkit::world::seats("seats", "review", 2, 4);
    world.run(world.admin(), Command::InstallLicense { license: Box::new(license), replaced: None });
    let changes = ChangeSeatRules { borrow_seats: Some(1), per_user: Some(Some(9)), ..ChangeSeatRules::default() };
    let rules = SeatCommand::SetRules { seat_type: "review".into(), changes: Box::new(changes), order: None };
    let reserve =
        SeatCommand::Reserve { seat_type: "review".into(), principal: Principal::User("admin".into()), seats: 1 };
    let take = |byte: u8| SeatCommand::Checkout {
        request: Checkout {
            seat_type: None,
            workers: Some(2),
            overflow_policy: OverflowPolicy::Refuse,
            hash: Some([byte; 32]),
            queue: true,
            address: "::1".into(),
            client: "golden".into(),
        },
        short_lease: false,
    };
    let borrow = SeatCommand::Borrow { id: 1, for_ms: DAY_MS };
    for command in [rules, reserve, take(21), take(22), take(23), borrow] {
        let outcome = world.run(world.admin(), Command::Seat(command));
        assert_matches!(outcome, Outcome::Done(_));
    }
}

fn group(world: &mut World) {
    let (roles, members) = (Set::unit("viewer".into()), Set::unit("admin".into()));
    let command = UserCommand::PutUserGroup { name: "team".into(), roles, members };
    world.run(world.admin(), Command::User(command));
}

/// Returns a state with the kinds of data that no release's checkpoint has.
fn state_under_rules_15() -> State {
    let mut world = World::licensed_under(RULES_15, 100);
    let install = |name, expires| {
        let license = License { expires: Moment(expires), ..license(name, 10) };
        Command::InstallLicense { license: Box::new(license), replaced: None }
    };
    let run = |world: &mut World, actor, command| {
        let outcome = world.run(actor, command);
        assert_matches!(outcome, Outcome::Done(_));
    };

    let admin = world.admin();
    run(&mut world, admin.clone(), install("removed", START + 1_000));
    run(&mut world, admin.clone(), install("accepted", START + DAY_MS / 4));
    let accepted = vec![license("accepted", 10).id];
    run(&mut world, admin.clone(), Command::AcceptExpiry { licenses: accepted, undo: false, short: None });
    world.now += 60_000;
    run(&mut world, admin, Command::RemoveLicense { license: license("removed", 10).id });

    let from = world.ledger.state.cluster_id.clone();
    run(&mut world, system(), Command::RestoreCluster(Box::new(RestoreCluster { from, ..restore() })));
    let reset = UserCommand::ResetAdmin { request: [3; 32], name: "ann".into(), password: "$argon2id$new".into() };
    run(&mut world, system(), Command::User(reset));
    let lockout = UserCommand::LockOut { user: "admin".into(), address: "::1".into(), for_ms: 60_000 };
    run(&mut world, system(), Command::User(lockout));
    world.ledger.state
}

/// Returns a state with a correction of a final day, which has withdrawn its warning.
fn state_under_rules_16() -> State {
    let mut world = World::licensed_under(RULES_16, 100);
    let day = world.ledger.state.calendar.today;
    world.run(world.admin(), Command::ReportUsage { reports: [report("web-1", 1, 500)].into() });
    for _ in 0..4 {
        world.now += DAY_MS;
        world.pass();
    }

    let pool = world.ledger.state.pools.by_name["auto_generated_pool_enterprise"].uid;
    let usage = vec![(SlaveDay { day, slave: "web-1".into(), pool: Some(pool) }, 500)];
    let unpooled = vec![(SlaveDay { day, slave: "web-2".into(), pool: None }, 0)];
    let (index, move_to) = (Some("main".into()), Some("auto_generated_pool_enterprise".into()));
    for request in [
        CorrectUsage { usage, set: Some(5), index, move_to: None, reason: "typo".into() },
        CorrectUsage { usage: unpooled, set: Some(7), index: None, move_to, reason: "lost".into() },
    ] {
        let outcome = world.run(world.admin(), Command::CorrectUsage(Box::new(request)));
        assert_matches!(outcome, Outcome::Done(_));
    }
    assert!(!world.ledger.state.pools.has_warnings);
    world.ledger.state
}

/// Returns a state with the bytes of an epoch's last report, a settled day, a closed silence, an estimate, late usage by
/// slave, and the shortages of an acceptance.
fn state_under_rules_17() -> State {
    let mut world = World::licensed_under(RULES_17, 100);
    let day = world.ledger.state.calendar.today;
    let reports =
        [report("db-1", (day.0 - 1).into(), 20), report("db-1", (day.0 + 1).into(), 20), report("db-2", 1, 5)];
    world.run(world.admin(), Command::ReportUsage { reports: reports.into() });
    let late = Report { time: Some(world.ledger.state.now), ..report("db-3", 1, 4) };
    for _ in 0..5 {
        world.now += DAY_MS;
        world.pass();
    }

    let pool = Some("auto_generated_pool_enterprise".into());
    let usage = vec![(SlaveDay { day, slave: "db-3".into(), pool: None }, 0)];
    let ending = License { expires: Moment(START + 20 * DAY_MS), ..license("accepted", 10) };
    let short = Some([(ending.id, [["quota".into(), "enterprise".into()]].into())].into());
    for command in [
        Command::InstallLicense { license: Box::new(ending.clone()), replaced: None },
        Command::AcceptExpiry { licenses: vec![ending.id], undo: false, short },
        Command::AdjustUsage(Box::new(AdjustUsage { day, pool, index: None, bytes: 5, reason: "estimate".into() })),
        Command::ForgetSlave { slave: "db-2".into() },
        Command::CorrectUsage(Box::new(CorrectUsage {
            usage,
            set: Some(7),
            index: None,
            move_to: None,
            reason: "lost".into(),
        })),
        Command::ReportLateUsage {
            reports: vec![BacklogReport { report: late, day, unsent_at: None }],
            is_from_agent: false,
        },
    ] {
        let outcome = world.run(world.admin(), command);
        assert_matches!(outcome, Outcome::Done(_));
    }

    let state = world.ledger.state;
    assert!(settlement::open_days(&state, "db-1", Days::only(day)).is_empty());
    assert_eq!((silence::closed(&state).count(), late_usage::of_slaves(&state, day).count()), (1, 1));
    state
}

/// Returns a state with an estimate during a silence, and an accepted loss of each cause.
fn state_under_rules_18() -> State {
    let mut world = World::licensed_under(RULES_18, 100);
    let day = world.ledger.state.calendar.today;
    world.run(world.admin(), Command::ReportUsage { reports: [report("db-1", 1, 5)].into() });
    world.now += 2 * DAY_MS;
    world.pass();

    let usage = vec![(SlaveDay { day, slave: "db-1".into(), pool: None }, 5)];
    let estimate = CorrectUsage { usage, set: Some(7), index: None, move_to: None, reason: "outage".into() };
    let (days, losses) = (Days::only(day), crate::accounting::sample_losses(day));
    let acceptance = AcceptLosses { slave: "db-1".into(), days, losses, reason: "lost".into() };
    for command in [Command::CorrectUsage(Box::new(estimate)), Command::AcceptLosses(Box::new(acceptance))] {
        let outcome = world.run(world.admin(), command);
        assert_matches!(outcome, Outcome::Done(_));
    }
    world.ledger.state
}

/// Returns a state with the mark of a standby.
fn state_under_rules_19() -> State {
    let mut world = World::under(RULES_19);
    let ticket = TicketCommand::CreateStandby(CreateTicket { hash: [9; 32], ttl_ms: DAY_MS });
    assert_matches!(world.run(world.admin(), Command::Ticket(ticket)), Outcome::Done(_));
    world.ledger.state
}

/// Returns a state with the seat time of a bound feature, on a closed day and on the current one.
fn state_under_rules_20() -> State {
    let mut world = World::under(RULES_20);
    let binding = Binding { source: "lm".into(), feature: "nodes".into(), spare: 0 };
    let holder = Holder { name: "desk".into(), user: "ann".into(), ..Holder::default() };
    let issued = [("nodes".into(), 9)].into();
    let survey =
        Box::new(Survey { interval_ms: 30_000, age_ms: 0, issued, holders: [(("nodes".into(), holder), 2)].into() });
    let survey = |used| SourceCommand::Survey {
        source: "lm".into(),
        reading: source_reading(used),
        verdict: None,
        survey: survey.clone(),
    };
    let mark = Some(Mark { key: "k".into(), problem: Some("refused".into()) });

    for command in [
        Command::Seat(SeatCommand::Bind { seat_type: "sim".into(), binding, reservations: None }),
        Command::Source(SourceCommand::Amend { source: "lm".into(), description: source_description(9) }),
        Command::Source(survey(3)),
        Command::Source(survey(9)),
        Command::Source(SourceCommand::Mark { source: "lm".into(), mark }),
    ] {
        assert_matches!(world.run(world.admin(), command), Outcome::Done(_));
        world.now += DAY_MS / 5;
        world.pass();
    }
    world.ledger.state
}

/// The first release's checkpoint. Earlier numbers were of builds before it.
const FIRST_CHECKPOINT: usize = 8;

/// The checkpoints that releases wrote, oldest first: `checkpoint-8`, `checkpoint-9`, …
fn checkpoints() -> Vec<Vec<Vec<u8>>> {
    let file = |number: usize| list(&format!("checkpoint-{number}")).1;
    let chunks = |file: Vec<(String, Vec<u8>)>| file.into_iter().map(|(_, bytes)| bytes).collect();
    (FIRST_CHECKPOINT..).map(file).take_while(|lines| !lines.is_empty()).map(chunks).collect()
}

fn load(chunks: &[Vec<u8>]) -> State {
    let mut loader = Loader::default();
    chunks.iter().for_each(|chunk| loader.take(chunk).unwrap_or_else(|error| panic!("{error}")));
    loader.finish().expect("the checkpoint is whole")
}

#[test]
fn every_checkpoint_that_was_ever_written_is_loaded_and_written_again_unchanged() {
    let state = state().ledger.state;
    let today: Vec<Vec<u8>> = encode_chunks(&state).collect();
    let mut known = checkpoints();
    if known.last() != Some(&today) {
        let name = format!("checkpoint-{}", FIRST_CHECKPOINT + known.len());
        assert!(std::env::var_os("UPDATE").is_some(), "there is no {name}, and today's is another than the last one");
        golden_lines(&name, &today.iter().map(|chunk| ("Chunk", chunk.clone())).collect::<Vec<_>>());
        known.push(today);
    }
    for chunks in &known {
        assert_eq!(encode_chunks(&load(chunks)).collect::<Vec<_>>(), *chunks);
    }
    let last = load(known.last().expect("there are checkpoints"));
    assert!(last == state, "the checkpoint is of the state that it was written from");
}

#[test]
fn the_checkpoints_of_later_rules_are_loaded_and_written_again_unchanged() {
    for (name, state) in [
        ("checkpoint-rules-15", state_under_rules_15()),
        ("checkpoint-rules-16", state_under_rules_16()),
        ("checkpoint-rules-17", state_under_rules_17()),
        ("checkpoint-rules-18", state_under_rules_18()),
        ("checkpoint-rules-19", state_under_rules_19()),
        ("checkpoint-rules-20", state_under_rules_20()),
    ] {
        let today: Vec<_> = encode_chunks(&state).map(|chunk| ("Chunk", chunk)).collect();
        let golden: Vec<_> = golden_lines(name, &today).into_iter().map(|(_, chunk)| chunk).collect();

        assert_eq!(encode_chunks(&state).collect::<Vec<_>>(), golden, "{name}");
        assert!(load(&golden) == state, "{name} is of the state that it was written from");
    }
}

#[test]
#[should_panic(expected = r#"a replay changes these fields of the state: ["times_set"]"#)]
fn a_change_without_a_record_is_found() {
    let mut world = World::new();
    world.ledger.state.times_set = 1;
    assert_durable(&world.ledger.state, &world.journal);
}

#[test]
#[should_panic(expected = r#"a checkpoint changes these fields of the state: ["pools"]"#)]
fn derived_data_that_a_checkpoint_rebuilds_differently_is_found() {
    let mut world = World::licensed(100);
    world.ledger.state.pools.has_warnings = true;
    assert_durable(&world.ledger.state, &world.journal);
}
