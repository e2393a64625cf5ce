//! Errors and warnings use the flags, units and values that the user knows.

use serde_json::json;

use crate::harness::Cluster;

#[test]
fn errors_name_flags_and_units() {
    let mut cluster = Cluster::licensed(1);
    cluster.install(&cluster.signed(&json!({"label": "seats", "seats": [{"type": "sim", "count": 2}]})));
    cluster.write("PATCH", "/api/v1/seats/sim", &json!({"borrow_seats": 1}));
    cluster.write("POST", "/api/v1/sessions", &json!({"type": "sim"}));
    let pool = json!({"name": "web", "stack": "enterprise", "quota": "1GB", "slaves": ["web-1"]});
    cluster.write("POST", "/api/v1/pools", &pool);
    cluster.report("web-1", 5 << 20);
    let today = cluster.get(0, "/api/v1/usage/top")["day"].as_str().unwrap().to_owned();
    let adjust = format!("usage adjust --day {today} --pool web --subtract 30GB");

    for (line, expected) in [
        ("seat borrow sim --for 30d", "--for must be between 1s and 7d, not 30d"),
        ("seat rules sim --lease 1ms", "--lease must be between "),
        ("seat rules sim --place 1ms", "--place must be between "),
        ("seat rules sim --borrow-for 1ms", "--borrow-for must be between "),
        ("token create --ttl 5ms", "--ttl must be between 1s and "),
        ("settings set --report-interval 2h", "--report-interval must be between 1s and 1h, not 2h"),
        ("settings set --retention-bytes 1MB", "--retention-bytes must be between 64 MB and "),
        (
            "pool edit web --near-at 99%",
            "--near-at, which is below --close-at, must be between 0.01% and 97.99%, not 99%",
        ),
        ("pool open web --until 40d", "--until must be between 1h and 31d, not 40d"),
        (&format!("{adjust} --reason test"), "must be between 0 B and 5 MB, not 30 GB"),
        (&adjust, "invalid --reason: "),
        ("settings set --zone Europe/Berln", "unknown time zone"),
        ("journal tail --from 2030-01-02 --to 2030-01-01", "invalid --from: must not be later than --to"),
    ] {
        cluster.run(line).exits(6).prints_to_stderr(expected).does_not_print("_ms").does_not_print("schema");
    }
}

#[test]
fn filters_ignore_case_and_warn_once_about_an_unknown_value() {
    let mut cluster = Cluster::licensed(1);
    cluster.report("web-1", 1);

    cluster.run("slave list --state Active").succeeds().prints_to_stdout("web-1");
    cluster.run("journal tail --kind Install_License --outcome DONE").prints_to_stdout("install_license");
    for line in ["journal tail --after 0 --outcome denied", "seat sessions --state idle", "message list --severity x"] {
        let printed = cluster.run(line).succeeds().stderr();
        assert_eq!(printed.matches("expected one of").count(), 1, "{line}: {printed}");
    }
}
