//! `usage adjust`: corrects the usage of a day.
//!
//! An adjustment changes a pool's usage in statements. A statement also lists what its figures lack: late usage that
//! was refused, and data that an agent could not count. An adjustment settles both for its day and pool.

use clap::{ArgGroup, Args};
use quartermaster_client::types::{Date, MissingReason, NewAdjustment, Statement, UsageAdjustment};
use quartermaster_client::{Client, ClientError, Period, StatementScope};
use quartermaster_types::quantity::{self, human};

use super::period::parse_date;
use crate::print::plain;
use crate::{Context, Failure};

const EXAMPLES: &str = "\
Examples:
  quartermaster usage adjust --day 2026-11-22 --pool web --subtract 30GB --reason 'old logs'
  quartermaster usage adjust --day 2026-11-22 --pool web --undo --reason 'wrong pool'

--reason is required. An adjustment replaces the previous one for the same day, pool and index.
It also settles the late usage that was refused for that day and pool.";

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES, group = ArgGroup::new("change").required(true), group = ArgGroup::new("whose").required(true))]
pub(crate) struct Adjust {
    /// License day, such as 2026-11-22
    #[arg(long, value_name = "DATE", value_parser = parse_date)]
    day: Date,
    /// Pool whose usage was wrong
    #[arg(long, group = "whose")]
    pool: Option<String>,
    /// Correct the usage of slaves that were in no pool
    #[arg(long, group = "whose")]
    no_pool: bool,
    /// Also correct this index in statements by index
    #[arg(long)]
    index: Option<String>,
    /// Amount to subtract from the reported usage, such as 30GB
    #[arg(long, value_name = "SIZE", group = "change", value_parser = parse_size)]
    subtract: Option<i64>,
    /// Amount to add to the reported usage
    #[arg(long, value_name = "SIZE", group = "change", value_parser = parse_size)]
    add: Option<i64>,
    /// Remove the adjustment
    #[arg(long, group = "change")]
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
        // At most one of the two is given. With `--undo` neither is, and an adjustment of 0 removes the previous one.
        let bytes = self.add.unwrap_or(0) - self.subtract.unwrap_or(0);
        let mut adjustment = NewAdjustment::new(self.day, self.pool, bytes);
        adjustment.index = self.index;

        // The statement is read first, because it shows what the adjustment is about to replace or settle.
        let client = context.client.connect()?;
        let statement = statement_of(&client, self.day).await?;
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
        let day = self.day;
        context.out.say(&format!("{summary}; see quartermaster statement --from {day} --to {day}"));
        context.out.say("note: warnings and true-up reports still follow the reported usage");
        Ok(())
    }
}

/// Returns a day's statement, or `None` if the caller cannot read it.
async fn statement_of(client: &Client, day: Date) -> Result<Option<Statement>, Failure> {
    match client.statement(Period::Between(day, day), &StatementScope::All, None).await {
        // If the day is invalid or the node is too old, the adjustment itself gets the more helpful error.
        Err(ClientError::Refused { status: 400 | 403 | 404, .. }) => Ok(None),
        other => Ok(Some(other?)),
    }
}

/// Returns the adjustments that a new one replaces, or `None` if the statement does not show their pool.
fn replaced_by(statement: &Statement, new: &NewAdjustment) -> Option<Vec<UsageAdjustment>> {
    let mut replaced = statement.adjustments.clone();
    replaced.retain(|old| !old.late && old.pool == new.pool && old.index == new.index);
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
