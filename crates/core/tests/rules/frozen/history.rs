//! The stored form of a history, and how it runs under a rules version.

use bytes::Bytes;
use quartermaster_core::codec;
use quartermaster_core::domain::account::user::{Actor, Credential};
use quartermaster_core::domain::command::{Command, Intent};
use quartermaster_core::domain::engine::ledger::{AppliedRecord, Ledger};
use quartermaster_core::domain::rules::Rules;
use quartermaster_core::domain::state::{FIRST_RULES, State};
use quartermaster_core::domain::time::Stamp;
use quartermaster_testkit::world::decode_batch;

const FORMAT: u8 = 1;

/// A history's file: the last rules that it adopted when it was recorded, and its steps.
type StoredHistory = (Rules, Vec<StoredStep>);
/// A log entry, [`Step::is_outdated`], and the flag of each intent.
type StoredStep = (Bytes, bool, Vec<bool>);

/// The log of a cluster from its first entry on, which can run under any rules.
pub(super) struct History {
    /// The last rules that the history adopted when it was recorded.
    rules: Rules,
    pub(super) steps: Vec<Step>,
}

/// A log entry. Other rules may refuse a change of the time or of a password, which would make all later stamps or
/// credentials invalid. A step therefore says which of them were current, and gets the current ones when it runs.
pub(super) struct Step {
    stamp: Stamp,
    /// True if the stamp predates a change of cluster time.
    is_outdated: bool,
    /// The intents, each with a flag that is true if its actor has used the current password.
    intents: Vec<(Intent, bool)>,
}

impl Step {
    /// Returns the intents as they were recorded.
    pub(super) fn intents(&self) -> impl Iterator<Item = &Intent> {
        self.intents.iter().map(|(intent, _)| intent)
    }
}

impl History {
    /// Returns the file for the history that consists of these log entries.
    pub(super) fn encode(batches: &[Bytes]) -> Vec<u8> {
        let mut ledger = Ledger::new();
        let mut steps: Vec<StoredStep> = Vec::new();
        for batch in batches {
            let (stamp, intents) = decode_batch(batch).expect("the entry is valid");
            let is_current = |intent: &Intent| password(&ledger.state, &intent.actor) == Some(intent.actor.credential);
            let is_outdated = stamp.times_set < ledger.state.times_set;
            steps.push((batch.clone(), is_outdated, intents.iter().map(is_current).collect()));
            ledger.apply(&stamp, intents, |_, _, _| {});
        }

        assert!(ledger.state.rules > FIRST_RULES, "a history without an upgrade could only run under the first rules");
        codec::encode::<StoredHistory>(FORMAT, &(ledger.state.rules, steps))
    }

    pub(super) fn decode(bytes: &[u8]) -> Result<History, codec::Malformed> {
        let (rules, stored): StoredHistory = codec::decode(FORMAT, bytes)?;
        let mut steps = Vec::new();
        for (batch, is_outdated, flags) in stored {
            let (stamp, intents) = decode_batch(&batch)?;
            steps.push(Step { stamp, is_outdated, intents: intents.into_iter().zip(flags).collect() });
        }
        Ok(History { rules, steps })
    }

    /// Applies one of the steps, as part of a run that ends under `rules`.
    pub(super) fn apply(&self, step: &Step, rules: Rules, ledger: &mut Ledger) -> Vec<AppliedRecord> {
        let (stamp, intents) = self.entry(step, rules, &ledger.state);
        let mut records = Vec::new();
        ledger.apply(&stamp, intents, |_, applied, _| records.push(applied));
        records
    }

    /// Returns the log entry that a leader with this state would make of a step.
    fn entry(&self, step: &Step, rules: Rules, state: &State) -> (Stamp, Vec<Intent>) {
        let mut intents = Vec::new();
        for (intent, has_current_password) in &step.intents {
            // A node keeps a command out of the log until its rules are active.
            if intent.command.spec().since.is_some_and(|feature| feature.rules > state.rules) {
                continue;
            }

            let mut intent = intent.clone();
            if *has_current_password && let Some(credential) = password(state, &intent.actor) {
                intent.actor.credential = credential;
            }

            // All upgrades move by the same distance, so that the last one adopts `rules` and none goes beyond them.
            if let Command::UpgradeRules { rules: adopted } = &mut intent.command {
                let distance = self.rules.number().saturating_sub(adopted.number());
                *adopted = Rules::new(rules.number().saturating_sub(distance)).max(FIRST_RULES);
            }
            intents.push(intent);
        }

        let times_set = state.times_set.saturating_sub(u32::from(step.is_outdated));
        (Stamp { times_set, ..step.stamp }, intents)
    }
}

/// Returns the credential for the current password of the actor's user.
fn password(state: &State, actor: &Actor) -> Option<Credential> {
    let user = state.accounts.users.get(&actor.user)?;
    Some(Credential::Password { version: user.password_version })
}
