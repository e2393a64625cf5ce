//! Signing in to a restored cluster, while its original runs and after it is gone.

use std::fs;

use serde_json::json;

use crate::harness::{ADMIN, Cluster};

#[test]
fn a_copy_takes_over_a_context_only_if_it_is_named_or_the_original_is_gone() {
    let mut cluster = Cluster::unformed();
    cluster.start_all();
    let (original_id, _) = cluster.wait_until_formed();
    cluster.run("backup save test.backup").succeeds();

    let mut copy = cluster.new_node("copy");
    copy.encrypted = true;
    let restore = cluster.anonymous("cluster restore test.backup --operator-dir setup/operator -o json");
    let copy_id = restore.args(copy.setup_flags()).run().succeeds().json()["cluster_id"].clone();
    copy.start();
    copy.wait_ready();

    let login = |cluster: &Cluster, options: &str| {
        let credentials = format!("--ca setup/operator/ca.pem --user {ADMIN} --password-file setup/admin.password");
        cluster.anonymous(&format!("login {credentials} --addr {options}")).run()
    };
    login(&cluster, &cluster.nodes[0].url()).succeeds();
    let status = cluster.anonymous("status -o json").run().json();
    let name = status["cluster"]["name"].as_str().unwrap();
    let reached = |cluster: &Cluster| {
        cluster.anonymous(&format!("status --context {name} -o json")).run().json()["cluster"]["cluster_id"].clone()
    };
    let file = cluster.path("home/.config/quartermaster/contexts.toml");
    let saved = fs::read_to_string(&file).unwrap();
    let kept = format!("context {name} was kept unchanged");

    login(&cluster, &copy.url()).succeeds().prints(&kept).prints(&format!("now using context {name}@{}", copy.api));
    assert_eq!(reached(&cluster), original_id);
    assert!(fs::read_to_string(&file).unwrap().contains(&saved[saved.find("[contexts.").unwrap()..]));

    cluster.anonymous("pool list").run().exits(2).prints("saved logins");

    // The copy accepts the same credentials, and an address that does not respond is no cluster.
    let check = |other: &str| cluster.run(&format!("status --check --addr {other}"));
    check(&format!("{},{}", cluster.nodes[0].url(), copy.url())).exits(2).prints("lead to 2 clusters");
    check(&format!("{},https://127.0.0.1:1", cluster.nodes[0].url())).does_not_print("clusters");

    // A second login to one cluster stops no script, even if the file lacks its id.
    fs::write(&file, &saved).unwrap();
    login(&cluster, &format!("{} --context other --discovery off", cluster.nodes[1].url())).succeeds();
    cluster.anonymous("pool list").run().succeeds();
    let text = fs::read_to_string(&file).unwrap();
    fs::write(&file, text.replacen(&format!("cluster_id = {}", json!(original_id)), "", 1)).unwrap();
    cluster.anonymous("pool list").run().succeeds();

    fs::write(&file, &saved).unwrap();
    login(&cluster, &format!("{} --context {name}", copy.url())).succeeds().does_not_print(&kept);
    assert_eq!(reached(&cluster), copy_id);

    // Another node of the original is not another cluster.
    fs::write(&file, &saved).unwrap();
    login(&cluster, &cluster.nodes[1].url()).succeeds().prints(&format!("now using context {name}\n"));

    // The context's only address is down, but its other members respond.
    fs::write(&file, &saved).unwrap();
    cluster.nodes[0].kill();
    login(&cluster, &copy.url()).succeeds().prints(&kept);
    assert_eq!(reached(&cluster), original_id);

    fs::write(&file, &saved).unwrap();
    cluster.kill_all();
    login(&cluster, &copy.url()).succeeds().prints(&format!("now using context {name}\n")).does_not_print(&kept);
    assert_eq!(reached(&cluster), copy_id);
}
