//! Sends a mirror's writes, and collects what the cluster refuses.

use quartermaster_client::{Client, ClientError, Request};
use serde_json::Value;

use crate::Failure;

/// One comparison of the cluster with the server, and the writes that result from it.
pub(crate) struct Pass {
    pub(crate) client: Client,
    /// Why the cluster still differs.
    pub(crate) problems: Vec<String>,
    /// The number of writes that were applied, or that a preview would send.
    pub(super) changes: usize,
    /// The number of writes whose refusal is among the problems.
    pub(super) refusals: usize,
    /// True if nothing is sent.
    pub(super) is_preview: bool,
    source: String,
}

impl Pass {
    pub(super) fn new(client: &Client, source: &str) -> Pass {
        // The cluster's warnings are advice for a person, and `status` has those that last.
        let client = client.clone().with_warnings(|_| {});
        Pass { client, problems: Vec::new(), changes: 0, refusals: 0, is_preview: false, source: source.to_owned() }
    }

    pub(super) fn preview(client: &Client, source: &str) -> Pass {
        Pass { is_preview: true, ..Pass::new(client, source) }
    }

    /// Sends a write, and returns its response if it was applied. `action` is a phrase such as "remove license A".
    pub(crate) async fn write(&mut self, action: &str, request: Request) -> Result<Option<Value>, Failure> {
        match self.try_write(action, request).await {
            // Somebody has revoked the copy on purpose.
            Err(ClientError::Refused { error, .. }) if error.code == "license_revoked" => Ok(None),
            Err(error) if is_refusal(&error) => {
                self.problems.push(format!("cannot {action}: {}", Failure::from(error).message));
                self.refusals += 1;
                Ok(None)
            }
            other => Ok(other?),
        }
    }

    /// Like [`Pass::write`], but a refusal is no problem.
    pub(super) async fn write_if_possible(&mut self, action: &str, request: Request) -> Result<(), Failure> {
        match self.try_write(action, request).await {
            Err(error) if !is_refusal(&error) => Err(error.into()),
            _ => Ok(()),
        }
    }

    async fn try_write(&mut self, action: &str, request: Request) -> Result<Option<Value>, ClientError> {
        if self.is_preview {
            self.changes += 1;
            return Ok(None);
        }

        // The journal keeps a refused write forever, but no dry run. With the dry run first, a write is thus only sent
        // again once the cause of its refusal is gone, even across restarts of the agent.
        self.client.clone().with_dry_run().send(request.clone()).await?;
        let reply = self.client.send(request).await?;

        tracing::info!(source = self.source, change = action, "mirrored a change");
        self.changes += 1;
        reply.json().map(Some)
    }
}

/// Returns true if the cluster objects to this very write, so that the following ones may still succeed.
fn is_refusal(error: &ClientError) -> bool {
    matches!(error, ClientError::Refused { status, .. } if ![401, 408, 429].contains(status) && *status < 500)
}
