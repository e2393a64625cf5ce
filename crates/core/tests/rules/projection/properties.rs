//! Optimized projections must agree with their straightforward definitions for any history.

use std::collections::BTreeMap;

use proptest::prelude::*;
use quartermaster_core::domain::engine::ledger::Ledger;
use quartermaster_core::domain::slave::ReportStatus;
use quartermaster_core::domain::state::{NEWEST_RULES, State};
use quartermaster_core::projection::pool;
use quartermaster_core::projection::slave::search::SlaveFilter;
use quartermaster_core::projection::slave::{self, SlaveStatus, SlaveView};
use quartermaster_core::projection::status::forecast;
use quartermaster_core::projection::status::messages::{self, Category};
use quartermaster_core::projection::usage::UsageHistory;
use quartermaster_core::projection::usage::hours::{HOUR_MS, HOURS, Volume};
use quartermaster_testkit::history::{Step, any_history, run};

fn check_lists(state: &State) {
    for view in pool::pools(state) {
        assert_eq!(pool::pool(state, &view.pool.name), Some(view));
    }
    for after in [None, Some("AA-9")] {
        let agrees = |filter: SlaveFilter, fits: &dyn Fn(&SlaveView<'_>) -> bool| {
            let expected = slave::slaves(state, after).filter(|view| fits(view)).map(|view| view.slave);
            assert!(filter.slaves(state, after).map(|view| view.slave).eq(expected), "{filter:?}");
        };
        for status in SlaveStatus::ALL {
            let filter = SlaveFilter { status: Some(status.name().into()), ..SlaveFilter::default() };
            agrees(filter, &|view| view.status == status);
        }
        for pool in state.pools.by_name.keys() {
            let filter = SlaveFilter { pool: Some(pool.clone()), ..SlaveFilter::default() };
            agrees(filter, &|view| view.pools.contains(&pool));
        }
    }
    let (worst, total) = messages::worst(state, &Category::ALL, usize::MAX);
    assert_eq!([worst.len(), messages::messages(state).count()], [total; 2]);
    // A closed gate is the one warning that comes before today's overuse.
    let order = |category: Category| {
        let name = if category == Category::PoolGateClosed { "gate" } else { category.severity() };
        ["ERROR", "gate", "INFO", "WARN"].iter().position(|known| *known == name)
    };
    assert!(worst.is_sorted_by_key(|one| order(one.category)));
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 30, max_shrink_iters: 500, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn hours_and_lists_agree_with_the_plain_way(steps in any_history()) {
        check(&steps);
    }
}

fn check(steps: &[Step]) {
    let (world, _) = run(NEWEST_RULES, steps);
    let (mut ledger, mut history, mut sums) = (Ledger::new(), UsageHistory::default(), BTreeMap::<u64, Volume>::new());
    for stored in &world.journal {
        let record = ledger.replay(stored.bytes.clone()).expect("it was applied").record;
        let state = &ledger.state;
        history.read_counters(&record, state);
        // Setting the time back drops the hours that are then in the future.
        sums.retain(|hour, _| *hour <= state.now.0 / HOUR_MS);
        for report in record.outcome.reports().iter().filter(|report| report.status == ReportStatus::Accepted) {
            let sum = sums.entry(record.at.0 / HOUR_MS).or_default();
            sum.bytes += report.bytes;
            if report.pool.is_some() && report.bytes > 0 {
                *sum.stacks.entry((*report.stack).into()).or_default() += report.bytes;
            }
        }
        for (start, volume) in history.hours.last(HOURS, state) {
            assert_eq!(volume, sums.get(&(start.0 / HOUR_MS)).cloned().unwrap_or_default(), "{start}");
        }
        assert!(forecast::forecast(state, &history).is_sorted_by_key(|item| item.at));
        check_lists(state);
    }
    assert!(history.hours.since().is_some());
}
