//! Recomputes the audit chain from the bytes of its records.
//!
//! The head of the chain changes if any of them is altered. The exact formula depends on the rules version.

use quartermaster_core::codec::sha256::Hash;
use quartermaster_core::domain::command::Class;
use quartermaster_core::domain::engine::record::{Record, StoredRecord};
use quartermaster_core::domain::event::Event;
use quartermaster_core::domain::rules::Rules;
use quartermaster_core::domain::state::Heads;

use super::{VerifyError, invalid};

/// The audit chain up to a given record.
#[derive(Debug, Clone, Copy, Default)]
pub struct Chain {
    /// The sequence number of that record.
    pub seq: u64,
    /// The chain's head after that record.
    pub head: Hash,
    /// The rules version after that record.
    pub rules: Rules,
}

impl Chain {
    /// Adds the next audit record, and returns it decoded.
    ///
    /// # Errors
    /// Fails if the bytes do not decode to an audit record with the expected sequence number.
    pub fn add(&mut self, stored: &StoredRecord) -> Result<Record, VerifyError> {
        let record = decode(stored.seq, &stored.bytes)?;

        // The rules version decides how a record is hashed, and already applies to the record that adopts it.
        for event in record.outcome.events().iter() {
            if let Event::ClusterInitialized { rules, .. } | Event::RulesAdopted { rules } = event {
                self.rules = *rules;
            }
        }

        // `Heads` also tracks the chain of the journal's other records, which is not needed here.
        let heads = Heads { audit: self.head, ..Heads::default() };
        self.head = heads.after(self.rules, Class::Audit, &stored.bytes).audit;
        self.seq = stored.seq;
        Ok(record)
    }
}

/// Decodes an audit record and checks its sequence number.
pub(super) fn decode(seq: u64, bytes: &[u8]) -> Result<Record, VerifyError> {
    let record = Record::decode(bytes).map_err(|error| invalid(format!("cannot decode record {seq}: {error}")))?;
    check_sequence(seq, record)
}

/// Returns the record if it is the audit record with this sequence number.
pub(super) fn check_sequence(seq: u64, record: Record) -> Result<Record, VerifyError> {
    if record.seq != seq || record.class() != Class::Audit {
        return Err(invalid(format!("record {seq} is out of sequence")));
    }
    Ok(record)
}
