//! Reads all audit records in order, a page at a time.

use std::fmt::Display;

use quartermaster_core::domain::engine::record::StoredRecord;

use crate::{Page, Replica, Unavailable, host};

/// Number of records read at a time. A cancelled read stops at the end of the current page.
const PAGE: usize = 4_000;

impl Replica {
    /// Folds every audit record up to `last` into `sum`, calling `add` on a blocking thread. This node must have
    /// applied `last`.
    ///
    /// # Errors
    /// Fails if the journal cannot be read, or `add` fails.
    pub async fn fold_audit<T: Send + 'static, E: Display + 'static>(
        &self,
        last: u64,
        mut sum: T,
        add: fn(&mut T, &StoredRecord) -> Result<(), E>,
    ) -> Result<T, Unavailable> {
        let mut after = 0;
        loop {
            let (mut page, _) = self.audit_records(Page { after, limit: PAGE }).await?;
            page.retain(|stored| stored.seq <= last);
            let Some(newest) = page.last() else { return Ok(sum) };
            after = newest.seq;

            let work = move || -> Result<T, Unavailable> {
                for stored in &page {
                    add(&mut sum, stored).map_err(failed)?;
                }
                Ok(sum)
            };
            sum = host::spawn_blocking(work).await.map_err(failed)??;
        }
    }
}

fn failed(cause: impl Display) -> Unavailable {
    Unavailable::Internal(format!("cannot read the audit records: {cause}"))
}
