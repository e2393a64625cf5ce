//! Measures a year's statement for 10,000 pools that are all used every day.
//!
//! Run it with `scripts/cargo bench -p quartermaster-core --bench statement`.

#![expect(clippy::print_stdout, reason = "the results are the output")]

use std::hint::black_box;
use std::time::Instant;

use quartermaster_core::domain::accounting::settlement::Days;
use quartermaster_core::domain::accounting::shares::split;
use quartermaster_core::domain::event::{DayClosed, DayTotals, DayUse, Event};
use quartermaster_core::domain::evolve;
use quartermaster_core::domain::pool::{MAX_POOLS, Members, Quota};
use quartermaster_core::domain::state::State;
use quartermaster_core::domain::stored::checkpoint::encode_chunks;
use quartermaster_core::projection::accounting::demand;
use quartermaster_core::projection::accounting::statement;
use quartermaster_core::projection::usage::UsageHistory;
use quartermaster_testkit::world::{DAY_MS, START, World, stamp};

const DAYS: u64 = 365;
const QUOTA_BYTES: u64 = 1 << 30;

fn timed<T>(what: &str, work: impl FnOnce() -> T) -> T {
    let started = Instant::now();
    let result = black_box(work());
    println!("{what}: {:.1?}", started.elapsed());
    result
}

/// Applies events directly, because reporting 3.65 million times would take much longer than what is measured.
fn with_pools() -> State {
    let world = World::licensed(QUOTA_BYTES * MAX_POOLS as u64);
    let mut state = world.ledger.state;
    while state.pools.names.len() < MAX_POOLS {
        let uid = state.pools.next;
        let created = Event::PoolCreated {
            uid,
            name: format!("team-{uid}").into(),
            stack: "enterprise".into(),
            quota: Quota::Bytes(QUOTA_BYTES),
            members: Members::default(),
            description: "".into(),
            fixed: false,
        };
        evolve(&mut state, &created);
    }
    state
}

fn closing(state: &mut State, day: u64) -> Event {
    let used =
        |uid: u32| DayUse { used_bytes: 1 + u64::from(uid) * 7_919 * day % QUOTA_BYTES, quota_bytes: QUOTA_BYTES };
    let pools = state.pools.names.keys().map(|uid| (*uid, used(*uid))).collect();
    let next = stamp(START + day * DAY_MS);
    state.now = next.at;
    let totals = DayTotals { pools, ..DayTotals::default() };
    Event::DayClosed(Box::new(DayClosed {
        day: state.calendar.today,
        totals,
        bulk_head: [0; 32],
        calendar: next.calendar,
    }))
}

fn main() {
    let mut state = with_pools();
    let from = state.calendar.today;
    for day in 1..DAYS {
        let closed = closing(&mut state, day);
        evolve(&mut state, &closed);
    }
    let closed = closing(&mut state, DAYS);
    timed("closing a day", || evolve(&mut state, &closed));
    let period = Days { from, to: state.calendar.today.back(1) };
    assert_eq!(period.volume_days(&state).count() as u64, DAYS);

    let costs = timed("statement with shares and costs", || {
        let bytes: Vec<u64> = statement::pools(&state, period).iter().map(|pool| pool.bytes).collect();
        black_box(split(1_000_000, &bytes));
        split(123_456_789, &bytes)
    });
    assert_eq!((costs.len(), costs.iter().sum::<u64>()), (MAX_POOLS, 123_456_789));
    timed("daily volume for the renewal view", || {
        demand::PastDemand::new(&state, &UsageHistory::default(), period).stacks
    });
    let bytes: usize = timed("checkpoint", || encode_chunks(&state).map(|chunk| chunk.len()).sum());
    println!("checkpoint size: {} MB", bytes >> 20);
}
