//! Suggests the command that was meant in place of one that does not exist.
//!
//! A synonym is preferred to a similar spelling: someone who types `settings get` wants `show`, and not `set`.

use clap::Command;
use clap::error::{ContextKind, ContextValue};

/// Commands and aliases that delete something, take it away from its holder, or cannot be undone.
const DESTRUCTIVE_COMMANDS: [&str; 16] = [
    "delete",
    "distrust",
    "forget",
    "ignore-rescue",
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

/// Commands that only read. Any other command without subcommands is assumed to write.
const READS: &[&str] = &[
    "changes",
    "check",
    "checkpoint",
    "completion",
    "explain",
    "export",
    "features",
    "headroom",
    "history",
    "holders",
    "hours",
    "inspect",
    "licenses",
    "list",
    "livez",
    "ls",
    "members",
    "queue",
    "readyz",
    "renewals",
    "rights",
    "sessions",
    "show",
    "site",
    "statement",
    "status",
    "tail",
    "text",
    "verify",
    "version",
    "whoami",
];

/// Verbs with which people ask to see something.
const SHOW_VERBS: &[&str] = &[
    "cat", "describe", "detail", "details", "display", "dump", "get", "info", "inspect", "print", "read", "see",
    "show", "status", "view",
];
const LIST_VERBS: &[&str] = &["find", "list", "log", "logs", "ls", "query", "search"];

/// Verbs that people guess, and the commands with that meaning, the closest first.
const SYNONYMS: [(&[&str], &[&str]); 4] = [
    (SHOW_VERBS, &["show", "inspect", "status", "list", "history", "export", "verify", "check"]),
    (LIST_VERBS, &["list", "tail", "show", "history", "export"]),
    (&["add", "create", "import", "install", "make", "new", "register", "upload"], &["create", "add", "save", "apply"]),
    (&["change", "configure", "edit", "modify", "set", "update"], &["edit", "set", "rules", "put", "apply"]),
];

/// Replaces clap's suggestions with a specific tip or a synonym. If there is neither, keeps only those of clap's
/// suggestions that are unlikely to lead to an unintended change.
pub(super) fn correct(mut error: clap::Error, root: &Command, arguments: &[String]) -> clap::Error {
    let verb = error.get(ContextKind::InvalidSubcommand).map_or_default(ToString::to_string);
    let before = arguments.iter().skip(1).take_while(|argument| **argument != verb);
    let parent = before.fold(root, |parent, argument| parent.find_subcommand(argument).unwrap_or(parent));
    let mut similar = match error.remove(ContextKind::SuggestedSubcommand) {
        Some(ContextValue::Strings(names)) => names,
        _ => Vec::new(),
    };

    if let Some(tip) = missing_command(parent.get_name(), &verb) {
        error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![tip.into()]));
        return error;
    }

    match synonym(parent, &verb) {
        Some(name) => similar = vec![name.to_owned()],
        None => similar.retain(|name| is_safe(parent, &verb, name)),
    }
    if similar.is_empty() {
        // clap prints a blank line for an empty list of further tips.
        error.remove(ContextKind::Suggested);
    } else {
        error.insert(ContextKind::SuggestedSubcommand, ContextValue::Strings(similar));
    }
    error
}

fn synonym(parent: &Command, verb: &str) -> Option<&'static str> {
    let (_, names) = SYNONYMS.into_iter().find(|(verbs, _)| verbs.contains(&verb))?;
    names.iter().copied().find(|name| parent.find_subcommand(name).is_some())
}

/// Returns true if the command `name` may be suggested for the similarly spelled `verb`. Reads and groups of commands
/// always may, and destructive commands never. For other writes, `verb` must be within one typo of `name`, and not
/// within one typo of any word for reading.
fn is_safe(parent: &Command, verb: &str, name: &str) -> bool {
    if READS.contains(&name) || parent.find_subcommand(name).is_some_and(Command::has_subcommands) {
        return true;
    }

    let is_typo_of = |word: &str| strsim::osa_distance(verb, word) <= 1;
    let may_be_read = READS.iter().chain(SHOW_VERBS).chain(LIST_VERBS).copied().any(is_typo_of);
    is_typo_of(name) && !may_be_read && !DESTRUCTIVE_COMMANDS.contains(&name)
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
        // `create` would replace an existing object, which is rarely what these verbs mean.
        ("user-group", "add" | "join") => {
            "to add members, use 'user-group edit NAME --add USER'; for a new group, use 'user-group create'"
        }
        ("role", "add" | "grant" | "edit" | "update") => {
            "'role put' creates a role or replaces its permissions; with '--append', it adds to them"
        }
        ("user", "disable" | "enable") => "use 'user edit' to disable or enable a user",
        ("user", "passwd") => "to change a password, use 'user password'",
        ("seat", "free" | "available") => "to see the available seats, use 'seat list'",
        ("seat", "create" | "add" | "new") => "seats come from 'license issue --seats TYPE=COUNT', or from 'seat bind'",
        ("license", "create" | "new" | "make") => "to create your own license, use 'license issue'",
        ("backup" | "quartermaster", "restore") => "to create a cluster from a backup, see 'cluster restore --help'",
        ("backup", "list" | "ls") => "'status' shows the last backup, and 'backup inspect FILE' describes a file",
        ("group", "create" | "add" | "new" | "put" | "edit" | "delete" | "remove" | "rm") => {
            "license groups are predefined; for groups of users, see 'user-group --help'"
        }
        ("cluster", "create" | "add" | "new") => "to create a cluster or add a node, see 'cluster prepare --help'",
        ("quartermaster" | "cluster", "node" | "nodes" | "member" | "members") => {
            "to list the nodes, use 'cluster members'; for other tasks, see 'cluster --help'"
        }
        ("quartermaster", "log" | "logs" | "events" | "history" | "audit") => {
            "to see recent changes, use 'journal tail'"
        }
        ("quartermaster", "alerts" | "messages" | "problems" | "warnings") => "to see all problems, use 'status'",
        ("quartermaster", "get" | "list" | "ls" | "show" | "describe" | "create" | "add") => {
            "the kind of object comes first, as in 'pool list'"
        }
        _ => return None,
    })
}
