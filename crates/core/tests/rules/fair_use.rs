//! Per-account limits at their boundaries. Only the offending account may be refused.

use std::assert_matches;
use std::sync::Arc;

use quartermaster_core::codec;
use quartermaster_core::codec::sha256::sha256;
use quartermaster_core::domain::account::user::{TokenKind, UserCommand};
use quartermaster_core::domain::command::{Class, Command, CommandKind, IdempotencyKey};
use quartermaster_core::domain::engine::record::{Outcome, Record};
use quartermaster_core::domain::event::Event;
use quartermaster_core::domain::fair_use::repeats::RefusalCount;
use quartermaster_core::domain::fair_use::{self, Consumption, Entry, Limit};
use quartermaster_core::domain::job::{JobCommand, Kind, NewJob};
use quartermaster_core::domain::name::{Name, Set};
use quartermaster_core::domain::refusal::Refusal;
use quartermaster_core::domain::rules::Rules;
use quartermaster_core::domain::seat::{Checkout, OverflowPolicy, SeatCommand};
use quartermaster_core::domain::slave::{Report, ReportRefusal, ReportStatus, Row};
use quartermaster_core::domain::source::{Description, Meter, SourceCommand};
use quartermaster_core::domain::state::{NEWEST_RULES, RULES_7, RULES_8};
use quartermaster_core::domain::stored::words::Word;
use quartermaster_core::domain::time::Moment;
use quartermaster_testkit::assert_durable;
use quartermaster_testkit::world::{DAY_MS, World, report, seats, source_description, source_reading, system};

use crate::golden::golden_lines;

const HOUR_MS: u64 = 3_600_000;
const MIB: u64 = 1 << 20;
const PIB: u64 = 1 << 50;
const COUNTED: ReportStatus = ReportStatus::Accepted;
const TOO_MANY_BYTES: ReportStatus = ReportStatus::Refused(ReportRefusal::TooManyBytes);
const TOO_MANY_IDS: ReportStatus = ReportStatus::Refused(ReportRefusal::TooManyReportIds);

/// Has reporters `idx1` and `idx7` that are bound to slaves of their names, unbound reporters `fleet` and `other`, a
/// holder of seats `ci`, and a viewer `guest`.
fn world(rules: Rules) -> World {
    let mut world = World::licensed_under(rules, 1_000);
    let bound = ["idx1", "idx7"].map(|name| (name, "reporter", Some(name.into())));
    let unbound = [("fleet", "reporter"), ("other", "reporter"), ("ci", "seat_holder"), ("guest", "viewer")];
    for (name, role, slave) in bound.into_iter().chain(unbound.map(|(name, role)| (name, role, None))) {
        let (name, password, roles) = (name.into(), "$argon2id$x".into(), Set::unit(role.into()));
        assert!(is_done(&run(
            &mut world,
            "admin",
            Command::User(UserCommand::CreateUser { name, password, roles, slave, source: None })
        )));
    }
    world
}

fn run(world: &mut World, user: &str, command: Command) -> Outcome {
    world.run(world.user(user), command)
}

fn is_done(outcome: &Outcome) -> bool {
    matches!(outcome, Outcome::Done(_))
}

fn send(world: &mut World, user: &str, reports: impl IntoIterator<Item = Report>) -> Vec<ReportStatus> {
    let mut statuses = Vec::new();
    for some in reports.into_iter().collect::<Vec<_>>().chunks(2_500) {
        let outcome = run(world, user, Command::ReportUsage { reports: some.into() });
        statuses.extend(outcome.reports().iter().map(|counted| counted.status.clone()));
    }
    statuses
}

fn with_ids(now: u64, slave: &str, ids: std::ops::Range<u32>) -> impl Iterator<Item = Report> {
    let time = Some(Moment(now));
    ids.map(move |id| Report { sequence: None, report_id: id.to_string().into(), time, ..report(slave, 0, 1) })
}

/// Sets an account's counters, for limits that would take too long to reach.
fn spend(world: &mut World, user: &str, spent: Consumption) {
    world.ledger.state.fair_use.load(Entry::Account(user.into(), spent));
}

fn audit_records(world: &World, kind: CommandKind) -> usize {
    let audit = world.journal.iter().filter(|stored| stored.class == Class::Audit);
    audit.filter(|stored| Record::decode(&stored.bytes).expect("it is well-formed").kind == kind).count()
}

fn limited(world: &World) -> Vec<(&str, Limit)> {
    fair_use::limited(&world.ledger.state).map(|(user, limit)| (user.as_str(), limit)).collect()
}

pub(crate) fn checkout() -> Command {
    let (seat_type, address, client) = (Some("review".into()), "10.0.0.5".into(), "".into());
    let overflow_policy = OverflowPolicy::Refuse;
    Command::Seat(SeatCommand::Checkout {
        request: Checkout { seat_type, workers: None, overflow_policy, hash: None, queue: false, address, client },
        short_lease: false,
    })
}

fn login(world: &mut World, user: &str) -> Outcome {
    let (hash, kind) = (sha256(&[&world.journal.len().to_be_bytes()]), TokenKind::Session);
    let create = UserCommand::CreateToken { user: user.into(), hash, kind, label: "".into(), ttl_ms: 60_000 };
    run(world, user, Command::User(create))
}

fn describe(world: &mut World, user: &str, source: &str, description: Arc<Description>) -> Outcome {
    let (source, description, reading) = (source.into(), Some(description), source_reading(1));
    run(
        world,
        user,
        Command::Source(SourceCommand::Report { source, description, reading, verdict: None, holders: None }),
    )
}

/// A description of so many meters, whose names have this length.
fn meters(count: usize, length: usize) -> Arc<Description> {
    let meter =
        |number| Meter { name: format!("{number:0length$}").into(), unit: "".into(), daily: false, limit: None };
    Arc::new(Description { licenses: Vec::new(), meters: (0..count).map(meter).collect() })
}

#[test]
fn one_report_can_no_longer_fill_the_days_total() {
    let overflow = ReportStatus::Refused(ReportRefusal::Overflow);
    for (rules, hostile, honest) in [(RULES_7, COUNTED, overflow.clone()), (RULES_8, overflow, COUNTED)] {
        let mut world = world(rules);
        let rows = (0..2_048).map(|row| Row { bytes: 8 * PIB - u64::from(row == 0), ..Row::default() }).collect();
        assert_eq!(send(&mut world, "idx7", [Report { rows, ..report("idx7", 1, 0) }]), [hostile]);
        assert_eq!(send(&mut world, "idx1", [report("idx1", 1, 5)]), [honest]);
    }
}

#[test]
fn a_slave_reports_8_pib_a_day_whether_its_account_is_bound_or_not() {
    for user in ["idx7", "fleet"] {
        let mut world = world(NEWEST_RULES);
        assert_eq!(send(&mut world, user, [report("idx7", 1, 4 * PIB)]), [COUNTED]);
        let reports = [(2, 4 * PIB - 1), (3, 2), (3, 1), (4, 1), (4, 0)].map(|(at, bytes)| report("idx7", at, bytes));
        assert_eq!(send(&mut world, user, reports), [COUNTED, TOO_MANY_BYTES, COUNTED, TOO_MANY_BYTES, COUNTED]);
        assert_eq!(send(&mut world, "fleet", [report("idx2", 1, 7)]), [COUNTED]);
        assert_eq!(
            (world.ledger.state.usage.today.bytes, limited(&world)),
            (8 * PIB + 7, vec![(user, Limit::UsageBytes)])
        );
        assert_durable(&world.ledger.state, &world.journal);
        world.now += DAY_MS;
        assert_eq!(send(&mut world, user, [report("idx7", 5, 1)]), [COUNTED]);
        assert_eq!(limited(&world), []);
    }
}

#[test]
fn an_unbound_account_uses_up_neither_the_day_nor_the_limit_of_a_bound_one() {
    let mut world = world(NEWEST_RULES);
    let full = send(&mut world, "fleet", (1..=128).map(|slave| report(&format!("idx{slave}"), 1, 8 * PIB)));
    assert_eq!(full, vec![COUNTED; 128]);
    let late = Report { time: Some(Moment(world.now - DAY_MS)), ..report("new", 2, 1) };
    assert_eq!(send(&mut world, "fleet", [report("new", 1, 1), late]), [TOO_MANY_BYTES; 2]);
    assert_eq!(send(&mut world, "idx1", [report("idx1", 2, 5)]), [COUNTED]);
    assert_eq!(send(&mut world, "other", [report("new", 1, 5)]), [COUNTED]);
    run(&mut world, "admin", Command::User(UserCommand::UnlockUser { name: "fleet".into() }));
    assert_eq!(send(&mut world, "fleet", [report("new", 2, 1)]), [COUNTED]);
}

#[test]
fn report_ids_are_limited_by_slave_and_by_account_for_each_hour() {
    let mut world = world(NEWEST_RULES);
    let now = world.now;
    for (user, slave) in [("idx7", "idx7"), ("fleet", "idx2")] {
        let statuses = send(&mut world, user, with_ids(now, slave, 0..36_001));
        assert_eq!(statuses, [vec![COUNTED; 36_000], vec![TOO_MANY_IDS]].concat());
        assert_eq!(send(&mut world, user, with_ids(now, slave, 0..1)), [ReportStatus::Duplicate]);
        assert_eq!(send(&mut world, user, [report(slave, 1, 1)]), [COUNTED], "a sequence needs no id");
    }
    assert_durable(&world.ledger.state, &world.journal);
    world.ledger.state.fair_use.load(Entry::Ids(("fleet".into(), "".into()), 999_999));
    assert_eq!(send(&mut world, "fleet", with_ids(now, "idx3", 0..2)), [COUNTED, TOO_MANY_IDS]);
    assert_eq!(send(&mut world, "idx1", with_ids(now, "idx1", 0..1)), [COUNTED]);
    world.now += HOUR_MS;
    assert_eq!(send(&mut world, "idx7", with_ids(now + HOUR_MS, "idx7", 36_000..36_002)), [COUNTED; 2]);
}

#[test]
fn beyond_two_million_slaves_an_account_adds_ten_thousand_a_day() {
    let mut world = world(NEWEST_RULES);
    send(&mut world, "fleet", [report("0-0", 1, 1)]);
    // Only their number matters, so they share one value: real ones would take 2 GB.
    let one = Arc::clone(world.ledger.state.slaves.get("0-0").expect("it has reported"));
    for number in 1..1_999_000 {
        world.ledger.state.slaves.insert(format!("{number:07}").into(), Arc::clone(&one));
    }
    let added = send(&mut world, "fleet", (0..11_000).map(|slave| report(&format!("1-{slave}"), 1, 1)));
    assert_eq!(added, vec![COUNTED; 11_000]);
    let too_many = ReportStatus::Refused(ReportRefusal::TooManySlaves);
    assert_eq!(send(&mut world, "fleet", [report("new", 1, 1), report("0-0", 2, 1)]), [too_many.clone(), COUNTED]);
    assert_eq!(send(&mut world, "idx1", [report("idx1", 1, 1)]), [COUNTED]);
    spend(&mut world, "other", Consumption { extra_slaves: 9_999, ..Consumption::default() });
    let reports = [report("a", 1, 1), report("b", 1, 1), report("a", 2, 1)];
    assert_eq!(send(&mut world, "other", reports), [COUNTED, too_many, COUNTED]);
}

#[test]
fn audit_records_are_limited_but_a_seat_can_always_be_returned() {
    let mut world = world(NEWEST_RULES);
    run(
        &mut world,
        "admin",
        Command::InstallLicense { license: Box::new(seats("seats", "review", 9, 0)), replaced: None },
    );
    assert!(is_done(&run(&mut world, "ci", checkout())));
    for (user, most) in [("guest", 16 * MIB), ("idx7", 16 * MIB), ("ci", 256 * MIB), ("fleet", 256 * MIB)] {
        spend(&mut world, user, Consumption { audit_bytes: most - 1, ..Consumption::default() });
        assert!(is_done(&login(&mut world, user)));
        assert_eq!(login(&mut world, user), Outcome::Refused(Refusal::AccountLimit { limit: Limit::AuditBytes, most }));
    }
    assert!(!is_done(&run(&mut world, "ci", checkout())));
    assert!(is_done(&run(&mut world, "ci", Command::Seat(SeatCommand::Return { id: 1, ending: None }))));
    assert_eq!(send(&mut world, "idx7", [report("idx7", 1, 1)]), [COUNTED]);
    spend(&mut world, "admin", Consumption { audit_bytes: 1 << 60, ..Consumption::default() });
    assert!(is_done(&login(&mut world, "admin")) && is_done(&login(&mut world, "idx1")));
    assert_eq!(limited(&world).len(), 4);
}

#[test]
fn the_journal_takes_4_gib_of_an_account_and_1_tib_of_an_unbound_reporter() {
    // Later rules allow more for seats.
    let mut world = world(RULES_8);
    send(&mut world, "idx1", [report("idx1", 1, 1)]);
    assert_eq!(
        world.ledger.state.fair_use.spent("idx1").journal_bytes,
        world.journal.last().unwrap().bytes.len() as u64
    );
    for (user, most) in [("idx7", 4 << 30), ("ci", 4 << 30), ("fleet", 1 << 40)] {
        spend(&mut world, user, Consumption { journal_bytes: most - 1, ..Consumption::default() });
        assert_eq!(fair_use::check_journal(&world.ledger.state, user), Ok(()));
        spend(&mut world, user, Consumption { journal_bytes: most, ..Consumption::default() });
        let refusal = Refusal::AccountLimit { limit: Limit::JournalBytes, most };
        assert_eq!(fair_use::check_journal(&world.ledger.state, user), Err(refusal));
    }
    spend(&mut world, "admin", Consumption { journal_bytes: 1 << 60, ..Consumption::default() });
    assert_eq!(limited(&world), ["ci", "fleet", "idx7"].map(|user| (user, Limit::JournalBytes)));
}

#[test]
fn repeated_requests_leave_a_hundred_audit_records_a_day() {
    for (rules, kept) in [(RULES_7, 150), (RULES_8, 100)] {
        let mut world = world(rules);
        let key = || Some(IdempotencyKey { key: "k".into(), body: [0; 32] });
        for number in 0..150 {
            let refused = run(&mut world, "guest", Command::Seat(SeatCommand::Return { id: number, ending: None }));
            assert_matches!(refused, Outcome::Refused(Refusal::NotAllowed { .. }));
            world.run_keyed(
                world.user("guest"),
                key(),
                Command::User(UserCommand::ChangePassword {
                    name: "guest".into(),
                    password: "p".into(),
                    ends_tokens: false,
                }),
            );
            let (user, address) = (format!("made-up-{number}").into(), "10.0.0.5".into());
            assert!(is_done(&world.run(system(), Command::User(UserCommand::LockOut { user, address, for_ms: 1 }))));
        }
        let kinds = [CommandKind::ReturnSeat, CommandKind::LockOut, CommandKind::ChangePassword];
        // The first change of the password is no repeat.
        assert_eq!(kinds.map(|kind| audit_records(&world, kind)), [kept, kept, (kept + 1).min(150)]);
        run(&mut world, "idx1", Command::Seat(SeatCommand::Return { id: 1, ending: None }));
        world
            .run(system(), Command::User(UserCommand::LockOut { user: "ci".into(), address: "::1".into(), for_ms: 1 }));
        assert_durable(&world.ledger.state, &world.journal);
        world.now += DAY_MS;
        run(&mut world, "guest", Command::Seat(SeatCommand::Return { id: 1, ending: None }));
        let kinds = [CommandKind::ReturnSeat, CommandKind::LockOut, CommandKind::CountRefusals];
        assert_eq!(kinds.map(|kind| audit_records(&world, kind)), [kept + 2, kept + 1, usize::from(rules == RULES_8)]);
        assert_durable(&world.ledger.state, &world.journal);
    }
}

#[test]
fn different_refusals_leave_one_mib_of_audit_records_a_day() {
    let mut world = world(NEWEST_RULES);
    spend(&mut world, "guest", Consumption { repeat_bytes: MIB - 1, ..Consumption::default() });
    run(&mut world, "guest", Command::Seat(SeatCommand::Return { id: 1, ending: None }));
    run(&mut world, "guest", checkout());
    assert_eq!([CommandKind::ReturnSeat, CommandKind::TakeSeat].map(|kind| audit_records(&world, kind)), [1, 0]);
    assert_eq!(world.ledger.state.fair_use.unlisted().map(|counted| counted.count).sum::<u64>(), 1);
}

#[test]
fn a_demoted_refusal_that_is_proposed_again_is_counted_once() {
    let mut world = world(NEWEST_RULES);
    spend(&mut world, "guest", Consumption { repeat_bytes: MIB, ..Consumption::default() });
    let intent = world.intent(world.user("guest"), None, checkout());
    let applied = world.batch(&[intent.clone(), intent]);
    assert_eq!(applied[1].record.outcome, Outcome::Repeated { seq: applied[0].record.seq });
    assert_eq!(world.ledger.state.fair_use.unlisted().map(|counted| counted.count).sum::<u64>(), 1);
}

#[test]
fn the_newest_description_counts_but_only_the_first_ones_of_a_day_are_audit_records() {
    let mut world = world(NEWEST_RULES);
    for nodes in 1..=12 {
        assert!(is_done(&describe(&mut world, "idx7", "idx7", source_description(nodes))));
    }
    assert_eq!(world.ledger.state.sources["idx7"].description, source_description(12));
    assert_eq!(audit_records(&world, CommandKind::DescribeSource), 10);
    // Each of these has a little more than 200 KB, so the sixth passes 1 MiB.
    (0..9).for_each(|_| drop(describe(&mut world, "idx1", "idx1", meters(1_000, 200))));
    assert_eq!(audit_records(&world, CommandKind::DescribeSource), 16);
    assert_durable(&world.ledger.state, &world.journal);
    spend(&mut world, "fleet", Consumption { description_bytes: 16 * MIB - 1, ..Consumption::default() });
    ["a", "b"].into_iter().for_each(|source| drop(describe(&mut world, "fleet", source, meters(1, 1))));
    assert_eq!(audit_records(&world, CommandKind::DescribeSource), 17);
}

#[test]
fn an_unbound_account_leaves_room_for_the_sources_of_bound_ones() {
    // Later rules allow larger sources.
    let mut world = world(RULES_8);
    for source in 0..2_000 {
        assert!(is_done(&describe(&mut world, "fleet", &source.to_string(), meters(10, 1))));
    }
    assert!(!is_done(&describe(&mut world, "fleet", "more", meters(0, 1))));
    assert!(!is_done(&describe(&mut world, "fleet", "0", meters(11, 1))));
    assert!(is_done(&describe(&mut world, "idx1", "idx1", meters(1_000, 1))));
    assert!(is_done(&describe(&mut world, "fleet", "0", meters(10, 2))), "it does not grow");
}

#[test]
fn a_flood_does_not_break_deduplication_for_other_accounts() {
    for (rules, is_remembered) in [(RULES_7, false), (RULES_8, true)] {
        let mut world = world(rules);
        run(
            &mut world,
            "admin",
            Command::InstallLicense { license: Box::new(seats("seats", "review", 9, 0)), replaced: None },
        );
        let key = |number: u32| Some(IdempotencyKey { key: number.to_string().into(), body: [0; 32] });
        let honest = world.intent(world.user("ci"), key(0), checkout());
        world.batch(std::slice::from_ref(&honest));
        let refused = || {
            Command::User(UserCommand::ChangePassword { name: "idx7".into(), password: "".into(), ends_tokens: false })
        };
        let flood: Vec<_> = (0..=100_000).map(|at| world.intent(world.user("idx7"), key(at), refused())).collect();
        world.batch(&flood);
        let replies = &world.ledger.state.replies;
        let has_key = |user: &str, key: &str| replies.keys.get(&Name::from(user), &Name::from(key)).is_some();
        assert_eq!([has_key("ci", "0"), has_key("idx7", "0"), has_key("idx7", "1")], [is_remembered, false, true]);
        assert_eq!(replies.intents.get(honest.id).is_some(), is_remembered);
    }
}

#[test]
fn one_accounts_jobs_leave_room_for_those_of_others() {
    let mut world = world(NEWEST_RULES);
    run(
        &mut world,
        "admin",
        Command::InstallLicense { license: Box::new(seats("seats", "review", 1_001, 0)), replaced: None },
    );
    let job = |session, number: u64| {
        let (key, label) = (format!("{session}-{number}").into(), "".into());
        let job = NewJob { session, key, kind: Kind::Processing, label, bytes: 0, run_ms: 1 };
        Command::Job(JobCommand::Submit(Box::new(job)))
    };
    for session in 1..=1_000 {
        run(&mut world, "ci", checkout());
        let jobs: Vec<_> = (0..100).map(|number| world.intent(world.user("ci"), None, job(session, number))).collect();
        assert!(world.batch(&jobs).iter().all(|applied| is_done(&applied.record.outcome)));
    }
    run(&mut world, "ci", Command::Job(JobCommand::Cancel { key: "1-99".into() }));
    let full = Refusal::TooMany { what: Word::JOBS_OF_USER, limit: 100_000 };
    assert_eq!(run(&mut world, "ci", job(1, 100)), Outcome::Refused(full));
    run(&mut world, "admin", checkout());
    assert!(is_done(&run(&mut world, "admin", job(1_001, 0))));
}

#[test]
fn made_up_names_take_half_of_the_lock_outs_at_most() {
    let mut world = world(NEWEST_RULES);
    let lock =
        |user: String| Command::User(UserCommand::LockOut { user: user.into(), address: "::1".into(), for_ms: 9 });
    let flood: Vec<_> = (0..=50_000).map(|name| world.intent(system(), None, lock(name.to_string()))).collect();
    assert_eq!(world.batch(&flood).iter().filter(|applied| is_done(&applied.record.outcome)).count(), 50_000);
    assert!(is_done(&world.run(system(), lock("admin".to_owned()))));
}

#[test]
fn a_binding_to_a_source_is_stored_and_ends_with_its_user() {
    let mut world = world(NEWEST_RULES);
    let (name, source) = (Name::from("fleet"), Some("lm".into()));
    let bind =
        UserCommand::EditUser { name: name.clone(), roles: None, disabled: None, slave: None, source: Some(source) };
    assert!(!is_done(&run(&mut world, "fleet", Command::User(bind.clone()))));
    assert!(is_done(&run(&mut world, "admin", Command::User(bind))));
    assert_eq!(
        ["lm", "other"].map(|source| is_done(&describe(&mut world, "fleet", source, meters(1, 1)))),
        [true, false]
    );
    assert_durable(&world.ledger.state, &world.journal);
    run(&mut world, "admin", Command::User(UserCommand::DeleteUser { name }));
    assert!(world.ledger.state.accounts.sources.is_empty());
}

fn sample_count() -> RefusalCount {
    let refusal = Refusal::AccountLimit { limit: Limit::JournalBytes, most: 9 };
    RefusalCount { user: "ann".into(), kind: CommandKind::CountRefusals, refusal, count: 7 }
}

pub(crate) fn sample_events() -> [Event; 2] {
    [
        Event::RefusalsCounted(Box::new(sample_count())),
        Event::UserBound { name: "ann".into(), source: Some("lm".into()) },
    ]
}

#[test]
fn demoted_records_and_counters_keep_their_bytes() {
    let mut world = world(RULES_8);
    (0..101).for_each(|id| drop(run(&mut world, "guest", Command::Seat(SeatCommand::Return { id, ending: None }))));
    let last = Record::decode(&world.journal.last().unwrap().bytes).unwrap();
    let spent = Consumption {
        usage_bytes: 1,
        extra_slaves: 2,
        journal_bytes: 3,
        audit_bytes: 4,
        repeat_bytes: 5,
        description_bytes: 6,
        reached: Some(Limit::NewSlaves),
    };
    let mut entries = vec![Entry::Account("ann".into(), spent), Entry::Unlisted(sample_count()), Entry::Hour(7)];
    entries.push(Entry::Ids(("ann".into(), "idx7".into()), 8));
    entries.extend(world.ledger.state.fair_use.entries().filter(|entry| matches!(entry, Entry::Repeats(..))));
    let today = [("Demoted", last.encode().to_vec()), ("Entries", codec::encode(1, &entries))];
    for (name, bytes) in golden_lines("fair-use", &today) {
        match name.as_str() {
            "Demoted" => assert_eq!(Record::decode(&bytes).unwrap().class(), Class::Bulk),
            _ => assert_eq!(codec::decode::<Vec<Entry>>(1, &bytes).unwrap(), entries),
        }
    }
}
