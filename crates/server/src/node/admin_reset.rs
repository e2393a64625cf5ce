//! Applies the request that `cluster reset-admin` has left in the data directory.
//!
//! This is how an operator regains access when no administrator can sign in. The request contains a user name and a
//! password hash, and is signed with the key of the cluster's CA. The node looks for it once, when it starts.

use std::path::{Path, PathBuf};
use std::time::Duration;

use quartermaster_core::codec::sha256::Hash;
use quartermaster_core::domain::account::user::{Actor, Credential, UserCommand};
use quartermaster_core::domain::command::{Command, IdempotencyKey};
use quartermaster_core::domain::engine::origin::Origin;
use quartermaster_core::domain::engine::record::Outcome;
use quartermaster_core::domain::refusal::Refusal;
use quartermaster_replica::{Phase, Replica, Unavailable};
use quartermaster_system::identity::{AdminReset, IdentityError, NodeIdentity};
use tokio::time::{Instant, sleep};

/// Timeout for one attempt.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(30);
/// Delay between attempts.
const RETRY_DELAY: Duration = Duration::from_secs(2);
/// The client name that the journal records.
const CLIENT: &str = "quartermaster cluster reset-admin";

/// Proposes the reset request in `data_dir`, if any, retrying until it is accepted or refused. Then removes the file.
pub(super) async fn run(replica: Replica, data_dir: PathBuf) {
    let path = data_dir.join(AdminReset::FILE);
    if !path.exists() {
        return;
    }

    match read(&path, &data_dir.join("identity")) {
        Ok((request, id)) => propose_until_decided(&replica, &request, id).await,
        Err(error @ IdentityError::File { .. }) => {
            tracing::error!(%error, "cannot reset the administrator: make the file readable by this node's user, and restart the node");
            return;
        }
        Err(error) => {
            let path = path.display();
            tracing::error!(%path, %error, "cannot reset the administrator: the request is not for this cluster");
        }
    }

    if let Err(error) = std::fs::remove_file(&path) {
        tracing::warn!(path = %path.display(), %error, "cannot remove the administrator reset request");
    }
}

/// Reads a request and verifies it with the cluster's CA. Also returns the hash that identifies it.
fn read(path: &Path, identity: &Path) -> Result<(AdminReset, Hash), IdentityError> {
    let request = AdminReset::read(path)?;
    let id = request.verify(&NodeIdentity::load(identity)?.ca)?;
    Ok((request, id))
}

async fn propose_until_decided(replica: &Replica, request: &AdminReset, id: Hash) {
    let user = &request.admin;
    let mut last_logged = None;
    // A response may get lost. The key distinguishes a retry by this node from the reuse of an old request.
    let key = IdempotencyKey { key: uuid::Uuid::new_v4().to_string().into(), body: id };
    if replica.phase().wait_for(Phase::serves).await.is_err() {
        return;
    }

    loop {
        match propose(replica, request, &key).await {
            Ok(Outcome::Refused(Refusal::AdminResetUsed)) => {
                tracing::error!(user, "this administrator reset request has already been used; create a new one");
                return;
            }
            Ok(Outcome::Refused(refusal)) => {
                tracing::error!(user, ?refusal, "cannot reset the administrator: the cluster refused the request");
                return;
            }
            Ok(Outcome::Done(_) | Outcome::Counted(_) | Outcome::Repeated { .. }) => {
                tracing::warn!(user, "an administrator was reset at the operator's request");
                return;
            }
            // Log each reason only once.
            Err(error) if last_logged.as_ref() != Some(&error) => {
                tracing::warn!(user, %error, "cannot reset the administrator yet; retrying");
                last_logged = Some(error);
            }
            Err(_same) => {}
        }
        sleep(RETRY_DELAY).await;
    }
}

/// Proposes the request once.
async fn propose(replica: &Replica, request: &AdminReset, key: &IdempotencyKey) -> Result<Outcome, Unavailable> {
    let actor = Actor { user: "system".into(), credential: Credential::System };
    let origin = Origin { client: CLIENT.into(), ..Origin::default() };
    let deadline = Instant::now() + ATTEMPT_TIMEOUT;

    let name = request.admin.as_str().into();
    let password = request.password.reveal().into();
    let command = Command::User(UserCommand::ResetAdmin { request: key.body, name, password });
    Ok(replica.submit_from(Some(&origin), &actor, Some(key), &command, deadline).await?.outcome)
}
