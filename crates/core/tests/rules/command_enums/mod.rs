//! A new variant of any enum inside a command, such as a permission or a term of a license, is only sent to nodes that
//! can decode it.

mod samples;

use std::collections::BTreeMap;

use quartermaster_core::domain::rules::Rules;
use quartermaster_core::domain::state::{FIRST_RULES, OLDEST_SERVED_RULES, RULES_19};

pub(crate) use self::samples::{Sample, samples};

/// The rules of the latest release.
const RELEASE: Rules = RULES_19;

/// The number of variants that this release can decode, for each enum inside a command. Change it only after a release.
const VARIANTS: &[(&str, usize)] = &[
    ("Algorithm", 2),
    ("BackupCommand", 2),
    ("BuiltinGrant", 5),
    ("Cause", 5),
    ("Choice", 3),
    ("Condition", 3),
    ("Ending", 3),
    ("Format", 7),
    ("GateState", 3),
    ("Holder", 3),
    ("Holding", 3),
    ("JobCommand", 3),
    ("Kind", 2),
    ("NodeChange", 4),
    ("NodeCommand", 5),
    ("NoticeKind", 4),
    ("Order", 2),
    ("OverflowPolicy", 2),
    ("Policy", 2),
    ("Principal", 2),
    ("Quota", 2),
    ("Right", 13),
    ("StoredCommand", 49),
    ("StoredGateCommand", 5),
    ("StoredOidcCommand", 6),
    ("StoredSeatCommand", 16),
    ("StoredSourceCommand", 6),
    ("StoredUserCommand", 19),
    ("Term", 9),
    ("TicketCommand", 3),
    ("TokenKind", 7),
];

/// Returns the samples whose variant is beyond these numbers, although the rules of the latest release allow them.
fn unguarded(variants: &[(&str, usize)]) -> Vec<Sample> {
    let variants: BTreeMap<&str, usize> = variants.iter().copied().collect();
    let is_new = |sample: &Sample| sample.position >= variants.get(sample.name).copied().unwrap_or(0);
    let is_allowed = |sample: &Sample| sample.command.spec().since.map_or(FIRST_RULES, |since| since.rules) <= RELEASE;
    samples().into_iter().filter(is_new).filter(is_allowed).collect()
}

#[test]
fn a_variant_that_the_latest_release_cannot_decode_requires_newer_rules() {
    if let Some(Sample { command, name, variants, position }) = unguarded(VARIANTS).first() {
        panic!(
            "the latest release cannot decode {name}::{}: in domain/command/spec.rs, add `since_if` with RULES_{} for \
             {command:?}",
            variants[*position],
            RELEASE.number() + 1,
        );
    }
}

#[test]
fn the_numbers_of_variants_are_those_of_the_latest_release() {
    let mut found = BTreeMap::new();
    for Sample { name, variants, .. } in samples() {
        assert_eq!(*found.entry(name).or_insert(variants), variants, "two enums inside commands are named {name}");
    }

    let today: Vec<_> = found.iter().map(|(name, variants)| (name, variants.len())).collect();
    assert!(RELEASE >= OLDEST_SERVED_RULES, "after a release, raise RELEASE and set VARIANTS to {today:?}");
    for (name, count) in VARIANTS {
        let is_kept = found.get(name).is_some_and(|variants| variants.len() >= *count);
        assert!(is_kept, "{name} has lost a stored variant. If the enum was renamed, rename it in VARIANTS");
    }
}

#[test]
fn a_variant_is_found_wherever_a_command_can_contain_it() {
    // Returns the kinds of the commands that would be reported if the enum's last variant were new.
    let kinds = |changed: &str| {
        let before: Vec<_> =
            VARIANTS.iter().map(|&(name, count)| (name, count - usize::from(name == changed))).collect();
        unguarded(&before).iter().map(|sample| sample.command.kind().name()).collect::<Vec<_>>()
    };

    assert_eq!(kinds("Right"), ["put_role"]);
    assert_eq!(kinds("Term"), ["install_license", "replace_license", "replace_license"]);
}
