//! `health`: liveness and readiness probes that need neither credentials nor an HTTP client such as curl.

use clap::Subcommand;
use quartermaster_client::{ClientError, Request};

use crate::{Context, Failure};

const EXAMPLES: &str = "\
Examples:
  quartermaster health livez --addr http://127.0.0.1:8091
  quartermaster health readyz --addr http://127.0.0.1:8091";

#[derive(Debug, Subcommand)]
#[command(after_help = EXAMPLES)]
pub(crate) enum HealthCommand {
    /// Check that the node's process is alive; exits with 0 if it is
    Livez,
    /// Check that the node is ready to serve requests; exits with 5 if it is not
    Readyz,
}

impl HealthCommand {
    pub(crate) async fn run(self, context: &Context) -> Result<(), Failure> {
        let path = match self {
            HealthCommand::Livez => "livez",
            HealthCommand::Readyz => "readyz",
        };
        let client = context.client.connect_anonymously()?;
        match client.send(Request::root([path]).query("verbose", "").accept("text/plain")).await {
            Ok(reply) => {
                let text = reply.text();
                context.out.text(&if text.ends_with('\n') { text } else { format!("{text}\n") })
            }
            Err(error @ ClientError::NotServed { .. }) => {
                let failure = Failure::unhealthy(format!("the check {path} has failed")).with_attempts_of(error.into());
                Err(failure.hint("see the node's log for the details"))
            }
            Err(error) => Err(error.into()),
        }
    }
}
