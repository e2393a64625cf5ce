//! The `--search` option of list commands.

use clap::Args;
use quartermaster_client::{Client, Request};
use serde_json::Value;

use super::Failure;

#[derive(Debug, Args)]
pub(super) struct Search {
    /// Only list items whose name or label contains this text (case-insensitive)
    #[arg(long, value_name = "PART")]
    search: Option<String>,
}

impl Search {
    /// Requests a list with this search.
    pub(super) async fn list(self, client: &Client, request: Request) -> Result<Value, Failure> {
        Ok(client.send(request.maybe("search", self.search)).await?.json()?)
    }
}
