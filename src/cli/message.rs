//! `message`: lists the cluster's current warnings.

use clap::Subcommand;
use serde_json::Value;

use super::print::{Field, Kind, cell};
use super::{Context, Failure};
use crate::client::Request;

#[derive(Debug, Subcommand)]
pub(super) enum MessageCommand {
    /// List current messages
    #[command(visible_alias = "ls")]
    List {
        /// Only those of this severity: INFO, WARN or ERROR
        #[arg(long)]
        severity: Option<String>,
        /// Only those of this category
        #[arg(long)]
        category: Option<String>,
    },
}

const COLUMNS: [Field; 7] = [
    ("SEVERITY", "/severity", Kind::Plain),
    ("CATEGORY", "/category", Kind::Plain),
    ("STACK", "/stack", Kind::Plain),
    ("POOL", "/pool", Kind::Plain),
    ("SLAVE", "/slave", Kind::Plain),
    ("CREATED", "/created", Kind::Plain),
    ("TEXT", "/text", Kind::Plain),
];

impl MessageCommand {
    pub(super) async fn run(self, context: &Context) -> Result<(), Failure> {
        let MessageCommand::List { severity, category } = self;
        let request =
            Request::get(["messages"]).query("all", true).maybe("severity", severity).maybe("category", category);
        context.out.list(&context.client.connect()?.send(request).await?.json()?, &COLUMNS)
    }
}

/// A message that stands alone. Some are worded for a table in which their pool or stack has a column.
pub(super) fn line(message: &Value) -> String {
    let field = |name: &str| cell(message.get(name), Kind::Plain);
    let text = field("text");
    match text.strip_prefix("This ").and_then(|rest| rest.split_once(' ')) {
        Some((kind, rest)) => format!("{kind} {} {rest}", field(kind)),
        None => text,
    }
}
