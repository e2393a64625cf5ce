//! Measures how the cost of a queue grows with its length, and fails if it grows too fast.
//!
//! Run it with `scripts/cargo bench -p quartermaster-core --bench queue`.

#![expect(clippy::print_stdout, reason = "the results are the output")]

use std::time::{Duration, Instant};

use quartermaster_core::domain::account::user::UserCommand;
use quartermaster_core::domain::command::{Command, Intent};
use quartermaster_core::domain::engine::record::Outcome;
use quartermaster_core::domain::name::{Map, Name, Set};
use quartermaster_core::domain::seat::rules::{ChangeSeatRules, DEFAULT_QUEUE_ENTRY_MS, Principal};
use quartermaster_core::domain::seat::sharing::Order;
use quartermaster_core::domain::seat::{Checkout, OverflowPolicy, SeatCommand};
use quartermaster_testkit::world::{World, seats};

const SIM: Name = Name::new_inline("sim");
const EVERYBODY: Principal = Principal::Group(Name::new_inline("everybody"));
const SEATS: u64 = 50;
const JOBS_PER_USER: usize = 20;
const HANDOVERS: usize = 200;
/// Each edit is measured this often, and the fastest run counts, because other work on the machine only adds time.
const EDIT_RUNS: usize = 3;
/// How much more a handover may cost in a queue that is ten times as long.
const MAX_RATIO: f64 = 2.0;
/// The time in which an optimized build should apply a log entry.
const MAX_ENTRY_TIME: Duration = Duration::from_millis(20);

/// A full seat type whose users all have a backlog.
struct Queue {
    world: World,
    users: Vec<Name>,
}

impl Queue {
    fn new(users: usize) -> Queue {
        let world = World::new();
        let mut queue = Queue { world, users: (0..users).map(|number| format!("user-{number}").into()).collect() };

        queue
            .run("admin", Command::InstallLicense { license: Box::new(seats("all", "sim", SEATS, 0)), replaced: None });
        for name in queue.users.clone() {
            let roles = Set::unit("seat_holder".into());
            let create = UserCommand::CreateUser { name, password: "$p".into(), roles, slave: None, source: None };
            queue.run("admin", Command::User(create));
        }
        let members = queue.users.iter().cloned().collect();
        let group = UserCommand::PutUserGroup { name: EVERYBODY.name().clone(), roles: Set::new(), members };
        queue.run("admin", Command::User(group));

        for user in queue.users.clone().iter().cycle().take(users * JOBS_PER_USER + SEATS as usize) {
            queue.run(user, checkout());
        }
        queue
    }

    /// Applies a log entry with one command, and returns how long that took.
    fn run(&mut self, user: &str, command: Command) -> Duration {
        let intent = self.world.intent(self.world.user(user), None, command);
        self.apply(&[intent])
    }

    fn apply(&mut self, intents: &[Intent]) -> Duration {
        // A node keeps the previous state for its readers, so an entry must copy whatever it changes.
        let previous = self.world.ledger.state.clone();
        let started = Instant::now();
        let applied = self.world.batch(intents);
        drop(previous);
        let elapsed = started.elapsed();

        assert!(applied.iter().all(|one| matches!(one.record.outcome, Outcome::Done(_))), "a command was refused");
        elapsed
    }

    /// Returns a seat and grants it to the next job. The user then submits another, so the queue keeps its length.
    fn hand_over(&mut self) -> Duration {
        let (id, session) = self.world.ledger.state.seats.sessions.get_min().cloned().expect("all seats are held");
        let elapsed = self.run(&session.user, Command::Seat(SeatCommand::Return { id, ending: None }));
        assert_eq!(self.world.ledger.state.seats.tally("sim").held, SEATS);
        self.run(&session.user, checkout());
        elapsed
    }

    /// Returns the longer of an edit's log entry and the next one, which continues its work if need be. Undoes the edit.
    fn edit(&mut self, command: &Command) -> Duration {
        let before = self.world.ledger.state.clone();
        let longest = self.run("admin", command.clone()).max(self.apply(&[]));
        self.world.ledger.state = before;
        longest
    }

    /// Returns the time of a log entry that expires as many queue entries as one may. Undoes that.
    fn expire(&mut self) -> Duration {
        let before = self.world.ledger.state.clone();
        self.world.now += DEFAULT_QUEUE_ENTRY_MS;
        let elapsed = self.apply(&[]);
        self.world.now -= DEFAULT_QUEUE_ENTRY_MS;
        self.world.ledger.state = before;
        elapsed
    }
}

fn checkout() -> Command {
    let request = Checkout {
        seat_type: Some(SIM),
        workers: None,
        overflow_policy: OverflowPolicy::Clamp,
        hash: None,
        queue: true,
        address: "10.0.0.1".into(),
        client: Name::default(),
    };
    Command::Seat(SeatCommand::Checkout { request, short_lease: false })
}

fn set_rules(changes: ChangeSeatRules, order: Option<Order>) -> Command {
    Command::Seat(SeatCommand::SetRules { seat_type: SIM, changes: Box::new(changes), order })
}

fn limit_everybody(tokens: u64) -> Command {
    Command::Seat(SeatCommand::Limit { seat_type: SIM, principal: EVERYBODY, tokens })
}

/// Compares the median handovers of two queues, which take turns so that both meet the same load.
fn compare_handovers(what: &str, short: &mut Queue, long: &mut Queue) -> bool {
    let (short_times, long_times) = (0..HANDOVERS).map(|_| (short.hand_over(), long.hand_over())).unzip();
    let [short_time, long_time] = [short_times, long_times].map(|mut times: Vec<Duration>| {
        times.sort_unstable();
        times[HANDOVERS / 2]
    });

    let ratio = long_time.div_duration_f64(short_time);
    println!("  handover {what}: {short_time:.1?} with 2,000 jobs, {long_time:.1?} with 20,000, ratio {ratio:.2}");
    ratio <= MAX_RATIO
}

/// Measures edits that each concern every waiting user.
fn measure_edits(queue: &mut Queue, order: Order) -> bool {
    let other_order = if order == Order::Fair { Order::Arrival } else { Order::Fair };
    let unchanged = ChangeSeatRules::default;
    let edits = [
        ("order", set_rules(unchanged(), Some(other_order))),
        ("priority", set_rules(ChangeSeatRules { priorities: Some(Map::unit(EVERYBODY, 1)), ..unchanged() }, None)),
        ("per address", set_rules(ChangeSeatRules { per_address: Some(Some(1)), ..unchanged() }, None)),
        ("limit", limit_everybody(SEATS)),
        ("deny", set_rules(ChangeSeatRules { deny: Some(Set::unit(EVERYBODY)), ..unchanged() }, None)),
    ];

    let expiry = (0..EDIT_RUNS).map(|_| queue.expire()).min().unwrap_or_default();
    let mut is_fast = true;
    for (what, command) in edits {
        let time = (0..EDIT_RUNS).map(|_| queue.edit(&command)).min().unwrap_or_default();
        let ratio = time.div_duration_f64(expiry);
        println!("  edit of {what}: {time:.1?}, or {ratio:.2} of a log entry that is full of expiries");
        is_fast &= time <= MAX_ENTRY_TIME || cfg!(debug_assertions);
    }
    is_fast
}

fn main() {
    let mut short = Queue::new(100);
    let mut long = Queue::new(1_000);
    let mut is_fast = true;

    for order in [Order::Arrival, Order::Fair] {
        println!("{order:?}");
        for queue in [&mut short, &mut long] {
            queue.run("admin", set_rules(ChangeSeatRules::default(), Some(order)));
            queue.run("admin", limit_everybody(0));
        }
        is_fast &= measure_edits(&mut long, order);
        is_fast &= compare_handovers("without limits", &mut short, &mut long);

        for queue in [&mut short, &mut long] {
            queue.run("admin", limit_everybody(SEATS));
        }
        is_fast &= compare_handovers("at a group's limit", &mut short, &mut long);
    }
    assert!(is_fast, "a ratio is above {MAX_RATIO}, or a log entry took more than {MAX_ENTRY_TIME:?}");
}
