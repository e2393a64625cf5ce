//! The threads on which a node handles requests.
//!
//! *Request threads* serve the connections and run the quick requests, such as reports and heartbeats. A node with few
//! cores has none, and uses the replica's thread instead. Slow requests always have threads of their own.

use std::io;
use std::time::Duration;

use quartermaster_api::offload::Offload;
use quartermaster_replica::Readers;
use rustix::process::{getpriority_process, setpriority_process};
use tokio::runtime::{Builder, Handle, Runtime};

/// Up to this number of cores, the replica's own thread also serves the connections: passing requests between threads
/// would cost more in context switches than another thread gains. On two cores, two threads that handle requests, or
/// that steal work from each other, took 10% to 28% more CPU per request and had a lower throughput.
const FEW_CORES: usize = 2;
/// Maximum default number of request threads.
const MAX_REQUEST_THREADS: usize = 8;
/// The increase in the nice value of the threads for slow requests, if there are request threads. They can then occupy
/// all cores, and at the same priority, each change of threads in a report would wait for the end of a time slice. On a
/// core that they share with another thread, they still get a quarter of the time.
const SLOW_NICE: i32 = 5;

/// A node's runtimes, apart from the replica's.
pub struct Threads {
    /// The number of request threads.
    count: usize,
    requests: Option<Runtime>,
    slow_requests: Runtime,
}

impl Threads {
    /// Starts the threads for the setting `request_threads`.
    ///
    /// # Errors
    /// Fails if a runtime cannot be created.
    pub fn start(request_threads: Option<usize>) -> io::Result<Threads> {
        let count = request_threads.unwrap_or_else(default_count);
        let mut slow_requests = builder("slow-requests", count.max(1));
        if count == 0 {
            return Ok(Threads { count, requests: None, slow_requests: slow_requests.build()? });
        }

        // Only Linux sets the priority per thread. Elsewhere this would slow down the whole process.
        if cfg!(target_os = "linux")
            && let Ok(nice) = getpriority_process(None)
        {
            slow_requests.on_thread_start(move || {
                if let Err(error) = setpriority_process(None, nice + SLOW_NICE) {
                    tracing::debug!(%error, "cannot lower the priority of slow requests");
                }
            });
        }
        Ok(Threads {
            count,
            requests: Some(builder("requests", count).build()?),
            slow_requests: slow_requests.build()?,
        })
    }

    /// Returns the number of request threads.
    #[must_use]
    pub fn count(&self) -> usize {
        self.count
    }

    /// Returns which threads read the replica's state.
    #[must_use]
    pub fn readers(&self) -> Readers {
        if self.requests.is_some() { Readers::OtherThreads } else { Readers::SameThread }
    }

    /// Returns the runtime that serves the API's connections.
    #[must_use]
    pub fn api_runtime<'a>(&'a self, replica: &'a Handle) -> &'a Handle {
        self.requests.as_ref().map_or(replica, Runtime::handle)
    }

    /// Returns the runtime that serves the metrics port. It is never the replica's, so that probes and scrapes get a
    /// response while that thread is busy.
    #[must_use]
    pub fn metrics_runtime(&self) -> &Handle {
        self.requests.as_ref().unwrap_or(&self.slow_requests).handle()
    }

    /// Returns the runtime for slow requests.
    #[must_use]
    pub fn slow_runtime(&self) -> &Runtime {
        &self.slow_requests
    }

    /// Returns the handle with which the API moves requests to that runtime.
    #[must_use]
    pub fn offload(&self) -> Offload {
        Offload::new(self.slow_requests.handle().clone(), self.count.max(1))
    }

    /// Stops the threads, and waits up to `timeout` for their blocking work.
    pub fn stop(self, timeout: Duration) {
        let started = std::time::Instant::now();
        // Connections end first, because they wait for the tasks of their slow requests.
        if let Some(requests) = self.requests {
            requests.shutdown_timeout(timeout);
        }
        self.slow_requests.shutdown_timeout(timeout.saturating_sub(started.elapsed()));
    }
}

fn builder(name: &str, threads: usize) -> Builder {
    let mut builder = Builder::new_multi_thread();
    builder.worker_threads(threads).thread_name(name).enable_all();
    builder
}

/// Returns the default number of request threads, which leaves one core to the replica.
fn default_count() -> usize {
    match std::thread::available_parallelism().map_or(1, usize::from) {
        ..=FEW_CORES => 0,
        cores => (cores - 1).min(MAX_REQUEST_THREADS),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn nice_on(runtime: &Runtime) -> i32 {
        runtime.block_on(runtime.spawn(async { getpriority_process(None).unwrap() })).unwrap()
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn slow_requests_have_a_lower_priority_only_beside_request_threads() {
        let own = getpriority_process(None).unwrap();
        let threads = Threads::start(Some(3)).unwrap();
        assert_eq!(nice_on(threads.requests.as_ref().unwrap()), own);
        assert_eq!(nice_on(threads.slow_runtime()), (own + SLOW_NICE).min(19));

        assert_eq!(nice_on(Threads::start(Some(0)).unwrap().slow_runtime()), own);
    }
}
