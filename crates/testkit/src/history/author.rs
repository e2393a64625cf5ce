//! Writes a history step by step, and applies each step, so that later commands can refer to objects that exist.

use std::cell::RefCell;
use std::ops::Range;

use proptest::prelude::RngExt as _;
use proptest::test_runner::{RngAlgorithm, TestRng};
use quartermaster_core::codec::sha256::{Hash, sha256};
use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::name::Name;
use quartermaster_core::domain::rules::Rules;
use quartermaster_core::domain::state::State;
use quartermaster_core::domain::time::{Day, Moment};
use quartermaster_core::domain::version::{Condition, Conditional, VersionedObject};

use super::{Step, USERS, Who, apply, secret_of};
use crate::world::{DAY_MS, World};

pub(super) const MINUTE_MS: u64 = 60_000;
pub(super) const HOUR_MS: u64 = 60 * MINUTE_MS;

/// Something that happens in a history: usually one command, but sometimes a *scene* of several steps, which reaches a
/// state that chance would not.
pub(super) type Action = fn(&mut Author);

pub(super) struct Author {
    /// The cell lets a command's arguments be drawn within the call that sends it.
    random: RefCell<TestRng>,
    world: World,
    /// The last step is still open, and has not been applied.
    steps: Vec<Step>,
    /// The intents with idempotency keys, which can be retried.
    keyed: Vec<(Who, u8, Command)>,
}

impl Author {
    pub(super) fn new(seed: u64, rules: Rules) -> Author {
        let random = TestRng::from_seed(RngAlgorithm::ChaCha, &sha256(&[&seed.to_le_bytes()]));
        Author { random: RefCell::new(random), world: World::under(rules), steps: vec![Step::default()], keyed: vec![] }
    }

    pub(super) fn into_steps(self) -> Vec<Step> {
        self.steps
    }

    pub(super) fn intent_count(&self) -> usize {
        self.steps.iter().map(|step| step.intents.len()).sum()
    }

    /// Returns the state before the open step.
    pub(super) fn state(&self) -> &State {
        &self.world.ledger.state
    }

    /// Returns the time of the open step.
    pub(super) fn now(&self) -> Moment {
        Moment(self.world.now.saturating_add_signed(self.steps.last().map_or(0, |step| step.clock)))
    }

    pub(super) fn today(&self) -> Day {
        self.world.stamp_at(self.now().0).calendar.today
    }

    pub(super) fn world(&self) -> &World {
        &self.world
    }

    pub(super) fn number(&self, range: Range<u64>) -> u64 {
        self.random.borrow_mut().random_range(range)
    }

    pub(super) fn chance(&self, percent: u64) -> bool {
        self.number(0..100) < percent
    }

    pub(super) fn maybe<T>(&self, percent: u64, draw: impl FnOnce() -> T) -> Option<T> {
        self.chance(percent).then(draw)
    }

    pub(super) fn several<T, C: FromIterator<T>>(&self, count: Range<u64>, draw: impl Fn() -> T) -> C {
        (0..self.number(count)).map(|_| draw()).collect()
    }

    pub(super) fn pick<T: Clone>(&self, choices: &[T]) -> T {
        choices[self.number(0..choices.len() as u64) as usize].clone()
    }

    pub(super) fn name(&self, names: &[&str]) -> Name {
        self.pick(names).into()
    }

    /// Returns one of these items of the state. Returns `None` if there are none, and sometimes although there are, so
    /// that commands also refer to objects that do not exist.
    pub(super) fn existing<T: Clone>(&self, items: impl IntoIterator<Item = T>) -> Option<T> {
        let items = Vec::from_iter(items);
        (!items.is_empty() && self.chance(93)).then(|| self.pick(&items))
    }

    /// Returns one of the usual names for a new object, or rarely one that only some rules accept.
    pub(super) fn new_name(&self, usual: &[&str]) -> Name {
        self.name(if self.chance(90) { usual } else { &["..", "a:b", " x", "in\u{200b}visible", ""] })
    }

    /// Returns the hash of a new token.
    pub(super) fn secret(&self) -> Hash {
        sha256(&[&self.number(0..u64::MAX).to_le_bytes()])
    }

    /// Returns one of the last `count` days.
    pub(super) fn recent_day(&self, count: u64) -> Day {
        self.today().back(self.number(0..count) as u32)
    }

    /// Performs one of the actions, each of which has a weight.
    pub(super) fn act(&mut self, actions: &[(usize, Action)]) {
        let weighted = actions.iter().flat_map(|(weight, action)| std::iter::repeat_n(*action, *weight));
        self.pick(&Vec::from_iter(weighted))(self);
    }

    /// Adds a command to the open step exactly as it is, as scenes need.
    pub(super) fn send(&mut self, who: Who, command: Command) {
        self.open_step().intents.push((who, None, command));
    }

    /// Adds a command with an idempotency key.
    pub(super) fn send_keyed(&mut self, who: Who, command: Command) {
        let key = if self.chance(90) { self.keyed.len() as u8 } else { 0 };
        self.keyed.push((who, key, command.clone()));
        self.open_step().intents.push((who, Some(key), command));
    }

    /// Adds a command, sometimes with another sender, a condition or an idempotency key.
    pub(super) fn ask(&mut self, who: Who, command: Command) {
        let who = if self.chance(7) { self.anyone() } else { who };
        let command = match self.condition_for(&command) {
            Some(condition) => Command::Conditional(Box::new(Conditional { condition, command })),
            None => command,
        };

        if self.chance(15) { self.send_keyed(who, command) } else { self.send(who, command) }
    }

    /// Like [`Author::ask`], for a command of the administrator.
    pub(super) fn administer(&mut self, command: Command) {
        self.ask(Who::Admin, command);
    }

    /// Repeats the last request that had a key. The node that accepts it generates a new secret.
    pub(super) fn retry(&mut self) {
        let Some((who, key, mut command)) = self.keyed.last().cloned() else { return };
        if let Some(secret) = secret_of(&mut command) {
            *secret = self.secret();
        }
        self.open_step().intents.push((who, Some(key), command));
    }

    /// Applies the open step, and opens the next one at the same time.
    pub(super) fn settle(&mut self) {
        self.move_clock(0);
    }

    /// Applies the open step, and opens the next one after about this time, during which the cluster runs.
    pub(super) fn wait(&mut self, ms: u64) {
        self.move_clock((ms | 1).cast_signed());
    }

    /// Applies the open step, and opens the next one. See [`Step::clock`].
    pub(super) fn move_clock(&mut self, clock: i64) {
        self.open_step().again = self.chance(8);
        apply(&mut self.world, self.steps.last().expect("a step is open"));
        self.steps.push(Step { clock, ..Step::default() });
    }

    /// Waits for some whole days, and applies their deadlines.
    pub(super) fn wait_days(&mut self, days: u64) {
        self.wait(days * DAY_MS);
        self.settle();
    }

    fn open_step(&mut self) -> &mut Step {
        self.steps.last_mut().expect("a step is open")
    }

    fn anyone(&self) -> Who {
        let user = Who::User(self.number(0..USERS.len() as u64) as usize);
        let token = self.existing(self.state().accounts.tokens.by_id().keys()).map_or(user, |id| Who::Token(*id));
        self.pick(&[Who::System, Who::Admin, Who::Stale, user, user, token, token, token])
    }

    fn condition_for(&self, command: &Command) -> Option<Condition> {
        let object = VersionedObject::of(command).filter(|_| self.chance(15))?;
        let current = Condition::OneOf(Vec::from_iter(object.version(self.state())));
        let outdated = Condition::OneOf(vec![[1; 8]]);
        Some(self.pick(&[current.clone(), current, outdated, Condition::Exists, Condition::Absent]))
    }
}
