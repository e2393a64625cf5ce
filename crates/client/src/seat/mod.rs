//! A seat that renews itself.

mod checkout;
mod lease;

use std::fmt;
use std::time::{Duration, Instant};

use tokio::sync::{oneshot, watch};
use tokio::task::JoinHandle;

use super::{Client, ClientError, Program, ProofError, Verified, types};
use lease::Lease;

/// Which seat is wanted, and for how long to wait for it.
#[derive(Debug, Clone, Default)]
#[non_exhaustive]
pub struct SeatRequest {
    /// The seat type; `None` is the first one that has a free seat.
    pub product: Option<String>,
    /// How many workers; `None` is one, or the type's fixed number.
    pub workers: Option<u64>,
    /// Whether a seat with fewer workers will not do.
    pub all_workers: bool,
    /// How long to wait: in the queue, for a limit of the user or the address, and for a cluster that does not serve.
    pub wait: Option<Duration>,
    /// A name for this client, such as a host or a job.
    pub client: String,
    /// How long to go on after the end of a lease that could not be renewed. If only this client is cut off, somebody
    /// else may have the seat meanwhile. With a `program`, its licenses say that instead.
    pub grace: Duration,
    /// How long before [`Loss::stop_by`] the loss of a seat that cannot be renewed is reported; at most a tenth of the
    /// lease.
    pub notice: Duration,
    /// The program whose vendor's licenses have to grant the seat. A proof of that is verified at each renewal, and
    /// `client` gets a random id appended.
    pub program: Option<Program>,
}

impl SeatRequest {
    /// A seat of this type, if one is free.
    pub fn new(product: impl Into<String>) -> SeatRequest {
        SeatRequest { product: Some(product.into()), ..SeatRequest::default() }
    }

    /// A seat of this type that the licenses of this program's vendor grant.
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
    /// seat.give_back().await?;
    /// # Ok(()) }
    /// ```
    pub fn licensed(product: impl Into<String>, program: Program) -> SeatRequest {
        SeatRequest { program: Some(program), ..SeatRequest::new(product) }
    }
}

/// Why there is no seat. No seat and no place in the queue is held then, unless no node could be told.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum SeatError {
    /// No seat became free in time.
    TimedOut {
        /// How many clients were still ahead in the queue.
        ahead: u64,
    },
    /// The caller gave up.
    Cancelled,
    /// The request was refused, or no node served it.
    Client(ClientError),
    /// There was a seat, but not under the licenses of the program's vendor.
    Unlicensed(ProofError),
}

impl SeatError {
    /// Whether the same request may succeed later, because others hold the seats or the cluster does not serve.
    #[must_use]
    pub fn is_temporary(&self) -> bool {
        use types::Refusal::{NoSeatLeft, NoWorkersLeft};
        let SeatError::Client(error) = self else {
            return matches!(self, SeatError::TimedOut { .. } | SeatError::Unlicensed(ProofError::Overused { .. }));
        };
        let is_full = matches!(error.refusal(), Some(NoSeatLeft { .. } | NoWorkersLeft { .. }));
        let is_untrusted = matches!(error, ClientError::NoNode { tried }
            if !tried.is_empty() && tried.iter().all(|attempt| attempt.why.contains("invalid peer certificate")));
        is_full || checkout::is_limit(error) || (is_unserved(error) && !is_untrusted)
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
            SeatError::TimedOut { ahead } => write!(f, "no seat became free in time: {ahead} were still ahead"),
            SeatError::Cancelled => f.write_str("cancelled"),
            SeatError::Client(error) => error.fmt(f),
            SeatError::Unlicensed(error) => error.fmt(f),
        }
    }
}

impl std::error::Error for SeatError {}

/// Why a seat was lost.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum LossReason {
    /// No node renewed it in time.
    NotRenewed,
    /// Somebody ended it, or its user may no longer have it.
    Released,
    /// Its lease ended, and no other seat was free.
    Expired,
    /// The last valid proof ran out, and this is why there is no newer one.
    Unlicensed(ProofError),
}

/// A seat is lost: the work has to stop.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Loss {
    /// Why.
    pub reason: LossReason,
    /// Shortly before the end of the last lease and its grace. It may have passed.
    pub stop_by: Instant,
}

impl fmt::Display for Loss {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match &self.reason {
            LossReason::NotRenewed => "the seat is lost: no node renewed it in time",
            LossReason::Released => "the seat is lost: it was released, or its user may no longer have it",
            LossReason::Expired => "the seat is lost: its lease ended, and no other seat is free",
            LossReason::Unlicensed(error) => return write!(f, "the seat is lost: {error}"),
        })
    }
}

impl std::error::Error for Loss {}

/// A held seat. A task renews it with the seat's own token, and returns it when this is dropped. Call
/// [`Seat::give_back`] before the program ends, to wait for that.
#[derive(Debug)]
pub struct Seat {
    status: watch::Receiver<Status>,
    stop: oneshot::Sender<()>,
    task: JoinHandle<Result<(), ClientError>>,
}

#[derive(Debug, Clone)]
struct Status {
    details: types::Seat,
    verified: Option<Verified>,
    loss: Option<Loss>,
}

impl Seat {
    /// The seat as of its last renewal. If a lease ends while the machine sleeps, or within the grace, a free seat
    /// with another id takes its place.
    #[must_use]
    pub fn details(&self) -> types::Seat {
        self.status.borrow().details.clone()
    }

    /// What its last valid proof has shown; `None` if it was not taken with [`SeatRequest::licensed`].
    #[must_use]
    pub fn verified(&self) -> Option<Verified> {
        self.status.borrow().verified.clone()
    }

    /// Whether all its licenses have this feature, by its last valid proof.
    #[must_use]
    pub fn has_feature(&self, feature: &str) -> bool {
        self.status.borrow().verified.as_ref().is_some_and(|verified| verified.features.contains(feature))
    }

    /// Waits for the next renewal.
    ///
    /// # Errors
    /// When the seat is lost.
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

    /// Returns the seat, unless it has ended already.
    ///
    /// # Errors
    /// When no node could be told. The seat then ends with its lease.
    pub async fn give_back(self) -> Result<(), ClientError> {
        drop(self.stop);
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
    /// seat.give_back().await?;
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// See [`SeatError`].
    pub async fn take_seat(&self, request: SeatRequest) -> Result<Seat, SeatError> {
        let (client, (mut sender, taken)) = (self.clone(), oneshot::channel());
        tokio::spawn(async move {
            let seat = client.take_seat_until(request, sender.closed(), |_| {}).await;
            drop(sender.send(seat));
        });
        taken.await.unwrap_or(Err(SeatError::Cancelled))
    }

    /// Like [`Client::take_seat`], but it gives up when `cancel` is ready, and returns once it has left the queue.
    /// `progress` is told what it waits for.
    ///
    /// # Errors
    /// See [`SeatError`].
    pub async fn take_seat_until(
        &self,
        request: SeatRequest,
        cancel: impl Future<Output = ()>,
        progress: impl Fn(&str),
    ) -> Result<Seat, SeatError> {
        let mut lease = Lease::take(self, with_random_id(request)?, cancel, progress).await?;
        let of = |lease: &Lease| Status { details: lease.seat.clone(), verified: lease.verified.clone(), loss: None };
        let ((sender, status), (stop, stopped)) = (watch::channel(of(&lease)), oneshot::channel());
        let task = tokio::spawn(async move {
            let keep = async {
                let loss = lease.keep(|lease| drop(sender.send(of(lease)))).await;
                sender.send_modify(|status| status.loss = Some(loss));
                // Its work may go on for a moment, so a seat that is still held is not returned yet.
                std::future::pending::<()>().await;
            };
            tokio::select! {
                () = keep => {}
                _ = stopped => {}
            }
            lease.give_back().await
        });
        Ok(Seat { status, stop, task })
    }

    /// Like [`Client::take_seat_until`], for a caller that renews the seat, and verifies its proofs, by itself. The seat
    /// has a whole lease.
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
        Ok(checkout::run(self, request, with_token, cancel, progress).await?.response)
    }
}

/// Makes the client of a licensed seat unique, so that no other process can be shown the same seat.
fn with_random_id(mut request: SeatRequest) -> Result<SeatRequest, ClientError> {
    /// What leaves room for the id in a client's 100 characters.
    const NAME_CHARS: usize = 67;
    if request.program.is_some() {
        request.product.as_ref().ok_or_else(|| ClientError::Config("a licensed seat needs a type".to_owned()))?;
        let name: String = request.client.chars().take(NAME_CHARS).collect();
        request.client = format!("{name} {}", uuid::Uuid::new_v4().simple()).trim_start().to_owned();
    }
    Ok(request)
}

/// Whether the cluster did not serve a request, and may do so later.
const fn is_unserved(error: &ClientError) -> bool {
    matches!(error, ClientError::NoNode { .. } | ClientError::NotServed { .. } | ClientError::Unknown { .. })
}
