//! `agent`: reports the growth of log files and the state of other license servers until it is stopped.
//!
//! The agent itself is in the `agent` crate. This module starts it, and prints its status.

pub(super) mod check;

use std::path::{Path, PathBuf};

use check::Check;
use clap::{Args, Subcommand};
use quartermaster_agent::{self, Agent, AgentSettings, WatchSettings};
use quartermaster_client::{Client, ClientError, Request};
use quartermaster_presentation::fields::pointer;
use quartermaster_system::{logging, systemd};
use serde_json::Value;
use tokio::signal::unix::{SignalKind, signal};

use super::print::{self, Field, Kind};
use super::search::Search;
use super::{Context, Failure};
use crate::mirror::{self, Mirror};
use crate::{times, warnings};

const EXAMPLES: &str = "\
Examples:
  quartermaster agent --config /etc/quartermaster/agent.toml
  quartermaster agent --state-dir state --watch /var/log --sourcetype log \\
      --addr https://n1:8089,https://n2:8089 --ca ca.pem --token-file agent.token
  quartermaster agent --config agent.toml --once
  quartermaster agent status --state-dir state
  quartermaster agent check --config agent.toml
  quartermaster agent list
  quartermaster agent forget node1

Appended bytes are counted exactly once, even across log rotation, truncation, cluster outages and
crashes. On SIGTERM or SIGINT, the agent reports what it has measured or saves it for the next run.";

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES, args_conflicts_with_subcommands = true)]
pub(super) struct AgentCommand {
    #[command(subcommand)]
    command: Option<AgentSubcommand>,
    #[command(flatten)]
    run: Run,
}

#[derive(Debug, Subcommand)]
enum AgentSubcommand {
    /// Show how much an agent has reported, and the state of its pools, gates and counters
    Status {
        /// The agent's state directory
        #[arg(long, env = "QUARTERMASTER_AGENT_STATE_DIR", value_name = "DIR")]
        state_dir: PathBuf,
    },
    /// Print each series of an agent's counters with its team and pool, without counting anything
    Check(Check),
    /// List the cluster's agents that have counters or a gate
    #[command(visible_alias = "ls")]
    List {
        #[command(flatten)]
        search: Search,
    },
    /// Remove the agents on a host that is gone; a running agent reappears within a minute
    Forget {
        /// Host name
        host: String,
    },
}

#[derive(Debug, Args)]
struct Run {
    /// TOML configuration file; keys are named like the flags, with _ instead of -
    #[arg(long, env = "QUARTERMASTER_AGENT_CONFIG", value_name = "FILE")]
    config: Option<PathBuf>,
    /// File, directory or quoted glob pattern to measure (repeatable)
    #[arg(long, value_name = "PATH")]
    watch: Vec<PathBuf>,
    /// Sourcetype of the files given to --watch
    #[arg(long, value_name = "NAME", requires = "watch")]
    sourcetype: Option<String>,
    /// Measure and mirror once, and exit when the cluster has acknowledged all reports
    #[arg(long)]
    once: bool,
    #[command(flatten)]
    settings: AgentSettings,
}

const STATUS: [Field; 11] = [
    ("Slave", "/slave", Kind::Plain),
    ("Epoch", "/epoch", Kind::Plain),
    ("Next sequence", "/next_sequence", Kind::Plain),
    ("Files", "/files", Kind::Plain),
    ("Reports waiting", "/pending_reports", Kind::Plain),
    ("Bytes waiting", "/pending_bytes", Kind::Bytes),
    ("Bytes counted", "/counted_bytes", Kind::Bytes),
    // Reports are set aside if the cluster has refused them permanently.
    ("Bytes set aside", "/set_aside_bytes", Kind::Bytes),
    ("Reports retained for resending", "/kept_reports", Kind::Plain),
    ("Bytes retained for resending", "/kept_bytes", Kind::Bytes),
    ("Old content left out", "/left_out_bytes", Kind::Bytes),
];

/// Further lines of the table. They are not in [`STATUS`], which defines the columns of the CSV output.
const QUOTA_STATUS: [Field; 3] = [
    ("Quotas checked", "/quotas_checked", Kind::ExactTime),
    ("Problem with quotas", "/quotas_problem", Kind::Plain),
    ("Problem with the gate", "/gate_problem", Kind::Plain),
];

const POOLS: [Field; 5] = [
    ("POOL", "/name", Kind::Plain),
    ("STATE", "/state", Kind::Plain),
    ("USED", "/used_bytes", Kind::Bytes),
    ("QUOTA", "/quota_bytes", Kind::ExactBytes),
    ("RESETS", "/resets", Kind::Time),
];

const GATES: [Field; 4] = [
    ("GATE", "/name", Kind::Plain),
    ("STATE", "/state", Kind::Plain),
    ("POOL", "/pool", Kind::Plain),
    ("UNTIL", "/until", Kind::Time),
];

const COUNTERS: [Field; 5] = [
    ("COUNTER", "/metric", Kind::Plain),
    ("URL", "/url", Kind::Plain),
    ("SERIES", "/series", Kind::Plain),
    ("SCRAPED", "/scraped", Kind::ExactTime),
    ("PROBLEM", "/problem", Kind::Plain),
];

const MISSING_DATA: [Field; 5] = [
    ("Missing data", "/path", Kind::Plain),
    ("From", "/from", Kind::ExactTime),
    ("To", "/to", Kind::ExactTime),
    ("Problem", "/problem", Kind::Plain),
    ("Remedy", "/remedy", Kind::Plain),
];

const IGNORED_FILE: [Field; 3] =
    [("Not counted", "/path", Kind::Plain), ("Problem", "/problem", Kind::Plain), ("Remedy", "/remedy", Kind::Plain)];

const AGENTS: [Field; 7] = [
    ("HOST", pointer!(Agent.host), Kind::Plain),
    ("LAST SEEN", pointer!(Agent.last_seen), Kind::Time),
    ("SILENT", pointer!(Agent.silent), Kind::Plain),
    ("CLOSED", pointer!(Agent.closed_pools), Kind::Few),
    ("COUNTER PROBLEM", pointer!(Agent.counter_problem), Kind::Plain),
    ("GATE PROBLEM", pointer!(Agent.gate_problem), Kind::Plain),
    ("USER", pointer!(Agent.user), Kind::Plain),
];

/// Formats an agent's status, followed by a table for each of its lists that is not empty.
fn describe(status: &Value) -> String {
    let mut text = print::lines(status, &[&STATUS[..], &QUOTA_STATUS[..]].concat());
    for (list, columns) in [("pools", &POOLS[..]), ("gates", &GATES[..]), ("counters", &COUNTERS[..])] {
        if let Some(items) = status[list].as_array().filter(|items| !items.is_empty()) {
            text = format!("{text}\n{}", print::table(items, columns));
        }
    }

    // Missing data is printed as lines, because a narrow terminal would drop a table's last column, the remedy.
    for gap in status["missing_data"].as_array().into_iter().flatten() {
        text = format!("{text}\n{}", print::lines(gap, &MISSING_DATA));
    }
    for file in status["ignored_files"].as_array().into_iter().flatten() {
        text = format!("{text}\n{}", print::lines(file, &IGNORED_FILE));
    }
    if let Some(files) = status["binary_files"].as_array().filter(|files| !files.is_empty()) {
        text.push('\n');
        text.extend(files.iter().map(|file| print::lines(file, &[("Binary, not counted", "", Kind::Plain)])));
    }
    for watch in status["unmatched_watches"].as_array().into_iter().flatten() {
        text = format!("{text}\n{}", print::lines(watch, &[("No file matches", "", Kind::Plain)]));
    }
    text
}

impl AgentCommand {
    /// Returns true if the command runs an agent, which needs its own runtime and signal handlers.
    pub(super) const fn is_daemon(&self) -> bool {
        self.command.is_none()
    }

    /// Returns true if the command is about the agent on this machine, rather than about the cluster.
    pub(super) const fn is_local(&self) -> bool {
        !matches!(self.command, Some(AgentSubcommand::List { .. } | AgentSubcommand::Forget { .. }))
    }

    pub(super) fn run_daemon(self, context: &Context) -> Result<(), Failure> {
        self.run.run(context)
    }

    pub(super) async fn run(self, context: &Context) -> Result<(), Failure> {
        if context.out.is_table() {
            times::enable();
        }
        match self.command.expect("the daemon is started separately") {
            AgentSubcommand::Status { state_dir } => {
                let status = serde_json::to_value(quartermaster_agent::status(&state_dir)?);
                let status = status.map_err(|error| Failure::failed(error.to_string()))?;
                if context.out.is_table() {
                    context.out.text(&describe(&status))
                } else {
                    context.out.one(&status, &STATUS)
                }
            }
            AgentSubcommand::Check(check) => check.run(context).await,
            AgentSubcommand::List { search } => {
                let request = Request::agents().query("all", true);
                let agents = search.list(&context.client.connect()?, request).await?;
                let if_empty =
                    "no agents with counters or a gate found; for the others, see `slave list` and `source list`";
                context.out.if_empty(if_empty).list(&agents, &AGENTS)
            }
            AgentSubcommand::Forget { host } => {
                context.client.connect()?.forget_agents(&host).await?;
                context.out.say(&format!("removed the agents on {host}"));
                Ok(())
            }
        }
    }
}

impl Run {
    fn run(self, context: &Context) -> Result<(), Failure> {
        warnings::empty_file(self.config.as_deref());
        let file = self.config.as_deref().map(AgentSettings::read).transpose()?.unwrap_or_default();
        let options = context.client.with_defaults_from(&file);
        let watch =
            self.watch.iter().map(|path| watch_settings(path, self.sourcetype.as_ref())).collect::<Result<_, _>>()?;
        // Flags take precedence over the file. `decide` then fills in the defaults and validates the result.
        let mut config = AgentSettings { watch, ..self.settings }.over(file).decide()?;
        config.credential_files = options.credential_files();

        logging::start(&config.log, config.log_format).map_err(|error| Failure::usage(error.to_string()))?;
        // The operator may just have written the file. It is synced to disk, like the CA file below, so that the agent
        // can still start after a power failure.
        if let Some(path) = &self.config {
            quartermaster_system::durable::sync_foreign(path);
        }

        let shared_options = options.clone();
        // Credential files are reread after a failed login, so that they can be replaced while the agent runs.
        let connect = move || -> Result<Client, ClientError> {
            if let Some(path) = &options.ca {
                quartermaster_system::durable::sync_foreign(path);
            }
            options.connect().map_err(|failure| ClientError::Config(failure.into_line()))
        };
        let agent = Agent::open(config, connect)?;
        let mirrors = agent.mirrored_sources().map(|source| Mirror::open(source, &shared_options));
        let mirrors: Vec<Mirror> = mirrors.collect::<Result<_, Failure>>()?;

        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        let runtime = runtime.map_err(|error| Failure::failed(format!("cannot start the async runtime: {error}")))?;
        let result = runtime.block_on(async {
            let failed = |error: std::io::Error| Failure::failed(format!("cannot install a signal handler: {error}"));
            let mut terminate = signal(SignalKind::terminate()).map_err(failed)?;
            let mut interrupt = signal(SignalKind::interrupt()).map_err(failed)?;
            let stop = async {
                tokio::select! {
                    _ = terminate.recv() => {}
                    _ = interrupt.recv() => {}
                }
            };

            systemd::notify_ready();
            if self.once {
                tokio::select! {
                    done = Box::pin(once(&agent, mirrors)) => done,
                    () = stop => Err(Failure::interrupted()),
                }
            } else {
                mirror::start(mirrors)?;
                Ok(agent.run(stop).await?)
            }
        });
        runtime.block_on(shared_options.sign_out());
        result
    }
}

/// Runs the mirrors first, so that the usage finds its pools, and the readings carry the mirrors' problems.
async fn once<C: Fn() -> Result<Client, ClientError>>(
    agent: &Agent<C>,
    mut mirrors: Vec<Mirror>,
) -> Result<(), Failure> {
    agent.read_mirrored_sources().await;
    let mirrored = mirror::once(&mut mirrors).await;
    agent.once().await?;
    mirrored
}

/// Returns the settings for a `--watch` path, which may be relative to the current directory.
fn watch_settings(path: &Path, sourcetype: Option<&String>) -> Result<WatchSettings, Failure> {
    let path = std::path::absolute(path).map_err(|error| Failure::usage(format!("{}: {error}", path.display())))?;
    let text = path.to_str().ok_or_else(|| Failure::usage(format!("{}: path is not valid UTF-8", path.display())))?;
    Ok(WatchSettings { path: text.to_owned(), sourcetype: sourcetype.cloned(), ..WatchSettings::default() })
}
