//! Tests of the verdicts on peers.

use super::*;

/// A voter of three, whose last membership change is at index 20.
fn member() -> History {
    History {
        bootstrap: Some([1; 32]),
        has_log: true,
        is_strict: true,
        voters: [1, 2, 3].into(),
        membership: Some(20),
        only_voter_at: None,
    }
}

fn alone(index: u64) -> History {
    History { voters: [1].into(), membership: Some(index), only_voter_at: Some(index), ..member() }
}

/// Returns the verdict of node 2, whose history is `own`, on node `peer`.
fn verdict(own: &History, peer: u64, theirs: &History) -> Result<(), LinkError> {
    HistoryCheck::default().check_founding(2, peer, [own, theirs, own])
}

#[test]
fn new_and_lagging_members_are_accepted() {
    let lagging = History { voters: [1].into(), membership: Some(0), is_strict: false, ..member() };
    let unapplied = History { has_log: true, ..History::default() };
    for (peer, theirs) in [(1, member()), (3, lagging.clone()), (3, unapplied), (4, History::default())] {
        assert_eq!(verdict(&member(), peer, &theirs), Ok(()), "{theirs:?}");
    }
    assert_eq!(verdict(&lagging, 1, &alone(0)), Ok(()));
    assert_eq!(verdict(&member(), 1, &alone(25)), Ok(()), "the cluster has shrunk");
}

#[test]
fn another_bootstrap_is_rejected_whatever_its_size() {
    for twin in [member(), alone(0), alone(25)] {
        let twin = History { bootstrap: Some([2; 32]), ..twin };
        assert_eq!(verdict(&member(), 1, &twin), Err(LinkError::Conflict(Conflict::OtherBootstrap)));
    }
}

#[test]
fn a_voter_that_lost_data_is_rejected() {
    assert_eq!(verdict(&member(), 1, &alone(19)), Err(LinkError::Conflict(Conflict::RolledBack)));
    assert_eq!(verdict(&member(), 3, &History::default()), Err(LinkError::Conflict(Conflict::Emptied)));
    let before_rules_8 = History { is_strict: false, ..member() };
    assert_eq!(verdict(&before_rules_8, 3, &History::default()), Ok(()), "0.2 promoted nodes that never ran");
}

#[test]
fn a_node_learns_that_it_has_lost_data_and_blames_no_peer() {
    let check = HistoryCheck::default();
    let empty = History::default();
    let result = check.check_founding(2, 1, [&empty, &member(), &empty]);
    assert_eq!(result, Err(LinkError::OwnConflict(Conflict::Emptied)));
    assert_eq!(*check.evidence().borrow(), Some((1, member())));
    assert_eq!(check.rejected(|_| true), BTreeMap::new());
}

#[test]
fn a_promotion_during_the_greeting_is_not_a_conflict() {
    let follower = |index| History { membership: Some(index), ..member() };
    assert_eq!(HistoryCheck::default().check_founding(2, 1, [&follower(5), &alone(5), &follower(7)]), Ok(()));
    assert_eq!(HistoryCheck::default().check_founding(1, 2, [&alone(5), &follower(7), &follower(7)]), Ok(()));
}

/// The data of a [`member`].
struct Data;

impl LocalData for Data {
    fn history(&self) -> History {
        member()
    }

    fn summarize(&self, _theirs: Option<Summary>) -> BoxFuture<'_, Option<Summary>> {
        Box::pin(async { Some(Summary { run: 1, ..Summary::default() }) })
    }

    fn stop(&self, _peer: u64, reason: &str) {
        panic!("stopped: {reason}")
    }
}

#[tokio::test]
async fn a_rejected_member_is_listed_until_it_is_accepted() {
    let check = HistoryCheck::default();
    check.set_data(Data);
    assert!(check.reject(3, Conflict::Emptied).is_err());
    assert_eq!(check.rejected(|_| true), [(3, Conflict::Emptied)].into());
    check.compare(3, &Summary::default()).await.expect("a summary");
    assert_eq!(check.rejected(|_| true), BTreeMap::new());
}

#[tokio::test]
async fn a_divergence_is_not_repeated_and_lasts_until_a_response_shows_none() {
    let check = HistoryCheck::default();
    check.set_data(Data);
    let peer = |diverged_from| Summary { run: 7, diverged_from, ..Summary::default() };

    check.finish_comparison(3, &peer(Some(99))).await.expect("a summary");
    assert_eq!(check.allows_raft(3), Ok(()), "the finding concerns another run");

    let own = check.finish_comparison(3, &peer(Some(1))).await.expect("a summary");
    assert_eq!(own.diverged_from, None);
    assert_eq!(check.summary(3, None).await.expect("a summary").diverged_from, None);

    check.compare(3, &peer(None)).await.expect("a summary");
    assert!(check.allows_raft(3).is_err(), "a request does not say what the peer would find");

    check.finish_comparison(3, &peer(None)).await.expect("a summary");
    assert_eq!(check.allows_raft(3), Ok(()));
}

#[tokio::test]
async fn an_outvoted_node_reports_the_conflict_in_requests_and_responses() {
    let check = HistoryCheck::default();
    check.set_data(Data);
    check.mark_outvoted([(3, 7)].into());

    let peer = Summary { run: 7, ..Summary::default() };
    assert_eq!(check.summary(3, None).await.expect("a summary").diverged_from, Some(7));
    assert_eq!(check.compare(3, &peer).await.expect("a summary").diverged_from, Some(7));
}
