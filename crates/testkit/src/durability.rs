//! Checks that a node gets its state back after a restart.

use quartermaster_core::domain::engine::ledger::Ledger;
use quartermaster_core::domain::engine::record::StoredRecord;
use quartermaster_core::domain::state::State;
use quartermaster_core::domain::stored::checkpoint::{self, Loader, encode_chunks};

/// Checks that loading a checkpoint of `state` gives the whole state again, including its indexes, and that replaying
/// `journal` from its first record does too.
///
/// # Panics
/// Panics if either gives another state, and names the fields that differ.
#[track_caller]
pub fn assert_durable(state: &State, journal: &[StoredRecord]) {
    let mut loader = Loader::default();
    for chunk in encode_chunks(state) {
        loader.take(&chunk).expect("a chunk that was just encoded is valid");
    }
    let loaded = loader.finish().expect("the checkpoint is complete");

    let mut replayed = Ledger::new();
    for stored in journal {
        let applied = replayed.replay(stored.bytes.clone()).expect("a record that was applied can be replayed");
        assert_eq!(applied.stored, *stored, "a replay changes the record");
    }

    // Nodes compare their digests, so equal states must also have the same encoding.
    let digest = checkpoint::digest(state);
    for (method, copy) in [("a checkpoint", loaded), ("a replay", replayed.state)] {
        assert!(copy == *state, "{method} changes these fields of the state: {:?}", differing_fields(&copy, state));
        assert!(checkpoint::digest(&copy) == digest, "{method} changes the digest of the state");
    }
}

/// Returns the names of the fields that differ. A whole state is too long to print.
fn differing_fields(left: &State, right: &State) -> Vec<&'static str> {
    macro_rules! compare {
        ($($field:ident)*) => {{
            let State { $($field),* } = left;
            [$((stringify!($field), *$field != right.$field)),*]
        }};
    }

    let fields = compare!(
        heads now calendar cluster_id cluster_name rules settings licensing pools slaves placements report_ids usage
        accounts nodes replies seats accounting jobs policies times_set backups ancestors sources fair_use gates
    );
    fields.into_iter().filter(|(_, differs)| *differs).map(|(name, _)| name).collect()
}
