//! `journal verify` on a running cluster: compares the members' journals, and has each verify its files.

use serde::Serialize;
use serde_json::json;

use super::print::{self, Field, Kind};
use super::{Context, Failure, csv};
use crate::client::types::{Checksums, Digest, Member};
use crate::client::{Client, ClientError, Request};
use crate::health::is_up;

const NODES: [Field; 5] = [
    ("ID", "/node", Kind::Plain),
    ("NAME", "/name", Kind::Plain),
    ("DIGEST", "/digest", Kind::Plain),
    ("CHECKED", "/checked_bytes", Kind::Bytes),
    ("DAMAGED", "/damaged_files", Kind::Plain),
];

/// What was found on one node.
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

/// Compares the digests at the newest position that all members which respond have.
pub(super) async fn run(context: &Context, client: &Client) -> Result<(), Failure> {
    let cluster = super::status::cluster(client).await?;
    let members = &cluster.members;
    let positions = members.iter().filter(|member| is_up(member)).filter_map(|member| member.applied_seq);
    let seq = positions.min().unwrap_or_default();
    let (mut nodes, mut problems) = (Vec::new(), Vec::new());
    for member in members {
        let name = &member.name;
        let mut node = Finding { node: member.id, name: name.clone(), ..Finding::default() };
        if !is_up(member) {
            problems.push(format!("node {name} does not respond"));
        } else if let Err(error) = examine(client, member, seq, &mut node).await {
            problems.push(format!("node {name} could not be checked: {error}"));
        } else if node.damaged_files.as_ref().is_some_and(|files| !files.is_empty()) {
            problems.insert(0, format!("node {name} has damaged files: replace it"));
        }
        nodes.push(node);
    }
    let digests: Vec<&str> = nodes.iter().filter_map(|node| node.digest.as_deref()).collect();
    let same = digests.windows(2).all(|pair| pair[0] == pair[1]);
    let summary = match digests.len() {
        _ if !same => "the nodes' journals differ".to_owned(),
        count if count == nodes.len() => "all nodes have the same journal".to_owned(),
        count => format!("{count} of {} nodes were compared, and have the same journal", nodes.len()),
    };
    let nodes: Vec<_> = nodes.iter().map(|node| json!(node)).collect();
    context.out.either(&json!({ "seq": seq, "same": same, "nodes": nodes }), || {
        if context.out.is_csv() {
            csv::csv(&nodes, &NODES)
        } else {
            format!("{}{summary} up to record {seq}\n", print::table(&nodes, &NODES))
        }
    })?;
    match (same, problems.is_empty()) {
        (true, true) => Ok(()),
        (true, false) => Err(Failure::unhealthy(problems.join("; ")).hint("see quartermaster cluster status")),
        (false, _) => Err(Failure::unhealthy(summary)),
    }
}

/// Adds to `node` what a member finds in its files, and its digest at `seq`.
async fn examine(client: &Client, member: &Member, seq: u64, node: &mut Finding) -> Result<(), ClientError> {
    let client = client.only(&member.api)?;
    let get = |what: &str| Request::get(["journal", what]).query("consistency", "stale");
    // Versions 0.1 and 0.2 tell no health, and do not verify their files.
    let mut request = member.takes_writes.map(|_| get("checksums"));
    while let Some(next) = request {
        let found: Checksums = client.send(next).await?.read()?;
        *node.checked_bytes.get_or_insert(0) += found.bytes;
        node.damaged_files = Some(found.damaged_files.into_keys().collect());
        request = found.next.map(|after| get("checksums").query("after", after));
    }
    node.digest = Some(client.send(get("digest").query("seq", seq)).await?.read::<Digest>()?.digest);
    Ok(())
}
