//! Installs a proposal with keys that exist only in memory, and only while they sign.
//!
//! The first write trusts a key, and carries the preview's idempotency key. Any other confirmation of that preview has
//! made another signing key, so the cluster refuses its first write on whichever node it arrives, and it writes nothing.
//! If a node fails between two writes, the next submission previews the licenses that are still missing.

use std::collections::btree_map::{BTreeMap, Entry};
use std::time::Duration;

use hyper::Method;
use quartermaster_api::response::Response;
use quartermaster_core::domain::account::user::Right;
use quartermaster_core::domain::name::MAX_NAME_CHARS;
use quartermaster_presentation::credentials::OWN_KEY_LABEL;
use quartermaster_signing::keys::SigningKey;
use quartermaster_types::api::{NewKey, Refusal};
use serde_json::json;
use tokio::time::{Instant, sleep};

use super::proposal::{Change, Proposal};
use super::{blocking, internal};
use crate::api::{Api, Call, Problem, Result, header};
use crate::forms::Values;
use crate::forms::action::Action;
use crate::forms::consequences::Consequences;
use crate::forms::draft::{KEY, PREVIEWED, REASON, was_processed};
use crate::url::Url;
use crate::visit::Visit;

/// Maximum time for which a repeated confirmation waits for the first one to finish.
const MAX_WAIT: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

pub(super) enum Confirmation {
    /// The user has not seen this proposal yet.
    Missing,
    /// Another request has confirmed the same preview, and has had time to finish.
    Repeated,
    /// The licenses are installed, and `record` is the journal record of the last one.
    Done { record: String, warnings: Vec<String> },
}

/// Installs the proposal if the form confirms it.
pub(super) async fn confirm(
    visit: &Visit,
    action: &Action,
    proposal: &Proposal,
    values: &Values,
) -> Result<Confirmation> {
    let key = values.get(KEY);
    if key.is_empty() || values.get(PREVIEWED).is_empty() {
        return Ok(Confirmation::Missing);
    }
    if !visit.may(Right::ManageTrust) {
        return Err(visit.forbidden(Right::ManageTrust));
    }

    // A key cannot be deleted, so the licenses are judged before one is made.
    let is_previewed = proposal.fingerprint().as_deref() == Some(values.get(PREVIEWED));
    let judgment = if is_previewed { Some(proposal.rehearse(visit, action).await) } else { None };

    // This is checked last, because another confirmation may be the cause of a changed plan or a refusal.
    if !was_processed(visit, key).await {
        let was_shown = |(response, warnings): &(Response, Vec<String>)| {
            Consequences::of_dry_run(warnings, response).have_been_shown(values)
        };
        let Some((_, warnings)) = judgment.transpose()?.filter(was_shown) else { return Ok(Confirmation::Missing) };
        let changes = proposal.changes.clone();
        let label = key_label(visit);
        let calls = blocking(move || sign(&changes, &label)).await?;

        // A task of its own finishes the writes even if the browser disconnects, as it does on a double click.
        let writes = send(visit.api.clone(), calls, key.to_owned(), values.get(REASON).trim().to_owned());
        match tokio::spawn(writes).await.map_err(internal)? {
            Ok(record) => return Ok(Confirmation::Done { record, warnings }),
            Err(problem) if matches!(problem.refusal(), Some(Refusal::IdempotencyMismatch { .. })) => {}
            Err(problem) => return Err(problem),
        }
    }

    let last_key = later_key(key, 0);
    let deadline = Instant::now() + MAX_WAIT;
    while Instant::now() < deadline && !was_processed(visit, &last_key).await {
        sleep(POLL_INTERVAL).await;
    }
    Ok(Confirmation::Repeated)
}

/// Returns the label of a new key. Nodes of all releases recognize a copy by its prefix.
fn key_label(visit: &Visit) -> String {
    let suffix = format!(" in the console, {}", visit.clock.days_ago(0));
    let room = MAX_NAME_CHARS - OWN_KEY_LABEL.len() - suffix.len();
    let user: String = visit.identity.username.chars().take(room).collect();
    format!("{OWN_KEY_LABEL}{user}{suffix}")
}

/// Signs the licenses with new keys. Returns the requests that install them, and trust each key just before its first use.
fn sign(changes: &[Change], label: &str) -> Result<Vec<Call>> {
    let mut keys = BTreeMap::new();
    let mut calls = Vec::new();
    for Change { unsigned, .. } in changes {
        let key: &SigningKey = match keys.entry(unsigned.algorithm()) {
            Entry::Occupied(entry) => entry.into_mut(),
            Entry::Vacant(entry) => {
                let key = SigningKey::generate(unsigned.algorithm()).map_err(internal)?;
                let body = NewKey { public_key: key.public().map_err(internal)?.to_pem(), label: label.to_owned() };
                calls.push(Call::new(Method::POST, Url::api("keys"), json!(body).to_string()));
                entry.insert(key)
            }
        };

        let mut url = Url::api("licenses");
        if !unsigned.replaced.is_empty() {
            url = url.join(&unsigned.replaced.join(",")).join("replace");
        }
        calls.push(Call::new(Method::POST, url, unsigned.sign(key)?.document));
    }
    Ok(calls)
}

/// Sends the writes in order, and returns the journal record of the last one.
async fn send(api: Api, calls: Vec<Call>, preview_key: String, reason: String) -> Result<String> {
    let count = calls.len();
    let mut record = String::new();
    for (index, call) in calls.into_iter().enumerate() {
        let key = if index == 0 { preview_key.clone() } else { later_key(&preview_key, count - index - 1) };
        match api.write(&Call { key, reason: reason.clone(), ..call }).await {
            Ok(response) => header(&response, "quartermaster-record").unwrap_or_default().clone_into(&mut record),
            // The second write installs the first license.
            Err(problem) if index < 2 => return Err(problem),
            Err(problem) => {
                let message = format!("only some licenses were installed: {}", problem.message);
                return Err(Problem { message, ..problem });
            }
        }
    }
    Ok(record)
}

/// Returns the idempotency key of a write after the first. They count down, so the last one is known without the plan.
fn later_key(preview_key: &str, remaining_writes: usize) -> String {
    format!("{preview_key}-{remaining_writes}")
}
