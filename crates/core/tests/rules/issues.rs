//! Numbered issues of native licenses, and the vendor's limit on borrowing.

use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::engine::record::Outcome;
use quartermaster_core::domain::license::issuer_key::{Algorithm, TrustedKey, key_id};
use quartermaster_core::domain::license::program::ProgramTerms;
use quartermaster_core::domain::license::term::IssueOrder;
use quartermaster_core::domain::license::{License, Term};
use quartermaster_core::domain::refusal::Refusal;
use quartermaster_core::domain::seat::SeatCommand;
use quartermaster_core::domain::state::{NEWEST_RULES, RULES_6, RULES_7};
use quartermaster_core::domain::stored::words::Word;
use quartermaster_core::domain::time::NEVER;
use quartermaster_testkit::world::{World, issuer, seats};

use crate::seat_outages::{checkout, is_done, with_seats};

/// Returns one issue of a contract, with the given number of `sim` seats.
fn issue(number: Option<u64>, count: u64) -> License {
    let license = License { issue: "contract".into(), ..seats(&format!("{number:?} {count}"), "sim", count, 0) };
    numbered(license, number)
}

fn numbered(mut license: License, number: Option<u64>) -> License {
    let order = license.series().zip(number).map(|(series, number)| IssueOrder { series, number });
    license.terms.extend(order.map(Term::Issue));
    license
}

fn install(world: &mut World, license: License) -> Result<u64, Refusal> {
    match world.run(world.admin(), Command::InstallLicense { license: Box::new(license), replaced: None }) {
        Outcome::Refused(refusal) => Err(refusal),
        _ => Ok(world.ledger.state.seats.types["sim"].count),
    }
}

#[test]
fn only_one_issue_of_a_license_counts() {
    let world = &mut with_seats(NEWEST_RULES, 1);
    assert_eq!(install(world, issue(None, 1)), Ok(1));
    assert_eq!(install(world, issue(None, 2)), Ok(3), "without numbers they add up");
    assert_eq!(install(world, issue(Some(2), 5)), Ok(5));
    assert_eq!(install(world, issue(Some(2), 5)), Err(Refusal::LicenseExists { license: issue(Some(2), 5).id }));
    assert_eq!(install(world, issue(Some(2), 6)), Ok(6), "it was signed twice");
    for (lower, number) in [(Some(1), 1), (None, 0)] {
        assert_eq!(install(world, issue(lower, 9)), Err(Refusal::LicenseSuperseded { number, newest: 2 }));
    }
    let starts = world.ledger.state.now.plus_ms(3_600_000);
    assert_eq!(install(world, License { starts, ..issue(Some(3), 7) }), Err(Refusal::NotYetValid { starts }));
    assert_eq!(install(world, issue(Some(2), 5)), Ok(5), "the early issue has left no trace");
}

#[test]
fn an_issue_of_another_key_replaces_nothing() {
    let world = &mut with_seats(NEWEST_RULES, 1);
    let other = TrustedKey { id: key_id(Algorithm::Ed25519, &[9; 32]), public: vec![9; 32], ..issuer() };
    assert!(is_done(&world.run(world.admin(), Command::TrustKey(other.clone()))));
    assert_eq!(install(world, issue(Some(1), 5)), Ok(5));
    assert_eq!(install(world, numbered(License { key: Some(other.id), ..issue(None, 100) }, Some(9))), Ok(105));
    assert_eq!(install(world, issue(Some(2), 6)), Ok(106));
}

#[test]
fn a_license_has_more_than_sixteen_terms_only_since_rules_7() {
    let mut license = issue(None, 1);
    license.terms.extend((1..64).flat_map(|number| seats("", &format!("type {number}"), 1, 0).terms));
    assert!(license.needs_rules_7());
    let refusal = Refusal::OutOfRange { what: Word::TERMS, asked: 64, least: 0, most: 16 };
    assert_eq!(install(&mut with_seats(RULES_6, 1), license.clone()), Err(refusal));
    assert_eq!(install(&mut with_seats(RULES_7, 1), license), Ok(1));
}

#[test]
fn a_seat_is_borrowed_for_no_longer_than_each_license_allows() {
    for (borrow_ms, for_ms, is_allowed) in [(0, 1_000, false), (60_000, 60_000, true), (60_000, 60_001, false)] {
        let world = &mut with_seats(NEWEST_RULES, 1);
        let mut license = seats("bound", "review", 1, 0);
        license.terms.push(Term::Program(ProgramTerms {
            sites: vec![[7; 32]],
            releases_until: NEVER,
            grace_ms: 0,
            borrow_ms,
        }));
        for command in
            [Command::InstallLicense { license: Box::new(license), replaced: None }, Command::Seat(checkout(1))]
        {
            assert!(is_done(&world.run(world.admin(), command)));
        }
        let outcome = world.run(world.admin(), Command::Seat(SeatCommand::Borrow { id: 1, for_ms }));
        let refused =
            Outcome::Refused(Refusal::BorrowBeyondLicense { seat_type: "review".into(), longest_ms: borrow_ms });
        assert_eq!((is_done(&outcome), outcome == refused), (is_allowed, !is_allowed), "{outcome:?}");
    }
}
