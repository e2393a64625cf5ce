//! Judges whether the nodes' certificates still allow new connections, and returns the findings about them.

use std::collections::BTreeMap;

use quartermaster_types::api::{Cluster, Member, Severity, Timestamp};
use quartermaster_types::duration::{self, DAY_MS};

use super::attention::fact;
use super::{Advice, Fact, Finding, kinds, quoted};

/// Certificates are listed this many days before they expire.
pub const CERTIFICATE_WARNING_DAYS: u64 = 30;
/// The CA is listed this many days before it expires, because a new one must reach every client, and vendors may have to
/// reissue their licenses for it.
pub const CA_WARNING_DAYS: u64 = 365;
/// A `tls_cert` is listed at most this many days before it expires.
const TLS_CERT_WARNING_DAYS: u64 = 14;

/// The next step for a CA that ends.
pub const REPLACE_CA: &str = "no certificate outlasts it, so a renewal does not help; move the nodes and all clients to a \
    new one, as in \"A new CA\" in docs/operate/certificates.md";

fn responding_node(cluster: &Cluster) -> Option<&Member> {
    cluster.members.iter().find(|member| member.id == cluster.node)
}

/// Returns the time by which the nodes judge certificates.
///
/// That is the time of their own clocks. Cluster time follows those only while there is a majority, so it stays in the past
/// on a node that was restarted after its certificates expired.
pub(super) fn now(cluster: &Cluster) -> Timestamp {
    let is_stalled = cluster.leader.is_none() || cluster.quorum_lost_ms.is_some();
    let ahead_ms = responding_node(cluster).and_then(|own| own.clock_ahead_ms).filter(|_| is_stalled).unwrap_or(0);
    Timestamp::from_millis(cluster.time.millis().saturating_add(ahead_ms.max(0).unsigned_abs()))
}

/// Returns the member or the responding node, if its expired certificates keep the two from connecting.
pub(super) fn with_expired<'a>(cluster: &'a Cluster, member: &'a Member) -> Option<&'a Member> {
    std::iter::once(member).chain(responding_node(cluster)).find(|one| have_expired(one, now(cluster)))
}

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

/// Returns the whole days until `end`, or `None` if it has passed.
fn days_until(end: Timestamp, cluster: &Cluster) -> Option<u64> {
    end.millis().checked_sub(now(cluster).millis()).map(|ms| ms / DAY_MS)
}

/// Returns a warning if the CA expires within a year, or has expired.
pub(super) fn ca_ending(cluster: &Cluster) -> Option<Finding<'_>> {
    let end = responding_node(cluster)?.ca_end?;
    let days = days_until(end, cluster);
    if days >= Some(CA_WARNING_DAYS) {
        return None;
    }

    Some(fact(kinds::CA_ENDING).due(end).worded(move || {
        let when = days.map_or_else(|| "has expired".to_owned(), |days| format!("expires in {days}d"));
        let command = "cluster cert --operator-dir operator --new-ca operator-2";
        (format!("the cluster's CA {when}"), Advice::new(REPLACE_CA, command))
    }))
}

/// Returns a warning if a member's certificates expire soon or have expired, unless they end with the CA.
pub(super) fn ending<'a>(cluster: &Cluster, member: &'a Member) -> Option<Finding<'a>> {
    let end = member.certificates_end?;
    let days = days_until(end, cluster);
    let ca_end = responding_node(cluster).and_then(|own| own.ca_end);
    if days >= Some(CERTIFICATE_WARNING_DAYS) || ca_end.is_some_and(|ca_end| ca_end.millis() <= end.millis()) {
        return None;
    }

    let Member { id, name, api, .. } = member;
    let host = api.parse::<hyper::Uri>().ok()?.host()?.trim_matches(['[', ']']).to_owned();
    Some(fact(kinds::CERTIFICATES_ENDING).about(name).due(end).worded(move || {
        let when = days.map_or_else(|| "have expired".to_owned(), |days| format!("expire in {days}d"));
        let folder = super::option("--out-dir", &format!("{name}.certs"));
        let command = format!("cluster cert --operator-dir operator --node {id} {folder} --host {}", quoted(&host));
        let step = "renew them, passing --host for each name that clients use. Once is enough, because new certificates \
            last as long as the CA, unless your site has set --valid-for";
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

    /// Returns a cluster with a leader at `today`, whose only node has certificates and a CA that end on the given days.
    fn cluster(today: u64, end: u64, ca_end: u64) -> Cluster {
        let (name, api) = ("n2".into(), "https://n2.example:8089".into());
        let (certificates_end, ca_end) = (Some(day(end)), Some(day(ca_end)));
        let members = vec![Member { id: 2, name, api, certificates_end, ca_end, ..Member::default() }];
        Cluster { node: 2, leader: Some(2), time: day(today), members, ..Cluster::default() }
    }

    fn warnings(cluster: &Cluster) -> Vec<String> {
        let findings = ca_ending(cluster).into_iter().chain(ending(cluster, &cluster.members[0]));
        findings.map(|finding| finding.into_item().text).collect()
    }

    #[test]
    fn certificates_that_end_soon_are_listed_with_the_command_that_renews_them() {
        assert_eq!(warnings(&cluster(69, 100, 7_300)), [""; 0]);
        assert_eq!(warnings(&cluster(102, 100, 7_300)), ["the certificates of n2 have expired"]);

        let cluster = cluster(91, 100, 7_300);
        let soon = ending(&cluster, &cluster.members[0]).expect("an item").into_item();
        assert_eq!(soon.text, "the certificates of n2 expire in 9d");
        assert!(soon.command.expect("a command").ends_with("--node 2 --out-dir n2.certs --host n2.example"));
    }

    #[test]
    fn a_ca_is_listed_a_year_ahead_in_place_of_the_certificates_that_end_with_it() {
        assert_eq!(warnings(&cluster(6_935, 7_300, 7_300)), [""; 0]);
        assert_eq!(warnings(&cluster(6_936, 7_300, 7_300)), ["the cluster's CA expires in 364d"]);
        assert_eq!(warnings(&cluster(7_290, 7_300, 7_300)), ["the cluster's CA expires in 10d"]);
        assert_eq!(warnings(&cluster(7_301, 7_300, 7_300)), ["the cluster's CA has expired"]);
        assert_eq!(
            warnings(&cluster(7_000, 7_010, 7_300)),
            ["the cluster's CA expires in 300d", "the certificates of n2 expire in 10d"]
        );
    }

    #[test]
    fn the_clock_of_a_node_counts_only_while_cluster_time_cannot_follow_it() {
        let mut cluster = cluster(50, 100, 7_300);
        cluster.members[0].clock_ahead_ms = Some(51 * DAY_MS.cast_signed());
        assert_eq!(warnings(&cluster), [""; 0]);

        cluster.leader = None;
        assert_eq!(warnings(&cluster), ["the certificates of n2 have expired"]);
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
