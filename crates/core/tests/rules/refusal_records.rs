//! What the journal keeps about refused requests.

use quartermaster_core::domain::account::oidc::{OidcCommand, OidcRefusal, TrustRule};
use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::fair_use::repeats::MAX_REPEATS;
use quartermaster_core::domain::gate::policy::PolicyChange;
use quartermaster_core::domain::pool::CreatePool;
use quartermaster_core::domain::refusal::Refusal;
use quartermaster_core::domain::rules::Rules;
use quartermaster_core::domain::seat::SeatCommand;
use quartermaster_core::domain::seat::binding::Binding;
use quartermaster_core::domain::state::{RULES_9, RULES_10};
use quartermaster_core::domain::stored::words::Word;
use quartermaster_testkit::world::{World, system};

use crate::oidc::{create_user, identity, oidc, rule, trust};
use crate::seat_outages::with_seats;
use crate::versions::web_pool;

#[test]
fn a_refused_request_keeps_its_numbers_whichever_fields_it_has() {
    let policy = Some(PolicyChange { close_at: Some(9_500), ..PolicyChange::default() });
    let pool = Command::CreatePool(CreatePool { policy, ..web_pool(7) });
    let binding = Binding { source: "lm".into(), feature: "f".into(), spare: 7 };
    let bind = Command::Seat(SeatCommand::Bind { seat_type: "review".into(), binding, reservations: Some(Vec::new()) });

    for (command, number) in [(pool, Word::QUOTA_BYTES), (bind, Word::SPARE)] {
        for (rules, expected) in [(RULES_9, vec![]), (RULES_10, vec![(number, 7)])] {
            let mut world = with_seats(rules, 1);
            let mut intent = world.intent(world.admin(), None, command.clone());
            intent.origin = Some(Box::default());

            let record = world.batch(&[intent]).pop().unwrap().record;
            assert_eq!(record.details.unwrap().refused_request.unwrap().numbers, expected);
        }
    }
}

fn with_a_person(rules: Rules) -> World {
    let mut world = with_seats(rules, 1);
    world.run(world.admin(), create_user("ann", "viewer"));
    world.run(
        world.admin(),
        oidc(OidcCommand::Attach { user: "ann".into(), identity: Box::new(identity("corp", "1")) }),
    );
    world
}

/// Causes 102 refusals for a rule without claims, and then 103 for a rule of a person. Returns the demoted ones.
fn repeat_two_refusals(world: &mut World) -> Vec<(Refusal, u64)> {
    let empty = TrustRule { claims: Default::default(), ..rule("1") };
    for (command, excess) in [(trust("ann", &[empty]), 2), (trust("ann", &[rule("1")]), 3)] {
        for _ in 0..MAX_REPEATS + excess {
            world.run(world.admin(), command.clone());
        }
    }
    world.ledger.state.fair_use.unlisted().map(|counted| (counted.refusal.clone(), counted.count)).collect()
}

#[test]
fn refusals_about_openid_connect_are_counted_by_their_own_codes() {
    let no_claims = |count| (Refusal::from(OidcRefusal::NoClaims), count);
    let personal = |count| (Refusal::from(OidcRefusal::PersonalAccount { user: "ann".into() }), count);
    assert_eq!(repeat_two_refusals(&mut with_a_person(RULES_10)), [no_claims(2), personal(3)]);

    let mut world = with_a_person(RULES_9);
    assert_eq!(repeat_two_refusals(&mut world), [no_claims(105)]);
    world.run(system(), Command::UpgradeRules { rules: RULES_10 });
    assert_eq!(repeat_two_refusals(&mut world), [no_claims(107), personal(3)]);

    world.now += 86_400_000;
    world.pass();
    assert_eq!(world.ledger.state.fair_use.unlisted().count(), 0, "the end of the day records all counts");
}
