//! The lookup cache of the slave table.

use quartermaster_core::domain::slave::lookup_cache::LookupCache;

#[test]
fn the_cache_finds_most_entries_and_clones_are_empty() {
    let mut cache = LookupCache::default();
    let name = |number: usize| format!("slave-{number}");
    let is_found = |cache: &LookupCache, number: usize| cache.get(&name(number)).any(|slot| slot == number);
    assert!(!is_found(&cache, 0));
    for number in 0..10_000 {
        cache.put(&name(number), number, number + 1);
        assert!(is_found(&cache, number));
    }
    // A bucket that overflows loses entries.
    let found = (0..10_000).filter(|number| is_found(&cache, *number)).count();
    assert!(found > 9_000, "{found}");
    assert!(!is_found(&cache.clone(), 9_999));
}
