//! Describes and classifies failed attempts to reach a node.
//!
//! Callers construct and destructure [`Attempt`], so it cannot gain a field. Instead, the client classifies a failure
//! by the type of its cause and prefixes [`Attempt::why`] with a fixed label for that kind of failure. Only this module
//! writes and reads the labels, so the kind does not depend on how a library words its errors.

use std::error::Error;
use std::io;

use rustls::CertificateError;

/// A failed attempt to send a request to a node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Attempt {
    /// The node's address.
    pub node: String,
    /// A description of the failure for people. Programs should use [`Attempt::kind`].
    pub why: String,
}

/// The reason an [`Attempt`] failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum AttemptKind {
    /// Nothing is listening on the port.
    ConnectionRefused,
    /// The URL starts with `https`, but the server did not respond with TLS.
    NotTls,
    /// The server's certificate is not valid for the host name in the URL.
    CertificateNameMismatch,
    /// The server's certificate has expired, according to the local clock.
    CertificateExpired,
    /// The server's certificate is not valid yet, according to the local clock.
    CertificateNotYetValid,
    /// The server's certificate is not signed by a trusted CA, or is invalid in another way.
    CertificateUntrusted,
    /// Any other failure, such as a timeout or a node without a leader.
    Other,
    /// The server accepted the connection and then closed it, as a node does at its connection limit.
    ConnectionClosed,
}

/// The label of a name mismatch that comes from connecting to the port for traffic between nodes.
const PEER_PORT: &str = "the server presented a node's peer certificate";

/// The label of each kind. The first label that matches is used.
const LABELS: [(AttemptKind, &str); 8] = [
    (AttemptKind::ConnectionClosed, "the server closed the connection"),
    (AttemptKind::ConnectionRefused, "connection refused"),
    (AttemptKind::NotTls, "the server does not use TLS"),
    (AttemptKind::CertificateNameMismatch, "invalid peer certificate: certificate not valid for name"),
    (AttemptKind::CertificateNameMismatch, PEER_PORT),
    (AttemptKind::CertificateExpired, "invalid peer certificate: certificate expired"),
    (AttemptKind::CertificateNotYetValid, "invalid peer certificate: certificate not valid yet"),
    (AttemptKind::CertificateUntrusted, "invalid peer certificate"),
];

impl Attempt {
    /// Returns the reason this attempt failed.
    #[must_use]
    pub fn kind(&self) -> AttemptKind {
        LABELS.iter().find(|(_, label)| self.why.starts_with(label)).map_or(AttemptKind::Other, |(kind, _)| *kind)
    }

    /// Returns true if the address is a node's port for traffic between nodes.
    #[doc(hidden)]
    #[must_use]
    pub fn is_peer_port(&self) -> bool {
        self.why.starts_with(PEER_PORT)
    }
}

impl AttemptKind {
    /// Returns true if the client rejected the server's certificate. Retrying does not help in that case.
    #[must_use]
    pub const fn is_certificate_error(self) -> bool {
        matches!(
            self,
            AttemptKind::CertificateNameMismatch
                | AttemptKind::CertificateExpired
                | AttemptKind::CertificateNotYetValid
                | AttemptKind::CertificateUntrusted
        )
    }

    fn from_error(error: &(dyn Error + 'static)) -> AttemptKind {
        use CertificateError as C;
        match find_cause(error) {
            Some(rustls::Error::InvalidCertificate(problem)) => match problem {
                C::NotValidForName | C::NotValidForNameContext { .. } => AttemptKind::CertificateNameMismatch,
                C::Expired | C::ExpiredContext { .. } => AttemptKind::CertificateExpired,
                C::NotValidYet | C::NotValidYetContext { .. } => AttemptKind::CertificateNotYetValid,
                _ => AttemptKind::CertificateUntrusted,
            },
            Some(rustls::Error::InvalidMessage(_)) => AttemptKind::NotTls,
            _ => match find_cause::<io::Error>(error).map(io::Error::kind) {
                Some(io::ErrorKind::ConnectionRefused) => AttemptKind::ConnectionRefused,
                _ if is_closed(error) => AttemptKind::ConnectionClosed,
                _ => AttemptKind::Other,
            },
        }
    }
}

/// Returns true if the error, or one that it wraps, is a reset or an early end of the stream.
fn is_closed(error: &(dyn Error + 'static)) -> bool {
    let Some(error) = find_cause::<io::Error>(error) else { return false };
    matches!(error.kind(), io::ErrorKind::ConnectionReset | io::ErrorKind::UnexpectedEof)
        || error.get_ref().is_some_and(|inner| is_closed(inner))
}

/// Returns true if the error is about a node's peer certificate, whose only name is `node-ID.CLUSTER.quartermaster`.
fn is_peer_certificate(error: &(dyn Error + 'static)) -> bool {
    let Some(rustls::Error::InvalidCertificate(problem)) = find_cause(error) else { return false };
    let CertificateError::NotValidForNameContext { presented, .. } = problem else { return false };
    let [name] = presented.as_slice() else { return false };

    // rustls lists each name with its type, as in `DnsName("n1.example")`.
    name.split('"').any(|part| part.starts_with("node-") && part.ends_with(".quartermaster"))
}

/// Returns the first error of type `E` in the chain of causes.
#[must_use]
pub fn find_cause<'a, E: Error + 'static>(error: &'a (dyn Error + 'static)) -> Option<&'a E> {
    let next = |error: &&'a (dyn Error + 'static)| match (*error).downcast_ref::<io::Error>() {
        // `io::Error::source` skips the error that it wraps, which is where TLS errors are.
        Some(error) => error.get_ref().map(|inner| inner as &(dyn Error + 'static)),
        None => (*error).source(),
    };
    std::iter::successors(Some(error), next).find_map(|error| error.downcast_ref())
}

/// Describes a failed connection or transfer by its root cause, without the URL and the wrapping errors.
#[must_use]
pub fn describe_failure(error: &reqwest::Error) -> String {
    if !error.is_timeout() {
        return describe(error);
    }
    if error.is_connect() { "timed out while connecting" } else { "timed out waiting for a response" }.to_owned()
}

/// Returns the root cause, preceded by the label of its kind unless it already begins with that.
fn describe(error: &(dyn Error + 'static)) -> String {
    if is_peer_certificate(error) {
        return PEER_PORT.to_owned();
    }

    let root_cause = std::iter::successors(Some(error), |error| (*error).source()).last().unwrap_or(error).to_string();
    // The operating system's error number does not help people.
    let mut chars = root_cause.split(" (os error").next().unwrap_or(&root_cause).chars();
    let text: String = chars.next().map_or_else(String::new, |first| first.to_lowercase().chain(chars).collect());

    let kind = AttemptKind::from_error(error);
    match LABELS.iter().find(|(labeled, _)| *labeled == kind) {
        Some((_, label)) if !text.starts_with(label) => format!("{label}: {text}"),
        _ => text,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn peer_port_is_recognized_by_the_name_in_its_certificate() {
        for (name, is_peer_port) in [("node-1.7f4c.quartermaster", true), ("node-1.example", false)] {
            let error = rustls::Error::from(CertificateError::NotValidForNameContext {
                expected: "n9.example".try_into().unwrap(),
                presented: vec![format!("DnsName({name:?})")],
            });
            let attempt = Attempt { node: String::new(), why: describe(&error) };
            assert_eq!(attempt.kind(), AttemptKind::CertificateNameMismatch);
            assert_eq!(attempt.is_peer_port(), is_peer_port);
        }
    }

    #[test]
    fn kind_follows_the_type_of_the_cause() {
        // The TLS stack wraps its errors twice.
        let tls = |error: rustls::Error| io::Error::other(io::Error::new(io::ErrorKind::InvalidData, error));
        for (error, kind) in [
            (tls(CertificateError::NotValidForName.into()), AttemptKind::CertificateNameMismatch),
            (tls(CertificateError::Expired.into()), AttemptKind::CertificateExpired),
            (tls(CertificateError::NotValidYet.into()), AttemptKind::CertificateNotYetValid),
            (tls(CertificateError::UnknownIssuer.into()), AttemptKind::CertificateUntrusted),
            (tls(rustls::InvalidMessage::InvalidContentType.into()), AttemptKind::NotTls),
            (io::Error::new(io::ErrorKind::ConnectionRefused, "Verbindung abgelehnt"), AttemptKind::ConnectionRefused),
            (io::Error::other(io::Error::from(io::ErrorKind::ConnectionReset)), AttemptKind::ConnectionClosed),
            (io::Error::other("no certificate store"), AttemptKind::Other),
        ] {
            assert_eq!(Attempt { node: String::new(), why: describe(&error) }.kind(), kind, "{error}");
        }
    }
}
