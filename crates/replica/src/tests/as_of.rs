//! Tests of as-of queries on real files: across retention, damage, a snapshot and data from the first release.

use std::assert_matches;
use std::sync::Arc;

use quartermaster_core::domain::cluster::settings::Settings;
use quartermaster_core::domain::stored::batch::encode_batch;
use quartermaster_core::domain::time::{Day, Stamp};
use quartermaster_system::zone::zone_or_utc;
use tokio_util::sync::CancellationToken;

use crate::apply::journal::{Journal, Position};
use crate::apply::rules_mark::RulesMark;
use crate::apply::{retention, state};
use crate::as_of::{Archive, AsOfError, Cache, MAX_HELD_STATES, Query, Scope, When};
use crate::cluster::calendar::next_calendar;
use crate::store::StateDb;
use crate::tests::durability::{checkpoint, manual_flush, reports, reports_and_purge};
use crate::tests::fixture::{Fixture, Node, used, wait_until};
use crate::tests::released::released;
use crate::types::Batch;
use crate::{FlushPolicy, View};

async fn view(node: &Node, seq: u64) -> Result<View, AsOfError> {
    let query = Query::new(&node.linearizable_view().await.state, When::Record(seq), Scope::Everything);
    node.replica.as_of(query).await
}

pub(super) async fn used_at(node: &Node, seq: u64) -> Result<u64, AsOfError> {
    view(node, seq).await.map(|view| used(&view, "s1"))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn as_of_queries_work_on_a_node_that_joined_by_snapshot() {
    let fixture = Fixture::with(FlushPolicy { keep_log_bytes: 0, ..manual_flush() });
    let one = fixture.first().await;
    reports(&one, 1..=10).await;
    checkpoint(&one).await;
    let first = one.applied_seq();
    let position = Position { days: Arc::new(vec![(Day(1), first - 2)]), ..Position::default() };
    let settings = Settings { retention_days: 0, ..Settings::default() };
    let swept = one.cluster.parts().storage.journal.with_db(|db| retention::sweep_db(db, &position, &settings, Day(9)));
    assert!(!swept.expect("a journal"), "it need not wait for a checkpoint");
    reports_and_purge(&one, 11).await;
    let two = fixture.join(&one).await;
    for node in [&two, &one] {
        for later in [33, 5, 0] {
            assert_eq!(used_at(node, first + later).await, Ok(100 + 10 * later));
        }
        let gone = used_at(node, first - 1).await;
        assert_matches!(gone, Err(AsOfError::Forgotten { kept_from }) if kept_from.seq == first);
    }
    let newest = two.cluster.parts().storage.journal.checkpoints().expect("a journal")[0];
    std::fs::write(two.dir.join(format!("state/checkpoint-{newest:020}")), "damaged").expect("a file");
    assert_eq!(used_at(&two, first + 33).await, Ok(430), "from the checkpoint before");
    two.replica.stop().await;
    one.replica.stop().await;
}

/// Lets four days pass with a report of 10 bytes on each, and returns the records that closed them.
async fn pass_days(leader: &Node) -> Vec<u64> {
    let shared = leader.cluster.parts();
    for sequence in 1..=4 {
        let state = Arc::clone(&shared.published.newest().state);
        let at = state.calendar.ends;
        let calendar = next_calendar(&state, &zone_or_utc(&state.settings.zone), at).expect("the day has ended");
        let stamp = Stamp { at, calendar, times_set: state.times_set, after_outage: false };
        let raft = shared.raft().expect("a running node");
        raft.client_write(Batch(encode_batch(&stamp, &[]))).await.expect("a committed entry");
        reports(leader, sequence..=sequence).await;
    }
    shared.storage.journal.position().days.iter().map(|(_, end)| *end).collect()
}

/// Drops one day after the other, and checks that history then starts with the record that closed it.
async fn assert_history_starts_at(node: &Node, day_ends: &[u64]) {
    assert_eq!(day_ends.len(), 4);
    let shared = node.cluster.parts();
    let today = shared.published.newest().state.calendar.today;
    let position = shared.storage.journal.position();
    let last = node.applied_seq();

    for (retention_days, &end) in [3, 2, 1, 0].into_iter().zip(day_ends) {
        let settings = Settings { retention_days, ..Settings::default() };
        shared.storage.journal.with_db(|db| retention::sweep_db(db, &position, &settings, today)).expect("a journal");

        let gone = used_at(node, end - 1).await;
        assert_matches!(gone, Err(AsOfError::Forgotten { kept_from }) if kept_from.seq == end);
        assert_eq!(used_at(node, end).await, Ok(0));
        let evening = day_ends.iter().find(|next| **next > end).map_or(last, |next| next - 1);
        assert_eq!(used_at(node, evening).await, Ok(10));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_replays_several_days_from_the_log_has_the_history_of_each() {
    let fixture = Fixture::new();
    let one = fixture.first().await;
    let day_ends = pass_days(&one).await;
    let two = fixture.join(&one).await;

    for node in [&two, &one] {
        let checkpoints = || node.cluster.parts().storage.journal.checkpoints().expect("a journal");
        wait_until("the last day has its checkpoint", || checkpoints().contains(&day_ends[3])).await;
        assert_history_starts_at(node, &day_ends).await;
        node.replica.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_stops_before_it_has_saved_the_start_of_a_day_saves_it_after_its_restart() {
    let fixture = Fixture::with(manual_flush());
    let node = fixture.first().await;
    let day_ends = pass_days(&node).await;
    node.replica.stop().await;

    let node = fixture.restart(&node);
    node.wait_until_serving().await;
    checkpoint(&node).await;
    assert_history_starts_at(&node, &day_ends).await;
    node.replica.stop().await;
}

#[test]
fn as_of_queries_work_on_the_first_releases_journal_and_can_be_cancelled() {
    let folder = tempfile::tempdir().expect("a folder");
    let db = StateDb::open(&released(folder.path()).state()).expect("its state opens");
    let state::LoadedState { applied_state: today, position, .. } = state::load(&db, |_, _| {}).expect("it loads");
    let journal = Journal::new(db, position, RulesMark::default());
    let today = today.ledger.state;
    let mut cache = Cache::default();
    let going = CancellationToken::new();
    let abandoned = CancellationToken::new();
    abandoned.cancel();
    let query = |seq, scope| Query::new(&today, When::Record(seq), scope);
    assert!(cache.answer(&journal, query(5, Scope::Everything), &abandoned).is_err());
    for seq in 1..=today.heads.seq {
        let [part, all] = [Scope::WithoutUsage, Scope::Everything]
            .map(|scope| cache.answer(&journal, query(seq, scope), &going).expect("a state").state);
        assert_eq!(Some(all.journal_digest()), journal.get(seq).expect("a journal").map(|stored| stored.digest));
        assert!(part.slaves.is_empty() && part.seats == all.seats && part.accounts == all.accounts, "record {seq}");
        assert_eq!(part.licensing.licenses, all.licensing.licenses);
    }
    let held = [7, 8, 8].map(|seq| cache.answer(&journal, query(seq, Scope::Everything), &going));
    assert_eq!([8, 9].map(|seq| cache.other_moments_held(When::Record(seq))), [1, MAX_HELD_STATES]);
    drop(held);
    assert_eq!(cache.other_moments_held(When::Record(9)), 0);
}
