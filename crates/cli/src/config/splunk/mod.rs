//! `pool import`: mirrors the pools of a Splunk license master, and the names of its indexers.
//!
//! The command turns Splunk's responses into the pools of a configuration file, and hands those to the planner of `config
//! apply`. It differs from that command in two ways, because it runs unattended beside pools that people edit: it adds to
//! a pool's slaves instead of replacing them, and a pool that cannot be imported does not hold up the others.

mod activity;
mod input;
mod members;
mod mirror;
mod plan;
mod quotas;
#[cfg(test)]
mod tests;

use std::path::PathBuf;

use activity::Activity;
use clap::Args;
pub(crate) use input::Splunk;
use quartermaster_client::Client;

use super::current::ClusterState;
use super::execute::{Progress, show};
use super::order;
use crate::print::{plain, say};
use crate::{Context, Failure, files};

const EXAMPLES: &str = "\
Examples:
  quartermaster pool import pools.json peers.json --dry-run
  quartermaster pool import pools.json peers.json

The files are Splunk's responses to these requests. Before Splunk 9, use slaves for peers:
  GET /services/licenser/pools?output_mode=json&count=0
  GET /services/licenser/peers?output_mode=json&count=0

The command can be repeated, and deletes no pool. With only the second file, it sets only the
indexers' labels. An agent can do this by itself; see docs/guides/splunk.md.";

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct Import {
    /// Splunk's list of pools or of indexers in JSON, or - for standard input
    #[arg(required = true, value_name = "FILE")]
    files: Vec<PathBuf>,
}

impl Import {
    pub(crate) async fn run(self, context: &Context, client: &Client) -> Result<(), Failure> {
        let mut splunk = Splunk::default();
        for path in &self.files {
            let text = files::read_text(path, files::MAX_INPUT_BYTES)?;
            let invalid = |problem| Failure::usage(plain(&format!("{}: {problem}", path.display())));
            splunk.read(&text).map_err(|problem| invalid(problem).hint("nothing was changed"))?;
        }

        let with_accounts = false;
        let mut current = ClusterState::read(client, with_accounts).await?;
        let plan = plan::plan(&splunk, &current, &Activity::read(client, &splunk, &current).await?)?;

        show(context, &Vec::from_iter(&plan.steps))?;
        for note in &plan.notes {
            say(&plain(&format!("note: {note}")));
        }
        if let Some(obstacle) = order::missing_right(&current, &plan.steps) {
            return Err(obstacle.hint("nothing was changed"));
        }

        if !plan.steps.is_empty() && !context.client.is_dry_run() {
            let mut progress = Progress::new(plan.steps.len());
            progress.run(client, plan.steps, &mut current.etags).await?;
            progress.finish();
        }

        let Some((last, others)) = plan.problems.split_last() else { return Ok(()) };
        for problem in others {
            say(&plain(&format!("error: {problem}")));
        }
        Err(Failure::refused(plain(last)).hint(
            "this does not hold up the rest of the import. If a stack lacks quota, copy Splunk's licenses with `license \
             issue --from`, or delete a pool that Splunk no longer has",
        ))
    }
}
