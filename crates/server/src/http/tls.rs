//! TLS for client connections, with a certificate that can be replaced while the node runs.

use std::io;
use std::path::Path;
use std::sync::Arc;

use ::metrics::gauge;
use parking_lot::RwLock;
use quartermaster_replica::{Validity, metrics};
use quartermaster_system::identity::wall_clock;
use quartermaster_types::text;
use rustls::CipherSuite;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;

use super::write_batching::Socket;

/// An error in the TLS certificate or key.
#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    /// A file cannot be read or is not valid PEM.
    #[error("{file}: {reason}")]
    File { file: String, reason: String },
    /// The certificate or the key is invalid, or they do not match.
    #[error("invalid certificate or key: {0}")]
    Pair(#[from] rustls::Error),
    /// The new certificate has expired, whereas the one in use has not.
    #[error("the certificate has expired")]
    Expired,
    /// The new certificate is not valid yet, whereas the one in use has not expired.
    #[error("the certificate is not valid yet, and will be loaded once it is")]
    NotYetValid,
}

/// The TLS configuration for client connections.
#[derive(Clone)]
pub struct Tls {
    current: Arc<RwLock<Loaded>>,
}

struct Loaded {
    config: Arc<rustls::ServerConfig>,
    /// `None` if the certificate's dates cannot be read.
    validity: Option<Validity>,
    /// The dates of the certificate in the files, if that was not valid yet.
    waiting: Option<Validity>,
}

fn has_begun(validity: Validity) -> bool {
    i128::from(validity.start) <= wall_clock().timestamp().into()
}

impl Loaded {
    fn has_expired(&self) -> bool {
        self.validity.is_some_and(|validity| i128::from(validity.end) < wall_clock().timestamp().into())
    }

    /// Call this last, because a rejected certificate must not silence the alert about the one that stays in use.
    fn published(self) -> Loaded {
        if let Some(Validity { start, end }) = self.validity {
            gauge!(metrics::TLS_START, "use" => "server").set(metrics::value(start));
            gauge!(metrics::TLS_EXPIRY, "use" => "server").set(metrics::value(end));
        }
        self
    }
}

impl Tls {
    /// Reads a certificate chain and its key.
    ///
    /// # Errors
    /// Fails if a file is missing or invalid.
    pub fn load(certificate: &Path, key: &Path) -> Result<Tls, TlsError> {
        Ok(Tls { current: Arc::new(RwLock::new(read(certificate, key)?.published())) })
    }

    /// Reads the files again; new connections use the new certificate.
    ///
    /// # Errors
    /// Fails if a file is missing, invalid, expired or not valid yet; the old certificate then stays in use.
    pub fn reload(&self, certificate: &Path, key: &Path) -> Result<(), TlsError> {
        self.current.write().waiting = None;
        let fresh = read(certificate, key)?;
        let mut current = self.current.write();
        if fresh.has_expired() && !current.has_expired() {
            return Err(TlsError::Expired);
        }
        if fresh.validity.is_some_and(|validity| !has_begun(validity)) && !current.has_expired() {
            current.waiting = fresh.validity;
            return Err(TlsError::NotYetValid);
        }
        *current = fresh.published();
        Ok(())
    }

    /// Returns true if a certificate that was refused as too early has become valid.
    pub(crate) fn needs_reload(&self) -> bool {
        self.current.read().waiting.is_some_and(has_begun)
    }

    /// Returns the dates of the certificate in use.
    pub(crate) fn validity(&self) -> Option<Validity> {
        self.current.read().validity
    }

    pub(super) async fn accept(&self, stream: Socket) -> io::Result<TlsStream<Socket>> {
        let config = Arc::clone(&self.current.read().config);
        TlsAcceptor::from(config).accept(stream).await
    }
}

fn read(certificate: &Path, key: &Path) -> Result<Loaded, TlsError> {
    let file_error = |path: &Path, reason: String| TlsError::File { file: path.display().to_string(), reason };
    let read = |path: &Path| {
        let bytes =
            text::read_bytes(path, text::MAX_FILE_BYTES).map_err(|error| file_error(path, error.to_string()))?;
        // A file with a byte-order mark is converted to plain UTF-8.
        Ok::<_, TlsError>(text::unmarked(&bytes).map_or(bytes, String::into_bytes))
    };

    let chain = CertificateDer::pem_slice_iter(&read(certificate)?)
        .collect::<Result<Vec<_>, _>>()
        .map_err(|_may_quote_secret| file_error(certificate, text::INVALID_PEM.to_owned()))?;
    if chain.is_empty() {
        return Err(file_error(certificate, "no PEM certificate found".to_owned()));
    }
    let private_key = PrivateKeyDer::from_pem_slice(&read(key)?)
        .map_err(|_may_quote_secret| file_error(key, text::INVALID_PEM.to_owned()))?;
    let validity = chain.first().and_then(validity);

    // SHA-256 makes a handshake cheaper than SHA-384, and agents make one for every report.
    let mut provider = rustls::crypto::aws_lc_rs::default_provider();
    // `false` sorts first, so this makes the suite with SHA-256 the preferred one.
    provider.cipher_suites.sort_by_key(|suite| suite.suite() != CipherSuite::TLS13_AES_128_GCM_SHA256);
    let mut config = rustls::ServerConfig::builder_with_provider(Arc::new(provider))
        .with_safe_default_protocol_versions()?
        .with_no_client_auth()
        .with_single_cert(chain, private_key)?;
    config.ignore_client_order = true;
    config.alpn_protocols = [&b"h2"[..], b"http/1.1", b"http/1.0"].map(<[u8]>::to_vec).into();

    // Agents reconnect for each report, and there are too many for a session cache. Each configuration has its own ticket
    // key, so that clients see a renewed certificate. Early data stays disabled, because it could be replayed.
    config.ticketer = rustls::crypto::aws_lc_rs::Ticketer::new()?;
    config.send_tls13_tickets = 1;

    Ok(Loaded { config: Arc::new(config), validity, waiting: None })
}

fn validity(certificate: &CertificateDer<'_>) -> Option<Validity> {
    let (_, certificate) = x509_parser::parse_x509_certificate(certificate).ok()?;
    let dates = certificate.validity();
    let [start, end] = [dates.not_before, dates.not_after].map(|time| u64::try_from(time.timestamp()).unwrap_or(0));
    Some(Validity { start, end })
}
