//! Submits writes: the caller's idempotency key, and the command that is decided once.

use hyper::header::USER_AGENT;
use quartermaster_core::domain::account::user::Actor;
use quartermaster_core::domain::command::{Command, IdempotencyKey};
use quartermaster_core::domain::license::outlook;
use quartermaster_core::domain::name::{MAX_NAME_CHARS, sha256};
use quartermaster_core::domain::origin::{MAX_REASON_CHARS, Origin, client_address};
use quartermaster_core::domain::record::Outcome;
use quartermaster_core::domain::refusal::Refusal;
use quartermaster_core::domain::state::RULES_6;
use quartermaster_core::domain::time::Moment;
use quartermaster_replica::{Consistency, Reply, Unavailable, View};

use super::error::{ApiError, BadRequest};
use super::request::Head;
use super::{Call, Context, condition};
use crate::auth::Credentials;

/// Longest `Idempotency-Key`.
pub const MAX_IDEMPOTENCY_KEY_BYTES: usize = 255;

/// The header with a person's reason for the request, for the audit trail.
const REASON: &str = "quartermaster-reason";

/// Where a request comes from, and why, for the audit trail.
///
/// # Errors
/// When the reason is too long or not text.
fn origin(head: &Head) -> Result<Origin, BadRequest> {
    let reason = head.headers.get(REASON).map(|value| std::str::from_utf8(value.as_bytes()).unwrap_or("\0"));
    let reason = reason.unwrap_or_default().trim();
    if reason.chars().count() > MAX_REASON_CHARS || reason.chars().any(char::is_control) {
        let what = format!("at most {MAX_REASON_CHARS} characters of text in UTF-8");
        return Err(BadRequest::BadHeader { name: "Quartermaster-Reason", what });
    }
    let client = head.header(USER_AGENT).unwrap_or_default();
    Ok(Origin {
        request: head.shown_id().into(),
        address: client_address(RULES_6, head.peer),
        client: client.chars().take(MAX_NAME_CHARS).collect::<String>().into(),
        reason: reason.into(),
    })
}

/// The error for a feature that needs newer rules than those in force.
#[must_use]
pub(super) fn needs_upgrade(what: &str) -> Unavailable {
    Unavailable::Membership(format!("{what} needs every node upgraded: `quartermaster cluster upgrade`"))
}

/// The caller's idempotency key for a write. `body` must not contain secrets, because its hash is written to the log.
///
/// # Errors
/// When the header is empty or too long.
pub fn idempotency_key(head: &Head, body: &[u8]) -> Result<Option<IdempotencyKey>, BadRequest> {
    let Some(value) = head.headers.get("idempotency-key") else { return Ok(None) };
    let key = value.to_str().ok().filter(|key| (1..=MAX_IDEMPOTENCY_KEY_BYTES).contains(&key.len()));
    let key = key.ok_or_else(|| BadRequest::BadHeader {
        name: "Idempotency-Key",
        what: format!("1 to {MAX_IDEMPOTENCY_KEY_BYTES} visible ASCII characters"),
    })?;
    let path = head.path.join("/");
    let hash = sha256(&[head.method.as_str().as_bytes(), b"\n", path.as_bytes(), b"\n", body]);
    Ok(Some(IdempotencyKey { key: key.into(), body: hash }))
}

impl Call {
    /// Submits a command as this caller. The caller's idempotency key is bound to `body`. A refusal becomes an
    /// [`ApiError`] here, in one place. The call's view is released: while a view is held, state that changes must be
    /// copied, and from here on the answer's view is the valid one.
    ///
    /// # Errors
    /// When a rule refuses it, or this node cannot handle it.
    pub async fn submit(&mut self, mut command: Command, body: &[u8]) -> Result<Reply, ApiError> {
        if self.route.is_versioned {
            command = condition::conditional(&self.head, self.view().state.rules, command)?;
        }
        if self.head.dry_run {
            return preview(&self.cx, &self.head, &self.caller().actor, command).await;
        }
        let rules = self.view.take().map_or(RULES_6, |view| view.state.rules);
        let key = idempotency_key(&self.head, body)?;
        // Usage reports have no origin in the audit trail, and nothing may be allocated for it on this path.
        let reports = matches!(command, Command::ReportUsage { .. });
        let origin = if reports { None } else { Some(origin(&self.head)?) };
        if rules < RULES_6 && origin.as_ref().is_some_and(|origin| !origin.reason.is_empty()) {
            return Err(needs_upgrade("a reason").into());
        }
        let answer = self.propose(origin.as_ref(), &command, key.as_ref());
        drop(command);
        self.check_answer(answer.await?, key.as_ref()).await
    }

    /// Submits the command at once. The command can then be dropped while the answer is pending, when it is still in
    /// the CPU caches.
    fn propose<'a>(
        &'a self,
        origin: Option<&Origin>,
        command: &Command,
        key: Option<&IdempotencyKey>,
    ) -> impl Future<Output = Result<Reply, Unavailable>> + use<'a> {
        self.cx.replica.submit_from(origin, &self.caller().actor, key, command, self.head.deadline)
    }

    async fn check_answer(&self, answer: Reply, key: Option<&IdempotencyKey>) -> Result<Reply, ApiError> {
        self.head.record.set(answer.seq);
        match (&answer.outcome, &self.credentials) {
            // Boxed, because this is rare, and would make the future of every write larger.
            (Outcome::Refused(Refusal::CredentialStale), Some(credentials)) => {
                Box::pin(self.submit_again(credentials, key, answer)).await
            }
            _ => check_outcome(answer),
        }
    }

    /// Submits the command again with the newest state: this node's state was old, and a newer version of the
    /// credential may be valid.
    async fn submit_again(
        &self,
        credentials: &Credentials,
        key: Option<&IdempotencyKey>,
        first: Reply,
    ) -> Result<Reply, ApiError> {
        let fresh = self.cx.replica.view(Consistency::Linearizable, self.head.deadline).await?;
        let caller = self.cx.access.authenticate(credentials, &fresh.state, self.head.peer).await?;
        if caller.actor == self.caller().actor {
            return check_outcome(first);
        }
        let command = first.command().map_err(|error| Unavailable::NotServing(error.to_string()))?;
        submit(&self.cx, &self.head, &caller.actor, key, &command).await
    }
}

/// Submits a command. A refusal becomes an [`ApiError`].
///
/// # Errors
/// When a rule refuses it, or this node cannot handle it.
pub async fn submit(
    cx: &Context,
    head: &Head,
    actor: &Actor,
    key: Option<&IdempotencyKey>,
    command: &Command,
) -> Result<Reply, ApiError> {
    if head.dry_run {
        return preview(cx, head, actor, command.clone()).await;
    }
    let origin = origin(head)?;
    let answer = cx.replica.submit_from(Some(&origin), actor, key, command, head.deadline).await?;
    head.record.set(answer.seq);
    check_outcome(answer)
}

/// The states around the command of a dry run.
#[derive(Debug, Clone)]
pub struct Preview {
    /// The state as it is.
    pub before: View,
    /// The state as it would be.
    pub after: View,
    /// The start of the license that the command is about, if that is still to come.
    pub starts: Option<Moment>,
}

/// The outcome that a command would have now, and the state after it. Nothing is proposed.
async fn preview(cx: &Context, head: &Head, actor: &Actor, command: Command) -> Result<Reply, ApiError> {
    let before = cx.replica.view(Consistency::Linearizable, head.deadline).await?;
    let answer = check_outcome(before.preview(actor, command))?;
    let starts = outlook::later_start(&before.state, &answer.view.state);
    head.preview.get_or_init(|| Box::new(Preview { before, after: answer.view.clone(), starts }));
    Ok(answer)
}

fn check_outcome(answer: Reply) -> Result<Reply, ApiError> {
    match &answer.outcome {
        Outcome::Done(_) | Outcome::Counted(_) => Ok(answer),
        Outcome::Refused(refusal) => Err(ApiError::Refused(refusal.clone())),
        Outcome::Repeated { seq } => {
            Err(Unavailable::NotServing(format!("record {seq}, which answers this, cannot be read")).into())
        }
    }
}
