//! The cluster's response to a reading of a source.

use reqwest::header::HeaderMap;

/// When the cluster wants the next reading of a source.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NextReading {
    /// After the agent's usual interval.
    Usual,
    /// Sooner than that, because jobs have recently had to wait for a reading.
    Early,
}

impl NextReading {
    pub(crate) fn read(headers: &HeaderMap) -> NextReading {
        let is_early = headers.get("quartermaster-next-reading").is_some_and(|value| value == "early");
        if is_early { NextReading::Early } else { NextReading::Usual }
    }
}
