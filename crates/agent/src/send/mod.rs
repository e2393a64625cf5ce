//! The agent's connection to the cluster: its login, the configured nodes, and the members learned from the cluster.
//!
//! The configured nodes are tried first. If none of them responds, the agent tries the nodes that were members when it
//! last reported. This keeps the agent working after all configured nodes have been replaced.

pub(crate) mod login;

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use quartermaster_client::{
    ApiError, Client, ClientError, Delivery, Fallback, LeftClusters, NextReading, Reports, Request,
};
use quartermaster_types::api::{AgentCheckIn, Headroom, NoticeReceipt, NoticeReport, SlaveIdentity};
use tokio::sync::Mutex;

use crate::machine::now_ms;
use crate::send::login::{Login, is_refused};
use crate::spool::disk::Disk;

/// The file with the members' URLs in the state directory, one per line.
const NODES: &str = "nodes";

#[derive(Debug)]
pub(crate) struct Connection<C> {
    /// Reads the credential and makes a client.
    connect: C,
    login: Login,
    disk: Disk,
    client: Option<Client>,
    /// The members' URLs, as the cluster named them.
    members: Vec<String>,
    /// True once the cluster has accepted the credential.
    is_accepted: bool,
    /// True if the last request failed.
    has_failed: bool,
}

/// Sends a reading of a source. Requests run concurrently only once the credential has been accepted, because a burst with a
/// wrong one would cause an immediate lockout.
pub(crate) async fn send<C: Fn() -> Result<Client, ClientError>>(
    shared: &Mutex<Connection<C>>,
    request: Request,
) -> Result<NextReading, ClientError> {
    let mut connection = shared.lock().await;
    connection.check_login()?;
    if connection.login.has_changed() {
        connection.client = None;
    }

    let nodes = connection.nodes()?;
    let sending = Box::pin(nodes.send_reading(request));
    let (sent, mut connection) = if connection.is_accepted {
        // Release the lock for the duration of the request.
        drop(connection);
        (sending.await, shared.lock().await)
    } else {
        (sending.await, connection)
    };
    connection.note(sent.as_ref().err());
    sent
}

impl<C: Fn() -> Result<Client, ClientError>> Connection<C> {
    /// `connect` reads the credential from `credential_files` and makes a client.
    pub(crate) fn new(connect: C, disk: Disk, credential_files: Vec<PathBuf>) -> Connection<C> {
        let nodes = disk.read(NODES).ok().flatten().unwrap_or_default();
        let members = String::from_utf8_lossy(&nodes).lines().map(str::to_owned).collect();
        Connection {
            connect,
            login: Login::open(disk.clone(), credential_files),
            disk,
            client: None,
            members,
            is_accepted: false,
            has_failed: false,
        }
    }

    /// Returns the remaining backoff after a rejected login, if any.
    pub(crate) fn wait(&mut self) -> Option<Duration> {
        self.login.wait(now_ms())
    }

    /// Fails without sending anything while the login is in backoff.
    pub(crate) fn check_login(&mut self) -> Result<(), ClientError> {
        let Some(wait) = self.wait() else { return Ok(()) };
        let message = format!(
            "the cluster rejected the login; to avoid a lockout, it will not be retried for {} minutes; modify or \
                 touch the credential file to retry immediately",
            wait.as_secs().div_ceil(60)
        );
        let error = Box::new(ApiError { code: "wrong_credentials".to_owned(), message, ..ApiError::default() });
        Err(ClientError::Refused { node: String::new(), status: 401, error, retry_after: Some(wait) })
    }

    /// Makes the client, if there is none yet.
    pub(crate) fn client(&mut self) -> Result<Client, ClientError> {
        if let Some(client) = &self.client {
            return Ok(client.clone());
        }
        self.login.will_read();
        // Start with a random node, so that agents do not all connect to the first one.
        let client = (self.connect)()?.with_random_start();
        self.client = Some(client.clone());
        Ok(client)
    }

    /// Sends reports, but not to nodes of the `superseded` clusters, which a restore from a backup has replaced.
    pub(crate) async fn report(
        &mut self,
        reports: Reports<'_>,
        superseded: &Arc<LeftClusters>,
    ) -> Result<Delivery, ClientError> {
        self.check_login()?;
        let mut result = self.try_nodes(reports, superseded).await;
        if result.as_ref().is_err_and(ClientError::is_denied) && self.login.has_changed() {
            self.client = None;
            result = self.try_nodes(reports, superseded).await;
        }

        if let Ok(delivery) = &result {
            self.learn(&delivery.nodes);
        }
        self.note(result.as_ref().err());
        result
    }

    /// Asks for the usage and quotas of these slaves' pools.
    pub(crate) async fn headroom(&mut self, slaves: &[String]) -> Result<Headroom, ClientError> {
        self.ask(async |client| client.headroom(slaves).await).await
    }

    /// Tells the cluster about the agent's problems and gates.
    pub(crate) async fn check_in(&mut self, check_in: &AgentCheckIn) -> Result<(), ClientError> {
        self.ask(async |client| client.check_in_agent(check_in).await).await
    }

    /// Tells the cluster what is wrong with the slaves' usage.
    pub(crate) async fn report_notices(&mut self, report: &NoticeReport) -> Result<NoticeReceipt, ClientError> {
        self.ask(async |client| client.report_notices(report).await).await
    }

    /// Asks when a slave last reported, and whether it should take the name of its host.
    pub(crate) async fn identity(&mut self, slave: &str, host: Option<&str>) -> Result<SlaveIdentity, ClientError> {
        self.ask(async |client| client.slave_identity(slave, host).await).await
    }

    /// Asks how long ago a slave last reported in an epoch with this hash of watches.
    pub(crate) async fn watches_idle_ms(&mut self, slave: &str, hash: &str) -> Result<Option<u64>, ClientError> {
        let request = || Request::slave_identity(slave, None).query("watches", hash);
        let identity: SlaveIdentity = self.ask(async |client| client.send(request()).await?.read()).await?;
        Ok(identity.watches_idle_ms)
    }

    /// Sends a request that is safe to repeat, first to the configured nodes and then to the other members.
    async fn ask<T>(&mut self, request: impl AsyncFn(Client) -> Result<T, ClientError>) -> Result<T, ClientError> {
        self.check_login()?;
        if self.login.has_changed() {
            self.client = None;
        }
        let result = self.nodes()?.ask(request).await;
        self.note(result.as_ref().err());
        result
    }

    /// Returns the nodes for the next request.
    fn nodes(&mut self) -> Result<Fallback, ClientError> {
        Ok(Fallback::new(&self.client()?, &self.members, self.has_failed))
    }

    /// Updates the login state after a request.
    fn note(&mut self, error: Option<&ClientError>) {
        self.has_failed = error.is_some();
        match error {
            None => {
                self.is_accepted = true;
                self.login.accept();
            }
            Some(error) if is_refused(error) => {
                self.is_accepted = false;
                self.login.refuse(error.retry_after(), now_ms());
                // Do not prompt again for a typed password.
                if self.login.has_files() {
                    self.client = None;
                }
            }
            // Rebuild the client, because the CA file may have changed.
            Some(ClientError::NoNode { .. }) if self.login.has_files() => {
                if let Ok(fresh) = (self.connect)() {
                    self.client = Some(fresh.with_random_start());
                }
            }
            Some(_) => {}
        }
    }

    async fn try_nodes(
        &mut self,
        reports: Reports<'_>,
        superseded: &Arc<LeftClusters>,
    ) -> Result<Delivery, ClientError> {
        self.nodes()?.report(reports, superseded).await
    }

    /// Keeps the members' URLs, if the cluster named any.
    fn learn(&mut self, members: &[String]) {
        if members.is_empty() || *members == self.members {
            return;
        }
        match self.disk.replace(NODES, members.join("\n").as_bytes()) {
            Ok(_) => self.members = members.to_vec(),
            Err(error) => tracing::warn!(%error, "cannot save the addresses of the cluster's members"),
        }
    }
}

#[cfg(test)]
mod tests {
    use quartermaster_client::ClientConfig;
    use quartermaster_client::environment::{Environment, Exchange, Failure};

    use super::*;

    /// Port 1 has trouble, and any other port is a node.
    struct Network {
        proxy_status: Option<u16>,
    }

    impl Environment for Network {
        fn send(&self, request: reqwest::Request, _: tokio::time::Instant) -> Exchange<'_> {
            let response = match (request.url().port(), self.proxy_status) {
                (Some(1), None) => Err(Failure::NotConnected("the server closed the connection".to_owned())),
                (Some(1), Some(status)) => Ok(hyper::Response::builder().status(status).header("retry-after", "60")),
                _ => Ok(hyper::Response::builder().header("quartermaster-request-id", "1")),
            };
            Box::pin(async { Ok(response?.body(r#"{"results":[]}"#).unwrap().into()) })
        }

        fn wall_clock(&self) -> std::time::SystemTime {
            std::time::UNIX_EPOCH
        }

        fn random(&self) -> u8 {
            0
        }
    }

    #[tokio::test]
    async fn trouble_at_the_configured_address_leads_to_the_other_members() {
        for proxy_status in [None, Some(401), Some(404), Some(503)] {
            let folder = tempfile::tempdir().unwrap();
            std::fs::write(folder.path().join(NODES), "http://127.0.0.1:2").unwrap();
            let connect = || {
                Client::in_environment(ClientConfig::new(["http://127.0.0.1:1"]), Arc::new(Network { proxy_status }))
            };
            let mut connection = Connection::new(connect, Disk::new(folder.path()), Vec::new());

            let delivery = connection.report(Reports::Ordinary(&[]), &Arc::default()).await.unwrap();
            assert_eq!(delivery.repeated, proxy_status.is_some());
            send(&Mutex::new(connection), Request::post(["sources", "eda", "readings"])).await.unwrap();
        }
    }
}
