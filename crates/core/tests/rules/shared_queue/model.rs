//! A reference model of the queue, written from the manual. It has no index, and looks at every job for every decision.
//! After each step of a random history, the same jobs must run and wait in the model as in the cluster.

use std::collections::{BTreeMap, BTreeSet};

use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::{Index, select, subsequence};
use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::name::Map;
use quartermaster_core::domain::seat::SeatCommand;
use quartermaster_core::domain::seat::queue::{self, MAX_PASSES};
use quartermaster_core::domain::seat::rules::ChangeSeatRules;
use quartermaster_core::domain::seat::sharing::Order;
use quartermaster_testkit::invariants;

use super::{SIM, Site, USERS, principal};
use crate::seat_outages::is_done;

type Text = &'static str;

const GROUPS: [Text; 2] = ["lab", "shop"];
const PRINCIPALS: [Text; 4] = ["user:ann", "user:bob", "group:lab", "group:shop"];
const ADDRESSES: [Text; 2] = ["10.0.0.1", "10.0.0.2"];
const SEATS: u64 = 4;

#[derive(Debug, Clone, Copy)]
struct Job {
    user: Text,
    tokens: u64,
    address: Text,
}

#[derive(Debug, Clone)]
enum Step {
    Submit(Job),
    End(Index),
    /// A user replaces their newest running job many times, and may thereby pass others.
    Churn(Text),
    Cancel(Text),
    Order(Order),
    Limit(Text, u64),
    Members(Text, Vec<Text>),
    Prefer(Text),
    Deny(Vec<Text>),
    PerUser(Option<u32>),
    PerAddress(Option<u32>),
    /// The server of a bound type issues another number of seats.
    Resize(u64),
}

fn step() -> impl Strategy<Value = Step> {
    let user = || select(&USERS);
    let job = (user(), select(&[1_u64, 1, 1, 2, 3]), select(&ADDRESSES));
    let per_holder = || prop::option::weighted(0.4, 1_u32..4);
    prop_oneof![
        40 => job.prop_map(|(user, tokens, address)| Step::Submit(Job { user, tokens, address })),
        25 => any::<Index>().prop_map(Step::End),
        1 => user().prop_map(Step::Churn),
        1 => user().prop_map(Step::Cancel),
        3 => select(&[Order::Arrival, Order::Fair, Order::Fair]).prop_map(Step::Order),
        5 => (select(&PRINCIPALS), 0_u64..4).prop_map(|(owner, tokens)| Step::Limit(owner, tokens)),
        4 => (select(&GROUPS), subsequence(USERS.to_vec(), 0..=3)).prop_map(|(group, users)| Step::Members(group, users)),
        1 => select(&PRINCIPALS).prop_map(Step::Prefer),
        1 => subsequence(PRINCIPALS.to_vec(), 0..=1).prop_map(Step::Deny),
        1 => per_holder().prop_map(Step::PerUser),
        1 => per_holder().prop_map(Step::PerAddress),
        1 => (2_u64..7).prop_map(Step::Resize),
    ]
}

/// What the fair order remembers about a waiting user.
#[derive(Debug, Clone, Copy, Default)]
struct Turn {
    number: u64,
    since: u64,
    passes: u32,
    chosen: Option<u64>,
}

#[derive(Debug, Default)]
struct Model {
    seats: u64,
    running: BTreeMap<u64, Job>,
    waiting: BTreeMap<u64, Job>,
    is_fair: bool,
    limits: BTreeMap<Text, u64>,
    members: BTreeMap<Text, Vec<Text>>,
    preferred: Option<Text>,
    denied: Vec<Text>,
    per_user: Option<u32>,
    per_address: Option<u32>,
    turns: BTreeMap<Text, Turn>,
    clock: u64,
}

impl Model {
    fn covers(&self, owner: &str, user: Text) -> bool {
        let members = owner.strip_prefix("group:").and_then(|group| self.members.get(group));
        owner.strip_prefix("user:") == Some(user) || members.is_some_and(|members| members.contains(&user))
    }

    fn held(&self, is_counted: impl Fn(&Job) -> bool) -> u64 {
        self.running.values().filter(|job| is_counted(job)).map(|job| job.tokens).sum()
    }

    fn is_full(&self, limit: Option<u32>, is_counted: impl Fn(&Job) -> bool) -> bool {
        limit.is_some_and(|limit| self.running.values().filter(|job| is_counted(job)).count() >= limit as usize)
    }

    /// Returns the limits that apply to a user, each with its size.
    fn limits_of(&self, user: Text) -> impl Iterator<Item = (Text, u64)> {
        let limits = self.limits.iter().map(|(owner, tokens)| (*owner, *tokens));
        limits.filter(move |(owner, tokens)| *tokens > 0 && self.covers(owner, user))
    }

    fn is_ordinary(&self, user: Text) -> bool {
        !self.preferred.is_some_and(|owner| self.covers(owner, user))
    }

    fn turn(&self, user: Text) -> Turn {
        self.turns.get(user).copied().unwrap_or_default()
    }

    /// Returns the one job of a user that competes for the free seats.
    fn offer(&self, user: Text) -> Option<u64> {
        if self.denied.iter().any(|owner| self.covers(owner, user)) {
            return None;
        }

        let can_start = |job: &Job| {
            job.user == user
                && job.tokens <= self.seats
                && self.limits_of(user).all(|(_, limit)| job.tokens <= limit)
                && !self.is_full(self.per_address, |other| other.address == job.address)
        };
        let mut ids = self.turn(user).chosen.into_iter().chain(self.waiting.keys().copied());
        let id = ids.find(|id| can_start(&self.waiting[id]))?;

        let needed = self.held(|job| job.user == user) + self.waiting[&id].tokens;
        let fits = self.limits_of(user).all(|(owner, limit)| owner.starts_with("group:") || needed <= limit);
        (fits && !self.is_full(self.per_user, |job| job.user == user)).then_some(id)
    }

    fn offers(&self) -> Vec<u64> {
        let mut offers: Vec<u64> = USERS.into_iter().filter_map(|user| self.offer(user)).collect();
        offers.sort_by_key(|id| {
            let user = self.waiting[id].user;
            let turn = self.turn(user);
            let is_chosen = turn.chosen == Some(*id);
            let overdue_since = if turn.passes >= MAX_PASSES && !is_chosen { turn.since } else { u64::MAX };
            let fairness = (!is_chosen, overdue_since, self.held(|job| job.user == user), turn.number);
            (self.is_ordinary(user), self.is_fair.then_some(fairness), *id)
        });
        offers
    }

    /// Returns the first offer for which the limits of its groups have room.
    fn first(&self) -> Option<u64> {
        let mut closed = BTreeSet::new();
        let mut seen = BTreeSet::new();
        let mut kept: BTreeMap<Text, u64> = BTreeMap::new();
        self.offers().into_iter().find(|id| {
            let job = self.waiting[id];
            let groups: Vec<_> = self.limits_of(job.user).filter(|(owner, _)| owner.starts_with("group:")).collect();

            // Room is kept only for the first of the jobs that need the same groups.
            seen.insert(groups.clone())
                && groups.into_iter().all(|(group, limit)| {
                    let kept = kept.entry(group).or_default();
                    *kept += job.tokens;
                    if self.held(|other| self.covers(group, other.user)) + *kept > limit {
                        closed.insert(group);
                    }
                    !closed.contains(group)
                })
        })
    }

    fn serve(&mut self) {
        while let Some(id) = self.first() {
            let job = self.waiting[&id];
            let free = self.seats.saturating_sub(self.held(|_| true));
            if job.tokens > free {
                if self.is_fair && free > 0 {
                    self.turns.entry(job.user).or_default().chosen = Some(id);
                }
                return;
            }

            self.count_pass(job.user);
            self.leave(id);
            self.running.insert(id, job);
            self.renew_turn(job.user, true);
        }
    }

    fn count_pass(&mut self, served: Text) {
        let can_be_passed = |user: &Text| {
            let turn = self.turn(user);
            self.offer(user).is_some_and(|id| turn.chosen != Some(id))
                && turn.passes < MAX_PASSES
                && self.is_ordinary(user) == self.is_ordinary(served)
        };
        let seniority = |user: Text| (self.turn(user).since, user);
        let longest = USERS.into_iter().filter(can_be_passed).min_by_key(|user| seniority(user));
        if let Some(passed) = longest.filter(|user| self.is_fair && seniority(user) < seniority(served)) {
            self.turns.entry(passed).or_default().passes += 1;
        }
    }

    fn is_waiting(&self, user: Text) -> bool {
        self.waiting.values().any(|job| job.user == user)
    }

    fn renew_turn(&mut self, user: Text, starts_over: bool) {
        if self.is_fair && self.is_waiting(user) {
            self.clock += 1;
            let before = if starts_over { Turn { since: self.clock, ..Turn::default() } } else { self.turn(user) };
            self.turns.insert(user, Turn { number: self.clock, ..before });
        }
    }

    fn join(&mut self, id: u64, job: Job) {
        let is_new = !self.is_waiting(job.user);
        self.waiting.insert(id, job);
        if is_new {
            self.renew_turn(job.user, true);
        }
    }

    fn leave(&mut self, id: u64) {
        let Some(job) = self.waiting.remove(&id) else { return };
        if !self.is_waiting(job.user) {
            self.turns.remove(job.user);
        } else if let Some(turn) = self.turns.get_mut(job.user) {
            turn.chosen = turn.chosen.filter(|chosen| *chosen != id);
        }
    }

    fn dismiss(&mut self, is_selected: impl Fn(&Model, Text) -> bool) {
        for (id, job) in self.waiting.clone() {
            if is_selected(self, job.user) {
                self.leave(id);
            }
        }
    }
}

/// The cluster and its model, which take the same steps.
struct Pair {
    site: Site,
    model: Model,
    is_bound: bool,
}

impl Pair {
    fn take(&mut self, step: &Step) {
        match step {
            Step::Submit(job) => self.submit(*job),
            Step::End(index) => {
                // Running jobs are listed twice, so that the queue advances more often than it shrinks.
                let Model { running, waiting, .. } = &self.model;
                let ids: Vec<u64> =
                    running.keys().chain(running.keys()).chain(waiting.keys().take(2)).copied().collect();
                if !ids.is_empty() {
                    self.end(*index.get(&ids));
                }
            }
            Step::Churn(user) => {
                for _ in 0..MAX_PASSES + 2 {
                    let Some((&id, &job)) = self.model.running.iter().rfind(|(_, job)| job.user == *user) else {
                        break;
                    };
                    self.submit(job);
                    self.end(id);
                }
            }
            Step::Cancel(user) => {
                let cancel = SeatCommand::CancelWaiting { seat_type: Some(SIM), user: (*user).into() };
                self.site.administer(Command::Seat(cancel));
                self.model.dismiss(|_, waiting| waiting == *user);
            }
            Step::Resize(seats) if self.is_bound => self.model.seats = *seats,
            edit => self.edit(edit),
        }
        self.settle();
    }

    fn edit(&mut self, step: &Step) {
        let Pair { site, model, .. } = self;
        let unchanged = ChangeSeatRules::default();
        match step {
            Step::Order(order) => {
                site.set_order(*order);
                model.is_fair = *order == Order::Fair;
                model.turns.retain(|_, _| *order == Order::Fair);
            }
            Step::Limit(owner, tokens) => {
                site.limit(owner, *tokens);
                model.limits.insert(owner, *tokens);
            }
            Step::Members(group, users) => {
                site.put_group(group, users);
                model.members.insert(group, users.clone());
            }
            Step::Prefer(owner) => {
                site.change(ChangeSeatRules { priorities: Some(Map::unit(principal(owner), 1)), ..unchanged });
                model.preferred = Some(owner);
            }
            Step::Deny(owners) => {
                let deny = Some(owners.iter().copied().map(principal).collect());
                site.change(ChangeSeatRules { deny, ..unchanged });
                let before = std::mem::replace(&mut model.denied, owners.clone());
                model.dismiss(|model, user| owners.iter().any(|new| !before.contains(new) && model.covers(new, user)));
            }
            Step::PerUser(limit) => {
                site.change(ChangeSeatRules { per_user: Some(*limit), ..unchanged });
                model.per_user = *limit;
            }
            Step::PerAddress(limit) => {
                site.change(ChangeSeatRules { per_address: Some(*limit), ..unchanged });
                model.per_address = *limit;
            }
            Step::Submit(_) | Step::End(_) | Step::Churn(_) | Step::Cancel(_) | Step::Resize(_) => {}
        }
    }

    fn submit(&mut self, job: Job) {
        let job = Job { tokens: if self.is_bound { job.tokens } else { 1 }, ..job };
        if is_done(&self.site.check_out(job.user, job.tokens, job.address, true)) {
            assert!(self.model.limits_of(job.user).all(|(_, limit)| job.tokens <= limit), "{job:?} can never fit");
            self.model.join(self.site.seats().last, job);
        }
        self.settle();
    }

    fn end(&mut self, id: u64) {
        self.site.end(id);
        match self.model.running.remove(&id) {
            Some(job) => self.model.renew_turn(job.user, false),
            None => self.model.leave(id),
        }
        self.settle();
    }

    /// Serves the model's queue, and compares it with the cluster's.
    fn settle(&mut self) {
        self.model.serve();
        if self.is_bound {
            // The second reading lists the jobs that the first has started, so that their end withholds no seats.
            self.site.read(self.model.seats);
            self.site.read(self.model.seats);
        }

        let model = &self.model;
        assert_eq!(self.site.running(), Vec::from_iter(model.running.keys().copied()), "{model:#?}");
        assert!(self.site.seats().queue_entries.keys().eq(model.waiting.keys()), "{model:#?}");
    }

    /// Checks that a queue without limits numbers its jobs 1, 2, 3 and so on, in the order in which it lists them.
    fn check_positions(&self) {
        let Model { limits, denied, per_user, per_address, .. } = &self.model;
        if limits.values().all(|limit| *limit == 0) && denied.is_empty() && per_user.or(*per_address).is_none() {
            for (entry, position) in queue::in_order(self.site.seats(), &SIM).into_iter().zip(1..) {
                assert_eq!(self.site.position(entry.id), position);
            }
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 48, max_shrink_iters: 100, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn the_queue_follows_its_model(is_bound in any::<bool>(), is_fair in any::<bool>(), steps in vec(step(), 1..80)) {
        let first = Step::Order(if is_fair { Order::Fair } else { Order::Arrival });
        let site = if is_bound { Site::bound(SEATS) } else { Site::licensed(SEATS) };
        let mut pair = Pair { site, model: Model { seats: SEATS, ..Model::default() }, is_bound };
        for step in std::iter::once(&first).chain(&steps) {
            pair.take(step);
            pair.check_positions();
            invariants::check(&pair.site.world.ledger.state);
        }
        pair.site.check_restart();
    }
}
