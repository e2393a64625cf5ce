//! Tests of the scan: each appended byte counts once, also if the file is renamed, copied, truncated or deleted.

use std::fs::{self, File, OpenOptions};
use std::io::Write as _;
use std::os::unix::fs::symlink;

use rustix::fs::{CWD, Mode, mkfifoat};

use crate::config::{Existing, WatchSettings};
use crate::meter::MeasureResult;
use crate::tests::fixture::{Fixture, bytes, text};

fn only_app_log() -> Fixture {
    Fixture::watching(|logs| vec![WatchSettings { path: text(&logs.join("app.log")), ..WatchSettings::default() }])
}

#[test]
fn appended_bytes_are_reported_under_their_file() {
    let mut fixture = Fixture::new();
    fixture.append("a.log", &bytes(100));
    fixture.append("b.log", &bytes(50));
    fixture.measure();
    fixture.append("a.log", &bytes(7));
    assert_eq!(fixture.finish(), 157);
    let sums: Vec<_> = fixture.cluster.by_source().into_iter().collect();
    assert_eq!(sums, [("a.log".to_owned(), 107), ("b.log".to_owned(), 50)]);
    assert_eq!(fixture.finish(), 157, "nothing new");
}

#[test]
fn a_renamed_file_is_followed_within_the_watch_and_out_of_it() {
    for mut fixture in [Fixture::new(), only_app_log()] {
        fixture.append("app.log", &bytes(100));
        fixture.measure();
        fixture.append("app.log", &bytes(20));
        fixture.rename("app.log", "app.log.1");
        // The program continues to write to it for a while.
        fixture.append("app.log.1", &bytes(3));
        fixture.append("app.log", &bytes(40));
        fixture.measure();
        fixture.append("app.log.1", &bytes(5));
        fixture.kill();
        fixture.rename("app.log.1", "app.log.2");
        fixture.rename("app.log", "app.log.1");
        fixture.append("app.log.2", &bytes(1));
        fixture.append("app.log", &bytes(60));
        fixture.restart();
        assert_eq!(fixture.finish(), 229);
        assert_eq!(fixture.cluster.by_source().into_iter().collect::<Vec<_>>(), [("app.log".to_owned(), 229)]);
    }
}

#[test]
fn a_copy_that_is_seen_before_its_original_is_cut_off_does_not_count_twice() {
    let mut fixture = Fixture::new();
    fixture.append("app.log", &bytes(100));
    fixture.measure();
    fixture.append("app.log", &bytes(30));
    let whole = fs::read(fixture.log("app.log")).expect("read");
    fixture.append("app.log.1", &[]);
    fixture.measure();
    fixture.append("app.log.1", &whole[..90]);
    fixture.measure();
    fixture.append("app.log.1", &whole[90..]);
    fixture.measure();
    fixture.restart();
    fixture.append("app.log", &bytes(11));
    fixture.measure();
    fixture.cut("app.log");
    fixture.append("app.log", &bytes(5));
    assert_eq!(fixture.finish(), 146);
}

#[test]
fn a_file_truncated_and_copied_between_scans_is_the_original() {
    let mut fixture = Fixture::new();
    fixture.append("app.log", &bytes(100));
    fixture.measure();
    fixture.cut("app.log");
    fixture.append("app.log", &bytes(150));
    fs::copy(fixture.log("app.log"), fixture.log("app.log.1")).expect("copied");
    assert_eq!(fixture.finish(), 250);
}

#[test]
fn an_empty_file_can_become_a_copy_later() {
    // A truncated log is next to its rotated copy.
    let mut fixture = Fixture::new();
    fixture.append("app.log.1", &bytes(40));
    fixture.measure();
    fixture.append("app.log", &[]);
    fixture.measure();
    assert!(fixture.state().files.values().all(|tracked| tracked.copy_of.is_none()));
    fixture.append("app.log", &bytes(50));
    assert_eq!(fixture.finish(), 90);

    // A copy is scanned while it is still empty.
    let mut fixture = Fixture::new();
    fixture.append("app.log", &bytes(100));
    fixture.measure();
    fixture.append("app-1.log", &[]);
    fixture.measure();
    fixture.append("app.log", &bytes(30));
    fs::copy(fixture.log("app.log"), fixture.log("app-1.log")).expect("copied");
    fixture.cut("app.log");
    fixture.append("app.log", &bytes(5));
    assert_eq!(fixture.finish(), 135);

    // The first bytes wait until the spool has space for their row.
    let mut fixture = Fixture::new();
    let names = ["a", "b", "c"];
    names.iter().for_each(|name| fixture.append(name, &[]));
    fixture.measure();
    fixture.limit_spool(1);
    names.iter().for_each(|name| fixture.append(name, &bytes(10)));
    assert_eq!(
        (fixture.measure(), fixture.measure(), fixture.state().pending_bytes()),
        (MeasureResult::More, MeasureResult::Full, 10)
    );
    assert_eq!(fixture.finish(), 30);
}

#[test]
fn a_copy_of_a_copy_is_a_copy_of_the_original() {
    let mut fixture = Fixture::new();
    fixture.append("app.log", &bytes(100));
    fixture.measure();
    for copy in ["app.log.2", "app.log.1"] {
        fs::copy(fixture.log("app.log"), fixture.log(copy)).expect("copied");
        fixture.measure();
    }
    let originals: Vec<_> = fixture.state().files.values().filter_map(|tracked| tracked.copy_of).collect();
    assert!(originals.len() == 2 && originals[0] == originals[1]);
    assert!(fixture.state().files[&originals[0]].copy_of.is_none());
    fs::remove_file(fixture.log("app.log")).expect("deleted");
    assert_eq!(fixture.finish(), 100);
}

#[test]
fn a_copy_in_the_inode_of_an_older_copy_is_looked_at_after_its_original() {
    let mut fixture = Fixture::new();
    fixture.append("app.log", &bytes(100));
    fixture.measure();
    fs::copy(fixture.log("app.log"), fixture.log("app.log.1")).expect("copied");
    fixture.measure();
    fixture.kill();
    fixture.rename("app.log", "app.log.2");
    fixture.append("app.log", &bytes(50));
    fixture.delete("app.log.1");
    fs::copy(fixture.log("app.log"), fixture.log("app.log.1")).expect("copied");
    fixture.append("app.log", &bytes(7));
    fixture.restart();
    assert_eq!(fixture.finish(), 157);
}

#[test]
fn a_file_replaced_by_a_longer_copy_is_remembered_when_another_one_gets_its_inode() {
    let mut fixture = Fixture::new();
    fixture.append("app.log", &bytes(100));
    fixture.measure();
    fixture.kill();
    let mut longer = fs::read(fixture.log("app.log")).expect("read");
    longer.extend(bytes(40));
    fixture.replace("app.log", &longer);
    fixture.append("other", &bytes(300));
    fixture.restart();
    assert_eq!(fixture.finish(), 440);
}

#[test]
fn a_copy_whose_original_is_replaced_is_a_copy_of_what_took_its_place() {
    let mut fixture = Fixture::new();
    fixture.append("app.log", &bytes(100));
    fixture.measure();
    let mut whole = fs::read(fixture.log("app.log")).expect("read");
    fixture.append("app.log.1", &whole);
    fixture.measure();
    // The copy continues with bytes that were not yet measured in the original.
    let more = bytes(30);
    whole.extend(&more);
    fixture.kill();
    fixture.append("app.log.1", &more);
    whole.extend(bytes(20));
    fixture.replace("app.log", &whole);
    fixture.restart();
    assert_eq!(fixture.finish(), 150);
}

#[test]
fn bytes_shared_by_two_copies_count_once() {
    for cut in [true, false] {
        let mut fixture = Fixture::new();
        fixture.append("app.log", &bytes(100));
        fixture.measure();
        fixture.kill();
        for copy in ["app.log.1", "app.log.2", "app.log.3"] {
            fixture.append("app.log", &bytes(10));
            fs::copy(fixture.log("app.log"), fixture.log(copy)).expect("copied");
        }
        if cut {
            fixture.cut("app.log");
        } else {
            fs::remove_file(fixture.log("app.log")).expect("deleted");
        }
        fixture.restart();
        assert_eq!(fixture.finish(), 130, "cut: {cut}");
    }
}

#[test]
fn a_file_that_only_begins_like_another_one_counts_whole() {
    let header = bytes(64);
    let mut fixture = Fixture::new();
    fixture.append("app.log", &header);
    fixture.append("app.log", &bytes(500));
    fixture.measure();
    // So far, the file looks like a copy.
    fixture.append("app-2.log", &header);
    fixture.measure();
    fixture.measure();
    fixture.append("app-2.log", &bytes(70));
    assert_eq!(fixture.finish(), 64 + 500 + 64 + 70);
}

#[test]
fn a_file_that_is_cut_off_or_written_anew_counts_again_from_its_beginning() {
    let mut fixture = Fixture::new();
    fixture.append("a", &bytes(100));
    fixture.measure();
    fixture.cut("a");
    fixture.append("a", &bytes(30));
    fixture.measure();
    fs::write(fixture.log("a"), bytes(200)).expect("written");
    fixture.measure();
    // The file has the same size as before, and only its content and timestamps differ.
    fs::write(fixture.log("a"), bytes(200)).expect("written");
    assert_eq!(fixture.finish(), 530);
}

#[test]
fn a_deleted_file_is_measured_to_its_end_and_its_inode_may_be_another_file() {
    let mut fixture = Fixture::new();
    fixture.append("a", &bytes(100));
    fixture.measure();
    let mut writer = OpenOptions::new().append(true).open(fixture.log("a")).expect("open");
    writer.write_all(&bytes(20)).expect("written");
    fs::remove_file(fixture.log("a")).expect("deleted");
    fixture.measure();
    writer.write_all(&bytes(3)).expect("written");
    drop(writer);
    fixture.measure();
    fixture.restart();
    // The file system reuses the inode for the next file.
    for name in ["b", "c", "d"] {
        fixture.append(name, &bytes(150));
    }
    assert_eq!(fixture.finish(), 123 + 450);
    assert_eq!(crate::status(&fixture.state_dir()).expect("a status").files, 3);
}

#[test]
fn a_deleted_file_is_closed_within_a_minute_after_its_last_growth() {
    let mut fixture = Fixture::new();
    fixture.append("a", &bytes(100));
    fixture.measure();
    let mut writer = OpenOptions::new().append(true).open(fixture.log("a")).expect("open");
    fixture.now_ms += 3_600_000;
    fs::remove_file(fixture.log("a")).expect("deleted");
    let is_held = |fixture: &Fixture| {
        let open = fs::read_dir("/proc/self/fd").expect("listed").flatten();
        let held = open.filter_map(|entry| fs::read_link(entry.path()).ok());
        held.filter(|path| path.starts_with(fixture.logs())).count() == 2
    };
    for _ in 0..5 {
        writer.write_all(&bytes(10)).expect("written");
        for _ in 0..3 {
            assert!(is_held(&fixture), "a program may still write to it");
            fixture.measure();
            fixture.now_ms += 10_000;
        }
    }
    for _ in 0..3 {
        fixture.measure();
        fixture.now_ms += 10_000;
    }
    assert!(!is_held(&fixture));
    assert_eq!(fixture.finish(), 150);
}

#[test]
fn a_copy_stays_a_copy_when_its_original_goes_on_and_is_deleted() {
    for length in [40, 2_000] {
        let mut fixture = Fixture::new();
        fixture.append("app.log", &bytes(length));
        fixture.measure();
        fs::copy(fixture.log("app.log"), fixture.log("app.log.1")).expect("copied");
        fixture.append("app.log", &bytes(3_000));
        fixture.measure();
        fs::remove_file(fixture.log("app.log")).expect("deleted");
        assert_eq!(fixture.finish(), length as u64 + 3_000, "the copy of {length} bytes");
    }
}

#[test]
fn a_file_replaced_by_a_longer_copy_of_itself_adds_only_the_rest() {
    let mut fixture = Fixture::new();
    fixture.append("a", &bytes(100));
    fixture.measure();
    let mut longer = fs::read(fixture.log("a")).expect("read");
    longer.extend(bytes(40));
    fixture.append("a.new", &longer);
    fixture.rename("a.new", "a");
    assert_eq!(fixture.finish(), 140);
}

#[test]
fn links_count_once_and_special_files_are_ignored() {
    let mut fixture = Fixture::new();
    fixture.append("a", &bytes(100));
    fs::hard_link(fixture.log("a"), fixture.log("hard")).expect("linked");
    symlink(fixture.log("a"), fixture.log("soft")).expect("linked");
    symlink(fixture.log("loop"), fixture.log("loop")).expect("linked");
    symlink(fixture.logs(), fixture.log("up")).expect("linked");
    // Do not run `mkfifo`: until its exec, a child process would share the locks of all agents in this test.
    mkfifoat(CWD, fixture.log("pipe"), Mode::RUSR | Mode::WUSR).expect("a pipe");
    assert_eq!(fixture.finish(), 100);
    fs::remove_file(fixture.log("a")).expect("deleted");
    fixture.append("hard", &bytes(10));
    assert_eq!(fixture.finish(), 110);
}

#[test]
fn a_file_outside_that_is_linked_into_the_watch_counts() {
    let mut fixture = Fixture::new();
    let outside = fixture.state_dir().join("outside");
    fs::write(&outside, bytes(10)).expect("written");
    symlink(&outside, fixture.log("link")).expect("linked");
    fixture.measure();
    File::options().append(true).open(&outside).and_then(|mut file| file.write_all(&bytes(5))).expect("appended");
    assert_eq!(fixture.finish(), 15);
}

#[test]
fn existing_content_is_skipped_on_request_and_after_a_lost_spool() {
    let mut fixture = Fixture::watching(|logs| {
        vec![WatchSettings { path: text(logs), existing: Some(Existing::Skip), ..WatchSettings::default() }]
    });
    fixture.append("a", &bytes(100));
    fixture.measure();
    fixture.append("a", &bytes(10));
    fixture.append("b", &bytes(20));
    assert_eq!(fixture.finish(), 30);

    let mut fixture = Fixture::new();
    fixture.append("a", &bytes(100));
    fixture.finish();
    let (slave, epoch) = (fixture.state().slave.clone(), fixture.state().epoch.clone());
    fixture.append("a", &bytes(1));
    fixture.kill();
    fs::remove_file(fixture.state_dir().join("spool")).expect("deleted");
    fixture.restart();
    fixture.measure();
    fixture.append("a", &bytes(10));
    fixture.append("b", &bytes(20));
    assert_eq!(fixture.finish(), 130, "the one byte is lost with the spool, and nothing counts twice");
    assert_eq!(fixture.state().slave, slave);
    assert_ne!(fixture.state().epoch, epoch);
    assert_eq!(fixture.cluster.epochs(), 2);
}

#[test]
fn a_full_spool_makes_measuring_wait_and_nothing_is_lost() {
    let mut fixture = Fixture::new();
    fixture.limit_spool(20_000);
    for file in 0..500 {
        fixture.append(&format!("{file:03}.log"), &bytes(10));
    }
    let mut rounds = 0;
    while fixture.measure() != MeasureResult::Full {
        rounds += 1;
        assert!(rounds < 10, "it never gets full");
    }
    let waiting = fixture.state().pending_bytes();
    assert!((500..5_000).contains(&waiting), "{waiting}");
    fixture.append("000.log", &bytes(5));
    assert_eq!(fixture.measure(), MeasureResult::Full);
    assert_eq!(fixture.state().pending_bytes(), waiting);
    assert_eq!(fixture.finish(), 5_005);
}

#[test]
fn reports_are_small_enough_and_hold_one_quarter_of_an_hour() {
    let mut fixture = Fixture::new();
    for file in 0..3_000 {
        fixture.append(&format!("{file:05}-{}.log", "x".repeat(120)), b"1");
    }
    fixture.measure();
    fixture.now_ms += 15 * 60_000;
    fixture.measure();
    fixture.append("late.log", b"22");
    fixture.measure();
    let now = fixture.now_ms;
    fixture.meter().seal(now, true).expect("sealed");
    let reports = fixture.meter().begin_sending().expect("recorded").reports;
    let whole = serde_json::to_vec(&reports).expect("json").len();
    assert!(whole < 1 << 20, "{whole}");
    for report in &reports {
        assert!(serde_json::to_vec(report).expect("json").len() < 200 << 10);
    }
    let sealed: Vec<_> = fixture.state().sealed.iter().map(|report| (report.at_ms, report.bytes())).collect();
    assert_eq!(sealed.last(), Some(&(now, 2)));
    assert!(sealed[..sealed.len() - 1].iter().all(|(at, _)| *at == now - 15 * 60_000));
    assert_eq!(fixture.finish(), 3_002);
}

#[test]
fn rejected_reports_are_kept_or_redated_and_never_counted_twice() {
    let mut fixture = Fixture::new();
    fixture.append("a", &bytes(100));
    fixture.cluster.too_old = true;
    assert_eq!(fixture.finish(), 100, "it counts on the open day");

    fixture.append("a", &bytes(10));
    fixture.cluster.refuses = Some("not_your_slave");
    assert_eq!(fixture.finish(), 100);
    assert_eq!(fixture.state().pending_bytes(), 10, "somebody can mend that");
    fixture.cluster.refuses = None;
    assert_eq!(fixture.finish(), 110);

    // The report may have been sent before, so it is unknown whether it was counted.
    fixture.append("a", &bytes(5));
    fixture.measure();
    let now = fixture.now_ms;
    fixture.meter().seal(now, true).expect("sealed");
    fixture.meter().begin_sending().expect("recorded");
    fixture.cluster.refuses = Some("gap_closed");
    assert_eq!(fixture.finish(), 110);
    assert_eq!((fixture.state().pending_bytes(), fixture.state().set_aside_bytes), (0, 5));
    let kept = fs::read_to_string(fixture.state_dir().join("refused.ndjson")).expect("kept");
    assert!(kept.contains("gap_closed") && kept.contains("\"bytes\":5"), "{kept}");
}
