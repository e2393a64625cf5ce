//! Compares the reported losses of random license changes with amounts that are added up from the licenses' terms.

use std::collections::BTreeMap;

use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::Index;
use proptest::test_runner::RngSeed;
use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::license::term::LevelLimit;
use quartermaster_core::domain::license::{Format, License, LicenseStatus, Term};
use quartermaster_core::domain::pool::{CreatePool, Members, Quota};
use quartermaster_core::domain::state::State;
use quartermaster_core::projection::license::consequences::{Consequence, between};
use quartermaster_testkit::world::{World, issuer, license, seats};

/// The size of the pool `web`. The automatic pool gets the rest of the stack.
const WEB_BYTES: u64 = 5;

proptest! {
    #![proptest_config(ProptestConfig {
        cases: 100, rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default()
    })]

    #[test]
    fn reported_losses_equal_the_difference_between_the_states(
        steps in vec((0..9_u8, 0..4_u8, 1..10_u64, any::<Index>()), 1..20),
    ) {
        let mut world = world();
        for (number, (action, kind, amount, index)) in steps.into_iter().enumerate() {
            let before = world.ledger.state.clone();
            world.run(world.admin(), command(&before, action, new_license(number, kind, amount), index));
            let after = &world.ledger.state;

            let left = amounts(after);
            let both = amounts(&before).into_iter().map(|(name, old)| ((old, left.get(&name).copied().unwrap_or(0)), name));
            let expected: BTreeMap<_, _> = both.filter(|((old, new), _)| new < old).map(|(drop, name)| (name, drop)).collect();
            prop_assert_eq!(reported(&before, after), expected);
        }
    }
}

fn world() -> World {
    let mut world = World::licensed(8);
    let pool = CreatePool {
        pool: "web".into(),
        stack: "enterprise".into(),
        quota: Quota::Bytes(WEB_BYTES),
        members: Members::default(),
        description: "".into(),
        owner: None,
        policy: None,
    };
    world.run(world.admin(), Command::CreatePool(pool));
    world
}

fn new_license(number: usize, kind: u8, amount: u64) -> License {
    let name = &format!("number-{number}");
    match kind {
        0 => license(name, amount),
        1 => seats(name, "cad", amount, 0),
        2 => seats(name, "review", amount, 20 - amount),
        _ => {
            let terms = vec![Term::Level(LevelLimit { level: "shards".into(), limit: Some(amount) })];
            License { format: Format::Redis, terms, ..license(name, 0) }
        }
    }
}

fn command(state: &State, action: u8, new: License, index: Index) -> Command {
    let installed: Vec<_> = state.licensing.licenses.keys().copied().collect();
    let old = if installed.is_empty() { new.id } else { *index.get(&installed) };
    match action {
        _ if !new.is_trusted(state) => Command::TrustKey(issuer()),
        0 => Command::DistrustKey { key: issuer().id },
        1 => Command::RemoveLicense { license: old },
        2 => Command::RevokeLicense { license: old, series: false },
        3 | 4 => Command::InstallLicense { license: Box::new(new), replaced: Some(vec![old]) },
        _ => Command::InstallLicense { license: Box::new(new), replaced: None },
    }
}

/// Returns everything that a state has. A license and a feature count as 1.
fn amounts(state: &State) -> BTreeMap<String, u64> {
    let mut all = BTreeMap::new();
    let mut add = |name: String, amount: u64| *all.entry(name).or_default() += amount;
    for license in state.licensing.licenses.values().filter(|one| one.status(state, state.now) == LicenseStatus::Valid)
    {
        add(format!("license {}", license.label), 1);
        match &license.terms[0] {
            Term::Meter(meter) => add("quota_bytes enterprise".into(), meter.quota_bytes),
            Term::Level(term) => add("level shards".into(), term.limit.expect("a limit")),
            Term::Seats(grant) => {
                add(format!("seats {}", grant.seat_type), grant.count);
                add(format!("workers {}", grant.seat_type), grant.workers);
            }
            other => panic!("unexpected term {other:?}"),
        }
    }

    let quota: u64 = all.get("quota_bytes enterprise").copied().unwrap_or(0);
    for name in state.pools.by_name.keys() {
        all.insert(
            format!("pool {name}"),
            if name == "web" { quota.min(WEB_BYTES) } else { quota.saturating_sub(WEB_BYTES) },
        );
    }
    all.extend(["Auth", "LocalSearch"].map(|name| (format!("feature {name}"), quota.min(1))));
    all
}

fn reported(before: &State, after: &State) -> BTreeMap<String, (u64, u64)> {
    let losses = between(before, after).into_iter().flat_map(|consequence| match consequence {
        // A license that was to resume is a loss too, but not one of today.
        Consequence::Removed(old) if old.status(before, before.now) == LicenseStatus::Superseded => Vec::new(),
        Consequence::Removed(old) | Consequence::Superseded(old) | Consequence::Untrusted(old) => {
            vec![(format!("license {}", old.label), (1, 0))]
        }
        Consequence::Limit { loss, .. } => vec![(loss.allowance.labels().join(" "), (loss.before, loss.after))],
        Consequence::Features(names) => names.iter().map(|name| (format!("feature {name}"), (1, 0))).collect(),
        Consequence::Pool { name, before, after } => vec![(format!("pool {name}"), (before, after))],
        Consequence::Overallocated { .. } | Consequence::Unlisted(None) | Consequence::Resumed { .. } => Vec::new(),
        other => panic!("unexpected consequence: {other}"),
    });
    losses.collect()
}
