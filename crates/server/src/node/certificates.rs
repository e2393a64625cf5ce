//! Loads the node's certificates, reloads them on SIGHUP or when their files change, and warns before they expire.
//!
//! A node has a *peer* certificate (`node.pem`) for other nodes, whose key also signs documents such as backups, and an
//! *API* certificate for clients. Both are in `identity/`, unless the operator supplies the latter with `--tls-cert`.
//! Renewed certificates can also arrive in the node's prepared file. They are then *adopted*, which means copied into
//! `identity/`.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use ::metrics::gauge;
use parking_lot::Mutex;
use quartermaster_core::codec::sha256::{Hash, sha256};
use quartermaster_presentation::health::{CA_WARNING_DAYS, CERTIFICATE_WARNING_DAYS, REPLACE_CA};
use quartermaster_replica::peers::Security;
use quartermaster_replica::{CertificateStatus, Validity, metrics, resume_panic};
use quartermaster_system::durable;
use quartermaster_system::identity::{
    CurrentSigner, IdentityError, NodeIdentity, PreparedNode, Signer, expires, is_older_authority, peer_client,
    peer_server, sites, wall_clock,
};
use quartermaster_types::text;

use super::NodeError;
use crate::config::{NodeConfig, TlsFiles};
use crate::http::tls::Tls;

/// Interval between warnings.
const WARN_INTERVAL: Duration = Duration::from_secs(24 * 3_600);
/// Interval between checks for changed files.
const WATCH_INTERVAL: Duration = Duration::from_secs(2);
/// The file in `identity/` that holds the hash of the certificates last copied from the prepared file.
const ADOPTED: &str = "prepared.sha256";
/// Renewal instructions for certificates from the cluster's CA.
const RENEW: &str =
    "with `quartermaster cluster prepare HOST` or `quartermaster cluster cert`; see docs/operate/certificates.md";

/// An error that keeps the node from using new certificates. The old ones stay in use.
#[derive(Debug, thiserror::Error)]
enum ReloadError {
    #[error(transparent)]
    Identity(#[from] IdentityError),
    #[error(transparent)]
    Io(#[from] std::io::Error),
    #[error("node.pem belongs to node {found}, but this is node {own}")]
    OtherNode { found: u64, own: u64 },
    #[error("the file is for node {node} of cluster {cluster}, and can only be used with an empty disk")]
    OtherPreparedNode { node: u64, cluster: String },
    #[error("the certificates are from an older CA than the one in use: use the latest operator directory")]
    OlderCa,
    #[error("the certificates have expired")]
    Expired,
}

/// The certificates in use, shared with the parts of the node that present them.
pub(super) struct Certificates {
    node: u64,
    /// The `identity/` directory.
    dir: PathBuf,
    /// The paths from `--tls-cert` and `--tls-key`.
    custom_api: Option<TlsFiles>,
    /// The path from `--prepared`.
    prepared: Option<PathBuf>,
    /// The TLS configuration for connections between nodes.
    pub(super) peers: Security,
    /// The TLS configuration for clients, or `None` with `--plain-http`.
    pub(super) clients: Option<Tls>,
    pub(super) signer: CurrentSigner,
    /// The content of `ca.pem` when it was last loaded.
    pub(super) authority: Arc<Mutex<String>>,
    /// What the node reports about its certificates.
    pub(super) status: Arc<Mutex<CertificateStatus>>,
}

impl Certificates {
    /// Loads the certificates of a node.
    pub(super) fn load(config: &NodeConfig, node: u64) -> Result<Certificates, NodeError> {
        let dir = config.data_dir.join("identity");
        let prepared = config.prepared.clone();
        sync(&dir, config.tls.as_ref(), prepared.as_deref());
        adopt(prepared.as_deref(), &dir, node);

        let identity = NodeIdentity::load(&dir)?;
        let peers = if config.plain_peers {
            Security::PlainLoopback
        } else {
            Security::Tls {
                server: peer_server(&identity)?.into(),
                client: peer_client(&identity)?.into(),
                authority: identity.name()?.cluster,
            }
        };

        let custom_api = config.tls.clone();
        let TlsFiles { certificate, key } = api_files(&dir, custom_api.as_ref());
        let clients = if config.plain_http { None } else { Some(Tls::load(&certificate, &key)?) };

        let signer = CurrentSigner::new(Arc::new(Signer::new(&identity)?));
        let authority = Arc::new(Mutex::new(identity.ca.clone()));
        let certificates =
            Certificates { node, dir, custom_api, prepared, peers, clients, signer, authority, status: Arc::default() };
        certificates.publish(&identity)?;
        Ok(certificates)
    }

    /// Reloads the certificates for new connections. If the files are invalid, the old certificates stay in use.
    pub(super) fn reload(&self) {
        sync(&self.dir, self.custom_api.as_ref(), self.prepared.as_deref());
        adopt(self.prepared.as_deref(), &self.dir, self.node);

        match self.reload_peers() {
            Ok(()) => tracing::info!("reloaded the peer certificate"),
            Err(error) => {
                tracing::error!(%error, "cannot reload the peer certificate; the old one stays in use");
                self.publish_error(error.to_string());
                // The default API certificate belongs to the set that was just rejected.
                if self.custom_api.is_none() {
                    return;
                }
            }
        }

        let Some(clients) = &self.clients else { return };
        let TlsFiles { certificate, key } = api_files(&self.dir, self.custom_api.as_ref());
        match clients.reload(&certificate, &key) {
            Ok(()) => {
                tracing::info!("reloaded the API certificate");
                self.status.lock().tls_cert = self.custom_validity();
            }
            Err(error) => {
                tracing::error!(%error, "cannot reload the API certificate; the old one stays in use");
                self.publish_error(format!("API certificate: {error}"));
            }
        }
        self.warn();
    }

    fn reload_peers(&self) -> Result<(), ReloadError> {
        let identity = NodeIdentity::load(&self.dir)?;
        let name = identity.name()?;
        if name.node != self.node {
            return Err(ReloadError::OtherNode { found: name.node, own: self.node });
        }

        let signer = Signer::new(&identity)?;
        let mut authority = self.authority.lock();
        if is_older_authority(&identity.ca, &authority)? {
            return Err(ReloadError::OlderCa);
        }

        let now = wall_clock().timestamp();
        if expires(&identity.node.certificate)? < now && i128::from(self.status.lock().end) >= now.into() {
            return Err(ReloadError::Expired);
        }

        if let Security::Tls { server, client, .. } = &self.peers {
            let new_server = peer_server(&identity);
            let new_client = peer_client(&identity);
            server.set(new_server?);
            client.set(new_client?);
        }
        self.signer.replace(signer);
        authority.clone_from(&identity.ca);
        Ok(self.publish(&identity)?)
    }

    /// Updates the metrics and the status after `identity` was loaded. This clears the error of an earlier reload.
    fn publish(&self, identity: &NodeIdentity) -> Result<(), IdentityError> {
        let end = |pem: &str| expires(pem).map(|seconds| u64::try_from(seconds).unwrap_or_default());
        let mut earliest_expiry = end(&identity.node.certificate)?;
        gauge!(metrics::TLS_EXPIRY, "use" => "peer").set(metrics::value(earliest_expiry));
        if self.custom_api.is_none() {
            let api = end(&identity.api.certificate)?;
            gauge!(metrics::TLS_EXPIRY, "use" => "server").set(metrics::value(api));
            earliest_expiry = earliest_expiry.min(api);
        }

        // The site is the hash of the key of the CA that issued `node.pem`, or `None` if `ca.pem` lacks that CA. A
        // missing CA is reported now, because open connections keep working and would hide it until the next restart.
        let site = self.signer.site();
        let error = site.is_none().then(|| "node.pem was not issued by any CA in ca.pem".to_owned());

        let (trusted_sites, tls_cert) = (sites(&identity.ca)?, self.custom_validity());
        let authority_end = self.signer.authority_end().map(i64::unsigned_abs);
        let status = CertificateStatus { end: earliest_expiry, authority_end, site, error, trusted_sites, tls_cert };
        *self.status.lock() = status;
        Ok(())
    }

    fn custom_validity(&self) -> Option<Validity> {
        self.custom_api.as_ref().and(self.clients.as_ref()?.validity())
    }

    fn publish_error(&self, error: String) {
        self.status.lock().error = Some(error);
    }

    /// Reloads after the files have changed and then stayed unchanged for one interval, because a key and its
    /// certificate are not replaced at the same instant.
    pub(super) async fn watch(self: Arc<Self>) {
        let read_fingerprint = async || {
            let this = Arc::clone(&self);
            tokio::task::spawn_blocking(move || this.fingerprint()).await.map_err(resume_panic).unwrap_or_default()
        };

        let mut loaded = read_fingerprint().await;
        let mut previous = loaded;
        loop {
            tokio::time::sleep(WATCH_INTERVAL).await;
            let current = read_fingerprint().await;
            let is_stable = current == previous;
            previous = current;

            if is_stable && (current != loaded || self.clients.as_ref().is_some_and(Tls::needs_reload)) {
                loaded = current;
                let this = Arc::clone(&self);
                if let Err(error) = tokio::task::spawn_blocking(move || this.reload()).await.map_err(resume_panic) {
                    tracing::error!(%error, "cannot reload the certificates");
                }
            }
        }
    }

    /// Returns a hash of all files whose change requires a reload.
    fn fingerprint(&self) -> Hash {
        let peer_files = ["ca.pem", "node.pem", "node-key.pem"].map(|name| self.dir.join(name));
        let TlsFiles { certificate, key } = api_files(&self.dir, self.custom_api.as_ref());
        let files = peer_files.into_iter().chain([certificate, key]).chain(self.prepared.clone());
        let contents: Vec<u8> =
            files.flat_map(|file| text::read_bytes(&file, text::MAX_FILE_BYTES).unwrap_or_default()).collect();
        sha256(&[&contents])
    }

    /// Warns about certificates that expire soon, at startup and then daily.
    pub(super) async fn warn_daily(self: Arc<Self>) {
        loop {
            self.warn();
            tokio::time::sleep(WARN_INTERVAL).await;
        }
    }

    fn warn(&self) {
        let CertificateStatus { end, authority_end, tls_cert, .. } = *self.status.lock();
        let days_until = |end: u64| (end.cast_signed() - wall_clock().timestamp()).div_euclid(24 * 3_600);
        let node = self.node;

        if let Some(days) = authority_end.map(days_until).filter(|days| *days < CA_WARNING_DAYS.cast_signed()) {
            tracing::warn!(days, node, "the cluster's CA expires soon: {REPLACE_CA}");
        }

        // A renewal cannot prolong certificates that end with their CA.
        let renewable = Some(end).filter(|end| authority_end.is_none_or(|authority_end| *end < authority_end));
        for (end, renew) in
            [(renewable, RENEW), (tls_cert.map(|dates| dates.end), "through the CA that issued tls_cert")]
        {
            if let Some(days) = end.map(days_until).filter(|days| *days < CERTIFICATE_WARNING_DAYS.cast_signed()) {
                tracing::warn!(days, node, "a certificate expires soon: renew it {renew}");
            }
        }
    }
}

/// Syncs files that the operator may have just copied. If a power failure lost them, the node could not start.
fn sync(dir: &Path, custom_api: Option<&TlsFiles>, prepared: Option<&Path>) {
    durable::sync_foreign_dir(dir);
    let custom_api = custom_api.into_iter().flat_map(|files| [files.certificate.as_path(), files.key.as_path()]);
    custom_api.chain(prepared).for_each(durable::sync_foreign);
}

/// Copies new certificates from the prepared file into `identity/`. Each set is copied only once, so that an old file
/// does not undo a later `cluster cert`.
fn adopt(prepared: Option<&Path>, dir: &Path, node: u64) {
    if let Some(path) = prepared
        && path.exists()
        && let Err(error) = copy_if_new(path, dir, node)
    {
        tracing::warn!(%error, "ignoring the certificates in the prepared file");
    }
}

fn copy_if_new(path: &Path, dir: &Path, node: u64) -> Result<(), ReloadError> {
    let new = PreparedNode::read(path)?.ticket.identity;
    let hash =
        hex::encode(sha256(&[new.ca.as_bytes(), new.node.certificate.as_bytes(), new.api.certificate.as_bytes()]));
    if text::read(&dir.join(ADOPTED)).is_ok_and(|adopted| adopted == hash) {
        return Ok(());
    }

    let name = new.name()?;
    let old = NodeIdentity::load(dir).ok();
    if name.node != node || old.as_ref().and_then(|old| old.name().ok()).is_some_and(|old_name| old_name != name) {
        return Err(ReloadError::OtherPreparedNode { node: name.node, cluster: name.cluster });
    }
    if old.is_some_and(|old| old.ca != new.ca && is_older_authority(&new.ca, &old.ca).unwrap_or(true)) {
        return Err(ReloadError::OlderCa);
    }

    new.write(dir)?;
    Ok(durable::replace(&dir.join(ADOPTED), hash.as_bytes(), durable::PRIVATE)?)
}

fn api_files(dir: &Path, custom: Option<&TlsFiles>) -> TlsFiles {
    custom.cloned().unwrap_or_else(|| TlsFiles { certificate: dir.join("api.pem"), key: dir.join("api-key.pem") })
}
