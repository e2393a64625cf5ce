//! `cluster`: creates a cluster, shows its state and changes its members.

pub(super) mod health;
mod rollout;
pub(super) mod settings;
pub(super) mod time;
pub(super) mod upgrade;

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Subcommand;
use quartermaster_client::types::{Cluster, MemberAddresses, MemberRole, NewLeader};
use quartermaster_client::{Client, ClientError, Request, short_id};
use quartermaster_presentation::address::{API_HINT, api_host, check_peer};
use quartermaster_presentation::fields::pointer;
use quartermaster_presentation::health::furthest;
use quartermaster_system::identity;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use super::print::{self, Field, Kind};
use super::{Context, Failure, Response, files, status};
use crate::server::{Server, ServerCommand as _};
use crate::warnings;

const EXAMPLES: &str = "\
Examples:
  quartermaster cluster prepare --name eu-1 --zone Europe/Berlin n1.example n2.example n3.example
  quartermaster cluster members
  quartermaster cluster prepare --replace n2.example
  quartermaster cluster promote n4
  quartermaster cluster transfer n2
  quartermaster cluster update n2 --peer 10.0.0.22:8090 --api https://10.0.0.22:8089
  quartermaster cluster remove n3
  quartermaster cluster site
  quartermaster cluster time
  quartermaster cluster upgrade";

#[derive(Debug, Subcommand)]
#[command(after_help = EXAMPLES)]
pub(super) enum ClusterCommand<S: Server> {
    /// Generate the files that nodes need to create a cluster, join one, replace a lost node or renew certificates
    Prepare(Box<S::Prepare>),
    /// Create a new, empty cluster manually, without prepared files (offline)
    Init(Box<S::Init>),
    /// Create a one-time ticket that lets a new node join
    Ticket(S::Ticket),
    /// Join a cluster with a ticket, and create the new node's data directory
    Join(S::Join),
    /// Reset an administrator's password, using the cluster's CA (offline)
    ResetAdmin(S::ResetAdmin),
    /// Issue new certificates for a node, or create a new CA (offline)
    Cert(S::Cert),
    /// Create a single-node cluster from a backup (offline)
    Restore(S::Restore),
    /// Recover from one surviving disk when a majority of the nodes is permanently lost (offline)
    Rescue(S::Rescue),
    /// Keep a node of the old cluster in service after a rescue that was a mistake (offline)
    IgnoreRescue(S::IgnoreRescue),
    /// Print the site id that vendors issue licenses for: a hash of the CA's public key
    Site {
        /// Read the id from this CA certificate, such as operator/ca.pem, instead of from the cluster
        file: Option<PathBuf>,
    },
    /// List the members
    #[command(visible_alias = "ls", aliases = ["list"])]
    Members,
    /// Promote a learner (non-voting member) or a standby to a voter once it has caught up
    Promote {
        /// Node id or name
        node: String,
        /// How long to wait for the node to catch up
        #[arg(long, value_name = "TIME", value_parser = warnings::parse_duration, default_value = "60s")]
        wait: Duration,
    },
    /// Remove a member permanently; its id is never reused
    #[command(visible_alias = "rm", aliases = ["delete"])]
    Remove {
        /// Node id or name
        node: String,
        /// Skip the confirmation prompt
        #[arg(short, long)]
        yes: bool,
    },
    /// Change the addresses of a member
    Update {
        /// Node id or name
        node: String,
        /// New address at which other nodes reach the member
        #[arg(long, value_name = "HOST:PORT", required_unless_present = "api")]
        peer: Option<String>,
        /// New URL at which clients reach the member
        #[arg(long, value_name = "URL")]
        api: Option<String>,
    },
    /// Transfer leadership to a voter
    Transfer {
        /// Node id or name
        node: String,
    },
    /// Show the progress of an upgrade; with --finalize, activate the new version's rules
    Upgrade(upgrade::Upgrade),
    /// Replace outdated Kubernetes pods one at a time, without losing the majority; the Helm chart runs this
    #[command(hide = true)]
    Rollout(rollout::Rollout),
    /// Compare cluster time with the nodes' clocks; with --accept, set cluster time to match the clocks
    Time(time::Time),
}

const MEMBERS: [Field; 13] = [
    ("ID", pointer!(Member.id), Kind::Plain),
    ("NAME", pointer!(Member.name), Kind::Plain),
    ("ROLE", pointer!(Member.role), Kind::Plain),
    ("PEER", pointer!(Member.peer), Kind::Plain),
    ("API", pointer!(Member.api), Kind::Plain),
    ("APPLIED", pointer!(Member.applied_seq), Kind::Plain),
    ("LAST CONTACT MS", pointer!(Member.last_contact_ms), Kind::Plain),
    ("DOWN SINCE", pointer!(Member.down_since), Kind::Time),
    ("BEHIND", pointer!(Member.behind_records), Kind::Plain),
    ("VERSION", pointer!(Member.version), Kind::Plain),
    ("DISK FREE", pointer!(Member.disk_free_bytes), Kind::Bytes),
    ("ROUND TRIP", pointer!(Member.round_trip_us), Kind::Micros),
    ("SYNC", pointer!(Member.sync_us), Kind::Micros),
];

/// Interval between checks of a learner's progress.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

impl<S: Server> ClusterCommand<S> {
    pub(super) async fn run(self, context: &Context) -> Result<(), Failure> {
        match self {
            // `S` implements the commands that need a node's files or the key of the cluster's CA.
            ClusterCommand::Prepare(prepare) => prepare.run(context).await,
            ClusterCommand::Init(init) => init.run(context).await,
            ClusterCommand::Cert(cert) => cert.run(context).await,
            ClusterCommand::ResetAdmin(reset) => reset.run(context).await,
            ClusterCommand::Restore(restore) => restore.run(context).await,
            ClusterCommand::Rescue(rescue) => rescue.run(context).await,
            ClusterCommand::IgnoreRescue(ignore) => ignore.run(context).await,
            ClusterCommand::Ticket(ticket) => ticket.run(context).await,
            ClusterCommand::Join(join) => join.run(context).await,
            ClusterCommand::Site { file } => site(context, file.as_deref()).await,
            ClusterCommand::Members => {
                let cluster = status::cluster(&context.client.connect()?).await?;
                list_members(context, cluster.rows(pointer!(Cluster.members)).to_vec())
            }
            ClusterCommand::Promote { node, wait } => promote(context, &node, wait).await,
            ClusterCommand::Remove { node, yes } => {
                let client = context.client.connect()?;
                let node = node_id(&client, &node).await?;
                context.client.confirm(&format!("remove node {node} permanently?"), yes)?;
                client.remove_member(node).await?;
                context.out.say(&format!("node {node} is no longer a member; stop it and do not restart it"));
                Ok(())
            }
            ClusterCommand::Upgrade(upgrade) => upgrade.run(context).await,
            ClusterCommand::Rollout(rollout) => rollout.run(context).await,
            ClusterCommand::Time(time) => time.run(context).await,
            ClusterCommand::Update { node, peer, api } => {
                if let Some(peer) = &peer {
                    check_peer(peer).map_err(Failure::usage)?;
                }
                if let Some(api) = &api {
                    api_host(api).map_err(|message| Failure::usage(message).hint(API_HINT))?;
                }

                update(context, &node, &MemberAddresses { peer, api }).await
            }
            ClusterCommand::Transfer { node } => {
                let client = context.client.connect()?;
                let node = node_id(&client, &node).await?;
                let request = Request::transfer_leader(&NewLeader::new(node));
                let cluster = client.send(request).await?.json()?;
                context.out.either(&cluster, || format!("node {node} is now the leader\n"))
            }
        }
    }
}

/// Changes a member's addresses, and lists the members.
async fn update(context: &Context, node: &str, addresses: &MemberAddresses) -> Result<(), Failure> {
    let client = context.client.connect()?;
    let node = node_id(&client, node).await?;
    let cluster = Response::<Cluster>::to(Request::update_member(node, addresses), &client).await?;

    // The leader has committed the addresses, but a follower that lags may still list the previous ones.
    let mut members = cluster.rows(pointer!(Cluster.members)).to_vec();
    if let Some(member) = members.iter_mut().find(|member| member["id"] == node) {
        for (field, address) in [("peer", &addresses.peer), ("api", &addresses.api)] {
            if let Some(address) = address {
                member[field] = json!(address);
            }
        }
    }
    list_members(context, members)
}

/// Lists members. In JSON, a standby has the role `learner` and a field of its own, as in the API.
fn list_members(context: &Context, mut members: Vec<Value>) -> Result<(), Failure> {
    if !context.out.is_json() {
        for standby in members.iter_mut().filter(|member| member["standby"] == true) {
            standby["role"] = json!("standby");
        }
    }
    context.out.list(&json!({ "items": members }), &MEMBERS)
}

async fn site(context: &Context, file: Option<&Path>) -> Result<(), Failure> {
    /// Maximum size of a certificate file, in bytes.
    const MAX_PEM_BYTES: usize = 1 << 20;
    let site = match file {
        Some(file) => hex::encode(identity::site(&files::read_pem(file, MAX_PEM_BYTES)?)?),
        None => {
            let unknown = || {
                Failure::failed("the node cannot report the site id")
                    .hint("run `quartermaster cluster site operator/ca.pem`")
            };
            status::cluster(&context.client.connect()?).await?.site.clone().ok_or_else(unknown)?
        }
    };
    context.out.either(&json!({ "site": site }), || format!("{}\n", print::plain(&site)))
}

/// Returns the id of the member with this id or name.
async fn node_id(client: &Client, node: &str) -> Result<u64, Failure> {
    if let Ok(id) = node.trim().parse() {
        return Ok(id);
    }
    let cluster = status::cluster(client).await?;
    let id = cluster.members.iter().find(|member| member.name == node).map(|member| member.id);
    let names = || cluster.members.iter().map(|member| member.name.as_str()).collect::<Vec<_>>().join(", ");
    id.ok_or_else(|| Failure::not_found(format!("node {node} not found; the members are {}", names())))
}

/// Promotes a learner. The cluster refuses until the node has caught up, so the request is repeated for up to `wait`.
async fn promote(context: &Context, node: &str, wait: Duration) -> Result<(), Failure> {
    let client = context.client.connect()?;
    let node = node_id(&client, node).await?;
    let deadline = Instant::now() + wait;
    let progress = print::spinner(format!("waiting for node {node} to catch up"));
    // With one key, the journal shows the later attempts as repetitions of the first.
    let request = Request::promote_member(node).key(short_id::random());
    loop {
        match client.send(request.clone()).await {
            Ok(reply) => {
                progress.finish_and_clear();
                return context.out.either(&reply.json()?, || format!("node {node} is a voter\n"));
            }
            Err(ClientError::Refused { status: 409, .. })
                if Instant::now() + POLL_INTERVAL < deadline && is_learner(&client, node).await => {}
            Err(error) => return Err(error.into()),
        }
        if let Some(records) = lag(&client, node).await {
            progress.set_message(format!("node {node} is behind by {records} records"));
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// Returns true if a node is still a learner, in which case a refused promotion may succeed once it has caught up.
async fn is_learner(client: &Client, node: u64) -> bool {
    let Ok(cluster) = status::cluster(client).await else { return false };
    cluster.members.iter().any(|member| member.id == node && member.role == MemberRole::Learner)
}

/// Returns the number of records by which a member lags behind the most advanced member.
async fn lag(client: &Client, node: u64) -> Option<u64> {
    let cluster = status::cluster(client).await.ok()?;
    let applied = cluster.members.iter().find(|member| member.id == node).and_then(|member| member.applied_seq);
    Some(furthest(&cluster) - applied.unwrap_or(0))
}
