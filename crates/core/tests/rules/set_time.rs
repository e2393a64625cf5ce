//! Correcting cluster time after it has followed a wrong clock.

use std::assert_matches;

use quartermaster_core::domain::account::user::{TokenKind, UserCommand};
use quartermaster_core::domain::cluster::backup::{Backup, BackupCommand};
use quartermaster_core::domain::cluster::time::SetTime;
use quartermaster_core::domain::command::{Command, IdempotencyKey};
use quartermaster_core::domain::engine::record::Outcome;
use quartermaster_core::domain::license::{License, LicenseStatus};
use quartermaster_core::domain::name::Name;
use quartermaster_core::domain::refusal::Refusal;
use quartermaster_core::domain::seat::{Checkout, OverflowPolicy, SeatCommand};
use quartermaster_core::domain::slave::ReportStatus;
use quartermaster_core::domain::state::{NEWEST_RULES, RULES_6};
use quartermaster_core::domain::stored::batch::encode_batch;
use quartermaster_core::domain::time::{Day, Moment, Stamp};
use quartermaster_testkit::assert_durable;
use quartermaster_testkit::world::{DAY_MS, START, World, decode_batch, license, report, seats, stamp, system};

const YEARS: u64 = 1_800 * DAY_MS;
const HOUR: u64 = 3_600_000;

/// Returns a world with a 30-day license, seats, and 60 bytes used today.
fn world() -> World {
    let mut world = World::new();
    let month = License { expires: Moment(START + 30 * DAY_MS), ..license("month", 100) };
    world.run(world.admin(), Command::InstallLicense { license: Box::new(month), replaced: None });
    world.run(
        world.admin(),
        Command::InstallLicense { license: Box::new(seats("seats", "review", 2, 4)), replaced: None },
    );
    use_bytes(&mut world, 1, 60);
    world
}

fn use_bytes(world: &mut World, sequence: u64, bytes: u64) {
    world.run(world.admin(), Command::ReportUsage { reports: [report("s1", sequence, bytes)].into() });
}

/// Sets the time to that of the world, with this day open.
fn set(world: &mut World, to: u64, open: u64) -> Outcome {
    let calendar = stamp(open * DAY_MS).calendar;
    let outcome = world.run(world.admin(), Command::SetTime(SetTime { to: Moment(to), calendar }));
    world.now = to;
    outcome
}

#[test]
fn no_backup_counts_with_a_future_date() {
    for (rules, dated) in [(RULES_6, None), (NEWEST_RULES, Some(Moment(START + HOUR)))] {
        let mut world = World::under(rules);
        world.now += 31 * DAY_MS;
        let at = Moment(world.now);
        let backup = Backup { node: 1, began: at, ended: at, seq: 1, bytes: 9, error: "".into(), scheduled: true };
        world.run(system(), Command::Backup(BackupCommand::End(backup)));
        world.run(system(), Command::Backup(BackupCommand::Begin { node: 2 }));
        set(&mut world, START + HOUR, START / DAY_MS + 1);
        let (backups, stored) = (&world.ledger.state.backups, dated.unwrap_or(at));
        assert_eq!(backups.last_success(world.ledger.state.now), dated);
        assert_eq!((backups.running, &backups.kept[..]), (Some((2, stored)), &[(1, stored)][..]));
        assert_eq!(backups.last_scheduled.as_ref().map(|last| last.began), Some(stored));
    }
}

fn token(ttl_ms: u64, hash: u8) -> Command {
    let (user, label) = ("admin".into(), "".into());
    Command::User(UserCommand::CreateToken { user, hash: [hash; 32], kind: TokenKind::Api, label, ttl_ms })
}

fn checkout() -> Command {
    Command::Seat(SeatCommand::Checkout {
        request: Checkout {
            seat_type: Some("review".into()),
            workers: None,
            overflow_policy: OverflowPolicy::Refuse,
            hash: None,
            queue: false,
            address: "::1".into(),
            client: "".into(),
        },
        short_lease: false,
    })
}

fn status(world: &World) -> LicenseStatus {
    let state = &world.ledger.state;
    let month = state.licensing.licenses.values().find(|license| *license.label == *"month").expect("it is installed");
    month.status(state, state.now)
}

fn quota(world: &World) -> u64 {
    world.ledger.state.licensing.stacks.get(&Name::from("enterprise")).map_or(0, |stack| stack.quota_bytes)
}

#[test]
fn setting_time_back_revives_licenses_but_nothing_else() {
    let mut world = world();
    let today = Day(u32::try_from(START / DAY_MS).expect("a day"));
    world.run(world.admin(), token(DAY_MS, 1));
    world.run(world.admin(), checkout());
    world.now += YEARS;
    world.pass();
    assert_eq!((status(&world), quota(&world)), (LicenseStatus::Expired, 0), "one start with a wrong clock");
    assert!(world.ledger.state.accounts.tokens.is_empty() && world.ledger.state.seats.sessions.is_empty());

    // The cluster keeps running for a day and an hour under the wrong date.
    use_bytes(&mut world, 2, 7);
    world.now += DAY_MS;
    use_bytes(&mut world, 3, 8);
    world.run(world.admin(), token(DAY_MS, 2));
    world.now += HOUR;
    world.run(world.admin(), checkout());

    // The next day is not closed yet; the one of the jump is.
    let real = START + DAY_MS + HOUR;
    assert_matches!(set(&mut world, real, real / DAY_MS), Outcome::Done(_));
    let state = &world.ledger.state;
    assert_eq!((state.now, state.calendar.today), (Moment(real), Day(today.0 + 1)));
    assert_eq!((status(&world), quota(&world)), (LicenseStatus::Valid, 100));
    let totals = state.usage.days.get(&today).expect("the day of the jump");
    assert_eq!(totals.bytes, 75, "what was used under wrong dates has the right one");
    let pool = state.pools.by_name.values().next().expect("a pool");
    assert_eq!(pool.used.on(state.calendar.today), 0);

    assert_eq!(state.accounts.tokens.len(), 1, "the old token stays ended");
    assert_eq!(state.accounts.tokens.next_deadline(), Some(Moment(START + 2 * DAY_MS)));
    let session = state.seats.sessions.values().next().expect("the new session");
    assert!(session.last_heartbeat <= state.now && session.ends < Moment(real + DAY_MS), "{session:?}");

    world.now += DAY_MS;
    world.pass();
    assert!(world.ledger.state.accounts.tokens.is_empty(), "it ends when it should");
    assert!(world.ledger.state.seats.sessions.is_empty());
    assert_eq!(world.ledger.state.calendar.today, Day(today.0 + 2));
}

#[test]
fn a_closed_day_stays_closed_and_takes_late_reports() {
    let mut world = world();
    let today = START / DAY_MS;
    world.now += 10 * DAY_MS;
    world.pass();
    set(&mut world, START + HOUR, today + 1);
    let mut dated = report("s1", 2, 5);
    dated.time = Some(Moment(START + HOUR));
    let outcome = world.run(world.admin(), Command::ReportUsage { reports: [dated].into() });
    let day = Day(u32::try_from(today).expect("a day"));
    assert_eq!(outcome.reports()[0].status, ReportStatus::Late(day));
    assert_eq!(world.ledger.state.usage.days.get(&day).map(|totals| totals.bytes), Some(65));
    world.now += DAY_MS / 2;
    assert!(world.pass().is_empty(), "the open day lasts until its own end");
    world.now += DAY_MS;
    assert_eq!(world.pass().len(), 1);
}

#[test]
fn a_day_that_was_closed_under_a_wrong_date_opens_under_its_own() {
    let mut world = world();
    let today = START / DAY_MS;
    let day = |number: u64| Day(u32::try_from(number).expect("a day"));
    // The clock jumps by four days, and is set back two days later.
    world.now += 4 * DAY_MS;
    for sequence in 2..5 {
        use_bytes(&mut world, sequence, 200);
        world.now += DAY_MS;
    }
    world.pass();
    set(&mut world, START + 3 * DAY_MS, today + 3);
    let state = &world.ledger.state;
    let bytes = |day| state.usage.days.get(&day).map(|totals| totals.bytes);
    assert_eq!([0, 1, 2, 3].map(|ahead| bytes(day(today + ahead))), [Some(260), Some(200), Some(200), None]);
    assert_eq!(state.calendar.today, day(today + 3));
    assert!(state.pools.histories.values().all(|past| past.over_days.is_empty()), "no warning for a wrong day");
    let slave = state.slaves.get("s1").expect("a slave");
    assert_eq!(slave.used.bytes, 0, "nothing is left for the day when it comes");
}

#[test]
fn deduplication_survives_setting_time_back() {
    let mut world = world();
    world.now += YEARS;
    let key = || Some(IdempotencyKey { key: "k".into(), body: [1; 32] });
    let command = || Command::ActivateGroup { group: "Free".into() };
    let admin = world.admin();
    assert_matches!(world.run_keyed(admin.clone(), key(), command()), Outcome::Done(_));
    set(&mut world, START + HOUR, START / DAY_MS + 1);
    assert_matches!(world.run_keyed(admin.clone(), key(), command()), Outcome::Repeated { .. });
    world.now += 2 * DAY_MS;
    assert_matches!(world.run_keyed(admin, key(), command()), Outcome::Done(_), "it is forgotten after a day");
    let oldest = world.ledger.state.replies.intents.by_seq().values().map(|(at, _)| *at).max();
    assert!(oldest <= Some(Moment(world.now)), "nothing is remembered until years from now");
}

#[test]
fn the_key_of_a_report_expires_a_day_after_time_is_set_back() {
    let mut world = world();
    world.now += YEARS;
    let is_repeated = |world: &mut World| {
        let key = IdempotencyKey { key: "k".into(), body: [1; 32] };
        let command = Command::ReportUsage { reports: [report("keyed", 1, 1)].into() };
        matches!(world.run_keyed(world.admin(), Some(key), command), Outcome::Repeated { .. })
    };
    assert!(!is_repeated(&mut world));

    set(&mut world, START + HOUR, START / DAY_MS + 1);
    assert!(is_repeated(&mut world));
    world.now += 2 * DAY_MS;
    assert!(!is_repeated(&mut world));
}

#[test]
fn a_stale_stamp_does_not_restore_the_wrong_time() {
    let mut world = world();
    world.now += YEARS;
    world.pass();
    let late = encode_batch(&Stamp { times_set: 0, ..stamp(world.now + 5) }, &[]);
    set(&mut world, START + HOUR, START / DAY_MS + 1);
    let (stamp_before, intents) = decode_batch(&late).expect("a batch");
    world.ledger.apply(&stamp_before, intents, |_, applied, _| panic!("{applied:?}"));
    assert_eq!(world.ledger.state.now, Moment(START + HOUR));

    let now = Stamp { times_set: 1, ..stamp(START + 2 * HOUR) };
    let (read, _) = decode_batch(&encode_batch(&now, &[])).expect("a batch");
    assert_eq!(read, now, "a stamp says how often time was set");
}

#[test]
fn the_journal_and_checkpoints_give_the_same_state() {
    let mut world = world();
    world.now += YEARS;
    use_bytes(&mut world, 2, 7);
    set(&mut world, START + HOUR, START / DAY_MS + 1);
    use_bytes(&mut world, 3, 7);
    assert_durable(&world.ledger.state, &world.journal);
}

#[test]
fn setting_time_forward_closes_the_day_in_the_next_batch() {
    let mut world = world();
    set(&mut world, START + 50 * DAY_MS, START / DAY_MS + 50);
    assert_eq!(status(&world), LicenseStatus::Expired);
    world.pass();
    assert_eq!(u64::from(world.ledger.state.calendar.today.0), START / DAY_MS + 50);
}

#[test]
fn a_calendar_of_another_time_is_refused() {
    let mut world = world();
    let refused = set(&mut world, START, START / DAY_MS + 9);
    assert_matches!(refused, Outcome::Refused(Refusal::OutOfRange { .. }));
}
