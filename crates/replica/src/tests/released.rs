//! Checks that this build decides the log of each release exactly as that release did. A rule that changed for
//! existing log entries would make the states of old and new nodes differ, so newer rules apply only from the entry on
//! that adopts their number.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use openraft::storage::RaftLogStorage as _;
use openraft::{EntryPayload, RaftLogReader as _};
use quartermaster_core::domain::engine::record::{DEMOTED_FORMAT, StoredRecord};
use quartermaster_core::domain::rules::Rules;
use quartermaster_core::domain::state::{
    FIRST_RULES, RULES_6, RULES_7, RULES_8, RULES_9, RULES_10, RULES_11, RULES_12, RULES_13, RULES_14, RULES_15,
    RULES_16, RULES_17, RULES_18, RULES_19,
};
use quartermaster_core::domain::stored::batch::open_batch;
use quartermaster_core::domain::stored::checkpoint::{Loader, encode_chunks};
use quartermaster_testkit::Command;

use crate::apply::journal::stored;
use crate::apply::state::{self, AppliedState};
use crate::log::{LogOptions, LogStore};
use crate::node::shared::Dirs;
use crate::store::StateDb;

/// Number of log entries or rows that are read at a time.
const AT_A_TIME: u64 = 500;

/// Unpacks the data directory of a stopped node of the first release.
pub(crate) fn released(to: &Path) -> Dirs {
    unpack("0.1", to)
}

pub(super) fn unpack(release: &str, to: &Path) -> Dirs {
    unpack_archive(release, "node", to)
}

fn unpack_archive(release: &str, name: &str, to: &Path) -> Dirs {
    let archive = Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("../../tests/released/{release}/{name}.tar.gz"));
    Command::new("tar").arg("-xzf").arg(archive).arg("-C").arg(to).run().succeeds();
    Dirs { root: to.join("node") }
}

/// Returns all records, and the state after replaying them.
pub(super) fn journal(db: &StateDb) -> (Vec<StoredRecord>, AppliedState) {
    let mut journal = Vec::<StoredRecord>::new();
    let mut applied_state = AppliedState::default();
    loop {
        let after = journal.last().map_or(0, |last| last.seq);
        let rows = db.range(after, AT_A_TIME as usize, 1 << 20).expect("rows");
        if rows.is_empty() {
            return (journal, applied_state);
        }
        for row in rows {
            applied_state.replay_row(row.clone()).expect("the next record");
            journal.push(stored(row).expect("a record"));
        }
    }
}

#[tokio::test]
async fn the_first_releases_log_is_decided_again_record_by_record() {
    decide_again("0.1", FIRST_RULES, 372, "c8a3a7bff12a597e812471ddc4a05421d26a7894c0c7c5ead597b985588e2f74").await;
}

#[tokio::test]
async fn the_second_releases_log_is_decided_again_record_by_record() {
    decide_again("0.2", RULES_6, 421, "899b61884fa2ac330ccd226493a307a3f00d42ba73186885e7d3faebdd0d88d2").await;
}

#[tokio::test]
async fn the_third_releases_log_is_decided_again_record_by_record() {
    decide_again("0.3", RULES_7, 529, "e3d40ca3bcc2f4ce21b42588e0809debc5cdb4c3a2e539a6e3f120d086e175b1").await;
}

#[tokio::test]
async fn the_fourth_releases_log_is_decided_again_record_by_record() {
    // This digest is computed from the state chunks in the release's last checkpoint file.
    decide_again("0.4", RULES_8, 780, "583395385fccff643060b22f9c176e8b2e22bd49cbfb91225ce304acf891fe59").await;
}

#[tokio::test]
async fn the_fifth_releases_log_is_decided_again_record_by_record() {
    // This digest is computed from the state chunks in the release's last checkpoint file.
    decide_again("0.5", RULES_9, 1001, "54cca9c47ed36c40dae95e0e6e19ec16da66996152e0ece90734ec9aa1c1f561").await;
}

#[tokio::test]
async fn the_sixth_releases_log_is_decided_again_record_by_record() {
    // This digest is computed from the state chunks in the release's last checkpoint file.
    decide_again("0.6", RULES_10, 1060, "d7c2dd30db269f74c9d4ee80d6e031f19d5c59932ca7e14f362a627349d9f2af").await;
}

#[tokio::test]
async fn the_seventh_releases_log_is_decided_again_record_by_record() {
    // This digest is computed from the state chunks in the release's last checkpoint file.
    decide_again("0.7", RULES_11, 1107, "24f38d4fafb3b1eb0a068fc6ab11aa3f1b2813f8264fbd7148d7c6004ae2fcd7").await;
}

#[tokio::test]
async fn the_eighth_releases_log_is_decided_again_record_by_record() {
    // This digest is computed from the state chunks in the release's last checkpoint file.
    decide_again("0.8", RULES_12, 1149, "7dbf86b71cca1130e483d77166d9e02b05b766d0ac26dd361bc07cf8abbc8c76").await;
}

#[tokio::test]
async fn the_ninth_releases_log_is_decided_again_record_by_record() {
    // This digest is computed from the state chunks in the release's last checkpoint file.
    decide_again("0.9", RULES_13, 1188, "129c8706a53efe5e6d7ee2e38bc15b59e2e0e8211b8d538a0d171d14790bef19").await;
}

#[tokio::test]
async fn the_tenth_releases_log_is_decided_again_record_by_record() {
    // This digest is computed from the state chunks in the release's last checkpoint file.
    decide_again("0.10", RULES_14, 1224, "aea751d47a623dcee9097c288b91c16e1107363768ac28830c2c31cb58be0d85").await;
}

#[tokio::test]
async fn the_eleventh_releases_log_is_decided_again_record_by_record() {
    // This digest is computed from the state chunks in the release's last checkpoint file.
    decide_again("0.11", RULES_15, 1247, "121f9b475c25ae0530f3efaf3a7d834366db4fb858a6a27a7c23c8a7c8be9440").await;
}

#[tokio::test]
async fn the_twelfth_releases_log_is_decided_again_record_by_record() {
    // This digest is computed from the state chunks in the release's last checkpoint file.
    decide_again("0.12", RULES_16, 1285, "88261ea53f4b921eb129dd699661c791148a0907b5eb175bbcfd6e33950aada0").await;
}

/// This log also has licenses that begin between the right time and that of a wrong clock, which was then set back.
#[tokio::test]
async fn the_thirteenth_releases_log_is_decided_again_record_by_record() {
    // This digest is computed from the state chunks in the release's last checkpoint file.
    decide_again("0.13", RULES_17, 1338, "1333bc3ab839db75968297bf8de44e3ea00a917cf84845e08e7ea3b318bd565a").await;
}

#[tokio::test]
async fn the_fourteenth_releases_log_is_decided_again_record_by_record() {
    // This digest is computed from the state chunks in the release's last checkpoint file.
    decide_again("0.14", RULES_18, 1458, "8d4278b709673d3c865b2178b3846dc5fac9dbfc4df7d9b4f903cb8ae682ffa1").await;
}

#[tokio::test]
async fn the_fifteenth_releases_log_is_decided_again_record_by_record() {
    // This digest is computed from the state chunks in the release's last checkpoint file.
    decide_again("0.15", RULES_19, 1458, "521f21f19f50e4d9c219e70680893f975a380a41062446c96403892905a7082c").await;
}

/// Version 0.14 began this log. Version 0.15 continued it under rules 18, and then adopted its own.
#[tokio::test]
async fn a_log_that_two_releases_wrote_is_decided_again_record_by_record() {
    // This digest is computed from the state chunks in the later release's last checkpoint file.
    let digest = "243e2429dfe343eb6345ce0934cb2b9264a77d0168cf633a239548839e1d4feb";
    decide_archive_again("0.15", "upgraded", RULES_19, 1550, digest).await;
}

async fn decide_again(release: &str, rules: Rules, seq: u64, digest: &str) {
    decide_archive_again(release, "node", rules, seq, digest).await;
}

/// `digest` is that of the state at record `seq`, as the release encodes it: nodes compare theirs during an upgrade.
async fn decide_archive_again(release: &str, archive: &str, rules: Rules, seq: u64, digest: &str) {
    let folder = tempfile::tempdir().expect("a folder");
    let dirs = unpack_archive(release, archive, folder.path());
    let mut log = LogStore::open(&dirs.log(), &dirs.wal(), LogOptions::default()).expect("its log opens");
    let db = StateDb::open(&dirs.state()).expect("its state opens");
    let mut decided = AppliedState::default();
    let mut again = Vec::new();
    let mut next = 0;
    let mut digest_at_seq = String::new();
    loop {
        let entries = log.get_log_reader().await.try_get_log_entries(next..next + AT_A_TIME).await.expect("entries");
        if entries.is_empty() {
            break;
        }
        for entry in entries {
            assert_eq!(entry.log_id.index, next, "the log is whole from its first entry");
            next += 1;
            if let EntryPayload::Normal(batch) = entry.payload {
                let (stamp, intents) = open_batch(&batch.0).expect("a batch");
                decided.apply(&stamp, intents.map(|intent| intent.expect("an intent")), |one| again.push(one.stored));
                if decided.ledger.state.heads.seq == seq {
                    digest_at_seq = hex::encode(decided.ledger.state_digest());
                }
            }
        }
    }
    let (written, replayed) = journal(&db);
    assert!(written.len() > 300, "{} records", written.len());
    assert_eq!(written.iter().any(|record| record.bytes[0] == DEMOTED_FORMAT), rules >= RULES_8);
    for (old, new) in written.iter().zip(&again) {
        assert_eq!(old, new, "record {} is decided differently", old.seq);
    }
    assert_eq!(written.len(), again.len());
    assert_eq!(decided.ledger.state.rules, rules);
    assert_eq!(digest_at_seq, digest);
    let loaded = state::load(&db, |_, _| {}).expect("its checkpoint loads").applied_state;
    assert_eq!(loaded.ledger.state.heads, decided.ledger.state.heads);
    assert_eq!(loaded.ledger.state_digest(), decided.ledger.state_digest(), "and it gives the same state");
    assert!(
        replayed.usage == decided.usage,
        "and the same history of usage, whether it was decided here or read again"
    );
    log.handle().shutdown();
}

/// A kind of chunk that no kept checkpoint contains could change its layout unnoticed.
#[test]
fn the_golden_and_released_checkpoints_contain_every_kind_of_chunk() {
    let tests = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../tests");
    let entries = |folder: &str| fs::read_dir(tests.join(folder)).unwrap().map(Result::unwrap);
    // A chunk begins with its format, and its position in the enum.
    let mut found = BTreeSet::new();

    for release in entries("released").filter(|release| release.path().join("node.tar.gz").exists()) {
        let folder = tempfile::tempdir().unwrap();
        let db = StateDb::open(&unpack(release.file_name().to_str().unwrap(), folder.path()).state()).unwrap();
        let state = state::load(&db, |_, _| {}).unwrap().applied_state.ledger.state;
        found.extend(encode_chunks(&state).map(|chunk| chunk[1]));
    }
    for golden in entries("golden").filter(|file| file.file_name().to_string_lossy().starts_with("checkpoint-")) {
        let text = fs::read_to_string(golden.path()).unwrap();
        found.extend(text.lines().map(|line| u8::from_str_radix(&line.split_once(' ').unwrap().1[2..4], 16).unwrap()));
    }

    let exists = |position: &u8| {
        !Loader::default().take(&[1, *position]).is_err_and(|error| error.to_string().contains("variant index"))
    };
    let kinds: BTreeSet<u8> = (0..u8::MAX).take_while(exists).collect();
    assert!(found.is_subset(&kinds), "{found:?} are kinds of chunk");
    assert_eq!(
        Vec::from_iter(kinds.difference(&found)),
        [&0; 0],
        "no checkpoint has the variants of `Chunk` at these positions: add one to crates/core/tests/rules/checkpoints.rs"
    );
}
