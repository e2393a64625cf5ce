//! Gates, and the agents that operate them.
//!
//! A gate closes when the pool's usage reaches the share `close_at` of its quota, and reopens when the license day
//! ends.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use super::Timestamp;

/// A share of a budget in hundredths of a percent. It is serialized as a percentage, such as `"98%"` or `"99.5%"`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Percent(pub u64);

impl fmt::Display for Percent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}%", self.0 as f64 / 100.0)
    }
}

impl FromStr for Percent {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Percent, Self::Err> {
        if text.trim_start().starts_with('+') {
            return Err("expected the new percentage without a sign, such as 98%");
        }

        let percent = text.strip_suffix('%').and_then(|number| number.trim().parse::<f64>().ok());
        match percent.filter(|percent| (0.01..=1_000.0).contains(percent)) {
            Some(percent) => Ok(Percent((percent * 100.0).round() as u64)),
            None => Err("expected a percentage from 0.01% to 1000%, such as 98%"),
        }
    }
}

as_string!(Percent, |schema| schema);

/// The settings of a pool's gate, and the state that agents enforce.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct PoolGate {
    /// The pool's configured quota, whether or not a license covers it. It is null for `MAX`, which never closes.
    pub budget_bytes: Option<u64>,
    /// The share of the budget at which the gate is `near`.
    pub near_at: Percent,
    /// The share of the budget at which the gate closes.
    pub close_at: Percent,
    /// True if the gate stays `near` instead of closing.
    pub warn_only: bool,
    /// The time until which an operator has opened the gate. Omitted if there is no such opening.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub open_until: Option<Timestamp>,
    /// The strictest state that any agent enforces: `near` or `closed`. Omitted if no agent reports either of them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub state: Option<GateState>,
    /// The time at which `state` ends at the latest.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub until: Option<Timestamp>,
}

impl PoolGate {
    /// Describes the gate, as in `closed until …`. Returns `None` if there is nothing to say about it.
    #[must_use]
    pub fn summary(&self, format: impl Fn(Timestamp) -> String) -> Option<String> {
        if let (Some(GateState::Closed), Some(until)) = (self.state, self.until) {
            let is_overruled = self.warn_only || self.open_until.is_some();
            let note = if is_overruled { " (opens at the agents' next check)" } else { "" };
            return Some(format!("closed until {}{note}", format(until)));
        }
        if let Some(until) = self.open_until {
            return Some(format!("open until {}", format(until)));
        }

        match (self.state, self.warn_only) {
            (Some(state), true) => Some(format!("{state} (warn only)")),
            (Some(state), false) => Some(state.to_string()),
            (None, true) => Some("warn only".to_owned()),
            (None, false) => None,
        }
    }
}

string_enum! {
    /// The state of a gate.
    pub enum GateState {
        /// Logs pass.
        Open = "open",
        /// Logs pass, but the pool has reached `near_at`.
        Near = "near",
        /// The pool has reached `close_at`, and the pipeline diverts its logs.
        Closed = "closed",
    }
}

/// An agent that has counters or a gate.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct Agent {
    /// The agent's host name.
    pub host: String,
    /// The GUID of the agent's own slave, which distinguishes agents on the same host.
    pub id: String,
    /// The user that the agent reports as.
    pub user: String,
    /// The time of the agent's latest check-in.
    pub last_seen: Timestamp,
    /// True if the agent has stopped checking in.
    pub silent: bool,
    /// The reason why a counter is not working.
    pub counter_problem: Option<String>,
    /// The reason why the gate is not working.
    pub gate_problem: Option<String>,
    /// The pools that the agent keeps closed.
    pub closed_pools: Vec<String>,
}
