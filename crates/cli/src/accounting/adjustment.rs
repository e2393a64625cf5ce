//! `usage adjust`: parses the options of both forms, and adjusts a pool's day. `correction` has the form for slaves.
//!
//! An adjustment changes a pool's usage in statements. A statement also lists what its figures lack: late usage that
//! was refused, and data that an agent could not count. An adjustment settles both for its day and pool.

use clap::{ArgGroup, Args};
use quartermaster_client::types::{Date, MissingReason, NewAdjustment, NewCorrection, Statement, UsageAdjustment};
use quartermaster_client::{Client, ClientError, Period, StatementScope};
use quartermaster_types::quantity::{self, human};

use super::correction;
use super::period::parse_date;
use crate::list::{self, Names};
use crate::print::plain;
use crate::{Context, Failure};

const EXAMPLES: &str = "\
Examples:
  quartermaster usage adjust --slave db-1 --day 2026-11-22 --set 2GB --reason 'wrong unit'
  quartermaster usage adjust --slave 'shop-*' --from 2026-11-16 --to 2026-11-22 \\
      --move-to shop --reason 'wrong team'
  quartermaster usage adjust --slave db-1 --day 2026-11-22 --undo --reason 'it was right'
  quartermaster usage adjust --day 2026-11-22 --pool web --subtract 30GB --reason 'old logs'
  quartermaster usage adjust --day 2026-11-22 --pool web --undo --reason 'wrong pool'

--reason is required, and --dry-run shows the result first. The corrections of different slaves add up.
Only --set can withdraw a warning, and it also requires the `manage_trust` permission.

Without --slave, an adjustment replaces the previous one for the same day, pool and index.
It also settles the late usage that was refused for that day and pool.";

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
    /// First license day of a range, for --slave
    #[arg(long, value_name = "DATE", value_parser = parse_date, requires = "slave", requires = "to")]
    from: Option<Date>,
    /// Last license day of that range
    #[arg(long, value_name = "DATE", value_parser = parse_date, requires = "from")]
    to: Option<Date>,
    /// GUID or label of the slave whose usage was wrong, or a pattern such as web-* (repeatable, except with --set)
    #[arg(long, group = "whose", value_parser = list::names, conflicts_with_all = ["no_pool", "add", "subtract"])]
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
    /// Right figure for the slave's whole day, from all of its scripts and agents; a range skips days without usage
    #[arg(long, value_name = "SIZE", group = "change", value_parser = parse_size, requires = "slave", conflicts_with_all = ["add", "subtract"])]
    set: Option<i64>,
    /// Pool to bill the slave's usage to; `slave move` does that for future usage
    #[arg(long, value_name = "POOL", group = "change", requires = "slave", conflicts_with_all = ["add", "subtract"])]
    move_to: Option<String>,
    /// Amount to subtract from the pool's reported usage, such as 30GB
    #[arg(long, value_name = "SIZE", group = "change", value_parser = parse_size, conflicts_with = "add")]
    subtract: Option<i64>,
    /// Amount to add to the pool's reported usage
    #[arg(long, value_name = "SIZE", group = "change", value_parser = parse_size)]
    add: Option<i64>,
    /// Remove the pool's adjustment, or the corrections of the slaves
    #[arg(long, group = "change", conflicts_with_all = ["set", "move_to", "add", "subtract"])]
    undo: bool,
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
        if !self.slave.is_empty() {
            let mut request = NewCorrection::new(list::all(self.slave), from, to);
            request.pool = self.pool;
            request.set_bytes = self.set.map(i64::unsigned_abs);
            request.index = self.index;
            request.move_to = self.move_to;
            request.undo = self.undo;
            return correction::run(context, request).await;
        }

        // clap waives `requires` for an option that conflicts with one that is present, such as `--slave` with `--add`.
        if self.day.is_none() || self.set.is_some() || self.move_to.is_some() {
            return Err(Failure::usage("--from, --set and --move-to require --slave"));
        }
        self.adjust_pool(context, from).await
    }

    async fn adjust_pool(self, context: &Context, day: Date) -> Result<(), Failure> {
        // At most one of the two is given. With `--undo` neither is, and an adjustment of 0 removes the previous one.
        let bytes = self.add.unwrap_or(0) - self.subtract.unwrap_or(0);
        let mut adjustment = NewAdjustment::new(day, self.pool, bytes);
        adjustment.index = self.index;

        // The statement is read first, because it shows what the adjustment is about to replace or settle.
        let client = context.client.connect()?;
        let statement = statement_of(&client, day).await?;
        let replaced = statement.as_ref().and_then(|statement| replaced_by(statement, &adjustment));
        client.adjust_usage(&adjustment).await?;

        for refused in statement.iter().flat_map(|statement| &statement.excluded_adjustments) {
            if refused.late && refused.pool == adjustment.pool {
                context.out.say(&format!("settled refused usage of {} ({})", refused.change(), plain(&refused.reason)));
            }
        }

        for entry in statement.iter().flat_map(|statement| &statement.missing_data) {
            // The data of a slave that has merely stopped reporting is not settled, because it can still arrive.
            if entry.reason != MissingReason::Silent && entry.pool == adjustment.pool {
                context.out.say(&format!("settled the missing data of slave {} on this day", plain(&entry.slave)));
            }
        }

        let summary = match (replaced.as_deref(), bytes) {
            (Some([]), 0) if self.undo => "there was no adjustment to remove".to_owned(),
            (Some([]), 0) => "the usage stays as it was reported".to_owned(),
            (Some([]), _) => "set the adjustment".to_owned(),
            (Some([old, ..]), 0) => format!("removed the adjustment of {} ({})", old.change(), plain(&old.reason)),
            (Some([old, ..]), _) => format!("replaced the adjustment of {} ({})", old.change(), plain(&old.reason)),
            (None, 0) => "removed the adjustment, if there was one".to_owned(),
            (None, _) => "set the adjustment, in place of any earlier one".to_owned(),
        };
        context.out.say(&format!("{summary}; see quartermaster statement --from {day} --to {day}"));
        context.out.say("note: warnings and true-up reports still follow the reported usage");
        Ok(())
    }
}

/// Returns a day's statement, or `None` if the caller cannot read it.
async fn statement_of(client: &Client, day: Date) -> Result<Option<Statement>, Failure> {
    match client.statement(Period::Between(day, day), &StatementScope::All, None).await {
        // If the day is invalid, the adjustment itself gets the more helpful error.
        Err(ClientError::Refused { status: 400 | 403 | 404, .. }) => Ok(None),
        other => Ok(Some(other?)),
    }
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

/// Formats a volume, and the reported one if an adjustment has changed it.
pub(crate) fn with_reported(bytes: u64, reported: Option<u64>) -> String {
    match reported {
        Some(reported) => format!("{} (reported {})", human(bytes), human(reported)),
        None => human(bytes),
    }
}
