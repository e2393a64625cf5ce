//! Corrects the tips that clap prints for an unknown flag or command.
//!
//! clap suggests the flag with the most similar spelling, regardless of what it does. For `--add-slave`, it suggests
//! `--no-slaves`, which empties the pool. People paste tips, so a tip must never name a destructive flag or command.

mod command;

use clap::error::{ContextKind, ContextValue, ErrorKind};
use quartermaster_types::text::escape_controls;

use crate::list_edit::LISTS;

/// Flags that delete something, lift a restriction, skip a confirmation, or cannot be undone.
const DESTRUCTIVE: [&str; 16] = [
    "--undo",
    "--accept",
    "--allow-all",
    "--any-slave",
    "--deny-nobody",
    "--disable",
    "--end-tokens",
    "--even-borrowed",
    "--finalize",
    "--gone",
    "--instead-of",
    "--new-ca",
    "--prune",
    "--replace",
    "--series",
    "--yes",
];
/// Prefixes of further such flags.
const DESTRUCTIVE_PREFIXES: [&str; 6] = ["--clear", "--delete", "--force", "--forget", "--no-", "--remove"];

/// Returns `error` with a better tip, or without a harmful one. `arguments` is the command line, and `root` is
/// the definition that it was parsed with.
#[must_use]
pub fn correct(error: clap::Error, root: &clap::Command, arguments: &[String]) -> clap::Error {
    if error.kind() == ErrorKind::InvalidSubcommand {
        return command::correct(error, root, arguments);
    }
    correct_flag(error, root, arguments)
}

fn correct_flag(mut error: clap::Error, root: &clap::Command, arguments: &[String]) -> clap::Error {
    let (ErrorKind::UnknownArgument, Some(ContextValue::String(flag))) =
        (error.kind(), error.get(ContextKind::InvalidArg))
    else {
        return error;
    };

    let own_tip = known_mistake(flag).or_else(|| list_tip(flag, root, arguments));
    let mut clap_tips =
        [ContextKind::SuggestedArg, ContextKind::Suggested].into_iter().filter_map(|kind| error.get(kind));
    if own_tip.is_some() || clap_tips.any(|tip| tip.to_string().split([' ', '\'']).any(is_destructive)) {
        // The usage line includes the suggested flag too.
        for kind in [ContextKind::SuggestedArg, ContextKind::Suggested, ContextKind::Usage] {
            error.remove(kind);
        }
    }
    if let Some(tip) = own_tip {
        error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![tip.into()]));
    }
    error
}

fn is_destructive(flag: &str) -> bool {
    DESTRUCTIVE.contains(&flag) || DESTRUCTIVE_PREFIXES.iter().any(|prefix| flag.starts_with(prefix))
}

/// Returns the tip for a flag that people expect from other tools.
fn known_mistake(flag: &str) -> Option<String> {
    match flag {
        "--json" => Some("for JSON output, use '-o json'".to_owned()),
        "--csv" => Some("for CSV output, use '-o csv'".to_owned()),
        "--format" => Some("to choose the output format, use '-o table', '-o json' or '-o csv'".to_owned()),
        _ => None,
    }
}

/// Returns the tip for a flag such as `--add-role` or `--remove-slaves`, if the command has such a list.
fn list_tip(flag: &str, root: &clap::Command, arguments: &[String]) -> Option<String> {
    let (verb, noun) = flag.strip_prefix("--").map(|name| name.split_once('-').unwrap_or((name, "")))?;
    let mode = match verb {
        "add" => "--append",
        "remove" => "--remove",
        _ => return None,
    };

    // An option joins its groups only when its command is built.
    let command = arguments.iter().fold(root, |parent, word| parent.find_subcommand(word).unwrap_or(parent));
    let mut command = command.clone();
    command.build();
    let lists: Vec<&clap::Id> = command.get_groups().find(|group| group.get_id() == LISTS)?.get_args().collect();
    let is_list = |option: &&clap::Arg| lists.contains(&option.get_id()) && option.get_action().takes_values();
    let names: Vec<&str> = command.get_arguments().filter(is_list).filter_map(clap::Arg::get_long).collect();

    let is_meant = |name: &&str| noun == *name || noun == format!("{name}s") || (noun.is_empty() && names.len() == 1);
    let name = names.iter().copied().find(is_meant)?;
    let value =
        value_of(flag, arguments).map_or_else(|| name.to_uppercase(), |value| escape_controls(value).to_string());
    Some(format!("to {verb} an entry, use '--{name} {value} {mode}'"))
}

/// Returns the value of `flag`, whether it was given as `--flag VALUE` or `--flag=VALUE`.
fn value_of<'a>(flag: &str, arguments: &'a [String]) -> Option<&'a str> {
    let separate = arguments.windows(2).find(|pair| pair[0] == flag && !pair[1].starts_with('-'));
    let joined = || arguments.iter().find_map(|argument| argument.strip_prefix(flag)?.strip_prefix('='));
    separate.map(|pair| pair[1].as_str()).or_else(joined)
}
