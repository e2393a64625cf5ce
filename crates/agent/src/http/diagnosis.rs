//! Explains why a connection failed, and which setting fixes it.

use quartermaster_client::http::HttpError;
use reqwest::Url;
use rustls::{AlertDescription as Alert, CertificateError};

use crate::config::endpoint::{Transport, Trust};

/// Returns the cause of a failed request, with advice where there is any.
pub(super) fn describe(error: &HttpError, transport: &Transport, url: &Url) -> String {
    // In TLS 1.3, a server rejects a client certificate after the handshake, and its alert can get lost.
    let is_cut_off = url.scheme() == "https" && matches!(error, HttpError::Interrupted(_));
    let cause = error.to_string();
    let has_identity = transport.identity.is_some();

    match error.tls_error() {
        Some(rustls::Error::General(reason)) => reason.clone(),
        Some(rustls::Error::InvalidCertificate(problem)) => {
            describe_certificate_error(problem, &cause, &transport.trust)
        }
        Some(rustls::Error::AlertReceived(Alert::ProtocolVersion) | rustls::Error::PeerIncompatible(_)) => {
            format!("{cause}; enable TLS 1.2 or 1.3 on the server")
        }
        Some(rustls::Error::AlertReceived(Alert::HandshakeFailure)) if !has_identity => format!(
            "{cause}; if the server requires a client certificate, set client_cert and client_key; otherwise, enable \
             an ECDHE cipher suite with AES-GCM on the server"
        ),
        Some(rustls::Error::AlertReceived(Alert::CertificateRequired | Alert::BadCertificate)) if !has_identity => {
            "the server requires a client certificate: set client_cert and client_key".to_owned()
        }
        Some(rustls::Error::AlertReceived(_)) if has_identity => {
            format!("{cause}; check that client_cert is valid and that the server trusts its issuer")
        }
        Some(rustls::Error::InvalidMessage(_)) => format!("{cause}; check that the server uses TLS on this port"),
        None if is_cut_off && has_identity => format!("{cause}; if this persists, check that client_cert is accepted"),
        None if is_cut_off => format!("{cause}; if the server requires a client certificate, set client_cert"),
        None if url.scheme() == "https" && transport.proxy.is_none() && has_proxy_variable() => {
            format!("{cause}; HTTPS_PROXY does not apply to this server: if it needs a proxy, set proxy")
        }
        _ => cause,
    }
}

fn has_proxy_variable() -> bool {
    ["HTTPS_PROXY", "https_proxy"].into_iter().any(|name| std::env::var_os(name).is_some_and(|value| !value.is_empty()))
}

fn describe_certificate_error(problem: &CertificateError, cause: &str, trust: &Trust) -> String {
    let pin_advice = match trust {
        Trust::Pinned(_) => return format!("{cause}; replace the server's certificate and key"),
        Trust::Ca(_) => "set certificate_sha256 instead of ca",
        Trust::PinnedCa(_) => "set certificate_sha256 instead of ca_sha256",
        Trust::System | Trust::Nothing => "set certificate_sha256",
    };

    match problem {
        CertificateError::Other(other) => match other.0.downcast_ref() {
            Some(webpki::Error::CaUsedAsEndEntity) => format!("the certificate is self-signed: {pin_advice}"),
            Some(webpki::Error::UnsupportedCertVersion) => {
                format!("the certificate has X.509 version 1, so it can only be pinned: {pin_advice}")
            }
            _ => format!("{cause}; {pin_advice}"),
        },
        CertificateError::UnknownIssuer if *trust == Trust::System => {
            "the system does not trust the certificate's issuer: set ca, ca_sha256 or certificate_sha256".to_owned()
        }
        CertificateError::UnknownIssuer => format!("another CA issued the certificate: use that CA, or {pin_advice}"),
        CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. } => {
            format!("{cause}; use one of the certificate's names in url, or {pin_advice}")
        }
        CertificateError::Expired | CertificateError::ExpiredContext { .. } => {
            format!("{cause}; renew the certificate, or {pin_advice}")
        }
        _ => format!("{cause}; {pin_advice}"),
    }
}
