//! Verifies certificates for a configured name instead of the host that the client connects to.

use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::{DigitallySignedStruct, Error, SignatureScheme};

use super::ClientError;

/// Replaces the expected name, and leaves all checks to another verifier.
#[derive(Debug)]
pub(crate) struct FixedName {
    name: ServerName<'static>,
    verifier: Arc<dyn ServerCertVerifier>,
}

impl FixedName {
    pub(crate) fn new(name: &str, verifier: Arc<dyn ServerCertVerifier>) -> Result<FixedName, ClientError> {
        let name = ServerName::try_from(name.to_owned()).map_err(|_invalid| {
            ClientError::Config(format!("invalid TLS server name `{name}`: expected a host name without a port"))
        })?;
        Ok(FixedName { name, verifier })
    }
}

impl ServerCertVerifier for FixedName {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        _host: &ServerName<'_>,
        ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        self.verifier.verify_server_cert(certificate, intermediates, &self.name, ocsp_response, now)
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.verifier.verify_tls12_signature(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.verifier.verify_tls13_signature(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.verifier.supported_verify_schemes()
    }
}
