//! Runs the decisions of `seat run` in a Tokio runtime of their own, whose clock moves only when it is told to. A host can
//! therefore be suspended, put to sleep or killed, with all of its tasks.

use std::cell::{Cell, RefCell};
use std::pin::Pin;
use std::rc::Rc;
use std::time::Duration;

use quartermaster_cli::job_seats::{Control, JobSeats, Policy, RunError};
use quartermaster_client::{Client, SeatRequest};
use tokio::runtime::{Builder, Runtime};
use tokio::sync::{oneshot, watch};
use tokio::time::{Instant, advance, timeout_at};
use tokio_util::sync::CancellationToken;

use crate::plan::{JobPlan, NO_LICENSE};

/// What stands in for processes and signals.
#[derive(Default)]
pub(crate) struct Supervisor {
    pub(crate) control: watch::Sender<Control>,
    pub(crate) cancel: CancellationToken,
    /// Set when the program starts. It takes the exit code, or `None` after a signal.
    pub(crate) started: Cell<Option<oneshot::Sender<Option<u8>>>>,
    pub(crate) messages: RefCell<Vec<String>>,
}

pub(crate) struct Host {
    seat_run: Pin<Box<dyn Future<Output = Result<(), RunError>>>>,
    runtime: Runtime,
    pub(crate) now: Instant,
}

pub(crate) fn paused_runtime() -> Runtime {
    Builder::new_current_thread().enable_time().start_paused(true).build().expect("a runtime")
}

impl Host {
    pub(crate) fn new(client: Client, name: &str, plan: &JobPlan, supervisor: Rc<Supervisor>) -> Host {
        let request = |seat_type: &&str| {
            let mut request = SeatRequest::new(*seat_type);
            request.client = name.to_owned();
            request.wait = plan.wait.map(Duration::from_secs);
            request.grace = Duration::from_secs(plan.grace);
            request
        };
        let requeue_on = if plan.wait.is_some() { vec![NO_LICENSE] } else { Vec::new() };
        let policy = Policy { on_loss: plan.on_loss, requeue_on, max_requeues: 10 };

        let listener = supervisor.clone();
        let say = move |text: &str| listener.messages.borrow_mut().push(text.to_owned());
        let seats = JobSeats::new(client, plan.types.iter().map(request).collect(), policy, say);

        let runtime = paused_runtime();
        let now = runtime.block_on(async { Instant::now() });
        Host { seat_run: Box::pin(seat_run(seats, supervisor)), runtime, now }
    }

    /// Runs for a second. Returns the result of `seat run` if it has exited.
    pub(crate) fn step(&mut self) -> Option<Result<(), RunError>> {
        self.now += Duration::from_secs(1);
        self.runtime.block_on(async { timeout_at(self.now, &mut self.seat_run).await.ok() })
    }

    /// Moves the monotonic clock past a time in which nothing ran.
    pub(crate) fn skip(&mut self, time: Duration) {
        self.now += time;
        self.runtime.block_on(advance(time));
    }
}

async fn seat_run(mut seats: JobSeats, supervisor: Rc<Supervisor>) -> Result<(), RunError> {
    loop {
        seats.take(&supervisor.cancel).await?;

        let (exit, exited) = oneshot::channel();
        supervisor.started.set(Some(exit));
        let exit_code = seats.hold(&supervisor.control, exited).await.expect("the program exits");

        if !seats.requeue(exit_code, || Ok(())) {
            seats.release().await;
            return Ok(());
        }
    }
}
