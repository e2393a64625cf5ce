//! Resets a lost administrator: proposes the request that the operator has left in the data directory.

use std::path::{Path, PathBuf};
use std::time::Duration;

use quartermaster_core::domain::account::user::{Actor, Credential, UserCommand};
use quartermaster_core::domain::command::{Command, IdempotencyKey};
use quartermaster_core::domain::name::Hash;
use quartermaster_core::domain::origin::Origin;
use quartermaster_core::domain::record::Outcome;
use quartermaster_core::domain::refusal::Refusal;
use quartermaster_core::domain::state::RULES_6;
use quartermaster_replica::identity::{AdminReset, IdentityError, NodeIdentity};
use quartermaster_replica::{Consistency, MemberStatus, Phase, Replica, Unavailable};
use tokio::time::{Instant, sleep};

/// How long one attempt may take.
const ATTEMPT: Duration = Duration::from_secs(30);
/// The pause before the next attempt.
const PAUSE: Duration = Duration::from_secs(2);
/// For how long a member may be away until the cluster adopts new rules without it: nobody can remove it now.
const ABSENCE: Duration = Duration::from_secs(300);
/// What the journal names as the client.
const CLIENT: &str = "quartermaster cluster reset-admin";

/// Proposes the request in `data_dir`, if there is one, until the cluster has decided it. Then removes the file.
pub(super) async fn run(replica: Replica, data_dir: PathBuf) {
    let path = data_dir.join(AdminReset::FILE);
    if !path.exists() {
        return;
    }
    match read(&path, &data_dir.join("identity")) {
        Ok((request, id)) => propose_until_decided(&replica, &request, id).await,
        Err(error @ IdentityError::File { .. }) => {
            tracing::error!(%error, "no administrator was reset: give the file to this node's user, and restart the node");
            return;
        }
        Err(error) => {
            let path = path.display();
            tracing::error!(%path, %error, "no administrator was reset: this request is not for this cluster");
        }
    }
    if let Err(error) = std::fs::remove_file(&path) {
        tracing::warn!(path = %path.display(), %error, "the request to reset an administrator cannot be removed");
    }
}

fn read(path: &Path, identity: &Path) -> Result<(AdminReset, Hash), IdentityError> {
    let request = AdminReset::read(path)?;
    let id = request.verify(&NodeIdentity::load(identity)?.ca)?;
    Ok((request, id))
}

async fn propose_until_decided(replica: &Replica, request: &AdminReset, id: Hash) {
    let user = &request.admin;
    let (mut shown, begin) = (None, Instant::now());
    // an answer may get lost: the key tells this node's own request from one that was used before
    let key = IdempotencyKey { key: uuid::Uuid::new_v4().to_string().into(), body: id };
    if replica.phase().wait_for(Phase::serves).await.is_err() {
        return;
    }
    loop {
        match propose(replica, request, &key, begin.elapsed() > ABSENCE).await {
            Ok(Outcome::Refused(Refusal::AdminResetUsed)) => {
                tracing::error!(
                    user,
                    "this request to reset an administrator was carried out before; create a new one"
                );
                return;
            }
            Ok(Outcome::Refused(refusal)) => {
                tracing::error!(user, ?refusal, "no administrator was reset: the cluster refuses the request");
                return;
            }
            Ok(Outcome::Done(_) | Outcome::Counted(_) | Outcome::Repeated { .. }) => {
                tracing::warn!(user, "an administrator was reset, as the operator's request says");
                return;
            }
            // The same reason is logged once, however long it lasts.
            Err(error) if shown.as_ref() != Some(&error) => {
                tracing::warn!(user, %error, "the request to reset an administrator waits");
                shown = Some(error);
            }
            Err(_same) => {}
        }
        sleep(PAUSE).await;
    }
}

/// Proposes the request once. Before the upgrade to the rules that know it, has the cluster adopt these first: nobody
/// else might have the right to do so.
async fn propose(
    replica: &Replica,
    request: &AdminReset,
    key: &IdempotencyKey,
    without_absent: bool,
) -> Result<Outcome, Unavailable> {
    let actor = Actor { user: "system".into(), credential: Credential::System };
    let origin = Origin { client: CLIENT.into(), ..Origin::default() };
    let deadline = Instant::now() + ATTEMPT;
    let current = replica.view(Consistency::Linearizable, deadline).await?.state.rules;
    if current < RULES_6 {
        let mut status = replica.status();
        if without_absent {
            status.members.retain(MemberStatus::is_recent);
        }
        let rules = status.newest_common_rules(current)?;
        replica.submit_from(Some(&origin), &actor, None, &Command::UpgradeRules { rules }, deadline).await?;
    }
    let (name, password) = (request.admin.as_str().into(), request.password.reveal().into());
    let command = Command::User(UserCommand::ResetAdmin { request: key.body, name, password });
    Ok(replica.submit_from(Some(&origin), &actor, Some(key), &command, deadline).await?.outcome)
}
