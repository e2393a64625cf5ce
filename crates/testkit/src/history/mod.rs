//! Generates and runs arbitrary histories: any command, from any user, at any time.
//!
//! An `author` writes a history while it applies it, so that commands refer to objects that exist. The `subjects` say
//! what can happen.

mod author;
pub mod jobs;
pub mod seats;
mod stateless;
mod subjects;

pub use stateless::step;

use std::panic::{AssertUnwindSafe, catch_unwind};

use proptest::prelude::*;
use quartermaster_core::codec::sha256::{Hash, sha256};
use quartermaster_core::domain::account::user::{Actor, Credential, UserCommand};
use quartermaster_core::domain::command::{Command, IdempotencyKey, Intent};
use quartermaster_core::domain::engine::origin::Origin;
use quartermaster_core::domain::rules::Rules;
use quartermaster_core::domain::seat::SeatCommand;
use quartermaster_core::domain::state::{NEWEST_RULES, State};
use quartermaster_core::domain::stored::checkpoint::encode_chunks;
use quartermaster_core::domain::time::Stamp;

use self::author::Author;
use self::subjects::FOCUSES;
use crate::invariants;
use crate::world::{World, system};

/// One step of a history, which is one batch.
#[derive(Debug, Clone, Default)]
pub struct Step {
    /// How far the leader's clock moves before the batch, in milliseconds. An even number above 5,000 is an outage.
    pub clock: i64,
    /// The sender, the idempotency key and the command of each intent.
    pub intents: Vec<(Who, Option<u8>, Command)>,
    /// True if the last intent is proposed again.
    pub again: bool,
}

/// The sender of an intent. Its credential is looked up when the step is applied.
#[derive(Debug, Clone, Copy)]
pub enum Who {
    System,
    Admin,
    /// One of [`USERS`], with the current password.
    User(usize),
    /// The administrator, with a password that is no longer valid.
    Stale,
    /// The owner of the token with this id.
    Token(u64),
    /// One of [`USERS`], with an ID token.
    IdToken(usize),
}

impl Who {
    fn actor(self, world: &World) -> Actor {
        match self {
            Who::System => system(),
            Who::Admin => world.admin(),
            Who::User(number) => world.user(USERS[number]),
            Who::Stale => Actor { user: "admin".into(), credential: Credential::Password { version: 999 } },
            Who::Token(id) => {
                let token = world.ledger.state.accounts.tokens.get(id);
                let (user, version) = token.map_or(("admin".into(), 1), |token| (token.user.clone(), token.version));
                Actor { user, credential: Credential::Token { id, version } }
            }
            Who::IdToken(number) => Actor { user: USERS[number].into(), credential: Credential::IdToken },
        }
    }
}

const USUAL_ACTIONS: usize = 70;

pub const USERS: [&str; 6] = ["ann", "bob", "cid", "dan", "eve", "fay"];

/// Returns a history of this many actions, which are mostly single commands. Consecutive seeds focus on different
/// subjects.
///
/// The arguments fit the state that the history reaches if it begins under `rules`. It can also be run under other rules.
pub fn generate(seed: u64, rules: Rules, actions: usize) -> Vec<Step> {
    let focus = &FOCUSES[seed as usize % FOCUSES.len()];
    let mut author = Author::new(seed, rules);
    let written = catch_unwind(AssertUnwindSafe(|| subjects::write(&mut author, focus, actions)));
    let steps = author.into_steps();

    // If a step has caused the panic, the test that runs the history must meet it, so that the history is shrunk.
    if let Err(panic) = written
        && catch_unwind(AssertUnwindSafe(|| run(rules, &steps))).is_ok()
    {
        std::panic::resume_unwind(panic);
    }
    steps
}

/// Returns the strategy for any history. It shrinks by dropping the intents of steps.
pub fn any_history() -> impl Strategy<Value = Vec<Step>> {
    let histories = any::<u64>().no_shrink().prop_map(|seed| generate(seed, NEWEST_RULES, USUAL_ACTIONS));
    histories.prop_flat_map(|steps| {
        let droppable = |step: Step| {
            let empty = Step { clock: step.clock, ..Step::default() };
            prop::bool::weighted(1.0).prop_map(move |is_kept| if is_kept { step.clone() } else { empty.clone() })
        };
        steps.into_iter().map(droppable).collect::<Vec<_>>()
    })
}

/// Runs a history that begins under `rules`. Returns the world, and a checkpoint from the middle of the history.
pub fn run(rules: Rules, steps: &[Step]) -> (World, Vec<u8>) {
    let mut world = World::under(rules);
    let mut halfway = Vec::new();
    for (number, step) in steps.iter().enumerate() {
        let before = world.ledger.state.clone();
        apply(&mut world, step);
        check_invariants(&world, &before);
        if number == steps.len() / 2 {
            halfway = encode_chunks(&world.ledger.state)
                .flat_map(|chunk| [u32::try_from(chunk.len()).expect("small").to_le_bytes().to_vec(), chunk].concat())
                .collect();
        }
    }
    (world, halfway)
}

/// Checks the state after a step. If that has set the time forward, the deadlines that it has skipped are left to the
/// next batch, which the leader sends at once. The invariants only hold after that.
fn check_invariants(world: &World, before: &State) {
    let mut ledger = world.ledger.clone();
    let State { now, times_set, .. } = ledger.state;
    if times_set > before.times_set && now > before.now {
        ledger.apply(&Stamp { times_set, ..world.stamp_at(now.0) }, [], |_, _, _| {});
    }
    invariants::check(&ledger.state);
}

/// Applies one step, without the commands that the active rules lack.
pub fn apply(world: &mut World, step: &Step) {
    world.now = world.now.saturating_add_signed(step.clock);
    world.after_outage = step.clock > 5_000 && step.clock % 2 == 0;

    let mut intents = Vec::new();
    for (who, key, command) in &step.intents {
        if command.spec().since.is_none_or(|feature| feature.rules <= world.ledger.state.rules) {
            intents.push(intent(world, *who, *key, command));
        }
    }
    if step.again {
        intents.extend(intents.last().cloned());
    }
    world.batch(&intents);
}

/// Returns the intent that a node would propose for a request.
pub fn intent(world: &mut World, who: Who, key: Option<u8>, command: &Command) -> Intent {
    let key = key.map(|key| {
        // A request does not contain the secret that the node generates for it.
        let mut request = command.clone();
        if let Some(secret) = secret_of(&mut request) {
            *secret = Hash::default();
        }
        IdempotencyKey { key: format!("k{key}").into(), body: sha256(&[format!("{request:?}").as_bytes()]) }
    });

    let mut intent = world.intent(who.actor(world), key, command.clone());
    if !matches!(who, Who::System) {
        intent.origin = Some(Box::new(Origin { address: "::1".into(), ..Origin::default() }));
    }
    intent
}

/// Returns the hash of the token that a command creates.
fn secret_of(command: &mut Command) -> Option<&mut Hash> {
    match command {
        Command::User(UserCommand::CreateToken { hash, .. }) | Command::Seat(SeatCommand::Claim { hash, .. }) => {
            Some(hash)
        }
        Command::Seat(SeatCommand::Checkout { request, .. }) => request.hash.as_mut(),
        _other => None,
    }
}
