//! A response in two forms: a typed value for the command's logic, and raw JSON for tables and `-o json`.

use std::ops::Deref;

use quartermaster_client::{Client, ClientError, Reply, Request};
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::Failure;

pub struct Response<T> {
    body: T,
    /// Includes the fields that only a newer node knows.
    pub(super) json: Value,
}

impl<T: DeserializeOwned> Response<T> {
    /// Sends `request`, and returns the response to it.
    pub(super) async fn to(request: Request, client: &Client) -> Result<Response<T>, ClientError> {
        Response::from_reply(&client.send(request).await?)
    }

    /// Reads a response that the caller has edited.
    pub(super) fn from_json(json: Value) -> Result<Response<T>, Failure> {
        let body = T::deserialize(&json).map_err(|error| Failure::failed(format!("unexpected response: {error}")))?;
        Ok(Response { body, json })
    }

    pub(super) fn from_reply(reply: &Reply) -> Result<Response<T>, ClientError> {
        Ok(Response { body: reply.read()?, json: reply.json()? })
    }
}

impl<T> Response<T> {
    /// Returns the value at `pointer`, or null if it is absent.
    pub(super) fn part(&self, pointer: &str) -> &Value {
        self.json.pointer(pointer).unwrap_or(&Value::Null)
    }

    /// Returns the array at `pointer`, or an empty one.
    pub(super) fn rows(&self, pointer: &str) -> &[Value] {
        self.part(pointer).as_array().map_or(&[], Vec::as_slice)
    }

    /// Returns the JSON without `field`, such as a secret that was written to a file instead.
    pub(super) fn without(mut self, field: &str) -> Value {
        if let Some(fields) = self.json.as_object_mut() {
            fields.remove(field);
        }
        self.json
    }
}

impl<T> Deref for Response<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.body
    }
}
