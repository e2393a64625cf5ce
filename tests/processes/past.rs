//! `--at` and `journal explain` against a real node.

use serde_json::Value;

use crate::harness::Cluster;

#[test]
fn as_of_queries_show_earlier_state_and_print_its_time() {
    let mut cluster = Cluster::licensed(1);
    cluster.report("s1", 100);
    let then = cluster.view(0)["applied_seq"].to_string();
    cluster.report("s1", 11);
    let run = |command: &str| {
        let output = cluster.cli(&command.split(' ').chain(["--at", &then]).collect::<Vec<_>>());
        let text = |bytes| String::from_utf8(bytes).expect("is text");
        (output.status.code(), text(output.stdout), text(output.stderr))
    };
    let json = |command: &str| serde_json::from_str::<Value>(&run(&format!("{command} -o json")).1).expect("JSON");
    assert_eq!(json("slave show s1")["used_bytes"], 100);
    assert_eq!(json("journal tail -n 1")["seq"].to_string(), then);
    let status = json("status");
    assert!(status["healthy"].is_null() && status["cluster"]["leader"].is_null(), "{status}");
    let lists = "cluster group key license message pool role seat slave stack token user user-group".split(' ');
    let others = ["status", "cluster status", "settings show", "usage history", "seat sessions"].map(str::to_owned);
    for command in lists.map(|noun| format!("{noun} list")).chain(others) {
        let (code, _, said) = run(&command);
        assert!(code == Some(0) && said.contains(&format!("as of record {then}, ")), "{command}: {said}");
    }
    for command in ["slave forget s1", "journal tail --follow", "health readyz"] {
        assert_eq!(run(command).0, Some(2), "{command}");
    }
    let (_, text, _) = run(&format!("journal explain {then}"));
    assert!(text.contains("report is counted once") && text.contains("At that time: slaves"), "{text}");
}
