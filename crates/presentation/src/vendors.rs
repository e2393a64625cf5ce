//! Decides which vendors' groups, features, policies and permissions appear in tables and screens.
//! JSON and CSV have all of them.
//!
//! Every cluster has some objects that only matter for one vendor's API, such as Splunk's license groups, or a policy.
//! They would confuse somebody who does not use that vendor, so they are hidden until they are in use.

use quartermaster_core::domain::cluster::policy::Policy;
use quartermaster_core::domain::license::Format;
use quartermaster_signing::format_name;
use quartermaster_signing::native::FEATURES;
use quartermaster_types::api::{Group, License, Term};

/// Returns true if one of the licenses is in use and belongs to a vendor. `dialect` is the name of that vendor's API,
/// which is also that of its license format.
#[must_use]
pub fn is_used(dialect: &str, licenses: &[License]) -> bool {
    licenses.iter().any(|license| !license.unused && dialect_of(license) == dialect)
}

fn dialect_of(license: &License) -> &str {
    if license.format != format_name(Format::Builtin) {
        return &license.format;
    }

    // A built-in license, such as a trial, does not name its vendor. Only Splunk's have a daily volume.
    let has_volume = license.terms.iter().any(|term| matches!(term, Term::Volume { .. }));
    format_name(if has_volume { Format::Splunk } else { Format::Elastic })
}

/// Returns true if a policy differs from its default, or if its vendor is in use.
#[must_use]
pub fn is_policy_used(name: &str, choice: &str, licenses: &[License]) -> bool {
    let Some(policy) = Policy::named(name) else { return true };
    let vendor = match policy {
        Policy::SignedBasic => Format::Elastic,
        Policy::WorkersBeyondFree => Format::Nuix,
    };
    // A policy's first choice is its default.
    choice != policy.choices()[0].name() || is_used(format_name(vendor), licenses)
}

/// Returns true if a license group is active or has a license. Splunk's groups exist in every cluster.
#[must_use]
pub const fn is_group_used(group: &Group) -> bool {
    group.active || !group.stacks.is_empty()
}

/// Returns true for the Splunk features that a volume license gets if its issuer names none.
#[must_use]
pub fn are_default_features(features: &[String]) -> bool {
    features.iter().map(String::as_str).eq(FEATURES)
}

/// Returns true if a license is native and has only the default features, which mean nothing outside Splunk's API.
#[must_use]
pub fn hides_features(format: &str, terms: &[Term]) -> bool {
    let has_defaults = |term: &Term| matches!(term, Term::Volume { features, .. } if are_default_features(features));
    format == format_name(Format::Native) && terms.iter().any(has_defaults)
}
