//! Reads a provider's metadata and keys.

use std::path::Path;
use std::time::Duration;

use hyper::header::ACCEPT;
use quartermaster_client::Proxy;
use quartermaster_client::http::{self, HttpError};
use quartermaster_core::codec::sha256::{Hash, sha256};
use quartermaster_types::text;
use reqwest::{Client, RequestBuilder};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use tokio::time::timeout;

use super::id_token::Key;
use super::settings::secure_url;
use super::{ProviderSettings, quoted};

/// Timeout of one request to a provider, and of reading one file.
const TIMEOUT: Duration = Duration::from_secs(10);
/// Maximum size of a response or a file.
const MAX_BYTES: usize = 1 << 20;

/// The fields of a discovery document that a node uses.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Metadata {
    issuer: String,
    jwks_uri: String,
    pub(super) authorization_endpoint: String,
    pub(super) token_endpoint: String,
    pub(super) userinfo_endpoint: Option<String>,
    pub(super) scopes_supported: Vec<String>,
    pub(super) token_endpoint_auth_methods_supported: Vec<String>,
    pub(super) authorization_response_iss_parameter_supported: bool,
}

/// Everything that a node knows about a provider.
pub(super) struct ProviderInfo {
    pub(super) keys: Vec<Key>,
    /// Empty if the provider is for jobs, and the settings say where its keys are.
    pub(super) metadata: Metadata,
    pub(super) http: Client,
    /// The hash of the client secret, which shows when its file has been replaced.
    pub(super) secret_hash: Hash,
}

/// A failed request to a provider.
pub(super) struct RequestError {
    pub(super) cause: String,
    /// The OAuth error code in the response, or an empty string.
    pub(super) code: String,
    /// The provider's own explanation, or an empty string. It may quote the request.
    pub(super) description: String,
    /// True if the status was 401.
    pub(super) is_unauthorized: bool,
}

impl From<String> for RequestError {
    fn from(cause: String) -> RequestError {
        RequestError { cause, code: String::new(), description: String::new(), is_unauthorized: false }
    }
}

/// Reads a provider's keys. Its files are read each time, so that they can be replaced while the node runs.
pub(super) async fn fetch(settings: &ProviderSettings) -> Result<ProviderInfo, String> {
    let http = client(settings).await?;
    let metadata = if settings.needs_metadata() { discover(&http, settings).await? } else { Metadata::default() };

    let key_set: Value = if let Some(file) = &settings.keys_file {
        serde_json::from_str(&read("keys_file", file).await?).map_err(|error| format!("invalid keys_file: {error}"))?
    } else if let Some(url) = &settings.keys_url {
        let mut request = http.get(url);
        if let Some(file) = &settings.token_file {
            request = request.bearer_auth(read("token_file", file).await?);
        }
        json(request).await.map_err(|error| format!("cannot read keys_url: {}", error.cause))?
    } else {
        let url = &metadata.jwks_uri;
        json(http.get(url)).await.map_err(|error| format!("cannot read {}: {}", quoted(url), error.cause))?
    };
    if !key_set["keys"].is_array() {
        return Err("the keys are not a JSON Web Key Set".to_owned());
    }

    let secret_hash = sha256(&[client_secret(settings).await?.unwrap_or_default().as_bytes()]);
    Ok(ProviderInfo { keys: Key::all_in(&key_set), metadata, http, secret_hash })
}

/// Returns the client's secret, or `None` for a public client.
pub(super) async fn client_secret(settings: &ProviderSettings) -> Result<Option<String>, String> {
    let Some(file) = &settings.client_secret_file else { return Ok(None) };
    read("client_secret_file", file).await.map(Some)
}

/// Creates a client that follows no redirects, so that secrets go only where the settings or the metadata say.
async fn client(settings: &ProviderSettings) -> Result<Client, String> {
    let ca = match &settings.ca {
        Some(file) => Some(read("ca", file).await?),
        None => None,
    };
    let proxy = settings.proxy.as_deref().map(Proxy::new).transpose().map_err(|error| error.to_string())?;
    // A provider on loopback may use plain HTTP, so the client must also work on a machine without CA certificates.
    let needs_tls = false;
    blocking(move || http::client(ca.as_deref().map(str::as_bytes), needs_tls, proxy.as_ref())).await
}

/// Reads and validates the provider's discovery document.
async fn discover(http: &Client, settings: &ProviderSettings) -> Result<Metadata, String> {
    let url = format!("{}/.well-known/openid-configuration", settings.issuer.trim_end_matches('/'));
    let metadata: Metadata =
        json(http.get(&url)).await.map_err(|error| format!("cannot read {url}: {}", error.cause))?;
    if metadata.issuer != settings.issuer {
        return Err(format!("the provider calls itself {}: set issuer to exactly that", quoted(&metadata.issuer)));
    }

    let mut urls = vec![("jwks_uri", &metadata.jwks_uri)];
    if settings.is_for_people() {
        urls.push(("authorization_endpoint", &metadata.authorization_endpoint));
        urls.push(("token_endpoint", &metadata.token_endpoint));
        urls.extend(metadata.userinfo_endpoint.as_ref().map(|url| ("userinfo_endpoint", url)));
    }

    // A remote provider must not direct the node to the plain HTTP services on its own machine.
    let needs_tls = secure_url("issuer", &settings.issuer)?.scheme() == "https";
    for (name, url) in urls {
        if secure_url(&format!("the provider's {name}"), url)?.scheme() != "https" && needs_tls {
            return Err(format!("the provider's {name} must be an https URL"));
        }
    }
    Ok(metadata)
}

/// Sends a request, and parses a successful response.
pub(super) async fn json<T: DeserializeOwned>(request: RequestBuilder) -> Result<T, RequestError> {
    let request = request.header(ACCEPT, "application/json, application/jwk-set+json").timeout(TIMEOUT);
    let response = request.send().await.map_err(|error| HttpError::from(error).to_string())?;
    let status = response.status();
    let body = http::read_body(response, MAX_BYTES).await.map_err(|error| error.to_string())?;
    if status.is_success() {
        // The parser's message could quote a token.
        return serde_json::from_slice(&body)
            .map_err(|_quotes| "the response is not the expected JSON".to_owned().into());
    }

    let body: Value = serde_json::from_slice(&body).unwrap_or_default();
    let code = body["error"].as_str().unwrap_or_default().to_owned();
    let detail = if code.is_empty() { String::new() } else { format!(", error {}", quoted(&code)) };
    Err(RequestError {
        cause: format!("HTTP status {status}{detail}"),
        code,
        description: body["error_description"].as_str().unwrap_or_default().to_owned(),
        is_unauthorized: status == hyper::StatusCode::UNAUTHORIZED,
    })
}

/// Returns the trimmed content of the file that a setting names.
async fn read(setting: &str, file: &Path) -> Result<String, String> {
    let path = file.to_owned();
    let text = blocking(move || text::read_at_most(&path, MAX_BYTES)).await;
    text.map(|text| text.trim().to_owned())
        .map_err(|cause| format!("cannot read {setting} {}: {cause}", file.display()))
}

/// Runs blocking work on another thread, for at most [`TIMEOUT`].
async fn blocking<T: Send + 'static, E: ToString>(
    work: impl FnOnce() -> Result<T, E> + Send + 'static,
) -> Result<T, String> {
    let task = tokio::task::spawn_blocking(|| work().map_err(|error| error.to_string()));
    timeout(TIMEOUT, task).await.map_err(|_elapsed| "timed out".to_owned())?.map_err(|error| error.to_string())?
}
