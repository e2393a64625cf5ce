//! A cache of each slave's last known slot in the table. A lookup reads one cache line instead of searching a tree of a
//! million slaves.
//!
//! An entry may be wrong, so the caller must verify that it found the right slave.
//!
//! Names are not stored: an entry has only a *tag*, which is 32 bits of the name's hash. The tag selects a bucket of 8
//! entries, and a lookup returns the slots of those that have the same tag.

use crate::codec::intern::text_hash;

/// Entries of a bucket, which fill one cache line.
const BUCKET: usize = 8;
/// Buckets of the smallest table.
const MIN_BUCKETS: usize = 64;
/// Bits of a tag. The highest ones choose the bucket.
const TAG_BITS: u32 = 32;

/// A table from names to slots. When a bucket is full, a new entry replaces an old one. A clone is empty, so that a
/// frozen view costs nothing: only the table of slaves that is changed needs the cache.
#[derive(Default)]
pub struct LookupCache {
    buckets: Vec<[Entry; BUCKET]>,
}

/// The first bits of a name's hash, and its slot plus one; 0 is empty.
#[derive(Clone, Copy, Default)]
struct Entry {
    tag: u32,
    slot: u32,
}

/// Returns a name's tag, which is the same on every node and in every run.
fn tag(name: &str) -> u32 {
    (text_hash(name) >> TAG_BITS) as u32
}

impl LookupCache {
    /// Returns the index of a tag's bucket. The number of buckets is a power of two, so the tag's highest bits are
    /// used.
    fn bucket(&self, tag: u32) -> usize {
        (tag >> (TAG_BITS - self.buckets.len().trailing_zeros())) as usize
    }

    /// Returns the slots where this name may be.
    pub fn get(&self, name: &str) -> impl Iterator<Item = usize> {
        let (tag, bucket) = if self.buckets.is_empty() {
            (0, &[][..])
        } else {
            let tag = tag(name);
            (tag, &self.buckets[self.bucket(tag)][..])
        };
        let found = bucket.iter().filter(move |entry| entry.slot != 0 && entry.tag == tag);
        found.map(|entry| entry.slot as usize - 1)
    }

    /// Caches a name's slot. `names` is the total number of names, which determines when the table grows.
    pub fn put(&mut self, name: &str, slot: usize, names: usize) {
        let Some(slot) = u32::try_from(slot).ok().and_then(|slot| slot.checked_add(1)) else { return };
        // The table is kept at most three quarters full, so that few buckets overflow.
        while names * 4 > self.buckets.len() * BUCKET * 3 {
            self.grow();
        }
        self.store(Entry { tag: tag(name), slot });
    }

    /// Doubles the table. The entries of a bucket go into two adjacent buckets, so a million entries take about ten
    /// milliseconds.
    fn grow(&mut self) {
        let buckets = vec![Default::default(); (self.buckets.len() * 2).max(MIN_BUCKETS)];
        let before = std::mem::replace(&mut self.buckets, buckets);
        for entry in before.into_iter().flatten().filter(|entry| entry.slot != 0) {
            self.store(entry);
        }
    }

    /// Stores an entry in place of one with the same slot or tag, or else in a free place, or else in an arbitrary one.
    fn store(&mut self, entry: Entry) {
        let at = self.bucket(entry.tag);
        let bucket = &mut self.buckets[at];
        let same = bucket.iter().position(|old| old.slot == entry.slot || old.tag == entry.tag);
        let free = || bucket.iter().position(|old| old.slot == 0);
        bucket[same.or_else(free).unwrap_or(entry.slot as usize % BUCKET)] = entry;
    }
}

impl Clone for LookupCache {
    fn clone(&self) -> LookupCache {
        LookupCache::default()
    }
}
