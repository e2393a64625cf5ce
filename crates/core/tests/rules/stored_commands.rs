//! Every stored variant of a command keeps its layout, and is only sent to nodes that can decode it.

use quartermaster_core::codec;
use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::rules::Rules;
use quartermaster_core::domain::state::{FIRST_RULES, NEWEST_RULES};

use crate::golden::golden_lines;

const FORMAT: u8 = 1;

/// Each stored enum, the positions of the variants that lead to it, and its number of variants in the source code of each
/// release. Add a column after a release.
const ENUMS: [(&str, &[u8], &[u8]); 10] = [
    ("Command", &[], &[25, 30, 33, 35, 38, 39, 40, 40, 40, 40, 41, 42, 46, 49, 49]),
    ("User", &[15], &[12, 14, 14, 18, 18, 18, 18, 18, 18, 18, 18, 18, 19, 19, 19]),
    ("Oidc", &[15, 17], &[0, 0, 0, 3, 6, 6, 6, 6, 6, 6, 6, 6, 6, 6, 6]),
    ("Ticket", &[16], &[2, 2, 2, 2, 2, 2, 2, 2, 2, 2, 2, 2, 2, 2, 3]),
    ("Node", &[17], &[2, 2, 3, 3, 3, 3, 3, 3, 3, 3, 3, 3, 3, 3, 5]),
    ("Seat", &[19], &[8, 8, 8, 10, 12, 13, 16, 16, 16, 16, 16, 16, 16, 16, 16]),
    ("Job", &[20], &[3, 3, 3, 3, 3, 3, 3, 3, 3, 3, 3, 3, 3, 3, 3]),
    ("Backup", &[28], &[0, 2, 2, 2, 2, 2, 2, 2, 2, 2, 2, 2, 2, 2, 2]),
    ("Source", &[32], &[0, 0, 2, 4, 6, 6, 6, 6, 6, 6, 6, 6, 6, 6, 6]),
    ("Gate", &[35], &[0, 0, 0, 0, 5, 5, 5, 5, 5, 5, 5, 5, 5, 5, 5]),
];

/// Usage reports have their own encoding, which `batches.rs` tests.
const REPORT_USAGE: &[u8] = &[FORMAT, 12];
const CONDITIONAL: &[u8] = &[FORMAT, 30];
/// The condition `Exists`, and the two bytes of the command `Mark`.
const CONDITIONAL_FIELDS: &[u8] = &[1, 2, FORMAT, 18];

struct Sample {
    name: String,
    bytes: Vec<u8>,
    command: Command,
    /// The rules version of the first release that can decode it.
    rules: Rules,
}

/// Returns a sample of every stored variant. Zeros decode as empty fields, so a new variant is found without being listed.
fn samples() -> Vec<Sample> {
    let mut samples = Vec::new();
    for (name, path, released) in ENUMS {
        for position in 0.. {
            let tag = [&[FORMAT], path, &[position]].concat();
            if tag == REPORT_USAGE {
                continue;
            }

            let fields = if tag == CONDITIONAL { CONDITIONAL_FIELDS } else { &[0; 1_000] };
            let input = [&tag, fields].concat();
            let (command, rest) = match codec::decode_front(FORMAT, &input) {
                Ok(decoded) => decoded,
                Err(error) if error.to_string().contains("variant index") => break,
                Err(error) => panic!("cannot make a sample of variant {position} of {name}: {error}"),
            };

            let release =
                (FIRST_RULES.number()..).map(Rules::new).zip(released).find(|(_, variants)| position < **variants);
            samples.push(Sample {
                name: format!("{name}.{position}"),
                bytes: input[..input.len() - rest.len()].to_vec(),
                command,
                rules: release.map_or(NEWEST_RULES, |(rules, _)| rules),
            });
        }
    }
    samples
}

#[test]
fn each_command_requires_the_rules_of_the_first_release_that_decodes_it() {
    for Sample { command, rules, .. } in samples() {
        // This is the command with which a cluster leaves the first rules.
        let rules = if matches!(command, Command::UpgradeRules { .. }) { FIRST_RULES } else { rules };
        let since = command.spec().since.map_or(FIRST_RULES, |feature| feature.rules);
        assert_eq!(
            since, rules,
            "in domain/command/spec.rs, add `since` or `since_if` with RULES_{rules} for {command:?}"
        );
    }
}

#[test]
fn stored_commands_keep_their_layout() {
    let samples = samples();
    let today: Vec<_> = samples.iter().map(|sample| (sample.name.as_str(), sample.bytes.clone())).collect();

    for (name, bytes) in golden_lines("commands", &today) {
        let again = codec::decode::<Command>(FORMAT, &bytes).map(|command| codec::encode(FORMAT, &command));
        assert_eq!(again, Ok(bytes), "the layout of {name} has changed: add a variant in domain/stored instead");
    }
}
