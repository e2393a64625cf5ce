//! Reads the host names from the API certificates that running nodes present.
//!
//! A new certificate can then keep the names that clients already use.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::future::join_all;
use quartermaster_client::{host_of, port_of};
use quartermaster_dns::resolver;
use quartermaster_system::identity::{ClusterCa, api_client, api_names};
use rustls::pki_types::ServerName;
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;

use super::SetupError;

/// Timeout that applies separately to the name lookup and to the handshake.
const TIMEOUT: Duration = Duration::from_secs(3);

/// Returns the names by node id. Omits nodes that are unreachable or present a certificate from another CA.
pub async fn served_hosts(
    authority: &ClusterCa,
    urls: &BTreeSet<String>,
) -> Result<BTreeMap<u64, Vec<String>>, SetupError> {
    let connector = TlsConnector::from(api_client(authority.certificate())?);
    let with_tls = urls.iter().filter(|url| url.starts_with("https://"));
    Ok(join_all(with_tls.map(|url| served_at(&connector, url))).await.into_iter().flatten().collect())
}

/// Performs a TLS handshake with `url`, and returns the node id and the host names in its certificate.
async fn served_at(connector: &TlsConnector, url: &str) -> Option<(u64, Vec<String>)> {
    let host = host_of(url).ok()?;
    let port = port_of(url).ok()?;
    let address = if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") };

    let name = &ServerName::try_from(host).ok()?;
    let handshake = |address| async move { connector.connect(name.clone(), TcpStream::connect(address).await?).await };
    let stream = resolver().connect(&address, TIMEOUT, handshake).await.ok()?;
    let (_, session) = stream.get_ref();
    api_names(session.peer_certificates()?.first()?)
}
