//! A queue that several users share: its order, its limits, and changes of its rules while jobs wait.

mod model;
mod scenarios;

use quartermaster_core::domain::account::user::UserCommand;
use quartermaster_core::domain::command::{Command, CommandKind, IntentId};
use quartermaster_core::domain::engine::record::{Outcome, Record};
use quartermaster_core::domain::event::Event;
use quartermaster_core::domain::name::{Name, Set};
use quartermaster_core::domain::rules::Rules;
use quartermaster_core::domain::seat::binding::{Binding, Count};
use quartermaster_core::domain::seat::event::SeatEvent;
use quartermaster_core::domain::seat::evidence::Assessment;
use quartermaster_core::domain::seat::queue::{self, WaitReason};
use quartermaster_core::domain::seat::rules::{ChangeSeatRules, Principal};
use quartermaster_core::domain::seat::sharing::Order;
use quartermaster_core::domain::seat::state::Seats;
use quartermaster_core::domain::seat::{Checkout, OverflowPolicy, SeatCommand};
use quartermaster_core::domain::state::NEWEST_RULES;
use quartermaster_core::domain::time::Moment;
use quartermaster_testkit::world::{DAY_MS, World, seats, system};
use quartermaster_testkit::{assert_durable, invariants};

use crate::seat_outages::is_done;
use crate::seat_tokens::holder;

const SIM: Name = Name::new_inline("sim");
const USERS: [&str; 4] = ["ann", "bob", "cid", "dee"];

/// A cluster with four users and one seat type, `sim`.
struct Site {
    world: World,
}

impl Site {
    fn new(rules: Rules) -> Site {
        let mut world = World::under(rules);
        USERS.iter().for_each(|user| holder(&mut world, user));
        Site { world }
    }

    fn licensed(count: u64) -> Site {
        let mut site = Site::new(NEWEST_RULES);
        site.license("first", count);
        site
    }

    fn bound(issued: u64) -> Site {
        let mut site = Site::new(NEWEST_RULES);
        let binding = Binding { source: "lm".into(), feature: "sim".into(), spare: 0 };
        site.administer(Command::Seat(SeatCommand::Bind { seat_type: SIM, binding, reservations: None }));
        site.read(issued);
        site
    }

    fn seats(&self) -> &Seats {
        &self.world.ledger.state.seats
    }

    fn administer(&mut self, command: Command) {
        let outcome = self.world.run(self.world.admin(), command);
        assert!(is_done(&outcome), "{outcome:?}");
    }

    fn license(&mut self, name: &str, count: u64) {
        self.administer(Command::InstallLicense { license: Box::new(seats(name, "sim", count, 0)), replaced: None });
    }

    /// Applies a reading that lists every session, and nobody else.
    fn read(&mut self, issued: u64) {
        let now = Moment(self.world.now);
        let count = Count { issued, outside: 0, unmatched: 0, at: now, until: now.plus_ms(DAY_MS) };
        let confirmed = self.seats().sessions.keys().copied().collect();
        let assessment = Box::new(Assessment { began: now, checked_out: 0, reserved: 0, queued: 0, confirmed });
        let event = Event::Seat(SeatEvent::Assessed { seat_type: SIM, count, assessment });

        let record = Record {
            seq: self.world.ledger.state.heads.seq + 1,
            at: self.world.ledger.state.now,
            actor: system(),
            intent: IntentId::NONE,
            key: None,
            kind: CommandKind::ReadSource,
            outcome: Outcome::Done(vec![event]),
            details: None,
            is_demoted: false,
        };
        let applied = self.world.ledger.replay(record.encode()).expect("the record is the next one");
        self.world.journal.push(applied.stored);
        self.world.batch(&[]);
    }

    fn change(&mut self, changes: ChangeSeatRules) {
        let changes = Box::new(changes);
        self.administer(Command::Seat(SeatCommand::SetRules { seat_type: SIM, changes, order: None }));
    }

    fn set_order(&mut self, order: Order) {
        let changes = Box::default();
        self.administer(Command::Seat(SeatCommand::SetRules { seat_type: SIM, changes, order: Some(order) }));
    }

    fn limit(&mut self, owner: &str, tokens: u64) {
        self.administer(Command::Seat(SeatCommand::Limit { seat_type: SIM, principal: principal(owner), tokens }));
    }

    fn reserve(&mut self, owner: &str, seats: u64) {
        self.administer(Command::Seat(SeatCommand::Reserve { seat_type: SIM, principal: principal(owner), seats }));
    }

    fn put_group(&mut self, name: &str, members: &[&str]) {
        let members = members.iter().copied().map(Name::from).collect();
        self.administer(Command::User(UserCommand::PutUserGroup { name: name.into(), roles: Set::new(), members }));
    }

    fn check_out(&mut self, user: &str, tokens: u64, address: &str, queue: bool) -> Outcome {
        let request = Checkout {
            seat_type: Some(SIM),
            workers: self.seats().bindings.types.contains_key(&SIM).then_some(tokens),
            overflow_policy: OverflowPolicy::Refuse,
            hash: None,
            queue,
            address: address.into(),
            client: Name::default(),
        };
        self.world.run(self.world.user(user), Command::Seat(SeatCommand::Checkout { request, short_lease: false }))
    }

    /// Submits a job that waits if it must, and returns its id.
    fn submit(&mut self, user: &str, tokens: u64) -> u64 {
        let outcome = self.check_out(user, tokens, "10.0.0.1", true);
        assert!(is_done(&outcome), "{outcome:?}");
        self.seats().last
    }

    fn submit_many(&mut self, user: &str, jobs: usize) -> Vec<u64> {
        (0..jobs).map(|_| self.submit(user, 1)).collect()
    }

    fn end(&mut self, id: u64) {
        let user = self.seats().holder_of(id).expect("the job exists").clone();
        let outcome = self.world.run(self.world.user(&user), Command::Seat(SeatCommand::Return { id, ending: None }));
        assert!(is_done(&outcome), "{outcome:?}");
    }

    fn running(&self) -> Vec<u64> {
        self.seats().sessions.keys().copied().collect()
    }

    /// Returns the user of each session, in alphabetical order.
    fn holders(&self) -> Vec<&str> {
        let mut users: Vec<&str> = self.seats().sessions.values().map(|session| &*session.user).collect();
        users.sort_unstable();
        users
    }

    fn position(&self, id: u64) -> u64 {
        queue::position(self.seats(), &self.seats().queue_entries[&id])
    }

    fn reason(&self, id: u64) -> WaitReason {
        queue::wait_reason(self.seats(), &self.seats().queue_entries[&id], Moment(self.world.now))
    }

    /// Checks that a node that restarts gets the same state, including every index.
    fn check_restart(&self) {
        let state = &self.world.ledger.state;
        invariants::check(state);
        assert_durable(state, &self.world.journal);
    }
}

fn principal(text: &str) -> Principal {
    Principal::parse(text).expect("a user or a group")
}
