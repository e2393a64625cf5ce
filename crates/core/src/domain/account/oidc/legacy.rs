//! Refuses the OpenID Connect commands that were added in rules version 9, while the cluster still uses an older
//! version.

use super::OidcCommand;
use crate::domain::refusal::Refusal;
use crate::domain::rules::Rules;
use crate::domain::stored::words::Word;

/// Refuses a command that has reached the log although these rules do not have it.
pub(super) fn check_supported(rules: Rules, command: &OidcCommand) -> Result<(), Refusal> {
    let needs_tracking = matches!(
        command,
        OidcCommand::SetTrust { intended: Some(_), .. } | OidcCommand::Attach { .. } | OidcCommand::MovePeople { .. }
    );
    if needs_tracking && !rules.tracks_access() {
        return Err(Refusal::RuleBroken { what: Word::NEEDS_RULES_9 });
    }
    Ok(())
}
