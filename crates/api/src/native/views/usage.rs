//! Converts the results of usage reports to their API form.

use quartermaster_core::domain::slave::{ReportRefusal, ReportStatus};
use quartermaster_core::domain::time::Day;

/// Returns a report's status, the reason for a refusal, and the day on which a late report was counted.
pub(in crate::native) fn report_status(status: &ReportStatus) -> (&'static str, Option<&'static str>, Option<Day>) {
    match status {
        ReportStatus::Accepted => ("accepted", None, None),
        ReportStatus::Duplicate => ("duplicate", None, None),
        ReportStatus::Late(day) => ("late", None, Some(*day)),
        ReportStatus::Refused(refusal) => ("refused", Some(reason(refusal)), None),
    }
}

/// Returns the code that says why a report was not counted.
pub(super) const fn reason(refusal: &ReportRefusal) -> &'static str {
    match refusal {
        ReportRefusal::TooOld => "too_old",
        ReportRefusal::GapClosed => "gap_closed",
        ReportRefusal::EpochClosed => "epoch_closed",
        ReportRefusal::TimeRequired => "time_required",
        ReportRefusal::Unidentified => "unidentified",
        ReportRefusal::Overflow => "overflow",
        ReportRefusal::NotYourSlave => "not_your_slave",
        ReportRefusal::TooManyReportIds => "too_many_report_ids",
        ReportRefusal::TooManyBytes => "too_many_bytes",
        ReportRefusal::TooManySlaves => "too_many_slaves",
        ReportRefusal::Forgotten => "forgotten",
        ReportRefusal::Conflict => "conflict",
        ReportRefusal::TooNew => "too_new",
        ReportRefusal::Malformed => "malformed",
    }
}
