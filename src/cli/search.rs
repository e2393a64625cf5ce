//! `--search` of the long lists.

use clap::Args;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::{Answer, Failure};
use crate::client::types::Page;
use crate::client::{Client, Request};
use crate::projection::select;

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
        let list = Answer::<Page<T>>::to(request.maybe("search", self.search.as_ref()), client).await?;
        let part = select::Search::new(&self.search.unwrap_or_default());
        if list.items.iter().all(|item| names(item).into_iter().any(|name| part.is_in(name))) {
            Ok(list.json)
        } else {
            Err(Failure::refused("this node's version cannot search").hint("ask a newer node, or leave out --search"))
        }
    }
}
