//! Handlers for seat types that are bound to a feature of another license server.

use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::name::Name;
use quartermaster_core::domain::rules::Rules;
use quartermaster_core::domain::seat::SeatCommand;
use quartermaster_core::domain::seat::binding::{Binding, BoundType, Holders};
use quartermaster_core::domain::state::State;
use quartermaster_core::domain::time::Moment;
use quartermaster_types::duration::rough;

use super::{Call, Result, done, seat};
use crate::api::native::schema::{self, AttentionItem, Severity, Topic};
use crate::api::submit::needs_upgrade;
use crate::health::{Advice as _, item, with_name};

pub(in crate::api::native) async fn bind(call: &mut Call) -> Result {
    let (request, body) = call.json::<schema::NewSeatBinding>().await?;
    check_upgraded(call)?;
    let binding = Binding { source: request.source.into(), feature: request.feature.into(), spare: request.spare };
    let command = SeatCommand::Bind { seat_type: call.path_param(0).into(), binding };
    let reply = call.submit(Command::Seat(command), &body).await?;
    seat::one(&reply.view.state, call.path_param(0))
}

pub(in crate::api::native) async fn unbind(call: &mut Call) -> Result {
    call.no_body().await?;
    check_upgraded(call)?;
    let command = SeatCommand::Unbind { seat_type: call.path_param(0).into() };
    call.submit(Command::Seat(command), b"").await.map(|_| done())
}

fn check_upgraded(call: &Call) -> Result<()> {
    if call.view().state.rules.has_seat_bindings() { Ok(()) } else { Err(needs_upgrade("binding seat types").into()) }
}

/// Converts a binding to its API form.
pub(super) fn shown(bound: &BoundType, now: Moment) -> schema::SeatBinding {
    schema::SeatBinding {
        source: bound.binding.source.to_string(),
        feature: bound.binding.feature.to_string(),
        spare: bound.binding.spare,
        outside: bound.count.map(|count| count.outside),
        unmatched: bound.count.map(|count| count.unmatched),
        read_at: bound.count.map(|count| count.at.into()),
        age_ms: bound.count.map(|count| now.0.saturating_sub(count.at.0)),
        stale: bound.current(now).is_none(),
    }
}

/// Returns the holders of a source's bound features, or `None` if it has none. Other hosts never enter the log.
pub(super) fn holders(state: &State, source: &str, mut all: schema::SourceHolders) -> Option<Box<Holders>> {
    let features = state.seats.bindings.of_source(source).map(|(_, bound)| {
        let hosts = all.hosts.remove(bound.binding.feature.as_str()).unwrap_or_default();
        (bound.binding.feature.clone(), hosts.into_iter().map(|(host, seats)| (Name::from(host), seats)).collect())
    });
    let hosts: Vec<_> = features.collect();
    (!hosts.is_empty()).then(|| Box::new(Holders { interval_ms: all.interval_ms, hosts }))
}

/// Returns items for at most `limit` bound types that grant nothing, plus one that summarizes the rest.
pub(super) fn attention(state: &State, limit: usize) -> Vec<AttentionItem> {
    let warning = |text: String| item(Severity::Warn, Topic::Seats, "seats_paused", text);
    let mut paused = state.seats.bindings.types.iter().filter_map(|(name, bound)| {
        let Binding { source, feature, spare } = &bound.binding;
        let (why, step) = match (bound.count, bound.current(state.now)) {
            (None, _) => ("has not been read yet".to_owned(), "check the feature's name and the source's agent"),
            (Some(count), None) => {
                let age = rough(state.now.seconds().saturating_sub(count.at.seconds()));
                (format!("has not been read for {age}"), "run `source check` on the agent's machine")
            }
            (_, Some(count)) if count.issued <= *spare => {
                (format!("has {} issued and {spare} spare", count.issued), "bind the type with fewer spare seats")
            }
            _ => return None,
        };
        let text = format!("seat type {name} grants no seats: feature {feature} of source {source} {why}");
        Some(warning(text).next(step, &with_name("source show", source, "")).about(name))
    });
    let mut items: Vec<AttentionItem> = paused.by_ref().take(limit).collect();
    let more = Some(paused.count()).filter(|more| *more > 0);
    items.extend(more.map(|more| warning(format!("{more} more items like this")).next("see all types", "seat list")));
    items
}
