//! Compares the limits that hand-written pages state with the constants in the code.
//!
//! Each paragraph of `templates/phrases.txt` has the path of a page, followed by one phrase per line that the page must
//! contain. A phrase needs text on both sides of a `count`, so that 10 does not match 100.

use super::{TEMPLATES, fill_in, read};

#[test]
fn limits_in_hand_written_pages_match_the_code() {
    let list = format!("{TEMPLATES}/phrases.txt");
    let mut problems = Vec::new();
    for paragraph in fill_in(&read(&list), &[]).split("\n\n") {
        let (path, phrases) = paragraph.split_once('\n').expect("a page has no phrases");

        // A page can break a line anywhere in a phrase.
        let page = read(path).split_whitespace().collect::<Vec<_>>().join(" ");
        for phrase in phrases.lines().filter(|phrase| !page.contains(phrase)) {
            problems.push(format!("{path} does not say \"{phrase}\""));
        }
    }
    assert!(problems.is_empty(), "correct the limit in the page, or the wording in {list}:\n{}", problems.join("\n"));
}
