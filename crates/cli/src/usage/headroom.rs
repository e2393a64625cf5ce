//! `usage headroom`: the pools that a reporter's usage is counted in, and how much of their quota is left.

use clap::Args;
use quartermaster_client::types::Headroom;
use serde_json::{Value, json};

use crate::list::Names;
use crate::print::{Field, Kind};
use crate::{Context, Exit, Failure, list};

#[derive(Debug, Args)]
pub(crate) struct HeadroomArgs {
    /// Slave GUIDs, which do not need to have reported yet [default: your own slave, or all patterns]
    #[arg(value_name = "SLAVE", value_parser = list::names)]
    slaves: Vec<Names>,
}

const COLUMNS: [Field; 8] = [
    ("SLAVE", "/slave", Kind::Plain),
    ("POOL", "/pool", Kind::Plain),
    ("STATE", "/state", Kind::Plain),
    ("USED TODAY", "/used_bytes", Kind::Bytes),
    ("QUOTA", "/quota_bytes", Kind::ExactBytes),
    ("LEFT", "/left_bytes", Kind::Bytes),
    ("RESETS", "/day_ends", Kind::Time),
    ("GATE", "/gate", Kind::Gate),
];

impl HeadroomArgs {
    pub(crate) async fn run(self, context: &Context) -> Result<(), Failure> {
        let slaves = list::all(self.slaves);
        let headroom = context.client.connect()?.headroom(&slaves).await?;

        let mut rows: Vec<Value> =
            headroom.slaves.iter().map(|(name, pool)| row(&headroom, name, pool.as_ref())).collect();
        if slaves.is_empty() {
            rows.extend(headroom.patterns.iter().map(|(pattern, pool)| row(&headroom, pattern, Some(pool))));
        }
        let out = context.out.if_empty("no pools found");
        out.either(&json!(headroom), || out.table(&rows, &COLUMNS))?;

        if headroom.denied.is_empty() {
            return Ok(());
        }
        let denied = format!("this user cannot report for {}", headroom.denied.join(", "));
        Err(Failure::new(Exit::NotAllowed, denied).hint("see quartermaster whoami"))
    }
}

fn row(headroom: &Headroom, slave: &str, pool: Option<&String>) -> Value {
    let Some(used) = pool.and_then(|pool| headroom.pools.get(pool)) else { return json!({ "slave": slave }) };
    json!({
        "slave": slave, "pool": pool, "state": used.state, "used_bytes": used.used_bytes,
        "quota_bytes": used.quota_bytes, "left_bytes": used.quota_bytes.saturating_sub(used.used_bytes),
        "day_ends": headroom.day_ends, "gate": used.gate,
    })
}
