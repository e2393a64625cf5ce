//! `backup`: saves the cluster's entire state to a single file, and verifies backup files.
//!
//! A backup is a signed archive whose *head* describes the cluster and the last record. It is verified in two stages.
//! Unpacking checks the checksums, and the signature if `authority`, the CA's certificate, is given. Loading then
//! checks the state and the journal, which this build cannot do for a backup from a newer version.

mod save;

use std::cell::Cell;
use std::fs;
use std::io::{self, BufReader, Read};
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};

use clap::{Args, Subcommand};
use quartermaster_api::backup::{self, BackupError, Contents, Head};
use quartermaster_core::domain::state::State;
use quartermaster_system::open_files::lock;
use quartermaster_system::room::{Keep, is_check_due};
use serde_json::{Value, json};
use uuid::Uuid;

use self::save::Save;
use super::print::{self, Field, Kind};
use super::{Context, Failure, ServerCommand, blocking, files};

const EXAMPLES: &str = "\
Examples:
  quartermaster backup save eu-1.backup
  quartermaster backup save - | age --recipients-file recipients.txt > eu-1.backup.age
  quartermaster backup inspect eu-1.backup
  quartermaster backup verify eu-1.backup --ca operator/ca.pem
  quartermaster settings set --backup-every 6h --backup-keep 14";

#[derive(Debug, Args)]
pub(super) struct Backup {
    #[command(subcommand)]
    command: BackupCommand,
}

#[derive(Debug, Subcommand)]
#[command(after_help = EXAMPLES)]
enum BackupCommand {
    /// Save a backup of the cluster, and verify that it can be loaded
    Save(Save),
    /// Show a backup's cluster, time and contents (offline)
    Inspect {
        /// Backup file
        file: PathBuf,
    },
    /// Verify a backup's checksums and signature, and that it can be loaded (offline)
    Verify {
        /// Backup file
        file: PathBuf,
    },
}

const HEAD: [Field; 12] = [
    ("Cluster", "/cluster", Kind::Plain),
    ("Id", "/cluster_id", Kind::Plain),
    ("Last record", "/seq", Kind::Plain),
    ("Time", "/time", Kind::ExactTime),
    ("Digest", "/digest", Kind::Plain),
    ("Rules", "/rules", Kind::Plain),
    ("Created by", "/made_by", Kind::Plain),
    ("Licenses", "/counts/licenses", Kind::Plain),
    ("Pools", "/counts/pools", Kind::Plain),
    ("Slaves", "/counts/slaves", Kind::Plain),
    ("Users", "/counts/users", Kind::Plain),
    ("Seats held", "/counts/seats", Kind::Plain),
];

impl Backup {
    pub(super) const fn is_offline(&self) -> bool {
        !matches!(self.command, BackupCommand::Save(_))
    }
}

impl ServerCommand for Backup {
    async fn run(self, context: &Context) -> Result<(), Failure> {
        match self.command {
            BackupCommand::Save(save) => save.run(context).await,
            BackupCommand::Inspect { file } => {
                let head = backup::head(BufReader::new(files::open(&file)?)).map_err(|error| invalid(&file, error))?;
                context.out.one(&head_json(&head), &HEAD)
            }
            BackupCommand::Verify { file } => {
                let authority = context.client.ca_text()?;
                let checks_signature = authority.is_some();
                let VerifiedBackup { head, loaded } = verify(&file, &file, authority).await?;
                loaded.map_err(|error| invalid(&file, error))?;

                context.out.one(&head_json(&head), &HEAD)?;
                context.out.say(if checks_signature {
                    "the backup is intact, can be loaded, and was signed by a node with a certificate from this CA"
                } else {
                    "the backup is intact and can be loaded; add --ca FILE to verify its signature"
                });
                Ok(())
            }
        }
    }
}

fn head_json(head: &Head) -> Value {
    let mut value = json!(head);
    value["made_by"] = json!(format!("node {}, version {}", head.node, head.version));
    value
}

/// The message for a backup that differs only in bytes that a restore does not need.
pub(super) const NOT_EXACT: &str = "the archive was modified, but the files in it are intact and can be restored";

pub(super) fn invalid(file: &Path, error: BackupError) -> Failure {
    let file = file.display();
    let cause = print::plain(&error.to_string());
    match error {
        BackupError::Write(_) => Failure::usage(format!("cannot unpack {file}: {cause}")),
        BackupError::Read(_) | BackupError::Changed(_) => Failure::refused(format!("{file}: {cause}")),
        BackupError::Newer { .. } => Failure::refused(format!("{file}: {cause}"))
            .hint("the backup's checksums are correct; upgrade quartermaster on this host to verify or restore it"),
        BackupError::OtherAuthority(_) => Failure::refused(format!("{file}: {cause}")).hint(
            "--ca must contain the cluster's CA at the time of the backup: if the CA was replaced, use ca.pem from the \
                 old operator directory; behind a proxy, append the cluster's ca.pem to the proxy's CA file",
        ),
    }
}

/// A temporary directory for a backup's files. One left by a killed process is removed by the next command that needs it.
struct WorkDir {
    path: PathBuf,
    /// Prevents concurrent verifications from using the directory.
    _lock: fs::File,
}

impl WorkDir {
    fn create(parent: &Path, file: &Path) -> io::Result<WorkDir> {
        let path = parent.join(format!(".{}.check", file.file_name().unwrap_or_default().to_string_lossy()));
        if path.is_dir() {
            WorkDir::remove_unused(&path)?;
        }
        WorkDir::at(path)
    }

    /// Creates a directory in the system's temporary directory. Its name is random, because it belongs to no file.
    fn temporary() -> io::Result<WorkDir> {
        const PREFIX: &str = "quartermaster-backup-";
        let parent = std::env::temp_dir();

        // This fails for the directories of running commands and of other users, which must stay.
        for entry in fs::read_dir(&parent).into_iter().flatten().flatten() {
            let is_ours =
                entry.file_name().to_string_lossy().strip_prefix(PREFIX).is_some_and(|id| Uuid::try_parse(id).is_ok());
            if is_ours && entry.file_type().is_ok_and(|kind| kind.is_dir()) {
                drop(WorkDir::remove_unused(&entry.path()));
            }
        }
        WorkDir::at(parent.join(format!("{PREFIX}{}", Uuid::new_v4())))
    }

    fn remove_unused(path: &Path) -> io::Result<()> {
        lock(fs::File::open(path)?).and_then(|_locked| fs::remove_dir_all(path))
    }

    fn at(path: PathBuf) -> io::Result<WorkDir> {
        fs::DirBuilder::new().mode(0o700).create(&path)?;
        Ok(WorkDir { _lock: lock(fs::File::open(&path)?)?, path })
    }
}

impl Drop for WorkDir {
    fn drop(&mut self) {
        if let Err(error) = fs::remove_dir_all(&self.path) {
            print::say(&format!("cannot remove {}: {error}", self.path.display()));
        }
    }
}

/// A backup whose checksums and signature are correct.
pub(super) struct VerifiedBackup {
    head: Head,
    /// An error if the backup is too new for this build to load.
    loaded: Result<(), BackupError>,
}

/// Verifies a backup by unpacking and loading it; errors refer to it as `name`. It is unpacked next to `file`, where it
/// is most likely to fit, or in the system's temporary directory if that fails.
pub(super) async fn verify(file: &Path, name: &Path, authority: Option<String>) -> Result<VerifiedBackup, Failure> {
    let file = file.to_owned();
    let name = name.to_owned();
    blocking(move || {
        let check = |parent: &Path, opened| {
            let work = WorkDir::create(parent, &file).map_err(BackupError::Write)?;
            let dir = work.path.join("state");
            let contents = unpack(opened, &dir, authority.as_deref(), Keep::ReserveAndCheckpoint)?;
            let loaded = match load(&dir, &contents.head) {
                Ok(_state) => Ok(()),
                Err(error @ BackupError::Newer { .. }) => Err(error),
                Err(error) => return Err(error),
            };

            if !contents.is_exact {
                return Err(BackupError::Changed(NOT_EXACT.to_owned()));
            }
            Ok(VerifiedBackup { head: contents.head, loaded })
        };

        let checked = match check(files::parent(&file), files::open(&file)?) {
            Err(BackupError::Write(_)) => check(&std::env::temp_dir(), files::open(&file)?),
            checked => checked,
        };
        checked.map_err(|error| match error {
            BackupError::Write(_) => {
                invalid(&name, error).hint("set TMPDIR to a writable directory with enough free space")
            }
            error => invalid(&name, error),
        })
    })
    .await
}

/// Loads an unpacked backup to verify it, with a progress bar.
pub(super) fn load(dir: &Path, head: &Head) -> Result<State, BackupError> {
    // The length is a placeholder until the callback learns the total.
    let bar = print::bar(u64::MAX, "loading");
    let loaded = backup::check(dir, head, |done, total| {
        bar.set_length(total);
        bar.set_position(done);
    });
    bar.finish_and_clear();
    loaded
}

/// Unpacks a backup with a progress bar. Fails early if the remaining bytes would use up the free space that a node on
/// the same disk needs. `keep` selects how much space that is.
pub(super) fn unpack(file: fs::File, to: &Path, authority: Option<&str>, keep: Keep) -> Result<Contents, BackupError> {
    let disk = fs::File::open(files::parent(to)).map_err(BackupError::Write)?;
    let bar = print::bar(u64::MAX, "unpacking");
    let is_stopped = Cell::new(false);
    let mut space_check = Ok(());
    let mut written = 0;

    // The file may be a pipe, so its size is only known once unpacking has begun.
    let input = BufReader::new(StoppableFile { file, is_stopped: &is_stopped });
    let contents = backup::unpack(input, to, authority, |done, total| {
        if space_check.is_ok() && is_check_due(written, done - written) {
            space_check = keep.check(&disk, total - done);
            is_stopped.set(space_check.is_err());
        }
        written = done;
        bar.set_length(total);
        bar.set_position(done);
    });
    bar.finish_and_clear();
    space_check.map_err(BackupError::Write).and(contents)
}

/// A file that can be made to end early. This is how the progress callback, which cannot fail, stops the unpacking.
struct StoppableFile<'a> {
    file: fs::File,
    is_stopped: &'a Cell<bool>,
}

impl Read for StoppableFile<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.is_stopped.get() { Ok(0) } else { self.file.read(buffer) }
    }
}
