//! Reads the journal for requests, which see it only up to the published state.
//!
//! Records enter the journal before their state is published, because a checkpoint needs its rows first. A request that
//! saw such a record would then read an older state. For example, it could be shown the revocation of its own token.

use std::sync::Arc;
use std::time::Duration;

use quartermaster_core::codec::sha256::Hash;
use quartermaster_core::domain::engine::record::StoredRecord;

use crate::apply::journal::{Journal, JournalError};
use crate::node::shared::Shared;
use crate::{Page, PageBack, Unavailable, host, ignore};

/// Maximum number of records in one page, which is held in memory.
const MAX_PAGE_RECORDS: usize = 10_000;

/// See [`crate::Replica::journal`].
pub(crate) async fn page(shared: &Shared, page: Page, wait: Duration) -> Result<Vec<StoredRecord>, Unavailable> {
    // If no record arrives in time, the page is empty.
    ignore(tokio::time::timeout(wait, shared.published.wait_for_record_after(page.after)).await);

    read(shared, move |journal, end| {
        let mut records = journal.page(page.after, page.limit.min(MAX_PAGE_RECORDS))?;
        records.retain(|stored| stored.seq <= end);
        Ok(records)
    })
    .await
}

/// See [`crate::Replica::journal_back`].
pub(crate) async fn page_back(shared: &Shared, page: PageBack) -> Result<Vec<StoredRecord>, Unavailable> {
    read(shared, move |journal, end| {
        journal.page_back(PageBack {
            before: page.before.min(end + 1),
            limit: page.limit.min(MAX_PAGE_RECORDS),
            ..page
        })
    })
    .await
}

/// See [`crate::Replica::audit_records`].
pub(crate) async fn audit_page(shared: &Shared, page: Page) -> Result<(Vec<StoredRecord>, u64), Unavailable> {
    read(shared, move |journal, end| {
        let (mut records, _) = journal.audit_page(page.after, page.limit.min(MAX_PAGE_RECORDS))?;
        records.retain(|stored| stored.seq <= end);
        Ok((records, end))
    })
    .await
}

/// See [`crate::Replica::digest_at`].
pub(crate) async fn digest_at(shared: &Shared, seq: u64) -> Result<Option<Hash>, Unavailable> {
    read(shared, move |journal, end| Ok(journal.get(seq)?.filter(|_| seq <= end).map(|stored| stored.digest))).await
}

/// Calls `read` on a blocking thread, with the position of the published state's last record.
async fn read<T: Send + 'static>(
    shared: &Shared,
    read: impl FnOnce(&Journal, u64) -> Result<T, JournalError> + Send + 'static,
) -> Result<T, Unavailable> {
    let journal = Arc::clone(&shared.storage.journal);
    let end = shared.published.newest().state.heads.seq;

    let result = host::spawn_blocking(move || read(&journal, end)).await;
    result
        .map_err(|error| Unavailable::Internal(error.to_string()))?
        .map_err(|error| Unavailable::Internal(error.to_string()))
}
