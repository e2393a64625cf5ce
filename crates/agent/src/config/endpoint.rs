//! Settings for an HTTP server that the agent polls: its addresses, how to verify it, and the credentials for it.

use std::path::PathBuf;

use quartermaster_client::Proxy;
use quartermaster_types::host::is_loopback;
use reqwest::Url;
use serde::{Deserialize, Serialize};

/// Maximum number of URLs of one server.
const MAX_URLS: usize = 50;

/// A setting that takes one string or a list of them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(untagged, expecting = "expected a string or a list of strings")]
pub enum OneOrMany {
    /// A single value.
    One(String),
    /// A list of values.
    Many(Vec<String>),
}

impl OneOrMany {
    pub(crate) fn as_slice(&self) -> &[String] {
        match self {
            OneOrMany::One(one) => std::slice::from_ref(one),
            OneOrMany::Many(many) => many,
        }
    }
}

/// Declares a table of the file with the connection keys added to its own. With `#[serde(flatten)]`, errors would no
/// longer have the line number of the offending key, nor list the valid keys.
macro_rules! with_connection_keys {
    ($(#[$attribute:meta])* $visibility:vis struct $table:ident { $($fields:tt)* }) => {
        $(#[$attribute])*
        $visibility struct $table {
            $($fields)*
            /// File with the CA certificates for verifying the server. [default: the system's CAs]
            pub ca: Option<PathBuf>,
            /// An alternative to `ca`: the fingerprint of a CA certificate that the server sends along with its own.
            /// The host name is still verified.
            pub ca_sha256: Option<String>,
            /// An alternative to `ca`: the fingerprint of the only certificate to accept, or a list of them, regardless
            /// of host names and dates. Get it on the server with `openssl x509 -noout -fingerprint -sha256 -in FILE`.
            pub certificate_sha256: Option<OneOrMany>,
            /// PEM file with a client certificate.
            pub client_cert: Option<PathBuf>,
            /// PEM file with the client certificate's unencrypted key, if it is not in the same file.
            pub client_key: Option<PathBuf>,
            /// An HTTP proxy for this server. The agent's top-level `proxy` only applies to connections to the cluster,
            /// and `HTTPS_PROXY` is ignored.
            pub proxy: Option<String>,
            /// The user to log in as.
            pub user: Option<String>,
            /// File with that user's password.
            pub password_file: Option<PathBuf>,
            /// File with a bearer token, as an alternative to a password.
            pub token_file: Option<PathBuf>,
        }

        impl From<&$table> for ConnectionKeys {
            fn from(table: &$table) -> ConnectionKeys {
                ConnectionKeys {
                    ca: table.ca.clone(),
                    ca_sha256: table.ca_sha256.clone(),
                    certificate_sha256: table.certificate_sha256.clone(),
                    client_cert: table.client_cert.clone(),
                    client_key: table.client_key.clone(),
                    proxy: table.proxy.clone(),
                    user: table.user.clone(),
                    password_file: table.password_file.clone(),
                    token_file: table.token_file.clone(),
                }
            }
        }
    };
}
pub(super) use with_connection_keys;

with_connection_keys! {
    /// The keys that sources and counters have in common.
    pub(super) struct ConnectionKeys {}
}

/// Validated connection settings.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct EndpointConfig {
    /// The server's addresses. There is at least one.
    pub(crate) urls: Vec<Url>,
    pub(crate) transport: Transport,
    /// The authentication scheme and the file with the secret.
    pub(crate) credential: Option<(Scheme, PathBuf)>,
}

/// The settings that an HTTP client is built from.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Transport {
    pub(crate) trust: Trust,
    pub(crate) identity: Option<Identity>,
    pub(crate) proxy: Option<Proxy>,
}

/// The certificates to accept. Fingerprints are SHA-256 hashes in lowercase hex.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Trust {
    /// Plain HTTP, on loopback.
    Nothing,
    System,
    Ca(PathBuf),
    /// Those issued by the CA with this fingerprint, whose certificate the server must send.
    PinnedCa(String),
    /// Those with these fingerprints.
    Pinned(Vec<String>),
}

/// The PEM files of a client certificate.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Identity {
    pub(crate) cert: PathBuf,
    pub(crate) key: PathBuf,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Scheme {
    Basic { user: String },
    Bearer,
    ApiKey,
}

impl ConnectionKeys {
    /// Validates the connection settings. `urls` and `api_key_file` are passed separately, because `[[source]]` and
    /// `[[counter]]` do not declare them alike.
    pub(super) fn decide(&self, urls: &[String], api_key_file: Option<PathBuf>) -> Result<EndpointConfig, String> {
        if !(1..=MAX_URLS).contains(&urls.len()) {
            return Err(format!("invalid url: expected 1 to {MAX_URLS} URLs"));
        }

        let urls = urls.iter().map(|text| url(text)).collect::<Result<Vec<_>, _>>()?;
        let proxy = self.proxy.as_deref().filter(|url| !url.is_empty()).map(Proxy::new);
        let proxy = proxy.transpose().map_err(|error| error.to_string())?;
        let transport = Transport { trust: self.trust(&urls)?, identity: self.identity()?, proxy };
        Ok(EndpointConfig { urls, transport, credential: self.credential(api_key_file)? })
    }

    fn trust(&self, urls: &[Url]) -> Result<Trust, String> {
        let trust = match (&self.ca, &self.ca_sha256, &self.certificate_sha256) {
            (None, None, None) => Trust::System,
            (Some(ca), None, None) => Trust::Ca(ca.clone()),
            (None, Some(hash), None) => Trust::PinnedCa(fingerprint("ca_sha256", hash)?),
            (None, None, Some(hashes)) if hashes.as_slice().is_empty() => {
                return Err("certificate_sha256 must not be an empty list".to_owned());
            }
            (None, None, Some(hashes)) => {
                let hashes = hashes.as_slice().iter().map(|hash| fingerprint("certificate_sha256", hash));
                Trust::Pinned(hashes.collect::<Result<_, _>>()?)
            }
            _ => return Err("set only one of ca, ca_sha256 and certificate_sha256".to_owned()),
        };

        let plain: Vec<&Url> = urls.iter().filter(|url| url.scheme() == "http").collect();
        let has_tls_settings = trust != Trust::System || self.client_cert.is_some();
        if plain.iter().any(|url| has_tls_settings || !url.host_str().is_some_and(is_loopback)) {
            return Err(
                "plain http works only with a loopback address and no certificate settings: use https".to_owned()
            );
        }
        Ok(if plain.len() == urls.len() { Trust::Nothing } else { trust })
    }

    fn identity(&self) -> Result<Option<Identity>, String> {
        match (&self.client_cert, &self.client_key) {
            (None, None) => Ok(None),
            (None, Some(_)) => Err("client_key requires client_cert".to_owned()),
            (Some(cert), key) => Ok(Some(Identity { cert: cert.clone(), key: key.as_ref().unwrap_or(cert).clone() })),
        }
    }

    fn credential(&self, api_key_file: Option<PathBuf>) -> Result<Option<(Scheme, PathBuf)>, String> {
        match (self.user.clone(), self.password_file.clone(), self.token_file.clone(), api_key_file) {
            (None, None, None, None) => Ok(None),
            (Some(user), Some(file), None, None) => Ok(Some((Scheme::Basic { user }, file))),
            (None, None, Some(file), None) => Ok(Some((Scheme::Bearer, file))),
            (None, None, None, Some(file)) => Ok(Some((Scheme::ApiKey, file))),
            _ => Err("set either user and password_file, token_file, or api_key_file".to_owned()),
        }
    }
}

fn url(text: &str) -> Result<Url, String> {
    let url = Url::parse(text.trim()).ok().filter(|url| matches!(url.scheme(), "http" | "https"));
    let url = url.ok_or("invalid url: expected a URL such as https://lm.example:8089")?;
    if !url.username().is_empty() || url.password().is_some() || url.query().is_some() || url.fragment().is_some() {
        return Err("url must not contain credentials or a query: use user and password_file".to_owned());
    }
    Ok(url)
}

fn fingerprint(setting: &str, text: &str) -> Result<String, String> {
    // The text may be the output of openssl, such as "sha256 Fingerprint=AB:CD:…".
    let hash = text.rsplit('=').next().unwrap_or(text).trim().replace(':', "").to_ascii_lowercase();
    let is_hash = hash.len() == 64 && hash.bytes().all(|digit| digit.is_ascii_hexdigit());
    is_hash.then_some(hash).ok_or_else(|| format!("{setting} must be 64 hex digits"))
}
