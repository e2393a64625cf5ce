//! Signs in with an OpenID Connect ID token, such as that of a CI job or a Kubernetes service account.
//!
//! The ID token is not sent with each request. The client exchanges it for a login token from the cluster. When a node
//! rejects the login, the client signs in again and repeats the request.

use std::path::PathBuf;
use std::sync::Arc;

use quartermaster_types::text;
use tokio::sync::Mutex;
use tokio::time::timeout;

use super::send::DetailedReply;
use super::types::{IdTokenRequest, LoginAnswer};
use super::{Client, ClientError, Credential, Inner, Request, SeatRequest, Secret, check_encrypted};

/// Maximum size of an ID token file.
const MAX_FILE_BYTES: usize = 60 << 10;

/// An ID token, and the login that it was exchanged for. Clones share the login. See [`Client::with_id_token`].
#[derive(Debug, Clone)]
pub struct IdToken {
    source: Source,
    user: Option<String>,
    /// The seat types to announce when signing in; see `Client::expecting_seats`.
    seat_types: Vec<String>,
    /// Locked while signing in, so that concurrent requests share one login.
    login: Arc<Mutex<Option<Secret>>>,
}

#[derive(Debug, Clone)]
enum Source {
    Fixed(Secret),
    File(PathBuf),
}

impl IdToken {
    /// Uses this token for every sign-in.
    #[must_use]
    pub fn new(token: Secret) -> IdToken {
        IdToken { source: Source::Fixed(token), user: None, seat_types: Vec::new(), login: Arc::default() }
    }

    /// Reads the token from a file for every sign-in, so that it can be rotated.
    #[must_use]
    pub fn from_file(path: impl Into<PathBuf>) -> IdToken {
        IdToken { source: Source::File(path.into()), user: None, seat_types: Vec::new(), login: Arc::default() }
    }

    /// Selects the user to sign in as. This is necessary only if the token matches the sign-in rules of several users.
    #[must_use]
    pub fn with_user(self, user: Option<String>) -> IdToken {
        IdToken { user, ..self }
    }

    /// Returns the token of the current login, without waiting for one.
    #[doc(hidden)]
    #[must_use]
    pub fn current_login(&self) -> Option<Secret> {
        self.login.try_lock().ok()?.clone()
    }

    fn read(&self) -> Result<String, ClientError> {
        match &self.source {
            Source::Fixed(token) => Ok(token.expose().to_owned()),
            Source::File(path) => text::read_at_most(path, MAX_FILE_BYTES).map_err(|error| {
                ClientError::Config(format!("cannot read the ID token in {}: {error}", path.display()))
            }),
        }
    }

    /// Returns the login's token, and whether it is new. Signs in if there is no login, or only the `rejected` one.
    async fn login(&self, client: &Client, rejected: Option<&Secret>) -> Result<(Secret, bool), ClientError> {
        let Ok(mut login) = timeout(client.inner.timeout, self.login.lock()).await else {
            return Err(ClientError::NotServed { tried: Vec::new(), retry_after: None });
        };

        // A concurrent request may already have replaced the rejected login. If not, the old one stays in place until
        // signing in has succeeded, because an expired login can still be accepted for seat requests.
        if let Some(token) = login.as_ref().filter(|token| Some(*token) != rejected) {
            return Ok((token.clone(), false));
        }

        let mut request = IdTokenRequest::new(self.read()?.trim());
        request.username.clone_from(&self.user);
        request.seat_types.clone_from(&self.seat_types);

        let delivered = client.for_login_requests(Credential::None).sign_in(&request).await?;
        let token = Secret::new(&delivered.reply.read::<LoginAnswer>()?.token);
        Ok((login.insert(token).clone(), true))
    }

    /// Sends a request under the login, and signs in again if that has expired or was revoked.
    /// Sets `maybe_done` if a failed attempt may have applied a write.
    pub(crate) async fn deliver(
        &self,
        client: &Client,
        request: &Request,
        maybe_done: &mut bool,
    ) -> Result<DetailedReply, ClientError> {
        let (token, is_new) = self.login(client, None).await?;
        match client.with_credential(Credential::Bearer(token.clone())).try_nodes(request, maybe_done).await {
            Err(error) if error.node_status() == Some(401) && !is_new => {}
            result => return result,
        }

        let (token, _) = self.login(client, Some(&token)).await?;
        client.with_credential(Credential::Bearer(token)).try_nodes(request, maybe_done).await
    }
}

impl Client {
    /// The same client, which authenticates with an ID token instead of its credential. It exchanges the token for a
    /// login with its first request, and again whenever the login has ended.
    ///
    /// ```no_run
    /// # use quartermaster_client::{Client, ClientConfig, ClientError, IdToken};
    /// # async fn example() -> Result<(), ClientError> {
    /// let client = Client::new(ClientConfig::new(["https://n1.example:8089"]))?;
    /// let client = client.with_id_token(IdToken::from_file("/var/run/secrets/quartermaster/token"))?;
    /// println!("signed in as {}", client.whoami().await?.username);
    /// client.end_id_token_login().await
    /// # }
    /// ```
    ///
    /// # Errors
    /// Fails if the token would go over plain HTTP to another machine.
    pub fn with_id_token(self, id_token: IdToken) -> Result<Client, ClientError> {
        check_encrypted(&self.inner.nodes)?;
        Ok(self.with_inner(Inner { id_token: Some(id_token), ..Inner::clone(&self.inner) }))
    }

    /// The same client, which names the seat types of these requests when it signs in with its ID token. The cluster
    /// then accepts these requests even after the login has expired. Otherwise, an expired login can only repeat seat
    /// requests that it has made before.
    #[must_use]
    pub fn expecting_seats(self, requests: &[SeatRequest]) -> Client {
        let seat_types = requests.iter().map(|request| request.product.clone().unwrap_or_default()).collect();
        let id_token = self.inner.id_token.clone().map(|id_token| IdToken { seat_types, ..id_token });
        self.with_inner(Inner { id_token, ..Inner::clone(&self.inner) })
    }

    /// Revokes the login that this client got for its ID token, if there is one. Seats stay checked out.
    ///
    /// # Errors
    /// See [`ClientError`]. After an error, the login expires by itself.
    pub async fn end_id_token_login(&self) -> Result<(), ClientError> {
        let Some(id_token) = &self.inner.id_token else { return Ok(()) };
        let Some(token) = id_token.login.lock().await.take() else { return Ok(()) };
        self.for_login_requests(Credential::Bearer(token)).logout().await
    }

    async fn sign_in(&self, id_token: &IdTokenRequest) -> Result<DetailedReply, ClientError> {
        let mut request = Request::login_with_id_token(id_token);
        request.ensure_key();
        // A sign-in whose response is lost does not make the outcome of the caller's write unknown.
        let mut maybe_signed_in = false;
        self.try_nodes(&request, &mut maybe_signed_in).await
    }

    /// Returns a client for signing in or out. It omits the options for the caller's own requests, such as dry runs.
    fn for_login_requests(&self, credential: Credential) -> Client {
        Client { reason: None, on_changes: None, dry_run: false, past: None, ..self.with_credential(credential) }
    }
}
