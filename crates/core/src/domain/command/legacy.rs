//! How commands differ under older rules.

use super::Command;
use crate::domain::account::oidc::OidcCommand;
use crate::domain::account::user::UserCommand;
use crate::domain::rules::Rules;
use crate::domain::seat::SeatCommand;

impl Command {
    /// Clears the fields that these rules cannot store and that would change nothing, such as the removal of something
    /// that cannot exist yet. Any other new field makes the command too new for the cluster.
    #[expect(clippy::wildcard_enum_match_arm, reason = "a command that is left alone is refused, which is safe")]
    pub fn adapt_to(&mut self, rules: u32) {
        match self {
            Command::User(UserCommand::EditUser { source: source @ Some(None), .. })
                if !rules.binds_users_to_sources() =>
            {
                *source = None
            }
            // A mark has already let its rule past the node's check for broad rules.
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

/// Returns true if rules version 9 records none of this command's numbers when it refuses the command.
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
