//! The storage that as-of queries read from: a node's journal and its checkpoints.
//!
//! An as-of query rebuilds an earlier state by loading a checkpoint and replaying the later records. It cannot go back
//! to days whose bulk records were dropped.

use quartermaster_core::domain::engine::record::StoredRecord;

use super::Scope;
use crate::apply::journal::{Journal, JournalError};
use crate::apply::retention;
use crate::apply::state::{self, AppliedState};
use crate::store::{Checkpoint, StateDb};
use crate::{Page, PageBack};

/// A source of records and checkpoints. All methods may block.
pub(crate) trait Archive: Send + Sync + 'static {
    /// Returns the position up to which bulk records were dropped.
    fn dropped(&self) -> Result<u64, JournalError>;
    /// Returns the positions of the checkpoints, newest first.
    fn checkpoints(&self) -> Result<Vec<u64>, JournalError>;
    /// Loads a checkpoint. Returns `None` if it is damaged or was just removed.
    fn load(&self, seq: u64, scope: Scope) -> Option<AppliedState>;
    /// Returns a page of records, oldest first.
    fn records(&self, page: Page) -> Result<Vec<StoredRecord>, JournalError>;
    /// Returns a page of records, newest first.
    fn records_back(&self, page: PageBack) -> Result<Vec<StoredRecord>, JournalError>;
}

impl Archive for Journal {
    fn dropped(&self) -> Result<u64, JournalError> {
        self.with_db(retention::dropped)
    }

    fn checkpoints(&self) -> Result<Vec<u64>, JournalError> {
        Ok(self.with_db(StateDb::checkpoints)?.iter().map(Checkpoint::seq).collect())
    }

    fn load(&self, seq: u64, scope: Scope) -> Option<AppliedState> {
        let checkpoint =
            self.with_db(StateDb::checkpoints).ok()?.into_iter().find(|checkpoint| checkpoint.seq() == seq)?;
        state::read(&checkpoint, scope)
            .inspect_err(|error| tracing::warn!(%error, "cannot read a checkpoint; using the previous one"))
            .ok()
    }

    fn records(&self, page: Page) -> Result<Vec<StoredRecord>, JournalError> {
        self.page(page.after, page.limit)
    }

    fn records_back(&self, page: PageBack) -> Result<Vec<StoredRecord>, JournalError> {
        self.page_back(page)
    }
}
