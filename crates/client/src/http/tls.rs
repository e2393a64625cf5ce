//! Clients that trust either a CA file or the system's certificates.

use std::fmt::Display;
use std::sync::Arc;
use std::time::Duration;

use quartermaster_types::text;
use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::ServerCertVerifier;

use crate::connect_timeout::Connector;
use crate::server_name::FixedName;
use crate::{CONNECT_TIMEOUT, ClientError, Proxy, Simulation};

/// How long an unused connection is kept. Keeping it longer would only occupy the node, which closes an idle connection
/// before the next report or heartbeat is due.
const IDLE_TIMEOUT: Duration = Duration::from_millis(1_500);

/// Creates a connection pool that trusts only the CA certificates in `ca_pem`, or the system's if it is `None`.
///
/// # Errors
/// Fails if the certificates or the proxy are invalid.
pub fn client(ca_pem: Option<&[u8]>, needs_tls: bool, proxy: Option<&Proxy>) -> Result<reqwest::Client, ClientError> {
    build(|| Ok(super::builder(proxy)?.connect_timeout(CONNECT_TIMEOUT)), ca_pem, None, needs_tls)
}

/// Like [`client`], but each request sets its own timeout for connecting.
pub(crate) fn node_client(
    ca_pem: Option<&[u8]>,
    server_name: Option<&str>,
    needs_tls: bool,
    proxy: Option<&Proxy>,
    simulation: Simulation,
) -> Result<reqwest::Client, ClientError> {
    let new_builder = || {
        let builder =
            super::builder(proxy)?.connector_layer(tower_layer::layer_fn(Connector)).local_address(simulation.address);
        Ok(builder.pool_idle_timeout(IDLE_TIMEOUT))
    };
    build(new_builder, ca_pem, server_name, needs_tls)
}

/// Builds a pool. If `server_name` is given, certificates must be valid for it instead of the URL's host. `needs_tls`
/// is false if all addresses use plain HTTP. `builder` is a function because that case needs two builders.
fn build(
    builder: impl Fn() -> Result<reqwest::ClientBuilder, ClientError>,
    ca_pem: Option<&[u8]>,
    server_name: Option<&str>,
    needs_tls: bool,
) -> Result<reqwest::Client, ClientError> {
    let built = if ca_pem.is_some() || (needs_tls && server_name.is_some()) {
        builder()?.tls_backend_preconfigured(config(ca_pem, server_name)?).build()
    } else if needs_tls {
        return builder()?.build().map_err(no_system_roots);
    } else {
        // A machine without any CA certificates can still use plain HTTP.
        let plain = builder()?.tls_certs_only([]);
        builder()?.build().or_else(|_no_certificates| plain.build())
    };
    built.map_err(cannot_create)
}

fn no_system_roots(error: impl Display) -> ClientError {
    let reason = "no system CA certificates found; specify the cluster's ca.pem, for example with --ca";
    ClientError::Config(format!("{reason} ({error})"))
}

fn cannot_create(error: impl Display) -> ClientError {
    ClientError::Config(format!("cannot create the TLS client: {error}"))
}

/// Creates a TLS configuration that trusts only the CA certificates in `ca_pem`, or the system's if it is `None`.
fn config(ca_pem: Option<&[u8]>, server_name: Option<&str>) -> Result<rustls::ClientConfig, ClientError> {
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let mut verifier: Arc<dyn ServerCertVerifier> = match ca_pem {
        Some(pem) => WebPkiServerVerifier::builder_with_provider(Arc::new(roots(pem)?), Arc::clone(&provider))
            .build()
            .map_err(cannot_create)?,
        None => Arc::new(rustls_platform_verifier::Verifier::new(Arc::clone(&provider)).map_err(no_system_roots)?),
    };
    if let Some(name) = server_name {
        verifier = Arc::new(FixedName::new(name, verifier)?);
    }

    let builder = rustls::ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .map_err(cannot_create)?;
    Ok(builder.dangerous().with_custom_certificate_verifier(verifier).with_no_client_auth())
}

fn roots(pem: &[u8]) -> Result<rustls::RootCertStore, ClientError> {
    use rustls::pki_types::CertificateDer;
    use rustls::pki_types::pem::PemObject as _;
    let invalid = |reason: String| ClientError::Config(format!("invalid CA file: {reason}"));

    // An editor may have added a byte order mark.
    let unmarked = text::unmarked(pem);
    let pem = unmarked.as_deref().map_or(pem, str::as_bytes);

    let mut roots = rustls::RootCertStore::empty();
    for certificate in CertificateDer::pem_slice_iter(pem) {
        let certificate = certificate.map_err(|_quotes| invalid(text::INVALID_PEM.to_owned()))?;
        roots.add(certificate).map_err(|error| invalid(error.to_string()))?;
    }

    if roots.is_empty() {
        let reason = if text::decode_padded(pem).is_ok() { "no PEM certificate found" } else { text::NOT_PEM };
        return Err(invalid(reason.to_owned()));
    }
    Ok(roots)
}
