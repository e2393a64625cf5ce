//! The usual reads, with typed responses.

use serde::de::DeserializeOwned;

use super::types::{
    Cluster, Forecast, Identity, JournalRecord, License, Message, Page, Pool, Seat, SeatType, Settings, Slave, Stack,
};
use super::{Client, ClientError, Request};

/// How many items of a list are requested at a time: all of them may be too many for one response.
const PAGE: usize = 10_000;

impl Client {
    /// The cluster and its members.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn cluster(&self) -> Result<Cluster, ClientError> {
        self.send(Request::get(["cluster"])).await?.read()
    }

    /// Whose the credential is, and what it may do.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn whoami(&self) -> Result<Identity, ClientError> {
        self.send(Request::get(["whoami"])).await?.read()
    }

    /// The cluster's settings.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn settings(&self) -> Result<Settings, ClientError> {
        self.send(Request::get(["settings"])).await?.read()
    }

    /// All installed licenses.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn licenses(&self) -> Result<Vec<License>, ClientError> {
        self.list("licenses").await
    }

    /// All stacks.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn stacks(&self) -> Result<Vec<Stack>, ClientError> {
        self.list("stacks").await
    }

    /// All pools.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn pools(&self) -> Result<Vec<Pool>, ClientError> {
        self.list("pools").await
    }

    /// A pool, with what each slave used of it today.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn pool(&self, name: &str) -> Result<Pool, ClientError> {
        self.send(Request::get(["pools", name])).await?.read()
    }

    /// All slaves.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn slaves(&self) -> Result<Vec<Slave>, ClientError> {
        self.list("slaves").await
    }

    /// A slave.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn slave(&self, guid: &str) -> Result<Slave, ClientError> {
        self.send(Request::get(["slaves", guid])).await?.read()
    }

    /// All seat types.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn seat_types(&self) -> Result<Vec<SeatType>, ClientError> {
        self.list("seats").await
    }

    /// The caller's seats and places in a queue; with the right `view`, everybody's.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn sessions(&self) -> Result<Vec<Seat>, ClientError> {
        self.list("sessions").await
    }

    /// All current messages.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn messages(&self) -> Result<Vec<Message>, ClientError> {
        self.list("messages").await
    }

    /// What runs out, if things go on as they have.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn forecast(&self) -> Result<Forecast, ClientError> {
        self.send(Request::get(["forecast"])).await?.read()
    }

    /// A record of the journal.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn record(&self, seq: u64) -> Result<JournalRecord, ClientError> {
        self.send(Request::get(["journal", &seq.to_string()])).await?.read()
    }

    /// All items of a list below `/api/v1`, such as `users`.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn list<T: DeserializeOwned>(&self, path: &str) -> Result<Vec<T>, ClientError> {
        let (mut items, mut after) = (Vec::new(), None);
        loop {
            let request = Request::get([path]).query("limit", PAGE).maybe("after", after);
            let page: Page<T> = self.send(request).await?.read()?;
            items.extend(page.items);
            after = page.next;
            if after.is_none() {
                return Ok(items);
            }
        }
    }
}
