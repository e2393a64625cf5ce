//! The HTTP client for sources: it verifies TLS, ignores `HTTPS_PROXY` and does not follow redirects.

use std::sync::Arc;

use quartermaster_client::{CachingResolver, Proxy};
use quartermaster_core::codec::sha256::sha256;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{self, CryptoProvider};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::{DigitallySignedStruct, Error, SignatureScheme};

use crate::config::source::Trust;

pub(crate) fn client(trust: &Trust, proxy: Option<&Proxy>) -> Result<reqwest::Client, String> {
    // The provider is global: an error means that it is there already.
    drop(crypto::aws_lc_rs::default_provider().install_default());
    let builder = reqwest::Client::builder()
        .dns_resolver(CachingResolver)
        .no_proxy()
        .redirect(reqwest::redirect::Policy::none())
        // A thousand idle connections would take all descriptors.
        .pool_max_idle_per_host(0)
        .user_agent(concat!("quartermaster/", env!("CARGO_PKG_VERSION")));
    let builder = match proxy {
        Some(proxy) => builder.proxy(proxy.to_reqwest().map_err(|error| error.to_string())?),
        None => builder,
    };
    let builder = match trust {
        Trust::Nothing => builder.tls_certs_only([]),
        Trust::System => builder,
        Trust::Ca(file) => {
            let pem = quartermaster_types::text::read(file).map_err(|error| format!("{}: {error}", file.display()))?;
            let roots = reqwest::Certificate::from_pem_bundle(pem.as_bytes()).ok().filter(|roots| !roots.is_empty());
            builder.tls_certs_only(roots.ok_or_else(|| format!("{} contains no PEM certificate", file.display()))?)
        }
        Trust::Pinned(hash) => {
            let provider = Arc::new(crypto::aws_lc_rs::default_provider());
            let pinned = Arc::new(Pinned { hash: hash.clone(), provider: Arc::clone(&provider) });
            let config = rustls::ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions();
            let config =
                config.map_err(|error| error.to_string())?.dangerous().with_custom_certificate_verifier(pinned);
            builder.tls_backend_preconfigured(config.with_no_client_auth())
        }
    };
    builder
        .build()
        .map_err(|error| format!("no trusted certificates are available ({error}): set ca or certificate_sha256"))
}

/// Accepts one certificate, whatever its names and dates. The server must still prove that it has the key.
#[derive(Debug)]
struct Pinned {
    hash: String,
    provider: Arc<CryptoProvider>,
}

impl ServerCertVerifier for Pinned {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        _chain: &[CertificateDer<'_>],
        _name: &ServerName<'_>,
        _ocsp: &[u8],
        _now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        match hash(certificate) {
            found if found == self.hash => Ok(ServerCertVerified::assertion()),
            found => Err(Error::General(format!("the certificate's SHA-256 does not match: found {found}"))),
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        crypto::verify_tls12_signature(
            message,
            certificate,
            signature,
            &self.provider.signature_verification_algorithms,
        )
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        crypto::verify_tls13_signature(
            message,
            certificate,
            signature,
            &self.provider.signature_verification_algorithms,
        )
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.provider.signature_verification_algorithms.supported_schemes()
    }
}

/// SHA-256, in hex.
pub(crate) fn hash(bytes: &[u8]) -> String {
    sha256(&[bytes]).map(|byte| format!("{byte:02x}")).concat()
}
