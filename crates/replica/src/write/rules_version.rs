//! Keeps commands out of the log until every node can decode them.
//!
//! This relies on the rules version, which is only raised once every node supports it.

use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::rules::Rules;

use crate::Unavailable;

/// Refuses a command that is too new for the cluster's rules. Every proposal and every dry run passes through here.
///
/// # Errors
/// Fails if the command uses a feature of a later rules version.
pub fn check_rules_version(rules: Rules, command: &Command) -> Result<(), Unavailable> {
    match command.spec().since {
        Some(feature) if feature.rules > rules => Err(needs_upgrade(feature.name)),
        Some(_) | None => Ok(()),
    }
}

/// Returns the error for a feature that requires a newer rules version than the cluster runs.
#[must_use]
pub fn needs_upgrade(feature: &str) -> Unavailable {
    Unavailable::NeedsUpgrade(format!(
        "{feature} requires an upgrade of every node, followed by `quartermaster cluster upgrade`"
    ))
}
