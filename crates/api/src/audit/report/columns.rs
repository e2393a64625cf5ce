//! The tables of a report, and the definition of every column.
//!
//! Where the first column is `record`, old reports are verified against the layout: changing it needs a new format.

use super::table::{Column, Layout};

/// Most rows of a table on the page: a stack's days in the longest report.
const PRINTED: usize = super::MAX_REPORT_DAYS as usize;

const RECORD: Column = ("record", "The journal record that has these numbers. Empty if none has, as for the open day.");
const DAY: Column = ("day", "The license day, from midnight to midnight in the cluster's time zone.");
const STACK: Column = ("stack", "The stack: all volume licenses of one kind together.");
const USED: Column = (
    "used_bytes",
    "Bytes that slaves reported for the day. Each report counts once, a late one on the day that it is about.",
);
const OVER: Column = ("over_bytes", "Bytes used beyond the quota. Using exactly the quota is not over.");
const STATUS: Column = (
    "status",
    "open: the day has not ended. provisional: it takes late reports for three more days after its end. final: it takes \
     no more. as_closed: as of its end; late reports, if there were any, are no longer known.",
);
const TYPE: Column = ("type", "The type of floating seat.");
const PEAK_HELD: Column =
    ("peak_held", "Most seats held at one moment, also borrowed ones and those taken on an earlier day.");
const PEAK_WORKERS: Column = ("peak_workers", "Most workers held at one moment.");
const GRANTED: Column = ("granted", "Requests that got a seat at once.");
const SERVED: Column = ("served", "Requests that waited in the queue and then got a seat. They are no denials.");
const TRUE_DENIALS: Column = (
    "true_denials",
    "Requests that were refused because no seat or too few workers were free, the licenses had ended or allowed no \
     more users at once, and those that left the queue without a seat. Each new attempt counts.",
);
const BY_RULE: Column = (
    "refused_by_rule",
    "Requests that the operator's own lists, or limits for a user or an address, refused. They are no true denials.",
);
const CODE: Column = ("code", "The rule that refused.");

pub(super) static STACKS: Layout = Layout {
    file: "stacks.csv",
    title: "Volume",
    printed: PRINTED,
    columns: &[
        STACK,
        ("total_bytes", "The sum of the bytes used on all days."),
        ("peak_day", "The first day with the highest use."),
        ("peak_bytes", "Bytes used on that day."),
        ("quota_bytes", "The quota of that day."),
        ("days_over", "Days on which more was used than their quota, also if the warning was reset later."),
        ("over_bytes", "The sum of what these days used beyond their quota. Other days do not make up for it."),
    ],
};

pub(super) static SEATS: Layout = Layout {
    file: "seats.csv",
    title: "Floating seats",
    printed: PRINTED,
    columns: &[
        TYPE,
        ("peak_day", "The first day on which most seats were held."),
        ("seats", "Seats that licenses granted for that day."),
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
    title: "What was owned when",
    printed: PRINTED,
    columns: &[
        ("license", "The license's id: SHA-256 of what its issuer signed. A row for each thing that it grants."),
        ("label", "What its issuer calls it."),
        ("owner", "Whom it was issued to."),
        ("of", "The stack, seat type or gauge that it adds to. Only stacks of the active group are used."),
        ("amount", "How much it grants."),
        ("unit", "What the amount counts."),
        ("from", "Since when it counted: installed, begun, and signed by a trusted key. In UTC."),
        ("until", "When it ceased to count, or else when it will expire. Empty: never."),
        ("ended", "Why it ceased to count. Empty if it still counted when the report was made."),
        ("key", "The id of the issuer key that signed it. Empty for a built-in license."),
    ],
};

pub(super) static CORRECTIONS: Layout = Layout {
    file: "corrections.csv",
    title: "Days recorded with a wrong quota",
    printed: PRINTED,
    columns: &[
        DAY,
        ("of", "The stack or seat type, or accounts. The pools of such a stack had their share of the wrong quota."),
        ("unit", "What the numbers count."),
        ("used", "Bytes used on the day, or most seats taken at one moment."),
        (
            "recorded",
            "What the other tables show as allowed. Before rules 7, a license did not count for the day of its expiry, \
             and a day that was closed or reported late got the quota of that later time.",
        ),
        ("licensed", "What the licenses allowed for the day."),
        ("over", "What was used beyond that."),
    ],
};

pub(super) static REFUSED: Layout = Layout {
    file: "refusal-counts.csv",
    title: "Refusals by cause",
    printed: PRINTED,
    columns: &[
        CODE,
        (
            "refusals",
            "Refused requests for a seat, to borrow one or to run a job, and accounts refused for want of a seat. Wrong \
             passwords, and requests that reached no working cluster, are not recorded.",
        ),
    ],
};

pub(super) static REFUSALS: Layout = Layout {
    file: "refusals.csv",
    title: "Refusals",
    printed: 100,
    columns: &[
        ("record", "The journal record of the refusal."),
        ("time", "Cluster time, in UTC."),
        ("user", "Who asked."),
        ("address", "From where. Empty in records from before rules 6."),
        ("command", "What was asked."),
        ("object", "The seat type, job or account that the request named. Empty in records from before rules 6."),
        CODE,
        ("message", "The refusal in words, with its numbers."),
    ],
};

pub(super) static STACK_DAYS: Layout = Layout {
    file: "stack-days.csv",
    title: "Volume by day",
    printed: PRINTED,
    columns: &[
        RECORD,
        DAY,
        STACK,
        USED,
        (
            "quota_bytes",
            "Bytes that the stack's licenses allowed for the day: the largest sum that was valid at its end, or just \
             before an expiry within it. corrections.csv lists exceptions.",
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
        ("pool_number", "The pool's number, which no other pool ever gets. A pool that used nothing has no row."),
        USED,
        ("quota_bytes", "The pool's share of its stack's quota, as of the end of the day or when it was deleted."),
        OVER,
        ("pool", "The pool's name. The operator makes pools: one can be over while its stack is not."),
        STACK,
    ],
};

pub(super) static SEAT_DAYS: Layout = Layout {
    file: "seat-days.csv",
    title: "Floating seats by day",
    printed: PRINTED,
    columns: &[
        DAY,
        TYPE,
        ("seats", "Seats that licenses granted for the day, by the same rule as a stack's quota."),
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
    printed: PRINTED,
    columns: &[
        DAY,
        ("seats", "Accounts that licenses granted for the day. A day without such a license has no row."),
        ("soft_seats", "Accounts that they tolerated beyond these."),
        (
            "peak_accounts",
            "Most enabled accounts at one moment, whether or not they logged in. Those of slaves, and those that may \
             manage users or install licenses, do not count.",
        ),
    ],
};

pub(super) static DAYS: Layout = Layout {
    file: "days.csv",
    title: "All volume by day",
    printed: 0,
    columns: &[
        RECORD,
        DAY,
        ("reports", "Usage reports that were counted."),
        USED,
        ("unpooled_bytes", "Of the bytes used, those of slaves in no pool. They count against no stack."),
        ("late_bytes", "Of the bytes used, those that were reported after the day's end."),
        STATUS,
    ],
};
