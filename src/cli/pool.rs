//! `pool`: shares of a stack's volume, each for some of the slaves.

use clap::Subcommand;
use serde_json::{Map, Value, json};

use super::list::{self, Names};
use super::print::{Field, Kind};
use super::replay::Replay;
use super::search::Search;
use super::{Context, Failure};
use crate::client::Request;
use crate::client::types::Pool;
use crate::fields::pointer;
use crate::quantity;

const EXAMPLES: &str = "\
Examples:
  quartermaster pool create web --stack enterprise --quota 500GB --slave 4F2C… --slave 9A01…
  quartermaster pool create rest --stack enterprise --quota MAX --slave '*'
  quartermaster pool edit web --quota 600GB
  quartermaster pool edit web --quota 400GB --replay 30d
  quartermaster pool show web -o json";

#[derive(Debug, Subcommand)]
#[command(before_help = EXAMPLES)]
pub(super) enum PoolCommand {
    /// List pools
    #[command(visible_alias = "ls")]
    List {
        /// Only those of this stack
        #[arg(long)]
        stack: Option<String>,
        #[command(flatten)]
        search: Search,
    },
    /// Show a pool, and what each slave used of it today
    Show {
        /// Its name
        name: String,
    },
    /// Create a pool
    #[command(visible_alias = "add")]
    Create {
        /// Its name
        name: String,
        /// The stack whose volume it shares
        #[arg(long, default_value = "enterprise")]
        stack: String,
        /// Bytes a day, such as 50MB or 1TB (powers of 1024), or MAX
        #[arg(long, value_parser = quota)]
        quota: Value,
        /// A slave's GUID, or * for all slaves that no pool names; may be given several times
        #[arg(long = "slave", value_name = "GUID", value_parser = list::names)]
        slaves: Vec<Names>,
        /// What it is for
        #[arg(long)]
        description: Option<String>,
        #[command(flatten)]
        replay: Replay,
    },
    /// Change a pool; options that are not given stay unchanged
    Edit {
        /// Its name
        name: String,
        /// Bytes a day, such as 50MB or 1TB (powers of 1024), or MAX
        #[arg(long, value_parser = quota)]
        quota: Option<Value>,
        /// A slave's GUID, or *; may be given several times; replaces the present ones
        #[arg(long = "slave", value_name = "GUID", value_parser = list::names)]
        slaves: Vec<Names>,
        /// Add the slaves to the present ones
        #[arg(long, requires = "slaves")]
        append: bool,
        /// Remove all slaves
        #[arg(long, conflicts_with = "slaves")]
        no_slaves: bool,
        /// What it is for
        #[arg(long)]
        description: Option<String>,
        #[command(flatten)]
        replay: Replay,
    },
    /// Delete a pool
    #[command(visible_alias = "rm", aliases = ["remove"])]
    Delete {
        /// Its name
        name: String,
        #[command(flatten)]
        replay: Replay,
    },
}

const COLUMNS: [Field; 7] = [
    ("NAME", pointer!(Pool.name), Kind::Plain),
    ("STACK", pointer!(Pool.stack), Kind::Plain),
    ("QUOTA", pointer!(Pool.quota_bytes), Kind::Quota),
    ("USED TODAY", pointer!(Pool.used_bytes), Kind::Bytes),
    ("WARNINGS", pointer!(Pool.warning_count), Kind::Plain),
    ("IN VIOLATION", pointer!(Pool.in_violation), Kind::Plain),
    ("SLAVES", pointer!(Pool.slaves), Kind::Plain),
];

const FIELDS: [Field; 12] = [
    ("Name", pointer!(Pool.name), Kind::Plain),
    ("Stack", pointer!(Pool.stack), Kind::Plain),
    ("Description", pointer!(Pool.description), Kind::Plain),
    ("Quota a day", pointer!(Pool.quota_bytes), Kind::Quota),
    ("Effective quota", pointer!(Pool.effective_quota_bytes), Kind::Bytes),
    ("Used today", pointer!(Pool.used_bytes), Kind::Bytes),
    ("Warnings", pointer!(Pool.warning_count), Kind::Plain),
    ("In violation", pointer!(Pool.in_violation), Kind::Plain),
    ("Slaves", pointer!(Pool.slaves), Kind::Plain),
    ("Slaves that used it", pointer!(Pool.slaves_used_bytes), Kind::Count),
    ("Fixed", pointer!(Pool.fixed), Kind::Plain),
    ("Created", pointer!(Pool.created), Kind::Plain),
];

impl PoolCommand {
    pub(super) async fn run(self, context: &Context) -> Result<(), Failure> {
        let client = context.client.connect()?;
        match self {
            PoolCommand::List { stack, search } => {
                let request = Request::get(["pools"]).query("all", true).maybe("stack", stack);
                context.out.list(&search.list(&client, request, |pool: &Pool| vec![&pool.name]).await?, &COLUMNS)
            }
            PoolCommand::Show { name } => {
                context.out.one(&client.send(Request::get(["pools", &name])).await?.json()?, &FIELDS)
            }
            PoolCommand::Create { name, stack, quota, slaves, description, replay } => {
                let description = description.unwrap_or_default();
                let body = json!({ "name": name, "stack": stack, "quota": quota, "slaves": list::all(slaves), "description": description });
                let request = Request::post(["pools"]).json(&body);
                replay.send(context, client, request, |pool| context.out.one(&pool, &FIELDS)).await
            }
            PoolCommand::Edit { name, quota, slaves, append, no_slaves, description, replay } => {
                let mut body = Map::new();
                body.extend(quota.map(|quota| ("quota".to_owned(), quota)));
                body.extend(description.map(|text| ("description".to_owned(), text.into())));
                if no_slaves || !slaves.is_empty() {
                    body.insert("slaves".to_owned(), list::all(slaves).into());
                }
                if append {
                    body.insert("append_slaves".to_owned(), true.into());
                }
                if body.is_empty() {
                    return Err(Failure::usage("nothing to change").hint("see quartermaster pool edit --help"));
                }
                let request = Request::patch(["pools", &name]).json(&body);
                replay.send(context, client, request, |pool| context.out.one(&pool, &FIELDS)).await
            }
            PoolCommand::Delete { name, replay } => {
                replay
                    .send_and_say(context, client, Request::delete(["pools", &name]), &format!("deleted pool {name}"))
                    .await
            }
        }
    }
}

/// A quota as the API takes it: a number, or `MAX`.
fn quota(text: &str) -> Result<Value, String> {
    if text.trim().eq_ignore_ascii_case("max") {
        return Ok("MAX".into());
    }
    quantity::bytes(text).map(Value::from).map_err(|_reason| "a number of bytes, 50MB or MAX is needed".to_owned())
}
