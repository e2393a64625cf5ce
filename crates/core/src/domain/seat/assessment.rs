//! Works out how many seats of another license server are used by others than this cluster's jobs (since rules version
//! 9).
//!
//! This module runs for each reading of a bound type's source. The reading's `Survey` has a *line* for each checkout,
//! reservation and queued request.

use std::collections::BTreeMap;

use super::MAX_SEATS_PER_TERM;
use super::binding::{Count, VALID_INTERVALS, host_key, usable_reservations};
use super::event::SeatEvent;
use super::evidence::Assessment;
use super::state::Seats;
use crate::domain::event::Event;
use crate::domain::name::Name;
use crate::domain::source::survey::{Holding, Survey, holders_of};
use crate::domain::state::State;
use crate::domain::time::Moment;

/// What the server reports about one feature. All numbers are seats.
#[derive(Default)]
struct Listing {
    issued: u64,
    /// The total that is checked out, without the idle reservations.
    used: u64,
    hosts: BTreeMap<Name, HostListing>,
    /// The idle reservations that the type's jobs can use.
    reserved_for_jobs: u64,
    reserved_for_others: u64,
}

/// The sums of the lines that name one host.
#[derive(Default)]
struct HostListing {
    checked_out: u64,
    queued: u64,
}

/// The lines of all hosts, divided between the sessions and everybody else.
#[derive(Default)]
struct Attribution {
    /// The checked-out seats that sessions explain.
    matched: u64,
    /// The remaining checked-out seats in the lines.
    listed_for_others: u64,
    queued_by_others: u64,
    /// The sessions that the server lists for the first time.
    confirmed: Vec<u64>,
}

/// Returns an event for each bound type that a survey has counted. Any other type keeps its last count. `source` names
/// the server, and `values` has the total in use for each feature.
pub(in crate::domain) fn assess(
    state: &State,
    source: &Name,
    values: &BTreeMap<Name, u64>,
    survey: &Survey,
) -> Vec<Event> {
    let mut events = Vec::new();
    for (seat_type, bound) in state.seats.bindings.of_source(source) {
        let usable = usable_reservations(state, seat_type);
        if let Some(listing) = Listing::of_feature(&bound.binding.feature, values, survey, usable) {
            events.push(Event::Seat(assess_type(state, seat_type, &listing, survey)));
        }
    }
    events
}

/// Works out how many of the server's seats are outside.
///
/// The server does not know about sessions, so its lines are matched with them by host:
///
/// 1. On each host, the sessions explain as many checked-out seats as they have workers. Their remaining workers explain
///    requests in the server's own queue. All other lines belong to others.
/// 2. The seats that others have checked out are the server's total, minus the matched ones. If the lines add up to more
///    than the total, [`checked_out_outside`] corrects this.
/// 3. Those seats, the others' queued requests, and the idle reservations that jobs cannot use are outside. If the server
///    reserves seats for jobs, [`queued_outside`] limits the queued requests to the seats that they could get.
///
/// For example, a server has issued 20 seats, reports 10 in use, and keeps 2 more for a group of desktops:
///
/// | host | checked out | queued | workers of sessions | matched | listed for others | queued by others |
/// |---|---|---|---|---|---|---|
/// | node1 | 4 | 0 | 4 | 4 | 0 | 0 |
/// | node2 | 3 | 0 | 1 | 1 | 2 | 0 |
/// | node3 | 0 | 2 | 2 | 0 | 0 | 0 |
/// | desk | 3 | 1 | 0 | 0 | 3 | 1 |
/// | total | 10 | 3 | 7 | 5 | 5 | 1 |
///
/// Outside are (10 - 5) + 1 + 2 = 8 seats. The sessions hold 7, which leaves 20 - 7 - 8 = 5. The sessions on node1 and
/// node2 are confirmed, and the 2 workers on node3 are unmatched.
fn assess_type(state: &State, seat_type: &Name, listing: &Listing, survey: &Survey) -> SeatEvent {
    let began = state.now.minus_ms(survey.age_ms);
    let attribution = Attribution::by_host(&state.seats, seat_type, listing, began);

    let used_by_others = checked_out_outside(listing, &attribution);
    let queued = queued_outside(listing, &attribution, used_by_others);
    let reserved = listing.reserved_for_others;

    let count = Count {
        issued: listing.issued,
        outside: used_by_others + queued + reserved,
        unmatched: state.seats.tally(seat_type).workers.saturating_sub(attribution.matched),
        at: state.now,
        until: state.now.plus_ms(VALID_INTERVALS * survey.interval_ms),
    };
    let assessment =
        Assessment { began, checked_out: listing.used, reserved, queued, confirmed: attribution.confirmed };
    SeatEvent::Assessed { seat_type: seat_type.clone(), count, assessment: Box::new(assessment) }
}

/// Returns the seats that others have checked out.
///
/// This is normally the total minus the matched seats. But if the processes of a host share a seat, the lines add up to
/// more than the total, and subtracting the matched lines would hide the seats of others. So the result is at least the
/// sum of the others' own lines, as far as the total allows: all matched lines together occupy at least one seat.
///
/// With 5 in use, 4 matched and 4 listed for others, the total gives 5 - 4 = 1, and the lines give min(4, 5 - 1) = 4.
/// The result is the larger of the two, 4.
fn checked_out_outside(listing: &Listing, attribution: &Attribution) -> u64 {
    let by_total = listing.used.saturating_sub(attribution.matched);

    let min_used_by_jobs = attribution.matched.min(1);
    let max_used_by_others = listing.used.saturating_sub(min_used_by_jobs);
    let by_lines = attribution.listed_for_others.min(max_used_by_others);

    by_total.max(by_lines)
}

/// Returns the seats that others will get from the server's queue before any job does.
fn queued_outside(listing: &Listing, attribution: &Attribution, used_by_others: u64) -> u64 {
    if listing.reserved_for_jobs == 0 {
        return attribution.queued_by_others;
    }

    // Those who wait at the server cannot get the seats that it keeps for our jobs.
    let out_of_reach = used_by_others + listing.reserved_for_others + listing.reserved_for_jobs;
    attribution.queued_by_others.min(listing.issued.saturating_sub(out_of_reach))
}

impl Listing {
    /// Sums up the lines of a feature, or returns `None` if the survey has not counted it. `usable` names the
    /// reservations that jobs can use.
    fn of_feature(feature: &Name, values: &BTreeMap<Name, u64>, survey: &Survey, usable: &[Name]) -> Option<Listing> {
        let issued = MAX_SEATS_PER_TERM.min(*survey.issued.get(feature)?);
        let used = MAX_SEATS_PER_TERM.min(*values.get(feature)?);
        let mut listing = Listing { issued, used, ..Listing::default() };

        for (holder, seats) in holders_of(&survey.holders, feature) {
            let seats = seats.min(MAX_SEATS_PER_TERM);
            match holder.holding {
                Holding::CheckedOut => listing.hosts.entry(host_key(&holder.name)).or_default().checked_out += seats,
                // A request that can never be served must not stop the queue.
                Holding::Queued if seats > issued => {}
                Holding::Queued => listing.hosts.entry(host_key(&holder.name)).or_default().queued += seats,
                Holding::Reserved if usable.iter().any(|name| name.eq_ignore_ascii_case(&holder.name)) => {
                    listing.reserved_for_jobs += seats;
                }
                Holding::Reserved => listing.reserved_for_others += seats,
            }
        }
        Some(listing)
    }
}

impl Attribution {
    /// Matches the lines of each host with its sessions, oldest first. The reading was started at `began`.
    ///
    /// A session is confirmed if it started by then, and the older sessions leave at least one checked-out seat for it.
    fn by_host(seats: &Seats, seat_type: &Name, listing: &Listing, began: Moment) -> Attribution {
        let mut attribution = Attribution::default();
        for (host, lines) in &listing.hosts {
            let mut workers = 0;
            for session in seats.sessions_on(seat_type, host) {
                // If the session started after the reading began, the line may belong to an earlier job on its host.
                let is_listed = workers < lines.checked_out && session.since <= began;
                let evidence = seats.evidence.sessions.get(&session.id);
                if is_listed && evidence.is_some_and(|evidence| !evidence.is_confirmed) {
                    attribution.confirmed.push(session.id);
                }
                workers += session.workers;
            }

            let matched = lines.checked_out.min(workers);
            attribution.matched += matched;
            attribution.listed_for_others += lines.checked_out - matched;
            attribution.queued_by_others += lines.queued.saturating_sub(workers - matched);
        }
        attribution
    }
}
