//! Journal records, their explanations, and the data that proves their integrity.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{CredentialKind, Event, Refusal, Timestamp};

/// The current position of the journal, signed by a node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct SignedPosition {
    /// The cluster id.
    pub cluster_id: String,
    /// The sequence number of the last record.
    pub seq: u64,
    /// The cluster time at that position.
    pub time: Timestamp,
    /// The journal digest, in hex.
    pub digest: String,
    /// The head of the audit chain, in hex.
    pub audit: String,
    /// The position with its signature and certificate, in the format that `journal verify --checkpoint` reads.
    pub text: String,
}

/// The audit chain and the digest at a journal position.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct JournalChain {
    /// The cluster id.
    pub cluster_id: String,
    /// The requested position, or the last position if the journal is shorter.
    pub seq: u64,
    /// The head of the audit chain in hex, recomputed from all audit records up to this position.
    pub audit: String,
    /// The digest stored with the record; null if the record is no longer retained.
    pub digest: Option<String>,
}

/// The result of verifying the checksums of some of the responding node's files.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct Checksums {
    /// Total size of the files that were read.
    pub bytes: u64,
    /// The value to pass as `after` to verify the next files; null if there are no more.
    pub next: Option<u64>,
    /// All damaged files known to the node, each with a description of the damage.
    pub damaged_files: BTreeMap<String, String>,
}

/// The journal digest at a position.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct Digest {
    /// The sequence number of the record.
    pub seq: u64,
    /// The digest of all records up to and including this one.
    pub digest: String,
}

/// A page of journal records.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct JournalPage {
    /// The cluster id. Pass it as `cluster` in the next request to detect a restore, after which the same positions
    /// refer to different records.
    #[cfg_attr(feature = "server", schema(value_type = String, required = true))]
    pub cluster_id: Option<String>,
    /// The records in journal order.
    pub records: Vec<JournalRecord>,
    /// The value to pass as `after` to get the next page.
    pub next: u64,
    /// For a request with `before`, the earliest position that was searched. Pass it as `before` to get earlier
    /// records; 1 means that there are none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub previous: Option<u64>,
    /// With `describe`, what the records changed, by record number. The wording is for people, and may change.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub changes: BTreeMap<String, Vec<String>>,
}

/// The origin of a request and the reason given for it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct Origin {
    /// The request id, as returned in the response.
    pub request_id: String,
    /// The client's address.
    pub address: String,
    /// The name that the client reported.
    pub client: String,
    /// The reason that the caller gave, if any.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub reason: String,
}

/// The subject of a refused request.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct Asked {
    /// The name of the object that the request concerned.
    pub object: String,
    /// The requested amounts, keyed by name.
    pub numbers: BTreeMap<String, u64>,
}

/// A journal record.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct JournalRecord {
    /// The record's sequence number.
    pub seq: u64,
    /// The cluster time at which the record was applied.
    pub time: Timestamp,
    /// The user who made the request, or `system` for the cluster itself.
    pub actor: String,
    /// The kind of credential that was used: `password`, `token` or `system`.
    pub credential: CredentialKind,
    /// The id of the token, if one was used.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub token_id: Option<u64>,
    /// The kind of command that produced the record.
    pub command: String,
    /// The outcome of the command: `done`, `refused` or `repeated`.
    pub outcome: Outcome,
    /// The events that the command caused.
    #[serde(serialize_with = "sorted")]
    pub events: Vec<Event>,
    /// The reason why a rule refused the command.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub refusal: Option<RecordedRefusal>,
    /// For a repeated request, the sequence number of the original record.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub repeats: Option<u64>,
    /// The retention class: `audit` or `bulk`.
    pub class: RecordClass,
    /// The origin of the request. Absent for usage reports, heartbeats and the cluster's own actions.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub origin: Option<Origin>,
    /// The subject of the request, if it was refused.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub asked: Option<Asked>,
    /// The journal digest up to and including this record.
    pub digest: String,
    /// An explanation of the outcome. Only present with `explain=true`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub explanation: Option<Explanation>,
    /// The name or label of the record's main subject; absent if there is none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub about: Option<String>,
    /// The name, with its product, of the license that the record is about. In a replacement, that is the new license.
    /// Absent if it equals `about`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub display_name: Option<String>,
}

/// The explanation of a record. Names that end in `_bytes` are sizes, and names that end in `_ms` are durations.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct Explanation {
    /// A sentence that describes the deciding rule.
    pub rule: String,
    /// The values on which the decision was based. `NAME_not_shown` is the number of rows omitted from the table
    /// `NAME`.
    pub numbers: BTreeMap<String, u64>,
    /// The state immediately after the record was applied, as tables of flat objects such as `holders`, `pools` and
    /// `licenses`.
    pub then: BTreeMap<String, Vec<Value>>,
    /// Changes that would have satisfied the rule or avoided a warning. Another rule might still have refused the
    /// request.
    pub would_pass_if: Vec<String>,
    /// Later events that affected the same objects, earliest first.
    pub since: Vec<String>,
    /// The reason why the explanation is incomplete; absent if it is complete.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub note: Option<String>,
}

string_enum! {
    /// The outcome of a command.
    pub enum Outcome {
        /// The command was applied.
        Done = "done",
        /// A rule refused the command.
        Refused = "refused",
        /// The command was a duplicate of a request whose outcome is in an earlier record.
        Repeated = "repeated",
    }
}

string_enum! {
    /// The retention class of a record.
    pub enum RecordClass {
        /// The record is kept forever.
        Audit = "audit",
        /// The record is kept according to the retention settings.
        Bulk = "bulk",
    }
}

/// The reason why a rule refused a command.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct RecordedRefusal {
    /// One of the error codes listed in `Refusal`.
    pub code: String,
    /// A human-readable message.
    pub message: String,
    /// The values mentioned in the message, as `Refusal` defines them for this code.
    pub numbers: Value,
}

impl RecordedRefusal {
    /// Returns the typed refusal, or `None` if this version does not know the code.
    #[must_use]
    pub fn refusal(&self) -> Option<Refusal> {
        Refusal::from_parts(&self.code, &self.numbers)
    }
}

/// Serializes the fields of each event in alphabetical order, as every release has done.
fn sorted<S: serde::Serializer>(events: &[Event], to: S) -> Result<S::Ok, S::Error> {
    serde_json::to_value(events).map_err(serde::ser::Error::custom)?.serialize(to)
}
