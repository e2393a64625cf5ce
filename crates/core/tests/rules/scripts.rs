//! Runs the golden scripts in `tests/rules/scripts`, each of which shows one behavior. They are
//! [recordings](quartermaster_testkit::recording), so `UPDATE=1` writes the actual output into them, to be reviewed as
//! a diff.

use std::path::Path;

use quartermaster_core::domain::rules::Rules;
use quartermaster_testkit::recording::{OldRules, Playback, check_directory};

use crate::script::Script;

#[test]
fn every_script_gives_its_expected_output() {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/rules/scripts");
    let problems = check_directory(&directory, OldRules::FIRST, play);
    assert!(problems.is_empty(), "{}", problems.join("\n\n"));
}

fn play(rules: Rules, text: &str) -> Playback {
    let mut script = Script::under(rules);
    let result = goldenscript::generate(&mut script, text);
    let text = result.unwrap_or_else(|error| panic!("{error}, under rules {rules}, in this script:\n{text}"));
    Playback { text, exchanges: script.exchanges }
}
