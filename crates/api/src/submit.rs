//! Submits commands to the replicated log, together with the idempotency key and origin from the request's headers.
//!
//! This module also applies the commands of dry runs.

use hyper::header::USER_AGENT;
use quartermaster_core::codec::sha256::sha256;
use quartermaster_core::domain::account::user::Actor;
use quartermaster_core::domain::command::{Command, IdempotencyKey};
use quartermaster_core::domain::engine::origin::{MAX_REASON_CHARS, Origin, client_address};
use quartermaster_core::domain::engine::record::Outcome;
use quartermaster_core::domain::license::outlook;
use quartermaster_core::domain::name::MAX_NAME_CHARS;
use quartermaster_core::domain::refusal::Refusal;
use quartermaster_core::domain::seat::SeatCommand;
use quartermaster_core::domain::state::OLDEST_SERVED_RULES;
use quartermaster_core::domain::time::{Moment, NEVER};
use quartermaster_core::domain::version::VersionedObject;
use quartermaster_core::projection::license::changes::only_in;
use quartermaster_core::projection::license::timeline::{Baseline, Comparison, Timeline};
use quartermaster_replica::{Consistency, Reply, Unavailable, View, check_rules_version};
use quartermaster_system::zone::Zone;

use super::error::{ApiError, BadRequest};
use super::request::Head;
use super::{Call, Context, condition};
use crate::auth::Credentials;

/// Maximum length of an `Idempotency-Key`.
pub const MAX_IDEMPOTENCY_KEY_BYTES: usize = 255;

/// The header in which a user gives a reason for the audit trail.
const REASON: &str = "quartermaster-reason";

/// Returns the request's id, address, client and reason for the audit trail.
///
/// # Errors
/// Fails if the reason is too long or is not printable UTF-8.
pub(super) fn origin(head: &Head) -> Result<Origin, BadRequest> {
    let invalid_reason = || BadRequest::BadHeader {
        name: "Quartermaster-Reason",
        what: format!("expected at most {MAX_REASON_CHARS} printable UTF-8 characters"),
    };
    let reason = match head.headers.get(REASON) {
        Some(value) => std::str::from_utf8(value.as_bytes()).map_err(|_not_utf8| invalid_reason())?.trim(),
        None => "",
    };
    if reason.chars().count() > MAX_REASON_CHARS || reason.chars().any(char::is_control) {
        return Err(invalid_reason());
    }

    let client = head.header(USER_AGENT).unwrap_or_default();
    Ok(Origin {
        request: head.id_text().into(),
        address: client_address(OLDEST_SERVED_RULES, head.peer),
        client: client.chars().take(MAX_NAME_CHARS).collect::<String>().into(),
        reason: reason.into(),
    })
}

/// Returns the request's idempotency key. `body` must not contain secrets, because its hash is written to the log.
///
/// # Errors
/// Fails if the header is empty or too long.
pub fn idempotency_key(head: &Head, body: &[u8]) -> Result<Option<IdempotencyKey>, BadRequest> {
    let Some(value) = head.headers.get("idempotency-key") else { return Ok(None) };
    let key = value.to_str().unwrap_or_default();
    if key.is_empty() || key.len() > MAX_IDEMPOTENCY_KEY_BYTES {
        let what = format!("expected 1 to {MAX_IDEMPOTENCY_KEY_BYTES} visible ASCII characters");
        return Err(BadRequest::BadHeader { name: "Idempotency-Key", what });
    }

    // The hash lets `decide` tell a retry from a different request that reuses the key.
    let path = head.path.join("/");
    let hash = sha256(&[head.method.as_str().as_bytes(), b"\n", path.as_bytes(), b"\n", body]);
    Ok(Some(IdempotencyKey { key: key.into(), body: hash }))
}

impl Call {
    /// Submits a command on behalf of the caller, binding the idempotency key to `body`. A refusal is returned as an
    /// [`ApiError`].
    ///
    /// This drops the call's view, because holding it would force the state machine to copy whatever it modifies.
    /// Afterwards, use the reply's view instead.
    ///
    /// # Errors
    /// Fails if the command is refused, or this node cannot serve it.
    pub async fn submit(&mut self, mut command: Command, body: &[u8]) -> Result<Reply, ApiError> {
        debug_assert!(
            self.route.is_versioned == VersionedObject::of(&command).is_some()
                || !self.route.path.starts_with("/api/v1/"),
            "{} must be `.versioned()` if and only if `VersionedObject::of` returns an object for its command",
            self.route.path
        );
        if self.route.is_versioned {
            command = condition::conditional(&self.head, command)?;
        }
        if self.head.dry_run {
            return preview(&self.cx, &self.head, &self.caller().actor, command).await;
        }

        self.view = None;
        let mut key = idempotency_key(&self.head, body)?;
        // Heartbeats ignore the key. A retry must renew the lease again instead of getting the first response. An
        // account's keys are also limited in number, and those of heartbeats would displace those of checkouts.
        if matches!(command, Command::Seat(SeatCommand::Heartbeat { .. })) {
            key = None;
        }

        // Usage reports have no origin in the audit trail, so the hot path does not allocate one.
        let is_usage = matches!(command, Command::ReportUsage { .. });
        let origin = if is_usage { None } else { Some(origin(&self.head)?) };

        if changes_licenses(&command) && self.route.path.starts_with("/api/v1/") {
            // The response's warnings come from a dry run, because the state after the write may include other writes.
            // A refusal is left to the real write, which records it, or finds that the request is a retry.
            let dry_run = Box::pin(preview(&self.cx, &self.head, &self.caller().actor, command.clone())).await;
            if let Err(error @ ApiError::Unavailable(_)) = dry_run {
                return Err(error);
            }
        }

        let reply = self.propose(origin.as_ref(), &command, key.as_ref());
        drop(command);
        self.check_reply(reply.await?, key.as_ref()).await
    }

    /// Proposes the command before the returned future is polled. The caller can then drop the command while it is
    /// still in the CPU cache, instead of after the reply arrives.
    fn propose<'a>(
        &'a self,
        origin: Option<&Origin>,
        command: &Command,
        key: Option<&IdempotencyKey>,
    ) -> impl Future<Output = Result<Reply, Unavailable>> + use<'a> {
        self.cx.replica.submit_from(origin, &self.caller().actor, key, command, self.head.deadline)
    }

    async fn check_reply(&self, reply: Reply, key: Option<&IdempotencyKey>) -> Result<Reply, ApiError> {
        self.head.record.set(reply.seq);

        if matches!(reply.outcome, Outcome::Refused(Refusal::CredentialStale))
            && let Some(credentials) = &self.credentials
        {
            // This case is rare, so box its future to avoid enlarging the future of every write.
            return Box::pin(self.submit_again(credentials, key, reply)).await;
        }
        check_outcome(reply)
    }

    /// Authenticates against the latest state, and resubmits the command if that gives a different actor. An actor
    /// includes the version of its credential, which the first attempt may have read from an outdated state.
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

        // `submit` has dropped the command, so decode it from the proposed bytes, which the reply keeps.
        let command = first.command().map_err(|error| Unavailable::ResultLost(error.to_string()))?;
        submit(&self.cx, &self.head, &caller.actor, key, &command).await
    }
}

/// Submits a command on behalf of an explicit actor, such as a user who is logging in.
///
/// # Errors
/// Fails if the command is refused, or this node cannot serve it.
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
    let reply = cx.replica.submit_from(Some(&origin), actor, key, command, head.deadline).await?;
    head.record.set(reply.seq);
    check_outcome(reply)
}

/// The states before and after a dry run.
#[derive(Debug, Clone)]
pub struct Preview {
    pub before: View,
    pub after: View,
    /// The start time of the affected license, if it is in the future.
    pub starts: Option<Moment>,
    /// True if the command can change which licenses count.
    pub changes_licenses: bool,
}

impl Preview {
    /// Returns the comparisons that show the later effects of a change of licenses.
    pub(crate) fn later(&self, baseline: Baseline) -> Vec<Vec<Comparison>> {
        let [before, after] = [&*self.before.state, &*self.after.state];
        let added = if self.changes_licenses {
            only_in(after, before).collect()
        } else if let Some(starts) = self.starts {
            // The preview of a license that is already installed only knows when it starts.
            after.licensing.licenses.values().filter(|license| license.starts == starts).map(AsRef::as_ref).collect()
        } else {
            return Vec::new();
        };

        let zone = Zone::named(&after.settings.zone);
        let end_of_next_day = |at: Moment| {
            let day = zone.local(at.into()).date().checked_add_days(chrono::Days::new(2));
            day.and_then(|day| zone.moment(day.into())).map_or(NEVER, |midnight| Moment(midnight.millis()))
        };
        Timeline { before, after, added, end_of_next_day: &end_of_next_day }.comparisons(baseline)
    }
}

const fn changes_licenses(command: &Command) -> bool {
    matches!(
        command,
        Command::InstallLicense { .. }
            | Command::RemoveLicense { .. }
            | Command::RevokeLicense { .. }
            | Command::GrantBuiltin { .. }
            | Command::ActivateGroup { .. }
            | Command::TrustKey(_)
            | Command::DistrustKey { .. }
    )
}

/// Returns the state that a dry run starts from.
pub(crate) async fn latest_view(cx: &Context, head: &Head) -> Result<View, ApiError> {
    let mut view = cx.replica.view(Consistency::Linearizable, head.deadline).await?;
    // The view's time may lag by a second. It is advanced, so that a dry run accepts a license that has only just
    // become valid, as a real write would.
    if let Some(now) = cx.replica.now() {
        view = view.exactly_at(now);
    }
    Ok(view)
}

/// Decides a command against a view without proposing it.
pub(crate) fn decide(view: &View, actor: &Actor, command: Command) -> Result<Reply, ApiError> {
    check_rules_version(view.state.rules, &command)?;
    check_outcome(view.preview(actor, command))
}

/// Decides a command against the latest state, and keeps the states before and after it for the response.
async fn preview(cx: &Context, head: &Head, actor: &Actor, command: Command) -> Result<Reply, ApiError> {
    let before = latest_view(cx, head).await?;
    let changes_licenses = changes_licenses(&command);
    let reply = decide(&before, actor, command)?;
    let starts = outlook::later_start(&before.state, &reply.view.state);
    head.preview.get_or_init(|| Box::new(Preview { before, after: reply.view.clone(), starts, changes_licenses }));
    Ok(reply)
}

fn check_outcome(reply: Reply) -> Result<Reply, ApiError> {
    match &reply.outcome {
        Outcome::Done(_) | Outcome::Counted(_) => Ok(reply),
        Outcome::Refused(refusal) => Err(ApiError::Refused(refusal.clone())),
        Outcome::Repeated { seq } => {
            Err(Unavailable::ResultLost(format!("cannot read record {seq}, which contains the result of this request"))
                .into())
        }
    }
}
