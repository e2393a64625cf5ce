//! `--search` of the long lists.

use clap::Args;
use serde_json::Value;

use super::Failure;
use crate::client::{Client, Request};
use crate::projection::select;

#[derive(Debug, Args)]
pub(super) struct Search {
    /// Only those that have this in their name or label, in any case
    #[arg(long, value_name = "PART")]
    search: Option<String>,
}

impl Search {
    /// Requests a list whose `fields` are searched. A node of the first release ignores the search, which shows there.
    pub(super) async fn list(self, client: &Client, request: Request, fields: &[&str]) -> Result<Value, Failure> {
        let list = client.send(request.maybe("search", self.search.as_ref())).await?.json()?;
        let part = select::Search::new(&self.search.unwrap_or_default());
        let fits = |item: &Value| fields.iter().any(|field| part.is_in(item[field].as_str().unwrap_or_default()));
        if list["items"].as_array().into_iter().flatten().all(fits) {
            Ok(list)
        } else {
            Err(Failure::refused("this node's version cannot search").hint("ask a newer node, or leave out --search"))
        }
    }
}
