//! Ranks attention items by how soon and how much they hurt, and selects those that an overview shows.
//!
//! Items are sorted by `Urgency`, and then by deadline. The overview (`Digest`) puts the items about one object, such
//! as a pool, into one row. It stops at `MAX_ROWS` rows, but always has room for errors and for warnings that are due
//! soon.

use quartermaster_core::projection::status::messages::URGENT_DAYS;
use quartermaster_types::api::{AttentionItem, Severity, Timestamp, Topic};
use quartermaster_types::duration::DAY_MS;

use super::{Impact, Kind, kinds};

/// Maximum number of items of each kind that a client can request.
pub const MAX_PER_KIND: usize = 1_000;
/// A warning without a deadline ranks like one that is due in this many days.
const UNDATED_DAYS: u64 = 30;
/// Maximum number of rows in an overview, unless there are more errors and urgent warnings.
const MAX_ROWS: usize = 6;

/// The classes of items, most urgent first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Urgency {
    ClusterError,
    Error,
    DueSoon,
    Blocking,
    Today,
    Warning,
    Note,
}

impl Urgency {
    fn of(item: &AttentionItem, now: Timestamp) -> Urgency {
        match item.severity {
            Severity::Error if item.topic == Topic::Cluster => Urgency::ClusterError,
            Severity::Error => Urgency::Error,
            Severity::Warn if deadline_ms(item, now) <= days_from(now, URGENT_DAYS) => Urgency::DueSoon,
            Severity::Warn => match impact(item) {
                Impact::Blocking(_) => Urgency::Blocking,
                Impact::Today => Urgency::Today,
                Impact::Later => Urgency::Warning,
            },
            _ => Urgency::Note,
        }
    }
}

fn impact(item: &AttentionItem) -> Impact {
    Kind::of(item).map_or(Impact::Later, |kind| kind.impact)
}

fn deadline_ms(item: &AttentionItem, now: Timestamp) -> u64 {
    item.due_at.map_or_else(|| days_from(now, UNDATED_DAYS), Timestamp::millis)
}

fn days_from(now: Timestamp, days: u64) -> u64 {
    now.millis().saturating_add(days * DAY_MS)
}

/// Sorts items, most urgent first. Equally urgent items keep their order, so those of one kind must come worst first.
pub fn sort(items: &mut [AttentionItem], now: Timestamp) {
    items.sort_by_cached_key(|item| {
        let blocking_rank = if let Impact::Blocking(rank) = impact(item) { rank } else { u8::MAX };
        // If all else is equal, items about the cluster come last.
        (Urgency::of(item, now), deadline_ms(item, now), blocking_rank, item.topic == Topic::Cluster)
    });
}

/// Returns true for a warning whose deadline is near.
pub fn is_urgent(item: &AttentionItem, now: Timestamp) -> bool {
    Urgency::of(item, now) == Urgency::DueSoon
}

/// The most urgent items, with one row for each object.
pub struct Digest<'a> {
    pub rows: Vec<Row<'a>>,
    /// The number of problems that the rows do not show.
    pub omitted: u64,
}

/// The items about one object.
pub struct Row<'a> {
    pub worst: &'a AttentionItem,
    pub others: Vec<&'a AttentionItem>,
}

impl<'a> Digest<'a> {
    /// Selects from items that are sorted by urgency.
    pub fn new(items: &'a [AttentionItem], now: Timestamp) -> Digest<'a> {
        let mut digest = Digest { rows: Vec::new(), omitted: 0 };
        let mut is_full = false;
        for item in items {
            // An item such as "12 more pools" only adds to the count, unless that would hide urgent problems.
            let count = item.summarizes.unwrap_or(1);
            if item.summarizes.is_some() && Urgency::of(item, now) > Urgency::Blocking {
                digest.omitted += count;
                continue;
            }

            // Once an item is omitted, all later ones are too, even those that could join a row.
            let row = digest.rows.iter().position(|row| row.is_about_same_object(item));
            let can_wait = Urgency::of(item, now) > Urgency::DueSoon;
            let exceeds_max_rows = row.is_none() && digest.rows.len() >= MAX_ROWS;
            is_full |= exceeds_max_rows && can_wait;
            match row {
                _ if is_full => digest.omitted += count,
                Some(row) => digest.rows[row].push(item),
                None => digest.rows.push(Row::from(item)),
            }
        }
        digest
    }
}

impl<'a> Row<'a> {
    /// Returns the row's items, most urgent first.
    pub fn items(&self) -> impl Iterator<Item = &'a AttentionItem> {
        std::iter::once(self.worst).chain(self.others.iter().copied())
    }

    /// Adds a less urgent item. An outage of a source still precedes its expiry, because the server cannot be renewed
    /// while it is down, and the expiry is only what it reported last.
    fn push(&mut self, item: &'a AttentionItem) {
        let is_outage = kinds::SOURCE_FAILING.includes(item) || kinds::SOURCE_SILENT.includes(item);
        if is_outage && kinds::SOURCE_LICENSE_EXPIRING.includes(self.worst) {
            self.others.insert(0, std::mem::replace(&mut self.worst, item));
        } else {
            self.others.push(item);
        }
    }

    fn is_about_same_object(&self, item: &AttentionItem) -> bool {
        item.name.is_some() && item.name == self.worst.name && item.topic == self.worst.topic
    }
}

impl<'a> From<&'a AttentionItem> for Row<'a> {
    fn from(worst: &'a AttentionItem) -> Row<'a> {
        Row { worst, others: Vec::new() }
    }
}
