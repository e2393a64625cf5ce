//! `pool`: manages pools, which divide a stack's daily quota among slaves.
//!
//! Changes are sent through `Replay::send`, which with `--replay` only shows how they would have affected recent days.

mod selection;
mod slaves;

use std::cmp::Reverse;
use std::collections::BTreeMap;

use clap::Subcommand;
use quartermaster_client::types::{NewPool, Page, Pool, PoolChanges, QuotaWord, Slave, UsageTop};
use quartermaster_client::{Client, Request};
use quartermaster_presentation::columns;
use quartermaster_presentation::fields::pointer;
use quartermaster_presentation::health::option;
use quartermaster_types::quantity;
use selection::Selection;
use slaves::SlavesEdit;

use super::dry_run::replay::Replay;
use super::gate::{GateArgs, GateSettings, Open};
use super::list::{self, Names};
use super::print::{self, Field, Kind, format_cell};
use super::search::Search;
use super::{Context, Failure, Response, labels};
use crate::accounting::adjustment::{with_billed, with_reported};
use crate::config::PoolImport;
use crate::list_edit::{LISTS, ListMode};
use crate::warnings::{self, Object};

const EXAMPLES: &str = "\
Examples:
  quartermaster pool list
  quartermaster pool list --state over --sort fullest
  quartermaster pool create web --stack enterprise --quota 500GB --slave web-1,web-2
  quartermaster pool create shop --quota 40GB --slave 'shop-*' --owner shop-team
  quartermaster pool create rest --stack enterprise --quota MAX --slave '*'
  quartermaster pool edit web --quota 600GB
  quartermaster pool edit web --slave web-3 --append
  quartermaster pool edit web --quota 400GB --replay 30d
  quartermaster pool edit web --close-at 95% --warn-only
  quartermaster pool import pools.json peers.json
  quartermaster pool open web --until 2h
  quartermaster pool show web -o json
  quartermaster pool delete web";

#[derive(Debug, Subcommand)]
#[command(after_help = EXAMPLES)]
pub(super) enum PoolCommand {
    /// List pools
    #[command(visible_alias = "ls")]
    List {
        /// Only list the pools of this stack
        #[arg(long)]
        stack: Option<String>,
        #[command(flatten)]
        search: Search,
        #[command(flatten)]
        selection: Selection,
    },
    /// Show a pool and today's usage for each of its slaves
    Show {
        /// Pool name
        name: String,
    },
    /// Create a pool
    #[command(visible_alias = "add")]
    Create {
        /// Pool name
        name: String,
        /// Stack that the pool takes its quota from
        #[arg(long, default_value = "enterprise")]
        stack: String,
        /// Daily quota, such as 50MB or 1TB (powers of 1024), or MAX
        #[arg(long, value_parser = quota)]
        quota: QuotaWord,
        /// Slave GUID or label, a pattern such as web-*, or * for all other slaves (repeatable)
        #[arg(long = "slave", value_name = "GUID", value_parser = list::names)]
        slaves: Vec<Names>,
        /// Description of the pool
        #[arg(long)]
        description: Option<String>,
        /// User group whose members can see the pool and its slaves
        #[arg(long, value_name = "GROUP")]
        owner: Option<String>,
        #[command(flatten)]
        gate: GateArgs,
        #[command(flatten)]
        replay: Replay,
    },
    /// Change a pool; omitted options are left unchanged
    Edit {
        /// Pool name
        name: String,
        /// Daily quota, such as 50MB or 1TB (powers of 1024), or MAX
        #[arg(long, value_parser = quota)]
        quota: Option<QuotaWord>,
        /// Slave GUID or label, a pattern such as web-*, or *; replaces the current list of slaves (repeatable)
        #[arg(long = "slave", value_name = "GUID", value_parser = list::names, group = LISTS)]
        slaves: Vec<Names>,
        #[command(flatten)]
        mode: ListMode,
        /// Remove all slaves
        #[arg(long, conflicts_with_all = ["slaves", "remove"], group = LISTS)]
        no_slaves: bool,
        /// Description of the pool
        #[arg(long)]
        description: Option<String>,
        /// User group whose members can see the pool and its slaves
        #[arg(long, value_name = "GROUP", conflicts_with = "no_owner")]
        owner: Option<String>,
        /// Remove the owner
        #[arg(long)]
        no_owner: bool,
        #[command(flatten)]
        gate: GateArgs,
        #[command(flatten)]
        replay: Replay,
    },
    /// Mirror the pools and the indexers' names of a Splunk license master
    Import(PoolImport),
    /// Keep a pool's gate open for a while, even if its budget is spent
    Open(Open),
    /// Delete a pool
    #[command(visible_alias = "rm", aliases = ["remove"])]
    Delete {
        /// Pool name
        name: String,
        /// Skip the confirmation prompt
        #[arg(short, long)]
        yes: bool,
        #[command(flatten)]
        replay: Replay,
    },
}

const COLUMNS: [Field; 11] = [
    ("NAME", pointer!(Pool.name), Kind::Plain),
    ("STACK", pointer!(Pool.stack), Kind::Plain),
    ("QUOTA", pointer!(Pool.quota_bytes), Kind::Quota),
    ("USED TODAY", pointer!(Pool.used_bytes), Kind::Bytes),
    ("WARNINGS", pointer!(Pool.warning_count), Kind::Plain),
    ("IN VIOLATION", pointer!(Pool.in_violation), Kind::Plain),
    ("SLAVES", pointer!(Pool.slaves), Kind::Few),
    ("STATE", pointer!(Pool.state), Kind::Plain),
    ("OWNER", pointer!(Pool.owner), Kind::Plain),
    ("GATE", pointer!(Pool.gate), Kind::Gate),
    ("ADJUSTED", pointer!(Pool.adjusted_bytes), Kind::Bytes),
];

/// The columns of table output, most useful first, because a narrow terminal drops the last ones. Compared with
/// `COLUMNS`, STATE and GATE come before WARNINGS, and ADJUSTED is omitted.
const TABLE_COLUMNS: [Field; 10] = [
    COLUMNS[0], COLUMNS[1], COLUMNS[2], COLUMNS[3], COLUMNS[7], COLUMNS[9], COLUMNS[4], COLUMNS[5], COLUMNS[6],
    COLUMNS[8],
];

pub(super) const FIELDS: [Field; 19] = [
    ("Name", pointer!(Pool.name), Kind::Plain),
    ("Stack", pointer!(Pool.stack), Kind::Plain),
    ("Description", pointer!(Pool.description), Kind::Plain),
    ("Daily quota", pointer!(Pool.quota_bytes), Kind::Quota),
    ("Effective quota", pointer!(Pool.effective_quota_bytes), Kind::ExactBytes),
    ("Used today", pointer!(Pool.used_bytes), Kind::Bytes),
    ("Warnings", pointer!(Pool.warning_count), Kind::Plain),
    ("In violation", pointer!(Pool.in_violation), Kind::Plain),
    ("Slaves", pointer!(Pool.slaves), Kind::Few),
    ("Slaves with usage", pointer!(Pool.slaves_used_bytes), Kind::Count),
    ("Read-only", pointer!(Pool.fixed), Kind::Plain),
    ("Created", pointer!(Pool.created), Kind::Time),
    ("Owner", pointer!(Pool.owner), Kind::Plain),
    ("State", pointer!(Pool.state), Kind::Plain),
    ("Gate", pointer!(Pool.gate), Kind::Gate),
    ("Near at", "/gate/near_at", Kind::Plain),
    ("Close at", "/gate/close_at", Kind::Plain),
    ("Opened until", "/gate/open_until", Kind::Time),
    ("Adjusted usage", pointer!(Pool.adjusted_bytes), Kind::Bytes),
];

impl PoolCommand {
    pub(super) async fn run(self, context: &Context) -> Result<(), Failure> {
        let client = context.client.connect()?;
        match self {
            PoolCommand::List { stack, search, selection } => {
                warnings::unknown(&client, Object::Stack, stack.as_deref()).await;
                let request = Request::pools().query("all", true).maybe("stack", stack);
                let pools = search.list(&client, request).await?;
                let pools = selection.apply(pools);
                let out = context.out.of(columns::POOLS).if_empty("no pools found");
                if out.is_table() { out.list(&with_billed(pools), &TABLE_COLUMNS) } else { out.list(&pools, &COLUMNS) }
            }
            PoolCommand::Import(import) => Box::pin(import.run(context, &client)).await,
            PoolCommand::Show { name } => show(context, &client, &name).await,
            PoolCommand::Create { name, stack, quota, slaves, description, owner, gate, replay } => {
                let GateSettings { near_at, close_at, warn_only } = gate.into_settings();
                let description = description.unwrap_or_default();
                let slaves = resolve_slaves(&client, slaves).await?;
                let request = Request::create_pool(&NewPool {
                    name,
                    stack,
                    quota,
                    slaves,
                    description,
                    owner,
                    near_at,
                    close_at,
                    warn_only,
                });
                replay.send(context, client, request, |pool| context.out.one(&pool, &FIELDS)).await
            }
            PoolCommand::Edit { name, quota, slaves, mode, no_slaves, description, owner, no_owner, gate, replay } => {
                let GateSettings { near_at, close_at, warn_only } = gate.into_settings();
                // `None` leaves the owner unchanged, and `Some(None)` removes it.
                let owner = (no_owner || owner.is_some()).then_some(owner);
                let mut changes = PoolChanges {
                    quota,
                    slaves: None,
                    append_slaves: mode.append,
                    description,
                    owner,
                    near_at,
                    close_at,
                    warn_only,
                };
                if no_slaves || !slaves.is_empty() {
                    changes.slaves = Some(resolve_slaves(&client, slaves).await?);
                }
                if changes == PoolChanges::default() {
                    return Err(Failure::usage("nothing to change").hint("see quartermaster pool edit --help"));
                }

                // Replacing or removing slaves starts by reading the current list. `--append` skips that, because the
                // API can append by itself, and so needs no permission to read the pool.
                if changes.slaves.is_some() && !mode.append {
                    return SlavesEdit { pool: &name, changes, mode, replay }.run(context, &client).await;
                }
                let request = Request::edit_pool(&name, &changes);
                replay.send(context, client, request, |pool| context.out.one(&pool, &FIELDS)).await
            }
            PoolCommand::Open(open) => open.run(context, &client).await,
            PoolCommand::Delete { name, yes, replay } => {
                context.client.confirm_if_signed_in(&format!("delete pool {name}?"), yes || replay.is_requested())?;
                replay.send_and_say(context, client, Request::delete_pool(&name), &format!("deleted pool {name}")).await
            }
        }
    }
}

/// Resolves the values of `--slave` to GUIDs.
async fn resolve_slaves(client: &Client, names: Vec<Names>) -> Result<Vec<String>, Failure> {
    let slaves = labels::slaves(client, list::all(names)).await?;
    warnings::slave_names(&slaves);
    Ok(slaves)
}

/// Shows a pool. Table output also lists its slaves, ordered by usage.
async fn show(context: &Context, client: &Client, name: &str) -> Result<(), Failure> {
    let pool = Response::<Pool>::to(Request::pool(name), client).await?;
    if context.out.is_table() {
        let [fields @ .., _adjusted] = FIELDS;
        context.out.one(&with_billed(pool.json.clone()), &fields)?;
    } else {
        context.out.one(&pool.json, &FIELDS)?;
    }
    // These names end in `*` but are not patterns, because they were stored before the cluster supported patterns.
    warnings::stored_literals(&pool.literal_slaves);
    if !context.out.is_table() {
        return Ok(());
    }

    // The labels of the slaves that match a pattern have to be requested separately.
    let mut labels = pool.slave_labels.clone();
    if pool.slaves.iter().any(|slave| slave.ends_with('*')) {
        let members = client.send(Request::slaves().query("pool", name).query("all", true)).await?;
        labels.extend(members.read::<Page<Slave>>()?.items.into_iter().map(|slave| (slave.slave, slave.label)));
    }

    // A slave that the pool lists by name is shown even if it has no usage. Each has its billed and its reported bytes.
    let named = pool.slaves.iter().filter(|slave| !slave.ends_with('*')).map(|slave| (slave.clone(), (0, None)));
    let mut used: BTreeMap<String, (u64, Option<u64>)> = named.collect();
    let mut total = pool.used_bytes;
    if pool.adjusted_bytes.is_some() {
        let top: UsageTop = client.send(Request::usage_top().query("pool", name).query("limit", 0)).await?.read()?;
        // The adjustment of a whole pool belongs to no slave, so shares are of the slaves' sum.
        total = top.bytes;
        used.extend(top.rows.into_iter().map(|row| (row.name, (row.used_bytes, row.reported_bytes))));
    } else {
        used.extend(pool.slaves_used_bytes.iter().flatten().map(|(slave, bytes)| (slave.clone(), (*bytes, None))));
    }
    let mut used: Vec<_> = used.iter().collect();
    used.sort_by_key(|(_, (bytes, _))| Reverse(*bytes));

    let row = |(slave, (bytes, reported)): (&String, &(u64, Option<u64>))| {
        let share = format!("{} %", u128::from(*bytes) * 100 / u128::from(total.max(1)));
        vec![
            format_cell(labels.get(slave).unwrap_or(slave), Kind::Plain),
            with_reported(*bytes, *reported),
            share,
            print::plain(slave),
        ]
    };
    if !used.is_empty() {
        let table =
            print::grid(&["SLAVE", "USED TODAY", "SHARE", "GUID"], used.into_iter().map(row).collect(), &[1, 2]);
        context.out.text(&format!("\n{table}"))?;
    }
    // A cursor for a next page means that the response has only some of the slaves.
    if pool.slaves_next.as_ref().is_some_and(Option::is_some) {
        context.out.say(&format!(
            "to see the remaining slaves, run: quartermaster usage history --top {}",
            option("--pool", name)
        ));
    }
    Ok(())
}

/// Parses a quota: a number of bytes, or `MAX`.
fn quota(text: &str) -> Result<QuotaWord, String> {
    if text.trim().eq_ignore_ascii_case("max") {
        return Ok(QuotaWord::max());
    }
    quota_bytes(text, "expected a size such as 50MB, or MAX").map(QuotaWord::Bytes)
}

/// Parses a quota other than `MAX`. `expected` is the error for text that is not a size.
pub(crate) fn quota_bytes(text: &str, expected: &str) -> Result<u64, String> {
    quantity::typed_bytes(text).map_err(|error| {
        if matches!(error, quantity::QuantityError::MissingUnit(_)) { error.to_string() } else { expected.to_owned() }
    })
}
