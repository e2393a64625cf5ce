//! Short descriptions of what a license grants.

use quartermaster_client::types::{License, LicenseState, Term};
use quartermaster_core::domain::license::Format;
use quartermaster_core::signing::format_name;
use quartermaster_types::duration;
use quartermaster_types::quantity::{counted, exact, of_accounts, of_level};
use serde_json::{Value, json};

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
    let mut parts: Vec<String> = license.terms.iter().filter_map(grant).collect();
    if let Some((None, unit)) = main_amount(license) {
        parts.insert(0, format!("unlimited {unit}"));
    }

    if parts.is_empty() {
        vec![format!("a license in {} format, of type {}", license.format, license.kind)]
    } else {
        parts
    }
}

/// Returns the first amount that a license states, and its unit. The amount is `None` if it is unlimited.
fn main_amount(license: &License) -> Option<(Option<u64>, &str)> {
    let amounts = license.terms.iter().filter_map(|term| match term {
        Term::Volume { quota_bytes, .. } => Some((Some(*quota_bytes), "bytes")),
        Term::Seats { count, .. } => Some((Some(*count), "seats")),
        Term::Accounts { accounts, .. } => Some((Some(*accounts), "accounts")),
        Term::Level { level, limit } => Some((*limit, level.as_str())),
        _ => None,
    });
    amounts.min_by_key(|(amount, _)| amount.is_none())
}

/// Returns a license with the computed columns of the CSV list.
pub(super) fn csv_row(license: &License) -> Value {
    let (amount, unit) = main_amount(license).unzip();
    let mut row = json!(license);
    row["amount"] = json!(amount);
    row["unit"] = json!(unit);
    row["grants"] = grants(license).join(", ").into();
    row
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
        Term::Accounts { accounts, .. } => of_accounts(*accounts),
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
    fn a_level_is_unlimited_only_if_the_license_limits_no_other() {
        for (limit, text) in [(Some(4), "4 ram_shards"), (None, "unlimited shards")] {
            let terms = vec![
                Term::Level { level: "shards".into(), limit: None },
                Term::Level { level: "ram_shards".into(), limit },
            ];
            let row = csv_row(&License { terms, ..License::default() });
            assert_eq!((row["amount"].as_u64(), row["grants"].as_str()), (limit, Some(text)));
        }
    }

    #[test]
    fn a_license_that_is_not_valid_yet_says_when_it_starts() {
        let terms =
            vec![Term::Level { level: "shards".into(), limit: Some(4) }, Term::Features { features: vec!["x".into()] }];
        let starts = "2027-01-01T00:00:00Z".parse().unwrap();
        let license = License { state: LicenseState::NotYetValid, starts, terms, ..License::default() };
        assert_eq!(summary(&license), "4 shards, features x, valid only from 2027-01-01T00:00:00.000Z");
    }
}
