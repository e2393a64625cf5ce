//! Signed positions of the journal.
//!
//! A position has two hashes: the head of the audit chain, and the digest, which also covers the bulk records. The text
//! is a `Note`: lines of names and values, followed by the node's signature and certificate.

use chrono::{DateTime, Utc};
use quartermaster_core::codec::sha256::Hash;
use quartermaster_core::domain::name::Name;
use quartermaster_core::domain::state::State;
use quartermaster_core::domain::time::Moment;
use quartermaster_system::identity::Signer;

use super::note::Note;
use super::{VerifyError, invalid};

const TITLE: &str = "quartermaster signed position 1";

/// The head of a journal at one point in time.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Position {
    /// The cluster's id.
    pub cluster: Name,
    /// The cluster id in the certificates. Unlike `cluster`, it does not change in a restore.
    pub authority: Name,
    /// The last record.
    pub seq: u64,
    /// Cluster time when it was signed.
    pub time: Moment,
    /// The journal's digest, which also covers the usage of the current day.
    pub digest: Hash,
    /// The head of the audit chain. Unlike the digest, it can be computed again after usage records were dropped.
    pub audit: Hash,
}

/// A journal's hashes at the record of a position.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct JournalHashes {
    /// The head of the audit chain.
    pub audit: Hash,
    /// The digest, or `None` if that day's usage records are no longer available.
    pub digest: Option<Hash>,
}

impl Position {
    /// Returns the position of a state.
    #[must_use]
    pub fn of(state: &State) -> Position {
        Position {
            cluster: state.cluster_id.clone(),
            authority: state.authority().clone(),
            seq: state.heads.seq,
            time: state.now,
            digest: state.journal_digest(),
            audit: state.heads.audit,
        }
    }

    /// Signs the position and returns it as text.
    ///
    /// # Errors
    /// Fails if the node cannot sign.
    pub fn sign(&self, signer: &Signer) -> Result<String, VerifyError> {
        Ok(Note::sign(TITLE, &self.fields(), signer)?.text())
    }

    /// Parses and verifies a signed position. Changed line endings and whitespace around lines are tolerated.
    ///
    /// # Errors
    /// Fails if the text was modified, or was not signed by a node of the CA in `ca_pem`.
    pub fn verify(text: &str, ca_pem: &str) -> Result<Position, VerifyError> {
        let text: String = text.trim_ascii().lines().flat_map(|line| [line.trim_ascii(), "\n"]).collect();
        Ok(Position::signed_in(&Note::parse(TITLE, &text)?, ca_pem)?.0)
    }

    /// Compares the position with a journal's hashes at the same record. `hashes` is `None` if the journal is shorter.
    ///
    /// # Errors
    /// Fails if that journal does not continue the one that was signed.
    pub fn compare(&self, hashes: Option<JournalHashes>) -> Result<(), VerifyError> {
        let Position { seq, time, .. } = self;
        match hashes {
            None => Err(invalid(format!("the journal ends before record {seq}, which was signed at {time}"))),
            Some(hashes) if hashes.audit == self.audit && hashes.digest.is_none_or(|digest| digest == self.digest) => {
                Ok(())
            }
            Some(_) => Err(invalid(format!("the records up to {seq} differ from those that were signed at {time}"))),
        }
    }

    pub(super) fn fields(&self) -> Vec<(&'static str, String)> {
        vec![
            ("cluster", self.cluster.to_string()),
            ("authority", self.authority.to_string()),
            ("record", self.seq.to_string()),
            ("time", self.time.to_string()),
            ("digest", hex::encode(self.digest)),
            ("audit", hex::encode(self.audit)),
        ]
    }

    /// Checks a note's signature against the CA certificate `ca_pem`. Returns its position, and the node that signed
    /// it.
    pub(super) fn signed_in(note: &Note, ca_pem: &str) -> Result<(Position, u64), VerifyError> {
        let time = note.field::<DateTime<Utc>>("time")?.timestamp_millis();
        let position = Position {
            cluster: note.field("cluster")?,
            authority: note.field("authority")?,
            seq: note.field("record")?,
            time: Moment(u64::try_from(time).unwrap_or_default()),
            digest: note.hash("digest")?,
            audit: note.hash("audit")?,
        };

        let signer = note.signer(ca_pem, position.time.seconds())?;
        if *signer.cluster != *position.authority {
            return Err(invalid("the cluster id does not match the signing certificate"));
        }
        Ok((position, signer.node))
    }
}
