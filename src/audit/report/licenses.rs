//! What was owned when: the times in which each license counted.

use std::collections::BTreeMap;

use super::table::Table;
use super::{Scope, columns};
use crate::domain::event::Event;
use crate::domain::license::{License, LicenseId, Standing, Term};
use crate::domain::name::hex;
use crate::domain::record::Record;
use crate::domain::state::State;
use crate::domain::time::{Day, Moment};

/// A time in which a license counted.
struct Span {
    /// Without its text.
    license: License,
    from: (Day, Moment),
    /// When it ended, and why.
    until: Option<(Day, Moment, &'static str)>,
}

/// Collects these times.
#[derive(Default)]
pub(super) struct Licenses {
    counting: BTreeMap<LicenseId, Span>,
    ended: Vec<Span>,
}

impl Licenses {
    /// Takes a record, with the state after it.
    pub(super) fn after(&mut self, state: &State, record: &Record) {
        for event in record.outcome.events().iter() {
            match event {
                Event::LicenseInstalled { license } => self.update(state, license.id, |_| state.now),
                Event::LicenseStarted { license } => self.update(state, *license, |license| license.starts),
                Event::LicenseRemoved { license } | Event::LicenseExpired { license } => {
                    self.update(state, *license, |_| state.now);
                }
                Event::KeyTrusted { .. } | Event::KeyDistrusted { .. } | Event::TimeSet { .. } => {
                    state.licensing.licenses.keys().for_each(|id| self.update(state, *id, |_| state.now));
                }
                _other => {}
            }
        }
    }

    fn update(&mut self, state: &State, id: LicenseId, since: impl Fn(&License) -> Moment) {
        let today = state.calendar.today;
        let installed = state.licensing.licenses.get(&id);
        let (at, why) = match installed.map(|license| (license, license.standing(state, state.now))) {
            Some((license, Standing::Valid)) => {
                let license = License { text: "".into(), ..License::clone(license) };
                self.counting.entry(id).or_insert(Span { from: (today, since(&license)), license, until: None });
                return;
            }
            Some((license, Standing::Expired)) => (license.expires, "expired"),
            Some((_, Standing::Untrusted)) => (state.now, "key_distrusted"),
            Some((_, Standing::NotYetValid)) => (state.now, "time_set"),
            None if state.licensing.revoked.contains(&id) => (state.now, "revoked"),
            None => (state.now, "removed"),
        };
        self.ended.extend(self.counting.remove(&id).map(|span| Span { until: Some((today, at, why)), ..span }));
    }

    /// A row for each thing that a license granted at some time of the period.
    pub(super) fn table(&self, scope: &Scope) -> Table {
        let overlaps = |span: &&Span| span.from.0 <= scope.to && span.until.is_none_or(|(day, ..)| day >= scope.from);
        let mut spans: Vec<&Span> = self.ended.iter().chain(self.counting.values()).filter(overlaps).collect();
        spans.sort_by_key(|span| (span.from, span.license.id));
        let mut table = Table::new(&columns::LICENSES);
        for Span { license, from, until } in spans {
            let mut granted: Vec<[String; 3]> = license.terms.iter().flat_map(grants).collect();
            if granted.is_empty() {
                granted.push(Default::default());
            }
            let names = [hex(&license.id), license.label.to_string(), license.owner.to_string()];
            let times = [
                from.1.to_string(),
                until.map_or(license.expires, |(_, at, _)| at).unless_never().unwrap_or_default(),
                until.map_or("", |(.., why)| why).to_owned(),
            ];
            table.extend(granted.into_iter().map(|grant| [names.clone(), grant, times.clone()].concat()));
        }
        table
    }
}

/// What a term grants: of what, how much, in which unit.
fn grants(term: &Term) -> Vec<[String; 3]> {
    let amounts: Vec<(&str, Option<u64>, &str)> = match term {
        Term::Meter(meter) => vec![(&meter.stack, Some(meter.quota_bytes), "bytes a day")],
        Term::Seats(grant) => vec![
            (&grant.product, Some(grant.count), "seats"),
            (&grant.product, Some(grant.workers).filter(|workers| *workers > 0), "workers"),
        ],
        Term::Accounts(grant) => {
            vec![("accounts", Some(grant.seats), "seats"), ("accounts", Some(grant.soft_seats), "soft seats")]
        }
        Term::SeatLimits(limits) => {
            vec![(&limits.product, limits.users, "users at once"), (&limits.product, limits.holds, "legal holds")]
        }
        Term::Level(level) => vec![(&level.level, level.limit, "at most")],
        Term::Features(_) | Term::Cluster(_) | Term::Issue(_) => Vec::new(),
    };
    amounts.into_iter().filter_map(|(of, amount, unit)| Some([of.into(), amount?.to_string(), unit.into()])).collect()
}
