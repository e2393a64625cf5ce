//! Runs the golden scripts in `tests/rules/scripts`, each of which shows one behavior. `UPDATE=1` writes the actual
//! output into them, to be reviewed as a diff.

use std::fs;
use std::path::Path;

use crate::script::Script;

#[test]
fn every_script_gives_its_expected_output() {
    let dir = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/rules/scripts");
    let mut paths: Vec<_> =
        fs::read_dir(&dir).expect("the scripts are there").map(|entry| entry.expect("a file").path()).collect();
    paths.sort();
    assert!(paths.len() >= 10, "the scripts are there");
    let mut wrong = Vec::new();
    for path in paths {
        let expected = fs::read_to_string(&path).expect("a script is text");
        let actual =
            goldenscript::generate(&mut Script::new(), &expected).unwrap_or_else(|error| panic!("{path:?}: {error}"));
        if std::env::var_os("UPDATE").is_some() {
            fs::write(&path, actual).expect("a script is written");
        } else if expected != actual {
            wrong.push(format!("{}:\n{}", path.display(), difference(&expected, &actual)));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

/// The first lines that differ.
fn difference(expected: &str, actual: &str) -> String {
    let line = expected.lines().zip(actual.lines()).take_while(|(expected, actual)| expected == actual).count();
    let from = |text: &str| text.lines().skip(line).take(8).collect::<Vec<_>>().join("\n");
    format!("line {}, expected:\n{}\ngiven:\n{}", line + 1, from(expected), from(actual))
}
