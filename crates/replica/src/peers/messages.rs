//! The messages that peers exchange, one per frame. The encoding is positional, so variants and fields may only be
//! added at the end, and a change in meaning requires a new [`WIRE_FORMAT`].
//!
//! The greeting consists of a `Hello` and a `Welcome`. They select the message set and the connection's `Purpose`,
//! which determines the messages that follow.

use std::collections::BTreeMap;
use std::fmt;

use bytes::Bytes;
use openraft::alias;
use openraft::errors::RPCError;
use quartermaster_core::codec::sha256::Hash;
use quartermaster_system::identity::RescueNotice;
use serde::{Deserialize, Serialize};

pub use super::history::{AppliedPosition, Summary};
use crate::types::{DeltaBase, Member, NodeReport, PeerStatus, TypeConfig, encoding};

/// The format number of everything after the greeting.
pub const WIRE_FORMAT: u8 = 1;
/// The latest message set that this build supports. All sets use [`WIRE_FORMAT`]. A peer closes a connection on which it
/// receives an unknown message, so a message of a later set may only be sent to peers that announce that set.
pub const NEWEST_MESSAGES: u8 = 7;
/// The oldest message set that this build supports, which is that of version 0.6.
pub const OLDEST_MESSAGES: u8 = 6;
/// The format number of the greeting. It never changes, so that any two releases can exchange the reason for a
/// rejection.
pub const GREETING_FORMAT: u8 = 1;
/// The first bytes of a greeting. They distinguish a peer from a stray client of another protocol.
pub const MAGIC: [u8; 8] = *b"QMSTRPR1";

/// A position in the replicated log.
pub type LogId = alias::LogIdOf<TypeConfig>;
/// The term and id of a leader or candidate, and whether a quorum has granted it the vote.
pub type Vote = alias::VoteOf<TypeConfig>;
/// The term and id of a leader, as log ids carry them.
pub type LeaderId = alias::LeaderIdOf<TypeConfig>;
/// The metadata of a snapshot.
pub type SnapshotMeta = alias::SnapshotMetaOf<TypeConfig>;
/// Log entries for a follower; a heartbeat when there are none.
pub type AppendRequest = openraft::raft::AppendEntriesRequest<TypeConfig>;
/// A follower's response to one [`AppendRequest`].
pub type AppendResult = openraft::raft::AppendResult<TypeConfig>;
/// A voter's response.
pub type VoteResponse = openraft::raft::VoteResponse<TypeConfig>;
/// A leader's request that the receiver take over leadership.
pub type TransferRequest = openraft::raft::TransferLeaderRequest<TypeConfig>;
/// The response to a [`TransferRequest`].
pub type TransferResponse = openraft::raft::TransferLeaderResponse<TypeConfig>;
/// The response to an installed snapshot.
pub type SnapshotResponse = openraft::raft::SnapshotResponse<TypeConfig>;
/// The error that openraft gets for a failed request.
pub type RpcError = RPCError<TypeConfig>;

/// The content of a variant that is no longer sent. The variant only keeps the positions of those after it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Removed {}

/// The purpose of a connection, as stated in its greeting.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Purpose {
    /// Log entries or heartbeats, with responses in order.
    Append,
    /// Votes and [`PeerCall`]s, with responses in any order.
    Calls,
    /// One snapshot.
    Snapshot,
    /// Only [`PeerCall::Join`]: the caller holds a ticket and is not a member yet.
    Join,
}

/// The first frame sent by the connecting side.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Hello {
    /// [`MAGIC`].
    pub magic: [u8; 8],
    /// The newest message set that the sender supports: [`NEWEST_MESSAGES`].
    pub newest: u8,
    /// The sender's cluster.
    pub cluster: String,
    /// The sender's id; with TLS, it must match the id in the certificate.
    pub node: u64,
    /// The node that the sender intends to reach.
    pub target: u64,
    /// The purpose of the connection.
    pub purpose: Purpose,
}

/// The first frame sent by the accepting side.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Welcome {
    /// The connection is accepted.
    Accepted {
        /// The lower of both sides' [`NEWEST_MESSAGES`].
        format: u8,
    },
    /// The connection is rejected and will be closed.
    No(Rejection),
}

/// The reason for rejecting a connection.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum Rejection {
    /// The greeting is malformed, or its message set is too old.
    #[error("invalid peer greeting")]
    NoPeer,
    /// The nodes belong to different clusters.
    #[error("it belongs to another cluster")]
    OtherCluster,
    /// The address belongs to a different node than the caller expected.
    #[error("it is node {0}, not the expected node")]
    OtherNode(u64),
    /// The certificate belongs to another node.
    #[error("the certificate belongs to node {0}, not to the node named in the greeting")]
    OtherCertificate(u64),
    /// The caller is not a member.
    #[error("it does not recognize this node as a member")]
    NoMember,
    /// Too many connections.
    #[error("it has too many connections")]
    Full,
    /// Keeps a position that released versions still decode.
    #[error("unknown reason")]
    WentBack(Removed),
    /// Like [`Rejection::OtherCluster`], from a node that was rescued from the caller's cluster. Since message set 7.
    #[error("it belongs to another cluster, and says that it was rescued from this one")]
    Rescued(Box<RescueNotice>),
}

/// A request to a peer that is not part of Raft. New variants must be added at the end.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum PeerCall {
    /// To the leader: propose these encoded intents (submitted commands). Response: [`PeerReply::Proposed`].
    Propose {
        /// Intents as `domain` encodes them.
        intents: Vec<Bytes>,
    },
    /// To the leader: request a log index that covers every write acknowledged so far. Response:
    /// [`PeerReply::ReadIndex`].
    ReadIndex {
        /// The leader that the caller follows. If that is the receiver, the caller counts toward the receiver's quorum.
        #[serde(with = "encoding")]
        followed_leader: LeaderId,
    },
    /// To any member: add this node as a learner. Response: [`PeerReply::Joined`].
    Join {
        /// The id that the ticket names.
        node: u64,
        /// The ticket's secret.
        secret: String,
        /// The node's name and addresses.
        member: Member,
    },
    Acknowledged(Removed),
    /// Requests the receiver's status. Response: [`PeerReply::Status`].
    Status,
    /// To the leader: change the members. Response: [`PeerReply::Done`].
    Members(MembersCall),
    Build(Removed),
    Health(Removed),
    Obstacles(Removed),
    /// Compares the caller's history with the receiver's. Response: [`PeerReply::Compared`].
    Compare(Box<Summary>),
    /// Asks whether the receiver's history passes through this position. Response: [`PeerReply::Includes`].
    Includes(Box<AppliedPosition>),
    Details(Removed),
    /// Requests the receiver's report about itself. Response: [`PeerReply::Report`].
    Report,
}

/// A membership change requested by an operator. New variants must be added at the end.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum MembersCall {
    /// Promotes a caught-up learner to a voter.
    Promote(u64),
    /// Removes a node permanently.
    Remove(u64),
    /// Transfers leadership to a voter.
    Transfer(u64),
    /// Changes the given addresses of a member.
    Update {
        /// The member's id.
        node: u64,
        /// The host and port at which peers reach the member.
        peer: Option<String>,
        /// The URL at which clients reach the member.
        api: Option<String>,
    },
}

impl fmt::Debug for PeerCall {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            PeerCall::Propose { intents } => write!(f, "Propose({} intents)", intents.len()),
            PeerCall::ReadIndex { followed_leader } => write!(f, "ReadIndex(followed_leader {followed_leader})"),
            PeerCall::Join { node, member, .. } => write!(f, "Join(node {node}, {member})"),
            PeerCall::Status => f.write_str("Status"),
            PeerCall::Members(call) => write!(f, "{call:?}"),
            PeerCall::Report => f.write_str("Report"),
            PeerCall::Compare(summary) => write!(f, "Compare(record {})", summary.applied.seq),
            PeerCall::Includes(applied) => write!(f, "Includes(record {})", applied.seq),
            PeerCall::Acknowledged(removed)
            | PeerCall::Build(removed)
            | PeerCall::Health(removed)
            | PeerCall::Obstacles(removed)
            | PeerCall::Details(removed) => match *removed {},
        }
    }
}

/// The response to a [`PeerCall`]. New variants must be added at the end.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum PeerReply {
    /// The intents were handed to the log; the caller waits until it has applied them itself.
    Proposed,
    /// The peer is not the leader.
    NotLeader {
        /// The leader, as far as the peer knows.
        leader: Option<u64>,
    },
    /// Every write acknowledged before the call is at or before this log index.
    ReadIndex {
        /// The index.
        log_index: u64,
    },
    /// The caller is now a learner.
    Joined {
        /// All members, including the caller.
        members: BTreeMap<u64, Member>,
    },
    Acknowledged(Removed),
    /// The peer's status.
    Status(PeerStatus),
    /// The peer is overloaded; nothing was done.
    Busy,
    /// The peer rejected the call for the given reason; nothing was done.
    Refused(String),
    /// The call succeeded.
    Done,
    /// The outcome is unknown, because the peer lost leadership in the meantime.
    Unclear,
    Build(Removed),
    Health(Removed),
    Obstacles(Removed),
    /// The peer's summary.
    Compared(Box<Summary>),
    /// True if the peer's history is known to pass through the position.
    Includes(bool),
    Details(Removed),
    /// The peer's report about itself.
    Report(#[serde(with = "json")] Box<NodeReport>),
}

/// Embeds a report as a JSON string, whose fields have names instead of positions.
mod json {
    use serde::{Deserialize as _, Deserializer, Serializer, de, ser};

    use crate::types::NodeReport;

    pub(super) fn serialize<S: Serializer>(report: &NodeReport, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&serde_json::to_string(report).map_err(<S::Error as ser::Error>::custom)?)
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Box<NodeReport>, D::Error> {
        serde_json::from_str(&String::deserialize(deserializer)?).map_err(de::Error::custom)
    }
}

/// The highest log id that a node has acknowledged as durable, and the leader that received the acknowledgement.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Acknowledgement {
    /// The leader's term and id.
    #[serde(with = "encoding")]
    pub leader: LeaderId,
    /// The log id.
    #[serde(with = "encoding")]
    pub last: LogId,
}

/// A candidate's request for a vote. Unlike openraft's type, the released layout does not name the leader that has
/// transferred leadership.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct VoteRequest {
    #[serde(with = "encoding")]
    pub vote: Vote,
    #[serde(with = "encoding")]
    pub last_log_id: Option<LogId>,
    /// True if a leader has told the candidate to take over. A voter may then grant its vote even though it has
    /// recently heard from that leader.
    pub leadership_transfer: bool,
}

impl From<openraft::raft::VoteRequest<TypeConfig>> for VoteRequest {
    fn from(request: openraft::raft::VoteRequest<TypeConfig>) -> VoteRequest {
        let openraft::raft::VoteRequest { vote, last_log_id, leadership_transfer_from } = request;
        VoteRequest { vote, last_log_id, leadership_transfer: leadership_transfer_from.is_some() }
    }
}

/// A request on a call connection.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Request {
    /// Chosen by the caller, unique on its connection.
    pub id: u64,
    /// The caller's timeout in milliseconds.
    pub within_ms: u32,
    /// The request itself.
    pub body: RequestBody,
}

/// The requests on a call connection. New variants must be added at the end.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum RequestBody {
    /// Checks that the peer is alive, asks which leader it follows, and measures the round trip.
    Ping,
    /// A candidate's request for a vote.
    Vote(VoteRequest),
    /// A candidate asks whether it would get the vote.
    PreVote(VoteRequest),
    /// The leader asks the peer to take over leadership.
    Transfer(#[serde(with = "encoding")] TransferRequest),
    /// A request that is not part of Raft.
    Call(PeerCall),
}

impl RequestBody {
    /// Returns true if the request is allowed between nodes whose histories conflict.
    pub(super) const fn is_diagnostic(&self) -> bool {
        use PeerCall::{Compare, Includes, Report, Status};
        matches!(self, RequestBody::Call(Compare(_) | Includes(_) | Report | Status))
    }
}

/// The response to a [`Request`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Response {
    /// The request's id.
    pub id: u64,
    /// The response itself.
    pub body: ResponseBody,
}

/// The responses on a call connection. New variants must be added at the end.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum ResponseBody {
    /// To [`RequestBody::Ping`]: the candidate that the peer voted for last, or the leader that it has accepted since.
    Pong(#[serde(with = "encoding")] Option<LeaderId>),
    /// To [`RequestBody::Vote`] and [`RequestBody::PreVote`].
    Vote(#[serde(with = "encoding")] VoteResponse),
    /// To [`RequestBody::Transfer`].
    Transfer(#[serde(with = "encoding")] TransferResponse),
    /// To [`RequestBody::Call`].
    Reply(PeerReply),
    /// The node has stopped, or the request is not allowed on this connection.
    Failed(String),
}

/// A request on an append connection.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Append {
    /// The sender's session. After a conflict, the sender starts a new one and ignores responses to older ones.
    pub session: u64,
    /// The entries.
    #[serde(with = "encoding")]
    pub request: AppendRequest,
}

/// A response on an append connection. Responses arrive in the order of the requests.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AppendResponse {
    /// The request's session.
    pub session: u64,
    /// The result; `Err` if the node has stopped, or dropped the request because an earlier one had a conflict.
    #[serde(with = "encoding")]
    pub result: Result<AppendResult, String>,
}

/// The sender's messages on a snapshot connection, in this order: `Begin`, then for each file its chunks and its end.
/// An incremental snapshot consists of `BeginDelta` and chunks.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum SnapshotPart {
    /// Announces the files.
    Begin {
        /// The sender's vote.
        #[serde(with = "encoding")]
        vote: Vote,
        /// The metadata of the snapshot.
        #[serde(with = "encoding")]
        meta: SnapshotMeta,
        /// The files, in the order in which they are sent.
        files: Vec<FileHead>,
    },
    /// The next bytes of the current file.
    Chunk(Bytes),
    /// The file is complete.
    End {
        /// The file's SHA-256 digest.
        digest: Hash,
    },
    /// Announces an incremental snapshot, which builds on the receiver's [`SnapshotAnswer::Base`].
    BeginDelta {
        /// The sender's vote.
        #[serde(with = "encoding")]
        vote: Vote,
        /// The metadata of the snapshot.
        #[serde(with = "encoding")]
        meta: SnapshotMeta,
    },
}

/// One file of a snapshot.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FileHead {
    /// The file name within the snapshot directory.
    pub name: String,
    /// The file's length in bytes.
    pub length: u64,
}

/// The receiver's messages on a snapshot connection.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum SnapshotAnswer {
    /// The snapshot is still being received or installed.
    Working,
    /// The snapshot was installed.
    Installed(#[serde(with = "encoding")] SnapshotResponse),
    /// The snapshot was rejected for the given reason. The connection is closed after this.
    Refused(String),
    /// What the receiver already has; `None` if it needs a full snapshot.
    Base(Option<DeltaBase>),
}
