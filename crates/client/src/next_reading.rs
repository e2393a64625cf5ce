//! Tells an agent when to poll another license server again.
//!
//! Jobs that queue for the server's seats may have to wait until a newer reading shows that one is free. The cluster's
//! response to a reading can therefore ask, in a header, for the next one to come early.

use reqwest::header::HeaderMap;

/// When the cluster wants the next reading of a source.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NextReading {
    /// After the agent's usual interval.
    Usual,
    /// Sooner than that, because jobs have recently had to wait for a reading.
    Early,
    /// As soon as possible, because this reading has started a job, which the next one should list before it ends.
    AfterStart,
}

impl NextReading {
    pub(crate) fn read(headers: &HeaderMap) -> NextReading {
        if headers.contains_key("quartermaster-started-job") {
            return NextReading::AfterStart;
        }

        let is_early = headers.get("quartermaster-next-reading").is_some_and(|value| value == "early");
        if is_early { NextReading::Early } else { NextReading::Usual }
    }
}
