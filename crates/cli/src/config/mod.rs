//! `config`: keeps the configuration of a cluster in one TOML file.

mod accounts;
mod apply;
mod file;
mod found;
mod inputs;
mod plan;
mod pools;
mod seats;
mod step;
mod values;

use clap::Subcommand;

use super::print::plain;
use super::{Context, Failure};

const EXAMPLES: &str = "\
Examples:
  quartermaster config export > cluster.toml
  quartermaster config apply cluster.toml --dry-run
  quartermaster config apply cluster.toml --prune pools,roles --reason 'commit 1a2b'
  quartermaster config apply cluster.toml --check

The file has the names and units of the flags:
  keys = [\"issuer.pem.pub\"]
  licenses = [\"licenses/2027.lic\"]
  [pools.web]
  quota = \"40GB\"
  slaves = [\"web-1\"]
  [seats.sim]
  lease = \"2m\"
  reserve = { \"group:lab\" = 5 }";

#[derive(Debug, Subcommand)]
#[command(before_help = EXAMPLES)]
pub(super) enum ConfigCommand {
    /// Print the cluster's configuration, without secrets
    Export,
    /// Make the cluster match a file; what the file does not name stays
    Apply(apply::Apply),
}

impl ConfigCommand {
    pub(super) async fn run(self, context: &Context) -> Result<(), Failure> {
        match self {
            ConfigCommand::Export => export(context).await,
            ConfigCommand::Apply(apply) => apply.run(context).await,
        }
    }
}

async fn export(context: &Context) -> Result<(), Failure> {
    let found = found::Found::read(&context.client.connect()?, true).await?;
    let text = toml::to_string_pretty(&found.config).map_err(|error| Failure::failed(error.to_string()))?;
    let mut head =
        "# Licenses are secrets, and are not exported. Name their files: licenses = [\"2027.lic\"]\n".to_owned();
    for license in &found.licenses {
        head += &format!("#   {} {}\n", license.id, plain(&license.label));
    }
    if context.out.is_json() {
        return context.out.either(&serde_json::json!(found.config), String::new);
    }
    context.out.document(&format!("{head}\n{text}"))
}
