//! Floating seats that renew themselves in the background.
//!
//! `Client::take_seat` checks out a seat, and spawns a task that sends its heartbeats. The caller works until it is
//! done or the seat is *lost*. A vendor's program can also demand a [proof](crate::proof) with each renewal.

mod checkout;
mod keep;
mod lease;
pub mod supervised;
mod term;

use std::fmt;
use std::time::{Duration, Instant};

use checkout::Options;
use lease::Lease;
use term::Term;
use tokio::sync::{oneshot, watch};
use tokio::task::JoinHandle;

use super::{Client, ClientError, Program, ProofError, Verified, types};

/// The progress message of a client that has to join the queue again.
pub const PLACE_EXPIRED: &str = "warning: the place in the queue has expired; joining the queue again";

/// A request for a seat: its type, its workers, and how long to wait for it.
#[derive(Debug, Clone, Default)]
#[non_exhaustive]
pub struct SeatRequest {
    /// The seat type. `None` selects the first type that has a free seat.
    pub product: Option<String>,
    /// The number of workers. `None` means one, or the type's fixed number.
    pub workers: Option<u64>,
    /// True to reject a seat that has fewer workers than requested.
    pub all_workers: bool,
    /// Maximum time to wait in the queue, for room within a limit, or for an unavailable or overloaded cluster.
    pub wait: Option<Duration>,
    /// A name for this client, such as a host or a job. If it is empty, [`Client::take_seat`] names the scheduler's job.
    pub client: String,
    /// How long to keep working after a lease could not be renewed. If only this client is disconnected, another one may
    /// hold the seat meanwhile. If `program` is set, the grace period of its licenses applies instead.
    pub grace: Duration,
    /// How long before [`Loss::stop_by`] to report that the seat cannot be renewed. It is capped at a tenth of the
    /// lease.
    pub notice: Duration,
    /// If set, the seat must be granted by the licenses of this program's vendor. A proof of that is verified at each
    /// renewal, and a random id is appended to `client`.
    pub program: Option<Program>,
}

impl SeatRequest {
    /// Creates a request for a seat of this type, without waiting.
    pub fn new(product: impl Into<String>) -> SeatRequest {
        SeatRequest { product: Some(product.into()), ..SeatRequest::default() }
    }

    /// Creates a request for a seat of this type that is granted by the licenses of `program`'s vendor.
    ///
    /// ```no_run
    /// # use quartermaster_client::{Client, Program, SeatRequest};
    /// # async fn solve(_with_gpu: bool) {}
    /// # async fn example(client: Client, issuer_key: &str) -> Result<(), Box<dyn std::error::Error>> {
    /// let program = Program::new(issuer_key, "2027-03-01")?;
    /// let mut seat = client.take_seat(SeatRequest::licensed("solver", program)).await?;
    /// tokio::select! {
    ///     () = solve(seat.has_feature("gpu")) => {}
    ///     loss = seat.lost() => eprintln!("{loss}"),
    /// }
    /// seat.release().await?;
    /// # Ok(()) }
    /// ```
    pub fn licensed(product: impl Into<String>, program: Program) -> SeatRequest {
        SeatRequest { program: Some(program), ..SeatRequest::new(product) }
    }
}

/// An error from taking a seat. The client holds no seat or queue entry afterwards, unless no node was reachable.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum SeatError {
    /// No seat became free in time.
    TimedOut {
        /// The number of clients that were still ahead in the queue.
        ahead: u64,
    },
    /// The caller cancelled the request. Within the first five minutes, the cluster does not count that as a denial.
    Cancelled,
    /// The request was refused, or no node served it.
    Client(ClientError),
    /// A seat was free, but the licenses of the program's vendor do not cover it.
    Unlicensed(ProofError),
}

impl SeatError {
    /// Returns true if the same request may succeed later, because the seats are in use or the cluster is unavailable.
    #[must_use]
    pub fn is_temporary(&self) -> bool {
        use types::Refusal::{NoSeatLeft, NoWorkersLeft, ReadingStale};
        let SeatError::Client(error) = self else {
            return matches!(self, SeatError::TimedOut { .. } | SeatError::Unlicensed(ProofError::Overused { .. }));
        };

        // `ReadingStale` means that the seats come from another license server, which has not been polled recently.
        let is_full = matches!(error.refusal(), Some(NoSeatLeft { .. } | NoWorkersLeft { .. } | ReadingStale { .. }));
        let is_untrusted = matches!(error, ClientError::NoNode { tried }
            if !tried.is_empty() && tried.iter().all(|attempt| attempt.kind().is_certificate_error()));
        let is_unavailable =
            matches!(error, ClientError::NoNode { .. } | ClientError::NotServed { .. } | ClientError::Unknown { .. });
        is_full || checkout::is_limit(error) || (is_unavailable && !is_untrusted)
    }
}

impl From<ClientError> for SeatError {
    fn from(error: ClientError) -> SeatError {
        SeatError::Client(error)
    }
}

impl fmt::Display for SeatError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            SeatError::TimedOut { ahead } => write!(f, "timed out waiting for a seat, with {ahead} ahead in the queue"),
            SeatError::Cancelled => f.write_str("cancelled"),
            SeatError::Client(error) => error.fmt(f),
            SeatError::Unlicensed(error) => error.fmt(f),
        }
    }
}

impl std::error::Error for SeatError {}

/// The reason why a seat was lost.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum LossReason {
    /// No node renewed it in time.
    NotRenewed,
    /// An operator released it, or its user is no longer allowed to hold it.
    Released,
    /// The lease expired, and no other seat was free.
    Expired,
    /// The last valid proof expired. The error says why there is no newer one.
    Unlicensed(ProofError),
    /// The lease expired, and the request for another seat failed for a reason other than a lack of seats.
    NotReplaced(ClientError),
}

/// The loss of a seat. The work that uses the seat must stop.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Loss {
    /// The cause of the loss.
    pub reason: LossReason,
    /// The deadline for stopping, shortly before the last lease and its grace period end. It may be in the past.
    pub stop_by: Instant,
}

impl fmt::Display for Loss {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.reason.fmt(f)
    }
}

impl fmt::Display for LossReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            LossReason::NotRenewed => "the seat is lost: no node renewed it in time",
            LossReason::Released => "the seat is lost: it was released, or its user is no longer allowed to hold it",
            LossReason::Expired => "the seat is lost: its lease expired, and no other seat is free",
            LossReason::NotReplaced(error) => {
                return write!(f, "the seat is lost: its lease expired, and it cannot be replaced: {error}");
            }
            LossReason::Unlicensed(error) => return write!(f, "the seat is lost: {error}"),
        })
    }
}

impl std::error::Error for Loss {}

/// The way in which the job of a seat has ended.
///
/// This mainly matters if the seats come from another license server, which can refuse a job that the cluster has
/// admitted. After such a refusal, the cluster withholds the seats that seemed free until that server has been polled
/// again. The details depend on the *rules version*, the version of the cluster's logic, which an upgrade raises.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum JobEnd {
    /// The job has succeeded. Since rules version 10, the cluster ignores this and relies on what the other server
    /// reports.
    Succeeded,
    /// The license server had no seat. The next request with the same user and client name gets this job's place.
    Refused,
    /// The job has not started, and will ask again. It keeps its place in the queue, even if the seats come from the
    /// cluster's own licenses, and no seats are withheld. Before rules version 11, this is the same as `Refused`.
    Unused,
}

/// A held seat. A background task renews it with the seat's own token, and releases it when this value is dropped.
/// Call [`Seat::release`] before the program exits, to wait until that is done.
#[derive(Debug)]
pub struct Seat {
    status: watch::Receiver<Status>,
    stop: oneshot::Sender<Option<JobEnd>>,
    task: JoinHandle<Result<(), ClientError>>,
}

#[derive(Debug, Clone)]
struct Status {
    details: types::Seat,
    verified: Option<Verified>,
    loss: Option<Loss>,
}

impl Seat {
    /// Returns the seat as of its last renewal. If its lease expires while the machine sleeps, or during the grace period,
    /// it is replaced by a free seat with a different id.
    #[must_use]
    pub fn details(&self) -> types::Seat {
        self.status.borrow().details.clone()
    }

    /// Returns the contents of the last valid proof, or `None` if the seat was not taken with [`SeatRequest::licensed`].
    #[must_use]
    pub fn verified(&self) -> Option<Verified> {
        self.status.borrow().verified.clone()
    }

    /// Returns true if all licenses of the seat have this feature, according to the last valid proof.
    #[must_use]
    pub fn has_feature(&self, feature: &str) -> bool {
        self.status.borrow().verified.as_ref().is_some_and(|verified| verified.features.contains(feature))
    }

    /// Waits for the next renewal.
    ///
    /// # Errors
    /// Fails if the seat is lost.
    pub async fn renewed(&mut self) -> Result<types::Seat, Loss> {
        let is_lost = self.status.borrow().loss.is_some();
        if !is_lost && self.status.changed().await.is_err() {
            return Err(Loss { reason: LossReason::NotRenewed, stop_by: Instant::now() });
        }
        let Status { details, loss, .. } = self.status.borrow().clone();
        loss.map_or(Ok(details), Err)
    }

    /// Waits until the seat is lost.
    pub async fn lost(&mut self) -> Loss {
        loop {
            if let Err(loss) = self.renewed().await {
                return loss;
            }
        }
    }

    /// Releases the seat, unless it has already ended. A borrowed seat of a site-bound license stays borrowed until its
    /// proof ends, which is not an error.
    ///
    /// # Errors
    /// Fails if no node is reachable. The seat then expires with its lease.
    pub async fn release(self) -> Result<(), ClientError> {
        self.release_after(None).await
    }

    /// Like [`Seat::release`], and says how the job has ended, if that is known. Except for `JobEnd::Unused`, this
    /// matters only if the seats come from another license server.
    ///
    /// # Errors
    /// See [`Seat::release`].
    pub async fn release_after(self, end: Option<JobEnd>) -> Result<(), ClientError> {
        let _has_ended = self.stop.send(end);
        self.task.await.unwrap_or_else(|error| Err(ClientError::Config(error.to_string())))
    }
}

impl Client {
    /// Takes a seat that renews itself. If the future is dropped, the client leaves the queue.
    ///
    /// ```no_run
    /// # use quartermaster_client::{Client, SeatRequest};
    /// # async fn solve() {}
    /// # async fn example(client: Client) -> Result<(), Box<dyn std::error::Error>> {
    /// let mut request = SeatRequest::new("solver");
    /// request.wait = Some(std::time::Duration::from_secs(600));
    /// let mut seat = client.take_seat(request).await?;
    /// tokio::select! {
    ///     () = solve() => {}
    ///     loss = seat.lost() => eprintln!("{loss}"),
    /// }
    /// seat.release().await?;
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// See [`SeatError`].
    pub async fn take_seat(&self, request: SeatRequest) -> Result<Seat, SeatError> {
        // A separate task can still leave the queue after this future has been dropped.
        let client = self.clone();
        let (mut sender, taken) = oneshot::channel();
        tokio::spawn(async move {
            let seat = client.take_seat_until(request, sender.closed(), |_| {}).await;
            drop(sender.send(seat));
        });
        taken.await.unwrap_or(Err(SeatError::Cancelled))
    }

    /// Like [`Client::take_seat`], but gives up when `cancel` completes, and returns only after leaving the queue.
    /// `progress` is called with a description of what the client is waiting for.
    ///
    /// # Errors
    /// See [`SeatError`].
    pub async fn take_seat_until(
        &self,
        request: SeatRequest,
        cancel: impl Future<Output = ()>,
        progress: impl Fn(&str),
    ) -> Result<Seat, SeatError> {
        let options = Options { with_token: true, supervision: None };
        let progress = move |text: &str, _: Option<&types::Seat>| progress(text);
        let mut lease =
            Box::pin(Lease::take(self, with_random_id(with_job_name(request))?, options, cancel, progress)).await?;

        let status_of =
            |term: &Term| Status { details: term.seat.clone(), verified: term.verified.clone(), loss: None };
        let (sender, status) = watch::channel(status_of(&lease.term));
        let (stop, stopped) = oneshot::channel();

        let task = tokio::spawn(async move {
            let keep = async {
                let loss = keep::until_lost(&mut lease, |term| drop(sender.send(status_of(term)))).await;
                sender.send_modify(|status| status.loss = Some(loss));
                // Wait for the caller to release or drop the seat. Its work may continue for a moment after the loss,
                // and returning the seat now could give it to another job too early.
                std::future::pending::<()>().await;
            };
            let end = tokio::select! {
                () = keep => None,
                end = stopped => end.ok().flatten(),
            };
            lease.release(end, lease.release_time()).await
        });
        Ok(Seat { status, stop, task })
    }

    /// Like [`Client::take_seat_until`], for a caller that renews the seat and verifies its proofs itself. The seat has a
    /// full lease.
    ///
    /// # Errors
    /// See [`SeatError`].
    pub async fn check_out(
        &self,
        request: &SeatRequest,
        with_token: bool,
        cancel: impl Future<Output = ()>,
        progress: impl Fn(&str),
    ) -> Result<types::SeatAnswer, SeatError> {
        let progress = move |text: &str, _: Option<&types::Seat>| progress(text);
        Ok(checkout::run(self, request, Options { with_token, supervision: None }, cancel, progress).await?.response)
    }
}

/// Returns the name of the job that a scheduler or a CI system runs, by which its epilog finds the job's seats.
#[doc(hidden)]
#[must_use]
pub fn job_name(host: &str, program: &str) -> Option<String> {
    const JOB_ID_VARIABLES: [&str; 6] =
        ["SLURM_JOB_ID", "PBS_JOBID", "LSB_JOBID", "CI_JOB_ID", "GITHUB_RUN_ID", "BUILD_TAG"];
    let id = JOB_ID_VARIABLES.iter().find_map(|name| std::env::var(name).ok().filter(|id| !id.is_empty()))?;
    Some(format!("{host} job {id} ({program})"))
}

/// Names a client that has no name after its job, as `seat run` does.
fn with_job_name(mut request: SeatRequest) -> SeatRequest {
    const MAX_NAME_CHARS: usize = 100;
    #[cfg(unix)]
    if request.client.is_empty() {
        let host = rustix::system::uname().nodename().to_string_lossy().into_owned();
        let program = std::env::current_exe().unwrap_or_default();
        let name = job_name(&host, &program.file_name().unwrap_or_default().to_string_lossy()).unwrap_or_default();
        request.client = name.chars().filter(|letter| !letter.is_control()).take(MAX_NAME_CHARS).collect();
    }
    request
}

/// Makes the client name of a licensed seat unique, so that its proofs are not valid for any other process.
fn with_random_id(mut request: SeatRequest) -> Result<SeatRequest, ClientError> {
    /// Leaves room for the id within the 100 characters of a client name.
    const MAX_NAME_CHARS: usize = 67;
    if request.program.is_none() {
        return Ok(request);
    }
    if request.product.is_none() {
        return Err(ClientError::Config("a licensed seat requires a seat type".to_owned()));
    }

    let name: String = request.client.chars().take(MAX_NAME_CHARS).collect();
    request.client = format!("{name} {}", uuid::Uuid::new_v4().simple()).trim_start().to_owned();
    Ok(request)
}

/// Returns true if no node has said anything about the seat itself, so that the same request may succeed later.
fn is_unserved(error: &ClientError) -> bool {
    match error {
        ClientError::Config(_) => false,
        // An empty code comes from a proxy, and a lockout is temporary. Every node has the paths for seats, so
        // `unknown_path` means that a proxy has altered the path.
        ClientError::Refused { error, .. } => matches!(error.code.as_str(), "" | "locked_out" | "unknown_path"),
        _ => true,
    }
}
