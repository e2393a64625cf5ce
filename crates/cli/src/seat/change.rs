//! `seat rules`: changes the access rules, limits and leases of a seat type.

use std::collections::BTreeMap;
use std::time::Duration;

use clap::Args;
use quartermaster_client::Request;
use quartermaster_client::types::SeatRulesChanges;
use quartermaster_types::duration::millis;
use quartermaster_types::quantity;

use super::bind;
use crate::list::{Names, all, names};
use crate::{Context, Failure, warnings};

#[derive(Debug, Args)]
pub(crate) struct Rules {
    /// Seat type
    name: String,
    /// Allow only these users and groups (user:NAME or group:NAME); can be repeated
    #[arg(long, value_name = "FOR", value_parser = names)]
    allow: Vec<Names>,
    /// Allow everyone who has permission to take seats
    #[arg(long, conflicts_with = "allow")]
    allow_all: bool,
    /// Deny these users and groups, even if they are allowed; can be repeated
    #[arg(long, value_name = "FOR", value_parser = names)]
    deny: Vec<Names>,
    /// Clear the deny list
    #[arg(long, conflicts_with = "deny")]
    deny_nobody: bool,
    /// Maximum number of seats and queue entries per user; 0 for no limit
    #[arg(long, value_name = "N", value_parser = quantity::count::<u32>)]
    per_user: Option<u32>,
    /// Maximum number of seats and queue entries per address; 0 for no limit
    #[arg(long, value_name = "N", value_parser = quantity::count::<u32>)]
    per_address: Option<u32>,
    /// Queue priority from 1 to 255, such as user:ann=9; can be repeated
    #[arg(long = "priority", value_name = "FOR=N", value_parser = priorities)]
    priorities: Vec<Vec<(String, u8)>>,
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
        let changes = self.changes();
        if changes == SeatRulesChanges::default() {
            return Err(Failure::usage("nothing to change").hint("see quartermaster seat rules --help"));
        }
        let client = context.client.connect()?;
        let seat_type = client.send(Request::set_seat_rules(&name, &changes)).await?.json()?;
        let listed = changes.allow.iter().flatten().chain(&changes.deny).flatten();
        let prioritized = changes.priorities.iter().flat_map(BTreeMap::keys);
        warnings::unknown_principals(&client, listed.chain(prioritized).cloned().collect()).await;
        bind::show(context, &seat_type)
    }

    fn changes(self) -> SeatRulesChanges {
        let list = |names: Vec<Names>| (!names.is_empty()).then(|| all(names));
        // On the command line, 0 means no limit. In the API, null does.
        let limit = |limit: u32| (limit > 0).then_some(limit);
        let priorities: BTreeMap<String, u8> = self.priorities.into_iter().flatten().collect();
        SeatRulesChanges {
            allow: if self.allow_all { Some(None) } else { list(self.allow).map(Some) },
            deny: if self.deny_nobody { Some(Vec::new()) } else { list(self.deny) },
            per_user: self.per_user.map(limit),
            per_address: self.per_address.map(limit),
            priorities: (!priorities.is_empty()).then_some(priorities),
            lease_ms: self.lease.map(millis),
            place_ms: self.queue_lease.map(millis),
            borrow_seats: self.borrow_seats,
            borrow_ms: self.borrow_for.map(millis),
        }
    }
}

fn priorities(text: &str) -> Result<Vec<(String, u8)>, String> {
    all(vec![names(text)?]).iter().map(|one| priority(one)).collect()
}

fn priority(text: &str) -> Result<(String, u8), String> {
    let (who, number) = text.rsplit_once('=').ok_or("expected FOR=N, such as user:ann=9")?;
    let number = quantity::count::<u8>(number)
        .map_err(|_no_number| "the priority must be between 1 and 255, without a sign".to_owned())?;
    Ok((who.to_owned(), number))
}
