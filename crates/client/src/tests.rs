//! Tests of the client with nodes that are down, hang or refuse requests.

use std::assert_matches;
use std::sync::Arc;

use quartermaster_testkit::{MockServer, Reaction, Response, free_address};

use super::*;

fn from_node(status: u16, body: &str) -> Response {
    Response::new(status, body).with_header("quartermaster-request-id", "1")
}

fn respond(status: u16, body: &str) -> Reaction {
    Reaction::Respond(from_node(status, body))
}

fn success() -> Reaction {
    respond(200, r#"{"done":17}"#)
}

fn no_leader() -> Reaction {
    respond(503, r#"{"error":{"code":"no_leader","message":"no leader","done":"no"}}"#)
}

fn unknown_outcome() -> Reaction {
    Reaction::Respond(from_node(504, "{}").with_header("quartermaster-write", "unknown"))
}

fn retry_later() -> Reaction {
    Reaction::Respond(from_node(503, "").with_header("retry-after", "60"))
}

fn refusal() -> Reaction {
    respond(
        409,
        r#"{"error":{"code":"pool_exists","message":"there is such a pool","numbers":{},"hint":"edit it","done":"no"}}"#,
    )
}

/// Returns a URL at which nothing listens.
fn closed_address() -> String {
    format!("http://{}", free_address())
}

fn client(nodes: &[&str], timeout_ms: u64) -> Client {
    let mut config = ClientConfig::new(nodes.iter().copied());
    config.timeout = Some(Duration::from_millis(timeout_ms));
    config.attempt_timeout = Some(Duration::from_millis(timeout_ms / 4));
    config.unreachable_patience = Some(Duration::from_millis(50));
    Client::new(config).expect("a client")
}

#[tokio::test]
async fn fails_over_from_a_dead_node_and_remembers_the_next() {
    let (dead, alive) = (closed_address(), MockServer::scripted([success()]));
    let client = client(&[&dead, &alive.url], 60_000);
    for _ in 0..2 {
        let reply = client.send(Request::get(["pools"])).await.expect("a response");
        assert_eq!((reply.node.as_str(), reply.json().expect("json")["done"].as_u64()), (alive.url.as_str(), Some(17)));
    }
    assert_eq!(client.node_order().next(), Some(1));
}

#[tokio::test]
async fn a_write_with_a_lost_response_is_retried_with_the_same_key() {
    let (first, second) =
        (MockServer::scripted([Reaction::Close]), MockServer::scripted([no_leader(), unknown_outcome(), success()]));
    let client = client(&[&first.url, &second.url], 60_000);
    let request = Request::post(["pools"]).json(&serde_json::json!({"name": "a"}));
    client.send(request).await.expect("done in the end");
    let sent = [first.requests(), second.requests()].concat();
    assert!(sent.len() >= 4);
    let keys: Vec<_> = sent.iter().map(|request| request.header("idempotency-key")).collect();
    assert!(keys[0].is_some() && keys.iter().all(|key| *key == keys[0]), "{keys:?}");
    assert!(sent.iter().all(|request| request.body == r#"{"name":"a"}"#));
}

#[tokio::test]
async fn fails_over_from_a_hanging_node() {
    let (hanging, alive) = (MockServer::scripted([Reaction::Hang]), MockServer::scripted([success()]));
    let client = client(&[&hanging.url, &alive.url], 2_000);
    client.send(Request::get(["pools"])).await.expect("a response");
    assert_eq!(hanging.requests().len(), 1);
}

#[tokio::test]
async fn a_short_timeout_is_shared_between_the_nodes() {
    let (hanging, alive) = (MockServer::scripted([Reaction::Hang]), MockServer::scripted([success()]));
    let config =
        ClientConfig { timeout: Some(super::ATTEMPT_TIMEOUT), ..ClientConfig::new([&hanging.url, &alive.url]) };
    let reply = Client::new(config).expect("a client").send(Request::get(["pools"])).await.expect("a response");
    assert_eq!(reply.node, alive.url);
}

#[tokio::test]
async fn no_attempt_starts_just_before_the_deadline() {
    let (first, second) = (MockServer::scripted([no_leader()]), MockServer::scripted([success()]));
    let error = client(&[&first.url, &second.url], 50).send(Request::get(["pools"])).await.expect_err("no time");
    assert_matches!(error, ClientError::NotServed { .. });
    assert!(second.requests().is_empty());
}

#[tokio::test]
async fn the_error_says_whether_a_write_may_have_been_done() {
    let dead = closed_address();
    let error = client(&[&dead], 400).send(Request::delete(["pools", "a"])).await.expect_err("nobody");
    let ClientError::NoNode { tried } = error else { panic!("{error:?}") };
    assert_eq!((tried[0].node.as_str(), tried[0].why.as_str()), (dead.as_str(), "connection refused"));

    let refusing = MockServer::scripted([no_leader()]);
    let error = client(&[&refusing.url], 2_000).send(Request::delete(["pools", "a"])).await.expect_err("no leader");
    assert_matches!(error, ClientError::NotServed { ref tried, .. } if tried[0].why == "no leader");

    let dropping = MockServer::scripted([Reaction::Close]);
    let error = client(&[&dropping.url], 2_000).send(Request::delete(["pools", "a"])).await.expect_err("no answer");
    assert_matches!(error, ClientError::Unknown { ref key, .. } if key.len() == 11);
    let error = client(&[&dropping.url], 2_000).send(Request::get(["pools"])).await.expect_err("no answer");
    assert_matches!(error, ClientError::NotServed { .. });
}

#[tokio::test]
async fn a_refusal_is_not_retried() {
    let node = MockServer::scripted([refusal(), success()]);
    let error = client(&[&node.url], 2_000).send(Request::post(["pools"])).await.expect_err("refused");
    let ClientError::Refused { status, error, .. } = error else { panic!("{error:?}") };
    assert_eq!((status, error.code.as_str(), error.hint.as_deref()), (409, "pool_exists", Some("edit it")));
    assert_eq!(node.requests().len(), 1);
}

#[tokio::test]
async fn retry_after_is_honored() {
    let node = MockServer::scripted([retry_later(), success()]);
    let error = client(&[&node.url], 2_000).send(Request::get(["pools"])).await.expect_err("not within the time");
    assert_matches!(error, ClientError::NotServed { retry_after: Some(wait), .. } if wait.as_secs() == 60);
    assert_eq!(node.requests().len(), 1);
}

#[tokio::test]
async fn names_are_encoded_and_credentials_go_into_a_header_only() {
    let node = MockServer::scripted([success()]);
    let mut config = ClientConfig::new([node.url.as_str()]);
    config.credential = Credential::Basic { user: "ops".to_owned(), password: Secret::new("secret\n") };
    assert!(!format!("{config:?}").contains("secret"));
    let client = Client::new(config).expect("a client");
    client.send(Request::get(["pools", "a b?ü"]).query("to", "1+1&x")).await.expect("a response");
    let request = node.requests().remove(0);
    assert_eq!(request.line(), "GET /api/v1/pools/a%20b%3F%C3%BC?to=1%2B1%26x");
    assert_eq!(request.header("authorization"), Some("Basic b3BzOnNlY3JldA=="));
}

#[test]
fn invalid_addresses_are_rejected() {
    for node in ["", "ftp://a", "http://", "http://u:p@a:1", "https://:80"] {
        assert_matches!(Client::new(ClientConfig::new([node])), Err(ClientError::Config(_)), "{node}");
    }
    assert!(Client::new(ClientConfig::new(Vec::<String>::new())).is_err());
    let client = Client::new(ClientConfig::new(["n1:8089"])).expect("https is meant");
    assert_eq!(client.nodes(), ["https://n1:8089"]);
    let open =
        ClientConfig { credential: Credential::Bearer(Secret::new("t")), ..ClientConfig::new(["http://10.0.0.1:1"]) };
    assert!(Client::new(open).expect_err("plain HTTP").to_string().contains("plain HTTP"));
}

#[tokio::test]
async fn a_dry_run_uses_a_path_that_older_nodes_reject() {
    let node = MockServer::scripted([success()]);
    let client = client(&[&node.url], 60_000).with_dry_run();
    client.send(Request::delete(["pools", "a"])).await.expect("a response");
    client.send(Request::get(["pools", "a"])).await.expect("a response");
    let requests = node.requests();
    assert_eq!(requests[0].line(), "DELETE /api/v1/dry-run/pools/a");
    assert_eq!(requests[1].line(), "GET /api/v1/pools/a");
}

/// A CA certificate, only to be parsed.
const CA: &str = "\
-----BEGIN CERTIFICATE-----
MIIBgjCCASegAwIBAgIUFDFNH+dz7P1uLrvwdILztMuE3pkwCgYIKoZIzj0EAwIw
FTETMBEGA1UEAwwKRXhhbXBsZSBDQTAgFw0yNjEyMjExMDExNDVaGA8yMTI2MTEy
NzEwMTE0NVowFTETMBEGA1UEAwwKRXhhbXBsZSBDQTBZMBMGByqGSM49AgEGCCqG
SM49AwEHA0IABMvcwIyiLWOOJJmvjaFQ6eTKvQZG/g/DKL0k6Vmh55eYmoA1NnJx
WOjOLC0DWSsc2HeIkBbziviSeGPLoRsjzIGjUzBRMB0GA1UdDgQWBBT8a0h2T/BG
2ZztJTysPFHRGQ7qRzAfBgNVHSMEGDAWgBT8a0h2T/BG2ZztJTysPFHRGQ7qRzAP
BgNVHRMBAf8EBTADAQH/MAoGCCqGSM49BAMCA0kAMEYCIQDIBgN2qE/8b8vdQC+m
m4HliD2PtTCsZehOnKNJqDiQuQIhAIXT9NtsqkZkczJ3EbDIEN2JBdtuq6c/nH1M
A3bhZ3j+
-----END CERTIFICATE-----";

#[test]
fn a_credential_goes_to_a_learned_address_only_under_the_configured_ca() {
    let learned = ["https://n4:8089", "http://n5:8089", "http://127.0.0.1:8089", "https://n1:8089", "no address", ""];
    let learned = learned.map(str::to_owned);
    let others = |node: &str, ca_pem: Option<&str>| {
        let credential = Credential::Bearer(Secret::new("t"));
        let ca_pem = ca_pem.map(|pem| pem.as_bytes().to_vec());
        let client = Client::new(ClientConfig { credential, ca_pem, ..ClientConfig::new([node]) }).expect("a client");
        client.with_other_nodes(&learned).map_or_default(|client| client.nodes())
    };
    assert_eq!(others("https://n1:8089", Some(CA)), ["https://n4:8089"]);
    assert!(others("https://n1:8089", None).is_empty(), "the system's CAs sign for everybody");
    assert_eq!(others("http://localhost:1", None), ["http://127.0.0.1:8089"], "plain HTTP within this machine");
}

const COUNTED: &str = r#"{"results":[],"next_report_in_ms":1000}"#;

#[tokio::test]
async fn reports_skip_nodes_of_a_superseded_cluster() {
    let from_old = Reaction::Respond(
        from_node(200, COUNTED).with_header("quartermaster-cluster", "A").with_header("quartermaster-record", "7"),
    );
    let from_new = Reaction::Respond(
        from_node(200, COUNTED)
            .with_header("quartermaster-cluster", "C")
            .with_header("quartermaster-restored-from", "B A")
            .with_header("quartermaster-record", "5")
            .with_header("quartermaster-backup", "3"),
    );
    let (old, new) = (MockServer::scripted([from_old]), MockServer::scripted([from_new]));
    let left = Arc::new(LeftClusters::new(vec!["B".to_owned(), "A".to_owned()]));
    let both = client(&[&old.url, &new.url], 60_000);
    let delivery = both.deliver_reports(&[], &left).await.expect("the new cluster answers");
    let restored_from = vec!["B".to_owned(), "A".to_owned()];
    let expected = AnsweringCluster { id: "C".to_owned(), restored_from, record: 5, backup: Some(3) };
    assert_eq!(delivery.cluster, Some(expected));
    assert!(delivery.repeated, "the old cluster may have counted the reports, and may be restored, too");
    assert_eq!((old.requests().len(), new.requests().len()), (1, 1));

    let error = client(&[&old.url], 2_000).deliver_reports(&[], &left).await.expect_err("only the old cluster");
    assert!(error.may_have_been_done(), "{error:?}");
    let why = &error.tried()[0].why;
    assert!(why.contains("stop this node") && why.contains("delete the file `cluster`"), "{why}");
    let delivery = client(&[&old.url], 2_000).deliver_reports(&[], &Arc::default()).await.expect("nothing was left");
    assert_eq!(delivery.cluster.map(|cluster| cluster.id).as_deref(), Some("A"));
}

#[tokio::test]
async fn journal_requests_include_the_cluster_id() {
    let page = respond(200, r#"{"cluster_id":"A","records":[{"seq":1}],"next":1}"#);
    let other = respond(409, r#"{"error":{"code":"another_cluster","message":"restored"}}"#);
    let node = MockServer::scripted([page, other]);
    let mut journal = client(&[&node.url], 2_000).journal(0, 10);
    assert_eq!(journal.next().await.expect("a record").len(), 1);
    let error = journal.next().await.expect_err("the cluster was restored");
    assert_matches!(&error, ClientError::Refused { error, .. } if error.code == "another_cluster");
    let requests = node.requests();
    assert!(
        !requests[0].target.contains("cluster=")
            && requests[1].target.contains("after=1&")
            && requests[1].target.contains("&cluster=A"),
        "{requests:?}"
    );
}

#[tokio::test]
async fn as_of_queries_skip_nodes_that_ignore_at() {
    let as_of = Reaction::Respond(
        from_node(200, "{}").with_header("quartermaster-at-record", "7").with_header("quartermaster-at-time", "then"),
    );
    let (old, new) = (MockServer::scripted([respond(404, ""), success()]), MockServer::scripted([as_of]));
    for _ in 0..2 {
        let refused = client(&[&old.url], 60_000).at(7).send(Request::get(["pools"])).await;
        assert_matches!(refused, Err(ClientError::NotServed { .. }));
    }
    let both = client(&[&old.url, &new.url], 60_000).at(7);
    assert_matches!(both.send(Request::delete(["pools", "web"])).await, Err(ClientError::Config(_)));
    assert_eq!(old.requests().len(), 2, "it is asked once each time, and would have deleted the pool");
    assert_eq!(both.send(Request::get(["pools"])).await.expect("a response").node, new.url);
    assert_eq!(both.answered_as_of(), Some(AsOf { record: 7, time: "then".to_owned() }));
}

#[tokio::test]
async fn lists_are_paged_and_unknown_fields_are_ignored() {
    const FIRST: &str = r#"{"items":[{"id":"a","category":"pool_over_quota","severity":"WARN","text":"full",
        "created":"2026-11-22T00:00:00.000Z","pool":"web","added_later":1}],"next":"a"}"#;
    const SECOND: &str = r#"{"items":[{"id":"b","category":"added_later","severity":"INFO","text":"new",
        "created":"2026-11-22T00:00:01.000Z"}],"next":null}"#;
    let node = MockServer::scripted([respond(200, FIRST), respond(200, SECOND)]);
    let messages = client(&[&node.url], 20_000).messages().await.expect("both pages");
    let read: Vec<_> =
        messages.iter().map(|message| (&*message.id, message.pool.as_deref(), message.created.millis())).collect();
    assert_eq!(read, [("a", Some("web"), 1_795_305_600_000), ("b", None, 1_795_305_601_000)]);
    assert_eq!(node.requests()[1].line(), "GET /api/v1/messages?limit=10000&after=a");
}

#[tokio::test]
async fn refusals_are_parsed_with_their_numbers() {
    const FULL: &str =
        r#"{"error":{"code":"quota_beyond_stack","message":"no room","numbers":{"asked_bytes":9,"free_bytes":4}}}"#;
    let node = MockServer::scripted([respond(409, FULL)]);
    let error = client(&[&node.url], 20_000).pool("web").await.expect_err("refused");
    assert_matches!(
        error.refusal(),
        Some(types::Refusal::QuotaBeyondStack { asked_bytes: 9, free_bytes: 4, .. }),
        "{error:?}"
    );
}

#[test]
fn typed_writes_omit_unset_fields_and_send_null_to_remove_a_limit() {
    use types::{NewToken, NewUser, SeatRulesChanges, UserChanges};
    let body = |request: Request| String::from_utf8(request.body.expect("a body").1.into()).expect("UTF-8");
    let user = NewUser::new("ann", "correct horse");
    assert_eq!(body(Request::create_user(&user)), r#"{"name":"ann","password":"correct horse"}"#);
    assert!(!format!("{user:?} {:?}", Request::create_user(&user)).contains("horse"));
    assert_eq!(body(Request::create_token(&NewToken::default())), "{}");

    let mut changes = UserChanges::default();
    assert_eq!(body(Request::edit_user("ann", &changes)), "{}");
    changes.disabled = Some(false);
    changes.slave = Some(None);
    assert_eq!(body(Request::edit_user("ann", &changes)), r#"{"disabled":false,"slave":null}"#);

    let mut rules = SeatRulesChanges::default();
    assert_eq!(body(Request::set_seat_rules("sim", &rules)), "{}");
    rules.allow = Some(None);
    rules.deny = Some(Vec::new());
    assert_eq!(body(Request::set_seat_rules("sim", &rules)), r#"{"allow":null,"deny":[]}"#);
}

#[tokio::test]
async fn typed_writes_carry_a_reason_and_an_idempotency_key_and_can_be_dry_runs() {
    const ROLE: &str = r#"{"name":"ops","rights":["view"],"builtin":false,"added_later":1}"#;
    let node = MockServer::scripted([respond(200, ROLE), respond(204, "")]);
    let client = client(&[&node.url], 60_000).with_reason("order 7").expect("a valid reason");
    let role = client.put_role("ops", &types::RoleRights::new(["view"])).await.expect("a role");
    assert_eq!(role.rights, ["view"]);
    client.with_dry_run().delete_role("ops").await.expect("an empty response");

    let requests = node.requests();
    assert_eq!(requests[0].line(), "PUT /api/v1/roles/ops");
    assert_eq!(requests[1].line(), "DELETE /api/v1/dry-run/roles/ops");
    assert_eq!(requests[0].header("quartermaster-reason"), Some("order 7"));
    assert!(requests[0].header("idempotency-key").is_some());
}

#[tokio::test]
async fn reports_make_way_when_a_node_closes_connections_before_the_handshake() {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let client = client(&[&format!("https://{}", listener.local_addr().unwrap())], 60_000);
    let close = async {
        let (stream, _) = listener.accept().await.unwrap();
        stream.readable().await.unwrap();
    };

    let left = Arc::default();
    let (delivery, ()) = tokio::join!(client.deliver_reports(&[], &left), close);
    assert_eq!(delivery.err().and_then(|error| error.retry_after()), Some(Duration::from_secs(30)));
}

fn unauthorized() -> Reaction {
    respond(401, r#"{"error":{"code":"wrong_credentials","message":"invalid credentials","done":"no"}}"#)
}

#[tokio::test]
async fn no_response_of_a_proxy_keeps_the_client_from_a_node() {
    let node = MockServer::scripted([success()]);
    for status in [200, 302, 400, 401, 403, 404, 413, 429, 500, 502, 503] {
        let response = Response::new(status, r#"{"error":{"code":"not_found"}}"#).with_header("retry-after", "3600");
        let proxy = MockServer::scripted([Reaction::Respond(response)]);
        let delivered = client(&[&proxy.url, &node.url], 60_000).deliver(Request::post(["pools"])).await.unwrap();
        assert_eq!((&delivered.reply.node, delivered.repeated), (&node.url, true), "{status}");
    }
}

#[tokio::test]
async fn a_foreign_404_is_final_only_before_a_node_has_responded() {
    let no_route = || Reaction::respond(404, "404 page not found");
    let proxy = MockServer::scripted([no_route(), success(), no_route(), Reaction::respond(200, ""), success()]);
    let client = client(&[&proxy.url], 60_000);

    let error = client.send(Request::post(["pools"])).await.unwrap_err();
    assert_matches!(error, ClientError::Refused { status: 404, .. });
    assert!(error.may_have_been_done() && error.node_status().is_none());

    for _ in 0..2 {
        assert_eq!(client.send(Request::post(["pools"])).await.unwrap().json().unwrap()["done"], 17);
    }
}

#[tokio::test]
async fn a_proxy_may_remove_the_nodes_headers() {
    let refusal = r#"{"error":{"code":"pool_exists","message":"it exists","done":"no"}}"#;
    let proxy = MockServer::scripted([Reaction::respond(204, ""), Reaction::respond(409, refusal)]);
    let client = client(&[&proxy.url], 60_000);
    assert_eq!(client.send(Request::post(["pools"])).await.unwrap().status, 204);
    assert_eq!(client.send(Request::post(["pools"])).await.unwrap_err().node_status(), Some(409));
}

#[tokio::test]
async fn only_the_stored_result_of_its_key_settles_an_unknown_write() {
    let full = r#"{"error":{"code":"quota_beyond_stack","numbers":{"asked_bytes":9,"free_bytes":4},"done":"no"}}"#;
    let stored = Reaction::Respond(from_node(409, full).with_header("quartermaster-record", "7"));
    let later = from_node(503, r#"{"error":{"code":"busy","done":"no"}}"#).with_header("retry-after", "3600");

    for (second, is_unknown) in
        [(unauthorized(), true), (Reaction::Respond(later), true), (respond(409, full), true), (stored, false)]
    {
        let proxy = MockServer::scripted([Reaction::respond(502, ""), second]);
        let error = client(&[&proxy.url], 60_000).send(Request::post(["pools"])).await.unwrap_err();
        assert_eq!(error.may_have_been_done(), is_unknown, "{error:?}");
    }
}

#[tokio::test]
async fn a_rejected_credential_is_replaced_but_never_repeated() {
    let node = MockServer::scripted([unauthorized(), success(), unauthorized()]);
    let bearer = |token| Credential::Bearer(Secret::new(token));
    let client = client(&[&node.url], 60_000).with_credential(bearer("old"));
    let client = client.with_credential_source(move || Some(bearer("new")));

    client.send(Request::post(["pools"])).await.unwrap();
    assert!(client.send(Request::post(["pools"])).await.unwrap_err().is_denied());

    let requests = node.requests();
    let sent: Vec<_> = requests.iter().filter_map(|request| request.header("authorization")).collect();
    assert_eq!(sent, ["Bearer old", "Bearer new", "Bearer new"]);
    assert_eq!(requests[0].header("idempotency-key"), requests[1].header("idempotency-key"));
}

#[tokio::test]
async fn a_maintenance_page_is_no_success() {
    for body in ["<b>maintenance</b>", "OK", ""] {
        let proxy = MockServer::scripted([Reaction::respond(200, body)]);
        let error = client(&[&proxy.url], 60_000).logout().await.unwrap_err();
        assert_matches!(error, ClientError::Strange { .. });
    }
}
