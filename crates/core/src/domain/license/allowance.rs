//! The resources that are limited by licenses, and the names used for them in messages and metrics.

use std::fmt;

use quartermaster_types::quantity::exact;

use super::License;
use super::term::LevelLimit;

/// A resource that licenses limit.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Allowance<'a> {
    /// Bytes a day in a stack.
    Quota(&'a str),
    /// Seats of a type.
    Seats(&'a str),
    /// Workers of a seat type, which are the tasks that its sessions may run in parallel.
    Workers(&'a str),
    /// Concurrent users of a seat type.
    Users(&'a str),
    /// Concurrent legal holds of a seat type. A legal hold is a kind of job that licenses limit separately.
    Holds(&'a str),
    /// Bytes that the jobs of a seat type read in a day, if its license audits (meters) them.
    Audited(&'a str),
    /// User accounts, without the extra ones that a license merely tolerates.
    Accounts,
    /// A current count that slaves report, such as their number of `shards`.
    Level(&'a str),
    /// A feature.
    Feature(&'a str),
    /// Bytes a day of sourcetypes (kinds of data, such as `nginx`) that no license of their stack lists.
    OtherSourcetypes,
}

impl<'a> Allowance<'a> {
    /// Returns the resource's kind and name. The name may be empty.
    #[must_use]
    pub const fn labels(self) -> [&'a str; 2] {
        match self {
            Allowance::Quota(stack) => ["quota_bytes", stack],
            Allowance::Seats(seat_type) => ["seats", seat_type],
            Allowance::Workers(seat_type) => ["workers", seat_type],
            Allowance::Users(seat_type) => ["users", seat_type],
            Allowance::Holds(seat_type) => ["legal_holds", seat_type],
            Allowance::Audited(seat_type) => ["audited_bytes", seat_type],
            Allowance::Accounts => ["accounts", ""],
            Allowance::Level(level) => ["level", level],
            Allowance::Feature(feature) => ["feature", feature],
            Allowance::OtherSourcetypes => ["disallowed_bytes", ""],
        }
    }

    /// Formats an amount of the resource. Volumes are exact, so that different amounts never look equal.
    pub(crate) fn amount(self, amount: u64) -> String {
        if !matches!(self, Allowance::Quota(_) | Allowance::Audited(_) | Allowance::OtherSourcetypes) {
            return if amount == u64::MAX { "unlimited".to_owned() } else { amount.to_string() };
        }
        let text = exact(amount);
        if text.ends_with(" B") || text.ends_with(" KB") { format!("{amount} bytes") } else { text }
    }
}

impl fmt::Display for Allowance<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Allowance::Quota(stack) => write!(f, "the quota of stack {stack}"),
            Allowance::Seats(seat_type) => write!(f, "seats of {seat_type}"),
            Allowance::Workers(seat_type) => write!(f, "workers of {seat_type}"),
            Allowance::Users(seat_type) => write!(f, "concurrent users of {seat_type}"),
            Allowance::Holds(seat_type) => write!(f, "legal holds of {seat_type}"),
            Allowance::Audited(seat_type) => write!(f, "today's audited data of {seat_type}"),
            Allowance::Accounts => f.write_str("accounts of this cluster"),
            Allowance::Level(level) => f.write_str(level),
            Allowance::Feature(feature) => write!(f, "feature {feature}"),
            Allowance::OtherSourcetypes => f.write_str("today's volume of sourcetypes that are not licensed"),
        }
    }
}

/// Returns the levels that a license limits. If it limits none, returns the first, which stands for the whole product.
/// For example, a Redis license always has terms for RAM and flash shards, even if its issuer has not mentioned them.
pub(crate) fn stated_levels(license: &License) -> Vec<&LevelLimit> {
    let limited: Vec<&LevelLimit> = license.levels().filter(|term| term.limit.is_some()).collect();
    if limited.is_empty() { license.levels().take(1).collect() } else { limited }
}
