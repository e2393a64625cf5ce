//! Request bodies for gates and agents.

use serde::{Deserialize, Serialize};

use crate::api::{GateState, Timestamp};

/// A request to keep a pool's gate open.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
#[serde(default, deny_unknown_fields)]
pub struct GateOpening {
    /// A duration such as `2h`, or a date or time in ISO 8601 format. A time without an offset is in the cluster's time
    /// zone, and a date includes that day. The default is the end of the license day.
    pub until: Option<String>,
}

/// An agent's report about itself, which replaces its previous one.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
#[serde(default, deny_unknown_fields)]
pub struct AgentCheckIn {
    /// The agent's host name.
    pub host: String,
    /// The GUID of the agent's own slave.
    pub id: String,
    /// True if the agent's machine or pod is expected to go away.
    pub ephemeral: bool,
    /// True if the agent is stopping for good, and should be forgotten.
    pub leaving: bool,
    /// The reason why a counter is not working, in up to 300 characters.
    pub counter_problem: Option<String>,
    /// The reason why the gate is not working, in up to 300 characters.
    pub gate_problem: Option<String>,
    /// Up to 1,000 pools whose gate is not open on this host.
    pub gates: Vec<EnforcedGate>,
}

/// The state that an agent enforces for a pool.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
#[serde(default, deny_unknown_fields)]
pub struct EnforcedGate {
    /// The pool's name.
    pub pool: String,
    /// A slave of that pool that the user may report for. The entry is ignored otherwise.
    pub slave: String,
    /// The state: `near` or `closed`.
    pub state: GateState,
    /// The end of the license day that the state belongs to. The entry is ignored once that time has passed.
    pub until: Timestamp,
}
