//! Property test with a crash after each step of a random history: acknowledged entries survive, and truncated
//! entries never replace their successors.

use openraft::storage::{RaftLogStorage, RaftLogStorageExt};
use proptest::collection::vec;
use proptest::prelude::{Strategy, any, prop_oneof, proptest};
use proptest::test_runner::Config;

use super::fixture::{Disk, entry, id, ids, purged, vote};
use crate::log::{LogId, LogStore};

/// Number of histories to try. Each of their steps opens a copy of the log.
const CASES: u32 = 12;

#[derive(Debug, Clone)]
enum Step {
    /// Appends this many entries of this size. Some do not fit into a WAL record.
    Append(u64, usize),
    /// Truncates this many of the last entries.
    Truncate(u64),
    /// Purges this many of the first entries.
    Purge(usize),
    Vote,
    Reopen,
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        6 => (1_u64..5, 10_usize..6_000).prop_map(|(count, bytes)| Step::Append(count, bytes)),
        1 => (1_u64..6).prop_map(Step::Truncate),
        1 => (1_usize..6).prop_map(Step::Purge),
        1 => any::<()>().prop_map(|()| Step::Vote),
        1 => any::<()>().prop_map(|()| Step::Reopen),
    ]
}

/// The expected contents of the log.
#[derive(Default)]
struct Expected {
    entries: Vec<LogId>,
    next: u64,
    term: u64,
}

impl Expected {
    async fn apply(&mut self, step: Step, disk: &Disk, store: &mut LogStore) {
        match step {
            Step::Append(count, bytes) => {
                let entries = (self.next..self.next + count).map(|index| entry(self.term, index, bytes));
                store.blocking_append(entries.collect::<Vec<_>>()).await.expect("entries are appended");
                self.entries.extend((self.next..self.next + count).map(|index| id(self.term, index)));
                self.next += count;
            }
            Step::Truncate(count) if (count as usize) < self.entries.len() => {
                self.entries.truncate(self.entries.len() - count as usize);
                store.truncate_after(self.entries.last().copied()).await.expect("a truncation");
                self.next -= count;
                self.term += 1;
            }
            Step::Purge(count) if count < self.entries.len() => {
                let last = self.entries.drain(..count).next_back().expect("one at least");
                store.purge(last).await.expect("a purge");
                purged(store).await;
            }
            Step::Truncate(_) | Step::Purge(_) => {}
            Step::Vote => {
                self.term += 1;
                store.save_vote(&vote(self.term)).await.expect("a vote is saved");
            }
            Step::Reopen => {
                store.handle().shutdown();
                *store = Disk::new().store();
                *store = disk.store();
            }
        }
    }

    async fn check_after_crash(&self, disk: &Disk) {
        assert_eq!(ids(&mut disk.copy().store()).await, self.entries);
    }
}

proptest! {
    #![proptest_config(Config { cases: CASES, ..Config::default() })]

    #[test]
    fn any_history_survives_a_crash_after_any_step(steps in vec(step(), 1..60)) {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
        runtime.block_on(async {
            let disk = Disk::new();
            let mut store = disk.store();
let mut expected = Expected { term: 1, ..Expected::default() };
            for step in steps {
                expected.apply(step, &disk, &mut store).await;
                expected.check_after_crash(&disk).await;
            }
        });
    }
}
