//! The ticket of a standby: before and after the rules that introduce it, and while the cluster forms.

use std::sync::Arc;

use quartermaster_core::domain::cluster::node::{CreateTicket, TicketCommand};
use quartermaster_core::domain::command::Command;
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

#[tokio::test]
async fn a_ticket_does_not_take_the_id_of_a_prepared_voter() {
    let mut estate = Estate::new();
    Arc::get_mut(&mut estate.cluster.context).unwrap().last_prepared_node = 3;
    let ticket = |standby: bool| json!({"secret_hash": "ab".repeat(32), "standby": standby});

    for _voter in [2, 3] {
        for standby in [true, false] {
            let refusal = estate.ask(503, "POST cluster/tickets", ticket(standby)).await;
            assert!(refusal.to_string().contains("the cluster is still forming"), "{refusal}");
        }
        estate.run(Command::Ticket(TicketCommand::Create(CreateTicket { hash: [1; 32], ttl_ms: 1_000 })));
    }
    assert_eq!(estate.ask(201, "POST cluster/tickets", ticket(true)).await["node"], 4);
}
