//! `seat rules`: changes the access rules, limits and leases of a seat type.

use std::time::Duration;

use clap::Args;
use clap::builder::{PossibleValuesParser, TypedValueParser as _};
use quartermaster_client::Request;
use quartermaster_client::types::{QueueOrder, SeatRulesChanges};
use quartermaster_types::duration::millis;
use quartermaster_types::quantity;

use super::bind;
use super::rule_lists::RuleLists;
use crate::{Context, Failure, warnings};

#[derive(Debug, Args)]
pub(crate) struct Rules {
    /// Seat type
    name: String,
    #[command(flatten)]
    lists: RuleLists,
    /// Order of the queue: first come, first served, or the user who holds the fewest seats first
    #[arg(long, value_parser = PossibleValuesParser::new(QueueOrder::WORDS).map(|word| QueueOrder::from(word.as_str())))]
    order: Option<QueueOrder>,
    /// Maximum number of seats and queue entries per user; 0 for no limit
    #[arg(long, value_name = "N", value_parser = quantity::count::<u32>)]
    per_user: Option<u32>,
    /// Maximum number of seats and queue entries per address; 0 for no limit
    #[arg(long, value_name = "N", value_parser = quantity::count::<u32>)]
    per_address: Option<u32>,
    /// How long a session lasts without a heartbeat
    #[arg(long, value_name = "TIME", value_parser = warnings::parse_duration)]
    lease: Option<Duration>,
    /// How long a queue entry lasts without a heartbeat or a repeated request
    #[arg(long = "place", value_name = "TIME", value_parser = warnings::parse_duration)]
    queue_lease: Option<Duration>,
    /// Maximum number of seats that can be borrowed at once; 0 disables borrowing
    #[arg(long, value_name = "N", value_parser = quantity::count::<u64>)]
    borrow_seats: Option<u64>,
    /// Maximum time for which a seat can be borrowed
    #[arg(long, value_name = "TIME", value_parser = warnings::parse_duration)]
    borrow_for: Option<Duration>,
}

impl Rules {
    pub(super) async fn run(self, context: &Context) -> Result<(), Failure> {
        let name = self.name.clone();
        let lists = self.lists.clone();
        let changes = self.changes();
        lists.check()?;
        if lists.is_empty() && changes == SeatRulesChanges::default() {
            return Err(Failure::usage("nothing to change").hint("see quartermaster seat rules --help"));
        }

        let client = context.client.connect()?;
        let reply = if lists.is_empty() {
            client.send(Request::set_seat_rules(&name, &changes)).await?
        } else {
            lists.send(context, &client, &name, changes).await?
        };
        let seat_type = reply.json()?;
        bind::show(context, &seat_type)
    }

    /// Returns the changes other than those of the lists, which depend on the current rules.
    fn changes(self) -> SeatRulesChanges {
        // On the command line, 0 means no limit. In the API, null does.
        let limit = |limit: u32| (limit > 0).then_some(limit);
        SeatRulesChanges {
            allow: None,
            deny: None,
            per_user: self.per_user.map(limit),
            per_address: self.per_address.map(limit),
            priorities: None,
            lease_ms: self.lease.map(millis),
            place_ms: self.queue_lease.map(millis),
            borrow_seats: self.borrow_seats,
            borrow_ms: self.borrow_for.map(millis),
            order: self.order,
        }
    }
}
