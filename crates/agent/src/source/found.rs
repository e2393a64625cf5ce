//! The data that is collected in one reading of a source.

use quartermaster_types::api::{
    Severity, SourceHolders, SourceLicense, SourceMessage, SourceMeter, SourceSurvey, SourceVerdict,
};

use super::fetch::is_unavailable;
use super::fields::tidy;
use crate::http::ReadError;

/// The data read from a source.
#[derive(Debug, Default)]
pub(super) struct Findings {
    pub(super) licenses: Vec<SourceLicense>,
    /// The quantities that the server limits, each with its limit and its usage.
    pub(super) meters: Vec<SourceMeter>,
    /// The server's own view of its state: violations, warnings and messages.
    pub(super) verdict: SourceVerdict,
    /// True if a part of the verdict could not be read this time, so that the cluster must keep the previous one.
    pub(super) is_verdict_partial: bool,
    /// The interval of the readings, if the source was read with a status program.
    pub(super) holders: Option<SourceHolders>,
    /// The details from a status program such as `lmstat`: each holder of seats, and whether the output was complete.
    pub(super) survey: Option<SourceSurvey>,
    /// The lines of a status program that were not understood. In a partial survey, the first says what is down.
    pub(super) unclear: Vec<String>,
    /// Why the reading is incomplete.
    pub(super) partial: Option<ReadError>,
}

impl Findings {
    /// Returns the result of a request that a source can do without. If the server does not offer the route to this
    /// user, that is only noted. Any other error makes the reading incomplete.
    pub(super) fn optional<T>(&mut self, subject: &str, result: Result<T, ReadError>) -> Option<T> {
        match result {
            Ok(value) => return Some(value),
            Err(failure) if is_unavailable(&failure) => {
                self.note(&format!("cannot read {subject}: {}", failure.reason))
            }
            Err(failure) => self.partial = self.partial.take().or(Some(failure)),
        }
        None
    }

    /// Adds an informational message. It is sent to the cluster, so it must not contain an address.
    pub(super) fn note(&mut self, text: &str) {
        self.verdict.messages.push(SourceMessage {
            severity: Severity::Info,
            text: tidy(text),
            needs_attention: false,
        });
    }
}
