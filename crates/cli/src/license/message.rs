//! `message`: lists the messages about licenses, pools and slaves, of which `status` shows only the first few.

use clap::Subcommand;
use quartermaster_client::Request;
use quartermaster_client::types::{Message, Page, Severity};
use quartermaster_core::projection::status::messages::Category;
use quartermaster_presentation::columns;
use quartermaster_presentation::fields::pointer;

use crate::print::{Field, Kind, format_cell, grid, plain};
use crate::{Context, Failure, Response, warnings};

const EXAMPLES: &str = "\
Examples:
  quartermaster message list
  quartermaster message list --severity ERROR";

#[derive(Debug, Subcommand)]
#[command(after_help = EXAMPLES)]
pub(crate) enum MessageCommand {
    /// List current messages
    #[command(visible_alias = "ls")]
    List {
        /// Only list messages of this severity: INFO (the problem can still be fixed today), WARN or ERROR
        #[arg(long)]
        severity: Option<String>,
        /// Only list messages of this category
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
    pub(crate) async fn run(self, context: &Context) -> Result<(), Failure> {
        let MessageCommand::List { severity, category } = self;
        let severity = warnings::filter_value("severity", severity, Category::ALL.map(Category::severity));
        let category = warnings::filter_value("category", category, Category::ALL.map(Category::name));
        let is_filtered = severity.is_some() || category.is_some();
        let request = Request::messages().query("all", true).maybe("severity", severity).maybe("category", category);
        let request = request.maybe("plain", context.out.is_table().then_some(true));
        let client = warnings::for_checked_filters(&context.client.connect()?);
        let messages = Response::<Page<Message>>::to(request, &client).await?;

        if !context.out.is_table() {
            return context.out.of(columns::MESSAGES).list(&messages.json, &COLUMNS);
        }
        if !is_filtered {
            context.out.say("note: messages cover only some problems; for all of them, run: quartermaster status");
        }
        let table = || grid(&["URGENCY", "CATEGORY", "TEXT"], messages.items.iter().map(row).collect(), &[]);
        context.out.if_empty("no messages found").either(&messages.json, table)
    }
}

fn row(message: &Message) -> Vec<String> {
    let urgency = if message.severity == Severity::Error { "problem" } else { "warning" };
    vec![urgency.to_owned(), plain(&message.category), format_cell(&message.text, Kind::Message)]
}
