//! Changes the lists of an object, such as a user's roles, without losing entries by accident.
//!
//! The API replaces a whole list. A command therefore reads the object, computes the new list, and writes it on the
//! condition that the object still has the version that was read. If someone else was faster, it starts over. This makes
//! `--append` and `--remove` safe against concurrent edits, and tells a replacement exactly which entries it removes.
//!
//! ```text
//! loop {
//!     let user: Option<User> = editor.read(Request::user(name)).await?;
//!     let roles = editor.apply(&ROLES, current_roles, given_roles);
//!     if let Some(reply) = editor.write(request_with(roles)).await? { return Ok(reply) }
//! }
//! ```

mod entries;

use std::time::Duration;

use clap::{ArgGroup, Args};
pub(crate) use entries::{List, Syntax};
use quartermaster_client::types::Refusal;
use quartermaster_client::{Client, ClientError, Reply, Request};
use quartermaster_presentation::health::with_name;
use serde::de::DeserializeOwned;

use crate::{Context, Failure, print, warnings};

/// The group of a command's options that set a list.
pub(crate) const LISTS: &str = "lists";
/// Maximum number of entries in a warning. The command that restores them is always complete.
const MAX_NAMED_ENTRIES: usize = 50;
/// Maximum number of attempts to write. An attempt only conflicts if another edit has succeeded, so up to this many
/// concurrent edits all succeed in the end.
const MAX_ATTEMPTS: u32 = 100;
/// Maximum pause after a conflict, in milliseconds. It is random, so that the same edits do not collide again.
const MAX_PAUSE_MS: u64 = 200;

/// Whether the options in the group `LISTS` replace their lists, add to them, or remove from them.
#[derive(Debug, Clone, Copy, Args)]
#[command(group = ArgGroup::new(LISTS).multiple(true))]
pub(crate) struct ListMode {
    /// Add the given entries to the current list, instead of replacing it
    #[arg(long, requires = LISTS, conflicts_with = "remove")]
    pub(crate) append: bool,
    /// Remove the given entries from the current list, instead of replacing it
    #[arg(long, requires = LISTS)]
    pub(crate) remove: bool,
}

impl ListMode {
    pub(crate) const fn replaces(self) -> bool {
        !self.append && !self.remove
    }
}

/// The object whose lists are changed.
pub(crate) struct Target<'a> {
    /// The kind of object, such as `user`.
    pub(crate) kind: &'static str,
    pub(crate) name: &'a str,
    /// The command that changes it, such as `user edit`.
    pub(crate) command: &'static str,
}

/// What a write removes from one list.
#[derive(Clone, PartialEq)]
struct Loss {
    /// The entries in words, such as `these roles: viewer`.
    entries: String,
    /// The options that restore them.
    options: String,
}

/// Carries one command's change through reading, writing and starting over.
pub(crate) struct Editor<'a> {
    context: &'a Context,
    client: &'a Client,
    target: Target<'a>,
    mode: ListMode,
    /// The version that was read last.
    etag: Option<String>,
    /// The entries that the next write removes, other than those that the user has named with `--remove`.
    losses: Vec<Loss>,
    /// The losses that the user has been warned about.
    announced: Vec<Loss>,
    /// Warnings that only apply if the next write succeeds.
    remarks: Vec<String>,
    attempts: u32,
}

impl<'a> Editor<'a> {
    pub(crate) const fn new(
        context: &'a Context,
        client: &'a Client,
        target: Target<'a>,
        mode: ListMode,
    ) -> Editor<'a> {
        Editor {
            context,
            client,
            target,
            mode,
            etag: None,
            losses: Vec::new(),
            announced: Vec::new(),
            remarks: Vec::new(),
            attempts: 0,
        }
    }

    /// Reads the object, and starts a new attempt. With `--append` or `--remove`, any failure is an error. A command
    /// that replaces the list needs the old one only for its warnings, so it gets `None` if the object is missing or
    /// cannot be read.
    pub(crate) async fn read<T: DeserializeOwned>(&mut self, request: Request) -> Result<Option<T>, Failure> {
        self.etag = None;
        self.losses.clear();
        self.remarks.clear();

        let reply = match self.client.send(request).await {
            Ok(reply) => reply,
            Err(error) if !self.mode.replaces() => return Err(error.into()),
            // Even a replacement stops if the cluster is unavailable (`tried` lists the nodes that failed) or the
            // credentials are wrong. Its write would time out again, or count a second time toward a lockout.
            Err(error) if !error.tried().is_empty() => return Err(error.into()),
            Err(error @ ClientError::Refused { status: 401, .. }) => return Err(error.into()),
            Err(ClientError::Refused { status: 404, .. }) => return Ok(None),
            Err(_) => {
                self.remark(format!("cannot read {}, so the entries that this removes are unknown", self.object()));
                return Ok(None);
            }
        };

        self.remember_version(&reply)?;
        Ok(Some(reply.read()?))
    }

    /// Returns the new entries of a list, and notes what it loses.
    pub(crate) fn apply(&mut self, list: &List, current: &[String], given: &[String]) -> Vec<String> {
        if self.mode.remove {
            for entry in list.without(given, current) {
                self.remark(format!("`{entry}` is not among the {} of {}", list.noun, self.object()));
            }
            return list.without(current, given);
        }

        let new = if self.mode.append { list.with(current, given) } else { given.to_vec() };
        self.note_change(list, current, &new);
        new
    }

    /// Notes the entries that a list loses if `new` replaces `old`.
    pub(crate) fn note_change(&mut self, list: &List, old: &[String], new: &[String]) {
        let lost = list.lost(old, new);
        if lost.is_empty() {
            return;
        }

        let entries = format!("these {}: {}", list.noun, summarize(&lost));
        self.note_loss(entries, format!("{} --append", list.as_options(&lost)));
    }

    /// Notes that the next write removes `entries`, and that `options` restore them.
    pub(crate) fn note_loss(&mut self, entries: String, options: String) {
        self.losses.push(Loss { entries, options });
    }

    /// Adds a warning about the next write.
    pub(crate) fn remark(&mut self, warning: String) {
        self.remarks.push(warning);
    }

    /// Asks before a write that removes entries. After a conflict, it asks again only if they differ.
    pub(crate) fn confirm(&mut self, yes: bool) -> Result<(), Failure> {
        if self.losses.iter().all(|loss| self.announced.contains(loss)) {
            return Ok(());
        }

        for loss in &self.losses {
            warnings::warn(&self.describe(loss));
            self.announced.push(loss.clone());
        }
        self.context.client.confirm_if_signed_in(&format!("replace {}?", self.object()), yes)
    }

    /// Sends the write. Returns `None` if the object has changed since it was read, and the caller must start over.
    pub(crate) async fn write(&mut self, request: Request) -> Result<Option<Reply>, Failure> {
        let result = self.send(request).await;
        // A write with an unknown outcome may have removed the entries too.
        if result.as_ref().map_or_else(ClientError::may_have_been_done, Option::is_some) {
            self.report();
        }
        Ok(result?)
    }

    /// Sends one of several writes, other than the last. Returns false if the caller must start over.
    pub(crate) async fn write_step(&mut self, request: Request) -> Result<bool, Failure> {
        let Some(reply) = self.send(request).await? else { return Ok(false) };
        self.remember_version(&reply)?;
        Ok(true)
    }

    /// Sends a write on the condition that the object is unchanged. Returns `None` after a conflict and a pause.
    async fn send(&mut self, request: Request) -> Result<Option<Reply>, ClientError> {
        self.attempts += 1;
        match self.client.send(request.if_match(self.etag.as_deref())).await {
            Err(error) if is_conflict(&error) && self.attempts < MAX_ATTEMPTS => {
                let random = uuid::Uuid::new_v4().as_u64_pair().1;
                tokio::time::sleep(Duration::from_millis(random % MAX_PAUSE_MS)).await;
                Ok(None)
            }
            result => result.map(Some),
        }
    }

    fn remember_version(&mut self, reply: &Reply) -> Result<(), ClientError> {
        self.etag = reply.json()?["etag"].as_str().map(str::to_owned);
        Ok(())
    }

    /// Prints what the write removes, and the commands that restore it.
    pub(crate) fn report(&self) {
        for remark in &self.remarks {
            warnings::warn(remark);
        }

        for loss in &self.losses {
            if !self.announced.contains(loss) {
                warnings::warn(&self.describe(loss));
            }

            // Without the same client options, the command could go to another cluster.
            let mut options = vec![loss.options.clone()];
            options.extend(self.context.client.given_options());
            options.retain(|option| !option.is_empty());
            let command = with_name(self.target.command, self.target.name, &options.join(" "));
            print::say_verbatim(&format!("  to restore: quartermaster {command}"));
        }
    }

    fn describe(&self, loss: &Loss) -> String {
        format!("this change to {} removes {}", self.object(), loss.entries)
    }

    fn object(&self) -> String {
        format!("{} {}", self.target.kind, self.target.name)
    }
}

/// Lists entries for a warning.
pub(crate) fn summarize(entries: &[String]) -> String {
    match entries.split_at_checked(MAX_NAMED_ENTRIES) {
        Some((named, rest)) if !rest.is_empty() => format!("{} and {} more", named.join(", "), rest.len()),
        _ => entries.join(", "),
    }
}

fn is_conflict(error: &ClientError) -> bool {
    matches!(error.refusal(), Some(Refusal::ChangedMeanwhile { .. }))
}
