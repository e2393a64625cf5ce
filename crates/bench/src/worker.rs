//! A worker that drives one connection of the load generator and collects its results.
//!
//! It sends one request at a time, to Quartermaster or to etcd, where a key takes the place of a slave. The `Native`
//! kinds of `Work` are etcd's gRPC calls. A slave's sequence number must increase for its report to be counted.

use std::borrow::Cow;
use std::fmt::Write as _;
use std::sync::Arc;
use std::time::{Duration, Instant};

use super::handover::{self, LockClient};
use super::message::{FILL, REPORT_BYTES};
use super::native::Caller;
use super::wire::{Connection, authority};
use super::{BenchError, Plan, Work, message, native};

/// How many characters of an unsuccessful response are kept.
const MAX_ERROR_CHARS: usize = 300;
/// Maximum number of attempts for a request of `Worker::fill` to which the node responds with 503.
const MAX_FILL_ATTEMPTS: u32 = 60;
/// Delay between these attempts, in milliseconds.
const FILL_PAUSE_MS: u64 = 250;
/// What a response contains for each accepted report.
const ACCEPTED: &[u8] = b"\"accepted\"";

/// Latencies in nanoseconds, to three significant digits.
#[derive(Debug)]
pub(super) struct Latencies(pub(super) hdrhistogram::Histogram<u64>);

impl Default for Latencies {
    fn default() -> Latencies {
        Latencies(hdrhistogram::Histogram::new(3).expect("up to five digits are possible"))
    }
}

/// The results of one connection.
#[derive(Debug, Default)]
pub(super) struct Tally {
    pub(super) latencies: Latencies,
    /// The number of unsuccessful responses.
    pub(super) odd: u64,
    pub(super) first_odd: Option<String>,
    pub(super) acknowledged: u64,
    pub(super) acknowledged_bytes: u64,
    /// The start and end of each request, in microseconds of the wall clock.
    pub(super) trace: Vec<(u128, u128)>,
}

impl Tally {
    pub(super) fn add(&mut self, other: Tally) {
        self.latencies.0 += &other.latencies.0;
        self.odd += other.odd;
        self.first_odd = self.first_odd.take().or(other.first_odd);
        self.acknowledged += other.acknowledged;
        self.acknowledged_bytes += other.acknowledged_bytes;
        self.trace.extend(other.trace);
    }

    fn record_response(&mut self, work: Work, writes: u64, status: u16, body: &[u8]) {
        let accepted = if work.reports() { count_accepted(body) } else { writes };
        if status != work.success() || accepted != writes {
            self.odd += 1;
            let text = String::from_utf8_lossy(body);
            self.first_odd
                .get_or_insert_with(|| format!("{status} {}", text.chars().take(MAX_ERROR_CHARS).collect::<String>()));
        }
        if status == work.success() {
            self.acknowledged += accepted;
            self.acknowledged_bytes += if work.reports() { accepted * REPORT_BYTES } else { 0 };
        }
    }
}

/// How many reports were accepted, according to a response.
fn count_accepted(body: &[u8]) -> u64 {
    memchr::memmem::find_iter(body, ACCEPTED).count() as u64
}

/// One client with its own share of the slaves.
///
/// The slaves are dealt out in turn: with 4 connections, worker 1 has the slaves 1, 5, 9 and so on. No two workers
/// report for the same slave, so each can count its sequences alone.
pub(super) struct Worker {
    plan: Arc<Plan>,
    number: u64,
    /// The worker's HTTP/1.1 connection. gRPC calls use `caller` instead.
    connection: Option<Connection>,
    caller: Option<Caller>,
    lock: Option<LockClient>,
    /// The beginning of every request, up to the variable end of the path.
    head: String,
    /// What follows the path, up to the body's length.
    tail: String,
    /// The next sequence of each slave of this worker.
    sequences: Vec<u64>,
    /// The state of a xorshift generator.
    random: u64,
    requests: u64,
    /// This buffer and the next two are reused, so that a request needs no allocation.
    body: String,
    head_buffer: String,
    request: Vec<u8>,
    tally: Tally,
}

impl Worker {
    pub(super) async fn connect(plan: Arc<Plan>, number: usize, caller: Option<Caller>) -> Result<Worker, BenchError> {
        let (method, path) = plan.work.target();
        let (_, host) = authority(&plan.url)?;
        let token = plan.token.as_ref().map_or_default(|token| format!("Authorization: Bearer {token}\r\n"));
        let tail = format!(" HTTP/1.1\r\nHost: {host}\r\n{token}Content-Type: application/json\r\nContent-Length: ");

        let number = number as u64;
        let slave_count = (plan.slaves - number).div_ceil(plan.connections as u64);
        let sequences = vec![0; usize::try_from(slave_count).map_err(|error| BenchError::new("slaves", error))?];
        let lock = match &caller {
            Some(caller) if plan.work == Work::NativeLock => Some(LockClient::new(caller, &plan, number).await?),
            _ => None,
        };

        let mut worker = Worker {
            number,
            connection: None,
            caller,
            lock,
            head: format!("{method} {path}"),
            tail,
            sequences,
            random: 0x9E37_79B9_7F4A_7C15 ^ (number + 1),
            requests: 0,
            body: String::new(),
            head_buffer: String::new(),
            request: Vec::new(),
            tally: Tally::default(),
            plan,
        };
        worker.connect_again().await.map(|()| worker)
    }

    /// Opens a new connection.
    pub(super) async fn connect_again(&mut self) -> Result<(), BenchError> {
        self.connection = if self.caller.is_some() { None } else { Some(Connection::open(&self.plan).await?) };
        Ok(())
    }

    /// Writes each slave, or key, of this worker once, with sequence 0. This always uses HTTP/1.1, even if the
    /// measurement will use gRPC.
    pub(super) async fn fill(&mut self) -> Result<(), BenchError> {
        let slave_count = self.sequences.len() as u64;
        let mut first = 0;
        let is_quartermaster = !matches!(self.plan.work, Work::Put | Work::Range) && self.caller.is_none();
        self.connection = Some(Connection::open(&self.plan).await?);
        let work = if is_quartermaster { Work::Batch } else { Work::Put };

        while first < slave_count {
            let count = if is_quartermaster { FILL.min(slave_count - first) } else { 1 };
            let slave = |index: u64| self.number + index * self.plan.connections as u64;
            self.body.clear();
            if is_quartermaster {
                let mut index = first;
                message::reports(&mut self.body, self.plan.work, self.plan.run, count, || {
                    index += 1;
                    (slave(index - 1), 0)
                });
            } else {
                message::put(&mut self.body, self.plan.run, slave(first), 0);
            }

            let (method, path) = work.target();
            self.request.clear();
            let head = format!("{method} {path}{}{}\r\n\r\n", self.tail, self.body.len());
            self.request.extend_from_slice(head.as_bytes());
            self.request.extend_from_slice(self.body.as_bytes());

            let (mut status, mut body) =
                exchange(self.connection.as_mut(), self.caller.as_ref(), &self.request).await?;
            // A node cannot accept a million new slaves at once, so wait and try again, as any client would.
            for _ in 1..MAX_FILL_ATTEMPTS {
                if status != 503 {
                    break;
                }
                tokio::time::sleep(Duration::from_millis(FILL_PAUSE_MS)).await;
                self.connection = Some(Connection::open(&self.plan).await?);
                (status, body) = exchange(self.connection.as_mut(), self.caller.as_ref(), &self.request).await?;
            }

            self.tally.record_response(work, count, status, &body);
            first += count;
        }
        self.sequences.fill(1);
        Ok(())
    }

    /// Sends requests until `end`, and measures those that complete between `start` and `end`.
    pub(super) async fn run(mut self, start: Instant, end: Instant) -> Result<Tally, BenchError> {
        let work = self.plan.work;
        loop {
            self.prepare();
            let started = Instant::now();
            let wall_start = self.wall_micros();
            if started >= end {
                return Ok(self.tally);
            }

            if work == Work::Connect {
                self.connect_again().await?;
            } else if work == Work::NativeConnect {
                self.caller = Some(Caller::connect(&self.plan).await?);
            }

            let (mut status, mut body) =
                exchange(self.connection.as_mut(), self.caller.as_ref(), &self.request).await?;
            // A seat or a lock is returned at once, and both steps are measured as one request.
            if work.takes_seat() && status == 201 {
                return_seat_request(&mut self.request, &self.plan, &body)?;
                (status, body) = exchange(self.connection.as_mut(), self.caller.as_ref(), &self.request).await?;
            }
            if let Some(lock) = &self.lock
                && status == 200
            {
                let (unlock_status, error) = lock.unlock().await?;
                status = unlock_status;
                body = Cow::Owned(error);
            }

            // A request counts if it ends within the measurement, even if it began earlier. Otherwise, all clients that
            // were already waiting in a long queue at the start would be left out.
            let ended = Instant::now();
            if (start..=end).contains(&ended) {
                self.tally.latencies.0 += u64::try_from((ended - started).as_nanos()).unwrap_or(u64::MAX);
            }
            self.tally.record_response(work, work.writes(), status, &body);
            if let (Some(begin), Some(end)) = (wall_start, self.wall_micros()) {
                self.tally.trace.push((begin, end));
            }
        }
    }

    /// Returns the wall clock in microseconds, or `None` if no trace is written.
    #[expect(clippy::disallowed_methods, reason = "compared with the kernel's own wall clock, of this machine and run")]
    fn wall_micros(&self) -> Option<u128> {
        self.plan.trace.as_ref()?;
        std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).ok().map(|since| since.as_micros())
    }

    /// A random slave of this worker, and its next sequence.
    fn pick_random_slave(&mut self) -> (u64, u64) {
        self.random ^= self.random << 13;
        self.random ^= self.random >> 7;
        self.random ^= self.random << 17;
        self.pick_slave(self.random)
    }

    /// Returns this worker's slave at index `number`, wrapping around, and uses up its next sequence.
    fn pick_slave(&mut self, number: u64) -> (u64, u64) {
        let index = usize::try_from(number % self.sequences.len() as u64).unwrap_or_default();
        let sequence = self.sequences[index];
        self.sequences[index] += 1;
        (self.number + index as u64 * self.plan.connections as u64, sequence)
    }

    /// Writes the next request to `self.request`.
    fn prepare(&mut self) {
        let run = self.plan.run;
        let work = self.plan.work;
        self.requests += 1;
        self.request.clear();

        // The buffers are moved out, so that `self.pick_random_slave()` can be called while they are written.
        let mut body = std::mem::take(&mut self.body);
        body.clear();
        let mut head = std::mem::take(&mut self.head_buffer);
        head.clear();
        head.push_str(&self.head);

        match work {
            Work::Report | Work::Connect => {
                let (slave, sequence) = self.pick_random_slave();
                message::report(&mut body, run, slave, sequence);
            }
            Work::Batch | Work::SiteBatch => {
                message::reports(&mut body, work, run, work.writes(), || self.pick_random_slave())
            }
            Work::Edit => {
                write!(head, "{}", self.number).expect("writing to a string cannot fail");
                message::edit(&mut body, self.requests);
            }
            Work::Seat => body.push_str(message::CHECKOUT),
            Work::Handover => body.push_str(handover::CHECKOUT),
            Work::Read => message::write_guid(&mut head, run, self.pick_random_slave().0),
            Work::Put => {
                let (slave, sequence) = self.pick_random_slave();
                message::put(&mut body, run, slave, sequence);
            }
            Work::Range => message::range(&mut body, run, self.pick_random_slave().0),
            Work::NativeLock => {
                self.request = self.lock.as_ref().expect("created when connecting").lock_request();
                return;
            }
            Work::NativePut | Work::NativeRange | Work::NativeTxn | Work::NativeConnect => {
                let mut request = std::mem::take(&mut self.request);
                // A transaction must not name a key twice, so it takes consecutive keys instead of random ones.
                let mut number = self.requests * work.writes();
                native::message(&mut request, work, run, || {
                    number += 1;
                    if work == Work::NativeTxn { self.pick_slave(number) } else { self.pick_random_slave() }
                });
                self.request = request;
                self.body = body;
                self.head_buffer = head;
                return;
            }
        }

        write!(head, "{}{}\r\n\r\n", self.tail, body.len()).expect("writing to a string cannot fail");
        self.request.extend_from_slice(head.as_bytes());
        self.request.extend_from_slice(body.as_bytes());
        self.body = body;
        self.head_buffer = head;
    }
}

/// The part of the response to a checkout that is needed to return the seat.
#[derive(serde::Deserialize)]
struct Login {
    seat: u64,
    token: String,
}

/// Writes the request that ends the session just begun, with that session's token.
fn return_seat_request(request: &mut Vec<u8>, plan: &Plan, response: &[u8]) -> Result<(), BenchError> {
    let broken = |error: serde_json::Error| BenchError::new("invalid seat response", error);
    let Login { seat, token } = serde_json::from_slice(response).map_err(broken)?;
    let path = Work::Seat.target().1;
    let (_, host) = authority(&plan.url)?;
    let head = format!("DELETE {path}/{seat} HTTP/1.1\r\nHost: {host}\r\nAuthorization: Bearer {token}\r\n\r\n");
    request.clear();
    request.extend_from_slice(head.as_bytes());
    Ok(())
}

async fn exchange<'a>(
    connection: Option<&'a mut Connection>,
    caller: Option<&Caller>,
    request: &[u8],
) -> Result<(u16, Cow<'a, [u8]>), BenchError> {
    if let Some(connection) = connection {
        let response = connection.exchange(request).await;
        let (status, body) = response.map_err(|error| BenchError::new("a connection broke", error))?;
        return Ok((status, Cow::Borrowed(body)));
    }
    let (status, body) = caller.expect("a worker without a connection has a caller").call(request).await?;
    Ok((status, Cow::Owned(body)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_accepted_reports_count_as_acknowledged() {
        let mut tally = Tally::default();
        tally.record_response(Work::Batch, 2, 200, br#"{"results":[{"status":"accepted"},{"status":"accepted"}]}"#);
        assert_eq!((tally.acknowledged, tally.odd), (2, 0));
        tally.record_response(Work::Batch, 2, 200, br#"{"results":[{"status":"accepted"},{"status":"duplicate"}]}"#);
        tally.record_response(Work::Report, 1, 503, br#"{"error":"accepted"}"#);
        assert_eq!((tally.acknowledged, tally.acknowledged_bytes, tally.odd), (3, 3 * REPORT_BYTES, 2));
        assert!(tally.first_odd.is_some_and(|odd| odd.starts_with("200 ")));
    }
}
