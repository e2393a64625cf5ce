//! The rule behind each usage report that was not counted.

#![deny(clippy::wildcard_enum_match_arm)]

use quartermaster_core::domain::slave::ReportRefusal;
use quartermaster_core::domain::time::MAX_LATE_DAYS;

/// Returns the condition under which a refused report would have been counted.
pub(super) fn of_report(refusal: &ReportRefusal) -> String {
    let condition = match refusal {
        ReportRefusal::TooOld => &format!("had arrived within {MAX_LATE_DAYS} days of the end of its license day"),
        ReportRefusal::GapClosed => "had arrived while the cluster was still waiting for its sequence number",
        ReportRefusal::EpochClosed => "had arrived before its epoch was closed",
        ReportRefusal::TimeRequired => "had included a sequence number, or a timestamp within the last hour",
        ReportRefusal::Unidentified => "had included a sequence number or a report id",
        ReportRefusal::Overflow => "had not overflowed the byte counters",
        ReportRefusal::NotYourSlave => "had come from an account authorized to report for that slave",
        ReportRefusal::TooManyReportIds => "had used a sequence number instead of a report id",
        ReportRefusal::TooManyBytes => "had been within the daily limits for its slave and account",
        ReportRefusal::TooManySlaves => "had come from a slave already known to the cluster",
        ReportRefusal::Forgotten => "had arrived while the cluster still knew the sequence numbers of its slave",
        ReportRefusal::Conflict => "had used a new sequence number or a new epoch",
        ReportRefusal::TooNew => "had been dated at most two days ahead",
        ReportRefusal::Malformed => "had contained a valid GUID and well-formed rows and levels",
    };
    format!("if the rejected report {condition}.")
}
