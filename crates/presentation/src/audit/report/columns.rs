//! The tables of a true-up report, and the definition of every column.
//!
//! Tables whose first column is `record` are also used to verify old reports, so changing their layout requires a new
//! report format.

use super::table::{Column, Layout};

/// Maximum number of a table's rows on the printable page, enough for one stack in the longest report. A table with
/// `printed: 0` appears only as a CSV file.
const MAX_PRINTED_ROWS: usize = super::MAX_REPORT_DAYS as usize;

const RECORD: Column = (
    "record",
    "The journal record that this row's figures come from. Empty if there is none, such as for the current day.",
);
const DAY: Column = ("day", "The license day, from midnight to midnight in the cluster's time zone.");
const STACK: Column = ("stack", "The stack, which combines all volume licenses of one type.");
const USED: Column =
    ("used_bytes", "Bytes that slaves reported for the day. Each report is counted once, toward the day of use.");
const OVER: Column = ("over_bytes", "Bytes used in excess of the quota. Using exactly the quota is not an overage.");
const STATUS: Column = (
    "status",
    "open: the day has not ended. provisional: reports are still accepted (for three days after the day ends). \
         final: no more reports are accepted. as_closed: the total as of the end of the day; data on later reports is \
         no longer available.",
);
const TYPE: Column = ("type", "The type of floating seat.");
const PEAK_HELD: Column =
    ("peak_held", "Peak number of seats held, including borrowed seats and seats taken on an earlier day.");
const PEAK_WORKERS: Column = ("peak_workers", "Peak number of workers held.");
const GRANTED: Column = (
    "granted",
    "Requests that were granted a seat immediately. Since rules version 12, this omits seats that their holders \
     returned as unused on the same day. Those still count toward the peaks.",
);
const SERVED: Column = (
    "served",
    "Requests that waited in the queue and then got a seat. These do not count as denials. Seats that were returned \
     as unused are omitted in the same way as for granted requests.",
);
const TRUE_DENIALS: Column = (
    "true_denials",
    "Requests that gave up waiting for a free seat, or that were refused because there were not enough free seats or \
     workers, the licenses had expired, or the concurrent user limit was reached. Each retry is counted separately. \
     Since rules version 12, this omits waiting requests that were cancelled, or that their clients withdrew as \
     unused, as a job does if it is interrupted within five minutes.",
);
const BY_RULE: Column = (
    "refused_by_rule",
    "Requests that got no seat because of an allow or deny list, or the limit of a user, group or address. Since \
     rules version 12, this includes waiting requests that were cancelled with \"seat cancel\", by an operator, or by \
     a change to their account. These are not true denials.",
);
const CODE: Column = ("code", "The error code of the refusal.");

pub(super) static STACKS: Layout = Layout {
    file: "stacks.csv",
    title: "Volume",
    printed: MAX_PRINTED_ROWS,
    columns: &[
        STACK,
        ("total_bytes", "Total bytes used in the period."),
        ("peak_day", "The day with the highest usage (the earliest, if tied)."),
        ("peak_bytes", "Bytes used on the peak day."),
        ("quota_bytes", "The quota on the peak day."),
        ("days_over", "Days on which usage exceeded the quota, even if the warning was reset later."),
        ("over_bytes", "The total overage in the period. Unused quota on other days does not offset it."),
    ],
};

pub(super) static SEATS: Layout = Layout {
    file: "seats.csv",
    title: "Floating seats",
    printed: MAX_PRINTED_ROWS,
    columns: &[
        TYPE,
        ("peak_day", "The day with the most seats held (the earliest, if tied)."),
        ("seats", "Number of licensed seats on the peak day."),
        PEAK_HELD,
        PEAK_WORKERS,
        GRANTED,
        SERVED,
        TRUE_DENIALS,
        BY_RULE,
    ],
};

pub(super) static LICENSES: Layout = Layout {
    file: "licenses.csv",
    title: "Licenses over time",
    printed: MAX_PRINTED_ROWS,
    columns: &[
        ("license", "The license id: the SHA-256 of the signed content. A license has one row for each entitlement."),
        ("label", "The issuer's name for the license."),
        ("owner", "The licensee."),
        (
            "of",
            "The stack, seat type or level that the license applies to. Usage counts only against stacks in the \
             active license group.",
        ),
        ("amount", "The amount that the license grants."),
        ("unit", "The unit of the amount."),
        (
            "from",
            "When the license became valid (UTC), meaning that it was installed, its start date had been reached, and \
             its signing key was trusted.",
        ),
        ("until", "When the license stopped being valid, or when it will expire. Empty if it never expires."),
        ("ended", "Why the license stopped being valid. Empty if it was still valid when the report was created."),
        ("key", "The id of the issuer key that signed the license. Empty for a built-in license."),
    ],
};

pub(super) static CORRECTIONS: Layout = Layout {
    file: "corrections.csv",
    title: "Days whose recorded quota differs from the licenses",
    printed: MAX_PRINTED_ROWS,
    columns: &[
        DAY,
        ("of", "The affected stack or seat type, or \"accounts\". A stack's recorded quota also applied to its pools."),
        ("unit", "The unit of the figures in this row."),
        ("used", "Bytes used on the day, or the peak number of seats taken."),
        (
            "recorded",
            "The quota shown in the other tables. Usage that was reported late for a day on which its stack had no \
             license got the quota in effect when it arrived. Before rules version 7, a license did not count on the \
             day it expired, and any day that was closed or reported late used the quota in effect at that time.",
        ),
        ("licensed", "The amount that the licenses allowed for the day."),
        ("over", "Usage in excess of the licensed amount."),
    ],
};

pub(super) static REFUSED: Layout = Layout {
    file: "refusal-counts.csv",
    title: "Refusals by cause",
    printed: MAX_PRINTED_ROWS,
    columns: &[
        CODE,
        (
            "refusals",
            "Refused requests to take or borrow a seat or to run a job, plus account changes refused because no \
             licensed seat was available. Failed logins and requests that never reached a working cluster are not \
             included.",
        ),
    ],
};

pub(super) static REFUSALS: Layout = Layout {
    file: "refusals.csv",
    title: "Refusals",
    printed: 100,
    columns: &[
        ("record", "The journal record of the refusal."),
        ("time", "The time of the refusal (cluster time, in UTC)."),
        ("user", "The user who made the request."),
        ("address", "The client's address. Empty in records written before rules version 6."),
        ("command", "The requested command."),
        (
            "object",
            "The seat type, job or account that the request named. Empty in records written before rules version 6.",
        ),
        CODE,
        ("message", "The error message."),
    ],
};

pub(super) static STACK_DAYS: Layout = Layout {
    file: "stack-days.csv",
    title: "Volume by day",
    printed: MAX_PRINTED_ROWS,
    columns: &[
        RECORD,
        DAY,
        STACK,
        USED,
        (
            "quota_bytes",
            "The stack's licensed volume for the day, in bytes. This is the total in effect at the end of the day or, \
             if higher, just before a license expired that day. See corrections.csv for exceptions.",
        ),
        OVER,
        STATUS,
    ],
};

pub(super) static POOL_DAYS: Layout = Layout {
    file: "pool-days.csv",
    title: "Pools by day",
    printed: 0,
    columns: &[
        RECORD,
        DAY,
        ("pool_number", "The pool's number, which is never reused. A pool without usage has no row."),
        USED,
        ("quota_bytes", "The pool's share of its stack's quota, as of the end of the day or when it was deleted."),
        OVER,
        (
            "pool",
            "The pool's name. Pools are defined by the operator. A pool can be over quota even if its stack is not.",
        ),
        STACK,
    ],
};

pub(super) static SEAT_DAYS: Layout = Layout {
    file: "seat-days.csv",
    title: "Floating seats by day",
    printed: MAX_PRINTED_ROWS,
    columns: &[
        DAY,
        TYPE,
        ("seats", "Number of licensed seats for the day, determined in the same way as a stack's quota."),
        PEAK_HELD,
        PEAK_WORKERS,
        GRANTED,
        SERVED,
        TRUE_DENIALS,
        BY_RULE,
    ],
};

pub(super) static ACCOUNT_DAYS: Layout = Layout {
    file: "account-days.csv",
    title: "Accounts by day",
    printed: MAX_PRINTED_ROWS,
    columns: &[
        DAY,
        ("seats", "Number of licensed accounts for the day. Days without an account license have no row."),
        ("soft_seats", "Number of extra accounts tolerated above the licensed number."),
        (
            "peak_accounts",
            "Peak number of enabled accounts, whether or not they logged in. Slave accounts and accounts that can manage \
                 users or install licenses are not counted.",
        ),
    ],
};

pub(super) static DAYS: Layout = Layout {
    file: "days.csv",
    title: "Total volume by day",
    printed: 0,
    columns: &[
        RECORD,
        DAY,
        ("reports", "Usage reports that were counted."),
        USED,
        (
            "unpooled_bytes",
            "The part of the usage that came from slaves without a pool. It does not count against any stack.",
        ),
        ("late_bytes", "The part of the usage that was reported after the day ended."),
        STATUS,
    ],
};
