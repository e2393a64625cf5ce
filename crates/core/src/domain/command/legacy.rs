//! Reproduces how older rules versions recorded commands.

use super::Command;
use crate::domain::seat::SeatCommand;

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
