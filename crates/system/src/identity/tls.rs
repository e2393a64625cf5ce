//! TLS configurations, with an explicit crypto provider. Peers authenticate each other; clients of the API only see the
//! server's certificate.

use std::sync::Arc;

use quartermaster_types::text::INVALID_PEM;
use rustls::client::Resumption;
use rustls::crypto::{CryptoProvider, aws_lc_rs};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::WebPkiClientVerifier;
use rustls::{ClientConfig, RootCertStore, ServerConfig, version};

use super::{CertifiedKey, IdentityError, NodeIdentity};

fn provider() -> Arc<CryptoProvider> {
    Arc::new(aws_lc_rs::default_provider())
}

/// Builds the configuration for incoming peer connections: TLS 1.3 with a client certificate from the cluster's CA.
///
/// # Errors
/// Fails if the identity's keys or certificates are not usable.
pub fn peer_server(identity: &NodeIdentity) -> Result<Arc<ServerConfig>, IdentityError> {
    let verifier = WebPkiClientVerifier::builder_with_provider(Arc::new(roots(&identity.ca)?), provider())
        .build()
        .map_err(|error| IdentityError::unusable("authority", error))?;
    let mut config = ServerConfig::builder_with_provider(provider())
        .with_protocol_versions(&[&version::TLS13])
        .map_err(|error| IdentityError::unusable("TLS", error))?
        .with_client_cert_verifier(verifier)
        .with_single_cert(chain(&identity.node)?, key(&identity.node)?)
        .map_err(|error| IdentityError::unusable("node certificate", error))?;
    // Disable session resumption, so that every connection authenticates the peer.
    config.send_tls13_tickets = 0;
    Ok(Arc::new(config))
}

/// Builds the configuration for outgoing peer connections: mutual TLS 1.3, checking that the certificate names the
/// peer.
///
/// # Errors
/// Fails if the identity's keys or certificates are not usable.
pub fn peer_client(identity: &NodeIdentity) -> Result<Arc<ClientConfig>, IdentityError> {
    let mut config = ClientConfig::builder_with_provider(provider())
        .with_protocol_versions(&[&version::TLS13])
        .map_err(|error| IdentityError::unusable("TLS", error))?
        .with_root_certificates(roots(&identity.ca)?)
        .with_client_auth_cert(chain(&identity.node)?, key(&identity.node)?)
        .map_err(|error| IdentityError::unusable("node certificate", error))?;
    config.resumption = Resumption::disabled();
    Ok(Arc::new(config))
}

/// Builds the configuration for a client of the API that trusts only the certificates in `ca`.
///
/// # Errors
/// Fails if `ca` has no usable certificate.
pub fn api_client(ca: &str) -> Result<Arc<ClientConfig>, IdentityError> {
    let config = ClientConfig::builder_with_provider(provider())
        .with_protocol_versions(&[&version::TLS13])
        .map_err(|error| IdentityError::unusable("TLS", error))?
        .with_root_certificates(roots(ca)?)
        .with_no_client_auth();
    Ok(Arc::new(config))
}

/// Builds the configuration for the API: TLS 1.2 and 1.3, HTTP/2 and HTTP/1.1, no client certificate.
///
/// # Errors
/// Fails if the key or certificate is not usable.
pub fn api_server(api: &CertifiedKey) -> Result<Arc<ServerConfig>, IdentityError> {
    let mut config = ServerConfig::builder_with_provider(provider())
        .with_protocol_versions(&[&version::TLS13, &version::TLS12])
        .map_err(|error| IdentityError::unusable("TLS", error))?
        .with_no_client_auth()
        .with_single_cert(chain(api)?, key(api)?)
        .map_err(|error| IdentityError::unusable("API certificate", error))?;
    config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
    Ok(Arc::new(config))
}

/// Parses every CA in `ca`. During a rotation, both the old and the new one are trusted.
pub(super) fn roots(ca: &str) -> Result<RootCertStore, IdentityError> {
    let mut roots = RootCertStore::empty();
    for authority in certificates(ca)? {
        roots.add(authority).map_err(|error| IdentityError::unusable("authority", error))?;
    }
    if roots.is_empty() {
        return Err(IdentityError::unusable("authority", "no certificate found"));
    }
    Ok(roots)
}

fn chain(certified: &CertifiedKey) -> Result<Vec<CertificateDer<'static>>, IdentityError> {
    certificates(&certified.certificate)
}

pub(super) fn certificates(pem: &str) -> Result<Vec<CertificateDer<'static>>, IdentityError> {
    CertificateDer::pem_slice_iter(pem.as_bytes())
        .collect::<Result<_, _>>()
        .map_err(|_may_quote_secret| IdentityError::unusable("certificate", INVALID_PEM))
}

fn key(certified: &CertifiedKey) -> Result<PrivateKeyDer<'static>, IdentityError> {
    PrivateKeyDer::from_pem_slice(certified.key.reveal().as_bytes())
        .map_err(|_may_quote_secret| IdentityError::unusable("private key", INVALID_PEM))
}
