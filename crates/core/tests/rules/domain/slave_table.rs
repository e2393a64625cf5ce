//! The slave table, compared with an ordinary ordered map.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

use quartermaster_core::codec;
use quartermaster_core::domain::name::{Map, SlaveId};
use quartermaster_core::domain::slave::Slave;
use quartermaster_core::domain::slave::table::{SlaveLookup, Slaves, Slot};
use quartermaster_core::domain::time::Moment;

fn slave(id: &str, at: u64) -> Arc<Slave> {
    Arc::new(Slave::new(&id.into(), Moment(at)))
}

/// Names that begin with the same bytes, some shorter and some longer than the eight bytes that the index holds.
fn name(number: u64) -> String {
    match number % 4 {
        0 => format!("{:X}", number.wrapping_mul(0x9E37_79B9_7F4A_7C15)),
        1 => format!("slave-{number}"),
        2 => format!("{number}"),
        _ => format!("12345678{number}"),
    }
}

fn assert_same(slaves: &Slaves, model: &BTreeMap<String, Arc<Slave>>) {
    assert_eq!(slaves.len(), model.len());
    assert!(slaves.values().eq(model.values()));
    for (id, slave) in model {
        assert_eq!(slaves.get(id), Some(slave));
    }
}

#[test]
fn the_table_behaves_like_a_persistent_ordered_map() {
    let (mut slaves, mut model, mut frozen) = (Slaves::new(), BTreeMap::new(), Vec::new());
    let mut random = 1_u64;
    for turn in 0..6_000 {
        random = random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        let id = name((random >> 33) % 1_500);
        match random >> 61 {
            0 => assert_eq!(slaves.remove(&id), model.remove(&id)),
            1..3 => {
                let (ours, theirs) = (slaves.get_mut(&id), model.get_mut(&id));
                assert_eq!(ours.is_some(), theirs.is_some());
                for one in ours.into_iter().chain(theirs) {
                    Arc::make_mut(one).last_report = Moment(turn);
                }
            }
            _ => {
                let new = slave(&id, turn);
                assert_eq!(slaves.insert(id.as_str().into(), Arc::clone(&new)), model.insert(id, new));
            }
        }
        if turn % 1_000 == 0 {
            frozen.push((slaves.clone(), model.clone()));
        }
    }
    assert_same(&slaves, &model);
    for (slaves, model) in &frozen {
        assert_same(slaves, model);
    }
}

#[test]
fn a_slot_is_only_a_hint() {
    let mut slaves = Slaves::new();
    for id in ["a", "b"] {
        slaves.insert(id.into(), slave(id, 0));
    }
    let SlaveLookup { slave: found, slot } = slaves.find(Slot::default(), "a");
    assert_eq!(found.map(|slave| slave.id.to_string()).as_deref(), Some("a"));
    slaves.remove("a");
    assert_eq!(slaves.find(slot, "a").slave, None);
    slaves.insert("c".into(), slave("c", 0));
    assert_eq!(slaves.find(slot, "c").slot.number(), slot.number(), "the slot was reused");
    let mut larger = Slaves::new();
    for number in 0..=1_000 {
        larger.insert(name(number).into(), slave(&name(number), 0));
    }
    let beyond_end = larger.find(Slot::default(), &name(1_000)).slot;
    assert_eq!(beyond_end.number(), Some(1_000));
    for (id, from) in [("b", slot), ("c", slot), ("b", beyond_end), ("c", Slot::default())] {
        assert_eq!(slaves.find(from, id).slave.map(|slave| slave.id.to_string()).as_deref(), Some(id));
        assert_eq!(slaves.get_mut_from(from, id).map(|slave| slave.id.to_string()).as_deref(), Some(id));
    }
    assert_eq!(slaves.find(slot, "a").slave, None);
}

#[test]
fn prefetched_slaves_may_be_unknown_or_removed() {
    const LAST: u64 = 1_000;
    let mut slaves = Slaves::new();
    for number in 0..=LAST {
        let id = name(number);
        slaves.insert(id.as_str().into(), slave(&id, number));
    }
    let (last, before) = (name(LAST), slaves.clone());
    slaves.remove(&last);
    slaves.prefetch(["0", last.as_str(), "nobody"].into_iter());
    slaves.insert(last.as_str().into(), slave(&last, LAST));
    assert!(slaves == before);
}

#[test]
fn ranges_respect_their_bounds() {
    let mut slaves = Slaves::new();
    for id in ["a", "b", "b\0", "b-and-much-longer", "c"] {
        slaves.insert(id.into(), slave(id, 0));
    }
    let ids = |from, to| slaves.range(from, to).map(|slave| slave.id.to_string()).collect::<Vec<_>>();
    assert_eq!(ids(Bound::Excluded("b"), Bound::Unbounded), ["b\0", "b-and-much-longer", "c"]);
    assert_eq!(ids(Bound::Included("b"), Bound::Excluded("c")), ["b", "b\0", "b-and-much-longer"]);
    assert_eq!(ids(Bound::Unbounded, Bound::Included("b")), ["a", "b"]);
}

#[test]
fn the_table_is_encoded_like_a_map() {
    let (mut slaves, mut map) = (Slaves::new(), Map::new());
    for number in 0..100 {
        let id = name(number);
        slaves.insert(id.as_str().into(), slave(&id, number));
        map.insert(SlaveId::from(id.as_str()), slave(&id, number));
    }
    let bytes = codec::encode(1, &slaves);
    assert_eq!(bytes, codec::encode(1, &map));
    assert_eq!(codec::decode::<Slaves>(1, &bytes), Ok(slaves));
}

#[test]
fn the_teams_on_a_host_are_found_by_its_exact_name() {
    let mut slaves = Slaves::new();
    for id in ["web@h1", "db@h1", "db@h10", "db@h", "h1", "a@b@h1", "gone@h1", "web@h1"] {
        slaves.insert(id.into(), slave(id, 0));
    }
    let before = slaves.clone();
    slaves.remove("gone@h1");

    let teams =
        |slaves: &Slaves, host: &str| Vec::from_iter(slaves.teams_on(&host.into()).map(|team| team.id.to_string()));
    assert_eq!(teams(&slaves, "h1"), ["db@h1", "web@h1"]);
    assert_eq!(teams(&slaves, "b@h1"), ["a@b@h1"]);
    assert_eq!(teams(&before, "h1"), ["db@h1", "gone@h1", "web@h1"]);
    assert_eq!(teams(&codec::decode(1, &codec::encode(1, &slaves)).unwrap(), "h1"), ["db@h1", "web@h1"]);
}
