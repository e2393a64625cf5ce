//! Scheduled backups. The nodes that have a `backup_folder` take turns: each node delays its start according to its
//! place in the rotation, and the first one that commits a `Begin` command creates the backup.
//!
//! A node deletes only the backups that it has created and can still read.

use std::fs::{self, File, OpenOptions};
use std::io::{self, BufWriter};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command as Process, Stdio};
use std::sync::Arc;
use std::time::Duration;

use chrono::{DateTime, Utc};
use quartermaster_api::backup::{self, Head, write};
use quartermaster_core::domain::account::user::{Actor, Credential};
use quartermaster_core::domain::cluster::backup::{Backup, BackupCommand, BackupEvent};
use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::engine::record::Outcome;
use quartermaster_core::domain::event::Event;
use quartermaster_core::domain::state::State;
use quartermaster_core::domain::time::Moment;
use quartermaster_replica::{BackupFiles, Consistency, Phase, Replica, Unavailable, resume_panic};
use quartermaster_system::durable;
use quartermaster_system::identity::{CurrentSigner, Signer};
use quartermaster_system::room::{self, CheckedWriter, KEEP_FREE_VARIABLE};
use tokio::time::{Instant, sleep};

/// How often to check whether a backup is due.
const POLL_INTERVAL: Duration = Duration::from_secs(5);
/// Delay between the turns of two nodes, in milliseconds. It gives a node time to learn that another one has started.
const TURN_MS: u64 = 15_000;
/// Delay after a failed backup, in milliseconds.
const RETRY_MS: u64 = 300_000;
/// Timeout for one read or proposal.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(30);
/// Maximum number of attempts to record the result of a backup.
const MAX_ATTEMPTS: u32 = 20;

/// The task that creates scheduled backups.
pub(super) struct BackupTask {
    pub(super) replica: Replica,
    pub(super) node: u64,
    pub(super) folder: PathBuf,
    /// The CA certificate, used to verify each new backup.
    pub(super) ca: PathBuf,
    pub(super) signer: CurrentSigner,
}

/// A backup that has been saved and verified.
#[derive(Default)]
struct SavedBackup {
    /// The last record that it contains.
    seq: u64,
    bytes: u64,
}

impl BackupTask {
    /// Creates backups when they are due, until the task is aborted.
    pub(super) async fn run(self) {
        if self.replica.phase().wait_for(Phase::serves).await.is_err() {
            return;
        }

        let this = Arc::new(self);
        this.warn_if_missing().await;
        this.end_interrupted().await;

        loop {
            sleep(POLL_INTERVAL).await;
            let deadline = Instant::now() + ATTEMPT_TIMEOUT;
            let Ok(view) = this.replica.view(Consistency::Stale, deadline).await else { continue };
            let members: Vec<u64> = this.replica.status().members.iter().map(|member| member.id).collect();
            let is_due = due(&view.state, this.node, &members).is_some_and(|due| view.state.now >= due);
            drop(view);
            if is_due && this.begin().await {
                this.make().await;
            }
        }
    }

    /// Warns if the folder is missing. It is never created, because under an unmounted share it would end up on the
    /// node's own disk.
    async fn warn_if_missing(&self) {
        let folder = self.folder.clone();
        if !tokio::task::spawn_blocking(move || folder.is_dir()).await.map_err(resume_panic).unwrap_or(true) {
            let folder = self.folder.display();
            tracing::warn!(%folder, "backup_folder is not a directory that this user can access; backups will fail \
                until this is fixed");
        }
    }

    /// If this node crashed during a backup, marks that backup as failed, so that other nodes need not wait for it.
    async fn end_interrupted(&self) {
        let Ok(view) = self.replica.view(Consistency::Linearizable, Instant::now() + ATTEMPT_TIMEOUT).await else {
            return;
        };
        let running = view.state.backups.running;
        drop(view);
        if let Some((_, began)) = running.filter(|(node, _)| *node == self.node) {
            self.end(began, Err(io::Error::other("the node stopped during the backup"))).await;
        }
    }

    /// Tries to claim the next backup. Returns true if the cluster granted it to this node.
    async fn begin(&self) -> bool {
        let begin = BackupCommand::Begin { node: self.node };
        match self.propose(begin).await {
            Ok(Outcome::Done(events)) => {
                events.iter().any(|event| matches!(event, Event::Backup(BackupEvent::Began { .. })))
            }
            Ok(_) | Err(_) => false,
        }
    }

    /// Creates the backup that this node has claimed, and records the result.
    async fn make(self: &Arc<Self>) {
        let view = match self.replica.view(Consistency::Stale, Instant::now() + ATTEMPT_TIMEOUT).await {
            Ok(view) => view,
            // Without a view of the state, the cluster time at the start is unknown.
            Err(error) => return self.end(Moment(0), Err(io::Error::other(error))).await,
        };
        let head = Head::new(&view.state, self.node);
        let began = view.state.now;
        let keep = view.state.backups.keep as usize;
        // Release the view early: while it is held, every part of the state that changes has to be copied.
        drop(view);

        let result = self.save(head, keep).await;
        self.end(began, result).await;
    }

    /// Records the result of a backup in the cluster.
    async fn end(&self, began: Moment, result: io::Result<SavedBackup>) {
        let (SavedBackup { seq, bytes }, error) = match result {
            Ok(saved) => (saved, String::new()),
            Err(error) => {
                tracing::error!(folder = %self.folder.display(), %error, "the scheduled backup failed");
                (SavedBackup::default(), error.to_string())
            }
        };

        // `ended` is a placeholder, which the cluster replaces with its own time.
        let end = Backup { node: self.node, began, ended: began, seq, bytes, error: error.into(), scheduled: true };
        for _ in 0..MAX_ATTEMPTS {
            if self.propose(BackupCommand::End(end.clone())).await.is_ok() {
                return;
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Saves a backup, verifies it, and removes all but the latest `keep` backups.
    async fn save(self: &Arc<Self>, head: Head, keep: usize) -> io::Result<SavedBackup> {
        let signer = self.signer.at(head.made).map_err(io::Error::other)?;
        let files = self.replica.backup().await.map_err(io::Error::other)?;
        // The head is the backup file's header. Only now is it known up to which journal record the files reach.
        let head = head.at(files.seq, &files.digest);

        let this = Arc::clone(self);
        let work = move || {
            let prefix = format!("{}-node{}-", head.cluster_id, this.node);
            let made = DateTime::from_timestamp(i64::try_from(head.made).unwrap_or_default(), 0).unwrap_or_default();
            let name = format!("{prefix}{}.backup", made.with_timezone(&Utc).format("%Y%m%dT%H%M%SZ"));
            let path = this.folder.join(name);

            clear_parts(&this.folder, &prefix)?;
            // Also prune beforehand, so that lowering `keep` can make room in a full folder.
            remove_old(&this.folder, &prefix, keep)?;

            // The file gets its final name only after verification. Temporary files are removed even after a failure.
            let part = path.with_extension("part");
            let save = || {
                write_part(&head, &files, &signer, &part)?;
                drop(files);
                verify_backup(&part, &this.ca)?;
                durable::rename(&part, &path)
            };
            save().and(clear_parts(&this.folder, &prefix))?;

            let bytes = fs::metadata(&path)?.len();
            tracing::info!(path = %path.display(), record = head.seq, bytes, "saved and verified a backup");
            remove_old(&this.folder, &prefix, keep)?;
            Ok::<_, io::Error>(SavedBackup { seq: head.seq, bytes })
        };

        let result = tokio::task::spawn_blocking(work).await?;
        result.map_err(|error| io::Error::other(format!("{}: {error}", self.folder.display())))
    }

    async fn propose(&self, command: BackupCommand) -> Result<Outcome, Unavailable> {
        let actor = Actor { user: "system".into(), credential: Credential::System };
        let command = Command::Backup(command);
        let deadline = Instant::now() + ATTEMPT_TIMEOUT;
        Ok(self.replica.submit(&actor, None, &command, deadline).await?.outcome)
    }
}

/// Returns the time at which this node should start the next backup, or `None` if none is scheduled or one is running.
///
/// For example, if node 2 of the nodes 1, 2 and 3 made the last backup, node 3 starts as soon as the next one is due,
/// and node 1 steps in one turn later. Node 2 waits one turn for each member, which makes three.
fn due(state: &State, node: u64, members: &[u64]) -> Option<Moment> {
    let backups = &state.backups;
    if backups.every_ms == 0 || backups.running(state.now).is_some() {
        return None;
    }

    // A backup dated in the future was made before cluster time was set back, and must not delay the next one.
    let last = backups.last_scheduled.as_ref().filter(|last| last.began.max(last.ended) <= state.now);
    // The first backup is due at once.
    let Some(last) = last else { return Some(Moment(0)) };
    let due = if last.error.is_empty() {
        last.began.plus_ms(backups.every_ms)
    } else {
        last.ended.plus_ms(backups.every_ms.min(RETRY_MS))
    };

    // The rotation continues after the node that made the last backup. That node itself comes last.
    let (after, before): (Vec<u64>, Vec<u64>) = members.iter().partition(|member| **member > last.node);
    let position = after.iter().chain(&before).position(|member| *member == node);
    let turn = match position {
        Some(position) if node != last.node => position,
        _ => members.len(),
    };
    Some(due.plus_ms(TURN_MS * turn as u64))
}

/// Writes a backup to the new file `path`, if there is room for it and for its verification.
fn write_part(head: &Head, files: &BackupFiles, signer: &Signer, path: &Path) -> io::Result<()> {
    let file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(path)?;
    let bytes = fs::read_dir(files.dir())?.map(|entry| Ok(entry?.metadata()?.len())).sum::<io::Result<u64>>()?;
    room::check_backup(&file, bytes, &temporary_dir(path))?;

    let written = write(head, files.dir(), signer, BufWriter::new(CheckedWriter::new(&file)));
    if written.is_err() && files.is_cancelled() {
        return Err(io::Error::other("the backup was cancelled because the node's disk is nearly full"));
    }
    written?;
    file.sync_all()
}

/// Returns the fallback directory for verifying a backup if there is no room next to its file. Without TMPDIR, this is
/// the file's own directory again. /tmp is no default, because it may be in memory or on the node's data disk.
fn temporary_dir(file: &Path) -> PathBuf {
    std::env::var_os("TMPDIR").map_or_else(|| file.with_file_name(""), PathBuf::from)
}

/// Verifies a backup in a child process, so that the memory for the second copy of the state is freed afterwards.
fn verify_backup(file: &Path, ca: &Path) -> io::Result<()> {
    // On Linux, `current_exe` names a missing file once an upgrade has replaced the binary.
    let program = if cfg!(target_os = "linux") { PathBuf::from("/proc/self/exe") } else { std::env::current_exe()? };
    let mut verify = Process::new(program);
    verify.args(["backup", "verify"]).arg(file).arg("--ca").arg(ca).env_clear();
    verify.env("TMPDIR", temporary_dir(file));
    verify.envs(std::env::var_os(KEEP_FREE_VARIABLE).map(|size| (KEEP_FREE_VARIABLE, size)));

    let output = verify.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::piped()).output()?;
    if output.status.success() {
        return Ok(());
    }
    Err(io::Error::other(format!("backup verification failed: {}", String::from_utf8_lossy(&output.stderr).trim())))
}

/// Returns the files in `folder` whose names have this prefix and ending.
fn own_files(folder: &Path, prefix: &str, suffix: &str) -> io::Result<Vec<PathBuf>> {
    let mut files = Vec::new();
    for entry in fs::read_dir(folder)? {
        let name = entry?.file_name();
        if name.to_str().is_some_and(|name| name.starts_with(prefix) && name.ends_with(suffix)) {
            files.push(folder.join(name));
        }
    }
    Ok(files)
}

/// Removes the temporary files of an interrupted backup or verification.
fn clear_parts(folder: &Path, prefix: &str) -> io::Result<()> {
    own_files(folder, prefix, ".part")?.iter().try_for_each(fs::remove_file)?;
    own_files(folder, &format!(".{prefix}"), ".check")?.iter().try_for_each(fs::remove_dir_all)
}

/// Keeps the `keep` backups with the latest records. The dates in file names are ignored, as a clock may be wrong.
fn remove_old(folder: &Path, prefix: &str, keep: usize) -> io::Result<()> {
    let mut files = Vec::new();
    for path in own_files(folder, prefix, ".backup")? {
        match File::open(&path).map_err(backup::BackupError::Read).and_then(backup::head) {
            Ok(head) => files.push((head.seq, path)),
            Err(error) => tracing::warn!(path = %path.display(), %error, "cannot read a backup; leaving it in place"),
        }
    }
    files.sort();
    files.iter().rev().skip(keep).try_for_each(|(_, path)| fs::remove_file(path))
}

#[cfg(test)]
mod tests {
    use quartermaster_core::domain::cluster::backup::Backups;
    use quartermaster_system::identity::{ClusterCa, NodeIdentity};

    use super::*;

    #[test]
    fn nodes_take_turns_and_the_next_one_steps_in() {
        let last = Backup {
            node: 2,
            began: Moment(1_000_000),
            ended: Moment(1_050_000),
            seq: 7,
            bytes: 9,
            error: "".into(),
            scheduled: true,
        };
        let with = |last: Backup| {
            let backups = Backups { every_ms: 3_600_000, last_scheduled: Some(last), ..Backups::default() };
            State { backups: Arc::new(backups), now: Moment(2_000_000), ..State::default() }
        };
        let state = with(last.clone());
        let turns = [3, 1, 2].map(|node| due(&state, node, &[1, 2, 3]).expect("scheduled").0 - 4_600_000);
        assert_eq!(turns, [0, TURN_MS, 3 * TURN_MS]);
        let failed = with(Backup { error: "disk full".into(), ..last });
        assert_eq!(due(&failed, 3, &[1, 2, 3]), Some(Moment(1_050_000 + RETRY_MS)));
        let alone = due(&failed, 2, &[2]).expect("scheduled");
        assert_eq!(alone, Moment(1_050_000 + RETRY_MS + TURN_MS));
        assert_eq!(due(&State::default(), 1, &[1]), None, "none are scheduled");
        assert_eq!(due(&State { now: Moment(5), ..state }, 2, &[2]), Some(Moment(0)), "time was set back");
    }

    #[test]
    fn the_backups_with_the_newest_records_are_kept() {
        let [folder, empty] = [(); 2].map(|()| tempfile::tempdir().expect("a directory"));
        let path = |date: &str| folder.path().join(format!("c-{date}.backup"));
        let ca = ClusterCa::create("c").expect("a CA");
        let signer = Signer::new(&NodeIdentity {
            ca: ca.certificate().to_owned(),
            node: ca.issue_node(1).expect("a certificate"),
            api: ca.issue_api(1, &["localhost".to_owned()]).expect("a certificate"),
        })
        .expect("a signer");
        for (date, seq) in [("0402", 5), ("0303", 6), ("0304", 7)] {
            let (head, file) = (Head::new(&State::default(), 1).at(seq, &[0; 32]), File::create(path(date)));
            write(&head, empty.path(), &signer, file.expect("created")).expect("written");
        }
        fs::write(path("0305"), "damaged").expect("written");
        remove_old(folder.path(), "c-", 2).expect("removed");
        assert_eq!(["0402", "0303", "0304", "0305"].map(|date| path(date).exists()), [false, true, true, true]);
    }
}
