//! Quotes names for suggested commands, so that a name that starts with a dash is not parsed as an option.

use super::quoted;

/// The command that accepts the expiry of the licenses whose ids follow.
pub const ACCEPT_EXPIRY: &str = "quartermaster license accept-expiry";

/// Returns a command with a name as its argument, and its options.
pub fn with_name(command: &str, name: &str, options: &str) -> String {
    let word = quoted(name);
    let words: &[&str] =
        if name.starts_with('-') { &[command, options, "--", &word] } else { &[command, &word, options] };
    words.iter().copied().filter(|word| !word.is_empty()).collect::<Vec<_>>().join(" ")
}

/// Returns the command that forgets these slaves.
pub fn forget_command<'a>(slaves: impl Iterator<Item = &'a str> + Clone) -> String {
    let separator = if slaves.clone().any(|slave| slave.starts_with('-')) { " --" } else { "" };
    format!("slave forget{separator} {}", Vec::from_iter(slaves.map(quoted)).join(" "))
}

/// Returns an option with a name as its value.
pub fn option(option: &str, name: &str) -> String {
    format!("{option}{}{}", if name.starts_with('-') { '=' } else { ' ' }, quoted(name))
}
