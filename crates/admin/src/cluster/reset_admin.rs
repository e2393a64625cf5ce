//! `cluster reset-admin`: restores access to a cluster in which no administrator can sign in. Runs offline, on the
//! machine that has the CA's key.
//!
//! The command writes a request with the new password's hash, and signs it with the CA's key as proof of authority. A
//! node that finds the request in its data directory when it starts verifies and applies it.

use std::path::PathBuf;

use clap::Args;
use quartermaster_server::config::NodeFile;
use quartermaster_server::setup::{check_admin, hash_password, is_authority_of};
use quartermaster_system::identity::{AdminReset, ClusterCa, NodeIdentity, Secret};
use serde_json::json;

use crate::exit::failure;
use crate::owner::give_to_owner_of;
use crate::print::{Field, Kind};
use crate::{Context, Failure, ServerCommand, files, prompt};

const EXAMPLES: &str = "\
Examples:
  quartermaster cluster reset-admin --operator-dir operator --data-dir /var/lib/quartermaster";

/// Gives an administrator a new password and all permissions, creating the account if necessary.
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct ResetAdmin {
    /// Directory of the cluster's CA
    #[arg(long, value_name = "DIR")]
    operator_dir: PathBuf,
    /// Data directory of any node; the reset is applied the next time that node starts
    #[arg(long, value_name = "DIR", conflicts_with = "out", required_unless_present = "out")]
    data_dir: Option<PathBuf>,
    /// Output file for the reset request, to be copied to reset-admin.toml in a node's data directory
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
    /// The administrator's name; the account need not exist
    #[arg(long, default_value = "admin")]
    admin: String,
    /// File with the new password, or - for standard input [default: prompt]
    #[arg(long, value_name = "FILE")]
    new_password_file: Option<PathBuf>,
}

impl ServerCommand for ResetAdmin {
    /// Writes the signed request.
    async fn run(self, context: &Context) -> Result<(), Failure> {
        check_admin(&self.admin).map_err(failure)?;
        let authority = ClusterCa::load(&self.operator_dir)?;
        let path = match (&self.data_dir, &self.out) {
            (Some(data_dir), _) => {
                if !is_authority_of(&authority, data_dir, &NodeFile::read(data_dir).map_err(failure)?) {
                    return Err(Failure::usage("the node and the CA belong to different clusters"));
                }
                data_dir.join(AdminReset::FILE)
            }
            (None, Some(out)) => out.clone(),
            (None, None) => return Err(Failure::usage("either --data-dir or --out is required")),
        };
        files::check_destination(&path)?;

        let password = prompt::new_secret(self.new_password_file.as_deref(), "password", "--new-password-file FILE")?;
        let password = Secret::new(hash_password(password.expose()).map_err(failure)?.to_string());
        let request = AdminReset::sign(&authority, self.admin.clone(), password)?;
        if let Some(data_dir) = &self.data_dir {
            let trusted = NodeIdentity::load(&data_dir.join("identity"))?.ca;
            request.verify(&trusted).map_err(|_not_signed| {
                Failure::refused("the node no longer trusts this CA: use the latest operator directory")
            })?;
        }

        request.write(&path)?;
        if let Some(data_dir) = &self.data_dir {
            give_to_owner_of(data_dir, &path)?;
        }

        let output = json!({ "cluster_id": authority.cluster(), "admin": self.admin, "request_file": path });
        const FIELDS: [Field; 3] = [
            ("Cluster", "/cluster_id", Kind::Plain),
            ("Administrator", "/admin", Kind::Plain),
            ("Request", "/request_file", Kind::Plain),
        ];
        context.out.one(&output, &FIELDS)?;

        let admin = &self.admin;
        context.out.say(&match self.data_dir {
            Some(_) => format!("now restart that node; then {admin} can sign in with the new password"),
            None => format!("copy it to {} in a node's data directory, and restart that node", AdminReset::FILE),
        });
        Ok(())
    }
}
