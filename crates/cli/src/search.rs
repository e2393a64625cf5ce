//! The `--search` option of list commands.

use clap::Args;
use quartermaster_client::types::Page;
use quartermaster_client::{Client, Request};
use quartermaster_core::projection::select;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::{Failure, Response};

#[derive(Debug, Args)]
pub(super) struct Search {
    /// Only list items whose name or label contains this text (case-insensitive)
    #[arg(long, value_name = "PART")]
    search: Option<String>,
}

impl Search {
    /// Requests a list. Version 0.1 ignores the search, which is detected by checking the `names` of each item.
    pub(super) async fn list<T: DeserializeOwned>(
        self,
        client: &Client,
        request: Request,
        names: fn(&T) -> Vec<&str>,
    ) -> Result<Value, Failure> {
        let list = Response::<Page<T>>::to(request.maybe("search", self.search.as_ref()), client).await?;
        let part = select::Search::new(&self.search.unwrap_or_default());
        if list.items.iter().all(|item| names(item).into_iter().any(|name| part.is_in(name))) {
            Ok(list.json)
        } else {
            Err(Failure::refused("this node's version does not support --search")
                .hint("use a newer node, or omit --search"))
        }
    }
}
