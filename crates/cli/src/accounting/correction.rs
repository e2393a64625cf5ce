//! `usage adjust --slave`: sets or moves the usage of slaves, or removes such corrections.

use std::collections::BTreeSet;

use quartermaster_client::types::{CorrectedDay, CorrectedUsage, NewCorrection, Slave, Statement};
use quartermaster_client::{Client, ClientError, Request};
use quartermaster_presentation::fields::pointer;
use quartermaster_presentation::health::{option, quoted};
use quartermaster_types::quantity::human;

use crate::print::{self, Field, Kind, format_cell, plain};
use crate::{Context, Failure, Response, labels};

/// Maximum number of slaves whose present pool is looked up after a move.
const MAX_CHECKED_SLAVES: usize = 20;

const COLUMNS: [Field; 7] = [
    ("DAY", pointer!(CorrectedDay.day), Kind::Plain),
    ("SLAVE", pointer!(CorrectedDay.slave), Kind::Plain),
    ("POOL", pointer!(CorrectedDay.pool), Kind::Plain),
    ("MOVED TO", pointer!(CorrectedDay.moved_to), Kind::Plain),
    ("REPORTED", pointer!(CorrectedDay.reported_bytes), Kind::Bytes),
    ("NOW", pointer!(CorrectedDay.bytes), Kind::Bytes),
    ("WARNING", pointer!(CorrectedDay.warning), Kind::Plain),
];

pub(super) async fn run(context: &Context, mut request: NewCorrection) -> Result<(), Failure> {
    let client = context.client.connect()?;
    request.slaves = labels::slaves(&client, request.slaves).await?;
    let result = Response::<CorrectedUsage>::to(Request::correct_usage(&request), &client).await?;

    for other in &result.adjustments {
        let pool = other.pool.as_deref().unwrap_or(Statement::NO_POOL);
        let (day, change, reason) = (other.day, other.change(), &other.reason);
        print::say(&format!(
            "note: {pool} also has an adjustment of {change} on {day} ({reason}), which still applies"
        ));
    }

    let out = context.out;
    let rows = result.rows(pointer!(CorrectedUsage.days));
    out.either(&result.json, || if out.is_csv() { out.table(rows, &COLUMNS) } else { table(&result.days) })?;
    for one in result.pools.iter().filter(|_| context.client.is_dry_run()) {
        let (pool, day) = (one.pool.as_deref().unwrap_or(Statement::NO_POOL), one.day);
        print::say(&format!(
            "{pool} would be billed {} for {day}, instead of {}",
            human(one.bytes),
            human(one.before_bytes)
        ));
    }
    for note in &result.notes {
        print::say(&format!("note: {note}"));
    }

    if request.undo && result.days.is_empty() {
        print::say("there was no correction to remove");
    }
    if request.drop_estimate && result.days.is_empty() {
        print::say("no estimate was left to drop");
    }
    if let Some(pool) = &request.move_to {
        say_moved(&client, &result.days, pool).await;
    }
    Ok(())
}

fn table(days: &[CorrectedDay]) -> String {
    let row = |day: &CorrectedDay| {
        let pool = plain(day.pool.as_deref().unwrap_or(Statement::NO_POOL));
        vec![
            day.day.to_string(),
            plain(&day.slave),
            day.moved_to.as_ref().map_or_else(|| pool.clone(), |to| format!("{pool} -> {}", plain(to))),
            human(day.reported_bytes),
            human(day.bytes),
            format_cell(day.warning, Kind::Plain),
        ]
    };
    print::grid(&["DAY", "SLAVE", "POOL", "REPORTED", "NOW", "WARNING"], days.iter().map(row).collect(), &[3, 4])
}

/// Says how much the pool is now billed for, and names the slaves whose new reports still go to another pool.
async fn say_moved(client: &Client, days: &[CorrectedDay], pool: &str) {
    let bytes = days.iter().map(|day| day.bytes).fold(0, u64::saturating_add);
    print::say(&format!("this usage of {} is now billed to pool {pool}", human(bytes)));

    let slaves: BTreeSet<&String> = days.iter().map(|day| &day.slave).collect();
    let mut elsewhere = Vec::new();
    for id in slaves.into_iter().take(MAX_CHECKED_SLAVES) {
        let slave: Result<Slave, ClientError> = client.slave(id).await;
        if slave.is_ok_and(|slave| slave.pool.as_deref() != Some(pool)) {
            elsewhere.push(quoted(id));
        }
    }
    if !elsewhere.is_empty() {
        let separator = if elsewhere.iter().any(|name| name.starts_with('-')) { " --" } else { "" };
        let command = format!("quartermaster slave move {}{separator} {}", option("--to", pool), elsewhere.join(" "));
        print::say_verbatim(&format!("new reports still count in another pool; to change that, run: {command}"));
    }
}
