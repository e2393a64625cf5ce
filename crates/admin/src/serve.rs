//! `serve`: runs a node in the foreground.
//!
//! A node normally starts from its data directory. An empty one can be set up in two ways: from a prepared file, or
//! with `--form`, by which nodes form a cluster through a directory that they share.

use std::path::{Path, PathBuf};

use clap::Args;
use quartermaster_console::Manual;
use quartermaster_server::config::{ConfigError, NodeConfig, NodeFile, Settings, SettingsFile};
use quartermaster_server::node;
use quartermaster_server::setup::form::Form;
use quartermaster_server::setup::{self, bootstrap};
use quartermaster_system::durable;

use super::{Failure, dev};
use crate::exit::failure;
use crate::warnings;

const EXAMPLES: &str = "\
Examples:
  quartermaster serve --dev
  quartermaster serve --data-dir n1 --prepared nodes/n1.node \\
      --listen 0.0.0.0:8089 --peer-listen 0.0.0.0:8090
  quartermaster serve --data-dir n1 --config quartermaster.toml
  quartermaster serve --data-dir n1 --listen 127.0.0.1:8089 --plain-http
  quartermaster serve --data-dir /data --form /setup --node-name n2 --expect n1,n2,n3 \\
      --listen 0.0.0.0:8089 --peer-listen 0.0.0.0:8090

Flags take precedence over QUARTERMASTER_* variables, which take precedence over the --config file.
SIGTERM and SIGINT stop the node cleanly.";

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct Serve {
    /// The node's data directory; if it is empty, use --prepared or --form to initialize it
    #[arg(long, env = "QUARTERMASTER_DATA_DIR", value_name = "DIR", required_unless_present = "dev")]
    data_dir: Option<PathBuf>,
    /// Run a temporary node with a sample license and a random password; its data is deleted when it stops
    #[arg(long, conflicts_with = "form")]
    dev: bool,
    /// TOML file with settings; the keys are the flag names, with _ instead of -
    #[arg(long, env = "QUARTERMASTER_CONFIG", value_name = "FILE")]
    config: Option<PathBuf>,
    #[command(flatten)]
    settings: Settings,
    #[command(flatten)]
    form: Form,
}

impl Serve {
    pub(super) fn run(self, manual: Manual) -> Result<(), Failure> {
        // The operator may just have written the file. Sync it, so that the node can still start after a power failure.
        if let Some(path) = &self.config {
            durable::sync_foreign(path);
        }
        warnings::empty_file(self.config.as_deref());
        let (settings_file, settings) = match &self.config {
            Some(path) => {
                let (file, settings) = SettingsFile::read(path, self.settings).map_err(failure)?;
                (Some(file), settings)
            }
            None => (None, self.settings),
        };

        let data_dir = match self.data_dir {
            Some(data_dir) if !self.dev => data_dir,
            // With --dev, --data-dir only says where to create the temporary directory.
            parent => return dev::serve(settings, settings_file, parent, manual),
        };

        // If the file's existence cannot be checked, assume that it exists, so that reading it reports the real error.
        let prepared = settings.prepared.clone().filter(|file| file.try_exists().unwrap_or(true));
        // Without a way to set the directory up, it must already be a node's.
        if !self.form.is_wanted() && prepared.is_none() {
            NodeFile::read(&data_dir).map_err(|error| match error {
                ConfigError::NotDataDir(_) => failure(error).hint(empty_dir_hint(settings.prepared.as_deref())),
                _ => failure(error),
            })?;
        }

        // A setup command that was interrupted at its very end may have left the file that marks the directory as
        // unfinished.
        setup::remove_stale_marker(&data_dir).map_err(failure)?;
        // The data may just have been copied from another disk, and the node is about to acknowledge writes on top of it.
        durable::sync_foreign_dir(&data_dir);
        let config = NodeConfig { manual, settings_file, ..settings.decide(data_dir).map_err(failure)? };
        match (self.form.plan(&config).map_err(failure)?, prepared) {
            (Some(plan), _) => plan.serve(&config).map_err(failure),
            (None, Some(file)) => bootstrap::serve(&config, &file).map_err(failure),
            (None, None) => node::run(config).map_err(failure),
        }
    }
}

/// Explains how to set up an empty data directory. It never mentions `cluster init`, with which an operator who has lost
/// a disk would create a second cluster.
fn empty_dir_hint(prepared: Option<&Path>) -> String {
    let next = match prepared {
        Some(file) => format!("copy the resulting file to {}", file.display()),
        None => "pass the resulting file to --prepared".to_owned(),
    };
    format!(
        "for a new node, run `quartermaster cluster prepare HOST…` and {next}. If this node had data, mount its disk; \
         if the disk is lost, use `quartermaster cluster prepare --replace HOST`"
    )
}
