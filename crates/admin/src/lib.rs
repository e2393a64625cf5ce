//! The commands that run a node, or that need its files or the key of the cluster's CA. Together with the `cli` crate,
//! they form the command line of the full binary.
//!
//! [`quartermaster_system::identity`] defines tickets, prepared files and the operator directory.

mod backup;
mod cluster;
mod dev;
mod exit;
#[cfg(test)]
mod mistake_tests;
mod owner;
mod serve;
#[cfg(test)]
mod tests;

use std::path::Path;
use std::process::ExitCode;

use quartermaster_cli::server::{Server, ServerCommand, VerifiedJournal};
use quartermaster_cli::{
    Context, Failure, blocking, download, files, new_credential, now, print, prompt, report, runtime, status,
    until_terminated, warnings,
};
use quartermaster_console::Manual;
use quartermaster_presentation::audit::JournalHashes;
use quartermaster_server::node;

type Cli = quartermaster_cli::Cli<FullServer>;

/// Parses the program's arguments and runs the command. `serve` makes `manual` available in the console.
pub fn main(manual: Manual) -> ExitCode {
    Cli::main(FullServer { manual })
}

#[derive(Debug, Default)]
struct FullServer {
    manual: Manual,
}

impl Server for FullServer {
    type Serve = serve::Serve;
    type Prepare = cluster::prepare::Prepare;
    type Init = cluster::init::Init;
    type Ticket = cluster::ticket::TicketArgs;
    type Join = cluster::ticket::Join;
    type ResetAdmin = cluster::reset_admin::ResetAdmin;
    type Cert = cluster::cert::Cert;
    type Restore = cluster::restore::Restore;
    type Rescue = cluster::rescue::Rescue;
    type IgnoreRescue = cluster::ignore_rescue::IgnoreRescue;
    type Backup = backup::Backup;

    fn serve(self, command: serve::Serve) -> Result<(), Failure> {
        command.run(self.manual)
    }

    fn is_offline(command: &backup::Backup) -> bool {
        command.is_offline()
    }

    fn verify_journal(
        data_dir: &Path,
        requested_seq: Option<u64>,
        mut progress: impl FnMut(u64, u64),
    ) -> Result<VerifiedJournal, Failure> {
        let verified = node::verify(data_dir, requested_seq, &mut progress).map_err(|error| {
            Failure::refused(format!("{}: {}", data_dir.display(), print::plain(&error.to_string())))
        })?;
        Ok(VerifiedJournal {
            seq: verified.seq,
            digest: verified.digest,
            records: verified.records,
            dropped: verified.dropped,
            requested_hashes: verified.asked.map(|(audit, digest)| JournalHashes { audit, digest }),
        })
    }
}
