//! Records whether a usage report's bytes were written before or after the agent began to watch their file.
//!
//! That matters if the report's license day is final. Only bytes that were written under a watch may still be added to
//! such a day, as late usage.
//!
//! A new field in the stored reports would make the agent's state unreadable for older versions. The origin is
//! therefore stored as a *mark*: an extra row with zero bytes and a special source, which is not sent. A report without
//! a mark is `Watched`.

use crate::spool::state::Label;

/// Determines what happens to a report whose day is final.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Origin {
    /// The bytes predate their watch. They are left out.
    Existing,
    /// The bytes predate a watch that has an explicit `existing` setting. They count toward the current day.
    Requested,
    /// The bytes were written under a watch. They become late usage.
    Watched,
}

const MARKS: [(Origin, &str); 2] =
    [(Origin::Existing, "(existing content)"), (Origin::Requested, "(requested content)")];

impl Origin {
    /// Returns the origin of a report with these rows.
    pub(crate) fn of(rows: &[(Label, u64)]) -> Origin {
        rows.iter().find_map(Origin::marked_by).unwrap_or(Origin::Watched)
    }

    /// Returns the origin that a row stands for, or `None` for a row with real usage.
    pub(crate) fn marked_by((label, bytes): &(Label, u64)) -> Option<Origin> {
        MARKS.iter().find(|(_, source)| *bytes == 0 && label.source == *source).map(|(origin, _)| *origin)
    }

    /// Returns the rows with this origin's mark.
    pub(crate) fn mark(self, mut rows: Vec<(Label, u64)>) -> Vec<(Label, u64)> {
        if let Some((_, source)) = MARKS.iter().find(|(origin, _)| *origin == self) {
            rows.push((Label { source: (*source).to_owned(), ..Label::default() }, 0));
        }
        rows
    }
}
