//! The words that refusals store in the journal never change.

use std::fs;
use std::path::Path;

use quartermaster_core::codec;
use quartermaster_core::domain::stored::words::Word;

#[test]
fn the_table_of_words_matches_its_golden_list() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../tests/golden/words");
    let text = fs::read_to_string(path).unwrap();
    let golden: Vec<_> = text.lines().map(|line| line.split_once(' ').unwrap()).collect();

    for (name, text) in &golden {
        assert!(
            Word::TABLE.contains(&(name, text)),
            "Word::{name} must stay {text:?}: journals contain it, and nodes with another text would disagree with older \
             ones. To reword a message, change its display in `presentation`"
        );
    }
    for (name, text) in Word::TABLE {
        assert!(golden.contains(&(name, text)), "add the line `{name} {text}` to tests/golden/words");
    }
}

#[test]
fn a_word_is_stored_as_a_string_and_an_unknown_one_is_displayed() {
    assert_eq!(codec::encode(1, &Word::TOKENS_OF_USER), codec::encode(1, &"tokens of one user"));

    let unknown: Word = codec::decode(1, &codec::encode(1, &"words of a later release")).unwrap();
    assert_eq!(unknown.to_string(), "words of a later release");
}
