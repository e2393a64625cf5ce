//! `journal tail`: lists and searches records.
//!
//! Bulk records are by far the most numerous, and `--audit` leaves them out. So does a search for a user or an
//! object, unless that is a pool or a slave, or `--kind` names a bulk command. The client's `Journal` is a cursor that
//! fetches the matching records page by page.

use std::path::PathBuf;

use clap::Args;
use quartermaster_client::types::Outcome;
use quartermaster_client::{Client, ClientError, Request};
use quartermaster_core::domain::command::CommandKind;

use super::cursor::Cursor;
use super::forward::Forward;
use super::printer::{ListedKinds, Printer};
use crate::{Context, Failure, labels, warnings};

/// Records per page.
const PAGE_SIZE: usize = 500;

#[derive(Debug, Args)]
pub(crate) struct Tail {
    /// List all records after this sequence number, oldest first
    #[arg(long, value_name = "SEQ")]
    after: Option<u64>,
    /// List the latest records before this sequence number
    #[arg(long, value_name = "SEQ", conflicts_with_all = ["after", "follow"])]
    before: Option<u64>,
    /// List only this many of the latest records; ignored with --after [default: 20, or all with --from]
    #[arg(short = 'n', long)]
    lines: Option<u64>,
    /// Resume after the records that the last run with this file has printed; a new file starts at the first record
    #[arg(long, value_name = "FILE", conflicts_with_all = ["after", "before", "lines", "to"])]
    pub(crate) cursor_file: Option<PathBuf>,
    /// Keep printing new records, through restarts and outages
    #[arg(short, long)]
    pub(crate) follow: bool,
    /// Only list records at or after this date or time, such as 2026-11-30T08:00 (cluster time zone)
    #[arg(long, value_name = "TIME")]
    from: Option<String>,
    /// Only list records up to this moment, or through the end of this date
    #[arg(long, value_name = "TIME", conflicts_with = "follow")]
    to: Option<String>,
    /// Only list records about the pool, license, slave, user or seat type with this name; implies --audit, except for a
    /// pool or a slave
    #[arg(long, value_name = "NAME")]
    object: Option<String>,
    /// Omit usage reports, heartbeats and other high-volume records
    #[arg(long)]
    audit: bool,
    /// Only list records for this command, such as install_license; report_usage finds reports despite --actor or --object
    #[arg(long)]
    kind: Option<String>,
    /// Only list records of requests made by this user; use `system` for the cluster itself; implies --audit
    #[arg(long, value_name = "USER")]
    actor: Option<String>,
    /// Only list records with this outcome: done, refused or repeated
    #[arg(long)]
    outcome: Option<String>,
}

impl Tail {
    pub(super) async fn run(mut self, context: &Context, client: &Client) -> Result<(), Failure> {
        // `filters` warns about unknown values, so this client does not print the nodes' warnings about them.
        let client = &warnings::for_checked_filters(client);
        if !self.audit && self.kind.is_none() && self.looks_for_changes(client).await? {
            self.audit = true;
            context.out.say("note: searching only audit records; to find reports or heartbeats, name their --kind");
        }

        let filters = self.filters();
        let is_filtered = filters.iter().any(|(_, value)| value.is_some());
        let unfiltered = client.journal(0, PAGE_SIZE);
        let mut journal =
            filters.iter().fold(unfiltered, |journal, (field, value)| journal.only(field, value.as_deref()));

        let (cluster_id, last) = client.journal_end().await?;
        let before = self.before.unwrap_or(u64::MAX).min(last + 1);
        if !self.follow {
            journal.end_at(before.saturating_sub(1));
        }

        // Find where to start. A search for the latest records prints them, and leaves the journal after them.
        let mut printer = Printer::new(context, !self.audit && self.kind.is_none());
        let mut cursor = None;
        let lists_range = self.from.is_some() && self.lines.is_none();
        let lists_latest = self.cursor_file.is_none() && self.after.is_none() && !lists_range;
        journal.seek(&cluster_id, self.after.unwrap_or(0));
        if let Some(path) = &self.cursor_file {
            let position = cursor.insert(Cursor::open(path, client, context.client.is_dry_run()).await?).position();
            journal.seek(&position.cluster_id, position.seq);
        } else if lists_latest {
            printer.newest(&mut journal, before, self.lines).await?;
        }

        if self.follow || !lists_latest {
            Forward { client, journal, cursor, follow: self.follow }.print(&mut printer).await?;
        }

        // A program that resumes at a position needs no advice.
        if self.cursor_file.is_some() {
            return Ok(());
        }
        if printer.is_empty() && self.after.is_none() && (is_filtered || self.before.is_some()) {
            context.out.say(
                "no matching records found; run `quartermaster journal tail` to see examples of commands and outcomes",
            );
        }
        if is_filtered && let Some(advice) = self.advice(&printer.listed) {
            context.out.say(advice);
        }
        Ok(())
    }

    /// Returns true if the search is about something that has few bulk records or none. It would read all of them in vain.
    async fn looks_for_changes(&self, client: &Client) -> Result<bool, Failure> {
        if self.actor.is_some() {
            return Ok(true);
        }
        let Some(name) = self.object.as_deref().filter(|name| !name.trim().is_empty()) else { return Ok(false) };

        // A caller who may not look the name up cannot tell what it is, and gets the full search.
        let is_missing =
            async |request| matches!(client.send(request).await, Err(ClientError::Refused { status: 404, .. }));
        Ok(is_missing(Request::pool(name)).await
            && is_missing(Request::slave(name)).await
            && !labels::Slaves::read(client, &[name.to_owned()]).await?.has_label(name))
    }

    /// Returns advice on finding configuration changes, if only bulk records and the records of jobs were listed.
    const fn advice(&self, listed: &ListedKinds) -> Option<&'static str> {
        if listed.has_others || self.kind.is_some() {
            return None;
        }
        if listed.has_jobs && self.outcome.is_none() {
            return Some(
                "note: these records come from jobs; to find a change, add --kind, such as --kind set_seat_rules or \
                 --kind edit_user",
            );
        }
        if listed.has_bulk && !listed.has_jobs {
            return Some("note: these are all usage reports or other routine records; to find a change, add --audit");
        }
        None
    }

    /// Returns the query parameters that select records.
    fn filters(&self) -> [(&'static str, Option<String>); 7] {
        let kinds = CommandKind::ALL.iter().map(|kind| kind.name());
        [
            ("from", self.from.clone()),
            ("to", self.to.clone()),
            ("object", self.object.clone()),
            ("audit", self.audit.then(|| true.to_string())),
            ("kind", warnings::filter_value("kind", self.kind.clone(), kinds)),
            ("actor", self.actor.clone()),
            ("outcome", warnings::filter_value("outcome", self.outcome.clone(), Outcome::WORDS.iter().copied())),
        ]
    }
}
