//! Warns when licenses for the same seat type have conflicting terms for a vendor's program.
//!
//! A program cannot choose which license its seat comes from. If one license of a seat type allows borrowing and
//! another does not, for example, borrowing works for some seats only.
//!
//! A vendor's program only accepts licenses that are bound to a site.

use quartermaster_client::types::{License, LicenseState, Term, Timestamp};

use crate::print::{Kind, format_cell, plain};

/// The maximum number of warnings for one added license.
const MAX_WARNINGS: usize = 10;

/// Returns a warning for each installed license that shares a seat type with `added` and differs from it.
pub(crate) fn warnings(added: &License, installed: &[License]) -> Vec<String> {
    let others = installed.iter().filter(|other| coexists(added, other));
    // Either license may lack something that the other has.
    let pairs = others.flat_map(|other| [(other, added), (added, other)]);
    pairs.filter_map(|(lesser, better)| warning(lesser, better)).take(MAX_WARNINGS).collect()
}

/// Returns true if `other` stays installed beside `added`, and both are valid at some point in time.
fn coexists(added: &License, other: &License) -> bool {
    if other.id == added.id || !matches!(other.state, LicenseState::Valid | LicenseState::NotYetValid) {
        return false;
    }

    // A license with a revision number (`Term::Issue`) replaces its earlier revisions. Those have the same key and the
    // same series id, which is in the field `issue`.
    let has_issue_number = added.terms.iter().any(|term| matches!(term, Term::Issue { .. }));
    if has_issue_number && other.key == added.key && other.issue == added.issue {
        return false;
    }

    let both_started = added.starts.max(other.starts);
    [added, other].iter().all(|license| license.expires.is_none_or(|expires| expires > both_started))
}

/// Returns a warning if the licenses share a seat type, and `lesser` lacks something that `better` gives to a program.
fn warning(lesser: &License, better: &License) -> Option<String> {
    let product = seat_types(better).find(|product| seat_types(lesser).any(|other| other == *product))?;
    let better_terms = program_terms(better)?;

    let [name, better_name] = [lesser, better]
        .map(|license| format!("`{}` ({})", license.display_name(), format_cell(&license.id, Kind::Short)));
    let remove = format!("`quartermaster license remove {}`", format_cell(&lesser.id, Kind::Short));
    let Some(lesser_terms) = program_terms(lesser) else {
        return Some(plain(&format!(
            "warning: license {name} is not bound to a site, so programs will reject all seats of {product}, including \
                 those from {better_name}; remove it with {remove}"
        )));
    };

    let missing = features(better).filter(|feature| !features(lesser).any(|other| other == *feature));
    let mut lacks: Vec<String> = missing.map(|feature| format!("the feature {feature}")).collect();
    // A license may cover only the program's releases up to a date. That matters once the date has passed, which is
    // judged by the latest start of the two licenses and the creation of the better one.
    if let Some(until) = lesser_terms.releases_until
        && better_terms.releases_until.is_none_or(|better_until| better_until > until)
        && until < better.starts.max(lesser.starts).max(better.created)
    {
        lacks.push(format!("releases after {}", until.0.date_naive()));
    }
    if lesser_terms.borrow_ms == 0 && better_terms.borrow_ms > 0 {
        lacks.push("borrowing".to_owned());
    }
    if lacks.is_empty() {
        return None;
    }

    Some(plain(&format!(
        "warning: unlike {better_name}, license {name} does not cover {}. This restriction applies to any program \
         that gets a {product} seat from that license. Ask the vendor for matching terms, or run {remove}",
        lacks.join(" or ")
    )))
}

fn seat_types(license: &License) -> impl Iterator<Item = &String> {
    license.terms.iter().filter_map(|term| if let Term::Seats { seats, .. } = term { Some(seats) } else { None })
}

fn features(license: &License) -> impl Iterator<Item = &String> {
    license.terms.iter().flat_map(|term| match term {
        Term::Features { features } | Term::Volume { features, .. } => features.as_slice(),
        _other => &[],
    })
}

/// The terms that a vendor's program checks itself.
struct ProgramTerms {
    /// The last release date that is covered, or `None` for all releases.
    releases_until: Option<Timestamp>,
    /// The longest time for which a seat can be borrowed, or 0 if it cannot.
    borrow_ms: u64,
}

/// Returns a license's terms for a program, or `None` if it is not bound to a site.
fn program_terms(license: &License) -> Option<ProgramTerms> {
    license.terms.iter().find_map(|term| match term {
        Term::Program { releases_until, borrow_ms, .. } => {
            Some(ProgramTerms { releases_until: *releases_until, borrow_ms: *borrow_ms })
        }
        _other => None,
    })
}
