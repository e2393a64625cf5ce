//! Tracking of the sequence numbers that were counted.

use quartermaster_core::domain::slave::{Epochs, MAX_MISSING_RANGES, Range, ReportRefusal};
use quartermaster_core::domain::time::Moment;
use quartermaster_core::domain::usage::sequence::{SequenceStatus, Surplus, close_gap, mark_counted, status, surplus};

#[test]
fn sequences_may_come_in_any_order_and_count_once() {
    let mut epochs = Epochs::new();
    let name = "e";
    for sequence in [5, 2, 9, 0, 4, 1, 3, 8, 6, 7] {
        assert_eq!(status(&epochs, &[], name, sequence), SequenceStatus::New, "{sequence}");
        mark_counted(&mut epochs, name, sequence, Moment(1));
        assert_eq!(status(&epochs, &[], name, sequence), SequenceStatus::Counted, "{sequence}");
    }
    assert_eq!(epochs[0].missing, []);
    assert_eq!(epochs[0].highest, 9);
}

#[test]
fn a_closed_gap_is_refused_and_never_counted() {
    let mut epochs = Epochs::new();
    let name = "";
    for step in 1..=MAX_MISSING_RANGES as u64 + 1 {
        mark_counted(&mut epochs, name, step * 10, Moment(step));
    }
    let Some(Surplus::Gap(range)) = surplus(&epochs, 1) else { panic!("33 ranges are one too many") };
    assert_eq!(range, Range { first: 0, last: 9 });
    close_gap(&mut epochs, name, range);
    assert_eq!(surplus(&epochs, 1), None);
    assert_eq!(status(&epochs, &[], name, 7), SequenceStatus::Refused(ReportRefusal::GapClosed));
    assert_eq!(status(&epochs, &[], name, 11), SequenceStatus::New);
    assert_eq!(status(&epochs, &[], name, 10), SequenceStatus::Counted);
    close_gap(&mut epochs, name, Range { first: 11, last: 19 });
    assert_eq!(status(&epochs, &[], name, 10), SequenceStatus::Counted);
}

#[test]
fn the_largest_sequence_does_not_overflow() {
    let mut epochs = Epochs::new();
    mark_counted(&mut epochs, "", 3, Moment(1));
    mark_counted(&mut epochs, "", u64::MAX, Moment(1));
    assert_eq!(status(&epochs, &[], "", u64::MAX), SequenceStatus::Counted);
    assert_eq!(status(&epochs, &[], "", u64::MAX - 1), SequenceStatus::New);
}
