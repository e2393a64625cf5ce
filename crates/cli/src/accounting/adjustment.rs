//! `usage adjust`: parses the options of all forms, adjusts a pool's day, and accepts entries. `correction` changes the
//! usage of slaves.
//!
//! An adjustment changes a pool's usage in statements. A statement also lists what may be wrong with its figures, and
//! the command says which of those entries it has settled.

use std::collections::BTreeSet;

use clap::{ArgGroup, Args};
use quartermaster_client::types::{
    Date, NewAdjustment, NewCorrection, QuotaState, Statement, UsageAdjustment, range_text,
};
use quartermaster_client::{Client, ClientError, Period, StatementScope};
use quartermaster_presentation::fields::name;
use quartermaster_types::quantity::{self, human};
use serde_json::{Value, json};

use super::correction;
use super::period::parse_date;
use crate::list::{self, Names};
use crate::print::plain;
use crate::{Context, Failure, labels};

const EXAMPLES: &str = "\
Examples:
  quartermaster usage adjust --slave db-1 --day 2026-11-22 --set 2GB --reason 'wrong unit'
  quartermaster usage adjust --slave 'shop-*' --from 2026-11-16 --to 2026-11-22 \\
      --move-to shop --reason 'wrong team'
  quartermaster usage adjust --slave db-1 --day 2026-11-22 --undo --reason 'it was right'
  quartermaster usage adjust --day 2026-11-22 --pool web --subtract 30GB --reason 'old logs'
  quartermaster usage adjust --day 2026-11-22 --pool web --undo --reason 'wrong pool'
  quartermaster usage adjust --from 2026-11-16 --to 2026-11-22 --slave db --add 0B --reason 'lost'
  quartermaster usage adjust --from 2026-11-16 --to 2026-11-22 --slave db --reopen --reason 'found'
  quartermaster usage adjust --day 2026-11-22 --slave db --drop-estimate --reason 'it has reported'

--reason is required, and --dry-run shows the result first. The corrections of different slaves add up.
Only --set can withdraw a warning, and it also requires the `manage_trust` permission.

A pool's day has one adjustment, or one for each index; to change it, first remove it with --undo.
--add 0B changes no amount. It accepts the open entries of one slave, or settles all of a pool.";

#[derive(Debug, Args)]
#[command(
    after_help = EXAMPLES,
    group = ArgGroup::new("change").required(true).multiple(true),
    group = ArgGroup::new("whose").required(true).multiple(true)
)]
pub(crate) struct Adjust {
    /// License day, such as 2026-11-22
    #[arg(long, value_name = "DATE", value_parser = parse_date, required_unless_present = "from", conflicts_with_all = ["from", "to"])]
    day: Option<Date>,
    /// First license day of a range, for --slave or --add 0B
    #[arg(long, value_name = "DATE", value_parser = parse_date, requires = "to")]
    from: Option<Date>,
    /// Last license day of that range
    #[arg(long, value_name = "DATE", value_parser = parse_date, requires = "from")]
    to: Option<Date>,
    /// GUID or label of the slave whose usage was wrong, or a pattern such as web-* (repeatable, except with --set, --add and --reopen)
    #[arg(long, group = "whose", value_parser = list::names, conflicts_with_all = ["no_pool", "subtract"])]
    slave: Vec<Names>,
    /// Pool whose usage was wrong; with --slave, correct only what was counted in this pool
    #[arg(long, group = "whose", conflicts_with = "no_pool")]
    pool: Option<String>,
    /// Correct the usage of slaves that were in no pool
    #[arg(long, group = "whose")]
    no_pool: bool,
    /// Also correct this index in statements by index
    #[arg(long)]
    index: Option<String>,
    /// Right figure for the slave's whole day, from all of its scripts and agents; if it raises a past day, an estimate that reports replace
    #[arg(long, value_name = "SIZE", group = "change", value_parser = parse_size, requires = "slave", conflicts_with_all = ["add", "subtract"])]
    set: Option<i64>,
    /// Pool to bill the slave's usage to; `slave move` does that for future usage
    #[arg(long, value_name = "POOL", group = "change", requires = "slave", conflicts_with_all = ["add", "subtract"])]
    move_to: Option<String>,
    /// Amount to subtract from the pool's reported usage, such as 30GB
    #[arg(long, value_name = "SIZE", group = "change", value_parser = parse_size, conflicts_with = "add")]
    subtract: Option<i64>,
    /// Amount to add to the pool's reported usage, or 0B to accept the usage of the slave or the pool as it is
    #[arg(long, value_name = "SIZE", group = "change", value_parser = parse_size)]
    add: Option<i64>,
    /// Remove the pool's adjustment, or the corrections of the slaves
    #[arg(long, group = "change", conflicts_with_all = ["set", "move_to", "add", "subtract"])]
    undo: bool,
    /// Take back what --add 0B has accepted for the slave; no amount changes
    #[arg(long, group = "change", conflicts_with_all = ["set", "move_to", "add", "subtract", "undo"])]
    reopen: bool,
    /// Remove what is left of the slave's estimates, and keep any move
    #[arg(long, group = "change", conflicts_with_all = ["set", "move_to", "add", "subtract", "undo", "reopen"])]
    drop_estimate: bool,
}

fn parse_size(text: &str) -> Result<i64, String> {
    let bytes = quantity::bytes(text).map_err(|error| error.to_string())?;
    if text.trim_end().ends_with(|last: char| last.is_ascii_digit()) {
        return Err("the size needs a unit, such as GB, or B for bytes".to_owned());
    }
    i64::try_from(bytes).map_err(|_overflow| "the size is too large".to_owned())
}

impl Adjust {
    pub(crate) async fn run(self, context: &Context) -> Result<(), Failure> {
        let (from, to) =
            self.day.or(self.from).zip(self.day.or(self.to)).ok_or_else(|| Failure::usage("--day is required"))?;
        if !self.slave.is_empty() && (self.add.is_some() || self.reopen) {
            return self.accept(context, from, to).await;
        }
        if !self.slave.is_empty() {
            let mut request = NewCorrection::new(list::all(self.slave), from, to);
            request.pool = self.pool;
            request.set_bytes = self.set.map(i64::unsigned_abs);
            request.index = self.index;
            request.move_to = self.move_to;
            request.undo = self.undo;
            request.drop_estimate = self.drop_estimate;
            return correction::run(context, request).await;
        }

        // clap waives `requires` for an option that conflicts with one that is present, such as `--slave` with `--no-pool`.
        if self.set.is_some() || self.move_to.is_some() || self.reopen || self.drop_estimate {
            return Err(Failure::usage("--set, --move-to, --reopen and --drop-estimate require --slave"));
        }

        // At most one of the two is given. With `--undo` neither is, and 0 bytes remove the previous adjustment.
        let bytes = self.add.unwrap_or(0) - self.subtract.unwrap_or(0);
        let settles = bytes == 0 && !self.undo;
        if self.day.is_none() && !settles {
            return Err(Failure::usage("--from requires --slave, or --add 0B"));
        }

        let mut adjustment = NewAdjustment::new(from, self.pool, bytes);
        adjustment.index = self.index;
        adjustment.settle = (bytes == 0).then_some(settles);
        adjustment.to = self.to;
        adjustment.keep_earlier = bytes != 0;
        adjust_pool(context, &adjustment).await
    }

    /// Accepts the entries of one slave, or takes that back.
    async fn accept(self, context: &Context, from: Date, to: Date) -> Result<(), Failure> {
        if self.add.is_some_and(|bytes| bytes != 0) {
            let failure = Failure::usage("with --slave, --add can only be 0B");
            return Err(failure.hint("use --set for the slave's whole day, or --pool instead of --slave"));
        }
        if self.pool.is_some() || self.index.is_some() {
            return Err(Failure::usage("a slave's entries are accepted or reopened without --pool and --index"));
        }
        let Ok([name]) = <[String; 1]>::try_from(list::all(self.slave)) else {
            return Err(Failure::usage("--add 0B and --reopen take one slave at a time"));
        };

        let client = context.client.connect()?;
        let mut request = NewAdjustment::new(from, None, 0);
        request.slave = Some(labels::slave(&client, name).await?);
        request.to = Some(to);
        request.settle = (!self.reopen).then_some(true);
        request.reopen = self.reopen;
        send(context, &client, &request).await?;

        let undo = if self.reopen { "" } else { "; --reopen in place of --add 0B takes this back" };
        context.out.say(&format!("no amount has changed{undo}; see quartermaster statement --from {from} --to {to}"));
        Ok(())
    }
}

/// Sends a request, and says which entries it has settled or opened. Returns the statement from before.
async fn send(context: &Context, client: &Client, request: &NewAdjustment) -> Result<Option<Statement>, Failure> {
    let (from, to) = (request.day, request.to.unwrap_or(request.day));
    let before = statement_of(client, from, to).await?;
    client.adjust_usage(request).await?;

    // The request has succeeded, so it must not fail for lack of a statement.
    let after = statement_of(client, from, to).await.unwrap_or_default();
    if let Some((before, after)) = before.as_ref().zip(after.as_ref()) {
        let [old, new] = [before, after].map(|statement| entries(statement, request));
        old.difference(&new).for_each(|entry| context.out.say(&format!("settled {entry}")));
        new.difference(&old).for_each(|entry| context.out.say(&format!("opened {entry}")));
        if old == new && request.slave.is_some() {
            context.out.say("no entry of this slave has changed on these days");
        }
    }
    Ok(before)
}

async fn adjust_pool(context: &Context, adjustment: &NewAdjustment) -> Result<(), Failure> {
    let (from, to) = (adjustment.day, adjustment.to.unwrap_or(adjustment.day));
    let before = send(context, &context.client.connect()?, adjustment).await?;

    let summary = match (adjustment.settle, before.and_then(|statement| replaced_by(&statement, adjustment)).as_deref())
    {
        (None, _) => "set the adjustment".to_owned(),
        (Some(true), _) => "no amount has changed".to_owned(),
        (Some(false), Some([])) => "there was no adjustment to remove".to_owned(),
        (Some(false), Some([old, ..])) => {
            format!("removed the adjustment of {} ({})", old.change(), plain(&old.reason))
        }
        (Some(false), None) => "removed the adjustment, if there was one".to_owned(),
    };
    context.out.say(&format!("{summary}; see quartermaster statement --from {from} --to {to}"));
    if adjustment.bytes != 0 {
        context.out.say("note: warnings and true-up reports still follow the reported usage");
    }
    Ok(())
}

/// Returns the statement of some days, or `None` if the caller cannot read it.
async fn statement_of(client: &Client, from: Date, to: Date) -> Result<Option<Statement>, Failure> {
    match client.statement(Period::Between(from, to), &StatementScope::All, None).await {
        // If a day is invalid, the adjustment itself gets the more helpful error.
        Err(ClientError::Refused { status: 400 | 403 | 404, .. }) => Ok(None),
        other => Ok(Some(other?)),
    }
}

/// Describes the entries that a request can settle. A slave may have been in several pools.
fn entries(statement: &Statement, request: &NewAdjustment) -> BTreeSet<String> {
    let is_affected = |pool: &Option<String>| request.slave.is_some() || *pool == request.pool;
    let refused = statement.excluded_adjustments.iter().filter(|one| one.late && is_affected(&one.pool));
    let missing = statement.missing_data.iter().filter(|one| is_affected(&one.pool));
    let overlaps = statement.possible_overlaps.iter().filter(|one| is_affected(&one.pool));
    let estimates = statement.open_estimates.iter().filter(|one| is_affected(&one.pool));

    let refused = refused.map(|one| format!("refused usage of {} ({})", one.change(), plain(&one.reason)));
    let missing = missing.map(|one| format!("the missing data of slave {} for {}", plain(&one.slave), one.days()));
    let overlaps = overlaps.map(|one| format!("the overlap of slave {} on {}", plain(&one.slave), one.day));
    let estimates = estimates
        .map(|one| format!("the estimate of slave {} for {}", plain(&one.slave), range_text(one.from, one.to)));
    refused.chain(missing).chain(overlaps).chain(estimates).collect()
}

/// Returns the adjustments that a new one replaces, or `None` if the statement does not show their pool.
fn replaced_by(statement: &Statement, new: &NewAdjustment) -> Option<Vec<UsageAdjustment>> {
    let mut replaced = statement.adjustments.clone();
    replaced.retain(|old| !old.late && old.slave.is_none() && old.pool == new.pool && old.index == new.index);
    // A caller who only owns some pools gets a statement without the others. So finding no adjustment proves that there
    // is none only if the statement includes the pool.
    let is_visible = !replaced.is_empty() || statement.pools.iter().any(|pool| pool.name == new.pool);
    is_visible.then_some(replaced)
}

/// Rewrites a stack, a pool, a slave or a page of them for a table, so that today's usage is the billed one.
pub(crate) fn with_billed(mut value: Value) -> Value {
    if let Some(Value::Array(items)) = value.get_mut("items") {
        *items = std::mem::take(items).into_iter().map(with_billed).collect();
    }
    if let Some((counted, quota)) =
        value[name!(Pool.counted_bytes)].as_u64().zip(value[name!(Pool.effective_quota_bytes)].as_u64())
    {
        value[name!(Pool.state)] = json!(QuotaState::of(counted, quota));
    }
    if let Some(billed) = value[name!(Pool.adjusted_bytes)].as_u64() {
        value[name!(Pool.used_bytes)] = with_reported(billed, value[name!(Pool.used_bytes)].as_u64()).into();
    }
    value
}

/// Formats a volume, and the reported one if an adjustment has changed it.
pub(crate) fn with_reported(bytes: u64, reported: Option<u64>) -> String {
    match reported {
        Some(reported) => format!("{} (reported {})", human(bytes), human(reported)),
        None => human(bytes),
    }
}
