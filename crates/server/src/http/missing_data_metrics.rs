//! The metric about slaves whose recent usage may be incomplete, because they have stopped reporting or their agent has
//! reported a problem. Each scrape exports a series with the value 1 for each pool, slave and reason.

use std::collections::{BTreeMap, BTreeSet};

use quartermaster_core::domain::name::Name;
use quartermaster_core::domain::state::State;
use quartermaster_core::projection::missing_data;
use quartermaster_replica::metrics::{self, Exposition};

/// Maximum number of slaves per pool and reason, so that one team's slaves cannot hide those of another.
const MAX_SLAVES: usize = 20;

pub(super) fn write(text: &mut Exposition, state: &State) {
    let mut groups: BTreeMap<_, BTreeSet<&str>> = BTreeMap::new();
    for shortfall in missing_data::in_period(state, missing_data::recent_period(state)) {
        let pool = shortfall.pool(state).and_then(|uid| state.pools.names.get(&uid)).map_or("", Name::as_str);
        let slaves = groups.entry((pool, shortfall.reason.as_str())).or_default();
        if slaves.len() < MAX_SLAVES {
            slaves.insert(shortfall.slave.as_str());
        }
    }

    let mut series = Vec::new();
    for ((pool, reason), slaves) in groups {
        series.extend(slaves.into_iter().map(|slave| (vec![pool, slave, reason], 1.0)));
    }
    text.gauge(metrics::MISSING_DATA, series);
}
