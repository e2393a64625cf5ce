//! The one definition of each number, right and policy. Pages show those of numbers on hover, and again at their end.

use askama::Template;
use quartermaster_core::domain::account::user::Right;
use quartermaster_core::domain::cluster::policy::Policy;
use quartermaster_types::api::Role;

const DEFINITIONS: [(&str, &str); 19] = [
    ("Used", "Bytes on that day, and their share of all."),
    ("Average", "Bytes a day, over the 30 days before. Days on which the name was not kept are left out."),
    ("Highest", "The most bytes on one of the 30 days before."),
    ("Change", "Against the whole of the same weekday a week before."),
    ("Used today", "Bytes that slaves reported for this license day, against the day's quota. 1 GB is 1,024 MB."),
    ("Day ends", "The license day ends at midnight in the cluster's time zone. Used bytes then begin at 0."),
    ("Days over", "Closed days within the license's window on which the pool used more than its quota."),
    ("Warnings", "Closed days within the license's window that count against the slave. Too many are a violation."),
    ("Slaves", "Slaves that were in the pool at their last report."),
    ("Held", "Seats that sessions hold, borrowed ones too, against those that valid licenses give."),
    ("Waiting", "Clients in the queue for a seat."),
    ("Borrowed", "Held seats that were taken along for offline use. Their proofs stay valid until they expire."),
    ("Reserved", "Free seats that are kept for a user or a group."),
    ("Peak", "The most seats held at one time on that day."),
    (
        "True denials",
        "Requests refused for want of a seat, workers or a license, and clients that left the queue without one.",
    ),
    ("Can lose", "How many more voters may fail before the cluster stops taking writes."),
    ("Behind by", "Records that the newest node has applied, and this one has not."),
    ("Last verified backup", "The newest backup that was read back without an error. Downloads in a browser are not."),
    ("Runs out", "An estimate from recent use, but for a license: its expiry."),
];

/// What a right allows.
pub(crate) fn right(name: &str) -> &'static str {
    Right::ALL.into_iter().find(|right| right.name() == name).map_or("", |right| match right {
        Right::View => "see licenses, pools, usage and seats",
        Right::ReportUsage => "report usage",
        Right::EditPools => "edit pools and slaves",
        Right::InstallLicenses => "install and remove licenses",
        Right::ReadLicenseText => "download license files",
        Right::ReadJournal => "read the journal",
        Right::ReadMetrics => "read metrics",
        Right::TakeSeats => "take and return seats",
        Right::ManageSeats => "reserve, limit and release seats",
        Right::ManageUsers => "manage users, groups and roles",
        Right::ManageTrust => "decide whose licenses are valid",
        Right::ManageCluster => "manage nodes and settings",
    })
}

/// What a role allows.
pub(crate) fn role(role: &Role) -> String {
    match (role.builtin, role.name.as_str()) {
        (true, "admin") => "everything".to_owned(),
        (true, "operator") => "licenses, pools and seats; not users, keys or nodes".to_owned(),
        _ => role.rights.iter().map(|name| right(name)).collect::<Vec<_>>().join("; "),
    }
}

/// The question that a policy answers.
pub(crate) const fn policy(policy: Policy) -> &'static str {
    match policy {
        Policy::SignedBasic => "May Elasticsearch's API install a signed license of type basic?",
        Policy::WorkersBeyondFree => "Does a Nuix login that wants more workers than are free get the rest (clamp)?",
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
