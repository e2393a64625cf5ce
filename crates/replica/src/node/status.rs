//! The status of a node and its cluster, as this node knows it.

use std::collections::BTreeMap;
use std::time::Duration;

use quartermaster_core::domain::name::Hash;
use quartermaster_core::domain::time::Moment;
use quartermaster_types::api::MemberRole;

use crate::Unavailable;
use crate::peers::Conflict;
use crate::peers::messages::Build;
use crate::types::{Member, NodeHealth};

/// The status of a node and its cluster, as this node knows it.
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
    /// How long no majority has confirmed the leader; `None` while one does, and this node takes writes.
    pub quorum_lost: Option<Duration>,
    /// Whether this node has a leader, but gets no writes through.
    pub is_busy: bool,
    /// Why this node has failed for good; `None` while it starts, runs or stops.
    pub failure: Option<String>,
    /// Whether the other members say that this node was removed.
    pub is_removed: bool,
    /// The members as this node knows them.
    pub members: Vec<MemberStatus>,
    /// The nodes whose history conflicts with this node's, by id.
    pub rejected: BTreeMap<u64, Conflict>,
    /// By how much the wall clocks of a majority are ahead of cluster time, in milliseconds; `None` if no majority
    /// agrees.
    pub clocks_ahead_ms: Option<i64>,
    /// Whether cluster time is so far off that an administrator must set it.
    pub must_set_time: bool,
    /// Why this node does not serve, or how its state differs from another node's; `None` if all is well.
    pub problem: Option<String>,
}

/// A member without contact for longer than this may run another build by now.
const RECENT_MS: u64 = 5_000;

impl Status {
    /// The newest rules that all members know.
    ///
    /// # Errors
    /// Says why there are none above `current`, although this build knows some.
    pub fn newest_common_rules(&self, current: u32) -> Result<u32, Unavailable> {
        let newest_known = Build::own().newest_rules;
        let mut newest = u32::MAX;
        for member in &self.members {
            let name = &member.member.name;
            let build = Some(member).filter(|member| member.is_recent()).and_then(|member| member.build.as_ref());
            let build = build.ok_or_else(|| {
                Unavailable::Membership(format!("node {name} was not heard of lately: bring it back, or remove it"))
            })?;
            if build.newest_rules <= current && newest_known > current {
                return Err(Unavailable::Membership(format!(
                    "node {name} runs {} and knows no newer rules: upgrade it first",
                    build.version
                )));
            }
            newest = newest.min(build.newest_rules);
        }
        Ok(newest.max(current))
    }
}

/// The status of one member, as this node knows it.
#[derive(Debug, Clone, Default)]
pub struct MemberStatus {
    pub id: u64,
    /// Its name and addresses.
    pub member: Member,
    /// `leader`, `follower` or `learner`.
    pub role: MemberRole,
    /// The last record that it is known to have applied; `None` if it has not reported one.
    pub applied_seq: Option<u64>,
    /// How many records it is behind the member that is furthest; `None` if it has not reported.
    pub behind_records: Option<u64>,
    /// How long ago it last responded, in milliseconds; `None` if never.
    pub last_contact_ms: Option<u64>,
    /// Since when it has not responded, by this node's wall clock; `None` while it responds.
    pub down_since: Option<Moment>,
    /// Which build it runs; `None` if it has not reported one.
    pub build: Option<Build>,
    /// Its wall clock minus cluster time, in milliseconds; `None` if it was not heard of lately.
    pub clock_ahead_ms: Option<i64>,
    /// The last round trip from this node to it; `None` for this node itself, and while it is down.
    pub round_trip: Option<Duration>,
    /// Its health; `None` if it was not heard of lately, or its build does not tell.
    pub health: Option<NodeHealth>,
    /// What else hinders it, as far as it has told lately.
    pub obstacles: crate::types::Obstacles,
}

impl MemberStatus {
    /// Whether nothing says that it cannot acknowledge a write.
    #[must_use]
    pub fn can_sync(&self) -> bool {
        self.down_since.is_none() && self.health.as_ref().is_none_or(|health| health.disk_hangs().is_none())
    }

    /// Whether it was heard of lately.
    #[must_use]
    pub fn is_recent(&self) -> bool {
        self.last_contact_ms.is_some_and(|ms| ms <= RECENT_MS)
    }
}
