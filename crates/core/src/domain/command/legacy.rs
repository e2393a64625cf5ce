//! Handles commands in a cluster that still uses an older rules version, as it does until an upgrade is finalized.
//!
//! Older nodes cannot decode a command that sets a newer field, so such a command is rejected before it reaches the
//! log. A client may set one without needing it, for example to say that a pool has no owner. Clearing the field lets
//! that request succeed.

use super::Command;
use crate::domain::account::oidc::OidcCommand;
use crate::domain::account::user::UserCommand;
use crate::domain::rules::Rules;
use crate::domain::seat::SeatCommand;

impl Command {
    /// Clears the fields that these rules cannot store and that would change nothing, such as the removal of something
    /// that cannot exist yet. Any other new field makes the command too new for the cluster.
    #[expect(clippy::wildcard_enum_match_arm, reason = "a command that is left alone is refused, which is safe")]
    pub fn adapt_to(&mut self, rules: Rules) {
        match self {
            Command::User(UserCommand::EditUser { source: source @ Some(None), .. })
                if !rules.binds_users_to_sources() =>
            {
                *source = None
            }
            // `intended` confirms that trust rules which strangers might match are meant that way. The accepting node
            // has already checked this confirmation, so the rules can be stored without it.
            Command::User(UserCommand::Oidc(OidcCommand::SetTrust { intended, .. })) if !rules.tracks_access() => {
                *intended = None
            }
            Command::Seat(SeatCommand::Bind { reservations, .. }) if !rules.needs_seat_evidence() => {
                reservations.take_if(|names| names.is_empty());
            }
            Command::EditPool(edit) if edit.owner == Some(None) && !rules.has_pool_owners() => edit.owner = None,
            _other => {}
        }
    }
}

/// The journal normally keeps the numeric parameters of a refused command, such as a quota. Returns true for the
/// commands for which rules version 9 omits them. The omission must be reproduced, because records are hashed.
#[expect(clippy::wildcard_enum_match_arm, reason = "those rules can gain no further commands")]
pub(super) fn loses_numbers(command: &Command) -> bool {
    match command {
        Command::CreatePool(create) => create.policy.is_some(),
        Command::EditPool(edit) => edit.policy.is_some(),
        Command::Seat(SeatCommand::Bind { reservations, .. }) => reservations.is_some(),
        Command::Conditional(conditional) => loses_numbers(&conditional.command),
        _other => false,
    }
}
