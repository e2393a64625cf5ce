//! `backup save`: downloads a backup, verifies it, delivers it to a file or to standard output, and records it.

use std::fs::File;
use std::io::{self, IsTerminal as _};
use std::os::fd::AsFd as _;
use std::path::{Path, PathBuf};

use clap::Args;
use quartermaster_client::types::SavedBackup;
use quartermaster_client::{Client, Request};
use quartermaster_system::room::CheckedWriter;
use serde_json::json;

use super::{VerifiedBackup, WorkDir, head_json, verify};
use crate::download::Part;
use crate::print::{self, Kind};
use crate::report::TIMEOUT;
use crate::{Context, Failure, blocking, files, until_terminated};

#[derive(Debug, Args)]
pub(crate) struct Save {
    /// Output file, or - for standard output. It contains password hashes and licenses, so a file is readable only by you
    file: PathBuf,
    /// Back up the node's local state, even if the node is behind or the cluster has no quorum
    #[arg(long)]
    stale: bool,
}

/// A verified download, and the client that has made it.
struct Downloaded {
    client: Client,
    backup: VerifiedBackup,
    bytes: u64,
}

impl Save {
    pub(super) async fn run(self, context: &Context) -> Result<(), Failure> {
        if self.file != Path::new("-") {
            return self.save_file(context).await;
        }
        if io::stdout().is_terminal() {
            return Err(Failure::usage("cannot write a backup to a terminal")
                .hint("pipe it to another program, or give a file name instead of `-`"));
        }

        // Like Ctrl-C, this signal must remove the temporary copy, which is not encrypted.
        until_terminated(self.print(context)).await?.ok_or_else(Failure::interrupted)?
    }

    async fn save_file(&self, context: &Context) -> Result<(), Failure> {
        let file = &self.file;
        let mut part = Part::create(file, 0o600)?;
        let downloaded = self.download(context, &mut part, file).await?;
        part.keep()?;
        downloaded.record().await;

        let Downloaded { backup: VerifiedBackup { head, loaded }, bytes, .. } = downloaded;
        let output = json!({ "file": file, "bytes": bytes, "verified": loaded.is_ok(), "backup": head_json(&head) });
        context.out.either(&output, || {
            let size = print::cell(output.pointer("/bytes"), Kind::Bytes);
            let result = if loaded.is_ok() { "saved and verified" } else { "saved" };
            format!("{result}: record {} of {}, {size}\n", head.seq, head.cluster)
        })
    }

    /// Verifies a temporary copy first, because a reader cannot be told to discard what it has received. Prints no summary,
    /// so that cron sends mail only for a warning or a failure.
    async fn print(&self, context: &Context) -> Result<(), Failure> {
        let dir = WorkDir::temporary().map_err(|error| {
            files::cannot_write(&std::env::temp_dir(), &error).hint("set TMPDIR to a writable directory")
        })?;
        let mut part = Part::create(&dir.path.join("backup"), 0o600)?;
        let downloaded = self.download(context, &mut part, Path::new("the download")).await?;

        // The reader may take long, so the copy loses its name first. Not even a kill can leave it behind then.
        let copy = files::open(&part.path)?;
        drop(part);
        drop(dir);

        // Unlike for other commands, a reader that leaves early is a failure.
        let failed = |error| Failure::failed(format!("cannot write the backup to standard output: {error}"));
        blocking(move || copy_to_stdout(copy).map_err(failed)).await?;
        downloaded.record().await;
        Ok(())
    }

    /// Fills `part` and verifies it. Errors refer to it as `name`.
    async fn download(&self, context: &Context, part: &mut Part, name: &Path) -> Result<Downloaded, Failure> {
        let client = context.client.connect()?;
        let authority = context.client.ca_text()?;
        // With `--stale`, the operator wants the state of this very node, so the client must not fail over to others
        // that it has discovered.
        let client = if self.stale { client.without_discovery() } else { client };

        let request = Request::backup().maybe("consistency", self.stale.then_some("stale"));
        let download = client.download(request.waiting(TIMEOUT)).await?;
        let expected = download.number("quartermaster-backup-bytes");
        part.check_room_for_backup(expected.unwrap_or(0))?;
        let bytes = part.fill(expected, download).await?;

        let backup = verify(&part.path, name, authority).await?;
        if let Err(error) = &backup.loaded {
            print::say(&print::plain(&format!(
                "warning: the checksums are correct, but the state and the journal were not verified: {error}; \
                 upgrade quartermaster on this host, and run `quartermaster backup verify` on the file"
            )));
        }
        Ok(Downloaded { client, backup, bytes })
    }
}

impl Downloaded {
    /// Tells the cluster of the backup. A failure is only a warning, because the backup itself is complete.
    async fn record(&self) {
        let head = &self.backup.head;
        let saved = SavedBackup { node: head.node, began: head.time.clone(), seq: head.seq, bytes: self.bytes };
        if let Err(error) = self.client.record_backup(&saved).await {
            print::say(&format!("warning: the backup was saved, but could not be recorded in the cluster: {error}"));
        }
    }
}

/// Copies a file to standard output. If that is a file too, it gets the same care as one that the command has named.
fn copy_to_stdout(mut copy: File) -> io::Result<()> {
    let mut out = File::from(io::stdout().as_fd().try_clone_to_owned()?);
    if !out.metadata()?.is_file() {
        return io::copy(&mut copy, &mut out).map(drop);
    }

    io::copy(&mut copy, &mut CheckedWriter::new(&out))?;
    out.sync_all()
}
