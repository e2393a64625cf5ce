//! Slave patterns, pool owners and headroom on the command line.

use std::fs;

use quartermaster_testkit::Output;
use serde_json::json;

use crate::cli::config::{apply, export, licensed};
use crate::harness::Cluster;
use crate::harness::node::quartermaster;

const TEAMS: &str = "
[users.ann]
[users.agent]
roles = ['reporter']
slave = 'web@*'
[user_groups.team]
members = ['ann']
[pools.web]
quota = '1MB'
slaves = ['web@*']
owner = 'team'
[pools.shop]
quota = '1MB'
slaves = ['shop@*']
";

fn run_as(cluster: &Cluster, user: &str, line: &str) -> Output {
    let token = cluster.write("POST", "/api/v1/tokens", &json!({"user": user}));
    fs::write(cluster.path("user.token"), token["token"].as_str().expect("a token")).expect("written");
    cluster.with_token("user.token", quartermaster(line)).run()
}

#[test]
fn a_reporter_and_an_owner_see_that_their_pool_is_over() {
    let cluster = licensed();
    apply(&cluster, TEAMS, "").succeeds().prints_words("owner team");
    for (user, line, code, text) in [
        ("agent", "usage report --slave web@a --sequence 1 --bytes 2MB", 0, "accepted web"),
        ("agent", "usage headroom", 0, "web@* web over 2 MB 1 MB 0 B"),
        ("agent", "usage headroom web@new shop@a", 4, "this user cannot report for shop@a"),
        ("ann", "pool list", 0, "web enterprise 1 MB 2 MB over"),
        ("ann", "pool show web", 0, "State over"),
        ("ann", "pool show shop", 4, "view"),
        ("ann", "slave list", 0, "web@a web 2 MB"),
        ("ann", "usage history --pool web", 0, "(all) 2 MB 1 MB yes"),
        ("ann", "usage history --top --pool web", 0, "over the pool's quota of 1 MB"),
    ] {
        run_as(&cluster, user, line).exits(code).prints_words(text);
    }
    let metrics = cluster.nodes[0].request("GET", "/metrics", &cluster.token, b"").expect("metrics");
    let metrics = metrics.text();
    assert!(metrics.contains(r#"quartermaster_pool_info{stack="enterprise",pool="web",owner="team"} 1"#), "{metrics}");
}

#[test]
fn a_file_sets_and_removes_owners() {
    let cluster = licensed();
    apply(&cluster, TEAMS, "").succeeds();
    apply(&cluster, export(&cluster), "--check").succeeds().prints_words("nothing to change");
    apply(&cluster, "pools.shop.owner = 'taem'", "").exits(2).prints_words("user group taem would not exist");
    cluster.run("pool edit shop --owner team").succeeds().prints_words("Owner team");
    apply(&cluster, "pools.shop.quota = '2MB'\npools.web.owner = ''", "").succeeds().prints_words("applied 2 steps");
    assert_eq!(
        ["shop", "web"].map(|pool| cluster.get(0, &format!("/api/v1/pools/{pool}"))["owner"].clone()),
        [json!("team"), json!(null)]
    );
    apply(&cluster, "[user_groups]\n[pools.shop]", "--prune=user_groups").succeeds().prints_words("owner team →");
}
