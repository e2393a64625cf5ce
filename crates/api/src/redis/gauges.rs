//! The gauges that Redis Enterprise dashboards use, under the names from both of Redis Enterprise's exporters.

use quartermaster_core::domain::license::{Format, License, in_force};
use quartermaster_core::domain::state::State;
use quartermaster_replica::metrics::{self, Exposition, value};
use quartermaster_types::duration::DAY_MS;

use super::handlers::ReportedUsage;

/// Exports the shard limits, the shards in use and the remaining days of the license in force, if there is one.
pub fn gauges(text: &mut Exposition, state: &State) {
    let cluster = &*state.cluster_name;
    let license = in_force::in_force(state, Format::Redis);

    let limits = || {
        let kinds = [("ram", "ram_shards"), ("flash", "flash_shards")];
        kinds.into_iter().filter_map(move |(kind, name)| {
            let limit = license?.levels().find(|level| *level.level == *name)?.limit?;
            Some((vec![cluster, kind], value(limit)))
        })
    };
    text.gauge(metrics::CLUSTER_SHARDS_LIMIT, limits());
    text.gauge(metrics::LICENSE_SHARDS_LIMIT, limits());

    let in_use = license.map(|_| ReportedUsage::from_state(state));
    let used = in_use.into_iter().flat_map(|in_use| [("ram", in_use.ram), ("flash", in_use.flash)]);
    text.gauge(metrics::BDB_SHARDS_USED, used.map(|(kind, used)| (vec!["all", cluster, kind], value(used))));

    let days = license.map(|license| (vec![cluster], days_left(license, state)));
    text.gauge(metrics::LICENSE_EXPIRATION_DAYS, days);
}

/// Returns the whole days until a license expires: 0 on its last day, and -1 on the first day after it has ended.
fn days_left(license: &License, state: &State) -> f64 {
    let whole_days = |from: u64, to: u64| value(to.saturating_sub(from) / DAY_MS);
    if license.ends(state) >= state.now {
        whole_days(state.now.0, license.expires.0)
    } else {
        -1.0 - whole_days(license.expires.0, state.now.0)
    }
}
