//! Compares cluster time with the nodes' wall clocks, and computes the new time for an administrator to accept.
//!
//! Cluster time corrects small errors gradually, and larger lags by a step. Beyond the limits in `must_be_set`, an
//! administrator has to approve the correction.

use quartermaster_core::domain::cluster::time::SetTime;
use quartermaster_core::domain::rules::Rules;
use quartermaster_core::domain::time::Moment;
use quartermaster_system::zone::zone_or_utc;
use quartermaster_types::api::MemberRole;

use super::calendar::calendar_back;
use super::clock::{self, Clock, FREE_STEP_MS, MAX_STEP_MS, MAX_WAIT_MS};
use crate::node::shared::Shared;
use crate::{MemberStatus, Replica, Unavailable};

impl Replica {
    /// Returns the pending forward step of cluster time in milliseconds, which is usually 0.
    #[must_use]
    pub fn pending_step_ms(&self) -> u64 {
        self.clock().map_or(0, Clock::pending_step_ms)
    }

    /// Returns true if a moment has passed according to the nodes' clocks, even if cluster time has not caught up yet.
    #[must_use]
    pub fn has_passed(&self, moment: Moment) -> bool {
        self.clock().is_some_and(|clock| clock.has_passed(moment))
    }

    /// Returns this node's estimate of the current cluster time, or `None` if it has no clock. The state only has the
    /// time of the last record, which can be long ago in an idle cluster.
    #[must_use]
    pub fn now(&self) -> Option<Moment> {
        self.clock().map(Clock::now)
    }

    /// Returns the latest time that it can be. After an outage, [`Replica::now`] lags behind until the next write.
    #[must_use]
    pub fn latest_now(&self) -> Moment {
        match self {
            Replica::InMemory(replica) => replica.time(),
            Replica::Cluster(_) => self.now().unwrap_or_default().max(clock::wall()),
        }
    }

    fn clock(&self) -> Option<&Clock> {
        match self {
            Replica::InMemory(_) => None,
            Replica::Cluster(cluster) => cluster.shared().ok().map(|shared| &shared.clock),
        }
    }
}

/// Returns a node's wall clock minus cluster time in milliseconds, or `None` if it has not responded recently.
#[must_use]
pub(crate) fn clock_ahead_ms(shared: &Shared, node: u64) -> Option<i64> {
    let own = shared.clock.behind_ms();
    if node == shared.node { Some(own) } else { Some(own.saturating_add(shared.peer_reports.skew_ms(node)?)) }
}

/// Returns how far a majority of the voters' clocks are ahead of cluster time in milliseconds, or `None` if no
/// majority agrees.
#[must_use]
pub(crate) fn clocks_ahead_ms(members: &[MemberStatus]) -> Option<i64> {
    let voters = members.iter().filter(|member| member.role != MemberRole::Learner);
    majority(&voters.map(|member| member.clock_ahead_ms).collect::<Vec<_>>())
}

/// Returns the latest time that all clocks of an agreeing majority have reached.
///
/// `clocks` has each voter's offset in milliseconds, or `None` if it did not respond. Clocks agree if they are within
/// [`FREE_STEP_MS`] of each other. For example, of the offsets 100, 300 and 900,000, the first two agree on 100.
pub(super) fn majority(clocks: &[Option<i64>]) -> Option<i64> {
    let mut offsets: Vec<i64> = clocks.iter().copied().flatten().collect();
    offsets.sort_unstable();

    let quorum = clocks.len() / 2 + 1;
    let agreeing = offsets.windows(quorum).rfind(|group| group[0].abs_diff(group[quorum - 1]) <= FREE_STEP_MS)?;
    Some(agreeing[0])
}

/// Returns true if cluster time is too far off to correct itself.
#[must_use]
pub(crate) fn must_be_set(clocks_ahead_ms: i64, rules: Rules) -> bool {
    let distance = clocks_ahead_ms.unsigned_abs();
    if clocks_ahead_ms > 0 { distance > MAX_STEP_MS && rules.can_set_time() } else { distance > MAX_WAIT_MS }
}

/// Returns the time according to a majority of the wall clocks, and the calendar for that time.
///
/// # Errors
/// Fails if no majority agrees.
pub(crate) fn right_time(shared: &Shared, members: &[MemberStatus]) -> Result<SetTime, Unavailable> {
    let ahead =
        clocks_ahead_ms(members).ok_or_else(|| Unavailable::ClocksDisagree(disagreement(shared.node, members)))?;

    // Compute relative to this node's wall clock, because cluster time may have been set since the last poll.
    let own = own_ahead(shared.node, members).unwrap_or_default();
    let to = Moment(clock::wall().0.saturating_add_signed(ahead.saturating_sub(own)));

    let state = &shared.published.newest().state;
    let zone = zone_or_utc(&state.settings.zone);
    let closed = |day| state.usage.days.contains_key(&day);
    Ok(SetTime { to, calendar: calendar_back(&zone, to, closed) })
}

fn own_ahead(node: u64, members: &[MemberStatus]) -> Option<i64> {
    members.iter().find(|member| member.id == node)?.clock_ahead_ms
}

fn disagreement(node: u64, members: &[MemberStatus]) -> String {
    let wall = clock::wall();
    let own = own_ahead(node, members);
    let clocks = members.iter().filter_map(|member| {
        let ahead = member.clock_ahead_ms? - own?;
        Some(format!("{} has {}", member.member.name, Moment(wall.0.saturating_add_signed(ahead))))
    });
    let clocks: Vec<String> = clocks.collect();
    format!(
        "the nodes' clocks disagree, and no majority has the same time; correct the clocks first: {}",
        clocks.join(", ")
    )
}

#[cfg(test)]
mod tests {
    use quartermaster_core::domain::state::{FIRST_RULES, RULES_6};

    use super::*;

    fn members(clocks: &[Option<i64>]) -> Vec<MemberStatus> {
        let member = |(ahead, id)| MemberStatus {
            id,
            role: MemberRole::Follower,
            clock_ahead_ms: ahead,
            ..MemberStatus::default()
        };
        clocks.iter().copied().zip(1..).map(member).collect()
    }

    #[test]
    fn the_clocks_of_a_majority_count() {
        assert_eq!(clocks_ahead_ms(&members(&[Some(5)])), Some(5));
        assert_eq!(clocks_ahead_ms(&members(&[Some(-900_000_000), Some(-900_000_900), Some(70)])), Some(-900_000_900));
        assert_eq!(clocks_ahead_ms(&members(&[Some(5), Some(900_000_000)])), None);
        assert_eq!(clocks_ahead_ms(&members(&[Some(5), None, None])), None);
    }

    #[test]
    fn time_must_be_set_when_it_cannot_correct_itself() {
        let day = 24 * 3_600_000;
        assert!(must_be_set(41 * day, RULES_6) && !must_be_set(39 * day, RULES_6));
        assert!(must_be_set(-2 * day, FIRST_RULES) && !must_be_set(-day / 2, RULES_6));
        assert!(!must_be_set(41 * day, FIRST_RULES), "older rules know no such command, so the leader takes the step");
    }
}
