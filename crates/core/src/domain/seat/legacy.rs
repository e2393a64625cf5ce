//! How older rules decide about seats.

use super::SeatCommand;
use crate::domain::refusal::Refusal;
use crate::domain::rules::Rules;

/// Refuses a command that has reached the log although these rules do not have it.
pub(super) fn check_supported(rules: u32, command: &SeatCommand) -> Result<(), Refusal> {
    let uses_evidence = matches!(
        command,
        SeatCommand::Return { ending: Some(_), .. } | SeatCommand::Bind { reservations: Some(_), .. }
    );
    if uses_evidence && !rules.needs_seat_evidence() {
        return Err(Refusal::RuleBroken { what: "this command requires rules version 9".into() });
    }

    if matches!(command, SeatCommand::Bind { .. } | SeatCommand::Unbind { .. }) && !rules.has_seat_bindings() {
        return Err(Refusal::RuleBroken { what: "seat bindings require rules version 8".into() });
    }
    Ok(())
}
