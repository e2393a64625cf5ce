//! The license table of a report: the periods during which each license was valid.
//!
//! The report is a signed usage summary for a vendor, and is built by replaying the journal. Whenever an event may have
//! changed a license's status, its `Span` is opened or ended. A license can have several, for example if it was removed
//! and installed again.

use std::collections::BTreeMap;

use quartermaster_core::domain::engine::record::Record;
use quartermaster_core::domain::event::Event;
use quartermaster_core::domain::license::in_force::product_of;
use quartermaster_core::domain::license::{License, LicenseId, LicenseStatus, Term};
use quartermaster_core::domain::state::State;
use quartermaster_core::domain::time::{Calendar, Day, MAX_LATE_DAYS, Moment};

use super::table::Table;
use super::{Scope, columns};

/// A period during which a license was valid.
struct Span {
    /// The license, without its document text.
    license: License,
    first_day: Day,
    from: Moment,
    /// `None` while the license is valid.
    until: Option<SpanEnd>,
}

#[derive(Clone, Copy)]
struct SpanEnd {
    day: Day,
    at: Moment,
    reason: &'static str,
}

/// Collects the validity periods of all licenses.
#[derive(Default)]
pub(super) struct Licenses {
    open: BTreeMap<LicenseId, Span>,
    ended: Vec<Span>,
}

impl Licenses {
    /// Processes a record, given the state after it.
    pub(super) fn after(&mut self, state: &State, record: &Record) {
        for event in record.outcome.events().iter() {
            match event {
                Event::LicenseInstalled { license } => self.change(state, license.id, state.now),
                // Use the license's own start time. After an outage, this event may come so late that the license has
                // already expired, and it would get no span at all.
                Event::LicenseStarted { license } => {
                    let starts = state.licensing.licenses.get(license).map_or(state.now, |license| license.starts);
                    self.change(state, *license, starts);
                }
                Event::LicenseExpired { license } => {
                    let ended = state.licensing.licenses.get(license).map_or(state.now, |license| license.ends(state));
                    self.change(state, *license, ended);
                }
                Event::LicenseRemoved { license } => self.change(state, *license, state.now),
                Event::KeyTrusted { .. } | Event::KeyDistrusted { .. } | Event::TimeSet { .. } => {
                    let was_time_set_back = state.now < record.at;
                    if was_time_set_back {
                        self.rewind(state);
                    }
                    for id in state.licensing.licenses.keys() {
                        self.update(state, *id, state.now);
                    }
                }
                _other => {}
            }
        }
    }

    /// Discards future periods after cluster time was set back, so that no license is counted twice.
    fn rewind(&mut self, state: &State) {
        self.open.retain(|_, span| span.from <= state.now);
        self.ended.retain(|span| span.from <= state.now);

        // Periods whose end is now in the future are open again, unless their license is no longer valid.
        for span in self.ended.extract_if(.., |span| span.until.is_some_and(|end| end.at > state.now)) {
            self.open.insert(span.license.id, Span { until: None, ..span });
        }
        let open_ids: Vec<LicenseId> = self.open.keys().copied().collect();
        for id in open_ids {
            self.update(state, id, state.now);
        }
    }

    /// Updates a license, and those that it may supersede or let resume.
    fn change(&mut self, state: &State, id: LicenseId, now: Moment) {
        self.update(state, id, now);
        for other in state.licensing.licenses.values().filter(|other| product_of(other).is_some()) {
            self.update(state, other.id, now);
        }
    }

    /// Opens or closes a license's period, according to its status at `now`.
    fn update(&mut self, state: &State, id: LicenseId, now: Moment) {
        let mut day = day_of(&state.calendar, now);
        let installed = state.licensing.licenses.get(&id);
        let (at, reason) = match installed.map(|license| (license, license.status(state, now))) {
            Some((license, LicenseStatus::Valid)) => {
                let license = License { text: "".into(), ..License::clone(license) };
                self.open.entry(id).or_insert(Span { license, first_day: day, from: now, until: None });
                return;
            }
            Some((license, LicenseStatus::Expired)) => {
                // A license that expires exactly at midnight ends on the day before.
                day = day_of(&state.calendar, license.expires.minus_ms(1));
                (license.expires, "expired")
            }
            Some((_, LicenseStatus::Untrusted)) => (now, "key_distrusted"),
            Some((_, LicenseStatus::Superseded)) => (now, "superseded"),
            Some((_, LicenseStatus::NotYetValid)) => (now, "time_set"),
            None if state.licensing.revoked.contains(&id) => (now, "revoked"),
            None => (now, "removed"),
        };

        if let Some(span) = self.open.remove(&id) {
            self.ended.push(Span { until: Some(SpanEnd { day, at, reason }), ..span });
        }
    }

    /// Returns one row for each entitlement that was valid during the report's period.
    pub(super) fn table(&self, scope: &Scope) -> Table {
        let overlaps = |span: &&Span| span.first_day <= scope.to && span.until.is_none_or(|end| end.day >= scope.from);
        let mut spans: Vec<&Span> = self.ended.iter().chain(self.open.values()).filter(overlaps).collect();
        spans.sort_by_key(|span| (span.first_day, span.from, span.license.id));

        let mut table = Table::new(&columns::LICENSES);
        for Span { license, from, until, .. } in spans {
            // A license that grants no amount still gets a row.
            let mut granted: Vec<[String; 3]> = license.terms.iter().flat_map(grants).collect();
            if granted.is_empty() {
                granted.push(Default::default());
            }

            let names = [hex::encode(license.id), license.label.to_string(), license.owner.to_string()];
            let ends = until.map_or(license.expires, |end| end.at);
            let rest = [
                from.to_string(),
                ends.unless_never().map_or_default(|end| end.to_string()),
                until.map_or("", |end| end.reason).to_owned(),
                license.key.as_deref().unwrap_or_default().to_owned(),
            ];
            table.extend(granted.into_iter().map(|grant| [&names[..], &grant, &rest].concat()));
        }
        table
    }
}

/// Returns the license day of a moment. The calendar only has the last few days, so earlier ones are assumed to have 24
/// hours.
fn day_of(calendar: &Calendar, at: Moment) -> Day {
    calendar.day_of(at).unwrap_or_else(|| {
        let days = (calendar.starts[MAX_LATE_DAYS].0 - at.0).div_ceil(86_400_000);
        calendar.oldest().back(u32::try_from(days).unwrap_or(u32::MAX))
    })
}

/// Returns the subject, amount and unit of each entitlement in a term.
fn grants(term: &Term) -> Vec<[String; 3]> {
    let amounts: Vec<(&str, Option<u64>, &str)> = match term {
        Term::Meter(meter) => vec![(&meter.stack, Some(meter.quota_bytes), "bytes a day")],
        Term::Seats(grant) => vec![
            (&grant.seat_type, Some(grant.count), "seats"),
            (&grant.seat_type, Some(grant.workers).filter(|workers| *workers > 0), "workers"),
        ],
        Term::Accounts(grant) => {
            vec![("accounts", Some(grant.seats), "seats"), ("accounts", Some(grant.soft_seats), "soft seats")]
        }
        Term::SeatLimits(limits) => {
            vec![(&limits.seat_type, limits.users, "users at once"), (&limits.seat_type, limits.holds, "legal holds")]
        }
        Term::Level(level) => vec![(&level.level, level.limit, "at most")],
        Term::Features(_) | Term::Cluster(_) | Term::Issue(_) | Term::Program(_) => Vec::new(),
    };
    amounts
        .into_iter()
        .filter_map(|(subject, amount, unit)| Some([subject.into(), amount?.to_string(), unit.into()]))
        .collect()
}
