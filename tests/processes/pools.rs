//! Slave patterns, pool owners and headroom on the command line.

use std::fs;
use std::process::Output;

use serde_json::json;

use crate::config::{apply, export, licensed, run};
use crate::harness::{Cluster, offline};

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
    let file = cluster.path("user.token").display().to_string();
    fs::write(&file, token["token"].as_str().expect("a token")).expect("written");
    let address = format!("http://{}", cluster.nodes[0].api);
    offline(&line.split(' ').chain(["--addr", &address, "--token-file", &file]).collect::<Vec<_>>())
}

/// Checks the exit code, and that the output contains a text when whitespace is collapsed.
#[track_caller]
fn expect(output: &Output, code: i32, text: &str) {
    let all = String::from_utf8_lossy(&[&output.stdout[..], &output.stderr].concat()).into_owned();
    let all = all.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(output.status.code() == Some(code) && all.contains(text), "{output:?}");
}

#[test]
fn a_reporter_and_an_owner_see_that_their_pool_is_over() {
    let cluster = licensed();
    expect(&apply(&cluster, TEAMS, &[]), 0, "owner team");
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
        expect(&run_as(&cluster, user, line), code, text);
    }
    let metrics = cluster.nodes[0].ask("GET", "/metrics", &cluster.token, b"").expect("metrics");
    let metrics = String::from_utf8_lossy(&metrics.body);
    assert!(metrics.contains(r#"quartermaster_pool_info{stack="enterprise",pool="web",owner="team"} 1"#), "{metrics}");
}

#[test]
fn a_file_sets_and_removes_owners() {
    let cluster = licensed();
    expect(&apply(&cluster, TEAMS, &[]), 0, "");
    expect(&apply(&cluster, export(&cluster), &["--check"]), 0, "nothing to change");
    expect(&apply(&cluster, "pools.shop.owner = 'taem'", &[]), 2, "user group taem would not exist");
    expect(&run(&cluster, &["pool", "edit", "shop", "--owner", "team"]), 0, "Owner team");
    expect(&apply(&cluster, "pools.shop.quota = '2MB'\npools.web.owner = ''", &[]), 0, "applied 2 steps");
    assert_eq!(
        ["shop", "web"].map(|pool| cluster.get(0, &format!("/api/v1/pools/{pool}"))["owner"].clone()),
        [json!("team"), json!(null)]
    );
    expect(&apply(&cluster, "[user_groups]\n[pools.shop]", &["--prune=user_groups"]), 0, "owner team →");
}
