//! TLS settings: verification by a CA or by a fingerprint, and client certificates.

use std::path::Path;
use std::sync::Arc;

use quartermaster_core::codec::sha256::sha256;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{ResolvesClientCert, verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::crypto::{self, CryptoProvider, WebPkiSupportedAlgorithms};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, SubjectPublicKeyInfoDer, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::sign::CertifiedKey;
use rustls::{CertificateError, ClientConfig, DigitallySignedStruct, Error, RootCertStore, SignatureScheme};

use crate::config::endpoint::{Identity, Transport, Trust};

pub(super) fn config(transport: &Transport) -> Result<ClientConfig, String> {
    let provider = Arc::new(crypto::aws_lc_rs::default_provider());
    let builder = ClientConfig::builder_with_provider(Arc::clone(&provider)).with_safe_default_protocol_versions();
    let builder = builder.map_err(|error| error.to_string())?;

    let pinned = |pin| Arc::new(PinVerifier { pin, algorithms: provider.signature_verification_algorithms });
    let builder = match &transport.trust {
        Trust::Nothing => builder.with_root_certificates(RootCertStore::empty()),
        Trust::System => {
            let system = rustls_platform_verifier::Verifier::new(Arc::clone(&provider)).map_err(|error| {
                format!("no trusted certificates are available ({error}): set ca or certificate_sha256")
            })?;
            builder.dangerous().with_custom_certificate_verifier(Arc::new(system))
        }
        Trust::Ca(file) => {
            let mut roots = RootCertStore::empty();
            for certificate in certificates(file)? {
                roots.add(certificate).map_err(|error| format!("{}: {error}", file.display()))?;
            }
            builder.with_root_certificates(roots)
        }
        Trust::PinnedCa(hash) => builder.dangerous().with_custom_certificate_verifier(pinned(Pin::Ca(hash.clone()))),
        Trust::Pinned(hashes) => {
            builder.dangerous().with_custom_certificate_verifier(pinned(Pin::Certificates(hashes.clone())))
        }
    };

    let Some(identity) = transport.identity.clone() else { return Ok(builder.with_no_client_auth()) };
    let client = ClientCertificate { identity, provider };
    client.load()?;
    Ok(builder.with_client_cert_resolver(Arc::new(client)))
}

fn read(file: &Path) -> Result<String, String> {
    quartermaster_types::text::read_pem(file).map_err(|error| format!("{}: {error}", file.display()))
}

/// Returns the certificates in a PEM file. There is at least one.
fn certificates(file: &Path) -> Result<Vec<CertificateDer<'static>>, String> {
    let all: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(read(file)?.as_bytes()).collect();
    all.ok().filter(|all| !all.is_empty()).ok_or_else(|| format!("{} contains no PEM certificate", file.display()))
}

/// Returns a certificate's public key. The parser in rustls cannot be used because it rejects X.509 version 1.
fn public_key<'a>(certificate: &'a CertificateDer<'_>) -> Result<SubjectPublicKeyInfoDer<'a>, Error> {
    let parsed = x509_parser::parse_x509_certificate(certificate.as_ref());
    let (_, parsed) = parsed.map_err(|_cause| CertificateError::BadEncoding)?;
    Ok(parsed.tbs_certificate.subject_pki.raw.into())
}

/// A client certificate. Its files are read for each handshake, so that it can be renewed while the agent runs.
#[derive(Debug)]
struct ClientCertificate {
    identity: Identity,
    provider: Arc<CryptoProvider>,
}

impl ClientCertificate {
    fn load(&self) -> Result<CertifiedKey, String> {
        let Identity { cert, key: key_file } = &self.identity;
        let chain = certificates(cert)?;
        let key = PrivateKeyDer::from_pem_slice(read(key_file)?.as_bytes()).map_err(|_cause| {
            format!(
                "{} contains no unencrypted PEM private key: set client_key to a file that does",
                key_file.display()
            )
        })?;

        let key = self.provider.key_provider.load_private_key(key);
        let key = key.map_err(|error| format!("{}: {error}", key_file.display()))?;
        let certified = public_key(&chain[0]).map_err(|error| format!("{}: {error}", cert.display()))?;
        if key.public_key().is_some_and(|own| own.as_ref() != certified.as_ref()) {
            return Err(format!("{} is not the key of the certificate in {}", key_file.display(), cert.display()));
        }
        Ok(CertifiedKey::new(chain, key))
    }
}

impl ResolvesClientCert for ClientCertificate {
    fn resolve(&self, _issuers: &[&[u8]], _schemes: &[SignatureScheme]) -> Option<Arc<CertifiedKey>> {
        self.load()
            .inspect_err(|reason| tracing::warn!(why = reason, "cannot load the client certificate"))
            .ok()
            .map(Arc::new)
    }

    fn has_certs(&self) -> bool {
        true
    }
}

#[derive(Debug)]
enum Pin {
    /// Accepts these certificates, whatever their versions, names and dates.
    Certificates(Vec<String>),
    /// Accepts the certificates that this CA issued for the server's name.
    Ca(String),
}

/// Verifies a server by a fingerprint. The server must still prove that it has its certificate's key.
#[derive(Debug)]
struct PinVerifier {
    pin: Pin,
    algorithms: WebPkiSupportedAlgorithms,
}

fn unproven_key() -> Error {
    Error::General(
        "cannot verify the handshake's signature: the server does not have its certificate's key, or that key is too \
         weak (RSA needs 2048 bits); check that url leads to the right server, or replace its certificate"
            .to_owned(),
    )
}

impl ServerCertVerifier for PinVerifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        chain: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let found = hash(certificate);
        let reason = match &self.pin {
            Pin::Certificates(pins) if pins.contains(&found) => return Ok(ServerCertVerified::assertion()),
            Pin::Certificates(pins) if chain.iter().any(|issuer| pins.contains(&hash(issuer))) => {
                "certificate_sha256 is the fingerprint of the server's CA: set it as ca_sha256 instead".to_owned()
            }
            Pin::Certificates(_) => format!(
                "the certificate's SHA-256 does not match: found {found}; if the certificate was replaced, update \
                 certificate_sha256; if the pinned fingerprint is that of a CA, use ca"
            ),
            Pin::Ca(pin) if *pin == found => {
                "ca_sha256 is the fingerprint of the server's own certificate: set it as certificate_sha256 instead"
                    .to_owned()
            }
            Pin::Ca(pin) => match chain.iter().find(|issuer| hash(issuer) == *pin) {
                Some(ca) => {
                    // Anybody can send the CA's certificate, so the chain must be verified against it.
                    let mut roots = RootCertStore::empty();
                    roots.add(ca.clone())?;
                    let parsed = ParsedCertificate::try_from(certificate)?;
                    verify_server_cert_signed_by_trust_anchor(&parsed, &roots, chain, now, self.algorithms.all)?;
                    return verify_server_name(&parsed, name).map(|()| ServerCertVerified::assertion());
                }
                None => {
                    "the server did not send a CA certificate with this fingerprint: check ca_sha256, or set ca to \
                         the CA's file instead"
                        .to_owned()
                }
            },
        };
        Err(Error::General(reason))
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let key = public_key(certificate)?;
        let key = webpki::RawPublicKeyEntity::try_from(&key).map_err(|_cause| CertificateError::BadEncoding)?;

        // In TLS 1.2, a scheme does not determine the curve, so it maps to several algorithms.
        let schemes = self.algorithms.mapping.iter().filter(|(scheme, _)| *scheme == signature.scheme);
        let mut algorithms = schemes.flat_map(|(_, algorithms)| algorithms.iter());
        let is_valid = algorithms.any(|one| key.verify_signature(*one, message, signature.signature()).is_ok());
        if is_valid { Ok(HandshakeSignatureValid::assertion()) } else { Err(unproven_key()) }
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        crypto::verify_tls13_signature_with_raw_key(message, &public_key(certificate)?, signature, &self.algorithms)
            .map_err(|_cause| unproven_key())
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}

/// Returns the SHA-256 of some bytes, in hex.
pub(crate) fn hash(bytes: &[u8]) -> String {
    hex::encode(sha256(&[bytes]))
}
