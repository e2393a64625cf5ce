//! Applies `initial_retention_bytes` to a cluster that this node has created. The retention limits how much disk
//! space the journal's usage records may take. It is a setting of the whole cluster, so changing it takes a write.
//!
//! The value waits in a file from the creation of the cluster until it has been committed. A crash therefore does not
//! lose it, and the setting never affects a cluster that already existed.

use std::io;
use std::path::Path;

use quartermaster_core::domain::account::right::live_user;
use quartermaster_core::domain::account::user::{Actor, Credential};
use quartermaster_core::domain::cluster::settings::{ChangeSettings, Settings};
use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::engine::origin::Origin;
use quartermaster_core::domain::engine::record::Outcome;
use quartermaster_replica::{Consistency, Replica, Unavailable};
use quartermaster_system::durable;
use tokio::time::Instant;

/// The file's name within a data directory.
pub(crate) const FILE: &str = "initial-retention";

/// Records the value in the data directory of a new cluster's first node.
pub(crate) fn record(data_dir: &Path, bytes: u64) -> io::Result<()> {
    durable::replace(&data_dir.join(FILE), bytes.to_string().as_bytes(), durable::PRIVATE)
}

/// Proposes the recorded value, if any, in the name of the cluster's first administrator.
pub(super) async fn apply(
    replica: &Replica,
    data_dir: &Path,
    admin: &str,
    deadline: Instant,
) -> Result<(), Unavailable> {
    let path = data_dir.join(FILE);
    let Some(bytes) = quartermaster_types::text::read(&path).ok().and_then(|text| text.parse::<u64>().ok()) else {
        return Ok(());
    };

    // Nothing is proposed if the retention has been changed since, or if the administrator can no longer act.
    let password_version = {
        let view = replica.view(Consistency::Linearizable, deadline).await?;
        let is_unchanged = view.state.settings.retention_bytes == Settings::default().retention_bytes;
        if is_unchanged { live_user(&view.state, admin).map(|user| user.password_version) } else { None }
    };

    if let Some(version) = password_version {
        // A write names the version of the password that its user signed in with. The password itself is not needed.
        let actor = Actor { user: admin.into(), credential: Credential::Password { version } };
        let origin = Origin {
            client: "quartermaster serve".into(),
            reason: "initial_retention_bytes".into(),
            ..Origin::default()
        };
        let command = Command::ChangeSettings {
            settings: ChangeSettings { retention_bytes: Some(bytes), ..ChangeSettings::default() },
            schedule: None,
        };
        match replica.submit_from(Some(&origin), &actor, None, &command, deadline).await?.outcome {
            Outcome::Refused(refusal) => tracing::error!(?refusal, "cannot set the initial retention"),
            _ => tracing::info!(bytes, "set the initial retention"),
        }
    }

    if let Err(error) = std::fs::remove_file(&path).and_then(|()| durable::sync_dir(data_dir)) {
        tracing::warn!(path = %path.display(), %error, "cannot remove the initial retention");
    }
    Ok(())
}
