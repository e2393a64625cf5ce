//! The one definition of each number, by its label. Pages show it on hover, and again at their end.

use askama::Template;

const DEFINITIONS: [(&str, &str); 15] = [
    ("Used today", "Bytes that slaves reported for this license day, against the day's quota. 1 GB is 1,024 MB."),
    ("Day ends", "The license day ends at midnight in the cluster's time zone. Used bytes then begin at 0."),
    ("Days over", "Closed days within the license's window on which the pool used more than its quota."),
    ("Warnings", "Closed days within the license's window that count against the slave. Too many are a violation."),
    ("Slaves", "Slaves that were in the pool at their last report."),
    ("Held", "Seats that sessions hold, borrowed ones too, against those that valid licenses give."),
    ("Waiting", "Clients in the queue for a seat."),
    ("Borrowed", "Held seats that were taken along for offline use. Their proofs stay good until they end."),
    ("Reserved", "Free seats that are kept for a user or a group."),
    ("Peak", "The most seats held at one time on that day."),
    (
        "True denials",
        "Requests refused for want of a seat, workers or a license, and clients that left the queue without one.",
    ),
    ("Can lose", "How many more voters may fail before the cluster stops taking writes."),
    ("Behind by", "Records that the newest node has applied, and this one has not."),
    ("Last good backup", "The newest backup that was read back without an error. Downloads in a browser are not."),
    ("Runs out", "An estimate from recent use, but for a license: its end."),
];

/// A label, with its definition if it has one.
#[derive(Template)]
#[template(path = "console/term.html")]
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
