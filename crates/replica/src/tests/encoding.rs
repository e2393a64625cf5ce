//! Checks that openraft's values and the nodes' reports are encoded exactly as released versions store and send them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use openraft::alias::{EntryOf, StoredMembershipOf};
use openraft::raft::{AppendError, TransferLeaderError};
use openraft::{EntryPayload, Membership};
use quartermaster_core::codec;

use super::fixture::full_report;
use crate::apply::journal::Position;
use crate::peers::messages::{
    Acknowledgement, Append, AppendRequest, AppendResponse, LeaderId, LogId, PeerCall, PeerReply, RequestBody,
    ResponseBody, SnapshotAnswer, SnapshotMeta, SnapshotPart, SnapshotResponse, TransferRequest, Vote, VoteRequest,
    VoteResponse,
};
use crate::types::encoding::{Encodable, decode, encode};
use crate::types::{Batch, Member, NodeReport, TypeConfig};

const LEADER: LeaderId = LeaderId { term: 7, node_id: 2 };
const LOG_ID: LogId = LogId { leader_id: LEADER, index: 300 };
const ELECTED: Vote = Vote { leader_id: LEADER, committed: true };
const CANDIDATE: Vote = Vote { leader_id: LeaderId { term: 8, node_id: 3 }, committed: false };

/// Returns the bytes that a text describes. It consists of hexadecimal bytes and the names of the values above.
fn bytes(text: &str) -> Vec<u8> {
    let word = |word| match word {
        "LOG_ID" => bytes("07 02 fb 2c 01"),
        "ELECTED" => bytes("07 02 01"),
        "CANDIDATE" => bytes("08 03 00"),
        "MEMBERS" => bytes("02 01 01 02 01 02  02 01 01 6e 01 70 01 61 02 01 6e 01 70 01 61"),
        hex => vec![u8::from_str_radix(hex, 16).expect("a byte")],
    };
    text.split_whitespace().flat_map(word).collect()
}

/// Node 2 becomes a voter beside node 1.
fn members() -> Membership<u64, Member> {
    let member = Member { name: "n".to_owned(), peer: "p".to_owned(), api: "a".to_owned() };
    let nodes = BTreeMap::from([(1, member.clone()), (2, member)]);
    Membership::new(vec![BTreeSet::from([1]), BTreeSet::from([1, 2])], nodes).expect("valid")
}

fn stored_members() -> StoredMembershipOf<TypeConfig> {
    StoredMembershipOf::<TypeConfig>::new(Some(LOG_ID), members())
}

fn entries() -> [EntryOf<TypeConfig>; 3] {
    [EntryPayload::Blank, EntryPayload::Normal(Batch(vec![0xaa, 0xbb].into())), EntryPayload::Membership(members())]
        .map(|payload| openraft::Entry { log_id: LOG_ID, payload })
}

#[track_caller]
fn check<T: serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug>(value: &T, golden: &str) {
    let golden = bytes(&format!("01 {golden}"));
    assert_eq!(codec::encode(1, value), golden, "{value:?}");
    assert_eq!(format!("{:?}", codec::decode::<T>(1, &golden).expect("it decodes")), format!("{value:?}"));
}

#[track_caller]
fn check_alone<T: Encodable + PartialEq + std::fmt::Debug>(value: &T, golden: &str) {
    let golden = bytes(&format!("01 {golden}"));
    assert_eq!(encode(1, value), golden, "{value:?}");
    assert_eq!(decode::<T>(1, &golden).as_ref(), Ok(value));
}

#[test]
fn the_log_is_stored_as_released() {
    check_alone(&ELECTED, "ELECTED");
    check_alone(&LOG_ID, "LOG_ID");
    check_alone(&Some(LOG_ID), "01 LOG_ID");
    let [blank, batch, membership] = entries();
    check_alone(&blank, "LOG_ID 00");
    check_alone(&batch, "LOG_ID 01 02 aa bb");
    check_alone(&membership, "LOG_ID 02 MEMBERS");
}

#[test]
fn the_position_of_a_state_or_backup_is_stored_as_released() {
    check(&Position::default(), "00 00 00 00 00 00");
    let position = Position { log: Some(LOG_ID), membership: Arc::new(stored_members()), seq: 9, days: Arc::default() };
    check(&position, "01 LOG_ID 01 LOG_ID MEMBERS 09 00");
}

#[test]
fn votes_are_sent_as_released() {
    let request = |is_transfer: bool| {
        VoteRequest::from(openraft::raft::VoteRequest::<TypeConfig> {
            vote: CANDIDATE,
            last_log_id: Some(LOG_ID),
            leadership_transfer_from: is_transfer.then_some(ELECTED),
        })
    };
    check(&RequestBody::Vote(request(false)), "01 CANDIDATE 01 LOG_ID 00");
    check(&RequestBody::Vote(request(true)), "01 CANDIDATE 01 LOG_ID 01");
    check(&RequestBody::PreVote(request(false)), "02 CANDIDATE 01 LOG_ID 00");
    check(&ResponseBody::Vote(VoteResponse::new(CANDIDATE, None, true)), "01 CANDIDATE 01 00");
    check(&ResponseBody::Vote(VoteResponse::new(ELECTED, Some(LOG_ID), false)), "01 ELECTED 00 01 LOG_ID");
}

#[test]
fn transfers_are_sent_as_released() {
    check(&RequestBody::Transfer(TransferRequest::new(ELECTED, 3, Some(LOG_ID))), "03 ELECTED 03 01 LOG_ID");
    check(&ResponseBody::Transfer(Ok(())), "02 00");
    let changed = TransferLeaderError::VoteChanged { expected: ELECTED, actual: CANDIDATE };
    check(&ResponseBody::Transfer(Err(changed)), "02 01 00 ELECTED CANDIDATE");
    let behind = TransferLeaderError::LogNotFlushed { expected: Some(LOG_ID), actual: None };
    check(&ResponseBody::Transfer(Err(behind)), "02 01 01 01 LOG_ID 00");
}

#[test]
fn appends_are_sent_as_released() {
    let request =
        AppendRequest { vote: ELECTED, prev_log_id: Some(LOG_ID), entries: entries().into(), leader_commit: None };
    check(&Append { session: 5, request }, "05 ELECTED 01 LOG_ID 03 LOG_ID 00 LOG_ID 01 02 aa bb LOG_ID 02 MEMBERS 00");
    let answer = |result| AppendResponse { session: 5, result };
    check(&answer(Ok(Ok(Some(LOG_ID)))), "05 00 00 01 LOG_ID");
    check(&answer(Ok(Err(AppendError::Conflict { log_id: LOG_ID, hint: None }))), "05 00 01 00 LOG_ID");
    check(&answer(Ok(Err(AppendError::HigherVote(CANDIDATE)))), "05 00 01 01 CANDIDATE");
    check(&answer(Err("no".to_owned())), "05 01 02 6e 6f");
}

#[test]
fn snapshots_are_sent_as_released() {
    let meta = SnapshotMeta { last_log_id: Some(LOG_ID), last_membership: stored_members() };
    check(
        &SnapshotPart::Begin { vote: ELECTED, meta, files: Vec::new() },
        "00 ELECTED 01 LOG_ID 01 LOG_ID MEMBERS 00 00",
    );
    check(&SnapshotAnswer::Installed(SnapshotResponse::new(ELECTED)), "01 ELECTED");
}

#[test]
fn calls_name_leaders_as_released() {
    check(&ResponseBody::Pong(Some(LEADER)), "00 01 07 02");
    check(&PeerCall::ReadIndex { followed_leader: LEADER }, "01 07 02");
    check(&Acknowledgement { leader: LEADER, last: LOG_ID }, "07 02 LOG_ID");
}

#[test]
fn a_voter_that_is_not_a_member_is_malformed() {
    assert!(decode::<EntryOf<TypeConfig>>(1, &bytes("01 LOG_ID 02 01 01 01 00")).is_err());
}

#[test]
fn an_empty_set_of_voters_is_malformed() {
    assert!(decode::<EntryOf<TypeConfig>>(1, &bytes("01 LOG_ID 02 01 00 00")).is_err());
}

#[test]
fn the_variants_after_removed_ones_keep_their_positions() {
    check(&PeerCall::Status, "04");
    check(&PeerCall::Report, "0c");
    check(&PeerReply::Includes(true), "0e 01");
    let status = format!("05 09 {} 00 08", "00 ".repeat(32));
    check(&PeerReply::Status(full_report().status), &status);
}

#[test]
fn a_report_may_lack_fields_and_have_unknown_ones() {
    let sent = codec::encode(1, &(16_u32, r#"{"is_busy": true, "from_a_later_version": [1]}"#));
    let expected = NodeReport { is_busy: true, ..NodeReport::default() };
    assert_eq!(codec::decode::<PeerReply>(1, &sent), Ok(PeerReply::Report(Box::new(expected))));
}
