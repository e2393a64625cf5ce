//! Splits the reports of a file into requests.
//!
//! Reports that fit into one request are never split further. If they are sent again days later, only a request that has
//! its epoch's last report shows that they are duplicates.

use quartermaster_client::{BacklogReport, Report};
use quartermaster_core::domain::slave::MAX_ROWS_PER_REPORT;

/// The limits of one request. The size is that which a node accepts.
const MAX_REPORTS: usize = 1_000;
const MAX_BYTES: usize = 1 << 20;
/// The size of `{"reports":[]}`, less the comma that the last report lacks.
const ENVELOPE_BYTES: usize = 13;

/// Returns a report as late usage. An earlier run may have sent it, so there is no time at which it was known to be unsent.
pub(super) fn as_late(report: &Report) -> BacklogReport {
    BacklogReport::new(report.clone(), None)
}

/// Returns the reports of each request. Fails if any report is too large by itself.
pub(super) fn split(reports: &[Report], is_late: bool) -> Result<Vec<&[Report]>, String> {
    let mut batches = Vec::new();
    let (mut start, mut bytes) = (0, ENVELOPE_BYTES);
    for (index, report) in reports.iter().enumerate() {
        if report.rows.len() > MAX_ROWS_PER_REPORT {
            return Err(format!(
                "report {} has {} rows, but a report can have only {MAX_ROWS_PER_REPORT}; spread them over several reports",
                index + 1,
                report.rows.len()
            ));
        }

        let json = if is_late { serde_json::to_vec(&as_late(report)) } else { serde_json::to_vec(report) };
        let size = json.map_err(|error| error.to_string())?.len() + 1;
        if ENVELOPE_BYTES + size > MAX_BYTES {
            return Err(format!(
                "report {} has {size} bytes, but a request can have only {MAX_BYTES}; spread its rows over several reports",
                index + 1
            ));
        }

        if index > start && (index.is_multiple_of(MAX_REPORTS) || bytes + size > MAX_BYTES) {
            batches.push(&reports[start..index]);
            (start, bytes) = (index, ENVELOPE_BYTES);
        }
        bytes += size;
    }
    batches.push(&reports[start..]);
    Ok(batches)
}

#[cfg(test)]
mod tests {
    use quartermaster_client::Row;
    use serde_json::json;

    use super::*;

    #[test]
    fn a_request_is_filled_to_its_last_byte() {
        let report = |length| Report { slave: "s".repeat(length), ..Report::default() };
        let room = MAX_BYTES - json!({"reports": [report(9), report(0)]}).to_string().len();
        let count = |length| split(&[report(9), report(length)], false).map(|batches| batches.len());

        assert_eq!([count(room), count(room + 1)], [Ok(1), Ok(2)]);
        assert!(count(MAX_BYTES).unwrap_err().starts_with("report 2 has"));
    }

    #[test]
    fn a_report_with_too_many_rows_is_named_before_anything_is_sent() {
        let reports = |rows| {
            let mut reports = vec![Report::default(); 1_500];
            reports.push(Report { rows: vec![Row::default(); rows], ..Report::default() });
            reports
        };
        for is_late in [false, true] {
            assert_eq!(split(&reports(10_000), is_late).map(|batches| batches.len()), Ok(2));
            assert!(split(&reports(10_001), is_late).unwrap_err().starts_with("report 1501 has 10001 rows"));
        }
    }
}
