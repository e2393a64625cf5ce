//! Tries likely mistakes on every command: signed numbers, missing units and verbs that do not exist.

use clap::error::{ContextKind, ContextValue};
use clap::{Arg, ArgAction, Command, CommandFactory as _};
use quartermaster_cli::{tips, warnings};

use crate::Cli;
use crate::tests::subcommands;

/// Numeric arguments that replace no stored amount, so `+2` cannot be mistaken for an increment.
const MAY_HAVE_A_SIGN: &str = "after api_port before cost limit lines max_requeues node peer_port probe_port \
    replay requeue_on scan_interval_ms seq sequence spool_bytes top within workers";

/// Repeatable arguments that replace no stored list. They select, create an object, or change only the entries they name.
const REPLACE_NO_LIST: &[&str] = &[
    "status ignore",
    "pool import files",
    "usage adjust slave",
    "usage report level",
    "agent watch",
    "cluster cert hosts",
    "cluster cert removed_hosts",
    "cluster init hosts",
    "cluster prepare hosts",
    "cluster prepare nodes",
    "cluster prepare removed_hosts",
    "cluster rescue gone",
    "cluster restore hosts",
    "cluster ticket hosts",
    "config apply prune",
    "license accept-expiry ids",
    "license add files",
    "license add instead_of",
    "license issue from",
    "license issue instead_of",
    "license issue key",
    "license inspect key",
    "license issue seats",
    "pool create slaves",
    "report make person",
    "report verify checkpoint",
    "seat run issuer",
    "seat run name",
    "seat run program",
    "seat run requeue_on",
    "seat verify issuer",
    "settings set policies",
    "slave forget guid",
    "slave move slaves",
    "statement group",
    "statement shared",
    "usage headroom slaves",
    "user create roles",
    "user trust claims",
    "user untrust claims",
    "user-group edit add",
    "user-group edit remove",
];

const LIKELY_VERBS: &str = "add change copy deploy describe detail disable display edit enable extend find format get \
    info install logs modify move new read refresh register reload rename renew replace reset resize restart resume \
    retry review rotate set start status stop undo unlock unset update upgrade view";

/// Returns every argument that takes a value, with its command. The options of a node or benchmark change no state.
fn arguments() -> Vec<(String, Arg)> {
    let mut root = Cli::command();
    root.build();

    let mut all = Vec::new();
    for (path, command) in subcommands(&root, "quartermaster") {
        if path.starts_with("quartermaster serve") || path.starts_with("quartermaster bench") {
            continue;
        }
        for argument in command.get_arguments().filter(|argument| argument.get_action().takes_values()) {
            all.push((format!("{path} {}", argument.get_id()), argument.clone()));
        }
    }
    all
}

/// Runs only the argument's parser, so that the command's other required arguments do not matter.
fn accepts(argument: &Arg, value: &str) -> bool {
    let probe = Arg::new("value").long("value").value_parser(argument.get_value_parser().clone());
    Command::new("probe").arg(probe).try_get_matches_from(["probe".to_owned(), format!("--value={value}")]).is_ok()
}

/// Returns the corrected error of a command line, or `None` if it is valid.
fn error_of(line: &str) -> Option<clap::Error> {
    let words: Vec<String> = line.split(' ').map(str::to_owned).collect();
    Cli::parse_without_variables(words.clone()).err().map(|error| tips::correct(error, &Cli::command(), &words))
}

#[test]
fn no_amount_accepts_a_sign() {
    let mut checked = Vec::new();
    let mut problems = Vec::new();
    for (name, argument) in arguments() {
        if MAY_HAVE_A_SIGN.split(' ').any(|id| argument.get_id() == id) {
            continue;
        }
        for form in ["#", "#GB", "#h", "#%", "sim=#"] {
            let takes = |number: &str| accepts(&argument, &form.replace('#', number));
            if !takes("2") || takes("x") {
                continue;
            }
            checked.push(name.clone());
            if takes("+2") || takes("-2") {
                problems.push(format!("{name} {form}"));
            }
        }
    }

    assert!(problems.is_empty(), "these accept a sign: {problems:#?}");
    for name in ["license issue seats", "seat reserve seats", "pool edit close_at", "settings set retention_days"] {
        assert!(checked.contains(&format!("quartermaster {name}")), "{name} was not checked");
    }
}

#[test]
fn a_missing_unit_is_refused_or_warned_about() {
    let mut checked = Vec::new();
    for (name, argument) in arguments() {
        let has_units = ["200GB", "200h", "200%"].iter().any(|value| accepts(&argument, value));
        // `--bytes` names its unit.
        if !has_units || accepts(&argument, "x") || argument.get_id() == "bytes" {
            continue;
        }

        warnings::LATEST.set(None);
        if accepts(&argument, "200") {
            assert!(warnings::LATEST.take().is_some_and(|warning| warning.contains("no unit")), "{name}");
        }
        checked.push(name);
    }

    for name in ["license issue quota", "pool edit quota", "seat rules lease", "settings set retention_bytes"] {
        assert!(checked.contains(&format!("quartermaster {name}")), "{name} was not checked");
    }
}

/// The process tests try every option of the group `lists` against a node.
#[test]
fn every_option_that_replaces_a_list_can_add_and_remove_entries() {
    let mut root = Cli::command();
    root.build();

    let mut unguarded = Vec::new();
    for (name, argument) in arguments() {
        let name = name.trim_start_matches("quartermaster ");
        let is_repeatable = matches!(argument.get_action(), ArgAction::Append);
        if !is_repeatable || argument.is_global_set() {
            continue;
        }

        let command = name.split(' ').fold(&root, |parent, word| parent.find_subcommand(word).unwrap_or(parent));
        let lists = command.get_groups().find(|group| group.get_id() == "lists");
        let is_guarded = lists.is_some_and(|group| group.get_args().any(|id| id == argument.get_id()));
        if !is_guarded && !REPLACE_NO_LIST.contains(&name) {
            unguarded.push(name.to_owned());
        }
    }
    assert!(unguarded.is_empty(), "use `list_edit` for these, or add them to REPLACE_NO_LIST: {unguarded:#?}");
}

#[test]
fn guessed_flags_for_lists_lead_to_the_real_ones() {
    for (line, tip) in [
        ("user edit ann --add-role viewer", "'--role viewer --append'"),
        ("user edit ann --remove-roles=viewer", "'--role viewer --remove'"),
        ("pool edit web --add web-3", "'--slave web-3 --append'"),
        ("seat rules sim --add-deny user:bob", "'--deny user:bob --append'"),
    ] {
        let text = error_of(&format!("quartermaster {line}")).expect(line).to_string();
        assert!(text.contains(tip), "{line}: {text}");
    }
}

#[test]
fn no_wrong_verb_suggests_a_destructive_command() {
    let mut root = Cli::command();
    let tree = Cli::command();
    let mut parents = subcommands(&tree, "quartermaster");
    parents.push(("quartermaster".to_owned(), &tree));
    parents.retain(|(_, command)| command.has_subcommands());

    let mut suggestions = 0;
    for (path, parent) in parents {
        let typos = parent.get_subcommands().map(|command| format!("{}x", command.get_name()));
        for verb in LIKELY_VERBS.split(' ').map(str::to_owned).chain(typos) {
            let words: Vec<String> = path.split(' ').map(str::to_owned).chain([verb]).collect();
            let Err(error) = root.try_get_matches_from_mut(words.clone()) else { continue };
            let error = tips::correct(error, &tree, &words);
            let Some(ContextValue::Strings(names)) = error.get(ContextKind::SuggestedSubcommand) else { continue };

            // The help text decides what is destructive, so that a command missing from the list in `tips` is found.
            for command in names.iter().filter_map(|name| parent.find_subcommand(name)) {
                let about = command.get_about().unwrap().to_string();
                let harmful = ["Delete", "Forget", "Release", "Remove", "Revoke", "Stop"];
                assert!(!harmful.iter().any(|word| about.starts_with(*word)), "{words:?}: {error}");
                suggestions += 1;
            }
        }
    }
    assert!(suggestions > 50, "only {suggestions} harmless suggestions are left");
}

#[test]
fn expected_commands_that_do_not_exist_are_explained() {
    for (line, tip) in [("license renew local-quota", "--expires"), ("pool rename web www", "cannot be renamed")] {
        let text = error_of(&format!("quartermaster {line}")).expect(line).to_string();
        assert!(text.contains(tip) && !text.contains("remove") && !text.contains("revoke"), "{text}");
    }
}

#[test]
fn guessed_commands_lead_to_the_real_ones() {
    for (line, tip) in [
        ("backup restore eu.backup", "'cluster restore --help'"),
        ("backup create eu.backup", "'save'"),
        ("license install acme.lic", "'add'"),
        ("pool get web", "'show'"),
        ("pool -o json get web", "'show'"),
        ("pool update web", "'edit'"),
        ("pool craete web", "'create'"),
        ("settings get", "'show'"),
        ("group create ops", "'user-group --help'"),
        ("user-group add lab", "'user-group edit NAME --add USER'"),
        ("node list", "'cluster members'"),
        ("logs", "'journal tail'"),
    ] {
        let text = error_of(&format!("quartermaster {line}")).expect(line).to_string();
        assert!(text.contains(tip), "{line}: {text}");
    }
}

#[test]
fn no_guessed_read_suggests_a_write() {
    let mut root = Cli::command();
    let tree = Cli::command();
    let mut suggestions = 0;
    for (path, parent) in subcommands(&tree, "quartermaster") {
        for verb in "cat count describe find gett get info list lst query read see show state stats view".split(' ') {
            let words: Vec<String> = path.split(' ').chain([verb]).map(str::to_owned).collect();
            let Err(error) = root.try_get_matches_from_mut(words.clone()) else { continue };
            let error = tips::correct(error, &tree, &words);
            let Some(ContextValue::Strings(names)) = error.get(ContextKind::SuggestedSubcommand) else { continue };

            // The help text decides what is a read, so that a wrong entry in the lists of `tips` is found.
            for command in names.iter().filter_map(|name| parent.find_subcommand(name)) {
                let about = command.get_about().unwrap().to_string();
                let reads = ["Check", "Explain", "Inspect", "List", "Print", "Read", "Show", "Verify"];
                assert!(reads.iter().any(|word| about.starts_with(*word)), "{words:?}: {error}");
                suggestions += 1;
            }
        }
    }
    assert!(suggestions > 100, "only {suggestions} guesses got a suggestion");
}
