//! The interface to the commands that need the server's code. The `admin` crate implements them for the full binary,
//! and [`NoServer`] takes their place in the standalone client.

use std::ffi::OsString;
use std::fmt::Debug;
use std::path::Path;

use clap::Args;
use quartermaster_core::codec::sha256::Hash;
use quartermaster_presentation::audit::JournalHashes;

use super::{Context, Failure};

/// The commands that run a node, or that need its files or the key of the cluster's CA.
pub trait Server: Debug + 'static {
    type Serve: Args + Debug;
    type Prepare: ServerCommand;
    type Init: ServerCommand;
    type Ticket: ServerCommand;
    type Join: ServerCommand;
    type ResetAdmin: ServerCommand;
    type Cert: ServerCommand;
    type Restore: ServerCommand;
    type Rescue: ServerCommand;
    type IgnoreRescue: ServerCommand;
    type Backup: ServerCommand;

    /// Runs a node, which starts its own async runtime.
    fn serve(self, command: Self::Serve) -> Result<(), Failure>;

    /// Returns true if the command does not connect to a cluster.
    fn is_offline(command: &Self::Backup) -> bool;

    /// Recomputes a stopped node's journal, and the hashes at `requested_seq` if that is given. `progress` gets the
    /// number of records checked so far, and their total.
    fn verify_journal(
        data_dir: &Path,
        requested_seq: Option<u64>,
        progress: impl FnMut(u64, u64),
    ) -> Result<VerifiedJournal, Failure>;
}

/// The arguments of a command, and the code that runs it.
pub trait ServerCommand: Args + Debug {
    fn run(self, context: &Context) -> impl Future<Output = Result<(), Failure>>;
}

/// The result of [`Server::verify_journal`].
pub struct VerifiedJournal {
    /// The position of the last record.
    pub seq: u64,
    /// The journal's digest at that record.
    pub digest: Hash,
    /// The number of records that were checked.
    pub records: u64,
    /// The number of usage records that have expired.
    pub dropped: u64,
    /// The heads of the hash chains at the requested position.
    pub requested_hashes: Option<JournalHashes>,
}

/// Responds to every server command by naming the package that has it.
#[derive(Debug)]
pub struct NoServer;

impl Server for NoServer {
    type Serve = Unavailable;
    type Prepare = Unavailable;
    type Init = Unavailable;
    type Ticket = Unavailable;
    type Join = Unavailable;
    type ResetAdmin = Unavailable;
    type Cert = Unavailable;
    type Restore = Unavailable;
    type Rescue = Unavailable;
    type IgnoreRescue = Unavailable;
    type Backup = Unavailable;

    fn serve(self, _: Unavailable) -> Result<(), Failure> {
        Err(needs_full_package())
    }

    fn is_offline(_: &Unavailable) -> bool {
        true
    }

    fn verify_journal(_: &Path, _: Option<u64>, _: impl FnMut(u64, u64)) -> Result<VerifiedJournal, Failure> {
        Err(needs_full_package())
    }
}

// Accepts any arguments, so that the user learns about the missing package rather than about an unknown flag.
#[derive(Debug, Args)]
#[command(after_help = "This command needs the full quartermaster package; this program is only the client.")]
pub struct Unavailable {
    #[arg(hide = true, trailing_var_arg = true, allow_hyphen_values = true)]
    _arguments: Vec<OsString>,
}

impl ServerCommand for Unavailable {
    async fn run(self, _: &Context) -> Result<(), Failure> {
        Err(needs_full_package())
    }
}

fn needs_full_package() -> Failure {
    Failure::usage("this command needs the full quartermaster package; this program is only the client")
        .hint("install the deb, rpm or tarball named quartermaster instead of quartermaster-client")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Cli, Exit};

    #[test]
    fn the_client_names_the_full_package_for_server_commands() {
        for line in
            ["serve", "serve --dev", "cluster init --data-dir d --name n", "backup verify eu.backup --ca ca.pem"]
        {
            let arguments = ["quartermaster"].into_iter().chain(line.split(' '));
            let failure = Cli::parse_without_variables(arguments).expect(line).run(NoServer).expect_err(line);
            assert_eq!(failure.exit, Exit::Usage, "{line}");
            assert!(failure.message.contains("full quartermaster package"), "{line}: {failure}");
        }
    }
}
