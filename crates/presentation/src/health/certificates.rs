//! Judges whether the nodes' certificates still allow new connections, and returns the findings about them.

use std::collections::BTreeMap;

use quartermaster_types::api::{Cluster, Member, Severity, Timestamp};
use quartermaster_types::duration::{self, DAY_MS};

use super::attention::fact;
use super::{Advice, Fact, Finding, kinds, quoted};

/// Certificates are listed this many days before they expire.
const WARNING_DAYS: u64 = 30;
/// A `tls_cert` is listed at most this many days before it expires.
const TLS_CERT_WARNING_DAYS: u64 = 14;

/// Returns true if the member's certificates have expired, or if the member itself no longer trusts their CA.
pub(super) fn are_dead(member: &Member, now: Timestamp) -> bool {
    // A node that does not trust its own CA reports an error and no site. Neither is enough alone: the error may be
    // about new files that are not in use yet, and old versions never report a site.
    let has_no_ca = member.certificates_error.is_some() && member.certificates_site.is_none();
    have_expired(member, now) || has_no_ca
}

pub(super) fn have_expired(member: &Member, now: Timestamp) -> bool {
    member.certificates_end.is_some_and(|end| end.millis() < now.millis())
}

/// Returns true if `one` is known to reject the certificate of `other`.
pub fn distrusts(one: &Member, other: &Member) -> bool {
    let Some(site) = &other.certificates_site else { return false };
    !one.trusted_sites.is_empty() && !one.trusted_sites.contains(site)
}

/// Returns a warning if other members would reject the next connection of `member`.
pub(super) fn distrusted<'a>(cluster: &'a Cluster, member: &'a Member) -> Option<Finding<'a>> {
    let rejecting = cluster.members.iter().filter(|other| distrusts(other, member));
    let names: Vec<&str> = rejecting.map(|other| other.name.as_str()).collect();
    if names.is_empty() {
        return None;
    }

    Some(fact(kinds::CERTIFICATES_DISTRUSTED).about(&member.name).worded(move || {
        let text = format!("node {} cannot reconnect: its CA is not trusted by {}", member.name, names.join(", "));
        let step = "before you restart any node, repeat the step of \"A new CA\" in docs/operate/certificates.md that \
            a node has missed";
        (text, Advice::new(step, ""))
    }))
}

/// Returns a warning if a member's certificates expire soon or have expired.
pub(super) fn ending(member: &Member, now: Timestamp) -> Option<Finding<'_>> {
    let end = member.certificates_end?;
    let days = end.millis().checked_sub(now.millis()).map(|ms| ms / DAY_MS);
    if days >= Some(WARNING_DAYS) {
        return None;
    }

    let Member { id, name, api, .. } = member;
    let host = api.parse::<hyper::Uri>().ok()?.host()?.trim_matches(['[', ']']).to_owned();
    Some(fact(kinds::CERTIFICATES_ENDING).about(name).due(end).worded(move || {
        let when = days.map_or_else(|| "have expired".to_owned(), |days| format!("expire in {days}d"));
        let folder = super::option("--out-dir", &format!("{name}.certs"));
        let command = format!("cluster cert --operator-dir operator --node {id} {folder} --host {}", quoted(&host));
        let step = "renew them, passing --host for each name that clients use";
        (format!("the certificates of {name} {when}"), Advice::new(step, &command))
    }))
}

/// Returns a finding if a member's `tls_cert` expires soon or has expired.
pub(super) fn tls_cert_ending(member: &Member, now: Timestamp) -> Option<Finding<'_>> {
    let (start, end) = member.tls_cert_start.zip(member.tls_cert_end)?;
    // Automatic renewal usually happens when a third of the lifetime is left, which may be only two days.
    let notice_ms = (end.millis().saturating_sub(start.millis()) / 4).min(TLS_CERT_WARNING_DAYS * DAY_MS);
    let left_ms = end.millis().checked_sub(now.millis());
    if left_ms > Some(notice_ms) {
        return None;
    }

    let severity = if left_ms.is_some() { Severity::Warn } else { Severity::Error };
    Some(Fact { severity, ..fact(kinds::TLS_CERT_ENDING) }.about(&member.name).due(end).worded(move || {
        let when = left_ms
            .map_or_else(|| "has expired".to_owned(), |ms| format!("expires in {}", duration::rough(ms / 1_000)));
        let step = "renew it through the CA that issued it, and replace the files; the node then reloads them";
        (format!("the tls_cert of {} {when}", member.name), Advice::new(step, ""))
    }))
}

pub(super) fn unusable(member: &Member) -> Option<Finding<'_>> {
    let error = member.certificates_error.as_ref()?;
    Some(fact(kinds::CERTIFICATES_UNUSABLE).about(&member.name).worded(move || {
        let text = format!("node {} has unusable certificate files: {error}", member.name);
        (text, Advice::new("correct the files and reload the node before you restart any node", ""))
    }))
}

pub(super) fn different_cas(cluster: &Cluster) -> Option<Finding<'_>> {
    let mut names_by_site: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for member in &cluster.members {
        if let Some(site) = &member.certificates_site {
            names_by_site.entry(site).or_default().push(&member.name);
        }
    }
    if names_by_site.len() < 2 {
        return None;
    }

    Some(fact(kinds::DIFFERENT_CAS).worded(move || {
        let groups: Vec<_> =
            names_by_site.iter().map(|(site, names)| format!("{} (site {site:.8})", names.join(", "))).collect();
        let text = format!("the nodes have certificates from different CAs: {}", groups.join("; "));
        (text, Advice::new("give every node certificates from the new CA before you remove the old CA", ""))
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn day(number: u64) -> Timestamp {
        Timestamp::from_millis(number * DAY_MS)
    }

    #[test]
    fn certificates_that_end_soon_are_listed_with_the_command_that_renews_them() {
        let (name, api) = ("n2".into(), "https://n2.example:8089".into());
        let member = Member { id: 2, name, api, certificates_end: Some(day(100)), ..Member::default() };
        let ending = |member, now| ending(member, now).map(Finding::into_item);
        assert_eq!(ending(&member, day(69)), None);
        let soon = ending(&member, day(91)).expect("an item");
        assert!(soon.text.contains("n2 expire in 9d"), "{soon:?}");
        assert!(soon.command.expect("a command").ends_with("--node 2 --out-dir n2.certs --host n2.example"));
        assert!(ending(&member, day(102)).expect("an item").text.contains("have expired"));
    }

    #[test]
    fn a_tls_cert_is_listed_only_once_its_renewal_is_overdue() {
        let severity = |days, now| {
            let member = Member { tls_cert_start: Some(day(0)), tls_cert_end: Some(day(days)), ..Member::default() };
            tls_cert_ending(&member, day(now)).map(|finding| finding.fact.severity)
        };
        assert_eq!([severity(90, 75), severity(8, 5)], [None; 2]);
        assert_eq!([severity(90, 76), severity(8, 6)], [Some(Severity::Warn); 2]);
        assert_eq!(severity(90, 400), Some(Severity::Error));
    }

    #[test]
    fn nodes_with_different_cas_are_listed_and_an_unknown_ca_is_ignored() {
        let text = |sites: [Option<&str>; 3]| {
            let members = ["n1", "n2", "n3"].into_iter().zip(sites).map(|(name, site)| Member {
                name: name.into(),
                certificates_site: site.map(|digit| digit.repeat(64)),
                ..Member::default()
            });
            different_cas(&Cluster { members: members.collect(), ..Cluster::default() }).map(|one| one.into_item().text)
        };

        assert_eq!(text([Some("a"), None, Some("a")]), None);
        assert_eq!(
            text([Some("a"), Some("b"), Some("a")]).as_deref(),
            Some("the nodes have certificates from different CAs: n1, n3 (site aaaaaaaa); n2 (site bbbbbbbb)")
        );
    }
}
