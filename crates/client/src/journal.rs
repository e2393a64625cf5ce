//! Reads the journal from any node: existing records page by page, then new ones by long polling.

use std::time::Duration;

use serde::Deserialize;
use serde_json::Value;

use super::{Client, ClientError, Request};

/// Maximum time that one long poll waits for records.
const POLL_TIMEOUT: Duration = Duration::from_secs(20);

/// A cursor that reads journal records, optionally filtered.
#[derive(Debug, Clone)]
pub struct Journal {
    client: Client,
    after: u64,
    /// The last position to read.
    until: u64,
    limit: usize,
    filter: Vec<(String, String)>,
    /// The id of the cluster that the position refers to, known after the first page.
    cluster: Option<String>,
}

#[derive(Deserialize)]
struct Page {
    cluster_id: String,
    records: Vec<Value>,
    next: u64,
    /// The earliest position that a backward search reached. Only such a search has it.
    #[serde(default)]
    previous: u64,
}

/// The result of a search for the newest records.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Newest {
    /// The records in journal order.
    pub records: Vec<Value>,
    /// The earliest position that was searched; 1 if the whole journal was searched.
    pub searched_to: u64,
}

/// Maximum number of requests in one search. Each request scans up to 50,000 records.
const MAX_SEARCH_REQUESTS: usize = 100;

impl Client {
    /// Returns a cursor that starts after sequence number `after` and reads at most `limit` records per page.
    #[must_use]
    pub fn journal(&self, after: u64, limit: usize) -> Journal {
        Journal { client: self.clone(), after, until: u64::MAX, limit, filter: Vec::new(), cluster: None }
    }

    /// Returns the cluster's id and the position of its last record. This needs only the right to read the journal.
    #[doc(hidden)]
    pub async fn journal_end(&self) -> Result<(String, u64), ClientError> {
        let page: Page = self.send(Request::journal().query("before", u64::MAX).query("limit", 1)).await?.read()?;
        Ok((page.cluster_id, page.next))
    }
}

impl Journal {
    /// Restricts the cursor to records whose `field` (`kind`, `actor`, `outcome`, `object`, `audit`, `from` or `to`)
    /// matches `value`. `None` adds no filter.
    #[must_use]
    pub fn only(mut self, field: &str, value: Option<&str>) -> Journal {
        if let Some(value) = value {
            self.filter.push((field.to_owned(), value.to_owned()));
        }
        self
    }

    /// Moves the cursor to a position in the journal of this cluster. Another cluster then refuses to be read, and so
    /// does this one if its journal ends earlier.
    #[doc(hidden)]
    pub fn seek(&mut self, cluster: &str, after: u64) {
        self.cluster = Some(cluster.to_owned());
        self.after = after;
    }

    /// Makes [`Journal::page`] end at this position, which a busy cluster's journal otherwise never does.
    #[doc(hidden)]
    pub const fn end_at(&mut self, until: u64) {
        self.until = until;
    }

    /// Returns the sequence number up to which the journal has been read.
    #[must_use]
    pub const fn position(&self) -> u64 {
        self.after
    }

    /// Returns the newest `count` records before a position, scanning at most about five million records. Use
    /// [`Journal::next`] to continue with later records.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn newest(&mut self, before: u64, count: usize) -> Result<Newest, ClientError> {
        self.newest_with_progress(before, count, |_| {}).await
    }

    /// Like [`Journal::newest`]. Whenever the search needs another request, `progress` gets its position.
    #[doc(hidden)]
    pub async fn newest_with_progress(
        &mut self,
        before: u64,
        count: usize,
        mut progress: impl FnMut(u64),
    ) -> Result<Newest, ClientError> {
        let mut found = Vec::new();
        let mut searched_to = before;
        // Leave the cursor so that `next` continues with the record `before`.
        self.after = before.saturating_sub(1);
        for _ in 0..MAX_SEARCH_REQUESTS {
            if found.len() >= count || searched_to <= 1 {
                break;
            }
            if searched_to < before {
                progress(searched_to);
            }

            let request = Request::journal().query("before", searched_to).query("limit", count - found.len());
            let mut page = self.fetch(request).await?;
            searched_to = page.previous;
            // The search runs backwards, so each page goes before the records that were found so far.
            page.records.append(&mut found);
            found = page.records;
        }
        Ok(Newest { records: found, searched_to })
    }

    /// Requests a page. All pages must come from the same cluster, because a position refers to a different record in
    /// any other cluster, including a restored one.
    async fn fetch(&mut self, request: Request) -> Result<Page, ClientError> {
        let request = self.filter.iter().fold(request, |request, (field, value)| request.query(field, value));
        let page: Page = self.client.send(request.maybe("cluster", self.cluster.as_ref())).await?.read()?;
        self.cluster.get_or_insert_with(|| page.cluster_id.clone());
        Ok(page)
    }

    /// Returns the next page of existing records, which is empty at the end of the journal.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn page(&mut self) -> Result<Vec<Value>, ClientError> {
        self.page_with_progress(|_| {}).await
    }

    /// Like [`Journal::page`]. After each request that has found nothing, `progress` gets the position.
    #[doc(hidden)]
    pub async fn page_with_progress(&mut self, mut progress: impl FnMut(u64)) -> Result<Vec<Value>, ClientError> {
        loop {
            let previous_position = self.after;
            let records = self.read(Duration::ZERO).await?;
            // A page without matching records is not necessarily the last one.
            if !records.is_empty() || self.after == previous_position {
                return Ok(records);
            }
            progress(self.after);
        }
    }

    /// Returns the next records, waiting until there is at least one.
    ///
    /// # Errors
    /// See [`ClientError`]. An error does not change the position, so the call can be retried. The exception is the
    /// code `another_cluster`, which means that the cluster was restored and its journal has diverged.
    pub async fn next(&mut self) -> Result<Vec<Value>, ClientError> {
        loop {
            let records = self.poll().await?;
            if !records.is_empty() {
                return Ok(records);
            }
        }
    }

    /// Like [`Journal::next`], but returns after one request, even if that has found nothing.
    #[doc(hidden)]
    pub async fn poll(&mut self) -> Result<Vec<Value>, ClientError> {
        self.read(POLL_TIMEOUT).await
    }

    async fn read(&mut self, wait: Duration) -> Result<Vec<Value>, ClientError> {
        let mut request = Request::journal().query("after", self.after).query("limit", self.limit).waiting(wait);
        if !wait.is_zero() {
            request = request.query("wait_ms", wait.as_millis());
        }
        let mut page = self.fetch(request).await?;
        page.records.retain(|record| record["seq"].as_u64() <= Some(self.until));
        self.after = page.next.min(self.until).max(self.after);
        Ok(page.records)
    }
}
