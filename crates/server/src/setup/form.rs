//! `serve --form`: nodes that are started with the same flags form a cluster through a shared directory.
//!
//! 1. Each node with an empty disk says so in the shared directory.
//! 2. Once all of them have, the first node in `--expect` creates the cluster, and publishes its CA and the
//!    administrator's password there.
//! 3. The others use these to issue their own tickets, and join in the order of `--expect`.
//!
//! A node may be killed at any step. As long as its data directory contains the file `forming`, the node has never
//! served requests. If `node.toml`, which is written last, is missing, the next start empties the directory and starts
//! over. Otherwise it completes the remaining steps.
//!
//! A node joins as a learner, and later becomes a voter. The operator directory is inside the shared one.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use quartermaster_client::types::{Cluster, MemberRole};
use quartermaster_client::{Client, ClientConfig, ClientError, Credential, Request, host_of};
use quartermaster_core::domain::name::is_name;
use quartermaster_presentation::health::has_leader;
use quartermaster_replica::types::Member;
use quartermaster_system::identity::{ClusterCa, Ticket};
use tokio::time::{Instant, sleep};

use super::dirs::{self, entries, mark, remove};
use super::shared_dir::SharedDir;
use super::{
    Grant, IssuedHosts, NewCluster, NodeRef, SetupError, certificate_hosts, check_name, hash_password, is_authority_of,
    new_authority, with_loopback, write_joined,
};
use crate::config::{NodeConfig, NodeFile};
use crate::node;

/// Marks a data directory that is being filled.
pub(super) const FORMING: &str = "forming";
/// Entries that do not count when deciding whether a data directory is empty.
const IGNORED_FILES: [&str; 3] = [FORMING, node::LOCK_FILE, dirs::LOST_AND_FOUND];
/// Delay between attempts.
const RETRY_DELAY: Duration = Duration::from_millis(250);
/// Timeout for joining with one ticket.
const JOIN_TIMEOUT: Duration = Duration::from_secs(20);
/// Lifetime of a ticket. It is short, so that tickets from failed attempts do not exhaust the cluster's ticket limit.
const TICKET_TTL: Duration = Duration::from_secs(60);

/// The flags of `serve --form`.
#[derive(Debug, Args)]
#[command(next_help_heading = "Forming a cluster")]
pub struct Form {
    /// If the data directory is empty, form a cluster with the nodes in --expect. All nodes must share DIR, which will
    /// hold the CA's key and the password of `admin`
    #[arg(long, value_name = "DIR", requires_all = ["node_name", "expect"])]
    form: Option<PathBuf>,
    /// This node's name in --expect
    #[arg(long, value_name = "HOST", requires = "form")]
    node_name: Option<String>,
    /// Host names of all nodes, in the same order on each node; all nodes must use the same ports
    #[arg(long, value_name = "HOST,…", value_delimiter = ',', requires = "form")]
    expect: Vec<String>,
    /// The new cluster's name
    #[arg(long, value_name = "NAME", default_value = "quartermaster", requires = "form")]
    cluster_name: String,
    /// Time zone of the new cluster; each license day ends at midnight in this zone
    #[arg(long, default_value = "UTC", requires = "form")]
    zone: String,
}

impl Form {
    pub const fn is_wanted(&self) -> bool {
        self.form.is_some()
    }

    /// Validates the flags and creates both directories. Returns `None` if `--form` is not given.
    pub fn plan(self, config: &NodeConfig) -> Result<Option<Plan>, SetupError> {
        let (Some(dir), Some(name)) = (self.form, self.node_name) else { return Ok(None) };
        let mut others = members(&self.expect, config)?;
        let position = others.iter().position(|member| member.name == name);
        let position = position.ok_or_else(|| SetupError::invalid(format!("--node-name {name} is not in --expect")))?;
        let own_member = others.remove(position);
        check_name("--cluster-name", &self.cluster_name)?;

        let shared_dir = SharedDir(dir);
        let own = NewCluster {
            data_dir: config.data_dir.clone(),
            operator_dir: shared_dir.new_operator(),
            name: self.cluster_name,
            zone: self.zone,
            admin: "admin".to_owned(),
            hosts: certificate_hosts(Vec::new(), &own_member.api)?,
            node: own_member,
        };
        own.check()?;

        if dirs::create(&shared_dir.0)?.starts_with(dirs::create(&own.data_dir)?) {
            return Err(SetupError::invalid("the shared directory given to --form must be outside --data-dir"));
        }
        let own_chain = config.tls.as_ref().map(|tls| dirs::read_pem(&tls.certificate)).transpose()?;
        Ok(Some(Plan { shared_dir, own, others, position, plain_peers: config.plain_peers, own_chain }))
    }
}

/// Returns the addresses of the nodes with these names.
fn members(names: &[String], config: &NodeConfig) -> Result<Vec<Member>, SetupError> {
    let scheme = if config.plain_http { "http" } else { "https" };
    let mut members: Vec<Member> = Vec::new();
    for name in names.iter().map(|name| name.trim()) {
        let api = format!("{scheme}://{name}:{}", config.listen.port());
        let is_plain = name.chars().all(|letter| letter.is_ascii_alphanumeric() || "-_.".contains(letter));
        if !is_plain || !is_name(name) || !host_of(&api).is_ok_and(|host| host.eq_ignore_ascii_case(name)) {
            return Err(SetupError::invalid(format!("invalid --expect: `{name}` is not a host name or IPv4 address"))
                .hint("list the hosts without ports, such as n1,n2,n3"));
        }
        if members.iter().any(|member| member.name.eq_ignore_ascii_case(name)) {
            return Err(SetupError::invalid(format!("--expect lists {name} twice")));
        }
        members.push(Member { name: name.to_owned(), peer: format!("{name}:{}", config.peer_listen.port()), api });
    }
    Ok(members)
}

/// Returns the files that an interrupted attempt left in a data directory. Fails if the directory has files that are
/// not from such an attempt, because the caller deletes the returned files.
pub(super) fn leftovers(data_dir: &Path) -> Result<Vec<PathBuf>, SetupError> {
    let mut files = entries(data_dir)?;
    files.retain(|path| !IGNORED_FILES.iter().any(|name| path.ends_with(name)));
    if !files.is_empty() && !data_dir.join(FORMING).exists() {
        return Err(SetupError::invalid(format!(
            "{} is neither empty nor a node's data directory",
            data_dir.display()
        )));
    }
    Ok(files)
}

/// The reason an attempt ended early.
enum AttemptError {
    /// The next attempt may succeed.
    Wait(String),
    /// The operator has to act.
    Fail(SetupError),
}

impl From<SetupError> for AttemptError {
    fn from(error: SetupError) -> AttemptError {
        AttemptError::Fail(error)
    }
}

/// One node's part in forming a cluster.
pub struct Plan {
    shared_dir: SharedDir,
    /// This node, and the cluster that it creates if it is the first.
    own: NewCluster,
    others: Vec<Member>,
    /// This node's index in `--expect`.
    position: usize,
    plain_peers: bool,
    /// The content of `--tls-cert`.
    own_chain: Option<String>,
}

impl Plan {
    /// Runs the node, after forming the cluster if the data directory is empty.
    pub fn serve(self, config: &NodeConfig) -> Result<(), SetupError> {
        node::run_forming(config, Some(async { self.form().await.map(|()| None) }))
    }

    /// Fills the data directory if it is empty. Waits for the other nodes indefinitely.
    async fn form(self) -> Result<(), SetupError> {
        let mut last_logged = String::new();
        loop {
            match self.attempt().await {
                Ok(()) => return Ok(()),
                Err(AttemptError::Fail(error)) => return Err(error),
                Err(AttemptError::Wait(reason)) if reason != last_logged => {
                    tracing::info!(why = reason, "waiting to form the cluster");
                    quartermaster_system::systemd::notify_ready();
                    last_logged = reason;
                }
                Err(AttemptError::Wait(_same)) => {}
            }
            sleep(RETRY_DELAY).await;
        }
    }

    async fn attempt(&self) -> Result<(), AttemptError> {
        let NewCluster { data_dir, node: Member { name, .. }, .. } = &self.own;

        // Fill the data directory. A node that creates the cluster holds the lock until it has published the CA.
        let mut lock = None;
        if !entries(data_dir)?.contains(&data_dir.join(NodeFile::NAME)) {
            self.report_empty_disk().await?;
            if self.position == 0 && !self.shared_dir.has_cluster()? {
                lock = Some(self.lock()?);
                self.create_cluster().await?;
            } else {
                self.join().await?;
            }
        }

        let file = NodeFile::read(data_dir).map_err(SetupError::from)?;
        let dir = data_dir.display();
        if file.name != *name {
            return Err(
                SetupError::invalid(format!("{dir} is the data directory of {}, not of {name}", file.name)).into()
            );
        }

        // Complete the remaining steps, which a crash may have interrupted.
        if data_dir.join(FORMING).exists() {
            // Keep the lock from above, or take it now if this attempt has not created the cluster.
            let _lock = lock.map_or_else(|| self.lock(), Ok)?;
            self.shared_dir.publish_operator()?;
            if !is_authority_of(&self.authority()?, data_dir, &file) {
                let error = SetupError::invalid(format!("another node has created the cluster since {dir} was set up"));
                return Err(error
                    .hint(
                        "this node has never served requests: empty its data directory, and check --expect on all \
                        nodes",
                    )
                    .into());
            }
        }

        self.shared_dir.note_formed(name)?;
        Ok(remove(&data_dir.join(FORMING))?)
    }

    /// Removes what an interrupted attempt has left, and tells the others that this disk is empty.
    async fn report_empty_disk(&self) -> Result<(), SetupError> {
        let NewCluster { data_dir, node: Member { name, .. }, .. } = &self.own;
        let files = leftovers(data_dir)?;
        if self.shared_dir.is_formed(name) {
            self.check_removed().await?;
            self.shared_dir.forget(name)?;
        }
        files.iter().try_for_each(|path| remove(path))?;
        self.shared_dir.note_waiting(name)
    }

    /// Fails unless the cluster confirms that this former member was removed. Otherwise a node that lost its disk could
    /// return without the writes that it acknowledged.
    async fn check_removed(&self) -> Result<(), SetupError> {
        let cluster = async { read_cluster(&self.client(&self.authority()?)?).await };
        match cluster.await {
            Ok(cluster) if self.own_roles(&cluster).next().is_none() => Ok(()),
            Ok(_) => Err(self.lost_disk()),
            Err(error) if is_denied(&error) => Err(self.wrong_password(error)),
            Err(error) => {
                let shared = self.shared_dir.0.display();
                let mut hint = format!(
                    "mount the node's disk, or start the other nodes; if all disks are lost, empty {shared} \
                        as well"
                );
                if self.own_chain.is_some() {
                    hint += &format!(
                        ". With --tls-cert, put that certificate's CA in {}",
                        self.shared_dir.api_ca().display()
                    );
                }
                let name = self.own.node.name.clone();
                let dir = self.own.data_dir.clone();
                Err(SetupError::RemovalUnconfirmed { name, dir, source: Box::new(error) }.hint(hint))
            }
        }
    }

    /// Creates the cluster if every other node has reported an empty disk and none of them is serving.
    async fn create_cluster(&self) -> Result<(), AttemptError> {
        if let Some(absent) = self.others.iter().find(|other| !self.shared_dir.is_waiting(&other.name)) {
            return Err(AttemptError::Wait(format!(
                "{} has not yet reported an empty disk in the shared --form directory",
                absent.name
            )));
        }
        if let Some(running) = node::answering(self.others.clone()).await.first() {
            return Err(AttemptError::Wait(format!("{} is reachable, so a cluster may already exist", running.peer)));
        }
        if self.shared_dir.has_cluster()? {
            return Err(AttemptError::Wait("another node has created the cluster".to_owned()));
        }

        self.shared_dir.make_password()?;
        let password = hash_password(self.shared_dir.password()?.expose())?;
        remove(&self.own.operator_dir)?;
        mark(&self.own.data_dir.join(FORMING))?;
        let file = self.own.write(&new_authority()?, password)?;
        tracing::info!(cluster = file.cluster, "this node has created the cluster");
        Ok(())
    }

    /// Joins under a new id, once the nodes that precede this one in `--expect` have joined.
    async fn join(&self) -> Result<(), AttemptError> {
        if !self.shared_dir.operator().exists() {
            return Err(AttemptError::Wait(format!("there is no CA in {}", self.shared_dir.operator().display())));
        }
        if let Some(earlier) = self.others[..self.position].iter().find(|other| self.shared_dir.is_waiting(&other.name))
        {
            return Err(AttemptError::Wait(format!("{} must join first", earlier.name)));
        }

        let classify = |error: SetupError| self.classify(error);
        let authority = self.authority()?;
        let client = self.client(&authority)?;
        // A learner with this name is only left over from an interrupted join. If a voter has this name, this node was
        // a full member and has lost its disk.
        if self.own_roles(&read_cluster(&client).await.map_err(classify)?).any(|role| role != MemberRole::Learner) {
            return Err(self.lost_disk().into());
        }

        let ticket = self.request_ticket(&client, &authority).await.map_err(classify)?;
        let address = self.own.address();
        let deadline = Instant::now() + JOIN_TIMEOUT;
        // The leader rejects a join while it is promoting another node.
        while let Err(error) = node::join(&ticket, &address, self.plain_peers, deadline).await {
            sleep(RETRY_DELAY).await;
            if Instant::now() >= deadline {
                return Err(AttemptError::Wait(error.to_string()));
            }
        }

        mark(&self.own.data_dir.join(FORMING))?;
        write_joined(&self.own.data_dir, &ticket, &address)?;
        tracing::info!(node = ticket.node, "this node has joined the cluster");
        Ok(())
    }

    /// Decides whether another attempt can succeed after a request to the cluster has failed.
    fn classify(&self, error: SetupError) -> AttemptError {
        match &error {
            SetupError::Client(
                cause @ (ClientError::NoNode { .. } | ClientError::NotServed { .. } | ClientError::Unknown { .. }),
            ) => {
                let tried = cause.tried().iter().map(|attempt| format!("; tried {}: {}", attempt.node, attempt.why));
                AttemptError::Wait(format!("{cause}{}", tried.collect::<String>()))
            }
            _ if is_denied(&error) => AttemptError::Fail(self.wrong_password(error)),
            _ => AttemptError::Fail(error),
        }
    }

    /// Obtains a ticket for this node. Its certificate keeps the host names of an earlier node with the same name.
    async fn request_ticket(&self, client: &Client, authority: &ClusterCa) -> Result<Ticket, SetupError> {
        let operator_dir = self.shared_dir.operator();
        let name = &self.own.node.name;
        let earlier = IssuedHosts::load(&operator_dir, authority)?.of(NodeRef { id: None, name: Some(name) });
        let hosts = with_loopback([self.own.hosts.clone(), earlier].concat());

        let standby = false;
        let grant = Grant::request(client, TICKET_TTL, standby).await?;
        let node = grant.granted.node;
        let ticket = grant.into_ticket(authority, &hosts);

        if ticket.is_ok()
            && let Err(error) = IssuedHosts::record(&operator_dir, authority, NodeRef::new(node, name), &hosts)
        {
            tracing::warn!(%error, "cannot record the host names of this node's certificate");
        }
        if ticket.is_err()
            && let Err(error) = client.revoke_ticket(node).await
        {
            tracing::warn!(%error, node, "cannot revoke the unused ticket");
        }
        ticket
    }

    fn lock(&self) -> Result<File, AttemptError> {
        node::lock(&self.shared_dir.0).map_err(|error| AttemptError::Wait(error.to_string()))
    }

    fn authority(&self) -> Result<ClusterCa, SetupError> {
        super::load_authority(&self.shared_dir.operator())
    }

    /// Returns a client for the other nodes that signs in as the administrator.
    fn client(&self, authority: &ClusterCa) -> Result<Client, SetupError> {
        // With --tls-cert, assume that all nodes use the same CA, found in this node's chain or in the shared directory.
        let shared = dirs::read_pem(&self.shared_dir.api_ca()).unwrap_or_default();
        let trusted = [authority.certificate(), self.own_chain.as_deref().unwrap_or_default(), &shared];
        Ok(Client::new(ClientConfig {
            nodes: self.others.iter().map(|other| other.api.clone()).collect(),
            ca_pem: Some(trusted.join("\n").into()),
            credential: Credential::Basic { user: self.own.admin.clone(), password: self.shared_dir.password()? },
            ..ClientConfig::default()
        })?)
    }

    /// Returns the roles of the members that have this node's name.
    fn own_roles(&self, cluster: &Cluster) -> impl Iterator<Item = MemberRole> {
        cluster.members.iter().filter(|member| member.name == self.own.node.name).map(|member| member.role)
    }

    fn lost_disk(&self) -> SetupError {
        let name = &self.own.node.name;
        let dir = self.own.data_dir.display();
        SetupError::invalid(format!("{name} was set up before, but {dir} is empty")).hint(format!(
            "mount the node's disk; if the disk is lost, run `quartermaster cluster remove {name}` and restart this \
             node while the others are running"
        ))
    }

    fn wrong_password(&self, error: SetupError) -> SetupError {
        error.hint(format!("write the admin user's current password to {}", self.shared_dir.password_file().display()))
    }
}

/// Returns the cluster's state, which may be stale. Prefers a node that knows the leader over one that is cut off.
async fn read_cluster(client: &Client) -> Result<Cluster, SetupError> {
    let read = async |client: &Client| -> Result<Cluster, ClientError> {
        client.send(Request::get(["cluster"]).query("consistency", "stale")).await?.read()
    };
    let first = read(client).await?;
    if !has_leader(&first) {
        for node in client.nodes() {
            if let Ok(other) = read(&client.only(&node)?.failing_fast()).await
                && has_leader(&other)
            {
                return Ok(other);
            }
        }
    }
    Ok(first)
}

/// Returns true if the cluster rejected the administrator's password, or has locked the account out.
const fn is_denied(error: &SetupError) -> bool {
    matches!(error, SetupError::Client(ClientError::Refused { status: 401 | 403 | 429, .. }))
}
