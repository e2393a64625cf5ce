//! Describes an upgrade in progress: when it finalizes itself, or what keeps it from doing so.

use quartermaster_core::domain::state::{FINALIZE_AFTER, OLDEST_SERVED_RULES};
use quartermaster_types::api::{Cluster, Member, Timestamp};
use quartermaster_types::duration::{DAY_MS, millis};

use super::attention::fact;
use super::{Advice, Finding, is_up, kinds};

/// An upgrade is overdue once any member has run the new release for this many days.
const OVERDUE_DAYS: u64 = 30;
const FINALIZE: &str = "quartermaster cluster upgrade --finalize";

/// The next step for a member that [`awaits_rules`].
pub(super) const UPGRADE_ALL: &str = "stop all nodes (with the Helm chart, set replicas=0) and start each on the new \
    version, or else go back to the earlier version";

/// Returns the next step of an upgrade in progress, which is when a member supports newer rules than the cluster uses.
/// `time` formats timestamps.
pub fn next_upgrade_step(cluster: &Cluster, time: impl Fn(Timestamp) -> String) -> Option<String> {
    let newest = cluster.members.iter().map(|member| member.newest_rules).max()?;
    if newest <= Some(cluster.rules) {
        return None;
    }

    let names = |applies: &dyn Fn(&Member) -> bool| {
        let names = cluster.members.iter().filter(|member| applies(member)).map(|member| member.name.as_str());
        Some(names.collect::<Vec<_>>().join(", ")).filter(|names| !names.is_empty())
    };
    if let Some(outdated) = names(&|member| member.newest_rules.is_some() && member.newest_rules < newest) {
        let is_waiting = cluster.members.iter().any(|member| awaits_rules(cluster, member).is_some());
        let how = if is_waiting { format!(". To do so, {UPGRADE_ALL}") } else { String::new() };
        return Some(format!("upgrade the remaining nodes: {outdated}{how}"));
    }
    if let Some(holding) = names(&|member| member.holds_upgrade) {
        return Some(format!(
            "hold_upgrade is set on {holding}, so a rollback remains possible. To end that, remove the setting and \
            restart, or run {FINALIZE}"
        ));
    }
    if let Some(down) = names(&|member| !is_up(member)) {
        return Some(format!("start or remove the nodes that are down: {down}"));
    }

    // The member that was upgraded last decides, unless one was removed after that.
    let period = millis(FINALIZE_AFTER);
    let last = cluster.members.iter().min_by_key(|member| member.running_ms)?;
    let proven = cluster.time.millis().saturating_add(period.saturating_sub(last.running_ms?));
    let (due, reason) = match cluster.last_removal.map(|removed| removed.millis().saturating_add(period)) {
        Some(due) if due > proven => (due, format!("{} days after a member was removed", period / DAY_MS)),
        _ => (proven, format!("when {} has run for {} days", last.name, period / DAY_MS)),
    };
    Some(format!(
        "all nodes are upgraded. The upgrade finalizes itself at about {}, {reason}, and cannot be rolled back after \
        that. To finalize now, run {FINALIZE}",
        time(Timestamp::from_millis(due))
    ))
}

/// Returns a note about an upgrade in progress, or a warning once it is overdue.
pub(super) fn finding(cluster: &Cluster, time: impl Fn(Timestamp) -> String) -> Option<Finding<'static>> {
    let step = next_upgrade_step(cluster, time)?;
    let is_overdue = cluster.members.iter().any(|member| member.running_ms >= Some(OVERDUE_DAYS * DAY_MS));
    Some(fact(kinds::UPGRADE).note_if(!is_overdue).worded(move || {
        let text = if is_overdue {
            format!("an upgrade is not finalized after {OVERDUE_DAYS} days, so some of its fixes are not active")
        } else {
            "an upgrade is in progress".to_owned()
        };
        (text, Advice::new(&step, ""))
    }))
}

/// Describes the problem if the cluster's rules are too old for the member to accept writes.
pub(super) fn awaits_rules(cluster: &Cluster, member: &Member) -> Option<String> {
    let oldest = OLDEST_SERVED_RULES.number();
    (cluster.rules < oldest && member.newest_rules > Some(oldest))
        .then(|| format!("node {} accepts no writes before rules version {oldest} is active", member.name))
}

#[cfg(test)]
mod tests {
    use quartermaster_types::api::Severity;

    use super::*;
    use crate::health::problems;

    fn upgraded(id: u64, days: u64) -> Member {
        let running_ms = Some(days * DAY_MS);
        Member { name: format!("n{id}"), applied_seq: Some(7), newest_rules: Some(20), running_ms, ..Member::default() }
    }

    fn old(id: u64, rules: u32) -> Member {
        Member { newest_rules: Some(rules), running_ms: None, ..upgraded(id, 0) }
    }

    fn cluster(rules: u32, members: [Member; 2]) -> Cluster {
        let time = Timestamp::from_millis(100 * DAY_MS);
        Cluster { rules, leader: Some(1), members: members.into(), time, ..Cluster::default() }
    }

    fn listed(rules: u32, members: [Member; 2]) -> Option<(Severity, String)> {
        let item = finding(&cluster(rules, members), |time| format!("day {}", time.millis() / DAY_MS))?.into_item();
        Some((item.severity, item.next_step))
    }

    #[test]
    fn an_upgrade_says_when_it_finalizes_or_what_holds_it_and_warns_after_30_days() {
        for (second, words) in [
            (upgraded(2, 2), "finalizes itself at about day 105, when n2 has run for 7 days"),
            (old(2, 19), "upgrade the remaining nodes: n2"),
            (Member { down_since: Some(Timestamp::from_millis(1)), ..upgraded(2, 9) }, "nodes that are down: n2"),
            (Member { name: "n2".to_owned(), ..Member::default() }, "nodes that are down: n2"),
            (Member { holds_upgrade: true, ..upgraded(2, 9) }, "hold_upgrade is set on n2"),
        ] {
            for (days, expected) in [(29, Severity::Info), (30, Severity::Warn)] {
                let (severity, step) = listed(19, [upgraded(1, days), second.clone()]).unwrap();
                assert!(severity == expected && step.contains(words), "{days} days: {severity}, {step}");
            }
        }
    }

    #[test]
    fn a_removal_moves_the_date_only_if_it_is_recent() {
        for (removed, words) in [(99, "day 106, 7 days after a member was removed"), (97, "day 105, when n2")] {
            let last_removal = Some(Timestamp::from_millis(removed * DAY_MS));
            let cluster = Cluster { last_removal, ..cluster(19, [upgraded(1, 9), upgraded(2, 2)]) };
            let step = next_upgrade_step(&cluster, |time| format!("day {}", time.millis() / DAY_MS)).unwrap();
            assert!(step.contains(words), "{step}");
        }
    }

    #[test]
    fn a_finalized_cluster_is_quiet_even_with_a_hold() {
        assert_eq!(listed(20, [upgraded(1, 40), Member { holds_upgrade: true, ..upgraded(2, 40) }]), None);
        assert_eq!(listed(19, [old(1, 19), old(2, 19)]), None);
    }

    #[test]
    fn only_rules_below_the_previous_release_are_a_problem() {
        let found = |rules| problems(&cluster(rules, [upgraded(1, 0), old(2, rules)]), |time| time.to_string());
        assert_eq!(found(18), ["node n1 accepts no writes before rules version 19 is active"]);
        assert_eq!(found(19), [""; 0]);

        let says_to_stop = |rules| listed(rules, [upgraded(1, 0), old(2, rules)]).unwrap().1.contains("stop all nodes");
        assert_eq!([says_to_stop(18), says_to_stop(19)], [true, false]);
    }
}
