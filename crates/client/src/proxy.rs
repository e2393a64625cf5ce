//! The address of an HTTP proxy.

use std::fmt;

use reqwest::Url;

use super::ClientError;

/// An HTTP proxy through which HTTPS connections are tunneled. See [`Client::with_proxy`](crate::Client::with_proxy).
///
/// Plain HTTP never uses it, because the proxy could read the credentials. Hosts that are listed in the environment
/// variable `NO_PROXY` are also contacted directly. `Display` and `Debug` show only the host and the port.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Proxy(Url);

impl Proxy {
    /// Parses `[http[s]://][USER:PASSWORD@]HOST[:PORT]`.
    ///
    /// # Errors
    /// Fails if `url` does not have that form.
    pub fn new(url: &str) -> Result<Proxy, ClientError> {
        // The URL may contain a password, so errors do not quote it.
        let invalid = |reason: &str| ClientError::Config(format!("invalid proxy: {reason}; use http://HOST:PORT"));
        let url = url.trim();
        let parsed = if url.contains("://") { Url::parse(url) } else { Url::parse(&format!("http://{url}")) };
        let url = parsed.map_err(|error| invalid(&error.to_string()))?;
        if !matches!(url.scheme(), "http" | "https") {
            return Err(invalid("only HTTP proxies are supported"));
        }
        if url.path() != "/" || url.query().is_some() || url.fragment().is_some() {
            return Err(invalid("the URL must not have a path or a query"));
        }
        Ok(Proxy(url))
    }

    pub(crate) const fn url(&self) -> &Url {
        &self.0
    }

    /// Returns the proxy in the form that reqwest takes.
    ///
    /// # Errors
    /// Fails if reqwest rejects the URL.
    #[doc(hidden)]
    pub fn to_reqwest(&self) -> Result<reqwest::Proxy, ClientError> {
        let proxy = reqwest::Proxy::https(self.0.clone());
        let proxy = proxy.map_err(|error| ClientError::Config(format!("invalid proxy: {}", error.without_url())))?;
        Ok(proxy.no_proxy(reqwest::NoProxy::from_env()))
    }
}

impl fmt::Display for Proxy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.0.host_str().unwrap_or_default(), self.0.port_or_known_default().unwrap_or_default())
    }
}

impl fmt::Debug for Proxy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Proxy({self})")
    }
}
