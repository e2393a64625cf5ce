//! Tests of the rotated names that a watch covers.

use std::collections::BTreeMap;
use std::fs;

use crate::config::{Existing, WatchSettings};
use crate::tests::fixture::{Fixture, bytes, text};
use crate::tests::race::operations;

fn watching(patterns: &[&str]) -> Fixture {
    let exclude = Some(vec!["debug.log".to_owned(), "*.9".to_owned()]);
    Fixture::watching(|logs| {
        let watch =
            |pattern| WatchSettings { path: text(&logs.join(pattern)), exclude: exclude.clone(), ..Default::default() };
        patterns.iter().map(watch).collect()
    })
}

#[test]
fn a_rotated_file_counts_for_its_log_unless_it_is_excluded_or_has_its_own_watch() {
    let mut fixture = watching(&["*.log", "own.log.1", "directory"]);
    fs::create_dir(fixture.log("directory")).unwrap();
    for name in ["app.log.1", "app.log-20261125", "app.log.9", "debug.log.1", "own.log.1", "directory.1"] {
        fixture.append(name, &bytes(100));
    }
    fixture.finish();
    assert_eq!(fixture.cluster.by_source(), BTreeMap::from([("app.log".into(), 200), ("own.log.1".into(), 100)]));
}

#[test]
fn an_upgrade_counts_only_the_rotated_files_that_were_written_since_the_last_run() {
    let mut fixture = watching(&["*.log"]);
    fixture.append("app.log", &bytes(100));
    fixture.finish();
    fixture.kill();

    // An older version leaves no such file, and does not track the rotated files that it has not seen being renamed.
    fs::remove_file(fixture.state_dir().join("scanned")).unwrap();
    fixture.append("app.log.2", &bytes(5_000));
    fixture.make_old("app.log.2");
    fixture.append("app.log.1", &bytes(70));
    fixture.restart();
    assert_eq!(fixture.finish(), 170);
}

#[test]
fn a_copy_in_an_unwatched_directory_is_found_in_the_inode_of_the_previous_copy() {
    let mut fixture = watching(&["*.log"]);
    for round in 1..=3 {
        fixture.append("app.log", &bytes(100));
        fixture.measure();
        fixture.append("app.log", &bytes(50));
        fixture.copy("app.log", "old/app.log.1");
        fixture.cut("app.log");
        fixture.restart();
        assert_eq!(fixture.finish(), round * 150);
    }
}

#[test]
fn another_programs_live_log_is_not_a_rotated_file() {
    for other in ["w.1.log", "w.log.1"] {
        for is_upgrade in [false, true] {
            let settings = WatchSettings { existing: Some(Existing::Skip), ..WatchSettings::default() };
            let mut fixture = Fixture::watching_pattern("w.log", &settings);
            fixture.append("w.log", &bytes(100));
            if is_upgrade {
                // An older version has not tracked the other log, which it has seen for a while.
                fixture.append("../other", &bytes(5_000));
                fixture.shell("sleep 0.02");
                fixture.finish();
                fs::remove_file(fixture.state_dir().join("scanned")).unwrap();
                fixture.rename("../other", other);
            } else {
                fixture.append(other, &bytes(5_000));
                fixture.finish();
            }

            for round in 1..=2 {
                fixture.append(other, &bytes(700));
                fixture.append("w.log", &bytes(10));
                fixture.restart();
                assert_eq!(fixture.finish(), round * 10, "{other}, upgrade: {is_upgrade}");
            }
        }
    }
}

#[test]
fn a_worker_that_starts_later_is_not_a_rotated_file() {
    let mut fixture = watching(&["w.log"]);
    fixture.append("w.log", &bytes(100));
    fixture.finish();
    fixture.append("w.2.log", &bytes(5_000));
    assert_eq!(fixture.finish(), 100);

    fixture.shell("mv w.log w.log.1; mv w.2.log w.2.log.1");
    fixture.append("w.2.log", &bytes(700));
    fixture.append("w.log", &bytes(10));
    assert_eq!(fixture.finish(), 110);
}

#[test]
fn a_program_that_never_reopens_its_log_counts_although_it_was_rotated_before_the_watch() {
    let mut fixture = watching(&["*.log"]);
    fixture.append("app.log", &bytes(100));
    fixture.rename("app.log", "app.log.1");
    fixture.append("app.log", &[]);
    for round in 1..=3 {
        assert_eq!(fixture.finish(), round * 100);
        fixture.append("app.log.1", &bytes(100));
        fixture.restart();
    }
    assert_eq!(fixture.cluster.by_source().into_keys().collect::<Vec<_>>(), ["app.log"]);
}

#[test]
fn status_names_a_growing_file_that_is_not_counted_until_it_is_watched_or_excluded() {
    for (other, is_excluded) in [("w.1.log", false), ("w.1.log", true), ("w.log.1", false), ("w.log.1", true)] {
        let mut fixture = watching(&["w.log"]);
        let ignored = |fixture: &mut Fixture| -> Vec<String> {
            fixture.restart();
            fixture.finish();
            crate::status(&fixture.state_dir()).unwrap().ignored_files.into_iter().map(|file| file.path).collect()
        };
        fixture.append(other, &bytes(100));
        fixture.make_old(other);
        fixture.append("w.log", &bytes(100));
        assert_eq!(ignored(&mut fixture), [""; 0], "{other} is idle");

        fixture.append(other, &bytes(100));
        fixture.append("w.log", &bytes(100));
        assert_eq!(ignored(&mut fixture), [text(&fixture.log(other))]);
        assert_eq!(fixture.meter().missing_data(), []);

        let path = text(&fixture.log(if is_excluded { "w.log" } else { "w.*" }));
        let exclude = is_excluded.then(|| vec![other.to_owned()]);
        fixture.set_watch(WatchSettings { path, exclude, ..WatchSettings::default() });
        assert_eq!(ignored(&mut fixture), [""; 0], "{other}, excluded: {is_excluded}");
    }
}

#[test]
fn numbered_archives_add_no_file_operations_to_idle_scans() {
    let [few, many] = [1, 10].map(|archives| {
        let mut fixture = watching(&["*.log"]);
        fixture.append("app.log", &bytes(100));
        fixture.shell(&format!("for number in $(seq {archives}); do echo $number | gzip >app.log.$number.gz; done"));
        fixture.now_ms = crate::machine::now_ms() + 60_000;
        fixture.finish();

        let before = operations();
        for _ in 0..30 {
            fixture.now_ms += 5_000;
            fixture.measure();
        }
        operations() - before
    });
    assert_eq!(few, many);
}

#[test]
fn an_unreadable_lost_and_found_on_an_empty_disk_is_not_missing_data() {
    for (name, entries) in [("lost+found", 0), ("app", 1)] {
        let mut fixture = watching(&[""]);
        // Unlike missing permissions, a link to itself also stops root.
        fixture.shell(&format!("ln -s {name} {name}"));
        fixture.finish();
        assert_eq!(fixture.meter().missing_data().len(), entries, "{name}");
    }
}
