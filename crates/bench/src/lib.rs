//! The load generator: keeps a number of connections busy for a given duration, and measures throughput, latency and
//! CPU time.
//!
//! It sends the same load to Quartermaster and to etcd with the same loop, sockets and clock, so that its own overhead
//! is equal for both. Each keep-alive connection carries one prebuilt request at a time; gRPC calls may share a
//! connection. Every response is awaited and nothing is retried, so the number of acknowledged writes is exact.
//!
//! This is a crate of its own because the command line is optimized for size, which would distort the measurements.

mod handover;
mod message;
mod native;
mod wire;
mod worker;

use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::future::LocalBoxFuture;
pub use message::Work;
use serde::Serialize;
use tokio::task::JoinSet;
use worker::{Tally, Worker};

/// Timeout for establishing a connection; all connections are made before the measurement starts.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// The parameters of a run.
#[derive(Debug, Clone)]
pub struct Plan {
    /// The node to send requests to, such as `http://127.0.0.1:8089`.
    pub url: String,
    /// Trusted CA certificates in PEM.
    pub ca_pem: Option<Vec<u8>>,
    /// A bearer token.
    pub token: Option<String>,
    /// The kind of request.
    pub work: Work,
    /// Number of connections, each with one request at a time.
    pub connections: usize,
    /// Number of concurrent gRPC calls that share a connection.
    pub multiplex: usize,
    /// How long to send requests before the measurement starts.
    pub warm_up: Duration,
    /// Duration of the measurement.
    pub measured: Duration,
    /// Number of slaves, or keys, that the requests are spread over.
    pub slaves: u64,
    /// A number that distinguishes this run's slaves from those of other runs.
    pub run: u32,
    /// Whether to write each slave, or key, once before the measurement starts.
    pub fill: bool,
    /// Processes whose CPU time is measured.
    pub watch: Vec<u32>,
    /// File for the start and end of each request, in microseconds of the wall clock, for comparison with kernel
    /// traces.
    pub trace: Option<PathBuf>,
}

/// Why a run failed.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct BenchError(pub String);

impl BenchError {
    fn new(action: &str, error: impl std::fmt::Display) -> BenchError {
        BenchError(format!("{action}: {error}"))
    }
}

/// The result of a run.
#[derive(Debug, Serialize)]
pub struct Outcome {
    /// The kind of request.
    pub work: Work,
    /// Number of connections.
    pub connections: usize,
    /// Duration of the measurement.
    pub seconds: f64,
    /// Requests that completed within the measurement.
    pub requests: u64,
    /// Measured requests per second.
    pub per_second: f64,
    /// Latencies of the measured requests.
    pub latency_us: Latency,
    /// Number of unsuccessful responses; `first_odd` has the text of the first one.
    pub odd: u64,
    /// The first unsuccessful response.
    pub first_odd: Option<String>,
    /// Reports, or writes, that were acknowledged in the whole run, including those outside of the measurement.
    pub acknowledged: u64,
    /// Bytes in these reports.
    pub acknowledged_bytes: u64,
    /// CPU time per measured request of each watched process, in microseconds, in the order of [`Plan::watch`].
    pub cpu_us: Vec<f64>,
    /// CPU time per measured request of the generator itself, in microseconds.
    pub own_cpu_us: f64,
}

/// Latencies in microseconds.
#[derive(Debug, Serialize)]
pub struct Latency {
    /// The median.
    pub p50: f64,
    /// The 90th percentile.
    pub p90: f64,
    /// The 99th percentile.
    pub p99: f64,
    /// The 99.9th percentile.
    pub p999: f64,
    /// The maximum.
    pub max: f64,
}

/// Runs a plan. The future is boxed, so that it is compiled with this crate and not with the caller.
///
/// # Errors
/// If a connection cannot be established, or breaks.
#[inline(never)]
pub fn run(plan: Plan) -> LocalBoxFuture<'static, Result<Outcome, BenchError>> {
    Box::pin(measure(plan))
}

async fn measure(plan: Plan) -> Result<Outcome, BenchError> {
    if plan.connections == 0 || plan.slaves < plan.connections as u64 {
        return Err(BenchError("at least one connection and one slave per connection are required".to_owned()));
    }
    if plan.work == Work::NativeTxn && plan.slaves / message::BATCH < plan.connections as u64 {
        return Err(BenchError(format!("a transaction requires {} slaves per connection", message::BATCH)));
    }
    quartermaster_system::open_files::raise_limit();

    let plan = Arc::new(plan);
    let mut workers = connect(&plan).await?;
    if plan.fill {
        workers = on_all_workers(workers, |mut worker| async move { worker.fill().await.map(|()| worker) }).await?;
        // Reconnect, because writing a million slaves takes longer than a node's idle timeout.
        workers =
            on_all_workers(workers, |mut worker| async move { worker.connect_again().await.map(|()| worker) }).await?;
    }

    let start = Instant::now() + plan.warm_up;
    let end = start + plan.measured;

    // CPU time is read on a timer, because the workers finish much later if a long queue has to drain.
    let cpu_at = async |time: Instant| {
        tokio::time::sleep_until(time.into()).await;
        Ok((cpu_of(&plan.watch), own_cpu()))
    };
    let (tallies, (before, own_before), (after, own_after)) =
        tokio::try_join!(on_all_workers(workers, move |worker| worker.run(start, end)), cpu_at(start), cpu_at(end))?;

    let cpu: Vec<u64> = before.iter().zip(after).map(|(before, after)| after.saturating_sub(*before)).collect();
    outcome(&plan, tallies, &cpu, own_after.saturating_sub(own_before))
}

async fn connect(plan: &Arc<Plan>) -> Result<Vec<Worker>, BenchError> {
    let mut workers = Vec::with_capacity(plan.connections);
    let mut grpc_connection = None;
    for number in 0..plan.connections {
        let worker = async {
            if plan.work.is_grpc() && number.is_multiple_of(plan.multiplex) {
                grpc_connection = Some(native::Caller::connect(plan).await?);
            }
            Worker::connect(Arc::clone(plan), number, grpc_connection.clone()).await
        };
        let worker = tokio::time::timeout(CONNECT_TIMEOUT, worker).await;
        workers.push(worker.map_err(|error| BenchError::new("connecting", error))??);
    }
    Ok(workers)
}

/// Runs a function on all workers concurrently; the results are in no particular order.
async fn on_all_workers<T: Send + 'static, F: Future<Output = Result<T, BenchError>> + Send + 'static>(
    workers: Vec<Worker>,
    task: impl Fn(Worker) -> F,
) -> Result<Vec<T>, BenchError> {
    let mut tasks: JoinSet<Result<T, BenchError>> = workers.into_iter().map(task).collect();
    let mut results = Vec::new();
    while let Some(joined) = tasks.join_next().await {
        results.push(joined.map_err(|error| BenchError::new("a worker", error))??);
    }
    Ok(results)
}

#[expect(clippy::cast_precision_loss, reason = "rates and means of far fewer than 2^53 requests")]
fn outcome(plan: &Plan, tallies: Vec<Tally>, cpu_ns: &[u64], own_ns: u64) -> Result<Outcome, BenchError> {
    let mut sum = Tally::default();
    for tally in tallies {
        sum.add(tally);
    }

    if let Some(path) = &plan.trace {
        let lines: String = sum.trace.iter().map(|(begin, end)| format!("{begin} {end}\n")).collect();
        std::fs::write(path, lines).map_err(|error| BenchError::new(&path.display().to_string(), error))?;
    }

    let requests = sum.latencies.0.len();
    let us_per_request = |ns: u64| ns as f64 / 1e3 / requests.max(1) as f64;
    let quantile_us = |share: f64| sum.latencies.0.value_at_quantile(share) as f64 / 1e3;
    let latency_us = Latency {
        p50: quantile_us(0.5),
        p90: quantile_us(0.9),
        p99: quantile_us(0.99),
        p999: quantile_us(0.999),
        max: quantile_us(1.0),
    };
    let seconds = plan.measured.as_secs_f64();
    Ok(Outcome {
        work: plan.work,
        connections: plan.connections,
        seconds,
        requests,
        per_second: requests as f64 / seconds,
        latency_us,
        odd: sum.odd,
        first_odd: sum.first_odd,
        acknowledged: sum.acknowledged,
        acknowledged_bytes: sum.acknowledged_bytes,
        cpu_us: cpu_ns.iter().map(|ns| us_per_request(*ns)).collect(),
        own_cpu_us: us_per_request(own_ns),
    })
}

/// The CPU time of each process, all threads together, in nanoseconds; 0 for a process that does not exist.
#[must_use]
pub fn cpu_of(processes: &[u32]) -> Vec<u64> {
    processes.iter().map(|pid| cpu_of_threads(&format!("/proc/{pid}/task"))).collect()
}

/// The CPU time of this process, in nanoseconds.
#[must_use]
pub fn own_cpu() -> u64 {
    cpu_of_threads("/proc/self/task")
}

fn cpu_of_threads(tasks: &str) -> u64 {
    let Ok(threads) = std::fs::read_dir(tasks) else { return 0 };
    threads
        .flatten()
        .filter_map(|thread| std::fs::read_to_string(thread.path().join("schedstat")).ok())
        .filter_map(|line| line.split_whitespace().next()?.parse::<u64>().ok())
        .sum()
}
