//! Licenses for volume, their keys, and the commands that apply to any license.

use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::license::acceptance::Short;
use quartermaster_core::domain::license::issuer_key::{Algorithm, TrustedKey, key_id};
use quartermaster_core::domain::license::term::IssueOrder;
use quartermaster_core::domain::license::{BuiltinGrant, License, LicenseId, Meter, RESET_FEATURE, Term};
use quartermaster_core::domain::name::{Name, Set};
use quartermaster_core::domain::time::NEVER;

use crate::history::Who;
use crate::history::author::{Action, Author, HOUR_MS};
use crate::world::{self, DAY_MS, issuer};

/// Groups and their stacks. The last pair does not belong together.
const STACKS: &[(&str, &str)] = &[
    ("Enterprise", "enterprise"),
    ("Enterprise", "enterprise"),
    ("Enterprise", "enterprise"),
    ("Enterprise", "cloud"),
    ("Enterprise", "fixed-sourcetype_1"),
    ("Free", "free"),
    ("Free", "enterprise"),
];
const GRANTS: &[BuiltinGrant] = &[BuiltinGrant::SplunkFree, BuiltinGrant::SplunkForwarder, BuiltinGrant::SplunkTrial];

pub(super) const ACTIONS: &[(usize, Action)] = &[
    (12, |a| install(a, volume(a))),
    (5, remove),
    (2, |a| a.administer(Command::RevokeLicense { license: installed(a), series: a.chance(40) })),
    (5, accept_expiry),
    (3, sign_again),
    (3, revise),
    (2, |a| a.administer(Command::GrantBuiltin { grant: a.pick(GRANTS) })),
    (2, |a| {
        a.administer(Command::ActivateGroup { group: a.name(&["Enterprise", "enterprise", "free", "TRIAL", "x"]) })
    }),
    (1, |a| a.administer(Command::DistrustKey { key: a.pick(&[issuer(), second_issuer(), second_issuer()]).id })),
    (3, |a| a.administer(Command::TrustKey(a.pick(&[issuer(), second_issuer()])))),
    (2, replace_accepted),
    (1, change_key),
];

pub(super) fn prepare(a: &mut Author) {
    a.send(Who::Admin, Command::TrustKey(second_issuer()));
}

fn second_issuer() -> TrustedKey {
    let public = vec![8; 32];
    TrustedKey { id: key_id(Algorithm::Ed25519, &public), public, label: "second".into(), ..issuer() }
}

pub(super) fn installation(license: License) -> Command {
    Command::InstallLicense { license: Box::new(license), replaced: None }
}

fn replacement(license: License, old: LicenseId) -> Command {
    Command::InstallLicense { license: Box::new(license), replaced: Some(vec![old]) }
}

/// Installs a license, sometimes in place of others.
pub(super) fn install(a: &mut Author, license: License) {
    let replaced = a.maybe(15, || a.several(1..3, || installed(a)));
    a.administer(Command::InstallLicense { license: Box::new(license), replaced });
}

pub(super) fn remove(a: &mut Author) {
    a.administer(Command::RemoveLicense { license: installed(a) });
}

/// Returns a name that no other license has. An id is the hash of a license's content, so it must not be reused.
pub(super) fn unique_name(a: &Author) -> String {
    format!("l{}", a.number(0..1 << 32))
}

/// Gives a license a period that is near, and that often adjoins that of another license.
pub(super) fn dated(a: &Author, license: License) -> License {
    let ends = a.state().licensing.licenses.values().map(|other| other.expires).filter(|expires| *expires != NEVER);
    let other_end = a.existing(ends).unwrap_or(a.now());

    let past = a.now().minus_ms(DAY_MS);
    let starts = a.pick(&[past, past, past, past, a.now().plus_ms(HOUR_MS), a.now().plus_ms(DAY_MS), other_end]);
    let after = |ms| starts.max(a.now()).plus_ms(ms);
    let expires = a.pick(&[NEVER, after(HOUR_MS), after(DAY_MS), after(2 * DAY_MS), after(6 * DAY_MS), other_end]);
    License { starts, expires, ..license }
}

pub(super) fn installed(a: &Author) -> LicenseId {
    a.existing(a.state().licensing.licenses.keys()).copied().unwrap_or_default()
}

fn signed(a: &Author) -> Option<License> {
    let licenses = a.state().licensing.licenses.values().filter(|license| license.key.is_some());
    a.existing(licenses).map(|license| License::clone(license))
}

fn volume(a: &Author) -> License {
    let (group, stack) = a.pick(STACKS);
    let meter = Meter {
        group: group.into(),
        stack: stack.into(),
        quota_bytes: a.number(0..100),
        max_violations: a.pick(&[1, 2, 5]),
        window_days: a.pick(&[3, 30]),
        features: a.several(0..3, || a.name(&["Auth", "LocalSearch", RESET_FEATURE])),
        sourcetypes: a.maybe(30, || Set::unit(a.name(&["syslog", "sys*"]))).unwrap_or_default(),
    };

    let mut terms = vec![Term::Meter(meter)];
    terms.extend(a.maybe(10, || Term::Features(Set::unit("Export".into()))));
    terms.extend(a.maybe(10, || Term::Cluster(a.name(&["test", "test", "other"]))));
    let key = a.pick(&[issuer(), issuer(), second_issuer()]).id;
    dated(a, License { terms, key: Some(key), ..world::license(&unique_name(a), 0) })
}

pub(super) fn accept_expiry(a: &mut Author) {
    let licenses: Vec<LicenseId> = a.several(1..3, || installed(a));
    let shortage = || -> Short { a.several(0..2, || ["volume", "enterprise"].map(Name::from)) };
    let short = a.maybe(35, || licenses.iter().map(|id| (*id, shortage())).collect());
    a.administer(Command::AcceptExpiry { licenses, undo: a.chance(20), short });
}

/// Installs the content of an installed license with the signature of either key.
pub(super) fn sign_again(a: &mut Author) {
    let Some(old) = signed(a) else { return };
    let new = License { key: Some(a.pick(&[issuer(), second_issuer()]).id), ..old.clone() };
    a.administer(if a.chance(60) { replacement(new, old.id) } else { installation(new) });
}

/// Installs a numbered revision of a license.
fn revise(a: &mut Author) {
    let Some(old) = signed(a) else { return };
    let Some(series) = old.series() else { return };

    let mut terms = old.terms.clone();
    terms.retain(|term| !matches!(term, Term::Issue(_)));
    terms.extend(a.maybe(85, || Term::Issue(IssueOrder { series, number: a.number(1..5) })));
    a.administer(installation(License { id: a.secret(), terms, ..old }));
}

/// Accepts an expiry, and then replaces the license with a smaller or a larger one that ends at the same time.
fn replace_accepted(a: &mut Author) {
    let expires = a.now().plus_ms(2 * DAY_MS);
    let [old, new] =
        [20, a.pick(&[10, 30, 30])].map(|bytes| License { expires, ..world::license(&unique_name(a), bytes) });

    let id = old.id;
    a.send(Who::Admin, installation(old));
    a.send(Who::Admin, Command::AcceptExpiry { licenses: vec![id], undo: false, short: None });
    a.send(Who::Admin, replacement(new, id));
}

/// Moves a license to the first key, before or after the second one is distrusted.
fn change_key(a: &mut Author) {
    let new = world::license(&unique_name(a), 10);
    a.send(Who::Admin, Command::TrustKey(second_issuer()));
    a.send(Who::Admin, installation(License { key: Some(second_issuer().id), ..new.clone() }));
    if a.chance(50) {
        a.send(Who::Admin, Command::DistrustKey { key: second_issuer().id });
    }

    let id = new.id;
    a.send(Who::Admin, replacement(new, id));
}
