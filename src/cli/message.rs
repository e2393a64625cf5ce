//! `message`: lists the cluster's current warnings.

use clap::Subcommand;

use super::print::{Field, Kind};
use super::{Context, Failure};
use crate::client::Request;
use crate::fields::pointer;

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
    ("SEVERITY", pointer!(Message.severity), Kind::Plain),
    ("CATEGORY", pointer!(Message.category), Kind::Plain),
    ("STACK", pointer!(Message.stack), Kind::Plain),
    ("POOL", pointer!(Message.pool), Kind::Plain),
    ("SLAVE", pointer!(Message.slave), Kind::Plain),
    ("CREATED", pointer!(Message.created), Kind::Plain),
    ("TEXT", pointer!(Message.text), Kind::Plain),
];

impl MessageCommand {
    pub(super) async fn run(self, context: &Context) -> Result<(), Failure> {
        let MessageCommand::List { severity, category } = self;
        let request =
            Request::get(["messages"]).query("all", true).maybe("severity", severity).maybe("category", category);
        context.out.list(&context.client.connect()?.send(request).await?.json()?, &COLUMNS)
    }
}
