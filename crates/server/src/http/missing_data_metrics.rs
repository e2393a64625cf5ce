//! The metrics that name the slaves which are silent, or whose recent usage is incomplete. Every series has the value 1.

use std::collections::{BTreeMap, BTreeSet};

use quartermaster_core::domain::name::Name;
use quartermaster_core::domain::pool::PoolUid;
use quartermaster_core::domain::state::State;
use quartermaster_core::domain::usage::placement::expected_pool;
use quartermaster_core::projection::accounting::missing_data;
use quartermaster_core::projection::slave::label;
use quartermaster_replica::metrics::{self, Exposition};

/// Maximum number of slaves with missing data per pool and reason, so that one team's slaves cannot hide another's.
const MAX_SLAVES: usize = 20;
/// Maximum number of silent slaves in all pools. By default, Prometheus drops alerts once 10,000 are waiting to be sent.
///
/// A limit per pool would let a spreading failure replace each series before its alert has had time to fire.
const MAX_SILENT_SLAVES: usize = 8_000;

pub(super) fn write(text: &mut Exposition, state: &State) {
    let name = |pool: Option<PoolUid>| pool.and_then(|uid| state.pools.names.get(&uid)).map_or("", Name::as_str);

    // Alert rules take every reason except `silent` for a loss, so a notice that proves none gets no series.
    let missing = missing_data::recent(state).into_iter();
    let missing = missing.filter(|shortfall| shortfall.is_loss() || shortfall.notice.is_none());
    let missing = missing.map(|shortfall| ((name(shortfall.pool(state)), shortfall.reason.as_str()), shortfall.slave));
    let series = first_of_each_group(missing)
        .map(|((pool, reason), slave)| (vec![pool, slave, reason, label(state, slave)], 1.0));
    text.gauge(metrics::MISSING_DATA, series);

    let silent = missing_data::silent_slaves(state).into_iter();
    let silent = silent.map(|slave| (name(expected_pool(state, &slave.id, state.calendar.today)), slave.id.as_str()));
    let series = silent.take(MAX_SILENT_SLAVES).map(|(pool, slave)| (vec![pool, slave, label(state, slave)], 1.0));
    text.gauge(metrics::SLAVE_SILENT, series);
}

/// Keeps the first [`MAX_SLAVES`] distinct slaves of each group.
fn first_of_each_group<'a, G: Ord + Copy>(
    slaves: impl Iterator<Item = (G, &'a str)>,
) -> impl Iterator<Item = (G, &'a str)> {
    let mut groups: BTreeMap<G, BTreeSet<&str>> = BTreeMap::new();
    slaves.filter(move |(group, slave)| {
        let kept = groups.entry(*group).or_default();
        kept.len() < MAX_SLAVES && kept.insert(*slave)
    })
}
