//! `pool import`, for the pools that Splunk no longer has. `guides::splunk` follows them over several days.

use std::fs;

use quartermaster_testkit::Output;
use serde_json::{Value, json};

use super::import;
use crate::harness::splunk_manager::{GB, Indexer, Manager, fixed_sourcetype_license, guid};
use crate::harness::{Cluster, DEFAULT_POOL};

/// Returns a cluster that has imported the pools `web` and `shop`, which have 10 GB and one indexer each.
fn imported(prepare: impl FnOnce(&mut Manager)) -> (Cluster, Manager) {
    let mut splunk = Manager::new("UTC");
    splunk.pools.extend([("web", Some(10)), ("shop", Some(10))]);
    splunk.indexers.extend([Indexer::new(1, "web"), Indexer::new(2, "shop")]);
    prepare(&mut splunk);

    let cluster = Cluster::start(1);
    import(&cluster, &[&splunk.response("licenses")], "").succeeds();
    import_pools(&cluster, &splunk).succeeds();
    (cluster, splunk)
}

fn import_pools(cluster: &Cluster, splunk: &Manager) -> Output {
    for list in ["pools", "peers"] {
        fs::write(cluster.path(list), splunk.response(list).to_string()).unwrap();
    }
    cluster.run("pool import pools peers")
}

fn pool(cluster: &Cluster, name: &str) -> Value {
    cluster.get(0, &format!("/api/v1/pools/{name}"))
}

fn quotas<const N: usize>(cluster: &Cluster, names: [&str; N]) -> [u64; N] {
    names.map(|name| pool(cluster, name)["effective_quota_bytes"].as_u64().unwrap() / GB)
}

#[test]
fn a_renamed_pool_keeps_only_todays_usage() {
    let (mut cluster, mut splunk) = imported(|_| {});
    cluster.report(&guid(1), 4 * GB);

    splunk.replace_pool("web", "online");
    import_pools(&cluster, &splunk).succeeds();
    assert_eq!(quotas(&cluster, ["web", "online", DEFAULT_POOL]), [4, 6, 80]);
    import_pools(&cluster, &splunk).succeeds().prints("nothing to change");
    cluster.run("status --check --ignore disk_nearly_full --ignore no_backup").succeeds();

    // A pool that has used more than would be left gets Splunk's whole quota.
    cluster.report(&guid(2), 3 * GB);
    cluster.report(&guid(1), 5 * GB);
    splunk.replace_pool("shop", "online");
    import_pools(&cluster, &splunk).succeeds();
    assert_eq!(quotas(&cluster, ["web", "shop", "online"]), [4, 3, 10]);
}

#[test]
fn a_renamed_pool_fits_into_a_full_stack() {
    let (mut cluster, mut splunk) = imported(|splunk| splunk.pools.extend([("web", Some(90))]));
    cluster.report(&guid(1), 4 * GB);

    splunk.replace_pool("web", "online");
    import_pools(&cluster, &splunk).succeeds();
    assert_eq!(quotas(&cluster, ["web", "online", "shop"]), [4, 86, 10]);
}

#[test]
fn a_sites_own_pools_keep_their_quotas() {
    let (mut cluster, splunk) = imported(|_| {});
    let [active, idle] = [guid(7), guid(8)];
    for (name, slaves) in [
        ("prepared", String::new()),
        ("pattern", format!("--slave db-* --slave {}", guid(6))),
        ("named", "--slave mail".to_owned()),
        ("active", format!("--slave {active}")),
        ("retired", format!("--slave {idle}")),
    ] {
        cluster.run(&format!("pool create {name} --quota 5GB {slaves}")).succeeds();
    }
    cluster.report("mail", 1);
    cluster.report(&active, 0);

    import_pools(&cluster, &splunk).succeeds();
    assert_eq!(quotas(&cluster, ["prepared", "pattern", "named", "active", "retired"]), [5, 5, 5, 5, 0]);
}

#[test]
fn an_indexer_whose_pool_is_left_out_keeps_its_listing() {
    let (mut cluster, mut splunk) = imported(|splunk| splunk.licenses.push(fixed_sourcetype_license()));
    cluster.report(&guid(1), GB);

    splunk.replace_pool("web", "online");
    splunk.pools.insert("online", Some(500));
    import_pools(&cluster, &splunk).exits(6).prints("pool online is left out");
    assert_eq!((&pool(&cluster, "web")["slaves"], quotas(&cluster, ["web"])), (&json!([guid(1)]), [10]));
    assert_eq!(cluster.get(0, &format!("/api/v1/slaves/{}", guid(1)))["pool"], "web");
}

#[test]
fn a_file_with_too_many_values_is_refused_before_it_is_parsed() {
    let cluster = Cluster::empty();
    for (item, count, message) in [("0,", 4_000_001, "4000000 values"), ("{},", 800_001, "800000 objects and lists")] {
        // The list is not closed, so a parser would call it truncated.
        fs::write(cluster.path("pools"), format!("{{\"entry\":[{}", item.repeat(count))).unwrap();
        let address = quartermaster_testkit::free_address();
        cluster.anonymous(&format!("pool import pools --addr http://{address}")).run().exits(2).prints(message);
    }
}
