//! The serialized layouts of openraft's types, unchanged since version 0.1. If openraft changes a type, only the
//! conversion to and from its layout needs to change.

use std::collections::{BTreeMap, BTreeSet};

use openraft::EntryPayload;
use openraft::raft::{self, TransferLeaderError};
use quartermaster_core::codec::Malformed;
use serde::{Deserialize, Serialize};

use super::Encodable;
use crate::types::{Batch, Member, TypeConfig};

/// Declares the layout of a struct with public fields, listed in encoding order. If openraft adds, removes or retypes
/// a field, this fails to compile.
macro_rules! layout {
    ($name:ident for $raft_type:ty { $($field:ident: $layout:ty),* }) => {
        #[derive(Serialize, Deserialize)]
        pub(crate) struct $name {
            $($field: $layout),*
        }

        impl Encodable for $raft_type {
            type Layout = $name;

            fn to_layout(&self) -> $name {
                $name { $($field: self.$field.to_layout()),* }
            }

            fn from_layout(layout: $name) -> Result<Self, Malformed> {
                Ok(Self { $($field: Encodable::from_layout(layout.$field)?),* })
            }
        }
    };
}

// The types are spelled out: through openraft's aliases, the compiler cannot tell them apart.
type RaftLeaderId = openraft::vote::leader_id_adv::LeaderId<u64, u64>;
type RaftMembership = openraft::Membership<u64, Member>;
type RaftPayload = EntryPayload<Batch, RaftMembership>;

layout!(LeaderId for RaftLeaderId { term: u64, node_id: u64 });
layout!(LogId for openraft::LogId<RaftLeaderId> { leader_id: LeaderId, index: u64 });
layout!(Vote for openraft::Vote<RaftLeaderId> { leader_id: LeaderId, committed: bool });
layout!(Entry for openraft::Entry<RaftLeaderId, RaftPayload> { log_id: LogId, payload: Payload });
layout!(AppendRequest for raft::AppendEntriesRequest<TypeConfig> {
    vote: Vote,
    prev_log_id: Option<LogId>,
    entries: Vec<Entry>,
    leader_commit: Option<LogId>
});
layout!(VoteResponse for raft::VoteResponse<TypeConfig> { vote: Vote, vote_granted: bool, last_log_id: Option<LogId> });
layout!(SnapshotResponse for raft::SnapshotResponse<TypeConfig> { vote: Vote });

#[derive(Serialize, Deserialize)]
pub(crate) enum Payload {
    Blank,
    Batch(Batch),
    Membership(Membership),
}

impl Encodable for RaftPayload {
    type Layout = Payload;

    fn to_layout(&self) -> Payload {
        match self {
            Self::Blank => Payload::Blank,
            Self::Normal(batch) => Payload::Batch(batch.clone()),
            Self::Membership(membership) => Payload::Membership(membership.to_layout()),
        }
    }

    fn from_layout(layout: Payload) -> Result<Self, Malformed> {
        Ok(match layout {
            Payload::Blank => Self::Blank,
            Payload::Batch(batch) => Self::Normal(batch),
            Payload::Membership(membership) => Self::Membership(Encodable::from_layout(membership)?),
        })
    }
}

#[derive(Serialize, Deserialize)]
pub(crate) struct Membership {
    /// One set, or two during a membership change; none before a node has joined.
    voters: Vec<BTreeSet<u64>>,
    nodes: BTreeMap<u64, Member>,
}

impl Encodable for RaftMembership {
    type Layout = Membership;

    fn to_layout(&self) -> Membership {
        let nodes = self.nodes().map(|(&node, member)| (node, member.clone())).collect();
        Membership { voters: self.get_joint_config().clone(), nodes }
    }

    fn from_layout(Membership { voters, nodes }: Membership) -> Result<Self, Malformed> {
        if voters.iter().any(BTreeSet::is_empty) {
            return Err(Malformed::Value("a set of voters is empty".to_owned()));
        }
        Self::new(voters, nodes).map_err(|error| Malformed::Value(error.to_string()))
    }
}

#[derive(Serialize, Deserialize)]
pub(crate) struct StoredMembership {
    log_id: Option<LogId>,
    membership: Membership,
}

impl Encodable for openraft::StoredMembership<RaftLeaderId, RaftMembership> {
    type Layout = StoredMembership;

    fn to_layout(&self) -> StoredMembership {
        StoredMembership { log_id: self.log_id().to_layout(), membership: self.membership().to_layout() }
    }

    fn from_layout(layout: StoredMembership) -> Result<Self, Malformed> {
        Ok(Self::new(Encodable::from_layout(layout.log_id)?, Encodable::from_layout(layout.membership)?))
    }
}

#[derive(Serialize, Deserialize)]
pub(crate) struct SnapshotMeta {
    last_log_id: Option<LogId>,
    last_membership: StoredMembership,
    /// Always empty.
    reserved: String,
}

impl Encodable for openraft::SnapshotMeta<RaftLeaderId, RaftMembership> {
    type Layout = SnapshotMeta;

    fn to_layout(&self) -> SnapshotMeta {
        SnapshotMeta {
            last_log_id: self.last_log_id.to_layout(),
            last_membership: self.last_membership.to_layout(),
            reserved: String::new(),
        }
    }

    fn from_layout(layout: SnapshotMeta) -> Result<Self, Malformed> {
        Ok(Self {
            last_log_id: Encodable::from_layout(layout.last_log_id)?,
            last_membership: Encodable::from_layout(layout.last_membership)?,
        })
    }
}

#[derive(Serialize, Deserialize)]
pub(crate) enum AppendError {
    Conflict(LogId),
    HigherVote(Vote),
}

impl Encodable for raft::AppendError<TypeConfig> {
    type Layout = AppendError;

    fn to_layout(&self) -> AppendError {
        match self {
            // The layout cannot gain a field for `hint`. Without it, the leader only takes longer to find the last
            // entry that it shares with the follower.
            Self::Conflict { log_id, hint: _ } => AppendError::Conflict(log_id.to_layout()),
            Self::HigherVote(vote) => AppendError::HigherVote(vote.to_layout()),
        }
    }

    fn from_layout(layout: AppendError) -> Result<Self, Malformed> {
        match layout {
            AppendError::Conflict(missing) => {
                Encodable::from_layout(missing).map(|log_id| Self::Conflict { log_id, hint: None })
            }
            AppendError::HigherVote(vote) => Encodable::from_layout(vote).map(Self::HigherVote),
        }
    }
}

#[derive(Serialize, Deserialize)]
pub(crate) struct TransferRequest {
    from: Vote,
    to: u64,
    last_log_id: Option<LogId>,
}

impl Encodable for raft::TransferLeaderRequest<TypeConfig> {
    type Layout = TransferRequest;

    fn to_layout(&self) -> TransferRequest {
        TransferRequest {
            from: self.from_leader().to_layout(),
            to: *self.to_node_id(),
            last_log_id: self.last_log_id().map(Encodable::to_layout),
        }
    }

    fn from_layout(TransferRequest { from, to, last_log_id }: TransferRequest) -> Result<Self, Malformed> {
        Ok(Self::new(Encodable::from_layout(from)?, to, Encodable::from_layout(last_log_id)?))
    }
}

#[derive(Serialize, Deserialize)]
pub(crate) enum TransferError {
    VoteChanged { expected: Vote, actual: Vote },
    LogNotFlushed { expected: Option<LogId>, actual: Option<LogId> },
}

impl Encodable for TransferLeaderError<TypeConfig> {
    type Layout = TransferError;

    fn to_layout(&self) -> TransferError {
        match self {
            Self::VoteChanged { expected, actual } => {
                TransferError::VoteChanged { expected: expected.to_layout(), actual: actual.to_layout() }
            }
            Self::LogNotFlushed { expected, actual } => {
                TransferError::LogNotFlushed { expected: expected.to_layout(), actual: actual.to_layout() }
            }
        }
    }

    fn from_layout(layout: TransferError) -> Result<Self, Malformed> {
        Ok(match layout {
            TransferError::VoteChanged { expected, actual } => Self::VoteChanged {
                expected: Encodable::from_layout(expected)?,
                actual: Encodable::from_layout(actual)?,
            },
            TransferError::LogNotFlushed { expected, actual } => Self::LogNotFlushed {
                expected: Encodable::from_layout(expected)?,
                actual: Encodable::from_layout(actual)?,
            },
        })
    }
}
