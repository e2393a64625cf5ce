//! Changes the rules and accounts of a site while its jobs run.

use std::assert_matches;

use quartermaster_core::domain::account::user::{Actor, Credential, UserCommand};
use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::engine::record::Outcome;
use quartermaster_core::domain::seat::SeatCommand;
use quartermaster_core::domain::seat::event::EndCause;

use super::Site;
use crate::plan::{AccountChange, Incident};
use crate::policy::Edit;

/// The beginning or the end of an episode, which may need a write.
#[derive(Debug)]
pub(super) struct Task {
    pub(super) incident: Incident,
    pub(super) begins: bool,
}

impl Site {
    /// Carries out the tasks that are due, and notes which jobs the rules and accounts no longer admit.
    pub(super) fn administer(&mut self) {
        while self.cluster.is_up()
            && let Some(task) = self.tasks.pop_front()
        {
            self.trace.push(format!("{} {task:?}", self.now));
            match task.incident {
                Incident::Edit(edit) => self.edit(edit, task.begins),
                Incident::Account(user, change) if task.begins => self.change_account(user, change),
                Incident::Account(user, AccountChange::Disabling) => self.cluster.run(set_disabled(user, false)),
                Incident::CancelWaiting(user) if task.begins => self.cancel_waiting(user),
                _ => {}
            }
            self.read_journal();
            self.note_exclusions();
        }

        if self.jobs.iter().any(|job| job.plan.submitted == self.now) {
            self.note_exclusions();
        }
    }

    fn note_exclusions(&mut self) {
        let state = self.cluster.state();
        for job in self.jobs.iter_mut().filter(|job| job.plan.submitted <= self.now) {
            let user = job.plan.user;
            job.facts.was_excluded |= job.plan.types.iter().any(|name| !self.referee.policy.admits(name, user));
            job.facts.was_released |= state.accounts.users[user].disabled;
        }
    }

    fn edit(&mut self, edit: Edit, is_on: bool) {
        if !edit.needs_shared_queues() || self.cluster.state().rules.has_shared_queues() {
            self.cluster.run(self.referee.edit_policy().change(edit, is_on));
        }
    }

    fn cancel_waiting(&mut self, user: &'static str) {
        if !self.cluster.state().rules.has_shared_queues() {
            return;
        }

        for job in self.jobs.iter_mut().filter(|job| job.plan.user == user) {
            job.facts.was_released |= job.queue_entry().is_some();
        }
        self.cluster.run(Command::Seat(SeatCommand::CancelWaiting { seat_type: None, user: user.into() }));
    }

    fn change_account(&mut self, user: &'static str, change: AccountChange) {
        let account = self.cluster.state().accounts.users[user].clone();
        if account.disabled {
            return;
        }

        let new_password = Command::User(UserCommand::ChangePassword {
            name: user.into(),
            password: "$new".into(),
            ends_tokens: false,
        });
        match change {
            AccountChange::NewPassword => {
                let credential = Credential::Password { version: account.password_version };
                let reply = self.cluster.replica.submit(Actor { user: user.into(), credential }, None, new_password);
                assert_matches!(reply.outcome, Outcome::Done(_), "{:?}", reply.outcome);
            }
            AccountChange::PasswordReset => self.cluster.run(new_password),
            AccountChange::Disabling => self.cluster.run(set_disabled(user, true)),
        }

        let state = self.cluster.state();
        let mut ended = Vec::new();
        for job in self.jobs.iter_mut().filter(|job| job.plan.user == user) {
            job.check_account_change(change, &state);

            let before = ended.len();
            ended.extend(job.facts.claims.keys().copied().filter(|id| state.seats.holder_of(*id).is_none()));
            job.facts.was_released |= ended.len() > before;
            if change != AccountChange::NewPassword && job.process.is_some() {
                job.facts.lost_access.get_or_insert(self.now);
            }
        }

        // Not every seat that ends with a credential has an event of its own.
        for id in ended {
            self.ended(id);
            self.referee.ended(id, EndCause::CredentialEnded);
        }
    }
}

fn set_disabled(user: &str, is_disabled: bool) -> Command {
    let disabled = Some(is_disabled);
    Command::User(UserCommand::EditUser { name: user.into(), roles: None, disabled, slave: None, source: None })
}
