//! The verdicts of sources. They are stored since rules version 8.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::{MAX_TEXT_CHARS, check_count};
use crate::domain::name::{MAX_NAME_CHARS, Name, check_text, shortened};
use crate::domain::refusal::Refusal;
use crate::domain::stored::words::Word;

/// Maximum length of each list in a verdict.
pub const MAX_VERDICT_ITEMS: usize = 20;

/// What a source says about its own licensing, beyond its licenses and meters.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Verdict {
    /// True if the server has no valid license.
    pub unlicensed: bool,
    /// True if the server is in violation of its license.
    pub violation: bool,
    pub warnings: Vec<Warnings>,
    pub messages: Vec<Message>,
    /// The meters whose values are estimates.
    pub estimated: Vec<Name>,
}

/// The number of license warnings of one meter.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Warnings {
    pub meter: Name,
    pub count: u64,
    /// The number of warnings that causes a violation.
    pub limit: Option<u64>,
    pub window_days: Option<u64>,
}

/// A message from the server, or a note from the agent.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Message {
    pub severity: Name,
    pub text: Name,
    /// True if the message reports a problem that nothing else about the source shows.
    pub needs_attention: bool,
}

impl Verdict {
    pub(in crate::domain) fn check(&self) -> Result<(), Refusal> {
        check_count(Word::WARNING_COUNTS_OF_SOURCE, self.warnings.len(), MAX_VERDICT_ITEMS)?;
        check_count(Word::MESSAGES_OF_SOURCE, self.messages.len(), MAX_VERDICT_ITEMS)?;
        check_count(Word::ESTIMATED_METERS_OF_SOURCE, self.estimated.len(), MAX_VERDICT_ITEMS)?;

        check_meter_names(self.warnings.iter().map(|warnings| &warnings.meter))?;
        check_meter_names(self.estimated.iter())?;

        for message in &self.messages {
            check_text(Word::SEVERITY, &message.severity, MAX_NAME_CHARS)?;
            check_text(Word::MESSAGE, &message.text, MAX_TEXT_CHARS)?;
        }
        Ok(())
    }
}

/// Refuses invalid and duplicate names, because each name becomes a series of a metric.
fn check_meter_names<'a>(names: impl Iterator<Item = &'a Name>) -> Result<(), Refusal> {
    let mut seen = BTreeSet::new();
    for name in names {
        check_text(Word::METER, name, MAX_TEXT_CHARS)?;
        if name.is_empty() || !seen.insert(name) {
            return Err(Refusal::BadName { what: Word::METER, name: shortened(name) });
        }
    }
    Ok(())
}
