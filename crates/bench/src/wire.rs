//! A minimal HTTP/1.1 client on one keep-alive connection. It sends prepared bytes and reads the status and the body,
//! which may be fixed-length or chunked.
//!
//! The load generator uses it instead of a full client, to spend as little CPU time as possible on each request.

use std::sync::Arc;

use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, ServerName};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::net::TcpStream;

use super::{BenchError, Plan};

/// Maximum size of a response, in bytes.
const MAX_RESPONSE_BYTES: usize = 16 << 20;

/// The header with the body's length.
const LENGTH: &[u8] = b"content-length:";

pub(super) trait Channel: AsyncRead + AsyncWrite + Send + Unpin {}
impl<T: AsyncRead + AsyncWrite + Send + Unpin> Channel for T {}

/// One connection.
pub(super) struct Connection {
    channel: Box<dyn Channel>,
    /// The current response as it was received.
    buffer: Vec<u8>,
    /// The decoded body, if the response is chunked.
    body: Vec<u8>,
}

/// Returns whether a URL uses TLS, and its host and port.
pub(super) fn authority(url: &str) -> Result<(bool, &str), BenchError> {
    let (tls, rest) = match url.split_once("://") {
        Some(("http", rest)) => (false, rest),
        Some(("https", rest)) => (true, rest),
        _ => return Err(BenchError(format!("{url:?} is not an http:// or https:// address"))),
    };
    Ok((tls, rest.trim_end_matches('/')))
}

/// Connects to the node. For an https URL, negotiates `protocol` with ALPN.
pub(super) async fn connect(plan: &Plan, protocol: &[u8]) -> Result<Box<dyn Channel>, BenchError> {
    let (tls, address) = authority(&plan.url)?;
    let broken = |error: std::io::Error| BenchError::new(address, error);
    let stream = TcpStream::connect(address).await.map_err(broken)?;
    stream.set_nodelay(true).map_err(broken)?;
    if !tls {
        return Ok(Box::new(stream));
    }

    let host = address.rsplit_once(':').map_or(address, |(host, _)| host).trim_matches(['[', ']']);
    let name = ServerName::try_from(host.to_owned()).map_err(|error| BenchError::new(host, error))?;
    Ok(Box::new(connector(plan, protocol)?.connect(name, stream).await.map_err(broken)?))
}

impl Connection {
    pub(super) async fn open(plan: &Plan) -> Result<Connection, BenchError> {
        let channel = connect(plan, b"http/1.1").await?;
        Ok(Connection { channel, buffer: Vec::with_capacity(16 << 10), body: Vec::new() })
    }

    /// Sends a request and reads the response.
    pub(super) async fn exchange(&mut self, request: &[u8]) -> std::io::Result<(u16, &[u8])> {
        self.channel.write_all(request).await?;

        self.buffer.clear();
        let body_start = loop {
            if let Some(at) = find(&self.buffer, b"\r\n\r\n") {
                break at + 4;
            }
            self.read_more().await?;
        };
        let (status, length) = parse_head(&self.buffer[..body_start])?;

        self.body.clear();
        match length {
            Some(length) => {
                while self.buffer.len() < body_start + length {
                    self.read_more().await?;
                }
                Ok((status, &self.buffer[body_start..body_start + length]))
            }
            None => {
                self.read_chunks(body_start).await?;
                Ok((status, &self.body))
            }
        }
    }

    async fn read_more(&mut self) -> std::io::Result<()> {
        if self.buffer.len() > MAX_RESPONSE_BYTES {
            return Err(std::io::Error::other("the response is too long"));
        }
        match self.channel.read_buf(&mut self.buffer).await? {
            0 => Err(std::io::ErrorKind::UnexpectedEof.into()),
            _ => Ok(()),
        }
    }

    /// Decodes the chunked body that starts at offset `at` of the buffer. Each chunk is a line with its size in
    /// hexadecimal, followed by the data and CRLF. An empty chunk ends the body.
    async fn read_chunks(&mut self, mut at: usize) -> std::io::Result<()> {
        loop {
            let line_length = loop {
                if let Some(end) = find(&self.buffer[at..], b"\r\n") {
                    break end;
                }
                self.read_more().await?;
            };
            let size = std::str::from_utf8(&self.buffer[at..at + line_length]).ok();
            let size = size.and_then(|size| usize::from_str_radix(size.trim(), 16).ok());
            let size = size.ok_or_else(|| std::io::Error::other("missing chunk size"))?;

            let begin = at + line_length + 2;
            while self.buffer.len() < begin + size + 2 {
                self.read_more().await?;
            }
            self.body.extend_from_slice(&self.buffer[begin..begin + size]);
            at = begin + size + 2;
            if size == 0 {
                return Ok(());
            }
        }
    }
}

/// The index of the first occurrence of `needle`.
pub(super) fn find(text: &[u8], needle: &[u8]) -> Option<usize> {
    memchr::memmem::find(text, needle)
}

/// The status and the body's length; `None` means that the body is chunked.
fn parse_head(head: &[u8]) -> std::io::Result<(u16, Option<usize>)> {
    let bad = || std::io::Error::other("the response is not HTTP/1.1");
    let number = |text: &[u8]| std::str::from_utf8(text).ok()?.trim().parse::<usize>().ok();
    // The status follows `HTTP/1.1` and a space.
    let status = head.get(9..12).and_then(number).and_then(|status| u16::try_from(status).ok()).ok_or_else(bad)?;

    let mut length = if status == 204 { Some(0) } else { None };
    for end in memchr::memchr_iter(b'\n', head) {
        if let Some((name, rest)) = head[end + 1..].split_at_checked(LENGTH.len())
            && name.eq_ignore_ascii_case(LENGTH)
        {
            let value = rest.split(|byte| *byte == b'\r').next();
            length = Some(value.and_then(number).ok_or_else(bad)?);
        }
    }
    Ok((status, length))
}

fn connector(plan: &Plan, protocol: &[u8]) -> Result<tokio_rustls::TlsConnector, BenchError> {
    let mut roots = rustls::RootCertStore::empty();
    let pem = plan.ca_pem.as_deref().ok_or_else(|| BenchError("an https:// address requires --ca".to_owned()))?;
    for certificate in CertificateDer::pem_slice_iter(pem) {
        let certificate =
            certificate.map_err(|_may_quote_file| BenchError("the CA file is not valid PEM".to_owned()))?;
        roots.add(certificate).map_err(|error| BenchError::new("the CA file", error))?;
    }

    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let mut config = rustls::ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .map_err(|error| BenchError::new("TLS", error))?
        .with_root_certificates(roots)
        .with_no_client_auth();
    config.alpn_protocols = vec![protocol.to_vec()];
    Ok(tokio_rustls::TlsConnector::from(Arc::new(config)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn status_and_length_are_parsed() {
        let (status, length) = parse_head(b"HTTP/1.1 200 OK\r\ncontent-Length: 12\r\n\r\n").expect("a head");
        assert_eq!((status, length), (200, Some(12)));
        let (status, length) = parse_head(b"HTTP/1.1 503 No\r\nTransfer-Encoding: chunked\r\n\r\n").expect("a head");
        assert_eq!((status, length), (503, None));
        assert!(parse_head(b"SSH-2.0-x\r\n\r\n").is_err());
        assert_eq!(authority("https://[::1]:8089/").expect("an address"), (true, "[::1]:8089"));
        assert!(authority("127.0.0.1:8089").is_err());
    }
}
