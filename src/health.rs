//! What the API's answer about a cluster says of its health, for `quartermaster status` and the console alike.

use serde_json::Value;

use crate::span::rough_span;

/// A member that is behind by more records than this is reported as a problem. Under load, some hundred records are
/// always in flight.
const MAX_LAG: u64 = 10_000;

/// How many members vote, and how many of them are up.
pub(crate) struct Voters {
    pub(crate) all: usize,
    pub(crate) up: usize,
    /// Those that are up and acknowledge writes.
    working: usize,
}

impl Voters {
    pub(crate) fn of(cluster: &Value) -> Voters {
        let voters =
            || cluster["members"].as_array().into_iter().flatten().filter(|member| member["role"] != "learner");
        let up = || voters().filter(|member| is_up(member));
        let working = up().filter(|member| why_not_working(member).is_none()).count();
        Voters { all: voters().count(), up: up().count(), working }
    }

    /// How many more may fail while a majority stays.
    pub(crate) const fn can_lose(&self) -> usize {
        self.working.saturating_sub(self.all / 2 + 1)
    }
}

pub(crate) fn is_up(member: &Value) -> bool {
    !member["applied_seq"].is_null() && member["down_since"].is_null()
}

/// Why a member that responds does not acknowledge writes. What it does not tell does not count against it.
fn why_not_working(member: &Value) -> Option<String> {
    let name = member["name"].as_str().unwrap_or("?");
    if let Some(ms) = member["disk_hangs_ms"].as_u64() {
        return Some(format!("the disk of node {name} has been hanging for {}", rough_span(ms / 1_000)));
    }
    if let Some(error) = member["snapshot_error"].as_str() {
        return Some(format!("node {name} needs a snapshot and does not get it: {error}"));
    }
    (member["takes_writes"] == false)
        .then(|| format!("node {name} takes no writes: it is cut off from the leader, or behind"))
}

/// Why the last backup failed, if it did.
pub(crate) fn backup_error(backups: &Value) -> Option<&str> {
    backups["last_scheduled"]["error"].as_str().or(backups["last"]["error"].as_str())
}

/// The problems of a cluster, worst first.
pub(crate) fn problems(cluster: &Value) -> Vec<String> {
    let mut problems = Vec::new();
    let members = cluster["members"].as_array().map(Vec::as_slice).unwrap_or_default();
    if cluster["removed"] == true {
        let node = &cluster["node"];
        problems.push(format!("node {node} was removed from the cluster: stop it, and ask another node"));
    } else if let Some(ms) = cluster["quorum_lost_ms"].as_u64() {
        problems.push(format!("no majority has confirmed a leader for {} s: the cluster takes no writes", ms / 1_000));
    } else if cluster["leader"].is_null() {
        problems.push("no leader is known: the cluster has no quorum, or an election is under way".to_owned());
    }
    problems.extend(time_problem(cluster));
    let applied = members.iter().filter_map(|member| member["applied_seq"].as_u64()).max().unwrap_or_default();
    for member in members {
        let name = member["name"].as_str().unwrap_or("?");
        if let Some(since) = member["down_since"].as_str() {
            problems.push(format!("node {name} is down since {since}"));
            continue;
        }
        if let Some(files) = member["damaged_files"].as_array() {
            let files = files.iter().filter_map(Value::as_str).collect::<Vec<_>>().join(", ");
            problems.push(format!("node {name} has damaged files ({files}): replace it"));
        }
        // Without a quorum no node takes writes, which the first problem says.
        let is_said = member["takes_writes"] == false
            && !cluster["quorum_lost_ms"].is_null()
            && member["disk_hangs_ms"].is_null();
        problems.extend(why_not_working(member).filter(|_| !is_said));
        match member["applied_seq"].as_u64() {
            None => problems.push(format!("node {name} does not respond")),
            Some(seq) if applied - seq > MAX_LAG => {
                problems.push(format!("node {name} is behind by {} records", applied - seq));
            }
            Some(_) => {}
        }
    }
    problems
}

/// What is wrong with cluster time if an administrator has to set it.
pub(crate) fn time_problem(cluster: &Value) -> Option<String> {
    let ahead = cluster["clocks_ahead_ms"].as_i64().filter(|_| cluster["must_set_time"] == true)?;
    let far = to_cluster_time(-ahead).replace("ahead", "ahead of");
    Some(format!(
        "cluster time is {far} the nodes' clocks: if these are right, run quartermaster cluster time --accept"
    ))
}

/// How far a node's clock is from cluster time.
pub(crate) fn to_cluster_time(ahead_ms: i64) -> String {
    let far = rough_span(ahead_ms.unsigned_abs() / 1_000);
    match ahead_ms {
        -999..=999 => "right".to_owned(),
        1_000.. => format!("{far} ahead"),
        _ => format!("{far} behind"),
    }
}

/// The next step of an upgrade; `None` when there is none.
pub(crate) fn next_upgrade_step(cluster: &Value) -> Option<String> {
    let rules = cluster["rules"].as_u64()?;
    let members = cluster["members"].as_array()?;
    let newest_rules = |member: &Value| member["newest_rules"].as_u64();
    members.iter().filter_map(newest_rules).max().filter(|&newest| newest > rules)?;
    let outdated = members.iter().filter(|member| newest_rules(member).is_none_or(|newest| newest <= rules));
    let outdated: Vec<&str> = outdated.filter_map(|member| member["name"].as_str()).collect();
    Some(if outdated.is_empty() {
        "every node is upgraded: quartermaster cluster upgrade --finalize".to_owned()
    } else {
        format!("still to upgrade: {}", outdated.join(", "))
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn cluster(newest: [Option<u32>; 2]) -> Value {
        let member = |(id, newest)| json!({"id": id, "name": format!("n{id}"), "newest_rules": newest});
        json!({"rules": 5, "members": newest.into_iter().enumerate().map(member).collect::<Vec<_>>()})
    }

    #[test]
    fn only_voters_that_acknowledge_writes_can_be_lost() {
        let with = |more: Value| {
            let member = |id: u64| json!({"id": id, "name": format!("n{id}"), "role": "follower", "applied_seq": 7});
            let mut third = member(3);
            third.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
            let cluster = json!({"leader": 1, "members": [member(1), member(2), third]});
            (Voters::of(&cluster).can_lose(), problems(&cluster).join("; "))
        };
        assert_eq!(with(json!({})), (1, String::new()), "a released node tells nothing");
        assert_eq!(with(json!({"takes_writes": true, "sync_us": 500_000})), (1, String::new()));
        for (fault, can_lose, words) in [
            (json!({"disk_hangs_ms": 2_500}), 0, "the disk of node n3 has been hanging"),
            (json!({"takes_writes": false}), 0, "node n3 takes no writes"),
            (json!({"snapshot_error": "it has too many files"}), 0, "does not get it: it has too many files"),
            (json!({"damaged_files": ["000007.sst"]}), 1, "node n3 has damaged files (000007.sst)"),
        ] {
            let found = with(fault);
            assert!(found.0 == can_lose && found.1.contains(words), "{found:?}");
        }
    }

    #[test]
    fn an_upgrade_stands_open_until_the_newest_common_rules_decide() {
        assert_eq!(next_upgrade_step(&cluster([Some(5), Some(5)])), None);
        assert_eq!(next_upgrade_step(&cluster([Some(6), Some(5)])).as_deref(), Some("still to upgrade: n1"));
        assert_eq!(next_upgrade_step(&cluster([None, Some(6)])).as_deref(), Some("still to upgrade: n0"));
        assert!(next_upgrade_step(&cluster([Some(6), Some(6)])).is_some_and(|next| next.contains("--finalize")));
        assert_eq!(next_upgrade_step(&json!({"rules": 6, "members": [{"newest_rules": 6}]})), None);
        assert_eq!(
            next_upgrade_step(&json!({"rules": 5, "members": [{"id": 1, "name": "n1"}]})),
            None,
            "an older node"
        );
    }
}
