//! Tracks when tokens were last used. Uses are written to the log in batches, so that requests never wait for this.
//!
//! The time is only approximate: a use is *due* to be recorded only if the token has no recent recorded use.

use std::collections::BTreeSet;

use parking_lot::Mutex;
use quartermaster_core::domain::account::token_use::{MAX_USES, is_due};
use quartermaster_core::domain::account::user::{Actor, Credential, Token, UserCommand};
use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::state::State;
use quartermaster_replica::{Consistency, Replica, Unavailable};
use tokio::time::Instant;

/// The ids of tokens whose use has not been recorded yet. The set is bounded by the number of tokens.
#[derive(Debug, Default)]
pub(super) struct PendingUses(Mutex<BTreeSet<u64>>);

impl PendingUses {
    pub(super) fn note(&self, state: &State, token: &Token) {
        if is_due(state, token) {
            self.0.lock().insert(token.id);
        }
    }

    /// Writes the pending uses to the log. On failure, the remaining ones are kept for the next call.
    pub(super) async fn record(&self, replica: &Replica, deadline: Instant) -> Result<(), Unavailable> {
        let noted: Vec<u64> = self.0.lock().iter().copied().collect();
        let actor = Actor { user: "system".into(), credential: Credential::System };
        for batch in noted.chunks(MAX_USES) {
            let ids = still_due(&replica.view(Consistency::Stale, deadline).await?.state, batch);
            if !ids.is_empty() {
                let command = Command::User(UserCommand::RecordTokenUse { ids });
                replica.submit(&actor, None, &command, deadline).await?;
            }

            let mut pending = self.0.lock();
            for id in batch {
                pending.remove(id);
            }
        }
        Ok(())
    }
}

/// Filters out tokens that no longer exist or whose use another node has recorded in the meantime.
fn still_due(state: &State, ids: &[u64]) -> Vec<u64> {
    let tokens = ids.iter().filter_map(|id| state.accounts.tokens.get(*id));
    tokens.filter(|token| is_due(state, token)).map(|token| token.id).collect()
}
