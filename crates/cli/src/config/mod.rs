//! `config`: keeps the configuration of a cluster in one TOML file.
//!
//! `config apply` compares the file (`goal.wanted`) with the cluster (`goal.current`), and makes a *step*, which is one
//! write, for each difference. The list of steps is the *plan*. An object that the file omits is deleted or reset only
//! if its kind is *pruned*.

mod accounts;
mod apply;
mod bindings;
mod current;
mod execute;
mod file;
mod inputs;
mod oidc;
mod order;
mod plan;
mod pools;
mod seats;
mod settings;
mod splunk;
mod step;
mod values;

use clap::Subcommand;
pub(super) use splunk::{Import as PoolImport, Splunk};

use super::print::plain;
use super::{Context, Failure};

const EXAMPLES: &str = "\
Examples:
  quartermaster config export > cluster.toml
  quartermaster config apply cluster.toml --dry-run
  quartermaster config apply cluster.toml --prune pools,roles --reason 'commit 1a2b'
  quartermaster config apply cluster.toml --check

Keys and units in the file match the flags:
  keys = [\"issuer.pem.pub\"]
  licenses = [\"licenses/2027.lic\"]
  [pools.web]
  quota = \"40GB\"
  slaves = [\"web-*\"]
  [seats.sim]
  lease = \"2m\"
  reserve = { \"group:lab\" = 5 }";

#[derive(Debug, Subcommand)]
#[command(after_help = EXAMPLES)]
pub(super) enum ConfigCommand {
    /// Print the cluster's configuration, without secrets
    Export,
    /// Make the cluster match a file; objects that are not in the file are left unchanged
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
    let with_accounts = true;
    let current = current::ClusterState::read(&context.client.connect()?, with_accounts).await?;
    // Accounts that come from an OpenID Connect provider are not managed in the file.
    let mut config = oidc::without_people(&current);
    // With `disabled = false`, the file could not be applied after somebody has left.
    for user in config.users.iter_mut().flat_map(|users| users.values_mut()) {
        user.disabled.take_if(|disabled| !*disabled);
    }
    let text = toml::to_string_pretty(&config).map_err(|error| Failure::failed(error.to_string()))?;
    let mut head =
        "# Licenses are secrets and are not exported. List their files instead: licenses = [\"2027.lic\"]\n".to_owned();
    for license in &current.licenses {
        head += &format!("#   {} {}\n", license.id, plain(&license.label));
    }
    if context.out.is_json() {
        return context.out.either(&serde_json::json!(config), String::new);
    }
    context.out.document(&format!("{head}\n{text}"))
}
