//! Decides what a file is, and from which offset its bytes count. The decision has no effects: [`crate::scan::lookup`]
//! gathers its facts, and [`crate::scan::new_files`] applies it.
//!
//! A file that is new to the agent need not have new bytes: it may be a rotated, copied or edited form of a file that
//! was already counted. It may also be older than its watch.

use crate::files::file::FileId;

/// The part of a file that has already been counted in another one, its original.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Overlap {
    Nothing,
    /// The file begins with this many bytes of the original.
    UpTo(u64, FileId),
    /// The last bytes that were counted in the original end at this offset, but those before them differ.
    Edited(u64, FileId),
    /// The file is a prefix of an existing file.
    CopyOf {
        original: FileId,
        /// True if the shared prefix is long enough to show that the file is a copy. Otherwise it may be a log that
        /// only begins alike.
        is_complete: bool,
    },
    /// One of the files is changing at this moment.
    Unclear,
    /// The file starts like a counted file that has disappeared. That one may turn up under another name, so the
    /// decision waits until the other new files have been examined.
    Later,
}

impl Overlap {
    pub(super) const fn original(self) -> Option<FileId> {
        match self {
            Overlap::UpTo(_, original) | Overlap::Edited(_, original) | Overlap::CopyOf { original, .. } => {
                Some(original)
            }
            Overlap::Nothing | Overlap::Unclear | Overlap::Later => None,
        }
    }
}

/// Whether a file's original still exists.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Presence {
    Present,
    /// It was truncated or deleted since the previous scan.
    JustGone,
    /// It has been gone for longer, or there is no original.
    Absent,
}

/// Whether a file's content is recent enough to count.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Age {
    Current,
    /// The file has a rotated name, and appears to have been rotated before the time that the watch covers.
    RotatedEarlier,
    /// The file is being unpacked from this old archive.
    Unpacked(FileId),
    /// The file has a rotated name, but appears to be another program's log, for example because it is still written to
    /// alongside the watched log.
    Foreign,
    /// This is the first scan of a watch that skips existing content.
    Skipped,
}

/// Everything that the decision depends on.
#[derive(Debug, Clone, Copy)]
pub(super) struct Facts {
    pub(super) size: u64,
    /// The offset up to which this very file was counted before.
    pub(super) own_offset: u64,
    pub(super) overlap: Overlap,
    pub(super) original: Presence,
    pub(super) age: Age,
}

/// What a file is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Case {
    New,
    Grown,
    Rotated,
    Copied,
    Edited,
    Old,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Decision {
    pub(super) case: Case,
    /// The offset of the first byte that was not counted yet, in any file.
    pub(super) first_new_byte: u64,
    /// True if the file may still turn out to be a log of its own, and then counts from its first byte.
    pub(super) is_provisional: bool,
}

/// The time at which a file that cannot be decided yet is tried again.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Retry {
    AfterOtherFiles,
    NextScan,
}

/// Decides which of a file's bytes count. The first row that applies wins:
///
/// | the file | case | counts |
/// |---|---|---|
/// | is skipped | old | nothing |
/// | was rotated earlier or is being unpacked, and does not continue a log that has just gone | old | nothing |
/// | only looks rotated, and shares nothing with a counted file | old | nothing |
/// | is a prefix of an existing file | copied | nothing |
/// | begins with bytes of an existing file | copied | the rest |
/// | begins with content that is gone | rotated | the rest |
/// | contains the end of the content that it replaces | edited | what follows that |
/// | was counted up to an offset before | grown | the rest |
/// | is none of these | new | everything |
///
/// For example, `app.log` is counted up to byte 5,000 and grows to 7,000, before `copytruncate` copies it to
/// `app.log.1` and empties it. The copy begins with content that is gone, so it is rotated and 2,000 bytes count.
pub(super) fn decide(facts: &Facts) -> Result<Decision, Retry> {
    let (case, shared_bytes) = match facts.overlap {
        Overlap::Later => return Err(Retry::AfterOtherFiles),
        Overlap::Unclear => return Err(Retry::NextScan),
        Overlap::CopyOf { .. } => (Case::Copied, facts.size),
        Overlap::UpTo(offset, _) if facts.original == Presence::Present => (Case::Copied, offset),
        Overlap::UpTo(offset, _) => (Case::Rotated, offset),
        Overlap::Edited(offset, _) => (Case::Edited, offset),
        Overlap::Nothing if facts.own_offset > 0 => (Case::Grown, 0),
        Overlap::Nothing => (Case::New, 0),
    };

    let is_old = match facts.age {
        Age::Current => false,
        Age::Foreign => facts.overlap == Overlap::Nothing,
        Age::RotatedEarlier | Age::Unpacked(_) => facts.original != Presence::JustGone,
        Age::Skipped => true,
    };
    let only_begins_alike = matches!(facts.overlap, Overlap::CopyOf { is_complete: false, .. });

    Ok(Decision {
        case: if is_old { Case::Old } else { case },
        first_new_byte: shared_bytes.max(facts.own_offset),
        is_provisional: only_begins_alike && facts.own_offset == 0 && facts.age != Age::Skipped,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const ORIGINAL: FileId = FileId::made_up(1);
    const NEW: Facts =
        Facts { size: 7_000, own_offset: 0, overlap: Overlap::Nothing, original: Presence::Absent, age: Age::Current };
    const ROTATED: Facts = Facts { overlap: Overlap::UpTo(5_000, ORIGINAL), original: Presence::JustGone, ..NEW };

    fn copy(is_complete: bool) -> Facts {
        Facts { overlap: Overlap::CopyOf { original: ORIGINAL, is_complete }, original: Presence::Present, ..NEW }
    }

    #[test]
    fn each_case_counts_from_its_first_new_byte() {
        for (facts, case, first_new_byte) in [
            (NEW, Case::New, 0),
            (Facts { own_offset: 6_000, ..NEW }, Case::Grown, 6_000),
            (ROTATED, Case::Rotated, 5_000),
            (Facts { own_offset: 6_000, ..ROTATED }, Case::Rotated, 6_000),
            (Facts { original: Presence::Present, ..ROTATED }, Case::Copied, 5_000),
            (copy(true), Case::Copied, 7_000),
            (Facts { overlap: Overlap::Edited(4_000, ORIGINAL), ..ROTATED }, Case::Edited, 4_000),
            (Facts { age: Age::Skipped, ..ROTATED }, Case::Old, 5_000),
            (Facts { age: Age::Unpacked(ORIGINAL), ..NEW }, Case::Old, 0),
            (Facts { age: Age::Foreign, ..NEW }, Case::Old, 0),
            (Facts { age: Age::Foreign, ..ROTATED }, Case::Rotated, 5_000),
            (Facts { age: Age::RotatedEarlier, ..NEW }, Case::Old, 0),
            (Facts { age: Age::RotatedEarlier, ..ROTATED }, Case::Rotated, 5_000),
        ] {
            assert_eq!(decide(&facts), Ok(Decision { case, first_new_byte, is_provisional: false }), "{facts:?}");
        }
    }

    #[test]
    fn a_short_prefix_of_another_log_is_only_provisionally_a_copy() {
        let is_provisional = |facts: Facts| decide(&facts).unwrap().is_provisional;
        assert!(is_provisional(copy(false)));
        assert!(!is_provisional(Facts { own_offset: 10, ..copy(false) }));
        assert!(!is_provisional(Facts { age: Age::Skipped, ..copy(false) }));
    }

    #[test]
    fn an_unclear_file_is_tried_again() {
        assert_eq!(decide(&Facts { overlap: Overlap::Later, ..NEW }), Err(Retry::AfterOtherFiles));
        assert_eq!(decide(&Facts { overlap: Overlap::Unclear, ..NEW }), Err(Retry::NextScan));
    }
}
