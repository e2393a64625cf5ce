//! The clock that timestamps measurements.

/// Returns the wall clock time. Reports carry the time of measurement, from which the cluster derives the license day.
#[expect(clippy::disallowed_methods, reason = "a report has its time of measurement; the cluster decides on its day")]
pub(crate) fn now_ms() -> u64 {
    let since = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).unwrap_or_default();
    u64::try_from(since.as_millis()).unwrap_or(u64::MAX)
}

/// Returns the time since the machine booted, or `None` on a system without `/proc`.
pub(crate) fn uptime_ms() -> Option<i64> {
    let text = std::fs::read_to_string("/proc/uptime").ok()?;
    Some((text.split(' ').next()?.parse::<f64>().ok()? * 1e3) as i64)
}
