//! Checks which nodes of a cluster are still running. Commands that rescue, restore or create a cluster use this to
//! detect that the old one is still alive.

use std::time::Duration;

use quartermaster_dns::{first_success, resolver};
use quartermaster_replica::types::Member;
use tokio::net::TcpStream;
use tokio::time::timeout;

/// Timeout for connecting to a member.
const TIMEOUT: Duration = Duration::from_secs(3);
/// Timeout for resolving a member's name. It is long, so that a slow name server does not hide a running member.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(60);

/// Returns the members whose peer address accepts connections.
pub async fn answering(members: impl IntoIterator<Item = Member>) -> Vec<Member> {
    let probes = members.into_iter().map(|member| async move {
        let addresses = resolver().resolve_address(&member.peer, LOOKUP_TIMEOUT).await.ok()?;
        let connected = timeout(TIMEOUT, first_success(&addresses, TcpStream::connect)).await;
        matches!(connected, Ok(Ok(_))).then_some(member)
    });
    futures_util::future::join_all(probes).await.into_iter().flatten().collect()
}
