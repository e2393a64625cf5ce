//! Golden bytes of events, records, intents and batches, which must stay readable forever.
//!
//! Each line of a golden file is `name hex`. `UPDATE=1` adds missing lines and never removes any. A new format needs a
//! new number.

use std::fmt::Write as _;
use std::fs;
use std::path::PathBuf;

use bytes::Bytes;
use quartermaster_core::codec;
use quartermaster_core::domain::account::oidc::OidcRefusal;
use quartermaster_core::domain::account::user::{Right, Token, TokenKind, User};
use quartermaster_core::domain::accounting::settlement::{Days, SettleUsage};
use quartermaster_core::domain::cluster::backup::{Backup, BackupEvent};
use quartermaster_core::domain::cluster::node::{NodeAddress, Ticket};
use quartermaster_core::domain::cluster::policy::{Choice, Policy};
use quartermaster_core::domain::cluster::settings::Settings;
use quartermaster_core::domain::command::{Command, CommandKind, IdempotencyKey, Intent, IntentId};
use quartermaster_core::domain::engine::record::{Outcome, RECORD_FORMAT, Record};
use quartermaster_core::domain::event::{DayClosed, DayTotals, DayUse, Event, ReportCounted};
use quartermaster_core::domain::license::acceptance::{Acceptance, Remainder};
use quartermaster_core::domain::license::program::ProgramTerms;
use quartermaster_core::domain::license::term::{IssueOrder, LevelLimit};
use quartermaster_core::domain::license::{Format, License, Term};
use quartermaster_core::domain::name::{Map, Name, Set};
use quartermaster_core::domain::pool::{CreatePool, EditPool, Members, MoveSlaves, Quota};
use quartermaster_core::domain::refusal::Refusal;
use quartermaster_core::domain::rules::Rules;
use quartermaster_core::domain::seat::binding::{Binding, Count, Holders};
use quartermaster_core::domain::seat::event::{EndCause, SeatEvent};
use quartermaster_core::domain::seat::rules::{Principal, SeatRules};
use quartermaster_core::domain::seat::{Need, QueueEntry, SeatCommand, Session};
use quartermaster_core::domain::slave::{Level, Range, ReportRefusal, ReportStatus, Row};
use quartermaster_core::domain::source::SourceCommand;
use quartermaster_core::domain::state::{FIRST_RULES, NEWEST_RULES};
use quartermaster_core::domain::stored::batch::encode_batch;
use quartermaster_core::domain::stored::words::Word;
use quartermaster_core::domain::time::{Day, Moment, WrongDays};
use quartermaster_core::domain::usage::batch::{CountedBatch, ReportBatch};
use quartermaster_core::domain::version::{Condition, Conditional};
use quartermaster_testkit::world::{
    START, decode_batch, init, issuer, license, report, restore, rules_since, source_description, source_events,
    source_reading, source_verdict, stamp, system,
};

use crate::stored_variants::variant_name;

/// Events with realistic values, which show changes to nested types that the samples of `stored_variants.rs` cannot.
#[expect(clippy::too_many_lines, reason = "a list of samples")]
fn events() -> Vec<Event> {
    let counted = |status| ReportCounted {
        slave: "S1".into(),
        sequence: Some(7),
        epoch: "e".into(),
        report_id: "r".into(),
        status,
        pool: Some(1),
        stack: "enterprise".into(),
        requested_pool: "".into(),
        bytes: 5,
        disallowed: 1,
        rows: [Row {
            bytes: 5,
            sourcetype: "syslog".into(),
            host: "h".into(),
            source: "/x".into(),
            index: "main".into(),
        }]
        .into(),
        levels: vec![Level { name: "shards".into(), value: 3 }],
    };
    let calendar = stamp(START).calendar;
    let members = Members { all: true, named: Set::unit("S1".into()) };
    let address = NodeAddress { name: "n1".into(), peer: "h:1".into(), api: "http://h:2".into() };
    let used = DayUse { used_bytes: 5, quota_bytes: 4 };
    let totals = DayTotals {
        bytes: 5,
        unpooled_bytes: 0,
        reports: 1,
        pools: Map::unit(1, used),
        stacks: Map::unit("enterprise".into(), used),
    };
    let user = User {
        password: "$argon2id".into(),
        password_version: 2,
        roles: Set::unit("viewer".into()),
        disabled: false,
        slave: Some("S1".into()),
        created: Moment(1),
    };
    let token = Token {
        id: 1,
        version: 1,
        user: "ann".into(),
        hash: [3; 32],
        kind: TokenKind::Api,
        label: "ci".into(),
        created: Moment(1),
        expires: Moment(2),
    };
    let settings = Settings::new("Europe/Berlin".into());
    let id = [9; 32];
    vec![
        Event::ClusterInitialized {
            cluster_id: "c".into(),
            name: "test".into(),
            settings: settings.clone(),
            calendar,
            rules: Rules::new(1),
        },
        Event::SettingsChanged { settings },
        Event::RulesAdopted { rules: Rules::new(2) },
        Event::KeyTrusted { key: issuer() },
        Event::KeyDistrusted { key: issuer().id },
        Event::LicenseInstalled { license: Box::new(license("one", 100)) },
        Event::LicenseRemoved { license: id },
        Event::LicenseStarted { license: id },
        Event::LicenseExpired { license: id },
        Event::WarningsReset { stack: "enterprise".into(), through: Day(3) },
        Event::GroupActivated { group: "Free".into() },
        Event::PoolCreated {
            uid: 1,
            name: "p".into(),
            stack: "enterprise".into(),
            quota: Quota::Max,
            members: members.clone(),
            description: "d".into(),
            fixed: false,
        },
        Event::PoolEdited { name: "p".into(), quota: Quota::Bytes(300), members, description: "d".into() },
        Event::PoolOwnerSet { pool: "p".into(), owner: Some("team".into()) },
        Event::PoolDeleted { name: "p".into() },
        Event::ReportCounted(counted(ReportStatus::Accepted)),
        Event::ReportCounted(counted(ReportStatus::Duplicate)),
        Event::ReportCounted(counted(ReportStatus::Late(Day(3)))),
        Event::ReportCounted(counted(ReportStatus::Refused(ReportRefusal::TooOld))),
        Event::ReportCounted(counted(ReportStatus::Refused(ReportRefusal::Malformed))),
        Event::DayClosed(Box::new(DayClosed { day: Day(3), totals: totals.clone(), bulk_head: [5; 32], calendar })),
        Event::SlaveEdited { slave: "S1".into(), label: "web".into() },
        Event::SlaveForgotten { slave: "S1".into() },
        Event::UserPut { name: "ann".into(), user },
        Event::UserDeleted { name: "ann".into() },
        Event::RolePut { name: "r".into(), rights: Right::known(FIRST_RULES).collect(), builtin: true },
        Event::RoleDeleted { name: "r".into() },
        Event::TokenPut { token: Token { kind: TokenKind::Restricted, ..token.clone() } },
        Event::TokenPut { token },
        Event::TokensUsed { ids: vec![1, 300] },
        Event::TokensEnded { ids: vec![1, 300] },
        Event::LockedOut { user: "ann".into(), address: "::1".into(), until: Moment(5) },
        Event::LocksEnded { locks: vec![("ann".into(), "::1".into())] },
        Event::TicketCreated { ticket: Ticket { node: 2, hash: [4; 32], expires: Moment(9) } },
        Event::TicketsEnded { nodes: vec![2] },
        Event::NodeJoined { node: 2, address },
        Event::NodeRemoved { node: 2 },
        Event::StateMarked,
        Event::GapClosed { slave: "S1".into(), epoch: "e".into(), range: Range { first: 1, last: 4 } },
        Event::EpochClosed { slave: "S1".into(), epoch: "e".into() },
        Event::CalendarChanged { calendar },
        Event::UserGroupPut { name: "team".into(), roles: Set::unit("viewer".into()) },
        Event::UserGroupMembers { name: "team".into(), joined: vec!["ann".into()], left: vec!["bob".into()] },
        Event::UserGroupDeleted { name: "team".into() },
        Event::PolicySet { policy: Policy::WorkersBeyondFree, choice: Choice::Clamp },
        Event::LicenseRevoked { license: id, series: None },
        Event::LicenseRevoked { license: id, series: Some((Format::Nuix, "i".into())) },
        Event::LicenseInstalled { license: Box::new(of_every_term()) },
        Event::LicenseInstalled { license: Box::new(of_a_program()) },
        Event::UserUnlocked { name: "ann".into() },
        Event::AdminReset { request: [7; 32] },
        Event::TimeSet { to: Moment(START), calendar, wrong: Some(WrongDays { from: calendar.today, by: 3 }) },
        Event::Backup(BackupEvent::Scheduled { every_ms: 300, keep: 14 }),
        Event::Backup(BackupEvent::Began { node: 2 }),
        Event::Backup(BackupEvent::Ended(Box::new(backup()))),
        Event::ClusterRestored(Box::new(restore())),
        Event::DaySettled { day: Day(3), totals: Box::new(totals) },
    ]
    .into_iter()
    .chain(seat_events())
    .chain(crate::surveys::sample_events())
    .chain([crate::mirrors::sample_event()])
    .chain(crate::script::jobs::events())
    .chain(source_events().map(Event::Source))
    .chain(crate::fair_use::sample_events())
    .chain(crate::oidc::sample_events())
    .chain(crate::gates::sample_events())
    .chain([crate::accounting::sample_event(), crate::late_usage::sample_event()])
    .chain([
        Event::ExpiryAccepted { license: id, acceptance: acceptance().into() },
        Event::AcceptanceWithdrawn { license: id },
        crate::accounting::sample_correction().1,
        Event::UsageSettled(SettleUsage { days: Days { from: Day(7), to: Day(9) }, pool: Some("web".into()) }),
        Event::ShortagesRecorded { license: id, short: [["seats".into(), "review".into()]].into() },
        crate::accounting::sample_acceptance(),
    ])
    .collect()
}

fn acceptance() -> Acceptance {
    let remaining = vec![Remainder { kind: "seats".into(), name: "review".into(), amount: 3 }];
    Acceptance { expires: Moment(9), remaining, user: "ann".into(), at: Moment(5), short: None }
}

/// Every event about seats, and a license that grants some.
fn seat_events() -> Vec<Event> {
    let (seat_type, until) = (Name::from("review"), Moment(9));
    let reserved_for = Some(Principal::Group("lab".into()));
    let session = Session {
        id: 7,
        seat_type: seat_type.clone(),
        user: "ann".into(),
        address: "::1".into(),
        client: "job 4".into(),
        workers: 2,
        reservation: reserved_for,
        since: Moment(3),
        waited_ms: 2,
        last_heartbeat: Moment(4),
        ends: until,
        borrowed: true,
        token: Some(5),
    };
    let queue_entry = QueueEntry {
        id: 8,
        seat_type: seat_type.clone(),
        user: "bob".into(),
        address: "::1".into(),
        client: "".into(),
        need: Need { least: 1, most: 3 },
        rank: 255,
        principals: vec![Principal::User("bob".into())],
        since: Moment(3),
        ends: until,
    };
    let rules = SeatRules {
        allow: Some(Set::unit(Principal::User("ann".into()))),
        per_user: Some(2),
        priorities: Map::unit(Principal::Group("lab".into()), 9),
        ..SeatRules::default()
    };
    let causes = [
        EndCause::Returned,
        EndCause::LeaseEnded,
        EndCause::Released,
        EndCause::CredentialEnded,
        EndCause::HolderGone,
        EndCause::Hopeless,
        EndCause::LeaseEndedEarlier,
    ];
    let ended = causes.map(|cause| SeatEvent::Ended { ids: vec![7, 300], cause });
    let events = [
        SeatEvent::Taken { session: Box::new(session), hash: Some([3; 32]) },
        SeatEvent::Queued { entry: Box::new(queue_entry) },
        SeatEvent::Kept { id: 7, until },
        SeatEvent::Claimed { id: 7, token: 5, version: 2, hash: [4; 32], until },
        SeatEvent::Borrowed { id: 7, until },
        SeatEvent::Reserved { seat_type: seat_type.clone(), principal: Principal::User("ann".into()), seats: 3 },
        SeatEvent::RulesSet { seat_type, rules: Box::new(rules) },
        SeatEvent::OutageEnded { began: Moment(1), ended: until },
        SeatEvent::Extended { leases: vec![(7, until)], next: Some(300) },
    ];
    let license =
        Event::LicenseInstalled { license: Box::new(quartermaster_testkit::world::seats("seats", "review", 10, 6)) };
    let token = Token {
        id: 5,
        version: 1,
        user: "ann".into(),
        hash: [3; 32],
        kind: TokenKind::Seat,
        label: "review".into(),
        created: Moment(1),
        expires: Moment(2),
    };
    let seats = events.into_iter().chain(ended).chain(binding_events(until)).map(Event::Seat);
    [license, Event::TokenPut { token }].into_iter().chain(seats).collect()
}

/// A license with one of each term that is no meter, and of the last format and grant.
fn of_every_term() -> License {
    let mut license = License { kind: "enterprise".into(), ..license("every term", 100) };
    let limits = [Some(7), None].map(|limit| Term::Level(LevelLimit { level: "nodes".into(), limit }));
    license.terms.extend(limits);
    license.terms.push(Term::Features(Set::unit("bigstore".into())));
    license.terms.push(Term::Cluster("test".into()));
    license.terms.push(Term::Issue(IssueOrder { series: "s".into(), number: 3 }));
    license
}

fn of_a_program() -> License {
    let terms = ProgramTerms { sites: vec![[7; 32]], releases_until: Moment(5), grace_ms: 6, borrow_ms: 7 };
    License { terms: vec![Term::Program(terms)], ..license("program", 100) }
}

/// A backup that failed.
pub(crate) fn backup() -> Backup {
    Backup {
        node: 2,
        began: Moment(1),
        ended: Moment(2),
        seq: 300,
        bytes: 5,
        error: "disk full".into(),
        scheduled: true,
    }
}

/// One record with each outcome, and some refusals with realistic values.
fn records() -> Vec<(&'static str, Record)> {
    let refused = [
        Refusal::RuleBroken { what: codec::decode(1, &codec::encode(1, &"x")).expect("any string is a word") },
        Refusal::QuotaBeyondStack { asked_bytes: 71, free_bytes: 70 },
        Refusal::NodeWasRemoved { node: 2 },
        Refusal::SlaveReportedToday { slave: "S1".into() },
        Refusal::NoSuchSeatType { seat_type: "review".into() },
        Refusal::ReservedBeyondCount { seat_type: "review".into(), asked: 3, free: 2, count: 9 },
        Refusal::RoleInGroup { role: "viewer".into(), group: "team".into() },
        Refusal::NoAccountSeat { taken: 3, seats: 2 },
        Refusal::AuditThreshold { seat_type: "review".into(), read: 1, asked: 2, threshold: 2 },
        Refusal::SignedBasicRefused,
        Refusal::NoSuchChoice { policy: Policy::SignedBasic, choice: Choice::Clamp },
        Refusal::AdminResetUsed,
        Refusal::RestrictedToken,
        Refusal::Oidc(OidcRefusal::LastPassword { user: "ann".into() }),
        Refusal::SeatTokenOnly { id: 7 },
        Refusal::ChangedMeanwhile { what: Word::POOL, name: "web".into() },
        Refusal::NameTaken { what: Word::ROLE, name: "ops".into() },
        Refusal::NoSuchSource { source: "lm".into() },
        Refusal::BorrowBeyondLicense { seat_type: "sim".into(), longest_ms: 60_000 },
        Refusal::ReadingStale {
            seat_type: "sim".into(),
            source: "lm".into(),
            feature: "f".into(),
            read: Some(Moment(1)),
        },
        Refusal::SeatTypeBound { seat_type: "sim".into(), source: "lm".into() },
        Refusal::SeatTypeLicensed { seat_type: "sim".into() },
        Refusal::FeatureBound { feature: "f".into(), seat_type: "sim".into() },
    ];
    let counted =
        Outcome::Done(events().into_iter().filter(|event| matches!(event, Event::ReportCounted(_))).collect());
    let batch = Outcome::Counted(CountedBatch::new(&ReportBatch::default(), &counted.reports()));
    let reports = ReportBatch::from([report("s1", 1, 5)]);
    let mut uniform = reports.reports();
    (uniform[0].status, uniform[0].pool, uniform[0].stack) = (ReportStatus::Accepted, Some(1), "enterprise".into());
    let repeated = Outcome::Counted(CountedBatch::new(&reports, &uniform));
    let outcomes = [Outcome::Done(vec![Event::StateMarked]), counted, batch, repeated, Outcome::Repeated { seq: 3 }];
    let outcomes = outcomes.into_iter().chain(refused.map(Outcome::Refused));
    let record = |outcome| Record {
        seq: 17,
        at: Moment(START),
        actor: system(),
        intent: IntentId { node: 1, run: 2, number: 3 },
        key: Some(IdempotencyKey { key: "k".into(), body: [6; 32] }),
        kind: CommandKind::ExpireLicense,
        outcome,
        details: None,
        is_demoted: false,
    };
    outcomes.map(|outcome| ("Record", record(outcome))).collect()
}

fn batches() -> [(&'static str, Vec<u8>); 12] {
    let first = [init(), Command::ReportUsage { reports: [report("s1", 1, 5)].into() }, Command::Mark];
    let conditions = [Condition::OneOf(vec![[7; 8]]), Condition::Exists, Condition::Absent];
    let conditional = conditions.map(|condition| conditional(condition, Command::DeletePool { pool: "web".into() }));
    let moving = Command::MoveSlaves(MoveSlaves { pool: "web".into(), slaves: vec!["s1".into()] });
    let read = SourceCommand::Report {
        source: "lm".into(),
        description: Some(source_description(2)),
        reading: source_reading(7),
        verdict: None,
        holders: None,
    };
    let assess = SourceCommand::Report {
        source: "lm".into(),
        description: None,
        reading: source_reading(7),
        verdict: Some(source_verdict(4)),
        holders: None,
    };
    let sources = [read, SourceCommand::Forget { source: "lm".into() }].map(Command::Source);
    let (pool, stack, description) = ("web".into(), "enterprise".into(), "d".into());
    let create = CreatePool {
        pool,
        stack,
        quota: Quota::Max,
        members: Members::default(),
        description,
        owner: Some("team".into()),
        policy: None,
    };
    let edit = EditPool {
        pool: "web".into(),
        quota: None,
        members: None,
        append: false,
        description: None,
        owner: Some(None),
        policy: None,
    };
    let owned = [Command::CreatePool(create), Command::EditPool(edit)];
    [
        batch(first.into()),
        batch([conditional.into(), vec![moving]].concat()),
        batch(sources.into()),
        batch(owned.into()),
        batch(crate::oidc::sample_commands()),
        batch(vec![Command::Source(assess)]),
        batch(binding_commands()),
        batch(crate::gates::sample_commands()),
        batch(crate::surveys::sample_commands()),
        batch(vec![crate::replacement::instead_of(&["old"], license("new", 5)), crate::accounting::sample_command()]),
        batch(vec![crate::accounting::sample_correction().0]),
        batch(vec![crate::mirrors::sample_command()]),
    ]
    .map(|bytes| ("Batch", bytes.to_vec()))
}

fn binding() -> Binding {
    Binding { source: "lm".into(), feature: "f".into(), spare: 1 }
}

fn binding_events(until: Moment) -> [SeatEvent; 4] {
    [
        SeatEvent::Bound { seat_type: "sim".into(), binding: binding() },
        SeatEvent::Unbound { seat_type: "sim".into() },
        SeatEvent::Counted {
            seat_type: "sim".into(),
            count: Count { issued: 20, outside: 3, unmatched: 1, at: Moment(1), until },
        },
        SeatEvent::CountExpired { seat_type: "sim".into() },
    ]
}

fn binding_commands() -> Vec<Command> {
    let count = SourceCommand::Report {
        source: "lm".into(),
        description: None,
        reading: source_reading(7),
        verdict: Some(source_verdict(4)),
        holders: Some(Box::new(Holders { interval_ms: 30_000, hosts: vec![("f".into(), vec![("ci-1".into(), 2)])] })),
    };
    vec![
        Command::Seat(SeatCommand::Bind { seat_type: "sim".into(), binding: binding(), reservations: None }),
        Command::Source(count),
        Command::Seat(SeatCommand::Unbind { seat_type: "sim".into() }),
    ]
}

fn conditional(condition: Condition, command: Command) -> Command {
    Command::Conditional(Box::new(Conditional { condition, command }))
}

fn batch(commands: Vec<Command>) -> Bytes {
    let intents = commands.into_iter().zip(0..).map(|(command, number)| {
        Intent { id: IntentId { node: 1, run: 2, number }, actor: system(), key: None, command, origin: None }
            .encode(NEWEST_RULES)
    });
    encode_batch(&stamp(START), &intents.collect::<Vec<_>>())
}

pub(crate) fn list(file: &str) -> (PathBuf, Vec<(String, Vec<u8>)>) {
    let path = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("../../tests/golden").join(file);
    let text = fs::read_to_string(&path).unwrap_or_default();
    let line = |line: &str| {
        let (name, digits) = line.split_once(' ').expect("a line is a name and its bytes");
        (name.to_owned(), hex::decode(digits).expect("hexadecimal"))
    };
    let lines = text.lines().map(line).collect();
    (path, lines)
}

/// The lines of a golden file, after a check that it holds the bytes that are written today.
pub(crate) fn golden_lines(file: &str, today: &[(impl AsRef<str>, Vec<u8>)]) -> Vec<(String, Vec<u8>)> {
    let (path, mut lines) = list(file);
    for (name, bytes) in today {
        let name = name.as_ref();
        if lines.iter().any(|(_, old)| old == bytes) {
            continue;
        }
        assert!(
            std::env::var_os("UPDATE").is_some(),
            "tests/golden/{file} lacks this {name}; if it is new, add it with UPDATE=1: {}",
            hex::encode(bytes)
        );
        lines.push((name.to_owned(), bytes.clone()));
    }
    if std::env::var_os("UPDATE").is_some() {
        let text = lines.iter().fold(String::new(), |mut text, (name, bytes)| {
            writeln!(text, "{name} {}", hex::encode(bytes)).expect("writing to a string cannot fail");
            text
        });
        fs::write(path, text).expect("a golden file is written");
    }
    lines
}

#[test]
fn every_event_that_was_ever_written_is_read_and_written_again_unchanged() {
    let events = events();
    let today: Vec<_> = events.iter().map(|event| (variant_name(event), codec::encode(RECORD_FORMAT, event))).collect();
    for (name, bytes) in golden_lines("events", &today) {
        let event: Event = codec::decode(RECORD_FORMAT, &bytes).unwrap_or_else(|error| panic!("{name}: {error}"));
        assert_eq!(codec::encode(RECORD_FORMAT, &event), bytes, "{name}");
    }
}

#[test]
fn every_record_and_batch_that_was_ever_written_is_read_and_written_again_unchanged() {
    let records = records();
    let today: Vec<_> = records.iter().map(|(name, record)| (*name, record.encode().to_vec())).collect();
    for (name, bytes) in golden_lines("records", &today) {
        let record = Record::decode(&bytes).unwrap_or_else(|error| panic!("{name}: {error}"));
        assert_eq!(record.encode(), bytes, "{name}");
    }
    for (name, bytes) in golden_lines("batches", &batches()) {
        let (stamp, intents) = decode_batch(&bytes).unwrap_or_else(|error| panic!("{name}: {error}"));
        let encode =
            |rules| encode_batch(&stamp, &intents.iter().map(|intent| intent.encode(rules)).collect::<Vec<_>>());
        assert!(
            rules_since(FIRST_RULES).into_iter().any(|rules| encode(rules) == bytes),
            "{name}: some rules write these bytes"
        );
    }
}

/// Damaged bytes could otherwise nest them until the stack overflows.
#[test]
fn a_condition_inside_a_condition_is_not_decoded() {
    let inner = conditional(Condition::Exists, Command::Mark);
    assert!(decode_batch(&batch(vec![inner.clone()])).is_ok());
    assert!(decode_batch(&batch(vec![conditional(Condition::Exists, inner)])).is_err());
}

/// A decoder that believed the length would end the process.
#[test]
fn a_huge_length_anywhere_in_an_event_takes_no_memory() {
    for event in events() {
        let bytes = codec::encode(1, &event);
        for at in 1..bytes.len() {
            let forged = [&bytes[..at], &[253], &(1_u64 << 60).to_le_bytes(), &bytes[at + 1..]].concat();
            assert_ne!(codec::decode::<Event>(1, &forged).as_ref(), Ok(&event));
        }
    }
}
