//! `slave forget --silent-for`.

use quartermaster_testkit::wait_for_text;
use serde_json::json;

use crate::harness::Cluster;

#[test]
fn silent_slaves_are_found_beyond_the_first_page() {
    let cluster = Cluster::licensed(1);
    let reports: Vec<_> =
        (0..2_001).map(|nth| json!({"slave": format!("S{nth}"), "sequence": 1, "rows": [{"bytes": 1}]})).collect();
    cluster.write("POST", "/api/v1/usage", &json!({"reports": reports}));
    wait_for_text("forget 2001 slaves", || cluster.run("slave forget --silent-for 1s").text());
}
