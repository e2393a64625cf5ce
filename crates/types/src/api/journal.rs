//! Records of the journal, their explanations, and what proves them unchanged.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{CredentialKind, Event, Refusal, Timestamp};

/// Where the journal stands, signed by a node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct SignedPosition {
    /// The cluster's id.
    pub cluster_id: String,
    /// The last record.
    pub seq: u64,
    /// Cluster time.
    pub time: Timestamp,
    /// The journal's digest, in hex.
    pub digest: String,
    /// The head of the audit chain, in hex.
    pub audit: String,
    /// All of this with signature and certificate: the file that `journal verify --checkpoint` takes.
    pub text: String,
}

/// What the journal has at a position.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct JournalChain {
    /// The cluster's id.
    pub cluster_id: String,
    /// The position that was asked for, or the last one if the journal ends before.
    pub seq: u64,
    /// The head of the audit chain, computed again from all audit records up to there; in hex.
    pub audit: String,
    /// The digest that is stored with the record; null if that was dropped by age.
    pub digest: Option<String>,
}

/// What the answering node found in some of its files.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct Checksums {
    /// The size of the files that were read.
    pub bytes: u64,
    /// The value of `after` for the next files; null after the last.
    pub next: Option<u64>,
    /// All damaged files that the node knows of, and what is wrong with each.
    pub damaged_files: BTreeMap<String, String>,
}

/// The journal's digest at a position.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct Digest {
    /// The position.
    pub seq: u64,
    /// The digest: covers every record up to and with it.
    pub digest: String,
}

/// Some records.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct JournalPage {
    /// The cluster's id. Give it as `cluster` in the next request: after a restore, positions mean other records.
    /// Version 0.1 does not tell.
    #[cfg_attr(feature = "server", schema(value_type = String, required = true))]
    pub cluster_id: Option<String>,
    /// In order.
    pub records: Vec<JournalRecord>,
    /// Ask for what is after this next.
    pub next: u64,
    /// Only in an answer to `before`: the search came back to this position. Ask with `before` for what is earlier; at
    /// 1 there is nothing left.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub previous: Option<u64>,
}

/// Where a request came from, and why.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct Origin {
    /// The request's id, as its answer named it.
    pub request_id: String,
    /// The client's address.
    pub address: String,
    /// What the client calls itself.
    pub client: String,
    /// Why a person did it, if it said so.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub reason: String,
}

/// What a refused request was about.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct Asked {
    /// The name of what it was about.
    pub object: String,
    /// The numbers that were asked for.
    pub numbers: BTreeMap<String, u64>,
}

/// One record.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct JournalRecord {
    /// Its position.
    pub seq: u64,
    /// Cluster time at which it was applied.
    pub time: Timestamp,
    /// Who wanted it; `system` for the cluster itself.
    pub actor: String,
    /// By which credential: `password`, `token` or `system`.
    pub credential: CredentialKind,
    /// The token's id.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub token_id: Option<u64>,
    /// What kind of command it answers.
    pub command: String,
    /// `done`, `refused` or `repeated`.
    pub outcome: Outcome,
    /// What happened.
    #[serde(serialize_with = "sorted")]
    pub events: Vec<Event>,
    /// Why a rule said no.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub refusal: Option<RecordedRefusal>,
    /// For a repeated request: the record that answered it first.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub repeats: Option<u64>,
    /// `audit` or `bulk`.
    pub class: RecordClass,
    /// Where the request came from, and why; not for usage, heartbeats, and what the cluster does by itself.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub origin: Option<Origin>,
    /// What was refused.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub asked: Option<Asked>,
    /// The journal's digest up to and with this record.
    pub digest: String,
    /// Why it came out so; only with `explain=true`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub explanation: Option<Explanation>,
    /// The name or label of what it is mainly about; absent if it has none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub about: Option<String>,
}

/// The explanation of a record. Names that end in `_bytes` are volumes, those in `_ms` time spans.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct Explanation {
    /// The rule that decided, as a sentence.
    pub rule: String,
    /// Its numbers at that moment. `NAME_not_shown` counts the rows that the table `NAME` leaves out.
    pub numbers: BTreeMap<String, u64>,
    /// Who held what right after the record: tables of flat objects, such as `holders`, `pools` and `licenses`.
    pub then: BTreeMap<String, Vec<Value>>,
    /// What would have satisfied the rule, or avoided a warning. Another rule might still have refused.
    pub would_pass_if: Vec<String>,
    /// What happened to the same things afterwards, the earliest first.
    pub since: Vec<String>,
    /// Why the explanation is incomplete; absent if it is not.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub note: Option<String>,
}

string_enum! {
    /// What became of a command.
    pub enum Outcome {
        /// It was carried out.
        Done = "done",
        /// A rule refused it.
        Refused = "refused",
        /// An earlier record had answered it.
        Repeated = "repeated",
    }
}

string_enum! {
    /// How long a record is kept.
    pub enum RecordClass {
        /// Forever.
        Audit = "audit",
        /// As long as the settings say.
        Bulk = "bulk",
    }
}

/// Why a rule refused a command.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct RecordedRefusal {
    /// One of the codes of `Refusal`.
    pub code: String,
    /// A message for people.
    pub message: String,
    /// The numbers and names in the message, as `Refusal` has them for this code.
    pub numbers: Value,
}

impl RecordedRefusal {
    /// The code with its numbers; `None` if this version does not know it.
    #[must_use]
    pub fn refusal(&self) -> Option<Refusal> {
        Refusal::from_parts(&self.code, &self.numbers)
    }
}

/// Writes the fields of each event in alphabetical order, as all releases do.
fn sorted<S: serde::Serializer>(events: &[Event], to: S) -> Result<S::Ok, S::Error> {
    serde_json::to_value(events).map_err(serde::ser::Error::custom)?.serialize(to)
}
