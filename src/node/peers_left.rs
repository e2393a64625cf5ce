//! Finds out which members of a cluster still answer, before one node goes on without them.

use std::time::Duration;

use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::replica::types::Member;

/// How long a member may take to accept a connection.
const TIMEOUT: Duration = Duration::from_secs(3);

/// The members at whose peer address something accepts connections.
pub async fn answering(members: impl IntoIterator<Item = Member>) -> Vec<Member> {
    let asked = members.into_iter().map(|member| async move {
        let connected = timeout(TIMEOUT, TcpStream::connect(member.peer.as_str())).await;
        matches!(connected, Ok(Ok(_))).then_some(member)
    });
    futures_util::future::join_all(asked).await.into_iter().flatten().collect()
}
