//! `--search` of the long lists.

use clap::Args;
use quartermaster_client::types::Page;
use quartermaster_client::{Client, Request};
use quartermaster_core::projection::select;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::{Failure, Response};

#[derive(Debug, Args)]
pub(super) struct Search {
    /// Only those that have this in their name or label, in any case
    #[arg(long, value_name = "PART")]
    search: Option<String>,
}

impl Search {
    /// Requests a list. `names` gives what is searched of an item: a node of the first release ignores the search, which
    /// shows there.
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
            Err(Failure::refused("this node's version cannot search").hint("ask a newer node, or leave out --search"))
        }
    }
}
