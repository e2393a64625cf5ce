//! The ticket of a standby, before and after the rules that introduce it.

use quartermaster_core::domain::state::RULES_18;
use serde_json::json;

use super::estate::Estate;

#[tokio::test]
async fn a_standby_is_refused_while_an_older_node_would_let_it_vote() {
    let estate = Estate::under(RULES_18);
    let ticket = |standby: bool| json!({"secret_hash": "ab".repeat(32), "standby": standby});

    let refusal = estate.ask(409, "POST cluster/tickets", ticket(true)).await;
    assert!(refusal.to_string().contains("a standby requires an upgrade of every node"), "{refusal}");
    assert_eq!(estate.ask(201, "POST cluster/tickets", ticket(false)).await["node"], 2);

    estate.cluster.upgrade();
    estate.ask(201, "POST cluster/tickets", ticket(true)).await;
    assert!(estate.cluster.in_memory.view().state.nodes.standbys.iter().eq(&[3]));
}
