//! Finds out which members of a cluster still answer, before one node goes on without them.

use std::time::Duration;

use quartermaster_dns::resolver;
use quartermaster_replica::types::Member;
use tokio::net::TcpStream;
use tokio::time::timeout;

/// How long a member may take to accept a connection.
const TIMEOUT: Duration = Duration::from_secs(3);
/// How long the lookup of its name may take. A slow name server must not make a running member look gone.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(60);

/// The members at whose peer address something accepts connections.
pub async fn answering(members: impl IntoIterator<Item = Member>) -> Vec<Member> {
    let asked = members.into_iter().map(|member| async move {
        let addresses = resolver().resolve_address(&member.peer, LOOKUP_TIMEOUT).await.ok()?;
        let connected = timeout(TIMEOUT, TcpStream::connect(&*addresses)).await;
        matches!(connected, Ok(Ok(_))).then_some(member)
    });
    futures_util::future::join_all(asked).await.into_iter().flatten().collect()
}
