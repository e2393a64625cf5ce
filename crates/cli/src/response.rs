//! A response in both of its forms: as its type for the command, and as the node wrote it for tables and `-o json`.

use std::ops::Deref;

use quartermaster_client::{Client, ClientError, Request};
use serde::de::DeserializeOwned;
use serde_json::Value;

pub(super) struct Response<T> {
    body: T,
    /// With the fields that only a newer node knows.
    pub(super) json: Value,
}

impl<T: DeserializeOwned> Response<T> {
    pub(super) async fn to(request: Request, client: &Client) -> Result<Response<T>, ClientError> {
        let reply = client.send(request).await?;
        Ok(Response { body: reply.read()?, json: reply.json()? })
    }
}

impl<T> Response<T> {
    /// A part of the JSON; null if it is absent.
    pub(super) fn part(&self, pointer: &str) -> &Value {
        self.json.pointer(pointer).unwrap_or(&Value::Null)
    }

    /// A list in the JSON.
    pub(super) fn rows(&self, pointer: &str) -> &[Value] {
        self.part(pointer).as_array().map_or(&[], Vec::as_slice)
    }

    /// The JSON without a field that was written to a file.
    pub(super) fn without(mut self, field: &str) -> Value {
        self.json.as_object_mut().and_then(|fields| fields.remove(field));
        self.json
    }
}

impl<T> Deref for Response<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.body
    }
}
