//! `cluster prepare`: writes one file per node. The nodes use these files to form a cluster without a shared disk.
//!
//! Each file holds a ticket. The first node of a new cluster also gets a `Bootstrap`, with the settings and the
//! administrator to create it with. A file that only renews a member's certificates has an empty secret.
//!
//! Besides the CA, the operator directory holds a record of the host names in the certificates that the CA has issued.
//! If it has no CA yet, the command prepares a new cluster, offline. Otherwise it contacts the existing one.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use quartermaster_client::types::{Cluster, Member};
use quartermaster_client::{Client, host_of};
use quartermaster_core::domain::cluster::node::MAX_TICKET_MS;
use quartermaster_core::domain::name::is_name;
use quartermaster_presentation::health::quoted;
use quartermaster_server::setup::{
    IssuedHosts, NodeRef, SECRET_BYTES, api_host, certify, check_name, check_zone, dirs, hash_password, random_hex,
    served_hosts,
};
use quartermaster_system::identity::{Bootstrap, ClusterCa, PreparedNode, Secret, Ticket, TicketMember, wall_clock};
use serde_json::{Value, json};

use super::lifetime::Lifetime;
use super::next_step::{install_prepared, serve_prepared};
use super::{hosts, lookup, replace, ticket};
use crate::exit::failure;
use crate::new_credential::revoke_ticket;
use crate::print::{self, Field, Kind};
use crate::{Context, Failure, ServerCommand, files, prompt, status};

const EXAMPLES: &str = "\
Examples:
  quartermaster cluster prepare --name eu-1 --zone Europe/Berlin n1.example n2.example n3.example
  quartermaster cluster prepare n4.example n5.example
  quartermaster cluster prepare --standby s1.dc2.example
  quartermaster cluster prepare --replace n2.example

The first run creates the CA and the files for a new cluster. Later runs contact the cluster: a new
host gets a file to join with, and an existing member gets a file with new certificates, which keep
the host names of the previous ones.";

/// Lifetime of a new node's file.
const VALID: Duration = Duration::from_millis(MAX_TICKET_MS);
const DEFAULT_API_PORT: u16 = 8089;
const DEFAULT_PEER_PORT: u16 = 8090;
const ADMIN: &str = "admin";

const COLUMNS: [Field; 5] = [
    ("NODE", "/node", Kind::Plain),
    ("API", "/api", Kind::Plain),
    ("FILE", "/file", Kind::Plain),
    ("TO", "/purpose", Kind::Plain),
    ("HOSTS", "/hosts", Kind::Plain),
];

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct Prepare {
    /// Host names or IPv4 addresses of the nodes; the part of a host name before the first dot becomes the node name
    #[arg(required = true, value_name = "NODE")]
    nodes: Vec<String>,
    /// Directory of the cluster's CA; do not store it on a node
    #[arg(long, value_name = "DIR", default_value = "operator")]
    operator_dir: PathBuf,
    /// Output directory for the prepared files, which contain private keys
    #[arg(long, value_name = "DIR", default_value = "nodes")]
    out_dir: PathBuf,
    /// Name of a new cluster
    #[arg(long, default_value = "quartermaster")]
    name: String,
    /// Time zone of a new cluster; the license day ends at midnight in this zone
    #[arg(long, default_value = "UTC")]
    zone: String,
    /// File with the password for a new cluster's `admin` [default: a random password, saved as admin.password in --operator-dir]
    #[arg(long, value_name = "FILE")]
    admin_password_file: Option<PathBuf>,
    /// Additional host name for every API certificate, such as a load balancer's; may be given several times
    #[arg(long = "host", value_name = "HOST", value_delimiter = ',')]
    hosts: Vec<String>,
    /// Host name to drop from the API certificates, which otherwise keep all of their names
    #[arg(long = "remove-host", value_name = "HOST", value_delimiter = ',')]
    removed_hosts: Vec<String>,
    #[command(flatten)]
    lifetime: Lifetime,
    /// Port on which the nodes serve the API [default: 8089]
    #[arg(long, value_name = "PORT")]
    api_port: Option<u16>,
    /// Port for connections between nodes [default: 8090]
    #[arg(long, value_name = "PORT")]
    peer_port: Option<u16>,
    /// Replace nodes that have lost their disks: remove them, and let them rejoin with new ids. They keep their
    /// addresses, and their ports unless you pass others
    #[arg(long)]
    replace: bool,
    /// Add the nodes as standbys, which replicate everything but do not vote. A standby stays one when it is renewed or
    /// replaced
    #[arg(long)]
    standby: bool,
}

/// What the file for a node of an existing cluster will contain.
struct Plan<'a> {
    /// The node's name and addresses. The id is provisional, because the cluster assigns the real one.
    node: TicketMember,
    /// The member that has the node's name.
    member: Option<&'a Member>,
    /// The names for the API certificate.
    hosts: Vec<String>,
    /// True if a new ticket is for a standby.
    is_standby: bool,
}

/// A prepared file, and its row in the command's output.
struct WrittenFile {
    path: PathBuf,
    content: PreparedNode,
    row: Value,
}

impl ServerCommand for Prepare {
    async fn run(self, context: &Context) -> Result<(), Failure> {
        let members = self.members()?;
        dirs::create(&self.out_dir).map_err(failure)?;
        // Check now that the directory is writable, because `--replace` removes a member before it writes the new file.
        tempfile::tempfile_in(&self.out_dir).map_err(|error| files::cannot_write(&self.out_dir, &error))?;

        let files = if self.operator_dir.join("ca.pem").exists() || self.replace {
            self.for_existing_cluster(context, members).await?
        } else {
            self.for_new_cluster(context, &members)?
        };
        let rows: Vec<&Value> = files.iter().map(|file| &file.row).collect();
        context.out.list(&json!({ "items": rows }), &COLUMNS)?;
        say_how_to_start(context, &files);
        Ok(())
    }
}

impl Prepare {
    /// Returns the nodes, numbered as in a new cluster.
    fn members(&self) -> Result<Vec<TicketMember>, Failure> {
        let mut names = BTreeSet::new();
        let mut members = Vec::new();
        let hosts = self.nodes.iter().flat_map(|hosts| hosts.split(','));
        for (host, id) in hosts.zip(1..) {
            let host = host.trim().to_lowercase();
            let api = format!("https://{host}:{}", self.api_port.unwrap_or(DEFAULT_API_PORT));
            let has_valid_characters =
                host.chars().all(|letter| letter.is_ascii_alphanumeric() || "-_.".contains(letter));
            let is_address = host.parse::<std::net::Ipv4Addr>().is_ok();
            let name = match host.split_once('.') {
                Some((first_label, _)) if !is_address => first_label.to_owned(),
                _ => host.clone(),
            };

            if !has_valid_characters || !is_name(&name) || !host_of(&api).is_ok_and(|parsed| parsed == host) {
                return Err(Failure::usage(format!("`{host}` is not a host name or IPv4 address"))
                    .hint("omit the scheme and the port"));
            }
            if !names.insert(name.clone()) {
                return Err(Failure::usage(format!("two nodes would be named {name}")));
            }

            let peer = format!("{host}:{}", self.peer_port.unwrap_or(DEFAULT_PEER_PORT));
            members.push(TicketMember { id, name, peer, api });
        }
        Ok(members)
    }

    /// Creates a CA and the files of a new cluster.
    fn for_new_cluster(&self, context: &Context, members: &[TicketMember]) -> Result<Vec<WrittenFile>, Failure> {
        if self.standby {
            let message = format!("cannot add a standby: {} has no CA", self.operator_dir.display());
            return Err(Failure::usage(message)
                .hint("pass the cluster's --operator-dir; for a new cluster, first prepare and start its voters"));
        }
        check_name("--name", &self.name).map_err(failure)?;
        check_zone(&self.zone).map_err(failure)?;

        let given_password =
            self.admin_password_file.as_deref().map(|file| prompt::read_secret(file, "password")).transpose()?;
        let password = match &given_password {
            Some(password) => password.expose().to_owned(),
            None => random_hex(16).map_err(failure)?,
        };
        let mut bootstrap = Some(Bootstrap {
            name: self.name.clone(),
            zone: self.zone.clone(),
            admin: ADMIN.to_owned(),
            password: Secret::new(hash_password(&password).map_err(failure)?.to_string()),
            until: (wall_clock() + VALID).timestamp(),
        });

        let cluster = uuid::Uuid::new_v4().to_string();
        let secret = Secret::new(random_hex(SECRET_BYTES).map_err(failure)?);
        let authority = self.lifetime.apply(ClusterCa::create(&cluster)?);

        // The first node takes `bootstrap` and creates the cluster. The others join it.
        let mut written = Vec::new();
        let mut certified = Vec::new();
        for node in members {
            let hosts = self.certified_hosts(node, Vec::new())?;
            let identity = certify(&authority, node.id, &hosts).map_err(failure)?;
            let ticket = Ticket {
                cluster: cluster.clone(),
                node: node.id,
                secret: secret.clone(),
                members: members.to_vec(),
                identity,
            };
            let purpose = if bootstrap.is_some() { "create the cluster" } else { "join" };
            written.push(self.write(PreparedNode { ticket, bootstrap: bootstrap.take() }, purpose, &hosts)?);
            certified.push((NodeRef::new(node.id, &node.name), hosts));
        }

        let password_file =
            self.admin_password_file.clone().unwrap_or_else(|| self.operator_dir.join("admin.password"));
        if given_password.is_none() {
            dirs::create(&self.operator_dir).map_err(failure)?;
            files::write_whole(&password_file, format!("{password}\n").as_bytes())?;
        }

        // The CA is written last, because once it exists the next run assumes that the cluster does too.
        authority.write(&self.operator_dir)?;
        for (node, hosts) in certified {
            hosts::record(&self.operator_dir, &authority, node, &hosts);
        }

        let addresses: Vec<&str> = members.iter().map(|member| member.api.as_str()).collect();
        let operator = self.operator_dir.display();
        let ca = quoted(&self.operator_dir.join("ca.pem").to_string_lossy());
        let password = quoted(&password_file.to_string_lossy());
        context.out.say(&format!(
            "keep {operator} in a safe place, not on the nodes; start all nodes within a week, then:\n  \
             quartermaster login --addr {} --ca {ca} --user {ADMIN} --password-file {password}",
            addresses.join(",")
        ));
        Ok(written)
    }

    /// Writes a file with new certificates for each member, and one with a ticket for each new or replaced node.
    async fn for_existing_cluster(
        &self,
        context: &Context,
        wanted: Vec<TicketMember>,
    ) -> Result<Vec<WrittenFile>, Failure> {
        let mut authority = self.lifetime.load(&self.operator_dir)?;
        let client = context.client.connect()?;
        let cluster = status::cluster(&client).await.map_err(|failure| self.explain_existing_ca(failure))?;

        // A restore or rescue gives the cluster a new id, which this copy of the operator directory may not know. The
        // id is added if the cluster has the same site.
        let site = hex::encode(quartermaster_system::identity::site(authority.certificate())?);
        if !authority.is_of(&cluster.cluster_id) && cluster.site == Some(site) {
            authority.add_cluster(&self.operator_dir, &cluster.cluster_id)?;
        }
        if !authority.is_of(&cluster.cluster_id) {
            return Err(Failure::usage(format!(
                "the CA in --operator-dir does not belong to cluster {}",
                cluster.name
            )));
        }

        // A removal is permanent, so everything is checked for all nodes before the first write.
        let plans = self.plan(&client, &authority, &cluster, wanted).await?;
        if self.replace {
            for lost in plans.iter().filter_map(|plan| plan.member) {
                replace::wait_until_down(&client, lost).await?;
            }
        }

        let mut written = Vec::new();
        for Plan { node, member, hosts, is_standby } in plans {
            let (mut ticket, purpose) = match member {
                Some(member) if !self.replace => {
                    let ticket = Ticket {
                        cluster: cluster.cluster_id.clone(),
                        node: member.id,
                        secret: Secret::new(String::new()),
                        members: Vec::new(),
                        identity: certify(&authority, member.id, &hosts).map_err(failure)?,
                    };
                    (ticket, "renew its certificates")
                }
                // The node is new, or replaces the member `lost`.
                lost => {
                    if let Some(lost) = lost {
                        client.remove_member(lost.id).await?;
                        context.out.say(&format!("removed node {} ({})", lost.id, lost.name));
                    }
                    let (ticket, _expires) = ticket::request(&client, &authority, VALID, &hosts, is_standby).await?;
                    (ticket, if is_standby { "join as a standby" } else { "join" })
                }
            };

            ticket.members.retain(|other| other.name != node.name);
            hosts::record(&self.operator_dir, &authority, NodeRef::new(ticket.node, &node.name), &hosts);
            ticket.members.push(TicketMember { id: ticket.node, ..node });

            let node_id = ticket.node;
            let is_new = !ticket.secret.reveal().is_empty();
            match self.write(PreparedNode { ticket, bootstrap: None }, purpose, &hosts) {
                Ok(file) => written.push(file),
                Err(failure) if is_new => return Err(revoke_ticket(&client, node_id, failure).await),
                Err(failure) => return Err(failure),
            }
        }

        if let Some(founder) = cluster.members.iter().find(|member| self.can_create_alone(member)) {
            let host = api_host(&founder.api).map_err(failure)?;
            context.out.say(&format!(
                "note: the prepared file for {} can still create a new cluster on an empty disk while the other nodes \
                 are down; replace it with one from `quartermaster cluster prepare {host}`",
                founder.name
            ));
        }
        Ok(written)
    }

    /// Adds a hint for an operator who meant to create a new cluster. That is likely if no node is reachable or the
    /// operator is not signed in. Other failures are returned unchanged.
    fn explain_existing_ca(&self, failure: Failure) -> Failure {
        if self.replace || !failure.lacks_cluster_or_login() {
            return failure;
        }

        let dir = self.operator_dir.display();
        failure.hint(format!(
            "{dir} already contains a CA: sign in to its cluster, or choose another --operator-dir for a new cluster"
        ))
    }

    /// Decides the content of each file, and checks that every new node could join. Changes nothing.
    async fn plan<'a>(
        &self,
        client: &Client,
        authority: &ClusterCa,
        cluster: &'a Cluster,
        wanted: Vec<TicketMember>,
    ) -> Result<Vec<Plan<'a>>, Failure> {
        let wanted = if self.replace {
            replace::resolve(cluster, wanted, self.api_port, self.peer_port)?
        } else {
            wanted.into_iter().map(|node| self.recognize(cluster, node)).collect::<Result<_, _>>()?
        };
        let mut names = BTreeSet::new();
        if let Some(node) = wanted.iter().find(|node| !names.insert(node.name.clone())) {
            return Err(Failure::usage(format!("node {} is specified more than once", node.name)));
        }

        let is_replaced = |member: &Member| self.replace && wanted.iter().any(|node| node.name == member.name);
        let staying: Vec<&Member> = cluster.members.iter().filter(|member| !is_replaced(member)).collect();

        let urls = cluster.members.iter().map(|member| member.api.clone()).chain(client.nodes()).collect();
        let served = served_hosts(authority, &urls).await.map_err(failure)?;

        let mut plans = Vec::new();
        for node in wanted {
            let member = cluster.members.iter().find(|member| member.name == node.name);
            if let Some(member) = member {
                if self.standby && !self.replace && !member.standby {
                    return Err(Failure::usage(format!("node {} is a member, and not a standby", member.name))
                        .hint("to make it a standby, stop it, empty its data directory, and add --replace"));
                }
                warn_of_new_addresses(member, &node);
            }

            let earlier = self.earlier_hosts(authority, &node.name, &cluster.members, &served)?;
            let hosts = self.certified_hosts(&node, earlier)?;

            // A trial certificate shows whether a joining node and the remaining members would trust each other. A
            // renewal need not pass that check, because renewing is how the members come to trust a new CA.
            let trial = certify(authority, node.id, &hosts).map_err(failure)?;
            if self.replace || member.is_none() {
                ticket::check_trust(&trial, staying.iter().copied())?;
            }
            let is_standby = self.standby || (self.replace && lookup::is_standby(cluster, &node.name));
            plans.push(Plan { node, member, hosts, is_standby });
        }
        Ok(plans)
    }

    /// Returns the member that runs on the requested host under another name, or else the requested node.
    fn recognize(&self, cluster: &Cluster, requested: TicketMember) -> Result<TicketMember, Failure> {
        // Another peer port asks for a further node on the same host.
        let has_port = |node: &TicketMember| self.peer_port.is_none_or(|port| node.peer.ends_with(&format!(":{port}")));
        let members: Vec<TicketMember> = lookup::members(cluster).filter(has_port).collect();

        match lookup::by_name_or_host(&members, &requested)? {
            Some(member) if member.name != requested.name => {
                lookup::with_ports(member.clone(), self.api_port, self.peer_port)
            }
            Some(_) => Ok(requested),
            None => lookup::check_name_is_free(cluster, &requested).map(|()| requested),
        }
    }

    /// Returns true if the member's file would create a cluster without contacting any other node.
    fn can_create_alone(&self, member: &Member) -> bool {
        PreparedNode::read(&self.file(&member.name)).is_ok_and(|prepared| {
            let is_valid = |bootstrap: &Bootstrap| bootstrap.until >= wall_clock().timestamp();
            prepared.bootstrap.as_ref().is_some_and(is_valid) && prepared.others().next().is_none()
        })
    }

    /// Returns the names in the node's previous certificates, from the operator directory's record, the node's previous
    /// file, and the certificate that it presents now (`served`). The record alone is not enough, because versions
    /// before 0.4 do not keep it, and the directory may be an old copy.
    fn earlier_hosts(
        &self,
        authority: &ClusterCa,
        name: &str,
        members: &[Member],
        served: &BTreeMap<u64, Vec<String>>,
    ) -> Result<Vec<String>, Failure> {
        let member = members.iter().find(|member| member.name == name);
        let id = member.map(|member| member.id);
        let recorded =
            IssuedHosts::load(&self.operator_dir, authority).map_err(failure)?.of(NodeRef { id, name: Some(name) });
        let in_file = PreparedNode::read(&self.file(name))
            .ok()
            .filter(|old| authority.is_of(&old.ticket.cluster))
            .and_then(|old| quartermaster_system::identity::hosts(&old.ticket.identity.api.certificate).ok());
        let in_use = id.and_then(|id| served.get(&id).cloned());
        let mut earlier = [recorded, in_file.unwrap_or_default(), in_use.unwrap_or_default()].concat();

        if earlier.is_empty() {
            // Fall back to the names that all running nodes have in common, such as a load balancer's.
            earlier = hosts::shared(served, members);
            if let Some(member) = member {
                hosts::warn_of_unknown(name);
                earlier.push(api_host(&member.api).map_err(failure)?);
            }
        }
        Ok(earlier)
    }

    fn certified_hosts(&self, node: &TicketMember, earlier: Vec<String>) -> Result<Vec<String>, Failure> {
        let mut required = vec![api_host(&node.api).map_err(failure)?];
        required.extend_from_slice(&self.hosts);
        hosts::choose(required, earlier, &self.removed_hosts)
    }

    fn file(&self, name: &str) -> PathBuf {
        // A node that has joined with a ticket can have any name.
        self.out_dir.join(format!("{}.node", name.replace('/', "_")))
    }

    fn write(&self, content: PreparedNode, purpose: &str, hosts: &[String]) -> Result<WrittenFile, Failure> {
        let TicketMember { id, name, api, .. } = content.own();
        let path = self.file(name);
        content.clone().write(&path)?;
        let row = json!({ "node": id, "name": name, "api": api, "file": path, "purpose": purpose, "hosts": hosts });
        Ok(WrittenFile { path, content, row })
    }
}

/// Prints the commands that put the files to use, first for the packaged service and then without it.
fn say_how_to_start(context: &Context, files: &[WrittenFile]) {
    context.out.say("run these commands, which copy each file to its node and start any new node:");
    for WrittenFile { path, content, .. } in files {
        context.out.say(&install_prepared(path, content));
    }

    for WrittenFile { path, content, .. } in files {
        let name = &content.own().name;
        // A file with new certificates has no secret to join with, and its node keeps its current start command.
        context.out.say(&if content.ticket.secret.reveal().is_empty() {
            format!("without systemd, replace the file that {name} was given with `serve --prepared FILE`")
        } else {
            format!("without systemd, start {name} with:\n  {}", serve_prepared(path, content))
        });
    }
}

/// Warns if a member's new file would move it, which is usually because the port flags were forgotten.
fn warn_of_new_addresses(old: &Member, new: &TicketMember) {
    if old.api == new.api && old.peer == new.peer {
        return;
    }

    print::say(&format!(
        "warning: {} has the addresses {} and {}, but its new file has {} and {}; to keep them, run this command again \
         with the same host name, --api-port and --peer-port as before",
        old.name, old.api, old.peer, new.api, new.peer
    ));
}
