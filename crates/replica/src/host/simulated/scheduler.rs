//! Runs the tasks of all simulated processes one at a time. Tokio provides only the timers, on a paused clock that
//! jumps ahead whenever no task is ready.
//!
//! A *scenario* is the body of a test. Tasks that are woken together run in an order that is drawn from the seed, so
//! the same seed repeats the same run. For each spawned task, Tokio only runs a *stand-in* that waits for the result,
//! which keeps its `JoinHandle` working.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::future::poll_fn;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::mem;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::PathBuf;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::task::{Context, Poll, Wake, Waker};
use std::time::Duration;

use fastrand::Rng;
use futures_util::future::{BoxFuture, LocalBoxFuture};
use futures_util::task::AtomicWaker;
use parking_lot::Mutex;
use tempfile::TempDir;
use tokio::time::Instant;

use super::Process;
use super::network::Network;

/// The speed of the simulated CPU. Without this limit, tasks that keep waking each other would stop the clock.
const MAX_POLLS_PER_MS: u32 = 1_000;
/// A simulation that needs more polls than this is in a busy loop.
const MAX_POLLS: u32 = 10_000_000;
/// The task of the scenario, which is the first one.
const SCENARIO: usize = 0;

/// The part of a simulation that its processes share, from any thread.
pub(super) struct World {
    pub rng: Mutex<Rng>,
    pub started: Instant,
    /// The time that all wall clocks have skipped together.
    pub skipped_ms: AtomicU64,
    pub network: Arc<Network>,
    spawned: Mutex<Vec<NewTask>>,
    wakeups: Arc<Wakeups>,
}

type NewTask = (Arc<Process>, BoxFuture<'static, ()>);

impl World {
    pub(super) fn spawn(&self, process: Arc<Process>, future: BoxFuture<'static, ()>) {
        if !process.has_ended() {
            self.spawned.lock().push((process, future));
            self.wakeups.scheduler.wake();
        }
    }
}

#[derive(Default)]
struct Wakeups {
    /// The tasks that were woken since the scheduler last chose one.
    tasks: Mutex<Vec<usize>>,
    scheduler: AtomicWaker,
}

struct TaskWaker {
    task: usize,
    is_queued: AtomicBool,
    wakeups: Arc<Wakeups>,
}

impl Wake for TaskWaker {
    fn wake(self: Arc<Self>) {
        if !self.is_queued.swap(true, Relaxed) {
            self.wakeups.tasks.lock().push(self.task);
            self.wakeups.scheduler.wake();
        }
    }
}

struct Task {
    process: Arc<Process>,
    future: LocalBoxFuture<'static, ()>,
    waker: Arc<TaskWaker>,
}

/// The result of a simulation.
pub(crate) struct Outcome {
    /// False if the scenario or any task has panicked.
    pub has_passed: bool,
    /// The scenario's notes. Each has its time, and a hash of which task ran when up to then.
    pub trace: Vec<String>,
}

pub(crate) struct Simulation {
    world: Arc<World>,
    /// The tasks by id. A task is missing while it is polled, and after it has ended.
    tasks: RefCell<Vec<Option<Task>>>,
    ready: RefCell<VecDeque<usize>>,
    schedule: RefCell<DefaultHasher>,
    trace: RefCell<Vec<String>>,
    root: TempDir,
}

impl Simulation {
    /// Runs a scenario to its end, and then kills all processes.
    pub(crate) fn run<F: Future<Output = ()> + 'static>(
        seed: u64,
        scenario: impl FnOnce(Rc<Simulation>) -> F,
    ) -> Outcome {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build();
        let runtime = runtime.expect("a runtime");
        let _in_runtime = runtime.enter();
        let simulation = Rc::new(Simulation::new(seed));

        // Tokio's stand-ins for the tasks also run in this process, because what they drop may start a task.
        let driver = simulation.new_process(0);
        let _entered = driver.enter();
        simulation.spawn(&driver, Box::pin(scenario(Rc::clone(&simulation))));
        let has_passed = catch_unwind(AssertUnwindSafe(|| runtime.block_on(simulation.run_tasks()))).is_ok();

        simulation.note(&format!("the end; bytes received: {:?}", simulation.network().take_received()));
        while let Some(process) = simulation.any_process() {
            simulation.kill(&process);
        }
        Outcome { has_passed, trace: simulation.trace.take() }
    }

    fn new(seed: u64) -> Simulation {
        let world = World {
            rng: Mutex::new(Rng::with_seed(seed)),
            started: Instant::now(),
            skipped_ms: AtomicU64::new(0),
            network: Arc::default(),
            spawned: Mutex::default(),
            wakeups: Arc::default(),
        };
        Simulation {
            world: Arc::new(world),
            tasks: RefCell::default(),
            ready: RefCell::default(),
            schedule: RefCell::default(),
            trace: RefCell::default(),
            root: tempfile::tempdir().expect("a temporary directory"),
        }
    }

    pub(crate) fn network(&self) -> &Network {
        &self.world.network
    }

    pub(crate) fn elapsed(&self) -> Duration {
        self.world.started.elapsed()
    }

    /// Moves the wall clocks of all machines forward.
    pub(crate) fn step_clocks(&self, ms: u64) {
        self.world.skipped_ms.fetch_add(ms, Relaxed);
    }

    /// Returns an unused path in the simulation's temporary directory.
    pub(crate) fn new_path(&self) -> PathBuf {
        self.root.path().join(format!("{:016x}", super::random()))
    }

    /// Adds a line to the trace.
    pub(crate) fn note(&self, text: &str) {
        let text = text.replace(&*self.root.path().to_string_lossy(), "");
        let hash = self.schedule.borrow().finish() >> 32;
        self.trace.borrow_mut().push(format!("{:8.3} s  {hash:08x}  {text}", self.elapsed().as_secs_f64()));
    }

    pub(crate) fn new_process(&self, node: u64) -> Arc<Process> {
        Process::new(Arc::clone(&self.world), node)
    }

    pub(crate) fn spawn(&self, process: &Arc<Process>, future: LocalBoxFuture<'static, ()>) {
        let mut tasks = self.tasks.borrow_mut();
        let wakeups = Arc::clone(&self.world.wakeups);
        let waker = Arc::new(TaskWaker { task: tasks.len(), is_queued: AtomicBool::new(false), wakeups });
        waker.wake_by_ref();
        tasks.push(Some(Task { process: Arc::clone(process), future, waker }));
    }

    /// Ends all tasks and threads of a process. Unlike after a real kill, their destructors run, and may change files.
    pub(crate) fn kill(&self, process: &Arc<Process>) {
        process.mark_ended();
        self.add_spawned();

        let take = |slot: &mut Option<Task>| slot.take_if(|task| Arc::ptr_eq(&task.process, process));
        let killed: Vec<Task> = self.tasks.borrow_mut().iter_mut().filter_map(take).collect();
        let _entered = process.enter();
        drop(killed);
    }

    fn any_process(&self) -> Option<Arc<Process>> {
        self.add_spawned();
        self.tasks.borrow().iter().flatten().next().map(|task| Arc::clone(&task.process))
    }

    fn add_spawned(&self) {
        let spawned = mem::take(&mut *self.world.spawned.lock());
        for (process, future) in spawned {
            self.spawn(&process, future);
        }
    }

    async fn run_tasks(&self) {
        let mut time = Duration::ZERO;
        let mut polls_at_this_time = 0;
        for _ in 0..MAX_POLLS {
            let id = poll_fn(|context| self.next_task(context)).await;
            let previous = mem::replace(&mut time, self.elapsed());
            polls_at_this_time = if time == previous { polls_at_this_time + 1 } else { 0 };

            (time, id).hash(&mut *self.schedule.borrow_mut());
            if self.poll_task(id).is_ready() && id == SCENARIO {
                return;
            }

            // Both calls let Tokio run the stand-ins, and give the next task a new budget for cooperative scheduling.
            if polls_at_this_time < MAX_POLLS_PER_MS {
                tokio::task::yield_now().await;
            } else {
                tokio::time::advance(Duration::from_millis(1)).await;
            }
        }
        panic!("the scenario has not ended after {MAX_POLLS} polls");
    }

    fn next_task(&self, context: &Context<'_>) -> Poll<usize> {
        self.add_spawned();
        let mut woken = self.world.wakeups.tasks.lock();
        if woken.len() > 1 {
            // Replace the order of the wakeups, which differs from run to run, with one from the seed.
            woken.sort_unstable();
            self.world.rng.lock().shuffle(woken.as_mut_slice());
        }

        let mut ready = self.ready.borrow_mut();
        ready.extend(woken.drain(..));
        let Some(id) = ready.pop_front() else {
            self.world.wakeups.scheduler.register(context.waker());
            return Poll::Pending;
        };
        Poll::Ready(id)
    }

    fn poll_task(&self, id: usize) -> Poll<()> {
        let Some(mut task) = self.tasks.borrow_mut()[id].take() else { return Poll::Ready(()) };
        let _entered = task.process.enter();
        task.waker.is_queued.store(false, Relaxed);

        let waker = Waker::from(Arc::clone(&task.waker));
        let poll = task.future.as_mut().poll(&mut Context::from_waker(&waker));
        if poll.is_pending() {
            self.tasks.borrow_mut()[id] = Some(task);
        }
        poll
    }
}
