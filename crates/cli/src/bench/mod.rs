//! `bench`: benchmarks a Quartermaster or etcd node. scripts/bench uses it to compare the two.

mod fleet;

use std::num::NonZeroUsize;
use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Subcommand};
use quartermaster_bench::{Outcome, Plan, Work};

use self::fleet::Fleet;
use crate::{Context, Failure, warnings};

const EXAMPLES: &str = "\
Examples:
  quartermaster bench report --url http://127.0.0.1:8089 --token-file token --connections 64
  quartermaster bench native-put --url http://127.0.0.1:2379 --multiplex 8 -o json

This command records real usage for made-up slaves. Never run it against a production cluster.";

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES, subcommand_negates_reqs = true)]
pub(crate) struct Bench {
    #[command(subcommand)]
    scenario: Option<Scenario>,
    /// Kind of request to send
    #[arg(required = true)]
    work: Option<Work>,
    /// Node to benchmark
    #[arg(long, value_name = "URL", required = true)]
    url: Option<String>,
    /// Number of connections, each with one request at a time
    #[arg(long, value_name = "N", default_value_t = 64)]
    connections: usize,
    /// Number of concurrent gRPC requests that share a connection (etcd only)
    #[arg(long, value_name = "N", default_value = "1")]
    multiplex: NonZeroUsize,
    /// Warm-up time before the measurement starts
    #[arg(long, value_name = "TIME", value_parser = warnings::parse_duration, default_value = "500ms")]
    warm_up: Duration,
    /// Duration of the measurement
    #[arg(long, value_name = "TIME", value_parser = warnings::parse_duration, default_value = "3s")]
    measure: Duration,
    /// Number of slaves or keys to spread the requests over
    #[arg(long, value_name = "N", default_value_t = 1_000)]
    slaves: u64,
    /// Run number, which distinguishes this run's slaves from those of other runs
    #[arg(long, value_name = "N", default_value_t = 1)]
    run: u32,
    /// Write each slave or key once before the measurement starts
    #[arg(long)]
    fill: bool,
    /// Measure the CPU time of this process (repeatable)
    #[arg(long, value_name = "PID")]
    watch: Vec<u32>,
    /// Write each request's start and end to this file, in wall-clock microseconds
    #[arg(long, value_name = "FILE")]
    trace: Option<PathBuf>,
}

#[derive(Debug, Subcommand)]
enum Scenario {
    /// Simulate the jobs and agents of a site, each with its own connections
    Fleet(Fleet),
}

impl Bench {
    pub(crate) async fn run(self, context: &Context) -> Result<(), Failure> {
        let (work, url) = match (self.scenario, self.work, self.url) {
            (Some(Scenario::Fleet(fleet)), None, None) => return fleet.run(context).await,
            (None, Some(work), Some(url)) => (work, url),
            _ => return Err(Failure::usage("specify either `fleet`, or a kind of request and --url")),
        };

        let plan = Plan {
            url,
            ca_pem: context.client.ca_pem()?,
            token: context.client.bearer()?,
            work,
            connections: self.connections,
            multiplex: self.multiplex.get(),
            warm_up: self.warm_up,
            measured: self.measure,
            slaves: self.slaves.max(self.connections as u64),
            run: self.run,
            fill: self.fill,
            watch: self.watch,
            trace: self.trace,
        };

        let outcome = quartermaster_bench::run(plan).await.map_err(|error| Failure::failed(error.to_string()))?;
        let value = serde_json::to_value(&outcome).map_err(|error| Failure::failed(error.to_string()))?;
        context.out.stream(&value, || summary(&outcome))?;
        match &outcome.first_odd {
            None => Ok(()),
            Some(odd) => Err(Failure::failed(format!("{} requests failed; first error: {odd}", outcome.odd))),
        }
    }
}

fn summary(outcome: &Outcome) -> String {
    let latency = &outcome.latency_us;
    let cpu: String = outcome.cpu_us.iter().map(|cpu| format!("{cpu:.1} ")).collect();
    format!(
        "{:.0} requests per second on {} connections; p50 {:.0} µs, p99 {:.0} µs, longest {:.0} µs\n\
         CPU µs per request: {cpu}(generator {:.1})\n{} acknowledged\n",
        outcome.per_second,
        outcome.connections,
        latency.p50,
        latency.p99,
        latency.max,
        outcome.own_cpu_us,
        outcome.acknowledged
    )
}
