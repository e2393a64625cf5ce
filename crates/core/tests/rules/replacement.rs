//! Installing a license instead of others.

use std::assert_matches;

use quartermaster_core::codec::sha256::sha256;
use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::engine::record::Outcome;
use quartermaster_core::domain::license::issuer_key::{Algorithm, TrustedKey, key_id};
use quartermaster_core::domain::license::{BuiltinGrant, Format, License, LicenseStatus, in_force};
use quartermaster_core::domain::refusal::Refusal;
use quartermaster_core::domain::state::{NEWEST_RULES, RULES_8, RULES_12, RULES_13, RULES_18};
use quartermaster_core::domain::time::Moment;
use quartermaster_testkit::invariants;
use quartermaster_testkit::world::{DAY_MS, START, World, issuer, license, seats, signed};

use crate::seat_outages::{checkout, is_done, with_seats};

pub(crate) fn instead_of(names: &[&str], license: License) -> Command {
    let replaced = names.iter().map(|name| sha256(&[name.as_bytes()])).collect();
    Command::InstallLicense { license: Box::new(license), replaced: Some(replaced) }
}

fn accept(world: &mut World, command: Command) {
    let outcome = world.run(world.admin(), command);
    assert!(is_done(&outcome), "{outcome:?}");
    world.pass();
    invariants::check(&world.ledger.state);
}

fn install(world: &mut World, license: License) {
    accept(world, Command::InstallLicense { license: Box::new(license), replaced: None });
}

fn refusal(world: &mut World, command: Command) -> Refusal {
    let before = world.ledger.state.licensing.licenses.clone();
    let Outcome::Refused(refusal) = world.run(world.admin(), command) else { panic!("the command was accepted") };
    assert_eq!(world.ledger.state.licensing.licenses, before);
    refusal
}

#[test]
fn the_queue_gets_only_the_seats_of_the_new_license() {
    for (count, held) in [(6, 6), (4, 4), (2, 4)] {
        let mut world = with_seats(NEWEST_RULES, 4);
        for number in 0..12 {
            accept(&mut world, Command::Seat(checkout(number)));
        }

        accept(&mut world, instead_of(&["seats"], seats("new", "review", count, 0)));

        let tally = world.ledger.state.seats.tally("review");
        assert_eq!((tally.held, tally.waiting), (held, 12 - held));
    }
}

#[test]
fn pools_and_seat_rules_survive() {
    let mut world = with_seats(NEWEST_RULES, 4);
    install(&mut world, license("a", 100));
    install(&mut world, license("b", 100));
    let before = world.ledger.state.clone();

    accept(&mut world, instead_of(&["a", "b", "a"], license("c", 150)));
    accept(&mut world, instead_of(&["seats"], seats("new", "review", 6, 0)));

    let after = &world.ledger.state;
    assert_eq!(after.licensing.stacks["enterprise"].quota_bytes, 150);
    assert_eq!(after.pools.by_name, before.pools.by_name);
    assert_eq!(after.seats.rules_of("review").borrow_seats, 1);
}

#[test]
fn a_stack_that_loses_all_licenses_loses_its_automatic_pool() {
    let mut world = with_seats(NEWEST_RULES, 4);
    install(&mut world, license("a", 100));
    install(&mut world, license("b", 100));
    let command = instead_of(&["a", "b"], seats("new", "cad", 1, 0));
    assert_matches!(refusal(&mut world, command.clone()), Refusal::LastLicenseOfActiveGroup { .. });

    accept(&mut world, Command::ActivateGroup { group: "Free".into() });
    accept(&mut world, command);

    assert!(!world.ledger.state.pools.by_name.contains_key("auto_generated_pool_enterprise"));
}

#[test]
fn elasticsearch_falls_back_to_basic_only_without_a_successor() {
    let active = |world: &World| in_force::in_force(&world.ledger.state, Format::Elastic).map(|license| license.id);
    let mut world = with_seats(NEWEST_RULES, 4);
    install(&mut world, signed(Format::Elastic, "a", "gold", START));

    accept(&mut world, instead_of(&["a"], signed(Format::Elastic, "b", "gold", START)));
    assert!(!world.ledger.state.licensing.licenses.contains_key(&BuiltinGrant::ElasticBasic.id()));

    accept(&mut world, instead_of(&["b"], license("c", 100)));
    assert_eq!(active(&world), Some(BuiltinGrant::ElasticBasic.id()));
}

#[test]
fn a_refused_replacement_removes_nothing() {
    let new = || seats("new", "review", 6, 0);
    let mut world = with_seats(NEWEST_RULES, 4);
    let mut refuse = |names: &[&str], license: License| refusal(&mut world, instead_of(names, license));

    assert_matches!(refuse(&["seats", "gone"], new()), Refusal::NoSuchLicense { .. });
    assert_matches!(refuse(&["seats"], seats("seats", "review", 4, 0)), Refusal::LicenseExists { .. });
    assert_matches!(refuse(&["seats"], License { key: Some("other".into()), ..new() }), Refusal::NoSuchKey { .. });
    let later = License { starts: Moment(START + DAY_MS), ..new() };
    assert_matches!(refuse(&["seats"], later), Refusal::NotYetValid { .. });

    let mut older = with_seats(RULES_8, 4);
    assert_matches!(refusal(&mut older, instead_of(&["seats"], new())), Refusal::RuleBroken { .. });
}

#[test]
fn a_future_license_replaces_only_licenses_that_are_not_valid() {
    let later = |name: &str| License { starts: Moment(START + DAY_MS), ..seats(name, "review", 6, 0) };
    for rules in [RULES_12, RULES_13] {
        let mut world = with_seats(rules, 4);
        install(&mut world, later("renewal"));
        let with_valid = instead_of(&["renewal", "seats"], later("corrected"));
        assert_matches!(refusal(&mut world, with_valid), Refusal::NotYetValid { .. });

        let outcome = world.run(world.admin(), instead_of(&["renewal"], later("corrected")));
        assert_eq!(is_done(&outcome), rules == RULES_13, "{outcome:?}");
        invariants::check(&world.ledger.state);
    }
}

#[test]
fn the_same_content_with_a_trusted_key_replaces_a_distrusted_license() {
    let key = TrustedKey { id: key_id(Algorithm::Ed25519, &[8; 32]), public: vec![8; 32], ..issuer() };
    for rules in [RULES_12, RULES_13] {
        for old in [license("a", 100), seats("a", "cad", 2, 0), signed(Format::Elastic, "a", "gold", START)] {
            let again = License { key: Some(key.id.clone()), ..old.clone() };
            let plain = Command::InstallLicense { license: Box::new(again.clone()), replaced: None };
            for command in [plain, instead_of(&["a"], again)] {
                let mut world = with_seats(rules, 4);
                install(&mut world, old.clone());
                accept(&mut world, Command::TrustKey(key.clone()));
                assert_matches!(refusal(&mut world, command.clone()), Refusal::LicenseExists { .. });

                accept(&mut world, Command::DistrustKey { key: issuer().id });
                let pools = world.ledger.state.pools.by_name.clone();
                world.run(world.admin(), command);

                let state = &world.ledger.state;
                let expected = if rules == RULES_13 { LicenseStatus::Valid } else { LicenseStatus::Untrusted };
                assert_eq!(state.licensing.licenses[&old.id].status(state, state.now), expected);
                assert_eq!(state.pools.by_name, pools);
                invariants::check(state);
            }
        }
    }
}

#[test]
fn only_a_replacement_of_itself_gives_a_license_another_key() {
    let key = TrustedKey { id: key_id(Algorithm::Ed25519, &[8; 32]), public: vec![8; 32], ..issuer() };
    for old in [license("a", 100), seats("a", "review", 2, 0), signed(Format::Elastic, "a", "gold", START)] {
        let old = License { expires: Moment(START + 20 * DAY_MS), ..old };
        let again = License { key: Some(key.id.clone()), ..old.clone() };
        let start = |rules| {
            let mut world = with_seats(rules, 4);
            install(&mut world, old.clone());
            accept(&mut world, Command::TrustKey(key.clone()));
            accept(&mut world, Command::AcceptExpiry { licenses: vec![old.id], undo: false, short: None });
            (0..6).for_each(|number| accept(&mut world, Command::Seat(checkout(number))));
            world.now += 1_000;
            world
        };
        assert_matches!(
            refusal(&mut start(RULES_18), instead_of(&["a"], again.clone())),
            Refusal::LicenseExists { .. }
        );

        let mut world = start(NEWEST_RULES);
        let plain = Command::InstallLicense { license: Box::new(again.clone()), replaced: None };
        for command in [plain, instead_of(&["a"], old.clone()), instead_of(&["a", "seats"], again.clone())] {
            assert_matches!(refusal(&mut world, command), Refusal::LicenseExists { .. });
        }
        let unknown = License { key: Some("other".into()), ..old.clone() };
        assert_matches!(refusal(&mut world, instead_of(&["a"], unknown)), Refusal::NoSuchKey { .. });

        let before = world.ledger.state.clone();
        accept(&mut world, instead_of(&["a"], again));
        let after = &world.ledger.state;
        let expected = License { key: Some(key.id.clone()), ..License::clone(&before.licensing.licenses[&old.id]) };
        assert_eq!(*after.licensing.licenses[&old.id], expected);
        assert_eq!(after.licensing.acceptances, before.licensing.acceptances);
        assert_eq!((&after.licensing.stacks, &after.pools.by_name), (&before.licensing.stacks, &before.pools.by_name));
        assert_eq!(after.seats.tally("review"), before.seats.tally("review"));
    }
}
