//! Validates the terms of a license before it is installed.

use serde::{Deserialize, Serialize};

use super::program::MAX_SITES;
use super::stack::{self, POOLABLE_GROUP};
use super::{License, MAX_NAMES_PER_TERM, MAX_WINDOW_DAYS, Meter, Term};
use crate::domain::account::license;
use crate::domain::name::{MAX_NAME_CHARS, Name, check_name, check_range, check_text};
use crate::domain::refusal::Refusal;
use crate::domain::state::State;
use crate::domain::stored::words::Word;
use crate::domain::{job, seat};

/// A limit for a gauge, summed over the slaves that are not silent.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LevelLimit {
    /// The gauge's name, such as `ram_shards` or `nodes`.
    pub level: Name,
    /// The limit, or `None` for unlimited.
    pub limit: Option<u64>,
}

/// The revision number of a license. A later revision supersedes earlier ones, which cannot be installed again.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct IssueOrder {
    /// The issuer's name for the license, which is the same in all revisions.
    pub series: Name,
    /// Increases with each revision.
    pub number: u64,
}

/// Checks a term of a license, and normalizes it for storage.
pub(in crate::domain) fn check(state: &State, license: &License, term: &mut Term) -> Result<(), Refusal> {
    match term {
        Term::Meter(meter) => check_meter(state, meter),
        Term::Seats(grant) => seat::types::check(state, grant),
        Term::Accounts(grant) => license::check(state, license, grant),
        Term::SeatLimits(limits) => job::limits::check_term(limits),
        Term::Level(level) => check_name(Word::LEVEL, &level.level),
        Term::Features(features) => {
            check_range(Word::FEATURES, features.len() as u64, 0, MAX_NAMES_PER_TERM as u64)?;
            features.iter().try_for_each(|word| check_text(Word::FEATURE, word, 2 * MAX_NAME_CHARS))
        }
        Term::Cluster(cluster) if *cluster == state.cluster_name => Ok(()),
        Term::Cluster(cluster) => {
            check_text(Word::CLUSTER, cluster, 2 * MAX_NAME_CHARS)?;
            Err(Refusal::OtherCluster { license: cluster.clone(), cluster: state.cluster_name.clone() })
        }
        Term::Issue(issue) => check_text(Word::SERIES, &issue.series, 2 * MAX_NAME_CHARS),
        Term::Program(terms) => check_range(Word::SITES, terms.sites.len() as u64, 1, MAX_SITES as u64),
    }
}

/// Checks a metered volume, and normalizes the names of its group and stack.
fn check_meter(state: &State, meter: &mut Meter) -> Result<(), Refusal> {
    check_name(Word::STACK, &meter.stack)?;
    let refusal = Refusal::BadStack { stack: meter.stack.clone(), group: meter.group.clone() };
    meter.stack = meter.stack.to_ascii_lowercase().into();
    let expected_group = stack::group_of_stack(&meter.stack).unwrap_or(POOLABLE_GROUP);
    let matches_installed =
        state.licensing.stacks.get(&meter.stack).is_none_or(|stack| *stack.group == *expected_group);
    match stack::find_group(&meter.group) {
        Some(group) if group == expected_group && matches_installed => meter.group = group.into(),
        Some(_) | None => return Err(refusal),
    }

    check_range(Word::WINDOW_DAYS, u64::from(meter.window_days), 1, u64::from(MAX_WINDOW_DAYS))?;
    check_range(Word::FEATURES, meter.features.len() as u64, 0, MAX_NAMES_PER_TERM as u64)?;
    check_range(Word::SOURCETYPES, meter.sourcetypes.len() as u64, 0, MAX_NAMES_PER_TERM as u64)?;
    for word in meter.features.iter().chain(&meter.sourcetypes) {
        check_text(Word::FEATURE_OR_SOURCETYPE, word, 2 * MAX_NAME_CHARS)?;
    }

    // The quotas of a stack must add up without an overflow.
    let others = state.licensing.licenses.values().flat_map(|license| license.meters());
    let sum = others
        .filter(|other| other.stack == meter.stack)
        .fold(0_u64, |sum, other| sum.saturating_add(other.quota_bytes));
    check_range(Word::QUOTA_BYTES, meter.quota_bytes, 0, u64::MAX - sum)
}
