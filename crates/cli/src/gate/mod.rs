//! The options and commands for a pool's [gate](quartermaster_core::domain::gate).

use clap::Args;
use quartermaster_client::types::{GateOpening, Percent};
use quartermaster_client::{Client, Request};

use super::{Context, Failure, pool};

#[derive(Debug, Args)]
pub(super) struct GateArgs {
    /// Share of the quota at which the pool's gate is near; 90% for a new pool
    #[arg(long, value_name = "PERCENT")]
    near_at: Option<Percent>,
    /// Share of the quota at which the pool's gate closes; 98% for a new pool
    #[arg(long, value_name = "PERCENT")]
    close_at: Option<Percent>,
    /// Never close the gate, but still alert when it is near
    #[arg(long, conflicts_with = "enforce")]
    warn_only: bool,
    /// Let the gate close, which undoes --warn-only
    #[arg(long)]
    enforce: bool,
}

/// The settings of a gate in a request. Those that were not given are `None`.
pub(super) struct GateSettings {
    pub(super) near_at: Option<Percent>,
    pub(super) close_at: Option<Percent>,
    pub(super) warn_only: Option<bool>,
}

impl GateArgs {
    /// Returns the settings for a request.
    pub(super) fn into_settings(self) -> GateSettings {
        let warn_only = (self.warn_only || self.enforce).then_some(self.warn_only);
        GateSettings { near_at: self.near_at, close_at: self.close_at, warn_only }
    }
}

#[derive(Debug, Args)]
pub(super) struct Open {
    /// Pool name
    name: String,
    /// A duration such as 2h, or a time such as 2026-11-30T18:00 [default: the end of the license day]
    #[arg(long, value_name = "WHEN")]
    until: Option<String>,
    /// End the opening now
    #[arg(long, conflicts_with = "until")]
    cancel: bool,
}

impl Open {
    pub(super) async fn run(self, context: &Context, client: &Client) -> Result<(), Failure> {
        if self.cancel {
            client.cancel_opening(&self.name).await?;
            context.out.say(&format!("the gate of pool {} follows its budget again", self.name));
            return Ok(());
        }

        let pool = client.send(Request::open_gate(&self.name, &GateOpening { until: self.until })).await?.json()?;
        context.out.one(&pool, &pool::FIELDS)
    }
}
