//! Ensures that a failed command leaves no token, ticket or proof behind.
//!
//! These are credentials that the cluster creates and the command then prints or saves: an API token, a ticket with
//! which a new node joins, and a signed proof of a borrowed seat. The output file is therefore tried first, and a token
//! or ticket that still cannot be delivered is revoked.

use std::fs::OpenOptions;
use std::path::Path;

use quartermaster_client::{Client, Request};

use super::{Failure, files, print};

/// The size of a trial write. An empty file could be created even on a full disk, or beyond a quota.
const TRIAL_BYTES: usize = 4 << 10;

/// Checks that a new file can be written, before the credential for it is created.
pub fn check_writable(path: &Path) -> Result<(), Failure> {
    let is_private = true;
    files::write_new(path, &[0; TRIAL_BYTES], is_private)?;
    std::fs::remove_file(path).map_err(|error| files::cannot_write(path, &error))
}

/// Like [`check_writable`], but also accepts an existing file, which it leaves unchanged.
pub(super) fn check_overwritable(path: &Path) -> Result<(), Failure> {
    files::check_destination(path)?;
    if path.symlink_metadata().is_err() {
        return check_writable(path);
    }

    // Pipes and devices are not tried, because the reader of a pipe would take the trial for an empty file.
    if path.is_file() || path.is_dir() {
        OpenOptions::new().write(true).open(path).map_err(|error| files::cannot_write(path, &error))?;
    }
    Ok(())
}

/// Removes the credential at `path` if printing its details failed. A closed pipe does not count as a failure, because
/// the reader chose to stop.
pub fn keep_if_shown(path: &Path, shown: Result<(), Failure>) -> Result<(), Failure> {
    match shown {
        Err(failure) if failure != Failure::broken_pipe() => {
            drop(std::fs::remove_file(path));
            Err(failure)
        }
        _ => Ok(()),
    }
}

/// Revokes a token that could not be delivered, and returns `failure`.
pub(super) async fn revoke_token(client: &Client, id: u64, failure: Failure) -> Failure {
    revoke(client, Request::revoke_token(id), &format!("token {id}")).await;
    failure
}

/// Revokes a ticket that could not be delivered, and returns `failure`.
pub async fn revoke_ticket(client: &Client, node: u64, failure: Failure) -> Failure {
    revoke(client, Request::revoke_ticket(node), &format!("the ticket for node {node}")).await;
    failure
}

async fn revoke(client: &Client, request: Request, description: &str) {
    match client.send(request).await {
        Ok(_) => print::say(&format!("revoked {description}")),
        Err(error) => print::say(&format!("warning: cannot revoke {description}: {error}")),
    }
}
