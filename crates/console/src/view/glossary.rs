//! Definitions of the figures, rights and policies that the console shows. Figures are explained on hover and in the
//! page footer.

use askama::Template;
use quartermaster_core::domain::account::user::Right;
use quartermaster_core::domain::cluster::policy::Policy;
use quartermaster_types::api::Role;

const DEFINITIONS: &[(&str, &str)] = &[
    ("Used", "Bytes used on that day, and their share of the total."),
    (
        "Average",
        "Average daily usage over the previous 30 days. Idle days count as zero, and days not kept are left out.",
    ),
    ("Highest", "The highest daily usage in the previous 30 days."),
    ("Change", "Change in usage from one week earlier. Today is compared up to the same time of day."),
    ("Used today", "Bytes of this license day after corrections, out of the day's quota. 1 GB is 1,024 MB."),
    ("Unallocated", "The part of the stack's quota that pools can still be given. A pool with the quota MAX uses it."),
    ("Day ends", "The license day ends at midnight in the cluster's time zone. Usage then resets to 0."),
    ("Days over", "Completed days in the license's warning window on which the pool exceeded its quota."),
    ("Warnings", "Days in the license's warning window on which the slave got a warning. Too many cause a violation."),
    ("Slaves", "Slaves that were in the pool at their last report."),
    ("Held", "Seats in use, including borrowed ones, out of the licensed total."),
    ("Available", "Seats that a job without a reservation could get now."),
    ("Held for", "The time since the seat was granted."),
    ("Waiting", "Clients in the queue for a seat."),
    ("Borrowed", "Held seats that are borrowed for offline use. Those of a site-bound license cannot be freed early."),
    ("Reserved", "Free seats that are reserved for a user or a group."),
    ("Peak", "The highest number of seats held at the same time on that day."),
    (
        "True denials",
        "Requests refused for lack of a seat, workers or a license, and clients that left the queue without a seat.",
    ),
    ("Seat-hours", "The time for which seats were held. A user's time is divided equally among their groups."),
    ("Peak day", "The volume of the day with the highest usage in the period."),
    ("Over quota", "Days in the period on which usage exceeded that day's quota, even if the day has not ended."),
    ("Without renewal", "Compares the usage in the period with the limit that remains after the license expires."),
    ("Median day", "Half of the days in the period had at most this volume. Idle days count as zero."),
    ("Covers", "The share of the time for which at most this many seats were held."),
    ("Waiting time", "The total time that checkouts spent in the queue before they got a seat."),
    ("Can lose", "How many more voters can fail before the cluster stops accepting writes."),
    ("Behind by", "The number of records by which this node is behind the most up-to-date node."),
    ("Last verified backup", "The latest backup that was read back without an error. Browser downloads do not count."),
    ("Runs out", "An estimate based on recent usage. For a license, this is the expiry date."),
];

/// Describes what a right allows.
pub(crate) fn right(name: &str) -> &'static str {
    Right::ALL.into_iter().find(|right| right.name() == name).map_or("", |right| match right {
        Right::View => "view licenses, pools, usage and seats",
        Right::ReportUsage => "report usage",
        Right::EditPools => "edit pools and slaves",
        Right::InstallLicenses => "install and remove licenses",
        Right::ReadLicenseText => "download license files",
        Right::ReadJournal => "read the journal",
        Right::ReadMetrics => "read metrics",
        Right::TakeSeats => "take and return seats",
        Right::ManageSeats => "reserve, limit and release seats",
        Right::ManageUsers => "manage users, groups and roles",
        Right::ManageTrust => "manage trusted issuer keys",
        Right::ManageCluster => "manage nodes and settings",
        Right::SaveBackups => "save backups",
    })
}

/// Describes what a role allows.
pub(crate) fn role(role: &Role) -> String {
    match (role.builtin, role.name.as_str()) {
        (true, "admin") => "everything".to_owned(),
        (true, "operator") => "manage licenses, pools and seats, but not users, keys or nodes".to_owned(),
        _ => role.rights.iter().map(|name| right(name)).collect::<Vec<_>>().join("; "),
    }
}

/// Describes a policy as the question that it decides.
pub(crate) const fn policy(policy: Policy) -> &'static str {
    match policy {
        Policy::SignedBasic => "Can the Elasticsearch API install a signed license of type basic?",
        Policy::WorkersBeyondFree => {
            "If a Nuix login requests more workers than are free, is it given the free ones (clamp) or refused?"
        }
    }
}

/// A label, with its definition if it has one.
#[derive(Template)]
#[template(path = "term.html")]
pub(crate) struct Term {
    pub(super) label: String,
    pub(super) definition: Option<&'static str>,
}

impl Term {
    pub(super) fn new(label: &str) -> Term {
        let definition = DEFINITIONS.iter().find(|(known, _)| *known == label).map(|(_, definition)| *definition);
        Term { label: label.to_owned(), definition }
    }
}
