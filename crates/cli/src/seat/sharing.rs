//! `seat limit` and `seat cancel`: keep one user or group from taking all seats of a type.

use clap::Args;
use quartermaster_client::Request;
use quartermaster_client::types::{CancelWaitingRequest, NewSeatLimit};
use quartermaster_core::domain::seat::rules::Principal;
use quartermaster_types::quantity::{self, counted};

use super::bind;
use crate::{Context, Failure};

const LIMIT_EXAMPLES: &str = "\
Examples:
  quartermaster seat limit sim user:ann 2
  quartermaster seat limit sim group:students 40
  quartermaster seat limit sim user:ann 0";

#[derive(Debug, Args)]
#[command(after_help = LIMIT_EXAMPLES)]
pub(crate) struct Limit {
    /// Seat type
    name: String,
    /// User or group, as user:NAME or group:NAME; a group's limit is for its members' total
    #[arg(value_name = "FOR")]
    principal: String,
    /// Maximum number of seats, counting every seat of a bound job; 0 removes the limit
    #[arg(value_parser = quantity::count::<u64>)]
    tokens: u64,
}

pub(super) fn check_principal(text: &str) -> Result<(), Failure> {
    let ambiguous = || Failure::usage(format!("ambiguous name: use user:{text} or group:{text}"));
    Principal::parse(text).map(drop).ok_or_else(ambiguous)
}

impl Limit {
    pub(super) async fn run(self, context: &Context) -> Result<(), Failure> {
        let Limit { name, principal, tokens } = self;
        check_principal(&principal)?;

        let client = context.client.connect()?;
        let reply = client.send(Request::limit_seats(&name, &principal, &NewSeatLimit::new(tokens))).await?;
        bind::show(context, &reply.json()?)
    }
}

#[derive(Debug, Args)]
pub(crate) struct Cancel {
    /// User whose waiting jobs are cancelled
    #[arg(value_name = "USER")]
    owner: String,
    /// Cancel only the jobs that wait for this seat type
    #[arg(long = "type", value_name = "TYPE")]
    seat_type: Option<String>,
}

impl Cancel {
    pub(super) async fn run(self, context: &Context) -> Result<(), Failure> {
        let request = CancelWaitingRequest { seat_type: self.seat_type };
        let answer = context.client.connect()?.cancel_waiting(&self.owner, &request).await?;
        context.out.say(&format!("cancelled {} of {}", counted(answer.cancelled, "waiting job"), self.owner));
        Ok(())
    }
}
