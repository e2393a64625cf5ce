//! Short descriptions of what a license grants.

use quartermaster_client::types::{License, LicenseState, Term};
use quartermaster_core::domain::license::Format;
pub(super) use quartermaster_presentation::license_grants::csv_row;
use quartermaster_presentation::license_grants::{grant, grants};
use quartermaster_signing::format_name;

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

/// Formats a table of licenses.
pub(crate) fn table<'a>(licenses: impl Iterator<Item = &'a License>) -> String {
    let row = |license: &License| {
        let state = match license.state {
            LicenseState::NotYetValid => format!("from {}", times::minutes(license.starts)),
            _ if let Some(id) = &license.superseded_by => {
                let expired = if license.state == LicenseState::Expired { "expired, " } else { "" };
                format!("{expired}superseded by {}", format_cell(id, Kind::Short))
            }
            // `status` warns that no license is installed while there are only built-in ones.
            LicenseState::Valid if license.format == format_name(Format::Builtin) => "built-in".to_owned(),
            _ => license.state.to_string(),
        };
        let id = format_cell(&license.id, Kind::Short);
        let name = format_cell(license.display_name(), Kind::Plain);
        let accepted_by = format_cell(license.acceptance.as_ref().map(|acceptance| &acceptance.user), Kind::Plain);
        vec![id, name, state, format_cell(license.expires, Kind::Time), plain(&grants(license).join(", ")), accepted_by]
    };

    let licenses: Vec<&License> = licenses.collect();
    let mut heads = vec!["ID", "NAME", "STATE", "EXPIRES", "GRANTS", "EXPIRY ACCEPTED BY"];
    if licenses.iter().all(|license| license.acceptance.is_none()) {
        heads.pop();
    }
    let mut rows: Vec<Vec<String>> = licenses.into_iter().map(row).collect();
    rows.iter_mut().for_each(|row| row.truncate(heads.len()));
    grid(&heads, rows, &[])
}

/// Prints what `terms` grant, unless they are only volumes, which the license's fields already show.
pub(crate) fn say_other_terms(terms: &[Term]) {
    let grants: Vec<String> = terms.iter().filter_map(grant).collect();
    if !grants.is_empty() && terms.iter().any(|term| !matches!(term, Term::Volume { .. })) {
        say(&format!("this license grants {}", plain(&grants.join(", "))));
    }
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
