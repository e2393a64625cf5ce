//! Logs forbidden writes and rejected licenses. Most of them are never proposed, so the journal has no record of them.

use quartermaster_core::domain::refusal::Refusal;
use quartermaster_presentation::refusal_messages::truncate;

use super::Call;
use super::error::ApiError;
use super::request::Head;
use crate::auth::AuthError;
use crate::auth::failure_log::FailureLog;

/// The log of rejected writes. It does not share its limit with failed logins, because anyone can cause those, and
/// could then hide what is tried with a stolen token.
pub struct RejectedWrites(FailureLog);

impl Default for RejectedWrites {
    fn default() -> RejectedWrites {
        RejectedWrites(FailureLog::new("rejected writes"))
    }
}

impl RejectedWrites {
    /// Logs the error of a write if it is about a missing permission or an unacceptable license.
    pub fn record(&self, head: &Head, user: &str, error: &ApiError) {
        match error {
            ApiError::AuthError(AuthError::Forbidden { needs }) | ApiError::Refused(Refusal::NotAllowed { needs }) => {
                self.forbidden(head, user, &format!("requires the `{}` permission", needs.name()));
            }
            ApiError::License(problem) => self.license(head, user, &problem.to_string()),
            _ => {}
        }
    }

    /// Logs a write that the user may not make.
    pub(super) fn forbidden(&self, head: &Head, user: &str, reason: &str) {
        self.log("write forbidden", head, user, reason);
    }

    /// Logs a license that was rejected before it was proposed.
    pub(super) fn license(&self, head: &Head, user: &str, reason: &str) {
        self.log("license rejected", head, user, reason);
    }

    fn log(&self, message: &str, head: &Head, user: &str, reason: &str) {
        if !self.0.admits() {
            return;
        }

        // The client controls these texts. The log escapes them because they are recorded as strings.
        let path = truncate(&head.display_path());
        let reason = truncate(reason);
        tracing::warn!(
            user,
            address = %head.peer.to_canonical(),
            method = head.method.as_str(),
            path,
            reason,
            dry_run = head.dry_run,
            request = head.id_text(),
            "{message}"
        );
    }
}

impl Call {
    /// Logs a handler's error with [`RejectedWrites::record`], unless the request is a read or has no caller.
    pub(super) fn log_rejection(&self, error: &ApiError) {
        if let Some(caller) = &self.caller
            && !self.route.reads()
        {
            self.cx.rejected_writes.record(&self.head, &caller.actor.user, error);
        }
    }
}
