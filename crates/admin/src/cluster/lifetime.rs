//! `--valid-for`, the option of every command that issues certificates.

use std::path::Path;

use clap::Args;
use quartermaster_server::setup::{ValidFor, load_authority};
use quartermaster_system::identity::ClusterCa;

use crate::Failure;
use crate::exit::failure;

#[derive(Debug, Args)]
pub(super) struct Lifetime {
    /// Lifetime of the new certificates, from 3d up to `max` for that of the CA [default: the last one given, or max]
    #[arg(long, value_name = "TIME", value_parser = |text: &str| ValidFor::try_from(text.to_owned()))]
    valid_for: Option<ValidFor>,
}

impl Lifetime {
    /// Loads the CA of an operator directory. Without the option, its certificates get the lifetime of the last ones.
    pub(super) fn load(&self, operator_dir: &Path) -> Result<ClusterCa, Failure> {
        Ok(self.apply(load_authority(operator_dir).map_err(failure)?))
    }

    pub(super) fn apply(&self, authority: ClusterCa) -> ClusterCa {
        match self.valid_for {
            Some(ValidFor(valid_for)) => authority.with_valid_for(valid_for),
            None => authority,
        }
    }
}
