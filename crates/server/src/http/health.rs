//! Unauthenticated health checks: `/livez` (the process responds and its replica has not failed), `/readyz` (the
//! node can serve requests) and `/healthz` (an alias for `/readyz`). They accept `?verbose` and `?exclude=`;
//! `/readyz/<check>` runs one check.

use std::time::Duration;

use bytes::Bytes;
use hyper::header::ACCEPT;
use hyper::{Method, StatusCode};
use quartermaster_api::request::Head;
use quartermaster_api::response::Response;
use quartermaster_replica::{Consistency, Replica, Status};
use serde::Serialize;
use tokio::time::Instant;

use super::ServerState;

/// Timeout for reading the replica's local state, which is available immediately unless the replica is stuck.
const TIMEOUT: Duration = Duration::from_secs(1);

/// The kind of health check.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Probe {
    /// Whether the process should keep running.
    Live,
    /// Whether the node should receive requests.
    Ready,
}

impl Probe {
    /// Returns the probe's label in metrics.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Probe::Live => "livez",
            Probe::Ready => "readyz",
        }
    }
}

/// The result of one check.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Check {
    /// The check's name.
    pub name: &'static str,
    /// True if the check passed.
    pub ok: bool,
    /// The cause of the failure, or the current status if the check passed.
    pub detail: String,
}

/// Runs a node's health checks.
pub struct Health {
    replica: Replica,
}

impl Health {
    /// Creates the health checks for `replica`.
    #[must_use]
    pub fn new(replica: Replica) -> Health {
        Health { replica }
    }

    /// Runs all checks of one kind. `local` omits those that depend on other nodes.
    pub async fn checks(&self, probe: Probe, local: bool, stopping: bool) -> Vec<Check> {
        let status = self.replica.status();
        // A failed liveness check causes a restart, so it only reports a permanent `failure` of the replica. Readiness
        // reports any `problem` that keeps the node from serving, such as that it is still starting.
        let failure = if probe == Probe::Live { status.failure.clone() } else { status.problem.clone() };
        let mut checks = vec![Check {
            name: "replica",
            ok: failure.is_none(),
            detail: failure.unwrap_or_else(|| format!("applied {}", status.applied_seq)),
        }];
        if probe == Probe::Live {
            return checks;
        }

        checks.push(Check {
            name: "not_stopping",
            ok: !stopping,
            detail: if stopping { "this node is stopping" } else { "serving" }.to_owned(),
        });
        if !local {
            checks.push(leader(&status));
        }

        let view = self.replica.view(Consistency::Stale, Instant::now() + TIMEOUT).await;
        let (ok, detail) = match &view {
            Ok(view) => (!view.state.cluster_id.is_empty(), format!("license day {}", view.state.calendar.today)),
            Err(error) => (false, error.to_string()),
        };
        checks.push(Check { name: "state", ok, detail });
        checks
    }
}

/// Checks that this node can accept writes.
fn leader(status: &Status) -> Check {
    let detail = match (status.quorum_lost, status.leader) {
        (Some(_), _) if status.is_removed => "this node was removed from the cluster".to_owned(),
        (Some(lost), _) => format!("no majority has confirmed a leader for {} s", lost.as_secs()),
        (None, _) if status.is_busy => "busy: writes on this node are not completing".to_owned(),
        (None, Some(leader)) => format!("node {leader}"),
        (None, None) => "an election is in progress".to_owned(),
    };
    Check { name: "raft_leader", ok: status.quorum_lost.is_none() && !status.is_busy, detail }
}

#[derive(Serialize)]
struct HealthReport<'a> {
    status: &'static str,
    checks: &'a [Check],
}

/// Handles all health paths.
pub(super) async fn handle(state: &ServerState, head: &Head) -> Response {
    if head.method != Method::GET && head.method != Method::HEAD {
        return plain_text(StatusCode::METHOD_NOT_ALLOWED, "only GET and HEAD are allowed\n")
            .with("allow", "GET, HEAD");
    }

    let segments: Vec<&str> = head.path.iter().map(String::as_str).collect();
    let (probe, only_check) = match segments.as_slice() {
        ["livez"] => (Probe::Live, None),
        ["livez", name] => (Probe::Live, Some(*name)),
        ["readyz" | "healthz"] => (Probe::Ready, None),
        ["readyz" | "healthz", name] => (Probe::Ready, Some(*name)),
        _ => return plain_text(StatusCode::NOT_FOUND, "no such check\n"),
    };
    let local = head.param("local").is_some_and(|value| matches!(value, "" | "true" | "1"));
    let excluded: Vec<&str> =
        head.query.iter().filter(|(name, _)| name == "exclude").map(|(_, value)| value.as_str()).collect();

    let mut checks = state.health.checks(probe, local, state.is_stopping()).await;
    checks.retain(|check| only_check.is_none_or(|name| name == check.name) && !excluded.contains(&check.name));
    if only_check.is_some() && checks.is_empty() {
        return plain_text(StatusCode::NOT_FOUND, "no such check\n");
    }

    let ok = checks.iter().all(|check| check.ok);
    let status = if ok { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE };
    let response = if head.header(ACCEPT).is_some_and(|accept| accept.contains("application/json")) {
        Response::json(status, &HealthReport { status: if ok { "ok" } else { "fail" }, checks: &checks })
    } else {
        let verbose = head.param("verbose").is_some() || !ok;
        let text = if verbose { verbose_report(&checks, probe, ok) } else { "ok\n".to_owned() };
        plain_text(status, text)
    };
    response.with("cache-control", "no-store")
}

fn plain_text(status: StatusCode, text: impl Into<Bytes>) -> Response {
    Response::of(status, "text/plain; charset=utf-8", text)
}

fn verbose_report(checks: &[Check], probe: Probe, ok: bool) -> String {
    let mut text = String::new();
    for check in checks {
        let (mark, word) = if check.ok { ('+', "ok") } else { ('-', "failed") };
        text.push_str(&format!("[{mark}]{} {word}: {}\n", check.name, check.detail));
    }
    text.push_str(&format!("{} check {}\n", probe.name(), if ok { "passed" } else { "failed" }));
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_busy_node_is_not_ready_and_says_so() {
        let check = |is_busy| leader(&Status { leader: Some(2), is_busy, ..Status::default() });
        assert!(check(false).ok);
        assert!(!check(true).ok && check(true).detail.starts_with("busy"));
    }
}
