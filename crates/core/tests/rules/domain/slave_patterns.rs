//! The index of slave patterns, and how patterns and owners are stored.

use proptest::collection::btree_set;
use proptest::prelude::*;
use quartermaster_core::domain::account::user::UserCommand;
use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::name::{Map, Name, Set};
use quartermaster_core::domain::pool::listing::Listing;
use quartermaster_core::domain::pool::{CreatePool, Members, Quota};
use quartermaster_core::domain::slave::pattern::Patterns;
use quartermaster_testkit::assert_durable;
use quartermaster_testkit::world::World;

proptest! {
    #![proptest_config(ProptestConfig { cases: 1_000, failure_persistence: None, ..ProptestConfig::default() })]

    /// The two accented letters share their first byte.
    #[test]
    fn the_index_finds_all_prefixes_longest_first(prefixes in btree_set("[abéè]{0,4}", 0..60), slave in "[abéè]{1,6}") {
        let entry = |prefix: &String| (Name::from(format!("/{prefix}")), Listing::new(Set::unit(prefix.into()), &Map::new()));
        let index = Patterns::of(&prefixes.iter().map(entry).collect());
        let found: Vec<&str> = index.matching(&slave).flatten().map(Name::as_str).collect();
        let expected: Vec<&str> = prefixes.iter().rev().map(String::as_str).filter(|it| slave.starts_with(it)).collect();
        prop_assert_eq!(found, expected);
    }
}

#[test]
fn patterns_and_owners_survive_a_checkpoint() {
    let mut world = World::licensed(100);
    world.run(
        world.admin(),
        Command::User(UserCommand::PutUserGroup { name: "team".into(), roles: Set::new(), members: Set::new() }),
    );
    let members = Members { all: false, named: Set::unit("web-*".into()) };
    let (pool, stack, description) = ("web".into(), "enterprise".into(), "".into());
    let create = CreatePool {
        pool,
        stack,
        quota: Quota::Bytes(5),
        members,
        description,
        owner: Some("team".into()),
        policy: None,
    };
    world.run(world.admin(), Command::CreatePool(create));
    assert_durable(&world.ledger.state, &world.journal);

    let pools = &world.ledger.state.pools;
    assert_eq!((pools.owners["web"].as_str(), pools.patterns.len()), ("team", 1));
    assert_eq!(pools.by_name["web"].members.named, Set::unit("/web-".into()), "the stored form must never change");
}
