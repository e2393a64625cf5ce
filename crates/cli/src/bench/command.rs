//! `bench`: measures one node of this system or of etcd under load. scripts/bench compares the two with it.

use std::num::NonZeroUsize;
use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use quartermaster_types::duration;

use crate::bench::{self, Outcome, Plan, Work};
use crate::{Context, Failure};

const EXAMPLES: &str = "\
Examples:
  quartermaster bench report --url http://127.0.0.1:8089 --token-file token --connections 64
  quartermaster bench native-put --url http://127.0.0.1:2379 --connections 64 --multiplex 8 -o json

It writes real reports of slaves that it makes up: never point it at a cluster whose numbers matter. scripts/bench
starts clusters of its own and compares them.";

#[derive(Debug, Args)]
#[command(before_help = EXAMPLES)]
pub(crate) struct Bench {
    /// The request to repeat
    work: Work,
    /// The node to measure
    #[arg(long, value_name = "URL")]
    url: String,
    /// Number of connections, each with one request at a time
    #[arg(long, value_name = "N", default_value_t = 64)]
    connections: usize,
    /// For etcd's own protocol: so many of these requests share one connection
    #[arg(long, value_name = "N", default_value = "1")]
    multiplex: NonZeroUsize,
    /// How long to run before the measurement starts
    #[arg(long, value_name = "TIME", value_parser = duration::parse, default_value = "500ms")]
    warm_up: Duration,
    /// How long to measure
    #[arg(long, value_name = "TIME", value_parser = duration::parse, default_value = "3s")]
    measure: Duration,
    /// Slaves, or keys, that the requests are spread over
    #[arg(long, value_name = "N", default_value_t = 1_000)]
    slaves: u64,
    /// A number that distinguishes the slaves of this run from those of others
    #[arg(long, value_name = "N", default_value_t = 1)]
    run: u32,
    /// Write each slave, or key, once before anything is measured
    #[arg(long)]
    fill: bool,
    /// A process whose CPU time is measured; may be given several times
    #[arg(long, value_name = "PID")]
    watch: Vec<u32>,
    /// File for the start and end of each request, in microseconds of the wall clock
    #[arg(long, value_name = "FILE")]
    trace: Option<PathBuf>,
}

impl Bench {
    pub(crate) async fn run(self, context: &Context) -> Result<(), Failure> {
        let plan = Plan {
            url: self.url,
            ca_pem: context.client.ca_pem()?,
            token: context.client.bearer()?,
            work: self.work,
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
        let outcome = bench::run(plan).await.map_err(|error| Failure::failed(error.to_string()))?;
        let value = serde_json::to_value(&outcome).map_err(|error| Failure::failed(error.to_string()))?;
        context.out.stream(&value, || summary(&outcome))?;
        match &outcome.first_odd {
            None => Ok(()),
            Some(odd) => Err(Failure::failed(format!("{} requests failed, the first: {odd}", outcome.odd))),
        }
    }
}

fn summary(outcome: &Outcome) -> String {
    let latency = &outcome.latency_us;
    let cpu: String = outcome.cpu_us.iter().map(|cpu| format!("{cpu:.1} ")).collect();
    format!(
        "{:.0} requests a second on {} connections; p50 {:.0} µs, p99 {:.0} µs, longest {:.0} µs\n\
         CPU µs for each request: {cpu}(generator {:.1})\n{} acknowledged\n",
        outcome.per_second,
        outcome.connections,
        latency.p50,
        latency.p99,
        latency.max,
        outcome.own_cpu_us,
        outcome.acknowledged
    )
}
