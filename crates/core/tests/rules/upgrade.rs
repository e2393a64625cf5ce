//! Newer rules apply only from the record that adopts them, because until then older nodes may be members.

use std::assert_matches;

use quartermaster_core::codec::blake3::blake3;
use quartermaster_core::codec::{self, Malformed};
use quartermaster_core::domain::account::user::UserCommand;
use quartermaster_core::domain::cluster::backup::{BackupCommand, ChangeSchedule};
use quartermaster_core::domain::cluster::settings::ChangeSettings;
use quartermaster_core::domain::cluster::time::SetTime;
use quartermaster_core::domain::command::{Class, Command, Intent, IntentId};
use quartermaster_core::domain::engine::origin::{Details, Origin, RefusedRequest};
use quartermaster_core::domain::engine::record::{Outcome, Record};
use quartermaster_core::domain::pool::{CreatePool, Members, Quota};
use quartermaster_core::domain::refusal::Refusal;
use quartermaster_core::domain::rules::Rules;
use quartermaster_core::domain::seat::rules::ChangeSeatRules;
use quartermaster_core::domain::seat::{Checkout, OverflowPolicy, SeatCommand};
use quartermaster_core::domain::state::{FIRST_RULES, Heads, NEWEST_RULES, RULES_6};
use quartermaster_core::domain::stored::batch::encode_batch;
use quartermaster_core::domain::stored::checkpoint::{Loader, encode_chunks};
use quartermaster_core::domain::stored::words::Word;
use quartermaster_core::domain::time::Stamp;
use quartermaster_testkit::assert_durable;
use quartermaster_testkit::world::{NEXT_RULES, START, World, decode_batch, report, restore, seats, stamp, system};

use crate::golden::{backup, golden_lines};

fn origin() -> Origin {
    Origin { request: "r1".into(), address: "10.0.0.5".into(), client: "curl/8".into(), reason: "order 4711".into() }
}

/// Pools of 71 bytes where there are 70 are refused.
fn too_large() -> Command {
    let (pool, stack) = ("p1".into(), "enterprise".into());
    let (members, description) = (Members::default(), "".into());
    Command::CreatePool(CreatePool {
        pool,
        stack,
        quota: Quota::Bytes(71),
        members,
        description,
        owner: None,
        policy: None,
    })
}

/// Applies a command that came from a request, and returns its record.
fn requested(world: &mut World, command: Command) -> Record {
    let intent = world.intent(world.admin(), None, command);
    let intent = Intent { origin: Some(Box::new(origin())), ..intent };
    let applied = world.batch(&[intent]).pop().expect("a record");
    assert_eq!(Record::decode(&applied.stored.bytes).as_ref(), Ok(&applied.record), "it is read as it was written");
    applied.record
}

fn upgraded() -> World {
    upgraded_to(NEWEST_RULES)
}

fn upgraded_to(rules: Rules) -> World {
    let mut world = World::licensed_under(FIRST_RULES, 70);
    assert_eq!(world.ledger.state.rules, FIRST_RULES, "a cluster begins as the first release begins it");
    let upgrade = world.run(system(), Command::UpgradeRules { rules });
    assert_matches!(upgrade, Outcome::Done(events) if events.len() == 1);
    world
}

#[test]
fn audit_records_hold_the_origin_the_reason_and_the_refused_request() {
    let mut world = World::licensed_under(FIRST_RULES, 70);
    assert_eq!(requested(&mut world, too_large()).details, None, "the first release could not read it");

    let mut world = upgraded();
    let refused = requested(&mut world, too_large());
    let asked = RefusedRequest { object: "p1".into(), numbers: vec![(Word::QUOTA_BYTES, 71)] };
    assert_matches!(refused.outcome, Outcome::Refused(Refusal::QuotaBeyondStack { .. }), "{refused:?}");
    assert_eq!(refused.details, Some(Box::new(Details { origin: origin(), refused_request: Some(asked) })));
    let done = requested(&mut world, Command::ActivateGroup { group: "Enterprise".into() });
    assert_eq!(done.details, Some(Box::new(Details { origin: origin(), refused_request: None })));
    let usage = requested(&mut world, Command::ReportUsage { reports: [report("s1", 1, 5)].into() });
    assert_eq!(usage.details, None, "usage records are too many to hold it");
}

#[test]
fn refused_requests_are_recorded_without_secrets() {
    let mut world = upgraded();
    let command =
        UserCommand::ChangePassword { name: "nobody".into(), password: "$argon2id$secret".into(), ends_tokens: false };
    let refused = requested(&mut world, Command::User(command));
    assert_matches!(refused.outcome, Outcome::Refused(_));
    let bytes = refused.encode();
    assert!(!bytes.windows(6).any(|window| window == b"secret"));
}

#[test]
fn a_record_can_be_left_out_of_the_audit_chain_and_the_rest_still_be_checked() {
    let mut world = upgraded();
    let before = world.ledger.state.heads;
    let (first, last) = (world.journal.len(), requested(&mut world, too_large()));
    requested(&mut world, Command::ActivateGroup { group: "Enterprise".into() });
    let audit = |heads: [u8; 32], hash: [u8; 32]| blake3(&[&heads, &hash]);
    let hidden = blake3(&[&last.encode()]);
    let shown = blake3(&[&world.journal.last().expect("a record").bytes]);
    assert_eq!(world.journal.len(), first + 2);
    assert_eq!(audit(audit(before.audit, hidden), shown), world.ledger.state.heads.audit);
    let old = Heads::default().after(FIRST_RULES, Class::Audit, b"bytes");
    assert_eq!(old.audit, blake3(&[&[0; 32], b"bytes"]), "as the first release chains");
}

#[test]
fn refusals_of_the_first_release_are_unchanged() {
    let mut world = World::under(FIRST_RULES);
    let asked = world.run(world.admin(), Command::AdoptRules { rules: RULES_6 });
    assert_eq!(asked, Outcome::Refused(Refusal::RulesUnknown { asked: 6, current: 5, newest: 5 }));
    assert_eq!(world.ledger.state.rules, FIRST_RULES);
}

#[test]
fn unsupported_rules_stop_the_node_with_a_message() {
    let newer = |error: Malformed| assert!(error.to_string().contains("install the newer build"), "{error}");
    let command = Command::UpgradeRules { rules: NEXT_RULES };
    let id = IntentId { node: 1, run: 2, number: 3 };
    let intent = Intent { id, actor: system(), key: None, command, origin: None };
    newer(Intent::decode(&intent.encode(NEWEST_RULES)).expect_err("it may not be decided"));

    let mut state = World::new().ledger.state;
    state.rules = NEXT_RULES;
    let first = encode_chunks(&state).next().expect("a chunk");
    newer(Loader::default().take(&first).expect_err("it may not be loaded"));
}

#[test]
fn the_first_release_cannot_load_upgraded_checkpoints() {
    for (world, format) in [(World::under(FIRST_RULES), 1), (upgraded(), 2)] {
        assert!(encode_chunks(&world.ledger.state).all(|chunk| chunk[0] == format));
        assert_durable(&world.ledger.state, &world.journal);
    }
}

#[test]
fn bytes_of_rules_6_stay_readable_too() {
    let mut world = upgraded_to(RULES_6);
    let record = requested(&mut world, too_large()).encode().to_vec();
    let intent = Intent { origin: Some(Box::new(origin())), ..world.intent(system(), None, too_large()) };
    let upgrade = codec::encode(1, &Command::UpgradeRules { rules: RULES_6 });
    let now = Stamp { times_set: 1, ..stamp(START) };
    let set_time = codec::encode(1, &Command::SetTime(SetTime { to: now.at, calendar: now.calendar }));
    let schedule = ChangeSchedule { every_ms: Some(300), keep: None };
    let change = Command::ChangeSettings { settings: ChangeSettings::default(), schedule: Some(schedule) };
    let today = [
        ("Record", record),
        ("Intent", intent.encode(RULES_6).to_vec()),
        ("UpgradeRules", upgrade),
        ("SetTime", set_time),
        ("Batch", encode_batch(&now, &[]).to_vec()),
        ("ChangeSchedule", codec::encode(1, &change)),
        ("BeginBackup", codec::encode(1, &Command::Backup(BackupCommand::Begin { node: 2 }))),
        ("EndBackup", codec::encode(1, &Command::Backup(BackupCommand::End(backup())))),
        ("RestoreCluster", codec::encode(1, &Command::RestoreCluster(Box::new(restore())))),
    ];
    for (name, bytes) in golden_lines("rules-6", &today) {
        match name.as_str() {
            "Record" => assert_eq!(Record::decode(&bytes).expect("a record").encode(), bytes),
            "Intent" => assert_eq!(Intent::decode(&bytes).expect("an intent").encode(RULES_6), bytes),
            "ChangeSchedule" => assert_eq!(codec::decode::<Command>(1, &bytes).expect("a command"), change),
            "BeginBackup" | "EndBackup" => assert!(matches!(codec::decode(1, &bytes), Ok(Command::Backup(_)))),
            "RestoreCluster" => assert!(matches!(codec::decode(1, &bytes), Ok(Command::RestoreCluster(_)))),
            "SetTime" => assert!(matches!(codec::decode(1, &bytes), Ok(Command::SetTime(_)))),
            "Batch" => assert_eq!(decode_batch(&bytes).expect("a batch").0.times_set, 1),
            _ => assert_matches!(codec::decode(1, &bytes), Ok(Command::UpgradeRules { .. })),
        }
    }
}

#[test]
fn a_client_has_one_address_before_and_after_the_upgrade() {
    let mut world = World::under(FIRST_RULES);
    world.run(
        world.admin(),
        Command::InstallLicense { license: Box::new(seats("seats", "review", 9, 0)), replaced: None },
    );
    let changes = Box::new(ChangeSeatRules { per_address: Some(Some(2)), ..ChangeSeatRules::default() });
    world.run(world.admin(), Command::Seat(SeatCommand::SetRules { seat_type: "review".into(), changes, order: None }));
    let take = |address: &str| {
        Command::Seat(SeatCommand::Checkout {
            request: Checkout {
                seat_type: None,
                workers: None,
                overflow_policy: OverflowPolicy::Clamp,
                hash: None,
                queue: false,
                address: address.into(),
                client: "".into(),
            },
            short_lease: false,
        })
    };
    assert_matches!(world.run(world.admin(), take("::ffff:10.0.0.5")), Outcome::Done(_));
    world.run(system(), Command::UpgradeRules { rules: NEWEST_RULES });
    assert_matches!(world.run(world.admin(), take("10.0.0.5")), Outcome::Done(_));
    let third = world.run(world.admin(), take("10.0.0.5"));
    assert_matches!(third, Outcome::Refused(Refusal::SeatsPerAddress { limit: 2, .. }));
}
