//! `key`: issuer keys that the cluster trusts.

use std::path::{Path, PathBuf};

use clap::Subcommand;
use quartermaster_api::fields::pointer;
use quartermaster_client::Request;
use quartermaster_client::types::NewKey;
use quartermaster_core::domain::license::issuer_key::TrustedKey;
use quartermaster_core::domain::name::Name;
use quartermaster_core::signing::keys::{MAX_KEY_BYTES, PublicKey};

use super::print::{Field, Kind};
use super::{Context, Failure, files, labels};

const EXAMPLES: &str = "\
Examples:
  quartermaster key trust issuer.pem.pub --label 'our issuer'
  quartermaster key list
  quartermaster key distrust ed25519:0123456789abcdef --yes";

#[derive(Debug, Subcommand)]
#[command(before_help = EXAMPLES)]
pub(super) enum KeyCommand {
    /// List issuer keys
    #[command(visible_alias = "ls")]
    List,
    /// Show an issuer key
    Show {
        /// Its label or id
        id: String,
    },
    /// Trust an issuer's public key: licenses that it signed may be installed
    #[command(visible_alias = "add")]
    Trust {
        /// The public key in PEM, - for standard input
        file: PathBuf,
        /// Its label [default: the file's name]
        #[arg(long)]
        label: Option<String>,
    },
    /// Stop trusting a key: licenses that it signed are no longer valid
    #[command(visible_alias = "rm", aliases = ["delete", "remove"])]
    Distrust {
        /// Its label or id
        id: String,
        /// Do not ask for confirmation
        #[arg(short, long)]
        yes: bool,
    },
}

const COLUMNS: [Field; 5] = [
    ("ID", pointer!(Key.id), Kind::Plain),
    ("ALGORITHM", pointer!(Key.algorithm), Kind::Plain),
    ("LABEL", pointer!(Key.label), Kind::Plain),
    ("TRUSTED SINCE", pointer!(Key.trusted_since), Kind::Plain),
    ("DISTRUSTED SINCE", pointer!(Key.distrusted_since), Kind::Plain),
];

const FIELDS: [Field; 6] = [
    ("Id", pointer!(Key.id), Kind::Plain),
    ("Algorithm", pointer!(Key.algorithm), Kind::Plain),
    ("Label", pointer!(Key.label), Kind::Plain),
    ("Trusted since", pointer!(Key.trusted_since), Kind::Plain),
    ("Distrusted since", pointer!(Key.distrusted_since), Kind::Plain),
    ("Public key", pointer!(Key.public_key), Kind::Lines),
];

impl KeyCommand {
    pub(super) async fn run(self, context: &Context) -> Result<(), Failure> {
        match self {
            KeyCommand::List => {
                let reply = context.client.connect()?.send(Request::get(["keys"]).query("all", true)).await?;
                context.out.list(&reply.json()?, &COLUMNS)
            }
            KeyCommand::Show { id } => {
                let client = context.client.connect()?;
                let reply = client.send(Request::get(["keys", &labels::key(&client, id).await?])).await?;
                context.out.one(&reply.json()?, &FIELDS)
            }
            KeyCommand::Trust { file, label } => {
                let request = trust_request(&read_public(&file, label)?);
                let reply = context.client.connect()?.send(request).await?;
                context.out.one(&reply.json()?, &FIELDS)
            }
            KeyCommand::Distrust { id, yes } => {
                context
                    .client
                    .confirm(&format!("distrust {id}, so that every license it signed stops counting?"), yes)?;
                let client = context.client.connect()?;
                let id = labels::key(&client, id).await?;
                client.distrust_key(&id).await?;
                context.out.say(&format!("{id} is no longer trusted"));
                Ok(())
            }
        }
    }
}

/// The public key in a file, under `label` or the file's name.
pub(super) fn read_public(file: &Path, label: Option<String>) -> Result<TrustedKey, Failure> {
    let key = PublicKey::parse(&files::read_text(file, MAX_KEY_BYTES)?)
        .map_err(|problem| Failure::usage(format!("{}: {problem}", file.display())))?;
    let label = label.unwrap_or_else(|| {
        file.file_stem().map(|stem| stem.to_string_lossy().trim_end_matches(".pem").to_owned()).unwrap_or_default()
    });
    Ok(key.trusted(Name::from(label)))
}

/// Returns the request that makes the cluster trust `key`.
pub(super) fn trust_request(key: &TrustedKey) -> Request {
    Request::trust_key(&NewKey { public_key: PublicKey::from_trusted(key).to_pem(), label: key.label.to_string() })
}
