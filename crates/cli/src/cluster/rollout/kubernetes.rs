//! The few requests to the Kubernetes API that a rollout needs. Errors are messages for the log.
//!
//! The rollout runs in a pod of its own, which the Helm chart creates.

use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use quartermaster_client::http::{self, HttpError, read_body};
use quartermaster_types::api::Timestamp;
use quartermaster_types::text;
use reqwest::header::CONTENT_TYPE;
use reqwest::redirect::Policy;
use reqwest::{Certificate, Client, Method, StatusCode};
use serde_json::{Value, json};

use super::plan::{Pod, STUCK_AFTER, StatefulSet};
use crate::Failure;

/// The directory in which a pod finds the files of its service account.
const ACCOUNT: &str = "/var/run/secrets/kubernetes.io/serviceaccount";
/// The name of the node's container in the chart.
const CONTAINER: &str = "quartermaster";
/// The port of the node's metrics in the chart.
const METRICS_PORT: u16 = 8091;
/// Timeout for one request.
const TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum size of a response, chosen to fit into the memory that the chart gives to the rollout.
const MAX_RESPONSE_BYTES: usize = 32 << 20;

pub(super) struct Kubernetes {
    http: Client,
    /// The API server's URL, without a final slash.
    server: String,
    namespace: String,
}

impl Kubernetes {
    /// Connects to the API server of the pod in which this program runs.
    pub(super) fn from_pod() -> Result<Kubernetes, Failure> {
        let host = std::env::var("KUBERNETES_SERVICE_HOST").ok().filter(|host| !host.is_empty());
        let port = std::env::var("KUBERNETES_SERVICE_PORT").ok().and_then(|port| port.parse::<u16>().ok());
        let (host, port) = host.zip(port).ok_or_else(|| {
            Failure::usage("this command only runs in a Kubernetes pod").hint("see docs/operate/kubernetes.md#upgrade")
        })?;
        let namespace = account_file("namespace").map_err(Failure::usage)?;
        let ca = account_file("ca.crt").map_err(Failure::usage)?;

        let builder = http::builder(None)?.redirect(Policy::default()).timeout(TIMEOUT);
        let http = Certificate::from_pem_bundle(ca.as_bytes())
            .and_then(|roots| builder.tls_certs_only(roots).build())
            .map_err(|error| Failure::usage(format!("cannot create the TLS client: {}", HttpError::from(error))))?;
        Ok(Kubernetes { http, server: server_url(&host, port), namespace })
    }

    pub(super) async fn stateful_set(&self, name: &str) -> Result<StatefulSet, String> {
        let set = self.send(Method::GET, &self.set_path(name), None).await?;
        let set = set.ok_or_else(|| format!("StatefulSet {name} not found"))?;
        let metadata = &set["metadata"];
        let status = &set["status"];
        let count = |value: &Value| value.as_u64().unwrap_or_default();
        Ok(StatefulSet {
            name: name.to_owned(),
            checksum: metadata["annotations"]["checksum/template"].as_str().map(str::to_owned),
            is_observed: status["observedGeneration"] == metadata["generation"],
            replicas: count(&set["spec"]["replicas"]),
            existing: count(&status["replicas"]),
            updated: count(&status["updatedReplicas"]),
            available: count(&status["availableReplicas"]),
            update_revision: string(&status["updateRevision"]),
        })
    }

    /// Returns the pods that are not terminating. They are read by name instead of listed, so that the service account
    /// needs no access to other pods.
    pub(super) async fn pods(&self, set: &StatefulSet) -> Result<Vec<Pod>, String> {
        let mut pods = Vec::new();
        for ordinal in 0..set.replicas {
            let pod = self.send(Method::GET, &self.pod_path(&format!("{}-{ordinal}", set.name)), None).await?;
            if let Some(pod) = pod
                && pod["metadata"]["deletionTimestamp"].is_null()
            {
                pods.push(parse_pod(&pod));
            }
        }
        Ok(pods)
    }

    /// Deletes a pod, unless it has changed since it was read.
    pub(super) async fn delete(&self, pod: &Pod) -> Result<(), String> {
        let options = json!({ "preconditions": { "uid": pod.uid, "resourceVersion": pod.resource_version } });
        self.send(Method::DELETE, &self.pod_path(&pod.name), Some(options)).await.map(drop)
    }

    /// Evicts a pod, unless it has already been replaced or its disruption budget forbids it.
    pub(super) async fn evict(&self, pod: &Pod) -> Result<(), String> {
        let eviction = json!({
            "apiVersion": "policy/v1",
            "kind": "Eviction",
            "metadata": { "name": pod.name },
            "deleteOptions": { "preconditions": { "uid": pod.uid } },
        });
        self.send(Method::POST, &format!("{}/eviction", self.pod_path(&pod.name)), Some(eviction)).await.map(drop)
    }

    /// Returns the number of voters that a pod reports, or `None` if it cannot be reached, for example because of a
    /// network policy.
    pub(super) async fn voters(&self, pod: &Pod) -> Option<u64> {
        let url = format!("http://{}/metrics", SocketAddr::new(pod.address?, METRICS_PORT));
        let response = self.http.get(url).send().await.ok()?;
        let metrics = String::from_utf8(read_body(response, MAX_RESPONSE_BYTES).await.ok()?).ok()?;
        metrics.lines().find_map(|line| line.strip_prefix("quartermaster_raft_voters")?.strip_prefix(' ')?.parse().ok())
    }

    fn set_path(&self, name: &str) -> String {
        format!("apis/apps/v1/namespaces/{}/statefulsets/{name}", self.namespace)
    }

    fn pod_path(&self, name: &str) -> String {
        format!("api/v1/namespaces/{}/pods/{name}", self.namespace)
    }

    /// Returns the response, or `None` if the object does not exist.
    async fn send(&self, method: Method, path: &str, body: Option<Value>) -> Result<Option<Value>, String> {
        // The token is read each time, because the kubelet rotates it.
        let mut request =
            self.http.request(method, format!("{}/{path}", self.server)).bearer_auth(account_file("token")?);
        if let Some(body) = body {
            request = request.header(CONTENT_TYPE, "application/json").body(body.to_string());
        }

        let failed = |error: HttpError| format!("request to the API server failed: {error}");
        let response = request.send().await.map_err(|error| failed(error.into()))?;
        let status = response.status();
        if status == StatusCode::NOT_FOUND {
            return Ok(None);
        }

        let body = read_body(response, MAX_RESPONSE_BYTES).await.map_err(failed)?;
        let body: Value = serde_json::from_slice(&body)
            .map_err(|error| format!("the API server responded with {status} and invalid JSON: {error}"))?;
        if !status.is_success() {
            return Err(format!("the API server responded with {status}: {}", string(&body["message"])));
        }
        Ok(Some(body))
    }
}

/// Returns the URL for an IP address or a DNS name. Some distributions, such as Gardener, give their pods a name.
fn server_url(host: &str, port: u16) -> String {
    if host.contains(':') { format!("https://[{host}]:{port}") } else { format!("https://{host}:{port}") }
}

fn parse_pod(pod: &Value) -> Pod {
    let metadata = &pod["metadata"];
    let status = &pod["status"];
    let find = |list: &str, key: &str, value: &str| {
        status[list]
            .as_array()
            .and_then(|entries| entries.iter().find(|entry| entry[key] == value))
            .unwrap_or(&Value::Null)
    };
    let container = find("containerStatuses", "name", CONTAINER);
    let readiness = find("conditions", "type", "Ready");
    let is_ready = readiness["status"] == "True";

    // A pod that has not been scheduled has no `Ready` condition, so it counts as not ready since its creation.
    let since = readiness["lastTransitionTime"].as_str().or(metadata["creationTimestamp"].as_str());
    let since = since.and_then(|time| time.parse::<Timestamp>().ok());
    let elapsed = since.map(|since| Duration::from_millis(crate::now().0.saturating_sub(since.millis())));

    Pod {
        name: string(&metadata["name"]),
        uid: string(&metadata["uid"]),
        resource_version: string(&metadata["resourceVersion"]),
        revision: string(&metadata["labels"]["controller-revision-hash"]),
        address: status["podIP"].as_str().and_then(|address| address.parse().ok()),
        is_running: container["state"]["running"].is_object(),
        is_started: container["started"] == true,
        is_ready,
        is_stuck: !is_ready && elapsed.is_some_and(|elapsed| elapsed >= STUCK_AFTER),
    }
}

fn string(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}

fn account_file(name: &str) -> Result<String, String> {
    let path = Path::new(ACCOUNT).join(name);
    let content = text::read(&path).map_err(|error| format!("cannot read {}: {error}", path.display()))?;
    Ok(content.trim().to_owned())
}

#[cfg(test)]
mod tests {
    use super::server_url;

    #[test]
    fn the_api_server_can_have_a_name_or_an_address() {
        assert_eq!(server_url("api.cluster.example", 443), "https://api.cluster.example:443");
        assert_eq!(server_url("192.0.2.1", 443), "https://192.0.2.1:443");
        assert_eq!(server_url("2001:db8::1", 6443), "https://[2001:db8::1]:6443");
    }
}
