//! Tests that tell an edited log from a new one that ends in the same way.

use std::fs;

use crate::tests::fixture::{Fixture, json_lines, lines};

/// Returns messages that are each followed by the same stack trace.
fn traces(count: usize) -> Vec<u8> {
    let frames = "\tat shop.Cart.total(Cart.java:217)\n".repeat(150);
    let record = |_| format!("10:00:00 ERROR {}\njava.io.IOException: status 503\n{frames}", uuid::Uuid::new_v4());
    (0..count).map(record).collect::<String>().into_bytes()
}

fn counted(text: &[u8]) -> Fixture {
    let mut fixture = Fixture::new();
    fixture.append("app.log", text);
    fixture.finish();
    fixture.kill();
    fixture
}

#[test]
fn a_new_log_that_ends_like_the_old_one_counts_in_full() {
    for records in [json_lines, traces] {
        for rotate in ["gzip app.log", "cp app.log app.log.1; : >app.log", "rm app.log", ": >app.log"] {
            for count in [1, 10, 30] {
                let old = records(10);
                let new = records(count);
                let mut fixture = counted(&old);
                fixture.shell(rotate);
                fixture.append("app.log", &new);
                fixture.restart();
                assert_eq!(fixture.finish(), (old.len() + new.len()) as u64, "{rotate}, {count} records");
            }
        }
    }
}

#[test]
fn a_log_of_similar_records_can_still_be_edited() {
    for records in [json_lines, traces] {
        for edit in [
            "tail -c 12000 app.log >../kept; cat ../kept >app.log",
            "sed -i 1d app.log",
            "sed -i '1s/$/ and a note/' app.log",
            "cp app.log app.log.1; tail -c 12000 app.log.1 >app.log",
        ] {
            let old = records(40);
            let new = records(2);
            let mut fixture = counted(&old);
            fixture.shell(edit);
            fixture.append("app.log", &new);
            fixture.restart();
            assert_eq!(fixture.finish(), (old.len() + new.len()) as u64, "{edit}");
        }
    }
}

#[test]
fn the_same_last_lines_are_no_edit_if_they_recur_or_the_log_was_rotated() {
    let ending = lines(10);
    for (rotate, repeats) in [("cp app.log app.log.1", 1), ("gzip -c app.log >app.log.1.gz", 1), ("true", 2)] {
        let old = [&lines(50)[..], &ending].concat();
        let new = [&lines(20)[..], &ending].concat().repeat(repeats);
        let mut fixture = counted(&old);
        fixture.shell(rotate);
        fs::write(fixture.log("app.log"), &new).unwrap();
        fixture.restart();
        assert_eq!(fixture.finish(), (old.len() + new.len()) as u64, "{rotate}");
    }
}
