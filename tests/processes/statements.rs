//! The `statement` and `renewals` commands, in each output format.

use serde_json::{Value, json};

use super::harness::Cluster;

#[test]
fn statements_and_renewals_survive_a_restart_and_print_in_every_format() {
    let mut cluster = Cluster::licensed(1);
    cluster.install(&cluster.signed(&json!({"label": "Solver", "seats": [{"type": "cad", "count": 10}]})));
    assert!(cluster.cli(&["pool", "create", "web", "--quota", "1MB", "--slave", "A"]).status.success());
    cluster.report("A", 300);
    cluster.report("B", 100);
    cluster.write("POST", "/api/v1/sessions", &json!({"type": "cad"}));
    cluster.nodes[0].stop();
    cluster.nodes[0].start();
    cluster.wait_ready(0);
    cluster.report("B", 0);

    let run = |arguments: &str| {
        let output = cluster.cli(&format!("{arguments} --from 2020-01-01").split(' ').collect::<Vec<_>>());
        assert!(output.status.success(), "{output:?}");
        assert!(String::from_utf8_lossy(&output.stderr).contains("note: Volume is only available from"), "{output:?}");
        String::from_utf8_lossy(&output.stdout).split_whitespace().collect::<Vec<_>>().join(" ")
    };
    for (arguments, expected) in [
        ("statement --cost 10", "75.0%"),
        ("statement --cost 10", "0 7.50 auto_generated_pool_enterprise"),
        ("statement", "(no group)"),
        ("statement --cost 10 -o csv", "\"web\",300,,75.0000,7.50,"),
        ("renewals", "9 of 10 were never used"),
        ("renewals --within 30d -o csv", "\"seat_type\",\"cad\""),
    ] {
        let output = run(arguments);
        assert!(output.contains(expected), "{arguments}: {output}");
    }
    let statement: Value = serde_json::from_str(&run("statement --stack Enterprise -o json")).expect("JSON");
    assert_eq!((&statement["used_bytes"], &statement["seat_types"]), (&json!(400), &json!([])));
    assert_eq!(cluster.cli(&["statement", "--cost", "1,200"]).status.code(), Some(2));
}
