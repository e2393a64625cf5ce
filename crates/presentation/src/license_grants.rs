//! Describes what a license grants, in words and as columns of a CSV file.

use quartermaster_types::api::{License, Term};
use quartermaster_types::duration;
use quartermaster_types::quantity::{counted, exact, of_accounts, of_level};
use quartermaster_types::text::controls_terminal;
use serde_json::{Value, json};

/// The number of digits to which a site's id is shortened.
const SITE_DIGITS: usize = 12;

/// Returns a phrase for each thing that a license grants.
pub fn grants(license: &License) -> Vec<String> {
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

/// Returns a license with the computed columns of the CSV list. `quota_bytes` and `seats` are sums over its terms.
pub fn csv_row(license: &License) -> Value {
    let mut quota_bytes = 0_u64;
    let mut seats = 0_u64;
    for term in &license.terms {
        match term {
            Term::Volume { quota_bytes: bytes, .. } => quota_bytes = quota_bytes.saturating_add(*bytes),
            Term::Seats { count, .. } => seats = seats.saturating_add(*count),
            _ => {}
        }
    }

    let (amount, unit) = main_amount(license).unzip();
    let mut row = json!(license);
    row["quota_bytes"] = quota_bytes.into();
    row["seats"] = seats.into();
    row["amount"] = json!(amount);
    row["unit"] = json!(unit);
    row["accepted_by"] = json!(license.acceptance.as_ref().map(|acceptance| &acceptance.user));
    row["name"] = license.display_name().into();
    row["grants"] = grants(license).join(", ").into();
    row
}

/// Describes a term, unless it grants nothing.
pub fn grant(term: &Term) -> Option<String> {
    Some(match term {
        Term::Volume { quota_bytes, stack, .. } => format!("{} a day to stack {stack}", exact(*quota_bytes)),
        Term::Seats { count, seats, .. } => format!("{} of {seats}", counted(*count, "seat")),
        Term::Accounts { accounts, .. } => of_accounts(*accounts),
        Term::Level { level, limit: Some(limit) } => of_level(*limit, level),
        Term::Features { features } if !features.is_empty() => {
            let names: Vec<String> = features.iter().map(|name| name.replace(',', "\\,")).collect();
            format!("features {}", names.join(",").replace(controls_terminal, "\u{fffd}"))
        }
        Term::Issue { number, .. } => format!("revision {number}"),
        Term::Program { sites, releases_until, grace_ms, borrow_ms } => {
            let sites: Vec<String> = sites.iter().map(|site| site.chars().take(SITE_DIGITS).collect()).collect();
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
}
