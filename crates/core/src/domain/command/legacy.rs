//! Handles commands in a cluster that still uses an older rules version, as it does until an upgrade is finalized.
//!
//! Older nodes cannot decode a command that sets a newer field, so such a command is rejected before it reaches the
//! log. A client may set one without needing it, for example to say that a pool has no owner. Clearing the field lets
//! that request succeed.

use super::Command;
use crate::domain::rules::Rules;
use crate::domain::seat::SeatCommand;

impl Command {
    /// Clears the fields that these rules cannot store and that would change nothing, such as the removal of something
    /// that cannot exist yet. Any other new field makes the command too new for the cluster.
    ///
    /// Only the rules under which a cluster serves matter here.
    pub const fn adapt_to(&mut self, rules: Rules) {
        // Older rules treat all reports like those of an agent.
        if !rules.refuses_doubtful_reports() {
            if let Command::ReportUsage { reports } = self {
                reports.is_from_agent = false;
            }
            if let Command::ReportLateUsage { is_from_agent, .. } = self {
                *is_from_agent = false;
            }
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
