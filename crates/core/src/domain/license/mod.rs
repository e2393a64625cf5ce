//! Licenses: their terms, validity, installation and removal.
//!
//! The node that accepts a license parses it and verifies its signature (crate `signing`). This module only deals with
//! licenses that have already been parsed and verified.
//!
//! A *term* is one thing that a license grants or restricts, such as a daily volume (a [`Meter`]), seats, or a limit on
//! a level. An issuer can publish numbered *revisions* of a license, which form a *series*. A license for a vendor's
//! own program names the sites at which it is valid. A *site* identifies a cluster's CA by the hash of its public key.
//! Some products have one license at a time, the license *in force*.
//!
//! A *license group*, such as Enterprise or Trial, is a set of stacks. Only the stacks and pools of the one *active*
//! group are used. A warning counts for a number of days, the stack's *window*. A slave or a pool with too many of
//! them, by default 5 in 30 days, is in *violation*.

pub mod acceptance;
pub mod allowance;
pub(super) mod builtin;
pub mod entitlement;
pub mod grants;
pub mod in_force;
pub mod issuer_key;
pub(super) mod legacy;
pub mod outlook;
pub mod predecessor;
pub mod program;
pub(super) mod replacement;
pub mod revocation;
pub mod stack;
pub mod state;
pub mod succession;
mod takeover;
pub mod term;
pub mod validity;
pub mod warning;

use std::sync::Arc;

use super::pool::Members;
use super::usage::placement::pool_for_all;
use in_force::StartGrant;
use program::ProgramTerms;
use serde::{Deserialize, Serialize};
use stack::TRIAL_GROUP;
use term::{IssueOrder, LevelLimit};

use super::account::license::{self as account_license, AccountGrant};
use super::event::Event;
use super::job::limits::SeatLimits;
use super::limits::Limits;
use super::name::{MAX_NAME_CHARS, Name, Set, check_range, check_text};
use super::refusal::Refusal;
use super::state::State;
use super::time::{Moment, NEVER};
use super::{job, pool, seat};
use crate::codec::sha256::Hash;
use crate::domain::stored::words::Word;

/// A license's content hash: the SHA-256 of its signed bytes, or of its name if it is built in.
pub type LicenseId = Hash;

/// The document format of a license. New variants go at the end.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Format {
    /// Our own Ed25519-signed format.
    Native,
    /// Splunk's XML.
    Splunk,
    /// Elasticsearch's JSON.
    Elastic,
    /// Redis Enterprise's text block.
    Redis,
    /// Immuta's key.
    Immuta,
    /// Nuix's file.
    Nuix,
    /// No document: a built-in license.
    Builtin,
}

/// Returns a format's name.
#[must_use]
pub const fn format_name(format: Format) -> &'static str {
    match format {
        Format::Native => "native",
        Format::Splunk => "splunk",
        Format::Elastic => "elastic",
        Format::Redis => "redis",
        Format::Immuta => "immuta",
        Format::Nuix => "nuix",
        Format::Builtin => "builtin",
    }
}

/// A built-in license, which needs no issuer. New variants go at the end.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum BuiltinGrant {
    /// Splunk Free: 500 MB a day, 3 warnings in 30 days.
    SplunkFree,
    /// Splunk Forwarder: 1 MB a day.
    SplunkForwarder,
    /// Splunk download trial: 500 MB a day for 60 days, once in a cluster's life.
    SplunkTrial,
    /// Elasticsearch's self-generated basic license: 1,000 nodes, with no expiry.
    ElasticBasic,
    /// Elasticsearch's trial: 30 days, once in a cluster's life.
    ElasticTrial,
}

/// An installed license.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct License {
    /// The license's content hash.
    pub id: LicenseId,
    /// The document format.
    pub format: Format,
    /// The trusted key whose signature was verified; `None` for built-in grants only.
    pub key: Option<Name>,
    /// The document exactly as it was submitted. It is sensitive, so reading it requires a separate right.
    pub text: Arc<str>,
    /// The name that the issuer chose.
    pub label: Name,
    /// The licensee; may be empty.
    pub owner: Name,
    /// The kind of license, as the format names it, such as `enterprise`.
    pub kind: Name,
    /// The issuer's own id (`guid`, `uid`, `uuid`); may be empty.
    pub issue: Name,
    /// The issue time.
    pub created: Moment,
    /// The start of the validity period.
    pub starts: Moment,
    /// The signed expiry, or [`super::time::NEVER`] for a perpetual license. The license is valid until
    /// [`License::ends`].
    pub expires: Moment,
    /// The entitlements that the license grants.
    pub terms: Vec<Term>,
    /// The installation time. Set by `decide`.
    pub installed: Moment,
    /// True if the expiry has been recorded in the journal. A license counts as expired as soon as its end has passed,
    /// even if this is still false.
    pub expired: bool,
}

/// An entitlement or restriction in a license. New variants go at the end.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Term {
    /// Metered volume.
    Meter(Meter),
    /// Floating seats.
    Seats(SeatGrant),
    /// People who may have an account.
    Accounts(AccountGrant),
    /// Limits of a seat type besides seats and workers.
    SeatLimits(SeatLimits),
    /// A limit for something that slaves report as a gauge.
    Level(LevelLimit),
    /// Features that belong to no stack.
    Features(#[serde(deserialize_with = "crate::codec::collections::set")] Set<Name>),
    /// The name of the only cluster on which the license may be installed.
    Cluster(Name),
    /// The license's revision number within its series.
    Issue(IssueOrder),
    /// Restrictions on the vendor's program. Since rules version 7.
    Program(ProgramTerms),
}

/// Metered volume a day, added to a stack.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Meter {
    /// The group that the stack is in: one of [`stack::GROUPS`].
    pub group: Name,
    /// The stack that it adds to, in lower case.
    pub stack: Name,
    /// Bytes a day.
    pub quota_bytes: u64,
    /// Number of warnings within the window that constitute a violation.
    pub max_violations: u32,
    /// The window in days.
    pub window_days: u32,
    /// The enabled features.
    #[serde(deserialize_with = "crate::codec::collections::set")]
    pub features: Set<Name>,
    /// The allowed sourcetypes. An empty set allows all.
    #[serde(deserialize_with = "crate::codec::collections::set")]
    pub sourcetypes: Set<Name>,
}

/// Floating seats, added to a seat type.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SeatGrant {
    /// The name of the seat type.
    pub seat_type: Name,
    /// A description of the seat type.
    pub description: Name,
    /// Number of seats.
    pub count: u64,
    /// Number of workers that the seats share.
    pub workers: u64,
    /// True if a checkout may request a number of workers. If not, each gets an even share.
    pub can_choose_workers: bool,
    /// True if its use is audited.
    pub audited: bool,
    /// The audit threshold, if use is audited.
    pub audit_threshold_bytes: u64,
}

/// Whether a license counts, and if not, why.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum LicenseStatus {
    /// The license is valid.
    Valid,
    /// The license has expired.
    Expired,
    /// The license is not valid yet.
    NotYetValid,
    /// The signing key is no longer trusted.
    Untrusted,
    /// Another license of its product is in force instead. Since rules version 18.
    Superseded,
}

/// Maximum number of installed licenses. Recomputing a stack visits all of them.
pub const MAX_LICENSES: usize = 1_000;
/// Maximum length of a document, in bytes.
pub const MAX_LICENSE_BYTES: usize = 256 << 10;
/// Maximum number of terms in a license.
pub(super) const MAX_TERMS: usize = 64;
/// Maximum number of features, and of sourcetypes, in a term.
pub(super) const MAX_NAMES_PER_TERM: usize = 1_000;
/// Maximum length of the warning window, in days: a leap year.
pub const MAX_WINDOW_DAYS: u32 = 366;
/// The feature that marks a license as a reset license, which clears warnings.
pub const RESET_FEATURE: &str = "ResetWarnings";

impl License {
    /// Returns the metered volumes that the license grants.
    pub fn meters(&self) -> impl Iterator<Item = &Meter> {
        self.terms.iter().filter_map(|term| if let Term::Meter(meter) = term { Some(meter) } else { None })
    }

    /// Returns the seats that the license grants.
    pub fn seat_grants(&self) -> impl Iterator<Item = &SeatGrant> {
        self.terms.iter().filter_map(|term| if let Term::Seats(grant) = term { Some(grant) } else { None })
    }

    /// Returns the license's first term for accounts, if any.
    #[must_use]
    pub fn account_grant(&self) -> Option<&AccountGrant> {
        self.terms.iter().find_map(|term| if let Term::Accounts(grant) = term { Some(grant) } else { None })
    }

    /// Returns the license's limits on seat types.
    pub fn seat_limits(&self) -> impl Iterator<Item = &SeatLimits> {
        self.terms.iter().filter_map(|term| if let Term::SeatLimits(limits) = term { Some(limits) } else { None })
    }

    /// Returns the license's limits on gauges.
    pub fn levels(&self) -> impl Iterator<Item = &LevelLimit> {
        self.terms.iter().filter_map(|term| if let Term::Level(level) = term { Some(level) } else { None })
    }

    /// Features that belong to no stack.
    pub fn features(&self) -> impl Iterator<Item = &Name> {
        let lists = self
            .terms
            .iter()
            .filter_map(|term| if let Term::Features(features) = term { Some(features) } else { None });
        lists.flatten()
    }

    /// Returns true if the license's key is trusted, or it needs no key.
    #[must_use]
    pub fn is_trusted(&self, state: &State) -> bool {
        match &self.key {
            None => self.format == Format::Builtin,
            Some(key) => state.licensing.keys.get(key).is_some_and(|key| key.distrusted.is_none()),
        }
    }

    /// Returns the license's status at this time.
    #[must_use]
    pub fn status(&self, state: &State, at: Moment) -> LicenseStatus {
        let status = self.own_status(state, at);
        let is_superseded = status != LicenseStatus::Expired && succession::superseded_by(state, self, at).is_some();
        if is_superseded { LicenseStatus::Superseded } else { status }
    }

    /// Returns the status that the license would have without any others.
    fn own_status(&self, state: &State, at: Moment) -> LicenseStatus {
        if self.ends(state) <= at && self.expires != NEVER {
            LicenseStatus::Expired
        } else if !self.is_trusted(state) {
            LicenseStatus::Untrusted
        } else if self.starts > at {
            LicenseStatus::NotYetValid
        } else {
            LicenseStatus::Valid
        }
    }
}

/// Installs a license whose signature the accepting node has verified, if its key is still trusted. This command does not
/// require acknowledging lost features.
pub(super) fn install(state: &State, license: &License) -> Result<Vec<Event>, Refusal> {
    if in_force::product_of(license).is_some() {
        in_force::check_not_repeated(state, license)?;
    }

    let license = checked(state, license)?;
    if in_force::product_of(&license).is_some() {
        if !state.rules.renews_in_advance() {
            in_force::check_time(state, &license)?;
        }
        check_not_expired(state, &license)?;
        return in_force::install(state, license);
    }

    if replacement::is_signed_again(state, &license) {
        return replacement::decide(state, &license, &[license.id]);
    }

    // A numbered revision immediately and permanently replaces earlier ones, so it must be valid now.
    if state.rules.has_extended_licenses() && license.is_numbered() {
        in_force::check_time(state, &license)?;
    }
    check_not_expired(state, &license)?;

    // The pools of the old license stay, because the new license is a revision of it.
    let superseded = revocation::superseded(state, &license).into_iter();
    let events: Vec<Event> = superseded.map(|old| Event::LicenseRemoved { license: old.id }).collect();
    let added = add(state, license, events.len())?;
    Ok(events.into_iter().chain(added).collect())
}

/// Refuses an expired license.
pub(super) fn check_not_expired(state: &State, license: &License) -> Result<(), Refusal> {
    if license.expires <= state.now { Err(Refusal::LicenseExpired { expired: license.expires }) } else { Ok(()) }
}

/// Checks a license, and returns it as it will be stored. Its key must be trusted, it must not be revoked, and its
/// terms must be valid.
pub(super) fn checked(state: &State, license: &License) -> Result<License, Refusal> {
    // Built-in licenses are granted, never signed, so no key can vouch for one.
    let key = if license.format == Format::Builtin { Name::default() } else { license.key.clone().unwrap_or_default() };
    let Some(trusted) = state.licensing.keys.get(&key) else { return Err(Refusal::NoSuchKey { key }) };
    if let Some(since) = trusted.distrusted {
        return Err(Refusal::KeyDistrusted { key, since });
    }
    revocation::check(state, license)?;

    check_range(Word::LICENSE_BYTES, license.text.len() as u64, 1, MAX_LICENSE_BYTES as u64)?;
    check_range(Word::TERMS, license.terms.len() as u64, 0, Limits::of(state.rules).terms_per_license as u64)?;
    for (what, text) in [
        (Word::LABEL, &license.label),
        (Word::OWNER, &license.owner),
        (Word::KIND, &license.kind),
        (Word::ISSUE, &license.issue),
    ] {
        check_text(what, text, 2 * MAX_NAME_CHARS)?;
    }

    let submitted = license;
    let mut license = License { installed: state.now, expired: false, ..license.clone() };
    for term in &mut license.terms {
        term::check(state, submitted, term)?;
    }
    Ok(license)
}

/// Returns a group's built-in license, if it has one that can be installed repeatedly. That excludes the trial.
pub(super) fn free_grant(group: &str) -> Option<BuiltinGrant> {
    [BuiltinGrant::SplunkFree, BuiltinGrant::SplunkForwarder]
        .into_iter()
        .find(|grant| stack::group_of_stack(grant.stack()) == Some(group))
}

/// Installs a built-in license.
pub(super) fn grant(state: &State, grant: BuiltinGrant) -> Result<Vec<Event>, Refusal> {
    if matches!(grant, BuiltinGrant::ElasticBasic | BuiltinGrant::ElasticTrial) {
        let kind = in_force::unmetered(grant, state.now).kind;
        return in_force::start(state, &StartGrant { grant, kind, acknowledged: true });
    }
    if grant == BuiltinGrant::SplunkTrial && state.licensing.grants_used.contains(&grant) {
        return Err(Refusal::TrialUsed);
    }
    add(state, grant.license(state.now), 0)
}

/// Returns the events that install a checked license. `leaving` is the number of licenses that the same record removes.
pub(super) fn add(state: &State, license: License, leaving: usize) -> Result<Vec<Event>, Refusal> {
    if state.licensing.licenses.contains_key(&license.id) {
        return Err(Refusal::LicenseExists { license: license.id });
    }
    if state.licensing.licenses.len() - leaving >= MAX_LICENSES {
        return Err(Refusal::TooMany { what: Word::LICENSES, limit: MAX_LICENSES as u64 });
    }

    let mut events = vec![Event::LicenseInstalled { license: Box::new(license.clone()) }];

    // A stack without any pool gets an automatic one.
    let stacks: Set<&Name> = license.meters().map(|meter| &meter.stack).collect();
    let without_pool = stacks.iter().filter(|stack| !state.pools.by_name.values().any(|pool| pool.stack == ***stack));
    for (uid, stack) in (state.pools.next..).zip(without_pool) {
        let Some(name) = pool::automatic_name(state, stack) else { continue };
        let members = Members { all: !would_take_licensed_slaves(state, &license, stack), named: Set::new() };
        events.push(pool::automatic(uid, name, stack, members));
    }

    if license.starts <= state.now {
        events.extend(consequences(state, &license));
    }
    Ok(events)
}

/// Returns true if a pool for all slaves in a new stack would attract those of a stack that is licensed for them. The first
/// stack by name gets the slaves that no pool lists.
fn would_take_licensed_slaves(state: &State, license: &License, stack: &Name) -> bool {
    let is_active = |meter: &&Meter| meter.group == state.licensing.active_group;
    let Some(current) = pool_for_all(state).map(|pool| &pool.stack).filter(|current| stack < *current) else {
        return false;
    };

    let valid = state.licensing.licenses.values().filter(|old| old.status(state, state.now) == LicenseStatus::Valid);
    let mut meters = valid.flat_map(|old| old.meters()).filter(is_active);
    state.rules.spares_licensed_slaves()
        && license.meters().filter(is_active).any(|meter| meter.stack == *stack)
        && meters.any(|meter| meter.stack == *current && meter.quota_bytes > 0 && meter.sourcetypes.is_empty())
}

/// Returns the events that follow when a license becomes valid. Its group is activated if the active group has no valid
/// license. A reset license clears the warnings of closed days.
fn consequences(state: &State, license: &License) -> Vec<Event> {
    let mut events = Vec::new();
    if let Some(meter) = license.meters().find(|meter| meter.group != state.licensing.active_group)
        && !license.meters().any(|meter| meter.group == state.licensing.active_group)
        && !stack::group_counts(state, &state.licensing.active_group)
        && !(*meter.group == *TRIAL_GROUP && state.licensing.trial_was_left)
    {
        events.push(Event::GroupActivated { group: meter.group.clone() });
    }

    let resets = license.meters().filter(|meter| meter.features.contains(RESET_FEATURE));
    let through = state.calendar.today.back(1);
    events.extend(resets.map(|meter| Event::WarningsReset { stack: meter.stack.clone(), through }));
    events
}

pub(super) fn installed(state: &mut State, license: &License) {
    // Until a renewal takes over, the license in force can still be replaced by its own revisions.
    if !in_force::is_waiting(state, license) {
        revocation::installed(state, license);
    }
    for grant in BuiltinGrant::ALL {
        if license.format == Format::Builtin && license.id == grant.id() {
            state.licensing.grants_used.insert(grant);
        }
    }

    schedule(state, license);
    state.licensing.licenses.insert(license.id, Arc::new(license.clone()));
    account_license::added(state, license);
    refresh(state, license);
    seat::cover::license_changed(state, license);
}

/// Schedules a license's upcoming deadlines.
pub(super) fn schedule(state: &mut State, license: &License) {
    if license.starts > state.now {
        state.licensing.deadlines.insert((license.starts, license.id));
    }
    if license.expires != NEVER && !license.expired {
        state.licensing.deadlines.insert((license.ends(state), license.id));
    }
}

/// Recomputes the stacks and the seat types that a license adds to.
pub(super) fn refresh(state: &mut State, license: &License) {
    let stacks: Set<Name> = license.meters().map(|meter| meter.stack.clone()).collect();
    for stack in &stacks {
        stack::refresh(state, stack);
    }
    seat::types::refresh_of(state, license);
    job::limits::refresh(state, license);
}

/// Recomputes everything that depends on licenses signed with this key.
pub(super) fn refresh_of_key(state: &mut State, key: &Name) {
    stack::refresh_of_key(state, key);
    seat::types::refresh_of_key(state, key);
    job::limits::refresh_of_key(state, key);
}

/// Removes a license, and the automatic pool of a stack that has no other license.
pub(super) fn remove(state: &State, id: &LicenseId) -> Result<Vec<Event>, Refusal> {
    let Some(license) = state.licensing.licenses.get(id) else {
        return Err(Refusal::NoSuchLicense { license: hex::encode(id).into() });
    };
    check_not_last(state, license)?;
    let events = removal(state, license);
    Ok(events.into_iter().chain(in_force::fall_back(state, license)).collect())
}

/// Refuses to remove the last license of the active group.
fn check_not_last(state: &State, license: &License) -> Result<(), Refusal> {
    let others =
        || state.licensing.licenses.values().filter(|other| other.id != license.id).flat_map(|other| other.meters());
    let group = &state.licensing.active_group;
    let of_group = |meter: &Meter| meter.group == *group;
    if license.meters().any(of_group) && !others().any(of_group) {
        return Err(Refusal::LastLicenseOfActiveGroup { group: group.clone() });
    }
    Ok(())
}

/// Returns the events that remove an installed license, and the automatic pool of a stack that has no other license.
pub(super) fn removal(state: &State, license: &License) -> Vec<Event> {
    let mut events = vec![Event::LicenseRemoved { license: license.id }];
    events.extend(pool_deletions(state, license));
    events
}

/// Returns the events that delete the automatic pools of the stacks that have no license other than this one.
fn pool_deletions(state: &State, license: &License) -> Vec<Event> {
    let others =
        || state.licensing.licenses.values().filter(|other| other.id != license.id).flat_map(|other| other.meters());
    let mut events = Vec::new();
    let stacks: Set<&Name> = license.meters().map(|meter| &meter.stack).collect();
    for stack in stacks.into_iter().filter(|stack| !others().any(|other| other.stack == **stack)) {
        let untouched =
            state.pools.by_name.values().filter(|pool| pool.stack == *stack && pool.is_untouched(state.rules));
        events.extend(untouched.map(|pool| Event::PoolDeleted { name: pool.name.clone() }));
    }
    events
}

pub(super) fn removed(state: &mut State, id: &LicenseId) {
    let license = state.licensing.licenses.remove(id).expect("a removed license was installed before");
    state.licensing.deadlines.remove(&(license.starts, *id));
    state.licensing.deadlines.remove(&(license.ends(state), *id));
    if state.rules.covers_last_day()
        && let Some(kept) = entitlement::kept_after_removal(state, &license, &state.licensing.removed_today)
    {
        Arc::make_mut(&mut state.licensing.removed_today).push(kept);
    }
    state.licensing.acceptances.remove(id);
    predecessor::removed(state, &license);
    account_license::removed(state, *id);
    refresh(state, &license);
}

/// Returns the events of the first license that starts or ends by `due_by`. A starting license only activates its group
/// or resets warnings if it is valid at `now`, which can be later.
pub(super) fn due(state: &State, due_by: Moment, now: Moment) -> Option<Vec<Event>> {
    let (moment, id) = *state.licensing.deadlines.get_min().filter(|due| due.0 <= due_by)?;
    let license = state.licensing.licenses.get(&id)?;
    if moment == license.ends(state) {
        return Some(vec![Event::LicenseExpired { license: id }]);
    }

    let mut events = vec![Event::LicenseStarted { license: id }];
    if license.status(state, now) == LicenseStatus::Valid {
        events.extend(consequences(state, license));
    }
    if !state.rules.keeps_superseded_licenses() {
        events.extend(takeover::take_over(state, license));
    }
    Some(events)
}

pub(super) fn started(state: &mut State, id: &LicenseId) {
    let license = state.licensing.licenses.get(id).expect("a started license was installed before").clone();
    state.licensing.deadlines.remove(&(license.starts, *id));
    if in_force::product_of(&license).is_some() && license.is_trusted(state) {
        revocation::installed(state, &license);
    }
    refresh(state, &license);
    seat::cover::license_changed(state, &license);
}

pub(super) fn expired(state: &mut State, id: &LicenseId) {
    acceptance::settle(state, id);
    let license = state.licensing.licenses.get_mut(id).expect("an expired license was installed before");
    Arc::make_mut(license).expired = true;
    let license = license.clone();
    state.licensing.deadlines.remove(&(license.starts, *id));
    state.licensing.deadlines.remove(&(license.ends(state), *id));
    refresh(state, &license);
    seat::cover::license_changed(state, &license);
}
