//! Cluster-wide policies for cases where a product's actual behavior differs from its documentation.
//!
//! A policy has a name and a few choices. The first choice applies until an operator sets another one.

use serde::{Deserialize, Serialize};

use crate::domain::event::Event;
use crate::domain::refusal::Refusal;
use crate::domain::state::State;

/// A policy. New variants go at the end.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Policy {
    /// Whether Elasticsearch's API accepts a signed basic license. The product's documentation says that it does, but
    /// the product rejects it.
    SignedBasic,
    /// Whether a login through Nuix's API that requests more workers than are free gets the free ones, as in the
    /// product's documentation, or fails.
    WorkersBeyondFree,
}

/// A choice of a policy. New variants go at the end.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Choice {
    /// Accept the request.
    Accept,
    /// Refuse the request.
    Refuse,
    /// Grant what is available.
    Clamp,
}

impl Policy {
    /// All policies.
    pub const ALL: [Policy; 2] = [Policy::SignedBasic, Policy::WorkersBeyondFree];

    /// Returns the name used in the API and the CLI.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Policy::SignedBasic => "elastic_signed_basic",
            Policy::WorkersBeyondFree => "nuix_workers_beyond_free",
        }
    }

    /// Returns the possible choices; the first one is the default.
    #[must_use]
    pub const fn choices(self) -> &'static [Choice] {
        match self {
            Policy::SignedBasic => &[Choice::Accept, Choice::Refuse],
            Policy::WorkersBeyondFree => &[Choice::Clamp, Choice::Refuse],
        }
    }

    /// Returns the policy of that name.
    #[must_use]
    pub fn named(name: &str) -> Option<Policy> {
        Policy::ALL.into_iter().find(|policy| policy.name() == name)
    }
}

impl Choice {
    /// All choices.
    pub const ALL: [Choice; 3] = [Choice::Accept, Choice::Refuse, Choice::Clamp];

    /// Returns the name used in the API and the CLI.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Choice::Accept => "accept",
            Choice::Refuse => "refuse",
            Choice::Clamp => "clamp",
        }
    }

    /// Returns the choice of that name.
    #[must_use]
    pub fn named(name: &str) -> Option<Choice> {
        Choice::ALL.into_iter().find(|choice| choice.name() == name)
    }
}

/// Returns the choice in effect.
#[must_use]
pub fn current_choice(state: &State, policy: Policy) -> Choice {
    state.policies.get(&policy).copied().unwrap_or(policy.choices()[0])
}

/// Sets a policy. Produces no event if nothing changes.
pub(in crate::domain) fn set(state: &State, policy: Policy, choice: Choice) -> Result<Vec<Event>, Refusal> {
    if !policy.choices().contains(&choice) {
        return Err(Refusal::NoSuchChoice { policy, choice });
    }
    Ok(if current_choice(state, policy) == choice { vec![] } else { vec![Event::PolicySet { policy, choice }] })
}
