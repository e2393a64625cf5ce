//! The threads of a simulated process. They are real, so that blocking code runs unchanged, but each belongs to a task
//! and runs only while that task is being polled. It hands control back whenever it waits for a channel or the disk.
//!
//! The task holds a `Lockstep`, and the thread a `Baton`. Each poll sends the thread a `Turn`, and then blocks until
//! the thread reports that it is waiting, or ends. The two therefore never run at the same time.

use std::cell::RefCell;
use std::future::poll_fn;
use std::panic::resume_unwind;
use std::pin::pin;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::sync::{Arc, Weak};
use std::task::{Context, Poll, Waker};
use std::time::Duration;
use std::{io, thread};

use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::task::JoinHandle;
use tokio::time::sleep;

use super::{Process, random};
use crate::host::{self, real};
use crate::ignore;

/// Maximum time before a blocking call begins.
const MAX_DELAY_MS: u64 = 2;

/// Permission for a thread to run until it next waits.
#[derive(Clone)]
struct Turn {
    waker: Waker,
    /// True if the caller blocks until the thread has ended. No time can pass meanwhile, so syncs finish at once.
    is_joined: bool,
}

/// The thread's side of a [`Lockstep`].
struct Baton {
    turn: Turn,
    turns: Receiver<Turn>,
    /// Sends whenever the thread waits, and is dropped when the thread ends.
    paused: SyncSender<()>,
}

thread_local! {
    static BATON: RefCell<Option<Baton>> = const { RefCell::new(None) };
}

/// A thread that runs only during [`Lockstep::resume`]. Dropping this value kills the thread.
pub(crate) struct Lockstep<T> {
    turns: Option<SyncSender<Turn>>,
    paused: Receiver<()>,
    thread: Option<thread::JoinHandle<Option<T>>>,
}

impl<T: Send + 'static> Lockstep<T> {
    fn new(process: Arc<Process>, body: impl FnOnce() -> T + Send + 'static) -> Lockstep<T> {
        let (turn_sender, turns) = sync_channel::<Turn>(1);
        let (pause_sender, paused) = sync_channel(1);
        let runtime = Handle::current();
        let thread = thread::spawn(move || {
            let _in_runtime = runtime.enter();
            let _entered = process.enter();
            let Ok(turn) = turns.recv() else {
                // What the body owns must be dropped within the process.
                drop(body);
                return None;
            };

            BATON.set(Some(Baton { turn, turns, paused: pause_sender }));
            Some(body())
        });
        Lockstep { turns: Some(turn_sender), paused, thread: Some(thread) }
    }

    /// Lets the thread run until it waits or ends. Its result is returned only once.
    fn resume(&mut self, waker: &Waker, is_joined: bool) -> Poll<Option<T>> {
        if let Some(turns) = &self.turns
            && turns.send(Turn { waker: waker.clone(), is_joined }).is_ok()
            && self.paused.recv().is_ok()
        {
            return Poll::Pending;
        }

        let Some(thread) = self.thread.take() else { return Poll::Ready(None) };
        Poll::Ready(thread.join().unwrap_or_else(|panic| resume_unwind(panic)))
    }
}

impl<T> Drop for Lockstep<T> {
    fn drop(&mut self) {
        self.turns = None;
        if let Some(thread) = self.thread.take() {
            ignore(thread.join());
        }
    }
}

/// Returns true on a thread that a simulated process has started.
pub(super) fn is_simulated() -> bool {
    BATON.with_borrow(Option::is_some)
}

fn current_turn() -> Turn {
    BATON.with_borrow(|baton| baton.as_ref().expect("a simulated thread").turn.clone())
}

fn wait_for_next_turn() {
    BATON.with_borrow_mut(|baton| {
        let baton = baton.as_mut().expect("a simulated thread");
        ignore(baton.paused.send(()));
        // Unlike `panic!`, this prints nothing.
        baton.turn = baton.turns.recv().unwrap_or_else(|_| resume_unwind(Box::new("the process was killed")));
    });
}

pub(crate) fn block_on<F: Future>(future: F) -> F::Output {
    if !is_simulated() {
        return real::block_on(future);
    }

    let mut future = pin!(future);
    loop {
        if let Poll::Ready(output) = future.as_mut().poll(&mut Context::from_waker(&current_turn().waker)) {
            return output;
        }
        wait_for_next_turn();
    }
}

/// Blocks this thread for a simulated delay, if time can pass meanwhile.
pub(super) fn delay(until: impl Future<Output = ()>) {
    if !is_simulated() {
        return;
    }

    let mut until = pin!(until);
    block_on(poll_fn(|context| if current_turn().is_joined { Poll::Ready(()) } else { until.as_mut().poll(context) }));
}

pub(crate) fn spawn_blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> JoinHandle<T> {
    let Some(process) = Process::current() else { return real::spawn_blocking(work) };
    host::spawn(async move {
        sleep(Duration::from_millis(random() % (MAX_DELAY_MS + 1))).await;
        let mut thread = Lockstep::new(process, work);
        poll_fn(move |context| thread.resume(context.waker(), false)).await.expect("the thread's result")
    })
}

pub(crate) enum Thread {
    Real(real::Thread),
    /// The thread's task owns it, so that it is killed with its process.
    Simulated(Weak<Mutex<Lockstep<()>>>),
}

pub(crate) fn spawn_thread(name: &str, body: impl FnOnce() + Send + 'static) -> io::Result<Thread> {
    let Some(process) = Process::current() else { return real::spawn_thread(name, body).map(Thread::Real) };
    let thread = Arc::new(Mutex::new(Lockstep::new(Arc::clone(&process), body)));
    let handle = Thread::Simulated(Arc::downgrade(&thread));

    let task = poll_fn(move |context| thread.lock().resume(context.waker(), false).map(|_| ()));
    process.world.spawn(Arc::clone(&process), Box::pin(task));
    Ok(handle)
}

impl Thread {
    pub(crate) fn is_finished(&self) -> bool {
        match self {
            Thread::Real(thread) => thread.is_finished(),
            Thread::Simulated(thread) => thread.strong_count() == 0,
        }
    }

    pub(crate) fn join(self) -> thread::Result<()> {
        match self {
            Thread::Real(thread) => thread.join(),
            Thread::Simulated(thread) => {
                let Some(thread) = thread.upgrade() else { return Ok(()) };
                let has_ended = thread.lock().resume(Waker::noop(), true).is_ready();
                assert!(has_ended, "a thread was joined before it was told to end");
                Ok(())
            }
        }
    }
}
