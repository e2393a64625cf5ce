//! Tests of what people and their tools do with log files: each written byte counts once.

use std::fs;

use crate::config::{Existing, WatchSettings};
use crate::files::file::REMOUNTS;
use crate::tests::fixture::{Fixture, lines, text};

/// Returns an agent that has counted `app.log`, and the number of those bytes.
fn counted(count: usize) -> (Fixture, u64) {
    let mut fixture = Fixture::new();
    fixture.append("app.log", &lines(count));
    fixture.measure();
    let size = fs::metadata(fixture.log("app.log")).expect("there").len();
    (fixture, size)
}

#[test]
fn a_log_truncated_under_a_program_that_does_not_append_counts_its_lines_only() {
    for repeated in [false, true] {
        let mut fixture = Fixture::new();
        let (mut end, mut written) = (0, 0);
        for rotation in 0..4 {
            for _ in 0..3 {
                let more = if repeated { b"a line of app.log\n".repeat(500) } else { lines(300) };
                fixture.write_at("app.log", &more, end);
                end += more.len() as u64;
                written += more.len() as u64;
                fixture.measure();
            }
            // The last lines are not measured before the copy is made.
            let more = lines(7);
            fixture.write_at("app.log", &more, end);
            end += more.len() as u64;
            written += more.len() as u64;
            fixture.copy("app.log", &format!("app.log.{rotation}"));
            fixture.cut("app.log");
        }
        assert_eq!(fixture.finish(), written);
    }
}

#[test]
fn a_sparse_file_counts_what_it_holds() {
    let mut fixture = Fixture::new();
    fixture.write_at("sparse.log", &[&[b'x'; 291][..], b"\n"].concat(), 1_000 * 292);
    fixture.write_at("sparse.log", &[b'y'; 292], 2_000_000_000 * 292);
    assert_eq!(fixture.finish(), 584);
    // A program reserves space before it writes to it.
    fixture.append("reserved.log", &lines(10));
    let file = fs::OpenOptions::new().write(true).open(fixture.log("reserved.log")).expect("open");
    file.set_len(1 << 30).expect("longer");
    assert_eq!(fixture.finish(), 584 + 350);
    fixture.write_at("reserved.log", &lines(10), 350);
    assert_eq!(fixture.finish(), 584 + 700);
}

#[test]
fn copies_do_not_count_whatever_they_are_called_and_wherever_they_lie() {
    let names = [
        ".app.log.Xa81bc",
        "app.log~",
        "app.log.bak",
        "#app.log",
        "old/app.log-20261125",
        "backup/2026/app.log",
        "for the vendor.txt",
        "app (1).log",
    ];
    for name in names {
        let (mut fixture, size) = counted(2_000);
        fixture.append("app.log", &lines(3));
        fixture.copy("app.log", name);
        assert_eq!(fixture.finish(), size + 105, "{name}");
        // The copy is a log of its own from now on.
        fixture.append(name, &lines(2));
        fixture.append("app.log", &lines(1));
        assert_eq!(fixture.finish(), size + 210, "{name}");
        fs::remove_file(fixture.log("app.log")).expect("deleted");
        fixture.restart();
        assert_eq!(fixture.finish(), size + 210, "{name}");
    }
}

#[test]
fn different_logs_that_begin_alike_all_count() {
    let mut fixture = Fixture::new();
    let banner = b"worker started\nreading the configuration\nconnected\n".repeat(3);
    let mut written = 0;
    for name in ["worker-1.log", "worker-10.log", "worker.log", "worker-1.log.old"] {
        fixture.append(name, &banner);
        fixture.measure();
        let own = lines(50);
        fixture.append(name, &own);
        fixture.measure();
        written += (banner.len() + own.len()) as u64;
    }
    assert_eq!(fixture.finish(), written);
    // The same lines are written again, after a rotation or in another program's directory.
    let mut fixture = Fixture::new();
    fs::create_dir(fixture.log("two")).expect("a directory");
    let text = b"a line of app.log\n".repeat(300);
    fixture.append("app.log", &text);
    fixture.measure();
    fixture.rename("app.log", "app.log.1");
    fixture.append("app.log", &text);
    fixture.append("two/app.log", &text);
    assert_eq!(fixture.finish(), 3 * text.len() as u64);
}

#[test]
fn an_edited_or_shortened_log_adds_only_its_new_lines() {
    let (mut fixture, size) = counted(300);
    let whole = fs::read(fixture.log("app.log")).expect("read");
    let without_a_line = [&whole[..3_500], &whole[3_535..]].concat();
    let last_lines = [&whole[7_000..], &lines(2)].concat();
    for (text, new) in [(&without_a_line, 0), (&last_lines, 70)] {
        for in_place in [true, false] {
            let (mut fixture, _) = counted(1);
            fixture.append("app.log", &whole);
            fixture.measure();
            if in_place {
                fs::write(fixture.log("app.log"), text).expect("written");
            } else {
                fixture.replace("app.log", text);
            }
            fixture.measure();
            fixture.append("app.log", &lines(1));
            assert_eq!(fixture.finish(), 35 + size + new + 35, "in place: {in_place}");
        }
    }
    // The editor keeps the original under another name.
    fixture.rename("app.log", "app.log~");
    fs::write(fixture.log("app.log"), [&whole[..], &lines(1)].concat()).expect("written");
    assert_eq!(fixture.finish(), size + 35);
}

#[test]
fn a_directory_that_was_moved_or_restored_does_not_count_again() {
    let (mut fixture, size) = counted(200);
    fixture.copy("app.log", "../backup/app.log");
    fixture.append("app.log", &lines(10));
    fixture.measure();
    fs::remove_file(fixture.log("app.log")).expect("deleted");
    for day in 0..3 {
        fixture.now_ms += 100 * 86_400_000;
        fixture.measure();
        let path = format!("restored-{day}/app.log");
        fixture.copy("../backup/app.log", &path);
        fixture.make_old(&path);
        assert_eq!(fixture.finish(), size + 350);
        fs::remove_dir_all(fixture.log(&format!("restored-{day}"))).expect("deleted");
    }
    // The copy replaces the log, which continues from there.
    fixture.append("app.log", &lines(100));
    fixture.measure();
    fs::copy(fixture.log("../backup/app.log"), fixture.log("app.log")).expect("copied");
    fixture.make_old("app.log");
    fixture.measure();
    fixture.append("app.log", &lines(1));
    assert_eq!(fixture.finish(), size + 350 + 3_500 + 35);
}

#[test]
fn counting_resumes_after_a_disk_is_remounted() {
    for hours in [1, 30, 10_000] {
        for remounted in [false, true] {
            let (mut fixture, size) = counted(200);
            fixture.append("small.log", b"2026-11-25 23:59:59 a few words\n");
            fixture.measure();
            let away = fixture.state_dir().join("away");
            fs::rename(fixture.logs(), &away).expect("renamed");
            // The clock was wrong when the machine started.
            fixture.now_ms = if remounted { 0 } else { fixture.now_ms };
            fixture.restart();
            fixture.measure();
            fixture.now_ms += hours * 3_600_000;
            fixture.measure();
            fs::rename(&away, fixture.logs()).expect("renamed");
            if remounted {
                // The disk comes back with another device number.
                REMOUNTS.set(REMOUNTS.get() + 1);
            }
            fixture.append("app.log", &lines(1));
            assert_eq!(fixture.finish(), size + 32 + 35, "{hours} hours, remounted: {remounted}");
        }
    }
}

#[test]
fn existing_content_counts_at_most_once() {
    for existing in [Existing::Count, Existing::Skip] {
        let mut fixture = Fixture::watching(|logs| {
            vec![WatchSettings { path: text(logs), existing: Some(existing), ..WatchSettings::default() }]
        });
        fixture.append("app.log", &lines(100));
        fixture.copy("app.log", "app.log.bak");
        let before = if existing == Existing::Count { 3_500 } else { 0 };
        assert_eq!(fixture.finish(), before);
        fixture.append("app.log", &lines(1));
        assert_eq!(fixture.finish(), before + 35);
    }
}

#[test]
fn brackets_and_braces_select_files_unless_a_path_exists_as_written() {
    let watch = |logs: &std::path::Path| {
        let watch = |name: &str| WatchSettings { path: text(&logs.join(name)), ..WatchSettings::default() };
        vec![watch("app[12].log"), watch("{a,b}/*.log")]
    };
    let mut fixture = Fixture::watching(watch);
    for name in ["app1.log", "app2.log", "app3.log", "a/x.log", "b/x.log", "c/x.log"] {
        fs::create_dir_all(fixture.log(name).parent().expect("a directory")).expect("created");
        fixture.append(name, &lines(1));
    }
    assert_eq!(fixture.finish(), 4 * 35);
    let mut fixture = Fixture::watching(watch);
    for name in ["app1.log", "app[12].log"] {
        fixture.append(name, &lines(1));
    }
    assert_eq!(fixture.finish(), 35);
    assert_eq!(fixture.cluster.by_source().into_keys().collect::<Vec<_>>(), ["app[12].log"]);
}

#[test]
fn logs_with_a_long_common_header_all_count() {
    let banner = b"the worker has started and reads its configuration; nothing tells its runs apart\n".repeat(40);
    let mut fixture = Fixture::new();
    let mut written = 0;
    for run in [6_000, 4_000, 2_000] {
        let text = [&banner[..], &lines(run)].concat();
        fixture.append("app.log", &text);
        written += text.len() as u64;
        assert_eq!(fixture.finish(), written, "a log of {run} lines");
        fixture.delete("app.log");
    }
}

#[test]
fn a_long_log_that_is_restored_as_it_was_does_not_count_again() {
    let (mut fixture, size) = counted(6_000);
    let whole = fs::read(fixture.log("app.log")).expect("read");
    fixture.delete("app.log");
    fixture.measure();
    // The file has lost its timestamps, and the agent scans it before it is complete.
    for chunk in whole[..160_000].chunks(80_000) {
        fixture.append("app.log", chunk);
        fixture.measure();
    }
    assert_eq!(fixture.finish(), size);
    fixture.append("app.log", &lines(100));
    assert_eq!(fixture.finish(), size + 3_500);
}

#[test]
fn a_copy_goes_on_after_its_original_is_gone() {
    let (mut fixture, size) = counted(3_000);
    fixture.copy("app.log", "b.log");
    fixture.measure();
    fixture.append("app.log", &lines(9_000));
    fixture.measure();
    fixture.delete("app.log");
    fixture.append("b.log", &lines(3_000));
    assert_eq!(fixture.finish(), size + 35 * 12_000);
}

#[test]
fn a_truncated_log_that_repeats_its_content_counts_again() {
    let mut fixture = Fixture::new();
    let text = b"connected\nwaiting for work\n".repeat(100);
    for round in 1..4 {
        fixture.append("app.log", &text);
        assert_eq!(fixture.finish(), round * text.len() as u64);
        fixture.cut("app.log");
        fixture.measure();
    }
}

#[test]
fn a_long_log_that_was_emptied_and_restored_in_place_does_not_count_again() {
    let (mut fixture, size) = counted(3_000);
    let whole = fs::read(fixture.log("app.log")).expect("read");
    fixture.cut("app.log");
    fixture.measure();
    fixture.append("app.log", &whole);
    assert_eq!(fixture.finish(), size);
}

#[test]
fn a_binary_file_is_listed_until_a_watch_names_it_and_then_counts_only_its_growth() {
    let record = [&b"\x06\0\0\0ssh:notty"[..], &[0; 20], &lines(1)].concat();
    let (mut fixture, size) = counted(10);
    fixture.append("btmp", &record);
    assert_eq!(fixture.finish(), size);
    assert_eq!(crate::status(&fixture.state_dir()).unwrap().binary_files, [text(&fixture.log("btmp"))]);
    assert_eq!(fixture.meter().missing_data(), []);

    fixture.set_watch(WatchSettings { path: text(&fixture.log("btmp")), ..WatchSettings::default() });
    fixture.restart();
    assert_eq!(fixture.finish(), size);
    assert_eq!(crate::status(&fixture.state_dir()).unwrap().binary_files, [""; 0]);
    fixture.append("btmp", &record);
    assert_eq!(fixture.finish(), size + record.len() as u64);
}
