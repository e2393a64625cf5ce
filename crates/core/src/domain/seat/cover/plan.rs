//! Chooses the licenses that cover a session, and the licenses that take over when those expire.
//!
//! These licenses are listed in the session's proofs. A license grants seats and workers, for certain features and for
//! the program's releases up to a date.
//!
//! Each stage of a cover takes one seat and the session's workers from licenses that have *room*, which is the part
//! that is not held for other sessions. A cover is planned in three steps:
//!
//! 1. Keep the stages that are still valid. If there are none, fill one from the best licenses that are valid now.
//! 2. If the seat is borrowed for longer than that stage allows, look for other licenses.
//! 3. Append stages until the cover lasts as long as the session's proofs, or until no license has room.
//!
//! For example, a seat with 6 workers is borrowed until day 20. The best license, A, has room for a seat and 4 workers,
//! and B has room for 8 workers. Both end on day 10, when the renewal C begins with the same features. The first stage
//! takes the seat and 4 workers from A, and 2 workers from B. The second takes the seat and all 6 workers from C.
//!
//! The best license covers the most recent releases. Ties are broken by the number of features, and then by the latest
//! expiry. A seat that moves still counts against its old license until its last proof and the grace period have ended.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use super::MAX_PROOF_LEASE_MS;
use super::holds::{Amount, Holds};
use crate::domain::license::{License, LicenseId};
use crate::domain::name::Name;
use crate::domain::seat::Session;
use crate::domain::state::State;
use crate::domain::time::Moment;

/// The licenses that cover a session for a period, and the amount taken from each. The first license provides the seat.
/// Others are added only if it has too few workers.
pub(super) type Stage = Vec<(LicenseId, Amount)>;

/// The terms of a license, or the intersection of the terms of several.
#[derive(Debug, Clone)]
pub(super) struct Terms {
    starts: Moment,
    pub(super) ends: Moment,
    features: BTreeSet<Name>,
    releases_until: Moment,
    pub(super) grace_ms: u64,
    pub(super) borrow_ms: u64,
}

impl Terms {
    fn intersect(self, other: &Terms) -> Terms {
        Terms {
            starts: self.starts.max(other.starts),
            ends: self.ends.min(other.ends),
            features: &self.features & &other.features,
            releases_until: self.releases_until.min(other.releases_until),
            grace_ms: self.grace_ms.min(other.grace_ms),
            borrow_ms: self.borrow_ms.min(other.borrow_ms),
        }
    }

    fn is_valid_at(&self, at: Moment) -> bool {
        (self.starts..self.ends).contains(&at)
    }

    /// Returns whether these terms have all features of `other`, and all its releases that exist at `now`.
    fn includes(&self, other: &Terms, now: Moment) -> bool {
        self.features.is_superset(&other.features) && self.releases_until >= other.releases_until.min(now)
    }
}

/// The seats and workers of one type that one license grants.
pub(super) struct Offer {
    pub(super) series: Name,
    pub(super) amount: Amount,
    terms: Terms,
}

impl Offer {
    fn new(state: &State, license: &License, seat_type: &Name) -> Option<Offer> {
        let program = license.program()?;
        let grants = license.seat_grants().filter(|grant| grant.seat_type == *seat_type);
        let amount = grants.map(|grant| Amount { seats: grant.count, workers: grant.workers }).reduce(Amount::plus)?;
        let terms = Terms {
            starts: license.starts,
            ends: license.ends(state),
            features: license.features().chain(license.meters().flat_map(|meter| &meter.features)).cloned().collect(),
            releases_until: program.releases_until,
            grace_ms: program.grace_ms,
            borrow_ms: program.borrow_ms,
        };

        let is_usable = terms.ends > state.now && license.is_trusted(state);
        is_usable.then(|| Offer { series: license.series().unwrap_or_default(), amount, terms })
    }
}

/// The site-bound licenses of a seat type that are valid, or will be.
pub(super) struct Offers {
    seat_type: Name,
    pub(super) now: Moment,
    pub(super) by_id: BTreeMap<LicenseId, Offer>,
    /// The licenses in order of preference: newest releases, then most features, then latest end. A checkout does not
    /// say what its program needs, so it gets the license that allows the most.
    best_first: Vec<LicenseId>,
}

impl Offers {
    pub(super) fn new(state: &State, seat_type: &Name) -> Offers {
        let licenses = state.licensing.licenses.values();
        let by_id: BTreeMap<LicenseId, Offer> =
            licenses.filter_map(|license| Some((license.id, Offer::new(state, license, seat_type)?))).collect();

        let mut best_first: Vec<LicenseId> = by_id.keys().copied().collect();
        best_first.sort_by_key(|id| {
            let Terms { ends, features, releases_until, borrow_ms, .. } = &by_id[id].terms;
            Reverse((state.now.min(*releases_until), features.len(), *ends, *borrow_ms, *releases_until))
        });
        Offers { seat_type: seat_type.clone(), now: state.now, by_id, best_first }
    }

    /// Returns the terms of a stage, or `None` if one of its licenses has expired or is gone.
    pub(super) fn terms(&self, stage: &Stage) -> Option<Terms> {
        let ((first, _), others) = stage.split_first()?;
        let mut terms = self.by_id.get(first)?.terms.clone();
        for (id, _) in others {
            terms = terms.intersect(&self.by_id.get(id)?.terms);
        }
        Some(terms)
    }

    /// Returns true if the holds on a license exceed what it grants. This happens when a smaller revision replaces it,
    /// or when time is set back.
    pub(super) fn is_exceeded(&self, holds: &Holds, id: LicenseId) -> bool {
        let excess = |offer: &Offer| holds.used(&self.seat_type, id).minus(offer.amount);
        self.by_id.get(&id).is_some_and(|offer| excess(offer) != Amount::default())
    }
}

/// Plans the cover of one session.
#[derive(Clone, Copy)]
pub(super) struct Planner<'a> {
    pub(super) offers: &'a Offers,
    pub(super) holds: &'a Holds,
    /// The session's id.
    pub(super) id: u64,
    pub(super) workers: u64,
    /// When the session ends.
    pub(super) ends: Moment,
    pub(super) borrowed: bool,
}

impl<'a> Planner<'a> {
    pub(super) const fn new(offers: &'a Offers, holds: &'a Holds, session: &Session) -> Planner<'a> {
        Planner {
            offers,
            holds,
            id: session.id,
            workers: session.workers,
            ends: session.ends,
            borrowed: session.borrowed,
        }
    }

    /// Returns the part of a cover that is still valid, beginning with the current stage.
    pub(super) fn keep(&self, stages: &[Stage]) -> Vec<Stage> {
        let fits = |stage: &Stage| !stage.iter().any(|(id, _)| self.offers.is_exceeded(self.holds, *id));
        let mut rest = stages.iter().skip_while(|stage| !(self.is_current(stage) && fits(stage)));

        let mut kept = Vec::from_iter(rest.next().cloned());
        for next in rest {
            if !(fits(next) && self.can_follow(&kept, next)) {
                break;
            }
            self.append(&mut kept, next.clone());
        }
        kept
    }

    /// Returns a cover that lasts as long as the session's proofs can, or as long as licenses have room. It is empty if
    /// none has room now. A session keeps its licenses while they last, so that its features do not change.
    pub(super) fn plan(&self, stages: &[Stage]) -> Vec<Stage> {
        let now = self.offers.now;
        let mut stages = self.keep(stages);
        if stages.is_empty() {
            stages.extend(self.fill(|terms| terms.is_valid_at(now)));
        }
        let Some(first) = stages.first().and_then(|stage| self.offers.terms(stage)) else { return stages };

        // If the current licenses do not allow this borrow, switch to ones that do. Try to keep all features, but
        // accept fewer as long as the same releases are covered.
        let is_borrowable = |terms: &Terms| terms.is_valid_at(now) && self.allows_borrow(terms);
        if !self.allows_borrow(&first)
            && let Some(stage) = self.fill(|terms| is_borrowable(terms) && terms.includes(&first, now)).or_else(|| {
                self.fill(|terms| is_borrowable(terms) && terms.releases_until >= first.releases_until.min(now))
            })
        {
            stages = vec![stage];
        }

        let needed_until = if self.borrowed { self.ends } else { self.ends.plus_ms(first.grace_ms) };
        while let Some(last) = stages.last().and_then(|stage| self.offers.terms(stage))
            && last.ends < needed_until
            && let Some(next) = self.successor(&stages, &last)
        {
            self.append(&mut stages, next);
        }
        stages
    }

    /// Takes a seat and the session's workers from the best licenses that have room and suitable terms.
    pub(super) fn fill(&self, is_suitable: impl Fn(&Terms) -> bool) -> Option<Stage> {
        let suitable = self.offers.best_first.iter().filter(|id| is_suitable(&self.offers.by_id[*id].terms));
        let mut rooms: Vec<(LicenseId, Amount)> = suitable.map(|id| (*id, self.room(*id))).collect();

        // The best license that has a free seat moves to the front, because the first one provides the seat.
        let with_seat = rooms.iter().position(|(_, room)| room.seats > 0)?;
        rooms[..=with_seat].rotate_right(1);

        let mut missing = Amount { seats: 1, workers: self.workers };
        let mut stage = Stage::new();
        for (id, room) in rooms {
            let taken = Amount { seats: missing.seats, workers: missing.workers.min(room.workers) };
            if taken != Amount::default() {
                stage.push((id, taken));
                missing = missing.minus(taken);
            }
        }
        (missing == Amount::default()).then_some(stage)
    }

    /// Returns the part of a license that other sessions do not hold.
    fn room(&self, license: LicenseId) -> Amount {
        if self.offers.is_exceeded(self.holds, license) {
            return Amount::default();
        }

        let seat_type = &self.offers.seat_type;
        let own = self.holds.active.get(&(seat_type.clone(), self.id, license)).map(|hold| hold.amount);
        self.offers.by_id[&license].amount.plus(own.unwrap_or_default()).minus(self.holds.used(seat_type, license))
    }

    /// Returns the stage that takes over when the last one ends.
    fn successor(&self, stages: &[Stage], last: &Terms) -> Option<Stage> {
        let now = self.offers.now;
        // A session that holds two valid licenses occupies two seats, so unless it is borrowed, they may overlap only
        // for the longest lease of a proof.
        let is_overlap_short = |from: Moment| from.max(now).plus_ms(MAX_PROOF_LEASE_MS) >= last.ends;
        let continues = |terms: &Terms| {
            let is_as_good = terms.includes(last, now) && self.allows_borrow(terms);
            terms.is_valid_at(last.ends) && is_as_good && (self.borrowed || is_overlap_short(terms.starts))
        };
        if let Some(next) = self.fill(continues).filter(|next| self.can_follow(stages, next)) {
            return Some(next);
        }

        // Rather than stop the program, continue with reduced terms, which appear in its next proof.
        self.fill(|terms| !self.borrowed && is_overlap_short(now) && terms.starts <= now && terms.ends > last.ends)
    }

    /// Returns true if a proof for these stages may extend into `next`. A proof keeps the features of its first stage
    /// throughout, so no later stage may lack any of them.
    fn can_follow(&self, stages: &[Stage], next: &Stage) -> bool {
        let last = stages.last().and_then(|stage| self.offers.terms(stage));
        let Some((last, terms)) = last.zip(self.offers.terms(next)) else { return false };

        // A verifier ignores each renewal in a proof that does not cover its release. If a stage has several licenses,
        // that could leave only some of them, so `next` must then cover all releases that the earlier stages do.
        let is_split = stages.iter().chain([next]).any(|stage| stage.len() > 1);
        let mut earlier = stages.iter().filter_map(|stage| self.offers.terms(stage));
        terms.is_valid_at(last.ends)
            && terms.includes(&last, self.offers.now)
            && self.allows_borrow(&terms)
            && (!is_split || earlier.all(|earlier| earlier.releases_until <= terms.releases_until))
    }

    /// Appends a stage. If the stage is already valid, it replaces the earlier ones.
    fn append(&self, stages: &mut Vec<Stage>, next: Stage) {
        if self.is_current(&next) {
            stages.clear();
        }
        stages.push(next);
    }

    fn is_current(&self, stage: &Stage) -> bool {
        self.offers.terms(stage).is_some_and(|terms| terms.is_valid_at(self.offers.now))
    }

    const fn allows_borrow(&self, terms: &Terms) -> bool {
        !self.borrowed || self.offers.now.plus_ms(terms.borrow_ms).0 >= self.ends.0
    }
}
