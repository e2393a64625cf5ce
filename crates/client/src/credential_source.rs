//! Lets a long-running program outlive the token or password that it started with.

use std::sync::Arc;

use parking_lot::Mutex;

use crate::send::DetailedReply;
use crate::{Client, ClientError, Credential, Inner, Request, check_encrypted};

/// Maximum number of new credentials that one request tries. One is not enough: a request may wait for a seat for so
/// long that the token is rotated again.
const MAX_REPLACEMENTS: u32 = 3;

/// The credential in use, and the caller's function that reads the latest one, for example from a file.
pub(crate) struct CredentialSource {
    current: Mutex<Credential>,
    read: Box<dyn Fn() -> Option<Credential> + Send + Sync>,
}

impl CredentialSource {
    /// Sends a request, and repeats it with a new credential if a node rejects the current one. Sets `maybe_done` if a
    /// failed attempt may have applied a write.
    pub(crate) async fn deliver(
        &self,
        client: &Client,
        request: &Request,
        maybe_done: &mut bool,
    ) -> Result<DetailedReply, ClientError> {
        let mut used = self.current.lock().clone();
        let mut replacements = 0;
        loop {
            let rejection = match client.with_credential(used.clone()).try_nodes(request, maybe_done).await {
                Err(error) if error.node_status() == Some(401) && replacements < MAX_REPLACEMENTS => error,
                result => return result,
            };

            // Repeating a wrong password would only bring a lockout closer.
            let Some(fresh) = (self.read)().filter(|fresh| *fresh != used) else { return Err(rejection) };
            check_encrypted(&client.inner.nodes)?;
            self.current.lock().clone_from(&fresh);
            used = fresh;
            replacements += 1;
        }
    }
}

impl Client {
    /// The same client, which calls `read` when a node rejects its credential. If that returns a different one, the client
    /// repeats the request with it, and uses it from then on.
    #[must_use]
    pub fn with_credential_source(self, read: impl Fn() -> Option<Credential> + Send + Sync + 'static) -> Client {
        let source = CredentialSource { current: Mutex::new(self.inner.credential.clone()), read: Box::new(read) };
        self.with_inner(Inner { credential_source: Some(Arc::new(source)), ..Inner::clone(&self.inner) })
    }
}
