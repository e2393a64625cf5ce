//! `key`: manages the issuer keys that the cluster trusts.

use std::path::{Path, PathBuf};

use clap::Subcommand;
use quartermaster_client::Request;
use quartermaster_client::types::{Key, NewKey};
use quartermaster_core::domain::license::issuer_key::TrustedKey;
use quartermaster_core::domain::name::Name;
use quartermaster_presentation::columns;
use quartermaster_presentation::fields::pointer;
use quartermaster_signing::keys::{MAX_KEY_BYTES, PublicKey};

use crate::print::{Field, Kind};
use crate::{Context, Failure, Response, files, labels};

const EXAMPLES: &str = "\
Examples:
  quartermaster key trust issuer.pem.pub --label 'our issuer'
  quartermaster key list
  quartermaster key show 'our issuer'
  quartermaster key distrust ed25519:0123456789abcdef --yes";

#[derive(Debug, Subcommand)]
#[command(after_help = EXAMPLES)]
pub(crate) enum KeyCommand {
    /// List issuer keys
    #[command(visible_alias = "ls")]
    List,
    /// Show an issuer key
    Show {
        /// Key ID or label
        id: String,
    },
    /// Trust an issuer's public key, so that licenses signed with it can be installed
    #[command(visible_alias = "add")]
    Trust {
        /// Public key in PEM format, or - for standard input
        file: PathBuf,
        /// Label for the key [default: the file name]
        #[arg(long)]
        label: Option<String>,
    },
    /// Stop trusting a key, which invalidates all licenses signed with it
    #[command(visible_alias = "rm", aliases = ["delete", "remove"])]
    Distrust {
        /// Key ID or label
        id: String,
        /// Skip the confirmation prompt
        #[arg(short, long)]
        yes: bool,
    },
}

const COLUMNS: [Field; 5] = [
    ("ID", pointer!(Key.id), Kind::Plain),
    ("ALGORITHM", pointer!(Key.algorithm), Kind::Plain),
    ("LABEL", pointer!(Key.label), Kind::Plain),
    ("TRUSTED SINCE", pointer!(Key.trusted_since), Kind::Time),
    ("DISTRUSTED SINCE", pointer!(Key.distrusted_since), Kind::Time),
];

const FIELDS: [Field; 6] = [
    ("Id", pointer!(Key.id), Kind::Plain),
    ("Algorithm", pointer!(Key.algorithm), Kind::Plain),
    ("Label", pointer!(Key.label), Kind::Plain),
    ("Trusted since", pointer!(Key.trusted_since), Kind::Time),
    ("Distrusted since", pointer!(Key.distrusted_since), Kind::Time),
    ("Public key", pointer!(Key.public_key), Kind::Lines),
];

impl KeyCommand {
    pub(crate) async fn run(self, context: &Context) -> Result<(), Failure> {
        match self {
            KeyCommand::List => {
                let reply = context.client.connect()?.send(Request::issuer_keys().query("all", true)).await?;
                context.out.of(columns::KEYS).if_empty("no issuer keys found").list(&reply.json()?, &COLUMNS)
            }
            KeyCommand::Show { id } => {
                let client = context.client.connect()?;
                let reply = client.send(Request::issuer_key(&labels::key(&client, id).await?)).await?;
                context.out.one(&reply.json()?, &FIELDS)
            }
            KeyCommand::Trust { file, label } => {
                let key = read_public(&file, label)?;
                let client = context.client.connect()?;

                // A refused request would leave a record in the journal on every run. Errors are left to the write.
                let known = Response::<Key>::to(Request::issuer_key(&key.id), &client).await;
                if let Some(known) = known.ok().filter(|known| known.distrusted_since.is_none()) {
                    context.out.say(&format!("{} is already trusted, so nothing was changed", key.id));
                    return context.out.one(&known.json, &FIELDS);
                }
                let reply = client.send(trust_request(&key)).await?;
                context.out.one(&reply.json()?, &FIELDS)
            }
            KeyCommand::Distrust { id, yes } => {
                context.client.confirm(&format!("distrust {id} and invalidate all licenses signed with it?"), yes)?;
                let client = context.client.connect()?;
                let id = labels::key(&client, id).await?;
                client.distrust_key(&id).await?;
                context.out.say(&format!("{id} is no longer trusted"));
                Ok(())
            }
        }
    }
}

/// Reads a public key. Its label defaults to the file name.
pub(crate) fn read_public(file: &Path, label: Option<String>) -> Result<TrustedKey, Failure> {
    let key = PublicKey::parse(&files::read_pem(file, MAX_KEY_BYTES)?)
        .map_err(|problem| Failure::usage(format!("{}: {problem}", file.display())))?;
    let label = label.unwrap_or_else(|| {
        file.file_stem().map_or_default(|stem| stem.to_string_lossy().trim_end_matches(".pem").to_owned())
    });
    Ok(key.trusted(Name::from(label)))
}

/// Returns the request that makes the cluster trust `key`.
pub(crate) fn trust_request(key: &TrustedKey) -> Request {
    Request::trust_key(&NewKey { public_key: PublicKey::from_trusted(key).to_pem(), label: key.label.to_string() })
}
