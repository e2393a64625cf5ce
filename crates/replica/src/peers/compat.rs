//! Exchanges reports with versions 0.1 to 0.5, which need a separate call for each part. The layouts here are released,
//! and must not change.
//!
//! A report describes a node's version, position and health. Each of the message sets 1 to 5 added one part, so a peer
//! with set 3 answers the first three calls.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::future::join_all;
use quartermaster_core::domain::rules::Rules;
use quartermaster_core::domain::state::FIRST_RULES;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use super::client::{CallError, Peers};
use super::messages::{PeerCall, PeerReply};
use crate::types::{CertificateStatus, Disk, LookupProblem, NodeReport, Room, ShortPast};

/// The oldest message set that contains [`PeerCall::Report`].
pub(super) const REPORT_MESSAGES: u8 = 6;

/// The part of a [`NodeReport`] that message set 2 added.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Build {
    version: String,
    newest_rules: Rules,
    certificates_end: u64,
    disk: Option<Disk>,
}

/// The part of a [`NodeReport`] that message set 3 added.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Health {
    takes_writes: bool,
    reaches: BTreeSet<u64>,
    sync: Option<Duration>,
    pending_sync: Duration,
    damaged_files: Vec<String>,
    snapshot_errors: BTreeMap<u64, String>,
    /// Set if the node has dropped days that are still within its retention period.
    short_past: Option<ShortPast>,
}

/// The part of a [`NodeReport`] that message set 4 added.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Obstacles {
    is_busy: bool,
    lookups: Vec<LookupProblem>,
    /// The state of the node's free disk space.
    room: Room,
    lacks_backup_folder: bool,
}

/// The part of a [`NodeReport`] that message set 5 added.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Details {
    is_overloaded: bool,
    machine: Option<String>,
    certificates_end: u64,
    certificates_site: Option<[u8; 32]>,
    certificates_error: Option<String>,
}

impl From<NodeReport> for Build {
    fn from(report: NodeReport) -> Build {
        Build {
            version: report.version.unwrap_or_default(),
            newest_rules: report.newest_rules.unwrap_or(FIRST_RULES),
            certificates_end: report.certificates.end,
            disk: report.disk,
        }
    }
}

impl From<NodeReport> for Health {
    fn from(report: NodeReport) -> Health {
        Health {
            takes_writes: report.takes_writes.unwrap_or_default(),
            reaches: report.reaches.unwrap_or_default(),
            sync: report.sync,
            pending_sync: report.pending_sync,
            damaged_files: report.damaged_files,
            snapshot_errors: report.snapshot_errors,
            short_past: report.short_past,
        }
    }
}

impl From<NodeReport> for Obstacles {
    fn from(NodeReport { is_busy, lookups, room, lacks_backup_folder, .. }: NodeReport) -> Obstacles {
        Obstacles { is_busy, lookups, room, lacks_backup_folder }
    }
}

impl From<NodeReport> for Details {
    fn from(NodeReport { is_overloaded, machine, certificates, .. }: NodeReport) -> Details {
        let CertificateStatus { end, site, error, .. } = certificates;
        Details { is_overloaded, machine, certificates_end: end, certificates_site: site, certificates_error: error }
    }
}

/// Asks an older peer for all parts of its report. The transport does not send the calls that the peer lacks.
pub(super) async fn request_parts(peers: &Peers, node: u64, deadline: Instant) -> Option<NodeReport> {
    let calls = [PeerCall::Status, PeerCall::Build, PeerCall::Health, PeerCall::Obstacles, PeerCall::Details];
    let replies = join_all(calls.into_iter().map(|call| peers.call(node, call, deadline))).await;
    assemble(peers.messages(node)?, replies)
}

/// Combines the replies, which are in the order of their message sets. `messages` is the peer's set, and so also the
/// number of parts that it supports. Returns `None` if one of those is missing, because default values in its place
/// would hide the problems that the peer has reported before.
fn assemble(messages: u8, replies: Vec<Result<PeerReply, CallError>>) -> Option<NodeReport> {
    // Version 0.1 has no `Build` reply. For all later versions, that reply overwrites these defaults.
    let mut report =
        NodeReport { version: Some("0.1.0".to_owned()), newest_rules: Some(FIRST_RULES), ..NodeReport::default() };

    for reply in replies.into_iter().take(usize::from(messages)) {
        match reply.ok()? {
            PeerReply::Status(status) => report.status = status,
            PeerReply::Build(build) => {
                report.version = Some(build.version);
                report.newest_rules = Some(build.newest_rules);
                report.certificates.end = build.certificates_end;
                // These versions send zeros for a file system that reports no size.
                report.disk = build.disk.filter(|disk| disk.total_bytes > 0);
            }
            PeerReply::Health(health) => {
                report.takes_writes = Some(health.takes_writes);
                report.reaches = Some(health.reaches);
                report.sync = health.sync;
                report.pending_sync = health.pending_sync;
                report.damaged_files = health.damaged_files;
                report.snapshot_errors = health.snapshot_errors;
                report.short_past = health.short_past;
            }
            PeerReply::Obstacles(Obstacles { is_busy, lookups, room, lacks_backup_folder }) => {
                report = NodeReport { is_busy, lookups, room, lacks_backup_folder, ..report };
            }
            PeerReply::Details(details) => {
                report.is_overloaded = details.is_overloaded;
                report.machine = details.machine;
                report.certificates.end = details.certificates_end;
                report.certificates.site = details.certificates_site;
                report.certificates.error = details.certificates_error;
            }
            _ => return None,
        }
    }
    Some(report)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parts(report: &NodeReport) -> Vec<Result<PeerReply, CallError>> {
        vec![
            Ok(PeerReply::Status(report.status.clone())),
            Ok(PeerReply::Build(report.clone().into())),
            Ok(PeerReply::Health(report.clone().into())),
            Ok(PeerReply::Obstacles(report.clone().into())),
            Ok(PeerReply::Details(report.clone().into())),
        ]
    }

    #[test]
    fn a_part_may_be_missing_only_if_the_peer_does_not_support_it() {
        let mut replies = parts(&NodeReport { is_busy: true, ..NodeReport::default() });
        replies[4] = Err(CallError::Deadline { node: 2 });
        assert!(assemble(4, replies.clone()).unwrap().is_busy);
        assert_eq!(assemble(5, replies), None);
    }

    #[test]
    fn a_disk_without_a_size_is_unknown_instead_of_full() {
        let report = NodeReport { disk: Some(Disk { free_bytes: 0, total_bytes: 0 }), ..NodeReport::default() };
        assert_eq!(assemble(5, parts(&report)).unwrap().disk, None);
    }
}
