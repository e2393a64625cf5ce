//! The client's connection pool and its trusted certificates.

use std::sync::Arc;
use std::time::Duration;

use quartermaster_types::text;

use super::connect_timeout::Connector;
use super::{CONNECT_TIMEOUT, CachingResolver, ClientError, Proxy, Simulation};

/// How long an unused connection is kept. The next report or heartbeat comes after the node would have closed it anyway.
const IDLE_TIMEOUT: Duration = Duration::from_millis(1_500);

/// Creates a connection pool that trusts only the CA certificates in `ca_pem`, or the system's if it is `None`.
///
/// # Errors
/// Fails if the certificates or the proxy are invalid.
pub fn http_client(
    ca_pem: Option<&[u8]>,
    needs_tls: bool,
    proxy: Option<&Proxy>,
) -> Result<reqwest::Client, ClientError> {
    build(|| reqwest::Client::builder().connect_timeout(CONNECT_TIMEOUT), ca_pem, needs_tls, proxy)
}

/// Like [`http_client`], but each request sets its own timeout for connecting.
pub(crate) fn node_client(
    ca_pem: Option<&[u8]>,
    needs_tls: bool,
    proxy: Option<&Proxy>,
    simulation: Simulation,
) -> Result<reqwest::Client, ClientError> {
    let new_builder = || {
        let builder = reqwest::Client::builder()
            .connector_layer(tower_layer::layer_fn(Connector))
            .local_address(simulation.address);
        if simulation.keeps_connections { builder } else { builder.pool_idle_timeout(IDLE_TIMEOUT) }
    };
    build(new_builder, ca_pem, needs_tls, proxy)
}

fn build(
    new_builder: impl Fn() -> reqwest::ClientBuilder,
    ca_pem: Option<&[u8]>,
    needs_tls: bool,
    proxy: Option<&Proxy>,
) -> Result<reqwest::Client, ClientError> {
    // The provider is global. Installing it only fails if another thread was faster, which is harmless.
    if rustls::crypto::CryptoProvider::get_default().is_none() {
        drop(rustls::crypto::aws_lc_rs::default_provider().install_default());
    }
    let proxy = proxy.map(Proxy::to_reqwest).transpose()?;
    let builder = || {
        let builder = new_builder()
            .dns_resolver(CachingResolver)
            .no_proxy()
            .redirect(reqwest::redirect::Policy::none())
            .tcp_nodelay(true)
            .user_agent(concat!("quartermaster/", env!("CARGO_PKG_VERSION")));
        match &proxy {
            Some(proxy) => builder.proxy(proxy.clone()),
            None => builder,
        }
    };
    let built = match ca_pem {
        Some(pem) => builder().tls_backend_preconfigured(only_from(pem)?).build(),
        None if needs_tls => {
            let why = "no system CA certificates found; specify the cluster's ca.pem, for example with --ca";
            return builder().build().map_err(|error| ClientError::Config(format!("{why} ({error})")));
        }
        // A machine without any CA certificates can still use plain HTTP.
        None => builder().build().or_else(|_no_certificates| builder().tls_certs_only([]).build()),
    };
    built.map_err(|error| ClientError::Config(format!("cannot create the TLS client: {error}")))
}

/// Creates a TLS configuration that trusts only the CA certificates in `pem`.
fn only_from(pem: &[u8]) -> Result<rustls::ClientConfig, ClientError> {
    use rustls::pki_types::CertificateDer;
    use rustls::pki_types::pem::PemObject as _;
    let bad = |why: String| ClientError::Config(format!("invalid CA file: {why}"));
    let unmarked = text::unmarked(pem);
    let pem = unmarked.as_deref().map_or(pem, str::as_bytes);
    let mut roots = rustls::RootCertStore::empty();
    for certificate in CertificateDer::pem_slice_iter(pem) {
        let certificate = certificate.map_err(|_quotes| bad(text::INVALID_PEM.to_owned()))?;
        roots.add(certificate).map_err(|error| bad(error.to_string()))?;
    }
    if roots.is_empty() {
        let why = text::decode(pem).err().map(|error| error.to_string());
        return Err(bad(why.unwrap_or_else(|| "no PEM certificate found".to_owned())));
    }
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let builder = rustls::ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .map_err(|error| bad(error.to_string()))?;
    Ok(builder.with_root_certificates(roots).with_no_client_auth())
}
