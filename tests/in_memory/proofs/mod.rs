//! At no moment do the valid proofs of a vendor's program grant more than the vendor signed for that moment.

mod borrowing;
mod cases;
mod customer;
mod history;
mod verifiers;

use std::collections::BTreeSet;
use std::ops::Range;

use quartermaster_core::domain::rules::Rules;
use quartermaster_core::domain::state::{NEWEST_RULES, RULES_7, RULES_13};
use quartermaster_testkit::{require, seeds};
use verifiers::Verifiers;

/// Plays a history for each seed, and checks that its valid proofs stay within the licenses.
async fn check_histories(seeds: Range<u64>, rules: Rules, mut verifiers: Verifiers) {
    let mut failures = Vec::new();
    for seed in seeds.clone() {
        let excess = history::play(seed, rules, &mut verifiers).await;
        failures.extend(excess.into_iter().map(|(what, how)| format!("seed {seed}, {what}: {how}")));
    }
    assert!(failures.is_empty(), "{failures:#?}");

    // Refusing every proof would keep the invariant, too.
    let verdicts = &verifiers.verdicts;
    assert!(seeds.count() < 40 || 2 * verdicts["valid"] > verdicts.values().sum::<u64>(), "{verdicts:?}");
}

#[tokio::test]
async fn valid_proofs_never_exceed_the_licenses() {
    require!(Library("cryptography-51.0.1"));
    check_histories(seeds(1..41), NEWEST_RULES, Verifiers::start()).await;
    // These rules still let a borrower return a seat early, or shorten the period.
    check_histories(seeds(1..41), RULES_13, Verifiers::client_crate_only()).await;
}

/// This needs no Python library, so it runs on any machine.
#[tokio::test]
async fn the_client_crate_accepts_no_proof_beyond_the_licenses() {
    check_histories(seeds(41..44), NEWEST_RULES, Verifiers::client_crate_only()).await;
}

#[tokio::test]
async fn the_histories_find_too_many_seats_workers_and_features_under_rules_7() {
    require!(Library("cryptography-51.0.1"));

    let (mut verifiers, mut exceeded) = (Verifiers::start(), BTreeSet::new());
    for seed in 1..=200 {
        exceeded.extend(history::play(seed, RULES_7, &mut verifiers).await.into_keys());
        if exceeded == BTreeSet::from(["seats", "workers", "gpu", "mesh"]) {
            return;
        }
    }
    panic!("only {exceeded:?} were exceeded");
}
