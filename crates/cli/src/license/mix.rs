//! Warns when licenses for the same seat type have conflicting terms for a vendor's program.

use quartermaster_client::types::{License, LicenseState, Term, Timestamp};

use crate::print::{Kind, format_cell, plain};

/// The maximum number of warnings for one added license.
const MAX_WARNINGS: usize = 10;

/// Returns a warning for each installed license that shares a seat type with `added` and differs from it.
pub(crate) fn warnings(added: &License, installed: &[License]) -> Vec<String> {
    let is_beside = |other: &&License| {
        let starts = added.starts.max(other.starts);
        let replaces = added.terms.iter().any(|term| matches!(term, Term::Issue { .. }));
        matches!(other.state, LicenseState::Valid | LicenseState::NotYetValid)
            && other.id != added.id
            && !(replaces && (&other.key, &other.issue) == (&added.key, &added.issue))
            && [added, *other].iter().all(|license| license.expires.is_none_or(|expires| expires > starts))
    };
    let pairs = installed.iter().filter(is_beside).flat_map(|other| [(other, added), (added, other)]);
    pairs.filter_map(|(lesser, better)| warning(lesser, better)).take(MAX_WARNINGS).collect()
}

fn warning(lesser: &License, better: &License) -> Option<String> {
    let product = seat_types(better).find(|product| seat_types(lesser).any(|other| other == *product))?;
    let (better_releases, better_borrow_ms) = program(better)?;
    let [name, better_name] =
        [lesser, better].map(|it| format!("`{}` ({})", it.label, format_cell(&it.id, Kind::Short)));
    let remove = format!("`quartermaster license remove {}`", format_cell(&lesser.id, Kind::Short));
    let Some((releases, borrow_ms)) = program(lesser) else {
        return Some(plain(&format!(
            "warning: license {name} is not bound to a site, so programs will reject all seats of {product}, including \
                 those from {better_name}; remove it with {remove}"
        )));
    };
    let missing = features(better).filter(|feature| !features(lesser).any(|other| other == *feature));
    let mut lacks: Vec<String> = missing.map(|feature| format!("the feature {feature}")).collect();
    let releases = releases.filter(|until| better_releases.is_none_or(|better| better > *until));
    // A cutoff date in the future does not exclude any release yet.
    let releases = releases.filter(|until| *until < better.starts.max(lesser.starts).max(better.created));
    lacks.extend(releases.map(|until| format!("releases after {}", until.0.date_naive())));
    lacks.extend((borrow_ms == 0 && better_borrow_ms > 0).then(|| "borrowing".to_owned()));
    (!lacks.is_empty()).then(|| {
        plain(&format!(
            "warning: unlike {better_name}, license {name} does not cover {}. This restriction applies to any program \
             that gets a {product} seat from that license. Ask the vendor for matching terms, or run {remove}",
            lacks.join(" or ")
        ))
    })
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

/// Returns `releases_until` and the longest borrow of a license that is bound to a site.
fn program(license: &License) -> Option<(Option<Timestamp>, u64)> {
    license.terms.iter().find_map(|term| match term {
        Term::Program { releases_until, borrow_ms, .. } => Some((*releases_until, *borrow_ms)),
        _other => None,
    })
}
