//! The last step of `serve --form`: a node that has caught up makes itself a voter.

use std::time::Duration;

use quartermaster_types::api::MemberRole;
use tokio::time::{Instant, sleep};

use crate::config::NodeFile;
use crate::replica::{Consistency, Phase, Replica, Unavailable};

/// How long one attempt may take.
const ATTEMPT: Duration = Duration::from_secs(10);
/// The pause before the next attempt.
const PAUSE: Duration = Duration::from_millis(500);

/// Tries until this node is no learner.
pub(super) async fn run(replica: Replica, file: NodeFile) {
    if replica.phase().wait_for(Phase::serves).await.is_err() {
        return;
    }
    while let Err(error) = promote(&replica, &file).await {
        tracing::debug!(%error, "this node does not know yet that it votes");
        sleep(PAUSE).await;
    }
}

async fn promote(replica: &Replica, file: &NodeFile) -> Result<(), Unavailable> {
    let deadline = Instant::now() + ATTEMPT;
    // After this, the list of members is up to date.
    replica.view(Consistency::Linearizable, deadline).await?;
    for member in replica.status().members {
        // A join that was interrupted has left a learner without a disk.
        if member.role == MemberRole::Learner && member.id < file.node && member.member.peer == file.peer {
            replica.remove(member.id, deadline).await?;
        }
    }
    replica.promote(file.node, deadline).await?;
    tracing::info!("this node votes");
    Ok(())
}
