//! `seat bind` and `seat unbind`: tie a seat type to a feature of another license server.
//!
//! Jobs queue in the cluster for the seats that the last reading found free, less some spare ones. A *reservation* here
//! is one that is configured on that server.
//!
//! This module also prints seat types for the other `seat` commands, because a binding adds fields to them.

use clap::Args;
use quartermaster_client::types::{Holding, NewSeatBinding, Page, SeatBinding, SeatType, Source, SourceHolder};
use quartermaster_client::{Client, ClientError, Reply, Request};
use quartermaster_core::domain::seat::binding::UNIT;
use quartermaster_presentation::daemons;
use quartermaster_presentation::fields::pointer;
use quartermaster_presentation::health::option;
use quartermaster_types::quantity;
use serde_json::Value;

use super::{TYPE, TYPES};
use crate::list_edit::{Editor, LISTS, List, ListMode, Syntax, Target};
use crate::print::{self, Field, Kind};
use crate::{Context, Failure};

const EXAMPLES: &str = "\
Examples:
  quartermaster seat bind sim --source eda --feature simulator --spare 1
  quartermaster seat run sim --wait 2h -- make test
  quartermaster seat run sim --workers 12 --wait 2h -- ./solve input";

const RESERVATIONS: List = List { option: "--reservation", noun: "reservations", syntax: Syntax::ForeignName };

const AVAILABLE: &str = pointer!(SeatType.available);

const SHARING: [Field; 2] = [
    ("Order", pointer!(SeatType.rules, SeatRules.order), Kind::Plain),
    ("Seat limits", pointer!(SeatType.limits), Kind::Plain),
];

const COLUMNS: [Field; 3] = [
    ("OUTSIDE", pointer!(SeatType.binding, SeatBinding.outside), Kind::Plain),
    ("READING AGE", pointer!(SeatType.binding, SeatBinding.age_ms), Kind::Wait),
    ("STALE", pointer!(SeatType.binding, SeatBinding.stale), Kind::Plain),
];

/// The fields of a binding. *Unmatched* seats have a session, but are not listed by the server.
const FIELDS: [Field; 11] = [
    ("Source", pointer!(SeatType.binding, SeatBinding.source), Kind::Plain),
    ("Feature", pointer!(SeatType.binding, SeatBinding.feature), Kind::Plain),
    ("Spare", pointer!(SeatType.binding, SeatBinding.spare), Kind::Plain),
    ("Outside", pointer!(SeatType.binding, SeatBinding.outside), Kind::Plain),
    ("Unmatched", pointer!(SeatType.binding, SeatBinding.unmatched), Kind::Plain),
    ("Reading age", pointer!(SeatType.binding, SeatBinding.age_ms), Kind::Wait),
    ("Stale", pointer!(SeatType.binding, SeatBinding.stale), Kind::Plain),
    ("Reserved for others", pointer!(SeatType.binding, SeatBinding.reserved), Kind::Plain),
    ("Queued at server", pointer!(SeatType.binding, SeatBinding.queued), Kind::Plain),
    ("Withheld", pointer!(SeatType.binding, SeatBinding.withheld), Kind::Plain),
    ("Uses reservations", pointer!(SeatType.binding, SeatBinding.reservations), Kind::Plain),
];

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct Bind {
    /// Seat type, which is created if it does not exist
    name: String,
    /// Source of kind flexnet, rlm or command; required unless the type is bound
    #[arg(long, value_name = "NAME")]
    source: Option<String>,
    /// Feature, as `source show` lists it, such as `sim` or `sim@DAEMON`; required unless the type is bound
    #[arg(long, value_name = "NAME")]
    feature: Option<String>,
    /// Add up the seats of all vendor daemons that serve the feature, because the jobs can use each of them
    #[arg(long)]
    all_daemons: bool,
    /// Number of seats to leave free for users who check out between two readings [default: unchanged, or 0]
    #[arg(long, value_name = "N", value_parser = quantity::count::<u64>)]
    spare: Option<u64>,
    /// Reservation of the server that all jobs can use, as `source holders` lists it (repeatable); '' removes them
    #[arg(long = "reservation", value_name = "NAME", group = LISTS)]
    reservations: Option<Vec<String>>,
    #[command(flatten)]
    mode: ListMode,
}

impl Bind {
    pub(super) async fn run(self, context: &Context) -> Result<(), Failure> {
        let client = context.client.connect()?;
        let (binding, reply) = self.send(context, &client).await?;

        if let Some(reason) = obstacle(&client, &binding).await {
            print::say(&format!("warning: no seats can be granted yet: {reason}"));
        }
        warn_of_unknown_reservations(&client, &binding).await;
        show(context, &reply.json()?)
    }

    /// Completes the binding from the current one, and sends it.
    async fn send(&self, context: &Context, client: &Client) -> Result<(NewSeatBinding, Reply), Failure> {
        let target = Target { kind: "seat type", name: &self.name, command: "seat bind" };
        let mut editor = Editor::new(context, client, target, self.mode);

        loop {
            let seat_type: Option<SeatType> = editor.read(Request::seat_type(&self.name)).await?;
            let current = seat_type.and_then(|seat_type| seat_type.binding);
            let mut binding = self.complete(current.as_ref())?;

            let is_new =
                current.as_ref().is_none_or(|old| old.source != binding.source || old.feature != binding.feature);
            if is_new && !self.all_daemons {
                require_daemon(client, &binding).await?;
            }

            if let Some(names) = &self.reservations {
                let given: Vec<String> = names.iter().filter(|name| !name.is_empty()).cloned().collect();
                let reservations = current.map_or_default(|current| current.reservations);
                binding.reservations = Some(editor.apply(&RESERVATIONS, &reservations, &given));
            }
            if let Some(reply) = editor.write(Request::bind_seats(&self.name, &binding)).await? {
                return Ok((binding, reply));
            }
        }
    }

    fn complete(&self, current: Option<&SeatBinding>) -> Result<NewSeatBinding, Failure> {
        let source = self.source.as_ref().or(current.map(|current| &current.source));
        let feature = self.feature.as_ref().or(current.map(|current| &current.feature));
        let (Some(source), Some(feature)) = (source, feature) else {
            return Err(Failure::usage(format!(
                "seat type {} is not bound yet, so give --source and --feature",
                self.name
            )));
        };

        let mut binding = NewSeatBinding::new(source, feature);
        binding.spare = self.spare.or(current.map(|current| current.spare)).unwrap_or(0);
        Ok(binding)
    }
}

/// Fails if several vendor daemons serve the feature. The server would refuse the jobs that start on the others' seats.
async fn require_daemon(client: &Client, binding: &NewSeatBinding) -> Result<(), Failure> {
    let reply = client.send(Request::source(&binding.source)).await;
    let Ok(source) = reply.and_then(|reply| reply.read::<Source>()) else { return Ok(()) };
    let features = source.meters.iter().map(|meter| meter.name.as_str());
    let Some(choices) = daemons::choices(features, &binding.feature) else { return Ok(()) };

    let options: Vec<String> = choices.into_iter().map(|choice| option("--feature", choice)).collect();
    Err(Failure::usage(format!(
        "several vendor daemons serve {}; name the one that your jobs use with {}, or add --all-daemons",
        binding.feature,
        options.join(" or ")
    )))
}

async fn warn_of_unknown_reservations(client: &Client, binding: &NewSeatBinding) {
    let Some(names) = &binding.reservations else { return };
    let request = Request::source_holders().query("source", &binding.source).query("feature", &binding.feature);
    let Ok(page) = client.send(request.query("all", true)).await.and_then(|reply| reply.read::<Page<SourceHolder>>())
    else {
        return;
    };

    for name in names {
        let mut holders = page.items.iter().map(|item| &item.holder);
        if !holders.any(|holder| holder.state == Holding::Reserved && holder.name.eq_ignore_ascii_case(name)) {
            print::say(&format!("warning: the server lists no idle reservation {name:?}; see `source holders`"));
        }
    }
}

/// Returns the reason why a binding cannot grant seats, if there is one and the caller may view the source.
pub(crate) async fn obstacle(client: &Client, binding: &NewSeatBinding) -> Option<String> {
    let NewSeatBinding { source, feature, spare, .. } = binding;
    let reading: Source = match client.send(Request::source(source)).await {
        Err(ClientError::Refused { status: 404, .. }) => return Some(format!("no agent has read source {source}")),
        reply => reply.ok()?.read().ok()?,
    };
    match reading.meters.iter().find(|meter| meter.name == *feature && meter.unit == UNIT) {
        None => Some(format!("source {source} has no feature {feature}")),
        Some(meter) if meter.limit.is_some_and(|issued| issued <= *spare) => {
            Some(format!("all seats of {feature} are spare"))
        }
        Some(_) => None,
    }
}

pub(super) async fn unbind(context: &Context, name: &str) -> Result<(), Failure> {
    context.client.connect()?.unbind_seats(name).await?;
    context.out.say(&format!("unbound seat type {name}"));
    Ok(())
}

fn is_bound(seat_type: &Value) -> bool {
    seat_type.pointer(pointer!(SeatType.binding)).is_some()
}

/// Prints a seat type, with its binding if it has one.
pub(super) fn show(context: &Context, seat_type: &Value) -> Result<(), Failure> {
    let binding: &[Field] = if is_bound(seat_type) { &FIELDS } else { &[] };
    // The resulting order is "Available", "Free", and then the fields of the binding.
    let free_index = 4;
    let fields = with_fields(context, &TYPE, binding, free_index + 1);
    let fields = with_fields(context, &fields, &[("Available", AVAILABLE, Kind::Plain)], free_index);

    // An empty allow list would look like no restriction.
    let mut seat_type = seat_type.clone();
    if let Some(allow) = seat_type.pointer_mut(pointer!(SeatType.rules, SeatRules.allow))
        && allow.as_array().is_some_and(Vec::is_empty)
        && context.out.is_table()
    {
        *allow = "nobody".into();
    }
    context.out.one(&seat_type, &[&fields[..], &SHARING].concat())
}

/// Returns the columns for a page of seat types. Those for bindings only appear if a type has one.
pub(super) fn columns(context: &Context, page: &Value) -> Vec<Field> {
    let types = page.pointer(print::ITEMS).and_then(Value::as_array).map_or(&[][..], Vec::as_slice);
    let binding: &[Field] = if types.iter().any(is_bound) { &COLUMNS } else { &[] };
    let free_index = 3;
    let mut columns = with_fields(context, &TYPES, binding, free_index + 1);

    if context.out.is_table() {
        // A table shows AVAILABLE instead of FREE.
        columns.retain(|(_, at, _)| *at != pointer!(SeatType.free));
    }
    with_fields(context, &columns, &[("AVAILABLE", AVAILABLE, Kind::Plain)], free_index)
}

/// Inserts fields at an index. In CSV they go last, because programs may read the columns by position.
fn with_fields(context: &Context, fields: &[Field], added: &[Field], index: usize) -> Vec<Field> {
    let (before, after) = fields.split_at(if context.out.is_csv() { fields.len() } else { index });
    [before, added, after].concat()
}
