//! Seeded histories of licenses, seats and clocks. Only the verifiers say what a proof grants, and for how long.

use std::collections::{BTreeMap, BTreeSet};

use quartermaster::client::{Expected, Verified};
use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::license::LicenseId;
use quartermaster_core::domain::rules::Rules;
use quartermaster_core::domain::seat::SeatCommand;
use quartermaster_core::domain::state::RULES_14;
use quartermaster_types::duration::millis;
use serde_json::json;

use super::customer::{Customer, DAY, HOUR, MINUTE, NEW, OLD, OLD_RELEASES, live, saved, time};
use super::verifiers::Verifiers;
use crate::api::fixture::BEGIN;
use crate::model::history::Dice;

const STEPS: usize = 40;
const FEATURES: [&str; 2] = ["gpu", "mesh"];
const FOREVER: u64 = u64::MAX;

/// An issue of a contract, as the vendor signed it.
#[derive(Debug, Clone)]
struct Issue {
    contract: usize,
    number: u64,
    starts: u64,
    ends: u64,
    seats: u64,
    workers: u64,
    features: Vec<&'static str>,
    has_new_releases: bool,
    /// From when to when it was the contract's highest issue.
    newest: (u64, u64),
}

/// A proof that a verifier has accepted, and the period for which it is valid.
#[derive(Debug)]
struct Accepted {
    verified: Verified,
    is_saved: bool,
    from: u64,
    to: u64,
}

struct History<'a> {
    customer: Customer,
    verifiers: &'a mut Verifiers,
    dice: Dice,
    released: &'static str,
    has_workers: bool,
    issues: Vec<Issue>,
    documents: Vec<(LicenseId, String)>,
    accepted: Vec<Accepted>,
}

/// Plays a history. Returns what was exceeded, and when for the first time.
pub(super) async fn play(seed: u64, rules: Rules, verifiers: &mut Verifiers) -> BTreeMap<&'static str, String> {
    let mut dice = Dice(seed.wrapping_mul(0x9e37_79b9_7f4a_7c15));
    let (released, has_workers) = (dice.pick(&[OLD, NEW]), !dice.one_in(4));
    let (customer, issues, documents, accepted) = (Customer::new(rules), Vec::new(), Vec::new(), Vec::new());
    let mut history = History { customer, verifiers, dice, released, has_workers, issues, documents, accepted };
    history.buy(BEGIN - DAY);
    history.customer.allow_borrows(history.dice.pick(&[15 * MINUTE, DAY, 90 * DAY]));
    for _ in 0..STEPS {
        history.step().await;
        // A program that is cut off from a seat that has ended runs on; the manual says so.
        let state = history.customer.state();
        history.excuse(|proof| !proof.is_saved && !state.seats.sessions.contains_key(&proof.verified.seat));
    }
    history.customer.cluster.assert_durable();
    history.excess()
}

impl History<'_> {
    async fn step(&mut self) {
        let (now, seats) = (self.customer.now, Vec::from_iter(self.customer.state().seats.sessions.keys().copied()));
        let id = if seats.is_empty() { 0 } else { self.dice.pick(&seats) };
        match self.dice.below(100) {
            0..28 => {
                let workers = self.has_workers.then(|| self.dice.pick(&[1, 1, 2, 4, 10]));
                let taken = self.customer.take(workers, self.dice.one_in(5));
                self.prove(taken.unwrap_or(0)).await;
            }
            28..45 => {
                let for_ms = self.dice.pick(&[10 * MINUTE, 2 * DAY, 7 * DAY, 7 * DAY, 60 * DAY]);
                self.request(id, SeatCommand::Borrow { id, for_ms });
                self.prove(id).await;
            }
            45..53 => self.request(id, SeatCommand::Return { id, ending: None }),
            53..57 => {
                self.request(id, SeatCommand::Release { id, even_borrowed: true });
                self.customer.revoke(id);
            }
            57..63 => self.buy(now - DAY),
            63..71 => {
                let ends = self.next_end().unwrap_or(now + DAY);
                let before = self.dice.pick(&[0, 0, 0, 1_000, HOUR, 2 * DAY]);
                self.buy(ends - before);
            }
            71..75 => self.reissue(),
            75..78 => {
                let (license, document) = &self.documents[self.dice.below(self.documents.len() as u64) as usize];
                if !self.customer.accepts(Command::RemoveLicense { license: *license }) {
                    self.customer.install(document);
                }
                self.prove(id).await;
            }
            78..83 => {
                let hours = if self.customer.ahead == 0 { self.dice.pick(&[-72, -2, 48, 8 * 24, 31 * 24]) } else { 0 };
                self.customer.set_clock(hours * HOUR as i64);
                // A live proof counts its time by the program's clock, so a jump is like being cut off.
                self.excuse(|proof| !proof.is_saved);
                self.prove(id).await;
            }
            _ => self.pass_time().await,
        }
    }

    /// Sends a command about a seat. Since rules 14, none makes a borrowed seat end sooner.
    fn request(&self, id: u64, command: SeatCommand) {
        let before = self.customer.state();
        self.customer.seat(command);

        let borrowed = before.seats.sessions.get(&id).filter(|session| session.borrowed && session.is_alive(&before));
        if let Some(borrowed) = borrowed
            && before.rules >= RULES_14
        {
            let ends = self.customer.state().seats.sessions.get(&id).map(|session| session.ends);
            assert!(ends >= Some(borrowed.ends), "{borrowed:?} now ends at {ends:?}");
        }
    }

    /// Lets time pass, mostly up to the end of a license, and has the programs renew their seats.
    async fn pass_time(&mut self) {
        let to_end = self.next_end().map_or(DAY, |ends| (ends - self.customer.now).min(7 * DAY));
        let before_end = to_end.saturating_sub(self.dice.pick(&[0, 500, 5 * MINUTE, 40 * MINUTE, 3 * HOUR]));
        let ms = self.dice.pick(&[before_end, before_end, before_end, 5 * MINUTE, 2 * DAY]);
        self.customer.pass(ms, !self.dice.one_in(4));
        for id in self.customer.state().seats.sessions.keys().copied() {
            if !self.dice.one_in(8) {
                self.customer.seat(SeatCommand::Heartbeat { id });
            }
            if !self.dice.one_in(4) {
                self.prove(id).await;
            }
        }
    }

    fn next_end(&self) -> Option<u64> {
        self.issues.iter().map(|issue| issue.ends).filter(|ends| (self.customer.now + 1..FOREVER).contains(ends)).min()
    }

    fn buy(&mut self, starts: u64) {
        let (dice, starts) = (&mut self.dice, starts / 1_000 * 1_000);
        // At midnight, or at any other second.
        let ends = (starts / DAY + dice.pick(&[3, 4, 8, 30])) * DAY + dice.pick(&[0, 0, 7_000]);
        let issue = Issue {
            contract: self.issues.len(),
            number: dice.below(2),
            starts,
            ends: if dice.one_in(6) { FOREVER } else { ends },
            seats: 1 + dice.below(3),
            workers: if self.has_workers { dice.pick(&[3, 4, 10]) } else { 0 },
            features: FEATURES.into_iter().filter(|_| !dice.one_in(4)).collect(),
            has_new_releases: !dice.one_in(5),
            newest: (0, FOREVER),
        };
        // An issue cannot be installed before its start.
        self.install(Issue { number: if starts > self.customer.now { 0 } else { issue.number }, ..issue });
    }

    fn reissue(&mut self) {
        let chosen = self.issues[self.dice.below(self.issues.len() as u64) as usize].contract;
        let old = self.issues.iter().rposition(|issue| issue.contract == chosen).expect("an issue");
        let (now, is_smaller) = (self.customer.now, self.dice.one_in(3));
        let mut new = Issue { number: self.issues[old].number + 1, newest: (now, FOREVER), ..self.issues[old].clone() };
        if is_smaller {
            (new.seats, new.workers, new.features) = (1, new.workers / 2, Vec::new());
        } else {
            (new.seats, new.ends) = (new.seats + self.dice.below(2), new.ends.saturating_add(7 * DAY));
        }
        if self.install(new) {
            self.issues[old].newest.1 = now;
            // Proofs cannot be recalled from the larger issue.
            self.excuse(|_| is_smaller);
        }
    }

    fn install(&mut self, issue: Issue) -> bool {
        let claims = json!({
            "id": format!("00000000-0000-4000-8000-{:012}", issue.contract),
            "issue": (issue.number > 0).then_some(issue.number),
            "starts": time(issue.starts),
            "expires": (issue.ends != FOREVER).then(|| time(issue.ends - 1_000)),
            "features": issue.features,
            "releases_until": if issue.has_new_releases { self.dice.pick(&[None, Some("2026-11-30")]) } else { Some(OLD_RELEASES) },
            "grace": self.dice.pick(&["0s", "1h", "4h"]),
            "borrow_for": self.dice.pick(&["0s", "7d", "90d", "90d", "90d", "90d"]),
        });
        let document = self.customer.signed(issue.seats, issue.workers, &claims);
        let Some(id) = self.customer.install(&document) else { return false };
        self.documents.push((id, document));
        self.issues.push(issue);
        true
    }

    /// Verifies a new proof of a seat as a running program would, and as a saved one if the seat is borrowed.
    async fn prove(&mut self, id: u64) {
        let state = self.customer.state();
        let Some(session) = state.seats.sessions.get(&id).filter(|session| session.is_alive(&state)) else { return };
        let (proof, now) = (self.customer.proof(id).await, self.customer.now);
        let is_renewal = self.accepted.iter().any(|proof| proof.verified.seat == id && !proof.is_saved);
        if !session.borrowed || self.dice.one_in(3) {
            self.verify(&proof, &live(is_renewal), now);
        }
        if session.borrowed {
            // The day by which clocks may differ is not counted; the manual says so.
            self.verify(&proof, &saved(), now.max(state.now.0));
        }
    }

    fn verify(&mut self, proof: &str, expected: &Expected, from: u64) {
        let (ours, is_saved) = (self.verifiers.verify(proof, expected, self.released, from), expected.nonce.is_none());
        if let Ok(verified) = ours {
            self.accepted.push(Accepted { to: from + millis(verified.valid_for), verified, is_saved, from });
        }
    }

    /// Stops counting these proofs from now on.
    fn excuse(&mut self, is_excused: impl Fn(&Accepted) -> bool) {
        for proof in self.accepted.iter_mut().filter(|proof| is_excused(proof)) {
            proof.to = proof.to.min(self.customer.now);
        }
    }

    /// Compares what is granted with what is signed, whenever the one grows or the other shrinks.
    fn excess(&self) -> BTreeMap<&'static str, String> {
        let shrinks = self.issues.iter().flat_map(|issue| [issue.ends, issue.newest.1]);
        let moments: BTreeSet<u64> = self.accepted.iter().map(|proof| proof.from).chain(shrinks).collect();
        let mut excess = BTreeMap::new();
        for at in moments {
            let mut granted: BTreeMap<&'static str, BTreeMap<u64, u64>> = BTreeMap::new();
            for Accepted { verified, .. } in self.accepted.iter().filter(|it| (it.from..it.to).contains(&at)) {
                let features = FEATURES.into_iter().filter(|name| verified.features.contains(*name));
                for (what, amount) in amounts(1, verified.workers, features) {
                    granted.entry(what).or_default().insert(verified.seat, amount);
                }
            }
            let counts = |issue: &&Issue| {
                (issue.starts.max(issue.newest.0)..issue.ends.min(issue.newest.1)).contains(&at)
                    && (issue.has_new_releases || self.released == OLD)
            };
            for (what, by_seat) in granted {
                let valid = self.issues.iter().filter(counts);
                let signed =
                    valid.flat_map(|issue| amounts(issue.seats, issue.workers, issue.features.iter().copied()));
                let signed: u64 = signed.filter(|(name, _)| *name == what).map(|(_, amount)| amount).sum();
                if by_seat.values().sum::<u64>() > signed {
                    excess.entry(what).or_insert_with(|| format!("at {}, {by_seat:?} of {signed}", time(at)));
                }
            }
        }
        excess
    }
}

fn amounts(seats: u64, workers: u64, features: impl Iterator<Item = &'static str>) -> Vec<(&'static str, u64)> {
    features.map(|name| (name, seats)).chain([("seats", seats), ("workers", workers)]).collect()
}
