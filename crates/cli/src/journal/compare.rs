//! `journal verify` on a running cluster: compares the members' journals and has each member verify its files.
//!
//! Nodes with the same digest at the same record have the same history. The command asks each node for its latest
//! record, and compares the digests at the lowest of those: if the nodes are at 100, 100 and 98, it compares at 98.

use std::time::Duration;

use futures_util::future::join_all;
use quartermaster_client::types::{Checksums, Digest, Member};
use quartermaster_client::{Client, ClientError, Request};
use quartermaster_presentation::health::is_up;
use serde::Serialize;
use serde_json::json;

use crate::print::{Field, Kind};
use crate::{Context, Failure, csv, print};

/// Timeout for a member that the cluster's last poll did not reach.
const DOWN_TIMEOUT: Duration = Duration::from_secs(3);
const NOT_RESPONDING: &str = "not responding";

const NODES: [Field; 5] = [
    ("ID", "/node", Kind::Plain),
    ("NAME", "/name", Kind::Plain),
    ("DIGEST", "/digest", Kind::Plain),
    ("CHECKED", "/checked_bytes", Kind::Bytes),
    ("DAMAGED", "/damaged_files", Kind::Plain),
];

/// The result for one node.
#[derive(Default, Serialize)]
struct Finding {
    node: u64,
    name: String,
    digest: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    checked_bytes: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    damaged_files: Option<Vec<String>>,
}

/// Compares the digests at the latest record that all reachable members have.
pub(crate) async fn run(context: &Context, client: &Client) -> Result<(), Failure> {
    let cluster = crate::status::cluster(client).await?;
    let members = &cluster.members;
    let positions = join_all(members.iter().map(|member| position(client, member))).await;
    let seq = positions.iter().filter_map(|position| position.as_ref().ok()).min().copied().unwrap_or_default();

    // If its peers reach a member and this command does not, the cause probably lies on the way from here.
    let lacks_access = members
        .iter()
        .zip(&positions)
        .any(|(member, position)| is_up(member) && position.as_ref().is_err_and(|problem| problem == NOT_RESPONDING));

    let mut nodes = Vec::new();
    let mut problems = Vec::new();
    for (member, position) in members.iter().zip(positions) {
        let name = &member.name;
        let mut node = Finding { node: member.id, name: name.clone(), ..Finding::default() };
        if let Err(problem) = position {
            problems.push(format!("node {name} {problem}"));
        } else if let Err(error) = examine(client, member, seq, &mut node).await {
            problems.push(format!("node {name} could not be checked: {error}"));
        } else if node.damaged_files.as_ref().is_some_and(|files| !files.is_empty()) {
            // Damage is the most serious problem, so it is listed first.
            problems.insert(0, format!("node {name} has damaged files: replace it"));
        }
        nodes.push(node);
    }
    let digests: Vec<&str> = nodes.iter().filter_map(|node| node.digest.as_deref()).collect();

    // Equal digests do not reveal a node that has lost its latest records, because it looks like one that lags. The
    // nodes detect that themselves from their Raft log positions, and report it as `state_differs`.
    let differing: Vec<&str> =
        members.iter().filter(|member| member.state_differs).map(|member| &*member.name).collect();
    let same = differing.is_empty() && digests.windows(2).all(|pair| pair[0] == pair[1]);
    let extent = if differing.is_empty() {
        format!(" up to record {seq}")
    } else {
        format!(": node {} disagrees with {}", cluster.node, differing.join(", "))
    };

    let summary = match digests.len() {
        _ if !same => "the nodes' journals differ".to_owned(),
        count if count == nodes.len() => "all nodes have the same journal".to_owned(),
        count => format!("{count} of {} nodes were compared and have the same journal", nodes.len()),
    };
    let nodes: Vec<_> = nodes.iter().map(|node| json!(node)).collect();
    context.out.either(&json!({ "seq": seq, "same": same, "nodes": nodes }), || {
        if context.out.is_csv() {
            csv::csv(&nodes, &NODES)
        } else {
            format!("{}{summary}{extent}\n", print::table(&nodes, &NODES))
        }
    })?;

    if !same {
        return Err(Failure::unhealthy(summary).hint("see \"Conflicting histories\" in docs/operate/rollback.md"));
    }
    if !problems.is_empty() {
        let hint = if lacks_access {
            "this command must reach each node at its own address, not only through a load balancer; see \
             quartermaster cluster members"
        } else {
            "see quartermaster cluster members"
        };
        return Err(Failure::unhealthy(problems.join("; ")).hint(hint));
    }
    Ok(())
}

/// Returns the sequence number of a member's latest record, or a description of its problem.
async fn position(client: &Client, member: &Member) -> Result<u64, String> {
    let request_digest =
        async { client.only(&member.api)?.send(stale(Request::journal_digest())).await?.read::<Digest>() };
    // The last poll may be out of date, so it only decides how long to wait.
    let response =
        if is_up(member) { Ok(request_digest.await) } else { tokio::time::timeout(DOWN_TIMEOUT, request_digest).await };
    match response {
        Ok(Ok(digest)) => Ok(digest.seq),
        Ok(Err(ClientError::NoNode { .. })) | Err(_) => Err(NOT_RESPONDING.to_owned()),
        Ok(Err(error)) => Err(format!("could not be checked: {error}")),
    }
}

/// Makes a node respond from its own state, without consulting the leader.
fn stale(request: Request) -> Request {
    request.query("consistency", "stale")
}

/// Has a member verify its files, and stores the result and its digest at `seq` in `node`.
async fn examine(client: &Client, member: &Member, seq: u64, node: &mut Finding) -> Result<(), ClientError> {
    let client = client.only(&member.api)?;

    // The node verifies some of its files with each request, and says where to continue.
    let mut request = Some(stale(Request::journal_checksums()));
    while let Some(next) = request {
        let checksums: Checksums = client.send(next).await?.read()?;
        *node.checked_bytes.get_or_insert(0) += checksums.bytes;
        node.damaged_files = Some(checksums.damaged_files.into_keys().collect());
        request = checksums.next.map(|after| stale(Request::journal_checksums()).query("after", after));
    }

    node.digest = Some(client.send(stale(Request::journal_digest()).query("seq", seq)).await?.read::<Digest>()?.digest);
    Ok(())
}
