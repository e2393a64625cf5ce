//! The status, message and hints of every refusal, shared by all dialects, the console and the command line.
//!
//! [`describe`] is the only table of these texts. It is keyed by the public form of a refusal, so that a client can
//! also look up a response from a node that runs a different version. All matches are exhaustive, so a new refusal does
//! not compile until it has a code and a message. A dialect has its own error format, and overrides the status or the
//! message where its vendor's product differs.
//!
//! `Refusal` is the form of a refusal in the journal, and `Wire` its public form in responses.

#![deny(clippy::wildcard_enum_match_arm)]

mod range;
mod table;
mod wire;

use hyper::StatusCode;
use quartermaster_core::domain::name::MAX_NAME_CHARS;
use quartermaster_core::domain::refusal::Refusal;
use quartermaster_types::api::Refusal as Wire;
pub use range::RangeError;
pub use table::{describe, describe_not_found};

/// The texts for one refusal.
pub struct Description {
    pub status: StatusCode,
    pub message: String,
    /// Advice for any client. It names API fields rather than command-line flags.
    pub hint: &'static str,
    /// Replaces `message` for people, if that has raw numbers or names of fields.
    message_with_units: Option<String>,
    /// Replaces `message_with_units` for the command that was refused.
    message_with_flags: Option<String>,
    /// Replaces `hint` on the command line.
    cli_hint: Option<&'static str>,
    /// The arguments of a `quartermaster` command that follows the hint.
    command: Option<&'static str>,
}

impl Description {
    /// Returns the hint for a user of the command line, followed by the suggested command if there is one.
    #[must_use]
    pub fn cli_hint(&self) -> String {
        let hint = self.cli_hint.unwrap_or(self.hint);
        self.command.map_or_else(|| hint.to_owned(), |command| format!("{hint}: quartermaster {command}"))
    }
}

/// The parts of an error response for a refusal.
pub struct RefusalMessage {
    pub status: StatusCode,
    pub message: String,
    /// The error code, and the numbers and names that the message mentions.
    pub numbers: Wire,
    pub hint: &'static str,
}

/// Returns the parts of the error response for a refusal.
#[must_use]
pub fn refusal(refusal: &Refusal) -> RefusalMessage {
    let numbers = wire::to_wire(refusal);
    let Description { status, message, hint, .. } = describe(&numbers);
    RefusalMessage { status, message, numbers, hint }
}

/// Returns a node's error message as people read it, with units instead of counts of bytes or milliseconds.
#[must_use]
pub fn for_people(refusal: Option<Wire>, message: &str) -> String {
    refusal.and_then(|refusal| describe(&refusal).message_with_units).unwrap_or_else(|| message.to_owned())
}

/// Like [`for_people`], but names the flag that has set the refused value.
#[must_use]
pub fn for_command_line(refusal: Option<Wire>, message: &str) -> String {
    let with_flags = refusal.as_ref().and_then(|refusal| describe(refusal).message_with_flags);
    with_flags.unwrap_or_else(|| for_people(refusal, message))
}

/// Truncates client input before it is quoted in a message.
#[must_use]
pub fn truncate(text: &str) -> String {
    if text.chars().count() <= MAX_NAME_CHARS {
        text.to_owned()
    } else {
        text.chars().take(MAX_NAME_CHARS).chain(['…']).collect()
    }
}
