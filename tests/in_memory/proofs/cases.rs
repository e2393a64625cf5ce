//! Specific licenses grant exactly what was signed.

use quartermaster::client::Expected;
use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::engine::record::Outcome;
use quartermaster_core::domain::refusal::Refusal;
use quartermaster_core::domain::rules::Rules;
use quartermaster_core::domain::seat::SeatCommand;
use quartermaster_core::domain::state::{NEWEST_RULES, RULES_7};
use quartermaster_testkit::require;
use quartermaster_types::duration::millis;
use serde_json::{Value, json};

use super::customer::{Customer, DAY, HOUR, MINUTE, NEW, OLD, OLD_RELEASES, live, saved, time};
use super::verifiers::Verifiers;
use crate::api::fixture::BEGIN;

const CONTRACT: &str = "0b6f3c1e-5a52-4c0e-9d57-6f1f4c2a7e10";

struct Site {
    customer: Customer,
    verifiers: Verifiers,
    released: &'static str,
}

/// The claim for a license that ends so long after the beginning.
fn expires(ms: u64) -> Value {
    time(BEGIN + ms - 1_000)
}

impl Site {
    /// Installs licenses with the given seats, workers and claims.
    fn new(rules: Rules, licenses: &[(u64, u64, Value)]) -> Site {
        let site = Site { customer: Customer::new(rules), verifiers: Verifiers::start(), released: NEW };
        licenses.iter().for_each(|(seats, workers, claims)| site.add(*seats, *workers, claims));
        site.customer.allow_borrows(DAY);
        site
    }

    fn add(&self, seats: u64, workers: u64, claims: &Value) {
        self.customer.install(&self.customer.signed(seats, workers, claims)).expect("installed");
    }

    /// Returns for how many minutes a proof is valid now and its features, or why it is not.
    fn verdict(&mut self, proof: &str, expected: &Expected) -> String {
        match self.verifiers.verify(proof, expected, self.released, self.customer.now) {
            Ok(it) => format!("{}m {}", millis(it.valid_for) / MINUTE, Vec::from_iter(it.features).join(",")),
            Err(error) => error.code().to_owned(),
        }
        .trim_end()
        .to_owned()
    }

    /// Starts a program, and returns the verdict on its first proof.
    async fn start(&mut self, workers: Option<u64>) -> String {
        let proof = self.customer.proof(self.customer.take(workers, false).expect("a seat")).await;
        self.verdict(&proof, &live(false))
    }

    /// Returns the verdict on the next proof of each running program.
    async fn renew(&mut self) -> Vec<String> {
        let mut verdicts = Vec::new();
        for id in self.customer.state().seats.sessions.keys().copied() {
            assert!(self.customer.seat(SeatCommand::Heartbeat { id }));
            let proof = self.customer.proof(id).await;
            verdicts.push(self.verdict(&proof, &live(true)));
        }
        verdicts
    }

    /// Takes a seat and borrows it. Returns for how many hours it is borrowed, and its proof.
    async fn borrow(&self, workers: Option<u64>, for_ms: u64) -> (u64, String) {
        let id = self.customer.take(workers, false).expect("a seat");
        assert!(self.customer.seat(SeatCommand::Borrow { id, for_ms }));
        let state = self.customer.state();
        ((state.seats.sessions[&id].ends.0 - state.now.0) / HOUR, self.customer.proof(id).await)
    }

    fn give_back(&self, id: u64) {
        assert!(self.customer.seat(SeatCommand::Return { id, ending: None }));
    }
}

#[tokio::test]
async fn borrows_end_with_the_top_up_that_gave_their_seats() {
    require!(Library("cryptography-51.0.1"));

    for (rules, hours) in [(RULES_7, [2_160; 5]), (NEWEST_RULES, [2_160, 1, 1, 1, 1])] {
        let mut site = Site::new(rules, &[(1, 0, json!({})), (4, 0, json!({"expires": expires(HOUR)}))]);
        for hours in hours {
            let (borrowed, proof) = site.borrow(None, 90 * DAY).await;
            assert_eq!((borrowed, site.verdict(&proof, &saved())), (hours, format!("{}m", hours * 60)));
        }
    }
}

#[tokio::test]
async fn borrows_without_a_site_end_with_the_seats_or_workers_of_a_top_up_too() {
    require!(Library("cryptography-51.0.1"));

    let unbound = |expires: Value| json!({"sites": null, "grace": null, "borrow_for": null, "expires": expires});
    let site = Site::new(NEWEST_RULES, &[(2, 4, unbound(Value::Null)), (4, 40, unbound(expires(HOUR)))]);
    for (workers, hours) in [(3, 48), (2, 1), (1, 48), (1, 1)] {
        assert_eq!(site.borrow(Some(workers), 2 * DAY).await.0, hours);
    }
}

#[tokio::test]
async fn the_workers_of_an_ended_seat_count_until_its_proof_ends() {
    require!(Library("cryptography-51.0.1"));

    let mut site = Site::new(NEWEST_RULES, &[(5, 40, json!({}))]);
    site.borrow(Some(30), 7 * DAY).await;
    site.customer.revoke(1);
    assert_eq!(site.start(Some(11)).await, "overused");
    let refusal = Refusal::NoWorkersLeft { seat_type: "solver".into(), asked: 11, free: 10, workers: 40 };
    let borrow = Command::Seat(SeatCommand::Borrow { id: 2, for_ms: DAY });
    assert_eq!(site.customer.submit(borrow), Outcome::Refused(refusal));
    assert_eq!(site.start(Some(10)).await, "75m");
    site.customer.pass(7 * DAY, false);
    assert_eq!(site.start(Some(40)).await, "75m");
}

#[tokio::test]
async fn a_saved_proof_counts_again_when_time_is_set_back() {
    require!(Library("cryptography-51.0.1"));

    let mut site = Site::new(NEWEST_RULES, &[(1, 0, json!({}))]);
    site.borrow(None, 7 * DAY).await;
    site.customer.set_clock(30 * DAY as i64);
    assert_eq!(site.start(None).await, "wrong_clock");
    site.customer.cluster.assert_durable();
    site.customer.set_clock(0);
    assert_eq!(site.renew().await, ["overused"]);
    site.customer.pass(7 * DAY, true);
    assert_eq!(site.renew().await, ["75m"]);
}

#[tokio::test]
async fn running_programs_go_on_after_a_top_up_only_where_a_seat_is_free() {
    require!(Library("cryptography-51.0.1"));

    let mut site = Site::new(NEWEST_RULES, &[(2, 0, json!({})), (2, 0, json!({"expires": expires(HOUR)}))]);
    for verdict in ["75m", "75m", "60m", "60m"] {
        assert_eq!(site.start(None).await, verdict);
    }
    site.give_back(1);
    site.customer.pass(55 * MINUTE, false);
    assert_eq!(site.renew().await, ["75m", "75m", "5m"]);
    site.customer.pass(5 * MINUTE, false);
    assert_eq!(site.renew().await, ["75m", "75m", "overused"]);
}

#[tokio::test]
async fn a_renewal_carries_as_many_programs_as_it_has_seats_with_their_features() {
    require!(Library("cryptography-51.0.1"));

    let first = json!({"expires": expires(HOUR), "features": ["gpu"]});
    let renewal = |features: &[&str]| json!({"starts": time(BEGIN + HOUR), "features": features});
    let mut site = Site::new(NEWEST_RULES, &[(3, 0, first), (2, 0, renewal(&["gpu"])), (9, 0, renewal(&[]))]);
    assert_eq!(site.borrow(None, 2 * DAY).await.0, 48);
    assert_eq!([site.start(None).await, site.start(None).await], ["75m gpu", "60m gpu"]);
}

#[tokio::test]
async fn a_smaller_issue_keeps_the_oldest_programs_and_counts_saved_proofs() {
    require!(Library("cryptography-51.0.1"));

    let issue = |number: u64| json!({"id": CONTRACT, "issue": number});
    let mut site = Site::new(NEWEST_RULES, &[(5, 0, issue(1))]);
    site.borrow(None, 2 * DAY).await;
    site.customer.revoke(1);
    for _ in 0..3 {
        site.start(None).await;
    }
    site.add(4, 0, &issue(2));
    assert_eq!(site.renew().await, ["75m", "75m", "75m"]);
    site.add(2, 0, &issue(3));
    assert_eq!(site.renew().await, ["75m", "overused", "overused"]);
}

#[tokio::test]
async fn a_trial_does_not_reduce_the_terms_of_a_paid_license() {
    require!(Library("cryptography-51.0.1"));

    let trial = json!({"expires": expires(30 * DAY), "grace": 0, "borrow_for": 0});
    let paid = json!({"expires": expires(20 * DAY), "features": ["gpu"], "releases_until": "2027-12-31"});
    let mut site = Site::new(NEWEST_RULES, &[(1, 0, trial), (2, 0, paid)]);
    assert_eq!(site.borrow(None, 2 * DAY).await.0, 48);
    assert_eq!([site.start(None).await, site.start(None).await], ["75m gpu", "15m"]);
    let refusal = Refusal::BorrowBeyondLicense { seat_type: "solver".into(), longest_ms: 0 };
    let borrow = Command::Seat(SeatCommand::Borrow { id: 3, for_ms: DAY });
    assert_eq!(site.customer.submit(borrow), Outcome::Refused(refusal));
}

#[tokio::test]
async fn a_seat_leaves_a_trial_with_more_features_to_be_borrowed() {
    require!(Library("cryptography-51.0.1"));

    let trial = json!({"expires": expires(30 * DAY), "features": ["gpu", "mesh"], "borrow_for": 0});
    let mut site = Site::new(NEWEST_RULES, &[(1, 0, trial), (2, 0, json!({"features": ["gpu"]}))]);
    let proof = site.borrow(None, 2 * HOUR).await.1;
    assert_eq!(site.verdict(&proof, &saved()), "120m gpu");
}

#[tokio::test]
async fn a_new_release_runs_on_the_seats_that_cover_it_beside_a_perpetual_license() {
    require!(Library("cryptography-51.0.1"));

    let (perpetual, bought) = (json!({"releases_until": OLD_RELEASES}), json!({"expires": expires(30 * DAY)}));
    let mut site = Site::new(NEWEST_RULES, &[(5, 0, perpetual), (2, 0, bought)]);
    for verdict in ["75m", "75m", "newer_release"] {
        assert_eq!(site.start(None).await, verdict);
    }
    site.released = OLD;
    assert_eq!(site.start(None).await, "75m");
}

#[tokio::test]
async fn a_seat_may_have_the_workers_of_two_licenses_while_both_last() {
    require!(Library("cryptography-51.0.1"));

    let mut site = Site::new(NEWEST_RULES, &[(1, 10, json!({})), (1, 10, json!({"expires": expires(HOUR)}))]);
    assert_eq!(site.start(Some(20)).await, "60m");
    site.give_back(1);
    let (hours, proof) = site.borrow(Some(20), DAY).await;
    assert_eq!((hours, site.verdict(&proof, &saved())), (1, "60m".to_owned()));
}

#[tokio::test]
async fn a_saved_proof_of_rules_7_ends_when_its_own_workers_or_features_do() {
    require!(Library("cryptography-51.0.1"));

    let top_up = (1, 10, json!({"expires": expires(HOUR), "features": ["gpu"]}));
    let renewal = |features: &[&str]| (1, 5, json!({"starts": time(BEGIN + HOUR), "features": features}));
    for (workers, features, verdict) in [(5, &["gpu"][..], "120m gpu"), (6, &["gpu"], "60m gpu"), (5, &[], "60m gpu")] {
        let mut site = Site::new(RULES_7, &[top_up.clone(), renewal(features)]);
        let proof = site.borrow(Some(workers), 2 * HOUR).await.1;
        assert_eq!(site.verdict(&proof, &saved()), verdict);
    }
}

#[tokio::test]
async fn programs_and_saved_proofs_of_rules_7_count_after_the_upgrade() {
    require!(Library("cryptography-51.0.1"));

    let mut site = Site::new(RULES_7, &[(2, 0, json!({}))]);
    site.borrow(None, 2 * DAY).await;
    site.give_back(1);
    assert_eq!(site.start(None).await, "75m");
    assert_eq!(site.customer.state().seats.covers, Default::default());
    site.customer.adopt(NEWEST_RULES);
    assert_eq!(site.start(None).await, "overused");
    assert_eq!(site.renew().await, ["75m", "overused"]);
}
