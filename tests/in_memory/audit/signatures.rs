//! Tests that signatures and hash chains detect every modification.

use std::io::Cursor;
use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use quartermaster_core::codec::sha256::sha256;
use quartermaster_core::domain::engine::record::StoredRecord;
use quartermaster_core::domain::time::Moment;
use quartermaster_presentation::audit::report::{Part, Report, Scope, verify, verify_stream};
use quartermaster_presentation::audit::{Chain, JournalHashes, Position};
use quartermaster_testkit::world::World;

use super::{Audited as _, Keys, dispute, files};

/// The bytes with one bit flipped, for every `step`th bit.
fn flipped(bytes: &[u8], step: usize) -> impl Iterator<Item = (usize, Vec<u8>)> {
    (0..bytes.len() * 8).step_by(step).map(|bit| {
        let mut changed = bytes.to_vec();
        changed[bit / 8] ^= 1 << (bit % 8);
        (bit, changed)
    })
}

#[test]
fn any_flipped_bit_in_a_signed_position_is_found() {
    let (keys, position) = (Keys::new(), Position::of(&dispute(1).ledger.state));
    let text = position.sign(&keys.signer).expect("signed");
    for (bit, changed) in flipped(text.as_bytes(), 1) {
        assert!(Position::verify(&String::from_utf8_lossy(&changed), &keys.ca).is_err(), "bit {bit}");
    }
    let mailed = format!("\r\n  {}", text.replace('\n', " \r\n  "));
    assert_eq!(Position::verify(&mailed, &keys.ca), Ok(position));
}

#[test]
fn a_flipped_bit_anywhere_in_a_report_is_found() {
    let (keys, world) = (Keys::new(), dispute(130));
    let report = world.true_up(world.everything(), &keys).expect("a report");
    verify(&report, &keys.ca).expect("it verifies");
    // Flipping every bit would take minutes. One in every eight bytes still reaches each number in each header.
    for (bit, changed) in flipped(&report, 61) {
        assert!(verify(&changed, &keys.ca).is_err(), "bit {bit}");
    }
    assert!((0..report.len()).step_by(256).all(|end| verify(&report[..end], &keys.ca).is_err()));
    assert!(verify(&[&report[..], &[0]].concat(), &keys.ca).is_err());
}

#[test]
fn any_flipped_bit_in_an_audit_record_is_found() {
    let (world, mut chain) = (dispute(130), Chain::default());
    for stored in world.audit_records() {
        let before = chain;
        chain.add(stored).expect("a record");
        for (bit, changed) in flipped(&stored.bytes, 1) {
            let mut other = before;
            let added = other.add(&StoredRecord { bytes: changed.into(), ..stored.clone() });
            assert!(added.is_err() || other.head != chain.head, "bit {bit} of record {}", stored.seq);
        }
    }
    assert_eq!(
        Position::of(&world.ledger.state).compare(Some(JournalHashes { audit: chain.head, digest: None })),
        Ok(())
    );
}

#[test]
fn no_report_is_signed_over_a_changed_journal() {
    let world = dispute(130);
    let mut changed = dispute(99);
    changed.ledger = world.ledger;
    assert!(changed.true_up(changed.everything(), &Keys::new()).is_err());
}

fn agrees_with(report: &[u8], ca: &str, position: &Position) -> bool {
    let verified = verify_stream(Cursor::new(report), ca, std::slice::from_ref(position)).expect("it verifies");
    assert_eq!(verified.sha256, sha256(&[report]));
    verified.compare(position).is_ok()
}

#[test]
fn a_short_excerpt_proves_the_same_rows_but_no_later_position() {
    let (keys, mut world) = (Keys::new(), dispute(130));
    let (scope, early) = (world.everything(), Position::of(&world.ledger.state));
    world.uses("S1", 5, 0);
    world.days_pass(30);
    let late = Position::of(&world.ledger.state);
    let [whole, short] = [false, true].map(|is_short| {
        let report = world.true_up_with(scope.clone(), &keys, is_short).expect("a report");
        assert_eq!([&early, &late].map(|position| agrees_with(&report, &keys.ca, position)), [true, !is_short]);
        verify(&report, &keys.ca).expect("it verifies")
    });
    assert_eq!((short.rows_proved, short.rows_signed), (whole.rows_proved, whole.rows_signed));
    assert_eq!(whole.records_left_out - short.records_left_out, 26, "the last day is final after four of 30");
}

#[test]
fn report_memory_does_not_grow_with_the_number_of_records() {
    let (keys, mut world) = (Keys::new(), dispute(1));
    let [few, many] = [1_000, 3_000].map(|refusals| {
        // Only an account's first hundred refusals of a kind are audit records.
        for number in 0..refusals / 100 {
            let user = format!("claimant-{refusals}-{number}");
            world.hires(&user);
            (0..100).for_each(|_| world.takes(&user, Some(9)));
        }
        let mut report = Report::new(world.everything(), &world.ledger.state, |_| ("code", String::new()));
        world.audit_records().try_for_each(|stored| report.add(stored)).expect("records");
        let parts = report.finish(&keys.signer).expect("a report").parts;
        parts.iter().map(|part| if let Part::Bytes(bytes) = part { bytes.len() } else { 0 }).sum::<usize>()
    });
    assert!(many < few + 3_000, "{few} and {many} bytes");
    let report = world.true_up(world.everything(), &keys).expect("a report");
    assert_eq!(files(&report)["refusals.csv"].lines().count(), 1 + 4_002);
    assert_eq!(verify(&report, &keys.ca).expect("it verifies").records_shown, 4 + 4_002);
}

#[test]
fn a_rewritten_history_verifies_but_not_against_a_position_that_was_kept() {
    let keys = Keys::new();
    let kept = Position::of(&dispute(130).ledger.state);
    for (bytes, agrees) in [(130, true), (99, false)] {
        let mut world = dispute(bytes);
        world.days_pass(50);
        let made = |scope| agrees_with(&world.true_up(scope, &keys).expect("a report"), &keys.ca, &kept);
        assert_eq!(made(world.everything()), agrees);
        let today = made(Scope { from: world.everything().to, ..world.everything() });
        assert!(!today, "a position outside of the excerpt proves nothing");
    }
}

#[test]
fn a_report_verifies_without_secrets_and_the_records_of_others() {
    let (keys, world) = (Keys::new(), dispute(130));
    for (people, named) in [(None, 2), (Some(["the-claimant".into()].into()), 1), (Some([].into()), 0)] {
        let report = world.true_up(Scope { people, ..world.everything() }, &keys).expect("a report");
        let verified = verify(&report, &keys.ca).expect("it verifies");
        assert_eq!((verified.records_shown, verified.rows_proved), (4 + named, 6 + named));
        let files = files(&report);
        assert!(files["refusal-counts.csv"].ends_with(",2\n"));
        let shown = files["journal.txt"].lines().filter_map(|line| line.strip_prefix("record ")?.split_once(' '));
        let all: Vec<u8> = shown.flat_map(|(_, bytes)| STANDARD.decode(bytes).expect("base64")).chain(report).collect();
        for (nth, word) in ["the-claimant", "a-bystander", "the-holder", "argon2", "text of"].iter().enumerate() {
            assert_eq!(String::from_utf8_lossy(&all).contains(word), nth < named, "{word}");
        }
    }
}

/// Forges a report with a node's key, by replacing text in one file with other text of the same length.
fn signed_again(world: &World, keys: &Keys, file: &str, (from, to): (&str, &str)) -> Vec<u8> {
    let report = world.true_up(world.everything(), keys).expect("a report");
    let files = files(&report);
    let (old, note) = (&files[file], &files["signature.txt"]);
    assert!(old.contains(from), "{old}");
    let new = old.replace(from, to);
    let [old_hash, new_hash] = [old, &new].map(|text| hex::encode(sha256(&[text.as_bytes()])));
    let body = note[..=note.find("\n\n").expect("a body")].replace(&old_hash, &new_hash);
    let mut notes = std::iter::repeat_with(|| {
        let (signature, certificate) = (keys.signer.sign(body.as_bytes()).expect("signed"), keys.signer.certificate());
        let lines: String = signature.chunks(48).map(|line| STANDARD.encode(line) + "\n").collect();
        format!("{body}\n-----BEGIN SIGNATURE-----\n{lines}-----END SIGNATURE-----\n{certificate}")
    });
    let again = notes.find(|again| again.len() == note.len()).expect("signatures differ in length");
    String::from_utf8(report).expect("text").replace(old, &new).replace(note, &again).into_bytes()
}

#[test]
fn rows_that_contradict_their_records_fail_despite_a_valid_signature() {
    let (keys, world) = (Keys::new(), dispute(130));
    for (file, change, why) in [
        ("stack-days.csv", (",130,", ",100,"), "does not match record"),
        ("pool-days.csv", (",100,", ",200,"), "does not match record"),
        ("refusals.csv", ("claimant", "stranger"), "does not match record"),
        ("journal.txt", ("hash 6 ", "hash 1 "), "is broken at line"),
    ] {
        let error = verify(&signed_again(&world, &keys, file, change), &keys.ca).expect_err(file).to_string();
        assert!(error.contains(why), "{file}: {error}");
    }
}

#[test]
fn an_unknown_format_asks_for_an_upgrade_only_if_the_signature_is_valid() {
    let keys = Keys::new();
    let world = dispute(130);
    let report = world.true_up(world.everything(), &keys).expect("a report");
    let files = files(&report);

    let line = files["journal.txt"].lines().find(|line| line.starts_with("record ")).expect("a record");
    let record = line.rsplit(' ').next().expect("its bytes");
    let mut bytes = STANDARD.decode(record).expect("base64");
    // A record starts with its format number.
    bytes[0] = 200;
    let columns = files["refusals.csv"].lines().next().expect("the columns");

    for (file, old, new) in
        [("journal.txt", record, STANDARD.encode(bytes)), ("refusals.csv", columns, columns.to_uppercase())]
    {
        let genuine = signed_again(&world, &keys, file, (old, &new));
        let error = verify(&genuine, &keys.ca).expect_err(file).to_string();
        assert!(error.contains("the signature is valid") && error.contains("upgrade quartermaster"), "{error}");

        let modified = String::from_utf8_lossy(&report).replace(old, &new);
        let error = verify(modified.as_bytes(), &keys.ca).expect_err(file).to_string();
        assert_eq!(error, format!("{file} was modified"));
    }
}

#[test]
fn a_signature_needs_its_own_ca_and_a_certificate_that_was_valid_then() {
    let (old, new, foreign) = (Keys::of("7f4c", 2021), Keys::new(), Keys::of("other", 2100));
    let today = Position::of(&dispute(1).ledger.state);
    let in_2020 = Position { time: Moment(1_600_000_000_000), ..today.clone() };
    let holds = |position: &Position, keys: &Keys, ca: &str| {
        Position::verify(&position.sign(&keys.signer).expect("signed"), ca).is_ok()
    };
    assert!(holds(&in_2020, &old, &old.ca), "the certificate has ended since");
    assert!(!holds(&today, &old, &old.ca), "it had ended before");
    assert!(!holds(&in_2020, &old, &new.ca));
    assert!(holds(&in_2020, &old, &(new.ca + &old.ca)));
    assert!(!holds(&today, &foreign, &foreign.ca), "a node signs for its own cluster only");
}

/// `UPDATE=1` writes the files if they are missing.
#[test]
fn previously_signed_files_still_verify() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/golden/audit-1");
    let paths = ["ca.pem", "position.txt", "report.tar"].map(|name| folder.join(name));
    if std::env::var_os("UPDATE").is_some() && std::fs::create_dir(&folder).is_ok() {
        let (keys, world) = (Keys::new(), dispute(130));
        let position = Position::of(&world.ledger.state).sign(&keys.signer).expect("signed");
        let report = world.true_up(world.everything(), &keys).expect("a report");
        for (path, bytes) in paths.iter().zip([keys.ca.into_bytes(), position.into_bytes(), report]) {
            std::fs::write(path, bytes).expect("written");
        }
    }
    let [ca, position, report] = paths.map(|path| std::fs::read_to_string(path).expect("a golden file"));
    let position = Position::verify(&position, &ca).expect("the position verifies");
    assert!(agrees_with(report.as_bytes(), &ca, &position));
}
