//! Products that have a single license in force, and the commands that install one.
//!
//! Licenses of Elasticsearch or Redis Enterprise never add up, and [`succession`] computes the one that applies. In all
//! other respects (keys, validity, revocation) they are like any other license.
//!
//! The vendors' APIs *replace* the license in force, so that no earlier one resumes. The need for an acknowledgement is
//! checked atomically with the installation, so the active license cannot change in between. Current use, such as the
//! number of database shards, is summed by the node that accepts the request, because doing that here would require a scan
//! of all slaves.

use serde::{Deserialize, Serialize};

use super::term::LevelLimit;
use super::{BuiltinGrant, Format, License, Term, replacement, succession, takeover};
use crate::codec::sha256::sha256;
use crate::domain::cluster::policy::{self, Choice, Policy};
use crate::domain::event::Event;
use crate::domain::name::Name;
use crate::domain::refusal::Refusal;
use crate::domain::slave::Level;
use crate::domain::state::State;
use crate::domain::stored::words::Word;
use crate::domain::time::{Moment, NEVER};

/// Installs a license whose signature the accepting node has verified, in place of the one in force.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplaceLicense {
    pub license: Box<License>,
    /// True if the caller has acknowledged the loss of features.
    pub acknowledged: bool,
    /// Current use, as read by the accepting node, so it may be as old as the request. Summing it here would make
    /// applying the entry too slow if many slaves report gauges.
    pub in_use: Vec<Level>,
}

/// Installs a built-in license in place of the license in force.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StartGrant {
    pub grant: BuiltinGrant,
    /// The license type. A trial can have one of several types.
    pub kind: Name,
    /// True if the caller has acknowledged the loss of features.
    pub acknowledged: bool,
}

/// The feature level of an Elasticsearch license type. The order is the vendor's, and does not rank the features.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Mode {
    /// No type.
    Missing,
    /// Everything, for a limited time.
    Trial,
    /// The free features.
    Basic,
    Standard,
    Gold,
    /// Everything except the features of [`Mode::Enterprise`].
    Platinum,
    /// Everything.
    Enterprise,
}

/// Returns the mode of a license type, ignoring case.
#[must_use]
pub fn mode_of(kind: &str) -> Option<Mode> {
    Some(match kind.to_ascii_lowercase().as_str() {
        "missing" => Mode::Missing,
        "trial" | "none" | "dev" | "development" => Mode::Trial,
        "basic" => Mode::Basic,
        "standard" => Mode::Standard,
        "silver" | "gold" => Mode::Gold,
        "platinum" | "cloud_internal" | "internal" => Mode::Platinum,
        "enterprise" => Mode::Enterprise,
        _other => return None,
    })
}

/// Name prefix of gauges that report how often a feature is used.
const FEATURE_LEVEL: &str = "feature:";

/// Returns the feature whose use a gauge reports: slaves report `feature:NAME`.
#[must_use]
pub fn feature_of(level: &str) -> Option<&str> {
    level.strip_prefix(FEATURE_LEVEL).filter(|feature| !feature.is_empty())
}

/// Duration of the trial.
const TRIAL_MS: u64 = 30 * 24 * 3_600_000;
/// Number of nodes, or resource units, that a built-in license allows.
const GRANTED: u64 = 1_000;
/// The type that a basic license has, signed or not.
const BASIC: &str = "basic";
/// The types that a trial may be of.
pub const TRIAL_KINDS: [&str; 4] = ["enterprise", "gold", "platinum", "trial"];

/// The products that have a single license in force.
pub const PRODUCTS: [Format; 2] = [Format::Elastic, Format::Redis];

/// Returns the license's product if that has a single license in force, or `None` for licenses that add up.
#[must_use]
pub fn product_of(license: &License) -> Option<Format> {
    match license.format {
        Format::Elastic | Format::Redis => Some(license.format),
        Format::Builtin => {
            let of_grant = |grant: BuiltinGrant| license.id == grant.id();
            (of_grant(BuiltinGrant::ElasticBasic) || of_grant(BuiltinGrant::ElasticTrial)).then_some(Format::Elastic)
        }
        Format::Native | Format::Splunk | Format::Immuta | Format::Nuix => None,
    }
}

/// Returns the format of the vendor whose product a license is for. A native license has none.
#[must_use]
pub fn vendor_of(license: &License) -> Option<Format> {
    match license.format {
        Format::Native => None,
        Format::Builtin => product_of(license).or(Some(Format::Splunk)),
        Format::Splunk | Format::Elastic | Format::Redis | Format::Immuta | Format::Nuix => Some(license.format),
    }
}

/// Returns true for the free license that every cluster starts with, and that applies if no other has begun.
#[must_use]
pub fn is_fallback(license: &License) -> bool {
    license.format == Format::Builtin && license.id == BuiltinGrant::ElasticBasic.id()
}

/// Returns the license in force that has an edition, and a mode that ranks it by its features.
#[must_use]
pub fn edition(state: &State) -> Option<(&License, Mode)> {
    let license = in_force(state, Format::Elastic)?;
    let mode = mode_of(&license.kind)?;
    // A trial has all features. The other modes are in ascending order.
    Some((license, if mode == Mode::Trial { Mode::Enterprise } else { mode }))
}

/// Returns a product's active license, even if it has expired.
#[must_use]
pub fn in_force(state: &State, product: Format) -> Option<&License> {
    if state.rules.keeps_superseded_licenses() {
        succession::in_force_at(state, product, state.now)
    } else {
        takeover::in_force(state, product)
    }
}

/// Returns true for a license of such a product that is not the one in force.
#[must_use]
pub fn is_out_of_force(state: &State, license: &License) -> bool {
    product_of(license).is_some_and(|product| in_force(state, product).is_none_or(|current| current.id != license.id))
}

pub(super) fn of_product(state: &State, product: Format) -> impl Iterator<Item = &License> {
    state.licensing.licenses.values().map(AsRef::as_ref).filter(move |license| product_of(license) == Some(product))
}

/// Returns true for a renewal that has not taken over yet. A license that was valid when it was installed never waits, even
/// if the cluster's time is set back.
#[must_use]
pub fn is_waiting(state: &State, license: &License) -> bool {
    product_of(license).is_some() && license.starts > license.installed.max(state.now)
}

/// Returns true if the trial is still available. It can be started once in a cluster.
#[must_use]
pub fn is_trial_available(state: &State) -> bool {
    !state.licensing.grants_used.contains(&BuiltinGrant::ElasticTrial)
}

/// Installs a license in place of the one in force.
pub(in crate::domain) fn replace(state: &State, request: &ReplaceLicense) -> Result<Vec<Event>, Refusal> {
    if !is_out_of_force(state, &request.license) {
        check_not_repeated(state, &request.license)?;
    }

    let license = super::checked(state, &request.license)?;
    match product_of(&license) {
        Some(Format::Elastic) => check_signed(state, &license, request.acknowledged)?,
        Some(_) | None => {
            check_time(state, &license)?;
            // Installing the same license again changes nothing, whatever is in use.
            let is_installed = state.licensing.licenses.contains_key(&license.id);
            if !is_installed || succession::superseded_by(state, &license, state.now).is_some() {
                check_in_use(&license, &request.in_use)?;
            }
        }
    }
    install_alone(state, license)
}

/// Refuses a license that is installed and has not expired. This precedes the check of its revision, because a higher one
/// may have begun beside it.
pub(super) fn check_not_repeated(state: &State, license: &License) -> Result<(), Refusal> {
    let installed = state.licensing.licenses.get(&license.id).filter(|_| state.rules.keeps_superseded_licenses());
    if installed.is_some_and(|installed| installed.is_trusted(state) && installed.expires > state.now) {
        return Err(Refusal::LicenseExists { license: license.id });
    }
    Ok(())
}

/// Checks that the license is valid now, because it takes effect immediately.
pub(in crate::domain) fn check_time(state: &State, license: &License) -> Result<(), Refusal> {
    if license.starts > state.now {
        return Err(Refusal::NotYetValid { starts: license.starts });
    }
    super::check_not_expired(state, license)
}

/// Installs a checked license that has begun, and removes the product's others that have. Basic stays, because it applies
/// only without them.
fn install_alone(state: &State, license: License) -> Result<Vec<Event>, Refusal> {
    let Some(product) = product_of(&license).filter(|_| state.rules.keeps_superseded_licenses()) else {
        return install(state, license);
    };

    let mut replaced: Vec<&License> = of_product(state, product).collect();
    replaced.retain(|old| {
        let has_begun = old.starts <= state.now && !is_fallback(old);
        has_begun || old.id == license.id || succession::covers(&license, old, state.now)
    });

    // The license itself is among them if it was superseded, or is signed again.
    let mut events = removals(&replaced);
    if state.licensing.licenses.contains_key(&license.id) {
        events.push(Event::LicenseInstalled { license: Box::new(license) });
    } else {
        events.extend(super::add(state, license, replaced.len())?);
    }
    Ok(events)
}

/// Installs a checked license, and removes those that it makes useless.
pub(in crate::domain) fn install(state: &State, mut license: License) -> Result<Vec<Event>, Refusal> {
    if replacement::is_signed_again(state, &license) {
        return replacement::decide(state, &license, &[license.id]);
    }
    if state.licensing.licenses.contains_key(&license.id) {
        return Err(Refusal::LicenseExists { license: license.id });
    }

    let replaced = match product_of(&license) {
        None => Vec::new(),
        Some(product) if !state.rules.keeps_superseded_licenses() => takeover::replaced(state, product, &license),
        Some(product) => {
            license.installed = succession::installation_time(state, product);
            let is_useless = |old: &&License| {
                succession::covers(&license, old, state.now) || succession::revises(&license, old, state.now)
            };
            of_product(state, product).filter(is_useless).collect()
        }
    };

    let mut events = removals(&replaced);
    events.extend(super::add(state, license, replaced.len())?);
    Ok(events)
}

fn removals(licenses: &[&License]) -> Vec<Event> {
    licenses.iter().map(|license| Event::LicenseRemoved { license: license.id }).collect()
}

/// Checks that a signed Elasticsearch license may replace the one in force. The caller must acknowledge a license that
/// disables features, or that was issued before the signed license that it replaces.
fn check_signed(state: &State, license: &License, acknowledged: bool) -> Result<(), Refusal> {
    // The order of refusals is: not yet valid, a signed basic license, expired.
    let validity = check_time(state, license);
    if let Err(Refusal::NotYetValid { .. }) = validity {
        return validity;
    }
    if license.kind.eq_ignore_ascii_case(BASIC) && policy::current_choice(state, Policy::SignedBasic) == Choice::Refuse
    {
        return Err(Refusal::SignedBasicRefused);
    }
    validity?;
    if acknowledged {
        return Ok(());
    }

    let Some(before) = in_force(state, Format::Elastic) else { return Ok(()) };
    let older = before.key.is_some() && before.created > license.created;
    if older || is_downgrade(&before.kind, &license.kind) {
        return Err(Refusal::NeedsAcknowledgement { from: before.kind.clone(), to: license.kind.clone(), older });
    }
    Ok(())
}

/// Returns true if replacing a license of type `from` with one of type `to` disables features.
fn is_downgrade(from: &str, to: &str) -> bool {
    let to = mode_of(to);
    matches!(to, Some(Mode::Gold | Mode::Standard | Mode::Basic)) && mode_of(from) != to
}

/// Checks that the license allows everything that is in use. Limits are checked before features, as in the product's
/// documentation.
fn check_in_use(license: &License, in_use: &[Level]) -> Result<(), Refusal> {
    for term in license.levels() {
        let used = in_use.iter().find(|level| level.name == term.level).map_or(0, |level| level.value);
        if let Some(limit) = term.limit.filter(|limit| used > *limit) {
            return Err(Refusal::LimitBelowUse { level: term.level.clone(), used, limit });
        }
    }

    let features = in_use.iter().filter(|level| level.value > 0).filter_map(|level| feature_of(&level.name));
    match features.into_iter().find(|feature| !license.features().any(|allowed| **allowed == **feature)) {
        Some(feature) => Err(Refusal::FeatureInUse { feature: feature.into() }),
        None => Ok(()),
    }
}

/// Installs a built-in license, which takes effect at once. A paid license resumes after a trial, but not after basic.
pub(in crate::domain) fn start(state: &State, request: &StartGrant) -> Result<Vec<Event>, Refusal> {
    let before = in_force(state, Format::Elastic);
    let needs_acknowledgement = |to: &Name| {
        let from = before.map_or_default(|before| before.kind.clone());
        Refusal::NeedsAcknowledgement { from, to: to.clone(), older: false }
    };

    match request.grant {
        BuiltinGrant::ElasticBasic => {
            if before.is_some_and(|before| before.id == BuiltinGrant::ElasticBasic.id()) {
                return Err(Refusal::LicenseExists { license: BuiltinGrant::ElasticBasic.id() });
            }
            if before.is_some_and(|before| is_downgrade(&before.kind, BASIC)) && !request.acknowledged {
                return Err(needs_acknowledgement(&BASIC.into()));
            }
            install_alone(state, granted(state, request.grant, BASIC))
        }
        BuiltinGrant::ElasticTrial => {
            let kind = TRIAL_KINDS.into_iter().find(|kind| request.kind.eq_ignore_ascii_case(kind));
            let Some(kind) = kind else {
                return Err(Refusal::BadName { what: Word::TRIAL_TYPE, name: request.kind.clone() });
            };
            if !request.acknowledged {
                return Err(needs_acknowledgement(&kind.into()));
            }
            if !is_trial_available(state) {
                return Err(Refusal::TrialUsed);
            }
            install(state, granted(state, request.grant, kind))
        }
        BuiltinGrant::SplunkFree | BuiltinGrant::SplunkForwarder | BuiltinGrant::SplunkTrial => {
            super::grant(state, request.grant)
        }
    }
}

/// Returns the event that follows when a product's license in force is removed without a replacement: Elasticsearch
/// falls back to its free license.
pub(in crate::domain) fn fall_back(state: &State, removed: &License) -> Option<Event> {
    let basic = BuiltinGrant::ElasticBasic;
    let is_needed = if state.rules.keeps_superseded_licenses() {
        !is_out_of_force(state, removed) && !state.licensing.licenses.contains_key(&basic.id())
    } else {
        removed.id != basic.id() && !is_waiting(state, removed)
    };
    let falls_back = product_of(removed) == Some(Format::Elastic) && is_needed;
    falls_back.then(|| Event::LicenseInstalled { license: Box::new(granted(state, basic, BASIC)) })
}

/// Returns a built-in Elasticsearch license with its default type.
pub(in crate::domain) fn unmetered(grant: BuiltinGrant, now: Moment) -> License {
    let trial = grant == BuiltinGrant::ElasticTrial;
    License {
        id: grant.id(),
        format: Format::Builtin,
        key: None,
        text: "".into(),
        label: if trial { "Elasticsearch trial".into() } else { "Elasticsearch basic".into() },
        owner: "".into(),
        kind: if trial { "trial".into() } else { BASIC.into() },
        issue: "".into(),
        created: now,
        starts: now,
        expires: if trial { now.plus_ms(TRIAL_MS) } else { NEVER },
        // The basic license has the same limits as the trial.
        terms: limits("trial"),
        installed: now,
        expired: false,
    }
}

/// Returns the limits of a built-in license of this type. They match those of the original product.
fn limits(kind: &str) -> Vec<Term> {
    let level = if mode_of(kind) == Some(Mode::Enterprise) { "resource_units" } else { "nodes" };
    vec![Term::Level(LevelLimit { level: level.into(), limit: Some(GRANTED) })]
}

/// Returns a built-in license with an issue id of its own. The id is derived from the journal's position, so that
/// every node gets the same one.
fn granted(state: &State, grant: BuiltinGrant, kind: &str) -> License {
    let seed = sha256(&[state.cluster_id.as_bytes(), &grant.id(), &state.heads.seq.to_be_bytes()]);
    let digits = hex::encode(&seed[..16]);
    let uid = [&digits[..8], &digits[8..12], &digits[12..16], &digits[16..20], &digits[20..32]].join("-");
    License {
        kind: kind.into(),
        issue: uid.into(),
        owner: state.cluster_name.clone(),
        terms: limits(kind),
        ..grant.license(state.now)
    }
}
