//! `agent check`: shows what an agent's counters would count, without counting or storing anything.
//!
//! Each series of a counter is reported under its team's slave name. The command reads the counters once, and then asks
//! the cluster which pool each of those slaves would count against.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use clap::Args;
use quartermaster_agent::{AgentSettings, check_counters};
use quartermaster_client::types::MAX_HEADROOM_SLAVES;
use quartermaster_types::quantity::counted;
use serde_json::json;

use crate::connect::ClientOptions;
use crate::print::{Field, Kind};
use crate::{Context, Failure, warnings};

#[derive(Debug, Args)]
pub(crate) struct Check {
    /// The agent's configuration file
    #[arg(
        long,
        env = "QUARTERMASTER_AGENT_CONFIG",
        value_name = "FILE",
        default_value = "/etc/quartermaster/agent.toml"
    )]
    config: PathBuf,
    /// Host name, if the agent is started with --host
    #[arg(long, value_name = "NAME")]
    host: Option<String>,
}

const COLUMNS: [Field; 5] = [
    ("SERIES", "/series", Kind::Plain),
    ("TEAM", "/team", Kind::Plain),
    ("POOL", "/pool", Kind::Plain),
    ("VALUE", "/value_bytes", Kind::Bytes),
    ("NOTE", "/note", Kind::Plain),
];

/// The pool of a slave, and anything that the operator should know about it.
#[derive(Clone)]
struct Placement {
    pool: Option<String>,
    note: Option<&'static str>,
}

/// The placement of each slave.
type Placements = BTreeMap<String, Placement>;

const DENIED: &str = "this user may not report for the team";

impl Check {
    pub(crate) async fn run(self, context: &Context) -> Result<(), Failure> {
        let file = AgentSettings::read(&self.config)?;
        let options = context.client.with_defaults_from(&file);
        let mut checked =
            check_counters(AgentSettings { host: self.host, ..AgentSettings::default() }.over(file)).await?;

        let slaves: BTreeSet<String> = checked.series.iter().filter_map(|series| series.slave.clone()).collect();
        let placements = placements(&options, &Vec::from_iter(slaves)).await;
        options.sign_out().await;

        let mut items = Vec::new();
        for series in &checked.series {
            let placement = match (&placements, &series.slave) {
                (Ok(placements), Some(slave)) => placements.get(slave).cloned(),
                _ => None,
            };
            let Placement { pool, note } =
                placement.unwrap_or(Placement { pool: None, note: Some("the pool is unknown") });
            if note == Some(DENIED) {
                checked.problems.push(format!("{}: {DENIED}", series.series));
            }

            let mut item = json!(series);
            item["pool"] = json!(pool);
            item["note"] =
                if series.samples > 1 { json!(format!("duplicate: {} samples", series.samples)) } else { json!(note) };
            items.push(item);
        }

        context
            .out
            .if_empty("no series found")
            .list(&json!({"items": items, "problems": checked.problems}), &COLUMNS)?;
        checked.problems.iter().for_each(|problem| warnings::warn(problem));

        // This error is returned last, so that the series are listed even if the cluster is unreachable.
        placements?;
        match checked.problems.len() {
            0 => Ok(()),
            count => Err(Failure::unhealthy(format!("found {}", counted(count as u64, "problem")))),
        }
    }
}

/// Looks up the pool of each slave. It uses the headroom request, which an agent's account may send, and which also
/// works for slaves that have never reported.
async fn placements(options: &ClientOptions, slaves: &[String]) -> Result<Placements, Failure> {
    let client = options.connect()?;
    let mut placements = Placements::new();
    for slaves in slaves.chunks(MAX_HEADROOM_SLAVES) {
        let headroom = client.headroom(slaves).await?;
        for slave in headroom.denied {
            placements.insert(slave, Placement { pool: None, note: Some(DENIED) });
        }
        for (slave, pool) in headroom.slaves {
            let note = match pool.as_ref().and_then(|pool| headroom.pools.get(pool)) {
                Some(pool) if pool.gate.is_some_and(|gate| gate.budget_bytes.is_none()) => Some("no budget"),
                Some(_) => None,
                None => Some("not in any pool"),
            };
            placements.insert(slave, Placement { pool, note });
        }
    }
    Ok(placements)
}
