//! Corrects the tips that clap prints for an unknown flag or command.
//!
//! clap suggests the flag with the most similar spelling, regardless of what it does. For `--add-slave`, it suggests
//! `--no-slaves`, which empties the pool. People paste tips, so a tip must never name a destructive flag or command.

use clap::error::{ContextKind, ContextValue, ErrorKind};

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
/// Commands and aliases that delete something, take it away from its holder, or cannot be undone.
const DESTRUCTIVE_COMMANDS: [&str; 15] = [
    "delete",
    "distrust",
    "forget",
    "logout",
    "release",
    "remove",
    "rescue",
    "reset-admin",
    "restore",
    "return",
    "revoke",
    "rm",
    "unbind",
    "unlink",
    "untrust",
];

/// Returns `error` with a better tip, or without a harmful one. `arguments` is the command line.
#[must_use]
pub fn correct(error: clap::Error, arguments: &[String]) -> clap::Error {
    if error.kind() == ErrorKind::InvalidSubcommand {
        return correct_command(error, arguments);
    }
    correct_flag(error, arguments)
}

fn correct_command(mut error: clap::Error, arguments: &[String]) -> clap::Error {
    let verb = error.get(ContextKind::InvalidSubcommand).map(ToString::to_string).unwrap_or_default();
    let similar = error.remove(ContextKind::SuggestedSubcommand);

    let known = arguments.windows(2).filter(|pair| pair[1] == verb).find_map(|pair| missing_command(&pair[0], &verb));
    if let Some(tip) = known {
        error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![tip.into()]));
        return error;
    }

    let Some(ContextValue::Strings(mut similar)) = similar else { return error };
    similar.retain(|name| !DESTRUCTIVE_COMMANDS.contains(&name.as_str()));
    if similar.is_empty() {
        // clap prints a blank line for an empty list of further tips.
        error.remove(ContextKind::Suggested);
    } else {
        error.insert(ContextKind::SuggestedSubcommand, ContextValue::Strings(similar));
    }
    error
}

/// Returns the tip for a command that people expect, but that does not exist.
fn missing_command(noun: &str, verb: &str) -> Option<&'static str> {
    Some(match (noun, verb) {
        ("license", "renew" | "extend") => {
            "to renew a license, install its successor with 'license add FILE'; for your own license, run \
             'license issue' again with '--expires DATE'"
        }
        ("license", "replace" | "update" | "upgrade" | "edit" | "resize") => {
            "to change your own license, run 'license issue' again; for a license file, see 'license add --help'"
        }
        ("pool", "rename") => "pools cannot be renamed; to describe one, use 'pool edit NAME --description TEXT'",
        ("pool", "resize") => "to change a pool's quota, use 'pool edit NAME --quota SIZE'",
        ("slave", "rename") => "to change a slave's label, use 'slave edit'",
        ("user" | "user-group" | "role", "rename") => "users, user groups and roles cannot be renamed",
        ("seat", "renew" | "extend" | "refresh") => "to renew the lease of a seat, use 'seat beat'",
        ("token", "renew" | "extend" | "refresh") => "tokens cannot be extended; get a new one with 'token create'",
        _ => return None,
    })
}

fn correct_flag(mut error: clap::Error, arguments: &[String]) -> clap::Error {
    let (ErrorKind::UnknownArgument, Some(ContextValue::String(flag))) =
        (error.kind(), error.get(ContextKind::InvalidArg))
    else {
        return error;
    };
    let known = known_mistake(flag, arguments);
    let mut tips = [ContextKind::SuggestedArg, ContextKind::Suggested].into_iter().filter_map(|kind| error.get(kind));
    if known.is_some() || tips.any(|tip| tip.to_string().split([' ', '\'']).any(is_destructive)) {
        // The usage line includes the suggested flag too.
        for kind in [ContextKind::SuggestedArg, ContextKind::Suggested, ContextKind::Usage] {
            error.remove(kind);
        }
    }
    if let Some(tip) = known {
        error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![tip.into()]));
    }
    error
}

fn is_destructive(flag: &str) -> bool {
    DESTRUCTIVE.contains(&flag) || DESTRUCTIVE_PREFIXES.iter().any(|prefix| flag.starts_with(prefix))
}

/// Returns the tip for a flag that people expect from other tools.
fn known_mistake(flag: &str, arguments: &[String]) -> Option<String> {
    let is_pool_edit = arguments.windows(2).any(|pair| pair == ["pool", "edit"]);
    match flag {
        "--json" => Some("for JSON output, use '-o json'".to_owned()),
        "--csv" => Some("for CSV output, use '-o csv'".to_owned()),
        "--format" => Some("to choose the output format, use '-o table', '-o json' or '-o csv'".to_owned()),
        "--add" | "--add-slave" | "--add-slaves" if is_pool_edit => {
            let slave = value_of(flag, arguments).map_or("SLAVE".into(), quartermaster_types::text::escape_controls);
            Some(format!("to add a slave, use '--slave {slave} --append'"))
        }
        _ => None,
    }
}

/// Returns the value of `flag`, whether it was given as `--flag VALUE` or `--flag=VALUE`.
fn value_of<'a>(flag: &str, arguments: &'a [String]) -> Option<&'a str> {
    let separate = arguments.windows(2).find(|pair| pair[0] == flag && !pair[1].starts_with('-'));
    let joined = || arguments.iter().find_map(|argument| argument.strip_prefix(flag)?.strip_prefix('='));
    separate.map(|pair| pair[1].as_str()).or_else(joined)
}
