//! Reads the journal from any node: existing records page by page, then new ones by long polling.

use std::time::Duration;

use serde::Deserialize;
use serde_json::Value;

use super::{Client, ClientError, Request};

/// How long one long poll waits for records.
const POLL: Duration = Duration::from_secs(20);

/// A position in the journal, with a filter for records.
#[derive(Debug, Clone)]
pub struct Journal {
    client: Client,
    after: u64,
    limit: usize,
    filter: Vec<(String, String)>,
    /// The cluster that the position belongs to, once a page has named it.
    cluster: Option<String>,
}

#[derive(Deserialize)]
struct Page {
    /// Older nodes leave it out.
    #[serde(default)]
    cluster_id: Option<String>,
    records: Vec<Value>,
    next: u64,
    /// How far a search back came; nodes of the first release do not know such searches, and leave it out.
    #[serde(default)]
    previous: Option<u64>,
}

/// The result of a search for the newest records.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Newest {
    /// The records, in order.
    pub records: Vec<Value>,
    /// The position back to which the journal was searched; 1 if that was all of it.
    pub searched_to: u64,
}

/// Most requests of one search. Each reads up to 50,000 records.
const SEARCH_REQUESTS: usize = 100;

impl Client {
    /// Reads the journal after sequence number `after`, at most `limit` records per page.
    #[must_use]
    pub fn journal(&self, after: u64, limit: usize) -> Journal {
        Journal { client: self.clone(), after, limit, filter: Vec::new(), cluster: None }
    }
}

impl Journal {
    /// Returns only records whose `field` (`kind`, `actor`, `outcome`, `object`, `audit`, `from` or `to`) fits this
    /// value. `None` does not filter.
    #[must_use]
    pub fn only(mut self, field: &str, value: Option<&str>) -> Journal {
        if let Some(value) = value {
            self.filter.push((field.to_owned(), value.to_owned()));
        }
        self
    }

    /// The sequence number up to which the journal has been read.
    #[must_use]
    pub const fn position(&self) -> u64 {
        self.after
    }

    /// The newest `count` records before a position, and at most about five million records read for them. Continue with
    /// [`Journal::next`] for what comes after them.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn newest(&mut self, before: u64, count: usize) -> Result<Newest, ClientError> {
        let (mut found, mut searched_to) = (Vec::new(), before);
        self.after = before.saturating_sub(1);
        for _ in 0..SEARCH_REQUESTS {
            if found.len() >= count || searched_to <= 1 {
                break;
            }
            let request = Request::get(["journal"]).query("before", searched_to).query("limit", count - found.len());
            let mut page = self.fetch(request).await?;
            let Some(previous) = page.previous else {
                let why = "this node's version cannot search the journal back: give a position to begin at".to_owned();
                return Err(ClientError::Config(why));
            };
            searched_to = previous;
            page.records.append(&mut found);
            found = page.records;
        }
        Ok(Newest { records: found, searched_to })
    }

    /// Requests a page. After the first one, only the same cluster may answer: elsewhere the position means another
    /// record, or one that never comes.
    async fn fetch(&mut self, request: Request) -> Result<Page, ClientError> {
        let request = self.filter.iter().fold(request, |request, (field, value)| request.query(field, value));
        let page: Page = self.client.send(request.maybe("cluster", self.cluster.as_ref())).await?.read()?;
        let is_newer = |field: &&String| matches!(field.as_str(), "object" | "audit" | "from" | "to");
        if let (None, Some(field)) = (&page.cluster_id, self.filter.iter().map(|(field, _)| field).find(is_newer)) {
            return Err(ClientError::Config(format!("this node's version cannot filter the journal by `{field}`")));
        }
        self.cluster = self.cluster.take().or_else(|| page.cluster_id.clone());
        Ok(page)
    }

    /// The next existing records; empty at the journal's end.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn page(&mut self) -> Result<Vec<Value>, ClientError> {
        loop {
            let before = self.after;
            let records = self.read(Duration::ZERO).await?;
            // a page without matching records is not necessarily the last one
            if !records.is_empty() || self.after == before {
                return Ok(records);
            }
        }
    }

    /// The next records; waits until there is at least one.
    ///
    /// # Errors
    /// See [`ClientError`]. The position does not change, so the caller can simply call again, except after a refusal
    /// with the code `another_cluster`: the cluster was restored, and its journal goes on with other records.
    pub async fn next(&mut self) -> Result<Vec<Value>, ClientError> {
        loop {
            let records = self.read(POLL).await?;
            if !records.is_empty() {
                return Ok(records);
            }
        }
    }

    async fn read(&mut self, wait: Duration) -> Result<Vec<Value>, ClientError> {
        let mut request = Request::get(["journal"]).query("after", self.after).query("limit", self.limit).waiting(wait);
        if !wait.is_zero() {
            request = request.query("wait_ms", wait.as_millis());
        }
        let page = self.fetch(request).await?;
        self.after = page.next.max(self.after);
        Ok(page.records)
    }
}
