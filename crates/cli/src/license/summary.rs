//! Short descriptions of what a license grants.

use quartermaster_client::types::{License, LicenseState, Term};
use quartermaster_core::domain::license::Format;
use quartermaster_core::signing::format_name;
use quartermaster_types::duration;
use quartermaster_types::quantity::{counted, exact, of_level};

use crate::print::{Kind, format_cell, grid, plain, say};
use crate::times;

/// Describes what a license grants, and when it starts if it is not yet valid.
pub(crate) fn summary(license: &License) -> String {
    let mut parts = grants(license);
    if license.state == LicenseState::NotYetValid {
        parts.push(format!("valid only from {}", times::minutes(license.starts)));
    }
    plain(&parts.join(", "))
}

fn grants(license: &License) -> Vec<String> {
    let parts: Vec<String> = license.terms.iter().filter_map(grant).collect();
    if parts.is_empty() {
        vec![format!("a license in {} format, of type {}", license.format, license.kind)]
    } else {
        parts
    }
}

/// Formats a table of licenses.
pub(crate) fn table<'a>(licenses: impl Iterator<Item = &'a License>) -> String {
    let row = |license: &License| {
        let state = match license.state {
            LicenseState::NotYetValid => format!("from {}", times::minutes(license.starts)),
            // `status` warns that no license is installed while there are only built-in ones.
            LicenseState::Valid if license.format == format_name(Format::Builtin) => "built-in".to_owned(),
            _ => license.state.to_string(),
        };
        let id = format_cell(&license.id, Kind::Short);
        let name = format_cell(license.display_name(), Kind::Plain);
        vec![id, name, state, format_cell(license.expires, Kind::Time), plain(&grants(license).join(", "))]
    };
    grid(&["ID", "NAME", "STATE", "EXPIRES", "GRANTS"], licenses.map(row).collect(), &[])
}

/// Prints what `terms` grant, unless they are only volumes, which the license's fields already show.
pub(crate) fn say_other_terms(terms: &[Term]) {
    let grants: Vec<String> = terms.iter().filter_map(grant).collect();
    if !grants.is_empty() && terms.iter().any(|term| !matches!(term, Term::Volume { .. })) {
        say(&format!("this license grants {}", plain(&grants.join(", "))));
    }
}

fn grant(term: &Term) -> Option<String> {
    Some(match term {
        Term::Volume { quota_bytes, stack, .. } => format!("{} a day to stack {stack}", exact(*quota_bytes)),
        Term::Seats { count, seats, .. } => format!("{} of {seats}", counted(*count, "seat")),
        Term::Accounts { accounts, .. } => counted(*accounts, "account"),
        Term::Level { level, limit: Some(limit) } => of_level(*limit, level),
        Term::Features { features } if !features.is_empty() => {
            format!("features {}", format_cell(features, Kind::Plain))
        }
        Term::Issue { number, .. } => format!("revision {number}"),
        Term::Program { sites, releases_until, grace_ms, borrow_ms } => {
            let sites: Vec<String> = sites.iter().map(|site| format_cell(site, Kind::Short)).collect();
            let mut parts = vec![format!("at site {}", sites.join(" or "))];
            if let Some(until) = releases_until {
                parts.push(format!("releases until {}", until.0.date_naive()));
            }
            if *grace_ms > 0 {
                parts.push(format!("grace {}", duration::format(*grace_ms)));
            }
            if *borrow_ms > 0 {
                parts.push(format!("borrowing for up to {}", duration::format(*borrow_ms)));
            }
            parts.join(", ")
        }
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_license_that_is_not_valid_yet_says_when_it_starts() {
        let terms =
            vec![Term::Level { level: "shards".into(), limit: Some(4) }, Term::Features { features: vec!["x".into()] }];
        let starts = "2027-01-01T00:00:00Z".parse().unwrap();
        let license = License { state: LicenseState::NotYetValid, starts, terms, ..License::default() };
        assert_eq!(summary(&license), "4 shards, features x, valid only from 2027-01-01T00:00:00.000Z");
    }
}
