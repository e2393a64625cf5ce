//! Describes how current a standby is. The cluster works without it, but a rescue would lose what it lacks.

use quartermaster_types::api::{Cluster, Member, Timestamp};
use quartermaster_types::quantity::counted;

use super::attention::{MAX_LAG, RENEW_CERTIFICATES, fact};
use super::certificates::with_expired;
use super::{Advice, Finding, has_leader, is_rejected, is_up, kinds, why_not_working};

/// Describes a standby's state, such as `down since …, behind by 7 records`. `time` formats timestamps.
pub fn standby_progress(cluster: &Cluster, member: &Member, time: impl Fn(Timestamp) -> String) -> String {
    let contact = match member.down_since {
        Some(since) => format!("down since {}", time(since)),
        None if is_up(member) => "up".to_owned(),
        None => "not responding".to_owned(),
    };

    // A node without a leader does not know what the cluster has written since.
    match member.behind_records.filter(|_| has_leader(cluster)) {
        Some(records) => format!("{contact}, behind by {}", counted(records, "record")),
        None => contact,
    }
}

/// Returns a warning for each standby that is not current.
pub(super) fn findings(cluster: &Cluster, time: &impl Fn(Timestamp) -> String) -> Vec<Finding<'static>> {
    // Its former peers no longer respond to a removed node.
    if cluster.removed {
        return Vec::new();
    }

    let standbys = cluster.members.iter().filter(|member| member.standby && !is_rejected(cluster, member));
    standbys.filter_map(|member| finding(cluster, member, time)).collect()
}

fn finding(cluster: &Cluster, member: &Member, time: &impl Fn(Timestamp) -> String) -> Option<Finding<'static>> {
    let text = if !is_up(member) || member.behind_records > Some(MAX_LAG) {
        format!("standby {} is {}", member.name, standby_progress(cluster, member, time))
    } else if has_leader(cluster) {
        format!("standby {} is not current: {}", member.name, why_not_working(member)?)
    } else {
        // Without a majority no node accepts writes, which has an item of its own.
        return None;
    };

    let step = match with_expired(cluster, member) {
        Some(_) => RENEW_CERTIFICATES,
        None => "check the standby's log, disk and network; until it has caught up, a rescue from it would lose writes",
    };
    Some(fact(kinds::STANDBY_BEHIND).about(&member.name).worded(move || (text, Advice::new(step, "cluster members"))))
}

#[cfg(test)]
mod tests {
    use quartermaster_types::api::{MemberRole, Severity};

    use super::*;
    use crate::health::{attention, problems};

    fn member(id: u64) -> Member {
        let name = format!("n{id}");
        Member { id, name, role: MemberRole::Follower, applied_seq: Some(50_000), ..Member::default() }
    }

    fn with(learner: Member, standby: bool) -> Cluster {
        let members = vec![member(1), Member { role: MemberRole::Learner, standby, ..learner }];
        Cluster { node: 1, leader: Some(1), members, ..Cluster::default() }
    }

    #[test]
    fn a_standby_that_is_not_current_is_a_warning_where_another_learner_is_a_problem() {
        let down_since = Some(Timestamp::from_millis(1));
        for (learner, expected) in [
            (Member { down_since, behind_records: Some(7), ..member(2) }, "is down since noon, behind by 7 records"),
            (Member { applied_seq: None, ..member(2) }, "is not responding"),
            (Member { applied_seq: Some(1), behind_records: Some(49_999), ..member(2) }, "is up, behind by 49"),
            (Member { takes_writes: Some(false), ..member(2) }, "it cannot reach the leader"),
        ] {
            let cluster = with(learner.clone(), true);
            let items = attention(&cluster, |_| "noon".to_owned());
            let [item] = &items[..] else { panic!("{items:?}") };
            assert!(kinds::STANDBY_BEHIND.includes(item) && item.severity == Severity::Warn, "{item:?}");
            assert!(item.text.contains(expected), "{item:?}");

            assert_eq!(problems(&cluster, |time| time.to_string()), [""; 0]);
            assert_eq!(problems(&with(learner, false), |time| time.to_string()).len(), 1);
        }
    }

    #[test]
    fn without_a_leader_the_lag_is_unknown_and_the_takeover_is_named() {
        for standby in [true, false] {
            let cluster = Cluster { leader: None, ..with(Member { behind_records: Some(0), ..member(2) }, standby) };
            assert_eq!(standby_progress(&cluster, &cluster.members[1], |time| time.to_string()), "up");

            let items = attention(&cluster, |time| time.to_string());
            assert_eq!(items[0].next_step.contains("\"Take over\""), standby, "{items:?}");
        }
    }

    #[test]
    fn a_current_standby_is_quiet_and_a_damaged_one_is_a_problem() {
        let current = with(Member { behind_records: Some(300), ..member(2) }, true);
        assert_eq!(attention(&current, |time| time.to_string()), []);

        let damaged = with(Member { damaged_files: vec!["7.sst".into()], ..member(2) }, true);
        assert_eq!(problems(&damaged, |time| time.to_string()), ["node n2 has damaged files (7.sst): replace it"]);
    }
}
