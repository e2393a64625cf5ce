//! A log shipper that counts the bytes of each team.

use std::collections::BTreeMap;

use crate::books::Usage;

pub(crate) const TEAMS: [&str; 2] = ["web", "shop"];
/// The age up to which an empty response is a baseline.
const FRESH_SECONDS: u64 = 300;

#[derive(Default)]
pub(crate) struct Shipper {
    started_ms: u64,
    totals: BTreeMap<&'static str, u64>,
    unscraped: BTreeMap<&'static str, u64>,
    scraped_ms: Option<u64>,
    has_baseline: bool,
    /// The increases that the agent has been shown.
    pub(crate) seen: Vec<Usage>,
}

impl Shipper {
    pub(crate) fn new(now_ms: u64) -> Shipper {
        Shipper { started_ms: now_ms, ..Shipper::default() }
    }

    pub(crate) fn ship(&mut self, team: &'static str, bytes: u64) {
        *self.totals.entry(team).or_default() += bytes;
        *self.unscraped.entry(team).or_default() += bytes;
    }

    pub(crate) fn restart(&mut self, now_ms: u64) {
        self.started_ms = now_ms;
        self.totals.clear();
        self.unscraped.clear();
    }

    pub(crate) fn scrape(&mut self, now_ms: u64) -> String {
        let increases = std::mem::take(&mut self.unscraped);
        let previous_ms = self.scraped_ms.replace(now_ms);

        // A process that started after a scrape counts from zero. An older one first needs a baseline.
        self.has_baseline |= previous_ms.is_some_and(|previous_ms| self.started_ms >= previous_ms);
        if let Some(previous_ms) = previous_ms
            && self.has_baseline
        {
            let from_ms = previous_ms.max(self.started_ms);
            self.seen.extend(increases.into_iter().map(|(team, bytes)| Usage::new(team, bytes, from_ms, now_ms)));
        }
        self.has_baseline |= !self.totals.is_empty() || now_ms / 1_000 - self.started_ms / 1_000 <= FRESH_SECONDS;

        let mut text = format!("process_start_time_seconds {}\n", self.started_ms / 1_000);
        text.extend(self.totals.iter().map(|(team, bytes)| format!("log_bytes_total{{team=\"{team}\"}} {bytes}\n")));
        text
    }
}
