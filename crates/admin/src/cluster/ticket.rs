//! `cluster ticket` and `cluster join`: the operator creates a ticket, and a new node joins the cluster with it.
//!
//! The cluster grants the node's id, and the certificates are signed locally, because only the operator has the CA's
//! key.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use quartermaster_client::types::Member;
use quartermaster_client::{Client, types};
use quartermaster_core::domain::cluster::node::NodeAddress;
use quartermaster_presentation::health::distrusts;
use quartermaster_server::config::NodeFile;
use quartermaster_server::node;
use quartermaster_server::setup::{
    EmptyDir, Grant, NodeRef, api_host, check_name, check_peer, with_loopback, write_joined,
};
use quartermaster_system::identity::{ClusterCa, NodeIdentity, Signer, Ticket, site, sites};
use serde_json::json;
use tokio::time::Instant;

use super::hosts;
use super::lifetime::Lifetime;
use super::next_step::NewNode;
use crate::exit::failure;
use crate::print::{self, Field, Kind};
use crate::{Context, Failure, ServerCommand, new_credential, warnings};

const TICKET_EXAMPLES: &str = "\
Examples:
  quartermaster cluster ticket --operator-dir operator --out n2.ticket --host 10.0.0.12";

/// Creates a ticket.
#[derive(Debug, Args)]
#[command(after_help = TICKET_EXAMPLES)]
pub(crate) struct TicketArgs {
    /// Directory of the cluster's CA
    #[arg(long, value_name = "DIR")]
    operator_dir: PathBuf,
    /// Output file for the ticket; it contains private keys, so give it only to the new node's operator
    #[arg(long, value_name = "FILE")]
    out: PathBuf,
    /// How long the ticket is valid
    #[arg(long, value_name = "TIME", value_parser = warnings::parse_duration, default_value = "24h")]
    ttl: Duration,
    /// Host name or address for the API certificate, in addition to loopback; may be given several times
    #[arg(long = "host", value_name = "HOST", value_delimiter = ',')]
    hosts: Vec<String>,
    #[command(flatten)]
    lifetime: Lifetime,
}

impl ServerCommand for TicketArgs {
    /// Gets a new node id from the cluster, and creates its certificates.
    async fn run(self, context: &Context) -> Result<(), Failure> {
        let authority = self.lifetime.load(&self.operator_dir)?;
        let hosts = with_loopback(self.hosts);
        new_credential::check_writable(&self.out)?;
        let client = context.client.connect()?;

        let standby = false;
        let (ticket, expires) = request(&client, &authority, self.ttl, &hosts, standby).await?;
        let output = json!({ "node": ticket.node, "expires": expires, "ticket_file": self.out, "hosts": hosts });
        const FIELDS: [Field; 4] = [
            ("Node", "/node", Kind::Plain),
            ("Expires", "/expires", Kind::Time),
            ("Ticket", "/ticket_file", Kind::Plain),
            ("Hosts", "/hosts", Kind::Plain),
        ];

        let written = ticket.write(&self.out).map_err(Failure::from);
        let shown = written.and_then(|()| new_credential::keep_if_shown(&self.out, context.out.one(&output, &FIELDS)));
        if let Err(failure) = shown {
            return Err(new_credential::revoke_ticket(&client, ticket.node, failure).await);
        }

        hosts::record(&self.operator_dir, &authority, NodeRef { id: Some(ticket.node), name: None }, &hosts);
        context.out.say(&format!("on the new node: quartermaster cluster join --ticket {} …", self.out.display()));
        Ok(())
    }
}

const JOIN_EXAMPLES: &str = "\
Examples:
  quartermaster cluster join --ticket n2.ticket --data-dir n2 --node-name n2 \\
      --peer 10.0.0.12:8090 --api https://10.0.0.12:8089";

/// Joins a cluster with a ticket.
#[derive(Debug, Args)]
#[command(after_help = JOIN_EXAMPLES)]
pub(crate) struct Join {
    /// Ticket file
    #[arg(long, value_name = "FILE")]
    ticket: PathBuf,
    /// The new node's data directory; must be empty or not exist
    #[arg(long, value_name = "DIR")]
    data_dir: PathBuf,
    /// The node's name
    #[arg(long)]
    node_name: String,
    /// Address at which other nodes reach this node
    #[arg(long, value_name = "HOST:PORT")]
    peer: String,
    /// URL at which clients reach this node
    #[arg(long, value_name = "URL")]
    api: String,
    /// Connect to the other nodes without TLS (loopback addresses only)
    #[arg(long)]
    plain_peers: bool,
}

impl ServerCommand for Join {
    /// Adds the node to the cluster, then creates its data directory.
    async fn run(self, context: &Context) -> Result<(), Failure> {
        check_name("--node-name", &self.node_name).map_err(failure)?;
        check_peer(&self.peer).map_err(failure)?;
        api_host(&self.api).map_err(failure)?;

        let ticket = Ticket::read(&self.ticket)?;
        // The ticket must survive a power failure, because an interrupted join needs it again.
        quartermaster_system::durable::sync_foreign(&self.ticket);
        let dir = EmptyDir::create(&self.data_dir).map_err(failure)?;
        let address = NodeAddress {
            name: self.node_name.as_str().into(),
            peer: self.peer.as_str().into(),
            api: self.api.as_str().into(),
        };

        let progress = print::spinner(format!("asking the cluster to add node {}", ticket.node));
        let joined = node::join(&ticket, &address, self.plain_peers, Instant::now() + context.client.timeout()).await;
        progress.finish_and_clear();
        joined.map_err(|error| {
            let hint =
                "check that a member is reachable from here and that the ticket is still valid: quartermaster status";
            Failure::failed(error.to_string()).hint(hint)
        })?;

        // An empty marker file exists while the directory is filled, so that the next run can clean up after an
        // interrupted one.
        let file = dir.fill(NodeFile::JOIN_BEGUN, "", failure, || {
            write_joined(&self.data_dir, &ticket, &address).map_err(failure)
        })?;

        let output = json!({ "node": file.node, "cluster_id": file.cluster, "data_dir": self.data_dir });
        const FIELDS: [Field; 3] = [
            ("Node", "/node", Kind::Plain),
            ("Cluster", "/cluster_id", Kind::Plain),
            ("Data", "/data_dir", Kind::Plain),
        ];
        context.out.one(&output, &FIELDS)?;
        let new_node =
            NewNode { data_dir: &self.data_dir, peer: &file.peer, api: &file.api, plain_peers: self.plain_peers };
        context.out.say(&new_node.next_step());
        context.out.say(&format!("then make it a voter: quartermaster cluster promote {}", file.node));
        Ok(())
    }
}

/// Creates a ticket, and returns it with its expiry time.
pub(super) async fn request(
    client: &Client,
    authority: &ClusterCa,
    ttl: Duration,
    hosts: &[String],
    standby: bool,
) -> Result<(Ticket, types::Timestamp), Failure> {
    let grant = Grant::request(client, ttl, standby).await.map_err(failure)?;
    let types::Ticket { node, expires, .. } = grant.granted;
    let members = grant.granted.members.clone();

    let ticket = grant.into_ticket(authority, hosts).map_err(failure);
    match ticket.and_then(|ticket| check_trust(&ticket.identity, &members).map(|()| ticket)) {
        Ok(ticket) => Ok((ticket, expires)),
        Err(failure) => Err(new_credential::revoke_ticket(client, node, failure).await),
    }
}

/// Checks that a new node with this identity and the members would accept each other's certificates. Members that are
/// down are assumed to agree.
pub(super) fn check_trust<'a>(
    identity: &NodeIdentity,
    members: impl IntoIterator<Item = &'a Member>,
) -> Result<(), Failure> {
    // A CA is identified by its site. The new node is described like a member, by the CA that has signed its
    // certificates and those that it trusts, so that both directions can be checked alike.
    let Some(issuer) = Signer::new(identity)?.authority().map(site).transpose()? else {
        return Err(Failure::usage("ca-key.pem in --operator-dir does not belong to any CA in ca.pem")
            .hint("copy both files from the same operator directory"));
    };
    let new = Member {
        certificates_site: Some(hex::encode(issuer)),
        trusted_sites: sites(&identity.ca)?.iter().map(hex::encode).collect(),
        ..Member::default()
    };

    for member in members {
        let name = &member.name;
        let problem = if distrusts(member, &new) {
            format!("node {name} does not trust the CA in --operator-dir")
        } else if distrusts(&new, member) {
            format!("ca.pem in --operator-dir lacks the CA that node {name} uses")
        } else {
            continue;
        };
        return Err(Failure::usage(format!("{problem}, so a new node could not join")).hint(
            "pass the --operator-dir of the current CA, or finish \"A new CA\" in docs/operate/certificates.md first",
        ));
    }
    Ok(())
}
