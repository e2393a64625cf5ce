//! Tests of compressed logs, and of logs behind symbolic links.

use std::fs;
use std::os::unix::fs::symlink;

use crate::config::WatchSettings;
use crate::tests::fixture::{Fixture, lines};

fn excluding_debug() -> WatchSettings {
    WatchSettings { exclude: Some(vec!["debug*".to_owned()]), ..WatchSettings::default() }
}

#[test]
fn a_compressed_log_does_not_count_again_under_any_name() {
    for compress in ["gzip -c", "xz -c", "xz -c --format=lzma", "tar c", "tar --format=posix -c"] {
        let mut fixture = Fixture::watching_pattern("", &excluding_debug());
        fixture.append("app.log", &lines(600));
        fixture.measure();
        // The first copy is seen while it is empty and while it is incomplete.
        for step in [
            ": >app.log.1.tmp",
            &format!("{compress} app.log >../packed; head -c 3000 ../packed >>app.log.1.tmp"),
            "tail -c +3001 ../packed >>app.log.1.tmp",
            "mv app.log.1.tmp app.log.1.gz; cp ../packed other; rm app.log",
        ] {
            fixture.shell(step);
            fixture.measure();
        }
        fixture.restart();
        assert_eq!(fixture.finish(), 21_000, "{compress}");
    }
}

#[test]
fn text_that_resembles_a_magic_number_counts() {
    let mut fixture = Fixture::new();
    let texts = ["BZh9 is a host\n".to_owned(), "PK 34\n".to_owned(), format!("{:257}ustar  and more\n", "tar:")];
    for (number, text) in texts.iter().enumerate() {
        fixture.append(&format!("{number}.log"), text.as_bytes());
    }
    assert_eq!(fixture.finish(), texts.concat().len() as u64);
}

#[test]
fn compressed_files_count_if_the_watch_asks_for_them() {
    let count_compressed = WatchSettings { count_compressed: Some(true), ..WatchSettings::default() };
    for (path, settings) in [("*.gz", excluding_debug()), ("", count_compressed)] {
        let mut fixture = Fixture::watching_pattern(path, &settings);
        fixture.shell("seq 1000 | gzip >upload.gz");
        assert_eq!(fixture.finish(), fs::metadata(fixture.log("upload.gz")).unwrap().len(), "{path}");
    }
}

#[test]
fn a_log_behind_a_link_is_followed_through_rotation_while_the_agent_is_stopped() {
    let file_link = ("../real/a/0.log", "watched/app.log", "watched");
    let directory_link = ("../real/a", "watched/current", "watched/current/0.log");
    for ((target, link, watch), rotate, next) in [
        (file_link, "mv real/a/0.log real/a/0.log.1", "real/a/0.log"),
        (file_link, "mkdir real/a/old; mv real/a/0.log real/a/old/", "real/a/0.log"),
        (file_link, "cp real/a/0.log real/a/0.log.1; : >real/a/0.log", "real/a/0.log"),
        (file_link, "ln -sf ../other/0.log watched/app.log", "other/0.log"),
        (directory_link, "ln -sfn ../other watched/current", "other/0.log"),
        (directory_link, "cp real/a/0.log real/a/0.log.1; : >real/a/0.log", "real/a/0.log"),
        (directory_link, "mv real/a/0.log real/a/0.log.1; ln -sfn ../other watched/current", "other/0.log"),
    ] {
        // A log of less than a kilobyte is recognized only by its name.
        for count in [5, 60] {
            let mut fixture = Fixture::watching_pattern(watch, &WatchSettings::default());
            fixture.shell("mkdir -p real/a other watched");
            symlink(target, fixture.log(link)).unwrap();
            fixture.append("real/a/0.log", &lines(count));
            fixture.measure();
            fixture.kill();
            fixture.append("real/a/0.log", &lines(7));
            fixture.shell(rotate);
            fixture.append(next, &lines(3));
            let expected = 35 * (count as u64 + 10);
            for _ in 0..2 {
                fixture.restart();
                assert_eq!(fixture.finish(), expected, "{link}: {rotate}, {count} lines");
            }
            assert_eq!(fixture.cluster.by_source().len(), 1, "all bytes are reported under the watched path");
        }
    }
}

#[test]
fn a_target_whose_link_was_removed_no_longer_counts_after_a_restart() {
    let mut fixture = Fixture::watching_pattern("watched", &WatchSettings::default());
    fixture.shell("mkdir watched; ln -s ../app.log watched/");
    fixture.append("app.log", &lines(60));
    fixture.measure();
    fixture.kill();
    fixture.shell("rm watched/app.log");
    fixture.append("app.log", &lines(7));
    fixture.restart();
    assert_eq!(fixture.finish(), 2_100);
}
