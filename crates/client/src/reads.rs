//! Typed methods for common reads.

use serde::de::DeserializeOwned;

use super::types::{
    Cluster, Forecast, IdTokenRequest, Identity, JournalRecord, License, Message, OidcStatus, Page, Pool, Seat,
    SeatType, Settings, Slave, Stack,
};
use super::{Client, ClientError, Request};

/// Number of list items to request at a time. A whole list may be too large for one response.
const PAGE_ITEMS: usize = 10_000;

impl Client {
    /// Returns the state of the cluster and its members.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn cluster(&self) -> Result<Cluster, ClientError> {
        self.send(Request::get(["cluster"])).await?.read()
    }

    /// Returns the user that this client authenticates as, with the user's rights.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn whoami(&self) -> Result<Identity, ClientError> {
        self.send(Request::get(["whoami"])).await?.read()
    }

    /// Has a node read the keys of its OpenID Connect providers, or check an ID token without signing in.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn check_oidc(&self, token: Option<&IdTokenRequest>) -> Result<OidcStatus, ClientError> {
        let request = Request::post(["oidc", "check"]).read_only();
        self.send(token.into_iter().fold(request, Request::json)).await?.read()
    }

    /// Returns the cluster's settings.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn settings(&self) -> Result<Settings, ClientError> {
        self.send(Request::get(["settings"])).await?.read()
    }

    /// Returns all installed licenses.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn licenses(&self) -> Result<Vec<License>, ClientError> {
        self.list("licenses").await
    }

    /// Returns all stacks.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn stacks(&self) -> Result<Vec<Stack>, ClientError> {
        self.list("stacks").await
    }

    /// Returns all pools.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn pools(&self) -> Result<Vec<Pool>, ClientError> {
        self.list("pools").await
    }

    /// Returns a pool, including each slave's usage on the current day.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn pool(&self, name: &str) -> Result<Pool, ClientError> {
        self.send(Request::get(["pools", name])).await?.read()
    }

    /// Returns all slaves.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn slaves(&self) -> Result<Vec<Slave>, ClientError> {
        self.list("slaves").await
    }

    /// Returns the slave with this GUID.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn slave(&self, guid: &str) -> Result<Slave, ClientError> {
        self.send(Request::get(["slaves", guid])).await?.read()
    }

    /// Returns all seat types.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn seat_types(&self) -> Result<Vec<SeatType>, ClientError> {
        self.list("seats").await
    }

    /// Returns the caller's sessions and queue entries, or those of all users if the caller has the `view` right.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn sessions(&self) -> Result<Vec<Seat>, ClientError> {
        self.list("sessions").await
    }

    /// Returns all active messages.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn messages(&self) -> Result<Vec<Message>, ClientError> {
        self.list("messages").await
    }

    /// Returns a forecast of the resources that will run out if current trends continue.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn forecast(&self) -> Result<Forecast, ClientError> {
        self.send(Request::get(["forecast"])).await?.read()
    }

    /// Returns the journal record with this sequence number.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn record(&self, seq: u64) -> Result<JournalRecord, ClientError> {
        self.send(Request::get(["journal", &seq.to_string()])).await?.read()
    }

    /// Returns all items of a list under `/api/v1`, such as `users`, fetching as many pages as needed.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn list<T: DeserializeOwned>(&self, path: &str) -> Result<Vec<T>, ClientError> {
        let (mut items, mut after) = (Vec::new(), None);
        loop {
            let request = Request::get([path]).query("limit", PAGE_ITEMS).maybe("after", after);
            let page: Page<T> = self.send(request).await?.read()?;
            items.extend(page.items);
            after = page.next;
            if after.is_none() {
                return Ok(items);
            }
        }
    }
}
