//! The status of a node and its cluster, as seen by this node.

use std::collections::BTreeMap;
use std::time::Duration;

use quartermaster_core::codec::sha256::Hash;
use quartermaster_core::domain::rules::Rules;
use quartermaster_core::domain::time::Moment;
use quartermaster_types::api::MemberRole;

use crate::Unavailable;
use crate::peers::Conflict;
use crate::types::{Member, NodeReport};

/// The status of a node and its cluster, as seen by this node.
#[derive(Debug, Clone, Default)]
pub struct Status {
    /// This node's id.
    pub node: u64,
    /// The leader's id, if one is known.
    pub leader: Option<u64>,
    /// The Raft term.
    pub term: u64,
    /// The last applied record.
    pub applied_seq: u64,
    /// The journal's digest at that record.
    pub digest: Hash,
    /// Time since a majority last confirmed the leader; `None` while there is a quorum.
    pub quorum_lost: Option<Duration>,
    /// True if this node has a leader but cannot get writes committed.
    pub is_busy: bool,
    /// The reason for a permanent failure; `None` while the node is starting, running or stopping.
    pub failure: Option<String>,
    /// True if the other members say that this node was removed.
    pub is_removed: bool,
    /// The members as seen by this node.
    pub members: Vec<MemberStatus>,
    /// The nodes whose history conflicts with this node's, by id.
    pub rejected: BTreeMap<u64, Conflict>,
    /// Milliseconds by which a majority's wall clocks are ahead of cluster time; `None` if no majority agrees.
    pub clocks_ahead_ms: Option<i64>,
    /// True if cluster time is so far off that an administrator must set it.
    pub must_set_time: bool,
    /// Explains why this node is not serving; `None` if it is.
    pub problem: Option<String>,
}

/// A member that has not been heard from for longer than this may be running a different build by now.
const RECENT_MS: u64 = 5_000;

impl Status {
    /// Returns the newest rules version that all members support.
    ///
    /// # Errors
    /// Fails with the reason if any member supports rules newer than `current` but the cluster cannot adopt them.
    pub fn newest_common_rules(&self, current: Rules) -> Result<Rules, Unavailable> {
        let has_upgraded_member = self.members.iter().any(|member| member.report.newest_rules > Some(current));

        let mut newest = Rules::new(u32::MAX);
        for member in &self.members {
            let name = &member.member.name;
            let (version, rules) = match (&member.report.version, member.report.newest_rules) {
                (Some(version), Some(rules)) if member.is_recent() => (version, rules),
                _ => {
                    return Err(Unavailable::Membership(format!(
                        "node {name} is not responding: bring it back or remove it"
                    )));
                }
            };

            if rules <= current && has_upgraded_member {
                return Err(Unavailable::NeedsUpgrade(format!(
                    "node {name} runs {version}, which does not support newer rules: upgrade it first"
                )));
            }
            newest = newest.min(rules);
        }
        Ok(newest.max(current))
    }
}

/// The status of one member, as seen by this node.
#[derive(Debug, Clone, Default)]
pub struct MemberStatus {
    pub id: u64,
    /// The member's name and addresses.
    pub member: Member,
    /// `leader`, `follower` or `learner`.
    pub role: MemberRole,
    /// True if the member is a learner that is marked as a standby.
    pub is_standby: bool,
    /// The last record that the member is known to have applied; `None` if it has not reported one.
    pub applied_seq: Option<u64>,
    /// Number of records by which the member lags the most advanced one; `None` if it has not reported.
    pub behind_records: Option<u64>,
    /// Milliseconds since the member last responded; `None` if it never has.
    pub last_contact_ms: Option<u64>,
    /// The wall clock time at which the member stopped responding; `None` while it responds.
    pub down_since: Option<Moment>,
    /// The member's wall clock minus cluster time, in milliseconds; `None` if it has not responded recently.
    pub clock_ahead_ms: Option<i64>,
    /// The last round trip time to the member; `None` for this node itself and while the member is down.
    pub round_trip: Option<Duration>,
    /// True if the member's journal or state is known to differ from this node's.
    pub state_differs: bool,
    /// The running members that this one cannot reach or has rejected. Empty for this node itself.
    pub unreachable_peers: Vec<u64>,
    /// The member's last report. Once that is outdated, only lasting facts such as the version remain.
    pub report: NodeReport,
}

impl MemberStatus {
    /// Returns true unless the member is known to be unable to acknowledge a write.
    #[must_use]
    pub fn can_sync(&self) -> bool {
        self.down_since.is_none() && self.report.disk_hangs().is_none()
    }

    /// Returns true if the member has responded recently.
    #[must_use]
    pub fn is_recent(&self) -> bool {
        self.last_contact_ms.is_some_and(|ms| ms <= RECENT_MS)
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use quartermaster_core::domain::state::NEWEST_RULES;

    use super::*;

    #[test]
    fn the_last_node_to_be_upgraded_refuses_to_finalize() {
        let finalize = |supported: [Rules; 3]| {
            let members = supported.map(|rules| {
                let report =
                    NodeReport { version: Some("1.0.0".into()), newest_rules: Some(rules), ..NodeReport::default() };
                MemberStatus { last_contact_ms: Some(0), report, ..MemberStatus::default() }
            });
            Status { members: members.into(), ..Status::default() }.newest_common_rules(NEWEST_RULES)
        };

        let [next, later] = [1, 2].map(|more| Rules::new(NEWEST_RULES.number() + more));
        assert_matches!(finalize([NEWEST_RULES, next, next]), Err(Unavailable::NeedsUpgrade(_)));
        assert_eq!(finalize([NEWEST_RULES; 3]), Ok(NEWEST_RULES));
        assert_eq!(finalize([next, next, later]), Ok(next));
    }
}
