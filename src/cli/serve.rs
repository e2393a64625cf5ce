//! `serve`: runs a node in the foreground.

use std::path::PathBuf;

use clap::Args;

use super::Failure;
use super::cluster::form::Form;
use crate::config::{NodeFile, Settings};
use crate::node;

const EXAMPLES: &str = "\
Examples:
  quartermaster serve --data-dir n1 --listen 127.0.0.1:8089 --plain-http
  quartermaster serve --data-dir /var/lib/quartermaster --config /etc/quartermaster/quartermaster.toml
  quartermaster serve --data-dir n1 --listen 0.0.0.0:8089 \\
      --peer-listen 0.0.0.0:8090
  quartermaster serve --data-dir /data --form /setup --node-name n2 --expect n1,n2,n3 \\
      --listen 0.0.0.0:8089 --peer-listen 0.0.0.0:8090

Settings come from flags, else from QUARTERMASTER_* variables, else from the file, else they are the defaults.
SIGTERM and SIGINT stop the node cleanly.";

#[derive(Debug, Args)]
#[command(before_help = EXAMPLES)]
pub(super) struct Serve {
    /// The node's data directory, created by `cluster init`, `cluster join` or --form
    #[arg(long, env = "QUARTERMASTER_DATA_DIR", value_name = "DIR")]
    data_dir: PathBuf,
    /// Settings in TOML, under the flags' names with _ for -
    #[arg(long, env = "QUARTERMASTER_CONFIG", value_name = "FILE")]
    config: Option<PathBuf>,
    #[command(flatten)]
    settings: Settings,
    #[command(flatten)]
    form: Form,
}

impl Serve {
    pub(super) fn run(self) -> Result<(), Failure> {
        if !self.form.is_wanted() {
            NodeFile::read(&self.data_dir)?;
        }
        let file = self.config.as_deref().map(Settings::read).transpose()?.unwrap_or_default();
        let config = self.settings.over(file).decide(self.data_dir)?;
        match self.form.plan(&config)? {
            Some(plan) => node::run_forming(&config, Some(plan.form())),
            None => Ok(node::run(config)?),
        }
    }
}
