//! Finding a change among the records of a busy cluster.

use quartermaster_testkit::{Command, MockServer, Reaction, Response, require};
use serde_json::json;

use crate::harness::Cluster;
use crate::harness::node::{BINARY, quartermaster};

#[test]
fn a_list_of_only_reports_or_jobs_names_the_filter_that_finds_the_edit() {
    let mut cluster = Cluster::licensed(1);
    let pool = json!({"name": "web", "stack": "enterprise", "quota": "1GB", "slaves": ["web-1"]});
    cluster.write("POST", "/api/v1/pools", &pool);
    cluster.write("PATCH", "/api/v1/pools/web", &json!({"quota": "2GB"}));
    cluster.install(&cluster.signed(&json!({"label": "seats", "seats": [{"type": "sim", "count": 1}]})));
    cluster.write("PATCH", "/api/v1/seats/sim", &json!({"per_user": 1}));
    cluster.run("journal tail --object web").does_not_print("note:");

    for _ in 0..21 {
        cluster.report("web-1", 1);
        let seat = cluster.write("POST", "/api/v1/sessions", &json!({"type": "sim"}))["seat"].clone();
        assert_eq!(cluster.request_any("DELETE", &format!("/api/v1/sessions/{seat}"), b"").status, 204);
    }

    cluster.run("journal tail --object web").prints_to_stderr("add --audit").does_not_print("edit_pool");
    cluster.run("journal tail --object web --audit").prints_to_stdout("edit_pool").does_not_print("note:");
    cluster.run("journal tail --object sim --audit").prints_to_stderr("--kind set_seat_rules");
    cluster.run("journal tail --object sim --kind set_seat_rules").prints_to_stdout("set_seat_rules");
    cluster.run("journal tail --kind report_usage -n 20").does_not_print("note:");
}

#[test]
fn only_a_search_for_a_pool_or_a_slave_reads_reports_unasked() {
    let mut cluster = Cluster::licensed(1);
    cluster.write(
        "POST",
        "/api/v1/pools",
        &json!({"name": "web", "stack": "enterprise", "quota": "1GB", "slaves": ["web-1"]}),
    );
    cluster.report("web-1", 1);
    cluster.write("PATCH", "/api/v1/slaves/web-1", &json!({"label": "front"}));

    for filter in ["--object web", "--object web-1", "--object front", "--actor admin --kind report_usage"] {
        cluster.run(&format!("journal tail {filter}")).prints_to_stdout("report_usage").does_not_print("only audit");
    }
    for filter in ["--actor admin", "--object enterprise", "--actor admin --object web"] {
        let output = cluster.run(&format!("journal tail {filter} -o json"));
        output.prints_to_stderr("only audit records").prints_to_stdout("\"audit\"").does_not_print("\"report_usage");
    }
}

#[test]
fn a_long_search_shows_its_progress_only_on_a_terminal() {
    require!(Program("script"));

    // A real node would need 50,000 records for a second page.
    let node = MockServer::start(|request| {
        let page = if request.target.contains(&format!("before={}", u64::MAX)) {
            json!({"cluster_id": "c", "records": [], "next": 100_000, "previous": 100_000})
        } else if request.target.contains("before=90000") {
            json!({"cluster_id": "c", "records": [], "next": 89_999, "previous": 40_000})
        } else {
            json!({"cluster_id": "c", "records": [{"seq": 7, "command": "edit_pool"}], "next": 39_999, "previous": 1})
        };
        Reaction::Respond(Response::new(200, page.to_string()).with_header("Quartermaster-Request-Id", 1))
    });

    let line = format!("journal tail --object web --before 90000 --addr {}", node.url);
    let on_terminal = Command::shell(format!("script -qec \"'{BINARY}' {line}\" /dev/null")).env("TERM", "xterm").run();
    on_terminal.succeeds().prints("searching the journal at record 40000").prints("edit_pool");
    quartermaster(&line).run().prints_to_stdout("edit_pool").does_not_print("searching");
}
