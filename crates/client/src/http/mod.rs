//! Outbound HTTP for the whole product: requests to nodes, license servers, metrics exporters, OpenID Connect providers
//! and Kubernetes. This module is not part of the crate's stable API.

mod error;
mod pool;
mod tls;

pub use error::HttpError;
pub(crate) use pool::Pool;
use reqwest::{ClientBuilder, Response};
pub use tls::client;
pub(crate) use tls::node_client;

use crate::names::CachingResolver;
use crate::{ClientError, Proxy};

/// Returns the builder that every client starts from. The caller adds its certificates and timeouts.
///
/// It follows no redirects and ignores `HTTPS_PROXY`, so that credentials only go where the caller sends them.
///
/// # Errors
/// Fails if the proxy is invalid.
pub fn builder(proxy: Option<&Proxy>) -> Result<ClientBuilder, ClientError> {
    // The provider is global. Installing it only fails if another thread was faster, which is harmless.
    if rustls::crypto::CryptoProvider::get_default().is_none() {
        drop(rustls::crypto::aws_lc_rs::default_provider().install_default());
    }

    let builder = reqwest::Client::builder()
        .dns_resolver(CachingResolver)
        .no_proxy()
        .redirect(reqwest::redirect::Policy::none())
        .tcp_nodelay(true)
        .user_agent(concat!("quartermaster/", env!("CARGO_PKG_VERSION")));
    let Some(proxy) = proxy else { return Ok(builder) };
    Ok(builder.proxy(proxy.to_reqwest()?))
}

/// Reads the whole body of a response.
///
/// # Errors
/// Fails if the transfer is interrupted, or as soon as the body exceeds `max_bytes`.
pub async fn read_body(mut response: Response, max_bytes: usize) -> Result<Vec<u8>, HttpError> {
    let mut body = Vec::new();
    while let Some(chunk) = response.chunk().await? {
        if body.len() + chunk.len() > max_bytes {
            return Err(HttpError::TooLarge(max_bytes));
        }
        body.extend_from_slice(&chunk);
    }
    Ok(body)
}

#[cfg(test)]
mod tests {
    use std::assert_matches;
    use std::time::Duration;

    use quartermaster_testkit::{MockServer, Reaction, Response, free_address};

    use super::*;

    const MAX_BYTES: usize = 1 << 20;

    fn get(url: &str) -> reqwest::RequestBuilder {
        builder(None).unwrap().tls_certs_only([]).build().unwrap().get(url)
    }

    async fn fetch(reaction: Reaction) -> Result<Vec<u8>, HttpError> {
        let server = MockServer::scripted([reaction]);
        read_body(get(&server.url).send().await?, MAX_BYTES).await
    }

    #[tokio::test]
    async fn reading_stops_at_the_first_byte_over_the_limit() {
        assert_eq!(fetch(Reaction::respond(200, vec![0; MAX_BYTES])).await.unwrap().len(), MAX_BYTES);

        // A reader that waited for the end of this body would report an interruption instead.
        let longer = Reaction::Truncate(Response::new(200, vec![0; 100]), 11);
        let server = MockServer::scripted([longer]);
        let response = get(&server.url).send().await.unwrap();
        assert_matches!(read_body(response, 10).await, Err(HttpError::TooLarge(10)));

        let in_many_chunks = fetch(Reaction::respond(200, vec![0; MAX_BYTES + 1])).await;
        assert_matches!(in_many_chunks, Err(HttpError::TooLarge(MAX_BYTES)));
    }

    #[tokio::test]
    async fn errors_show_whether_the_request_may_have_been_sent() {
        let fail = async |request: reqwest::RequestBuilder| HttpError::from(request.send().await.unwrap_err());
        let closed = format!("http://{}/?key=secret", free_address());
        assert_matches!(fail(get(&closed).header("name", "\n")).await, HttpError::InvalidRequest(_));

        let refused = fail(get(&closed)).await;
        assert_matches!(refused, HttpError::NotConnected(_));
        assert_eq!(refused.to_string(), "connection refused");

        let hanging = MockServer::scripted([Reaction::Hang]);
        let timed_out = fail(get(&hanging.url).timeout(Duration::from_millis(50))).await;
        assert_matches!(timed_out, HttpError::Interrupted(_));

        for reaction in [Reaction::Close, Reaction::Truncate(Response::new(200, "body"), 2)] {
            assert_matches!(fetch(reaction).await, Err(HttpError::Interrupted(_)));
        }
    }

    #[tokio::test]
    async fn redirects_are_not_followed() {
        let redirect = Response::new(302, "moved").with_header("location", "/other");
        assert_eq!(fetch(Reaction::Respond(redirect)).await.unwrap(), b"moved");
    }
}
