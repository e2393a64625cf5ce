//! Computes the steps from the cluster's current configuration to the one in the file. The steps depend only on those
//! two inputs, so if a run stops at any step, the next plan finishes the work.

use quartermaster_core::domain::refusal::Refusal;
use quartermaster_presentation::refusal_messages::{self, RangeError};

use super::accounts::{self, Passwords};
use super::current::ClusterState;
use super::file::{Config, Fault, fault};
use super::order::{OrderedSteps, order};
use super::step::Kind;
use super::{pools, seats};

/// The input of a plan.
#[derive(Clone, Copy)]
pub(super) struct Goal<'a> {
    pub(super) wanted: &'a Config,
    pub(super) current: &'a ClusterState,
    /// The kinds of objects that are deleted unless the file names them.
    pub(super) prune: &'a [Kind],
}

/// Returns the steps that come after settings, keys and licenses.
pub(super) fn objects(goal: Goal<'_>, passwords: &Passwords) -> Result<OrderedSteps, Fault> {
    let accounts = accounts::steps(goal, passwords)?;
    let mut others = pools::steps(goal)?;
    others.extend(seats::steps(goal)?);
    Ok(order(goal.current, accounts, others))
}

/// Returns a function that turns a refusal into an error at this place in the file.
pub(super) fn refused<'a>(at: &'a [&str]) -> impl Fn(Refusal) -> Fault + 'a {
    move |refusal| {
        if let Refusal::OutOfRange { what, asked, least, most } = &refusal {
            return fault(at, RangeError { field: what.as_str(), value: *asked, min: *least, max: *most }.with_key());
        }

        let described = refusal_messages::refusal(&refusal);
        fault(at, refusal_messages::for_people(Some(described.numbers), &described.message))
    }
}
