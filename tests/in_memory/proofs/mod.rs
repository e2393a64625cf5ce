//! At no moment do the valid proofs of a vendor's program grant more than the vendor signed for that moment.

mod cases;
mod customer;
mod history;
mod verifiers;

use std::collections::BTreeSet;

use quartermaster_core::domain::state::{NEWEST_RULES, RULES_7};
use quartermaster_testkit::require;
use verifiers::Verifiers;

fn setting(name: &str, default: u64) -> u64 {
    std::env::var(name).map_or(default, |text| text.parse().expect("a number"))
}

#[tokio::test]
async fn valid_proofs_never_exceed_the_licenses() {
    require!(Library("cryptography-51.0.1"));

    let (first, count) = (setting("QM_FIRST_SEED", 1), setting("QM_HISTORIES", 40));
    let (mut verifiers, mut failures) = (Verifiers::start(), Vec::new());
    for seed in first..first + count {
        let excess = history::play(seed, NEWEST_RULES, &mut verifiers).await;
        failures.extend(excess.into_iter().map(|(what, how)| format!("seed {seed}, {what}: {how}")));
    }
    println!("{count} histories from seed {first} on; verdicts: {:?}", verifiers.verdicts);
    assert!(failures.is_empty(), "{failures:#?}");
    // Refusing every proof would keep the invariant, too.
    assert!(count < 40 || 2 * verifiers.verdicts["valid"] > verifiers.verdicts.values().sum::<u64>());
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
