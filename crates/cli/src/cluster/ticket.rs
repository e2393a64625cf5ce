//! Adds a node to a cluster: the operator creates a ticket, and the new node joins with it.

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use quartermaster_client::{Client, Request, types};
use quartermaster_core::domain::cluster::node::NodeAddress;
use quartermaster_core::domain::name::{hex, is_name, sha256};
use quartermaster_replica::identity::{ClusterCa, Secret, Ticket, TicketMember};
use quartermaster_server::config::NodeFile;
use quartermaster_server::node;
use quartermaster_types::duration;
use serde_json::json;
use tokio::time::Instant;

use super::begun::EmptyDir;
use super::found::{certify, write_node};
use super::next_step::NewNode;
use super::{check_peer, host, with_loopback};
use crate::print::{self, Field, Kind};
use crate::{Context, Failure, new_credential};

/// Random bytes of a ticket's secret.
pub(super) const SECRET_BYTES: usize = 32;

/// Creates a ticket.
#[derive(Debug, Args)]
pub(crate) struct TicketArgs {
    /// Directory of the cluster's CA
    #[arg(long, value_name = "DIR")]
    operator_dir: PathBuf,
    /// File for the ticket; it holds private keys, so give it only to the new node's operator
    #[arg(long, value_name = "FILE")]
    out: PathBuf,
    /// How long it is valid
    #[arg(long, value_name = "TIME", value_parser = duration::parse, default_value = "24h")]
    ttl: Duration,
    /// A name or address in the API's certificate, besides loopback's; may be given several times
    #[arg(long = "host", value_name = "HOST", value_delimiter = ',')]
    hosts: Vec<String>,
}

impl TicketArgs {
    /// Gets a new node id from the cluster, and creates its certificates.
    pub(crate) async fn run(self, context: &Context) -> Result<(), Failure> {
        let authority = ClusterCa::load(&self.operator_dir)?;
        let hosts = with_loopback(self.hosts);
        new_credential::check_writable(&self.out)?;
        let client = context.client.connect()?;
        let (ticket, expires) = request(&client, &authority, self.ttl, &hosts).await?;
        let output = json!({ "node": ticket.node, "expires": expires, "ticket_file": self.out, "hosts": hosts });
        const FIELDS: [Field; 4] = [
            ("Node", "/node", Kind::Plain),
            ("Expires", "/expires", Kind::Plain),
            ("Ticket", "/ticket_file", Kind::Plain),
            ("Hosts", "/hosts", Kind::Plain),
        ];
        let written = ticket.write(&self.out).map_err(Failure::from);
        let shown = written.and_then(|()| new_credential::keep_if_shown(&self.out, context.out.one(&output, &FIELDS)));
        if let Err(failure) = shown {
            return Err(new_credential::revoke_ticket(&client, ticket.node, failure).await);
        }
        context.out.say(&format!("on the new node: quartermaster cluster join --ticket {} …", self.out.display()));
        Ok(())
    }
}

/// Joins a cluster with a ticket.
#[derive(Debug, Args)]
pub(crate) struct Join {
    /// The ticket
    #[arg(long, value_name = "FILE")]
    ticket: PathBuf,
    /// The new node's data directory; must not exist yet, or be empty
    #[arg(long, value_name = "DIR")]
    data_dir: PathBuf,
    /// The node's name
    #[arg(long)]
    node_name: String,
    /// The node's address for other nodes
    #[arg(long, value_name = "HOST:PORT")]
    peer: String,
    /// The node's URL for clients
    #[arg(long, value_name = "URL")]
    api: String,
    /// The cluster's nodes connect to each other without TLS, on loopback
    #[arg(long)]
    plain_peers: bool,
}

impl Join {
    /// Adds the node to the cluster, then creates its data directory.
    pub(crate) async fn run(self, context: &Context) -> Result<(), Failure> {
        if !is_name(&self.node_name) {
            return Err(Failure::usage("--node-name: 1 to 100 characters, no `/` and no control characters"));
        }
        check_peer(&self.peer)?;
        host(&self.api)?;
        let ticket = Ticket::read(&self.ticket)?;
        // An interrupted join needs it again.
        quartermaster_replica::durable::sync_foreign(&self.ticket);
        let dir = EmptyDir::make(&self.data_dir)?;
        let address = NodeAddress {
            name: self.node_name.as_str().into(),
            peer: self.peer.as_str().into(),
            api: self.api.as_str().into(),
        };
        let progress = print::spinner(format!("asking the cluster to add node {}", ticket.node));
        let joined = node::join(&ticket, &address, self.plain_peers, Instant::now() + context.client.timeout()).await;
        progress.finish_and_clear();
        joined.map_err(|error| {
            let hint = "is a member reachable from here, and is the ticket still valid? quartermaster cluster status";
            Failure::failed(error.to_string()).hint(hint)
        })?;
        let file = dir.fill(NodeFile::JOIN_BEGUN, "", || write_joined(&self.data_dir, &ticket, &address))?;
        let output = json!({ "node": file.node, "cluster_id": file.cluster, "data_dir": self.data_dir });
        const FIELDS: [Field; 3] = [
            ("Node", "/node", Kind::Plain),
            ("Cluster", "/cluster_id", Kind::Plain),
            ("Data", "/data_dir", Kind::Plain),
        ];
        context.out.one(&output, &FIELDS)?;
        let (data_dir, plain_peers) = (&self.data_dir, self.plain_peers);
        context.out.say(&NewNode { data_dir, peer: &file.peer, api: &file.api, plain_peers }.next_step());
        context.out.say(&format!("then let it vote: quartermaster cluster promote {}", file.node));
        Ok(())
    }
}

/// Random bytes in hexadecimal.
pub(super) fn random_hex(bytes: usize) -> Result<String, Failure> {
    let mut random = vec![0; bytes];
    aws_lc_rs::rand::fill(&mut random).map_err(|_unspecified| Failure::failed("the machine has no randomness"))?;
    Ok(hex(&random))
}

/// Asks the cluster for a ticket. Returns it with the time at which it expires.
pub(super) async fn request(
    client: &Client,
    authority: &ClusterCa,
    ttl: Duration,
    hosts: &[String],
) -> Result<(Ticket, types::Timestamp), Failure> {
    let secret = random_hex(SECRET_BYTES)?;
    let body = json!({
        "secret_hash": hex(&sha256(&[secret.as_bytes()])),
        "ttl_ms": duration::millis(ttl),
    });
    let granted: types::Ticket = client.send(Request::post(["cluster", "tickets"]).json(&body)).await?.read()?;
    let (node, expires) = (granted.node, granted.expires);
    match complete(granted, secret, authority, hosts) {
        Ok(ticket) => Ok((ticket, expires)),
        Err(failure) => Err(new_credential::revoke_ticket(client, node, failure).await),
    }
}

/// Adds the secret and the certificates to what the cluster has granted.
fn complete(
    granted: types::Ticket,
    secret: String,
    authority: &ClusterCa,
    hosts: &[String],
) -> Result<Ticket, Failure> {
    if !authority.is_of(granted.authority.as_deref().unwrap_or(&granted.cluster_id)) {
        let cluster = granted.cluster_id;
        return Err(Failure::usage(format!("the CA in --operator-dir is not that of cluster {cluster}")));
    }
    let member = |types::Member { id, name, peer, api, .. }| TicketMember { id, name, peer, api };
    Ok(Ticket {
        cluster: granted.cluster_id,
        node: granted.node,
        secret: Secret::new(secret),
        members: granted.members.into_iter().map(member).collect(),
        identity: certify(authority, granted.node, hosts)?,
    })
}

/// Fills the data directory of a node that has joined with this ticket.
pub(super) fn write_joined(data_dir: &Path, ticket: &Ticket, address: &NodeAddress) -> Result<NodeFile, Failure> {
    let file = NodeFile {
        cluster: ticket.cluster.clone(),
        node: ticket.node,
        name: address.name.to_string(),
        peer: address.peer.to_string(),
        api: address.api.to_string(),
        needs_a_quartermaster_that_knows_rules: None,
    };
    node::create(data_dir, None)?;
    write_node(data_dir, &ticket.identity, &file)?;
    Ok(file)
}
