//! Explains to the user of `seat run` why a request did not fail over to another node.

use crate::{Client, ClientError};

impl Client {
    /// Describes the addresses at which a request has failed, and why the client has used no others.
    pub(crate) fn explain_failure(&self, error: &ClientError) -> String {
        let attempts = error.tried();
        if attempts.is_empty() {
            return match error {
                ClientError::Refused { node, .. } => format!("{node} responded: {error}"),
                _ => error.to_string(),
            };
        }

        let mut tried: Vec<String> =
            attempts.iter().map(|attempt| format!("{} ({})", attempt.node, attempt.why)).collect();
        // A node has no attempt if the time ran out before its turn, or before it had passed its probe.
        for node in [self.nodes(), self.discovered_nodes()].concat() {
            if attempts.iter().all(|attempt| attempt.node != node) {
                tried.push(format!("{node} (not reached in time)"));
            }
        }
        format!("tried {}; {}", tried.join(", "), self.explain_unused_members())
    }

    fn explain_unused_members(&self) -> String {
        let Some(discovery) = &self.inner.discovery else {
            return "no other address is used, because discovery is off".to_owned();
        };

        let state = discovery.0.lock();
        if !state.untrusted.is_empty() {
            return format!(
                "there is no failover to {}, because a discovered node needs a certificate from the CA in --ca",
                state.untrusted.join(", ")
            );
        }

        let reason = if state.is_indirect {
            "no node announces a given address, which may therefore be that of a load balancer or a tunnel"
        } else if state.members.is_none() {
            "no node has listed the cluster's members"
        } else {
            "the cluster has listed no other members"
        };
        format!("no other address is used, because {reason}")
    }
}
