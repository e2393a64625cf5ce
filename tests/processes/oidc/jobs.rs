//! Jobs exchange ID tokens for logins.

use std::fs;

use aws_lc_rs::hmac;
use futures_util::{StreamExt as _, stream};
use quartermaster::client::{Client, ClientConfig, IdToken, Report, Row, Secret};
use quartermaster_testkit::{Output, Response, assert_contains, exchange, unix_seconds, wait_for};
use serde_json::{Value, json};

use super::configure;
use super::provider::{AUDIENCE, Key, Provider, base64};
use crate::harness::Cluster;
use crate::harness::files::{contains_text, files_under};

fn settings(provider: &Provider) -> String {
    format!("[[oidc]]\nname = 'ci'\nissuer = '{}'\naudience = '{AUDIENCE}'\n", provider.server.url)
}

/// Returns one node whose user `batch` trusts project 42 of the provider.
pub(super) fn trusting(provider: &Provider) -> Cluster {
    let mut cluster = Cluster::licensed(1);
    configure(&mut cluster, 0, &settings(provider));
    cluster.run("user create batch --role seat_holder,reporter --no-password").succeeds();
    cluster.run("user trust batch --provider ci --claim project_id=42").succeeds();
    cluster
}

pub(super) fn log_in(cluster: &Cluster, token: &str) -> Response {
    let body = json!({"id_token": token}).to_string();
    exchange(cluster.nodes[0].api, "POST", "/api/v1/login/oidc", "", body.as_bytes()).expect("a response")
}

/// Runs a command with the ID token in `job.jwt`.
fn as_job(cluster: &Cluster, line: &str) -> Output {
    cluster.anonymous(&format!("--addr {} --id-token-file job.jwt {line}", cluster.nodes[0].url())).run()
}

fn logins(cluster: &Cluster) -> Vec<Value> {
    cluster.get(0, "/api/v1/tokens?user=batch&all=true")["items"].as_array().expect("a list").clone()
}

fn invalid_tokens(provider: &Provider) -> Vec<(String, &'static str)> {
    let (key, claims) = (&provider.key, provider.claims(&json!({})));
    let token = |changes: Value| provider.token(&changes);
    let unsigned = |alg| format!("{}.{}", base64(json!({"alg": alg}).to_string()), base64(claims.to_string()));
    let public = hmac::Key::new(hmac::HMAC_SHA256, key.public().to_string().as_bytes());
    let (stranger, valid, other) = (Key::rsa(), token(json!({})), token(json!({"project_id": "43"})));
    let signature = |token: &str| token.rsplit('.').next().expect("a signature").to_owned();
    vec![
        (token(json!({"aud": "https://vault.example"})), "(claim aud)"),
        (token(json!({"aud": [AUDIENCE, "https://vault.example"]})), "(claim aud)"),
        (token(json!({"aud": null})), "claim aud"),
        (token(json!({"iss": "https://other.example"})), "(claim iss)"),
        (token(json!({"iss": [provider.server.url]})), "(claim iss)"),
        (token(json!({"iss": null})), "(claim iss)"),
        (token(json!({"exp": unix_seconds() - 120})), "(claim exp)"),
        (token(json!({"exp": null})), "claim exp"),
        (token(json!({"nbf": unix_seconds() + 600})), "(claim nbf)"),
        (token(json!({"nbf": u64::MAX})), "(claim nbf)"),
        (token(json!({"iat": unix_seconds() + 600})), "(claim iat)"),
        (token(json!({"iat": null})), "claim iat"),
        (token(json!({"sub": null})), "claim sub"),
        (format!("{}.", unsigned("none")), "\\\"none\\\" (header alg)"),
        (
            format!("{}.{}", unsigned("HS256"), base64(hmac::sign(&public, unsigned("HS256").as_bytes()))),
            "(header alg)",
        ),
        (format!("{}.", unsigned("RS256")), "not signed by a current key"),
        (key.sign(&json!({"alg": "ES256"}), &claims), "not signed by a current key"),
        (key.sign(&json!({"typ": "at+jwt"}), &claims), "(header typ)"),
        (key.sign(&json!({"crit": ["exp"]}), &claims), "(header crit)"),
        (stranger.sign(&json!({"kid": key.public()["kid"]}), &claims), "not signed by a current key"),
        (
            stranger.sign(&json!({"jwk": stranger.public(), "jku": format!("{}/jku", provider.server.url)}), &claims),
            "not signed",
        ),
        (valid.replace(&signature(&valid), &signature(&other)), "not signed by a current key"),
        (other, "no user trusts"),
        (token(json!({"project_id": "042"})), "no user trusts"),
        (token(json!({"project_id": ["4", "2", ["42"]]})), "no user trusts"),
        (token(json!({"project_id": null})), "no user trusts"),
        ("not.a.token".to_owned(), "not a JWT"),
    ]
}

#[test]
fn invalid_tokens_are_rejected_and_no_token_is_stored_or_logged() {
    let provider = Provider::start(Key::rsa());
    let cluster = trusting(&provider);
    let invalid = invalid_tokens(&provider);
    for (token, expected) in &invalid {
        let response = log_in(&cluster, token);
        assert_eq!(
            (response.status, &response.json()["error"]["code"]),
            (401, &json!("id_token_rejected")),
            "{expected}"
        );
        assert_contains(&response.json().to_string(), expected);
        assert!(!response.json().to_string().contains("project_id"), "rules are not revealed: {response:?}");
    }
    let records = || cluster.get(0, "/api/v1/journal?kind=sign_in")["records"].clone();
    assert_eq!(records(), json!([]), "strangers cannot write to the journal");
    let reads = provider.server.requests().iter().filter(|request| !request.target.contains("/.well-known/")).count();
    assert!(reads <= 2, "unknown keys caused {reads} requests");

    let valid = provider.token(&json!({"aud": [AUDIENCE], "project_id": 42, "exp": unix_seconds() - 5}));
    assert_eq!(
        log_in(&cluster, &valid).expect_ok("a list, a number, and a clock that is slightly off")["username"],
        "batch"
    );
    assert_eq!((&records()[0]["actor"], &records()[0]["credential"]), (&json!("batch"), &json!("id_token")));
    assert_contains(&records()[0]["events"][0].to_string(), "project_path:eda/sim");
    let log = cluster.nodes[0].log_text();
    assert_contains(&log, "the nearest rule, of user batch, requires project_id=");
    let signature = valid.rsplit('.').next().expect("a signature");
    for path in files_under(cluster.folder.path()) {
        assert!(!contains_text(&fs::read(&path).unwrap_or_default(), &signature[..32]), "{path:?}");
    }
    assert!(!log.contains("eyJ"), "{log}");
}

#[test]
fn keys_rotate_and_a_stopped_provider_stops_only_new_sign_ins() {
    let mut provider = Provider::start(Key::ec());
    let mut cluster = trusting(&provider);
    let old = provider.token(&json!({}));
    let login = log_in(&cluster, &old).expect_ok("the first key")["token"].as_str().expect("a token").to_owned();
    provider.key = Key::ec();
    provider.served().pages.insert("/keys", json!({"keys": [{"kty": "oct", "k": "AAAA"}, provider.key.public()]}));
    let new = provider.token(&json!({}));
    log_in(&cluster, &new).expect_ok("a key that the node had not seen");
    assert_eq!(log_in(&cluster, &old).status, 401, "the provider has withdrawn that key");

    provider.served().is_down = true;
    cluster.run("oidc check").exits(5).prints("provider ci: cannot read");
    assert_contains(&cluster.nodes[0].scrape(), "quartermaster_oidc_provider_up{provider=\"ci\"} 0");
    assert_contains(&cluster.get(0, "/api/v1/attention").to_string(), "provider_unavailable");
    log_in(&cluster, &new).expect_ok("known keys stay in use");

    configure(&mut cluster, 0, &settings(&provider));
    let response = log_in(&cluster, &new);
    assert_eq!((response.status, &response.json()["error"]["code"]), (503, &json!("provider_unavailable")));
    assert!(!response.json().to_string().contains(&provider.server.url), "{response:?}");
    cluster.nodes[0].request("GET", "/api/v1/whoami", &login, b"").expect("a response").expect_ok("an earlier login");
    cluster.run("whoami").succeeds().prints("password");
    assert_contains(&cluster.nodes[0].log_text(), "cannot read the keys of an OpenID Connect provider");

    provider.served().is_down = false;
    wait_for("the node reads the keys by itself", || {
        let response = log_in(&cluster, &new);
        if response.status == 200 { Ok(()) } else { Err(format!("{response:?}")) }
    });
    cluster.run("oidc check").succeeds();
}

#[test]
fn commands_sign_in_with_a_file_and_sign_out_at_their_end() {
    let provider = Provider::start(Key::ec());
    let cluster = trusting(&provider);
    fs::remove_file(cluster.path("signed.license")).expect("the first license");
    cluster.install(&cluster.signed(&json!({"label": "seats", "seats": [{"type": "sim", "count": 1}]})));
    let file = cluster.path("job.jwt");
    fs::write(&file, provider.token(&json!({"runner": {"id": 7}})) + "\n").expect("written");
    as_job(&cluster, "whoami").succeeds().prints("batch");
    as_job(&cluster, "seat run sim -- env").succeeds().prints("QUARTERMASTER_SEAT=");
    as_job(&cluster, "token create").exits(4).prints("restricted token");
    as_job(&cluster, "login").exits(2).prints("cannot be saved");
    as_job(&cluster, "user show batch").succeeds().does_not_print("project_id");
    as_job(&cluster, "oidc check").exits(4);
    assert_eq!(logins(&cluster), Vec::<Value>::new());

    let check = format!("oidc check {}", file.display());
    let checked = cluster.run(&check).succeeds().text();
    ["/runner/id", "signs in as user batch"].into_iter().for_each(|expected| assert_contains(&checked, expected));
    cluster.run("user create other --no-password").succeeds();
    cluster.run("user trust other --provider ci").exits(6).prints("needs a claim");
    cluster.run("user trust other --provider ci --claim /runner/id=7").succeeds();
    as_job(&cluster, "whoami").exits(4).prints("several users");
    as_job(&cluster, "whoami --user other").succeeds().prints("other");
    as_job(&cluster, "whoami --user admin").exits(4).prints("does not trust");
    cluster.run("user untrust other --provider ci").succeeds();
    cluster.run("user edit batch --disable").succeeds();
    cluster.run(&check).exits(6).prints("user batch does, but is disabled");
    cluster.run("user trust other --provider typo --claim sub=a*").succeeds().prints("no provider for jobs named typo");
    cluster.run("oidc check").exits(5).prints("user other refers to typo");
}

#[test]
fn a_jobs_seat_token_returns_only_its_own_seat_by_type() {
    let provider = Provider::start(Key::ec());
    let cluster = trusting(&provider);
    cluster.install(&cluster.signed(&json!({"label": "seats", "seats": [{"type": "sim", "count": 3}]})));
    fs::write(cluster.path("job.jwt"), provider.token(&json!({}))).unwrap();
    cluster.run("seat take sim --client stranger").succeeds();
    as_job(&cluster, "seat take sim --client sibling").succeeds();
    as_job(&cluster, "seat take sim --client own --token-out seat.token").succeeds();

    let url = cluster.nodes[0].url();
    let as_seat = |line: &str| cluster.anonymous(&format!("--addr {url} --token-file seat.token {line}")).run();
    as_seat("seat return stranger").exits(7);
    as_seat("seat return sibling").fails();
    as_seat("seat borrow sim --for 1h").exits(4).prints("can only keep and return");
    as_seat("seat return sim").succeeds();

    let sessions = cluster.get(0, "/api/v1/sessions");
    let clients = sessions["items"].as_array().unwrap().iter().filter_map(|seat| seat["client"].as_str());
    assert_eq!(clients.collect::<Vec<_>>(), ["stranger", "sibling"]);
}

#[test]
fn many_clients_share_a_user_and_sign_in_again_with_a_rotated_file() {
    // More than a user can have of other tokens. `scripts/soak oidc` runs 2,000 agents.
    const CLIENTS: usize = 1_050;
    let provider = Provider::start(Key::ec());
    let cluster = trusting(&provider);
    let anonymous = Client::new(ClientConfig::new([cluster.nodes[0].url()])).expect("a client");
    let client = |token| anonymous.clone().with_id_token(token).expect("loopback");
    let token = Secret::new(&provider.token(&json!({})));
    let clients: Vec<Client> = (0..CLIENTS).map(|_| client(IdToken::new(token.clone()))).collect();
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
    for sequence in [1, 2] {
        let reports = stream::iter(clients.iter().enumerate()).for_each_concurrent(50, |(number, client)| async move {
            let rows = vec![Row { bytes: 1, ..Row::default() }];
            let report = Report { slave: format!("s{number}"), sequence: Some(sequence), rows, ..Report::default() };
            assert!(client.report(&[report]).await.expect("a report").results[0].is_counted());
        });
        runtime.block_on(reports);
    }
    // A client whose login had ended would have signed in again, and its second token would leave a gap.
    let ids: Vec<u64> = logins(&cluster).iter().filter_map(|token| token["id"].as_u64()).collect();
    assert_eq!((ids.len(), ids[0], ids[CLIENTS - 1]), (CLIENTS, 2, CLIENTS as u64 + 1));

    let file = cluster.path("job.jwt");
    fs::write(&file, token.expose()).expect("written");
    let pod = client(IdToken::from_file(&file));
    let first = runtime.block_on(pod.whoami()).expect("signed in").token_id;
    cluster.run("user trust batch --provider ci --claim project_id=43").succeeds();
    cluster.run("user untrust batch --provider ci --claim project_id=42").succeeds();
    assert!(runtime.block_on(pod.whoami()).expect_err("no longer trusted").is_denied());
    fs::write(&file, provider.token(&json!({"project_id": "43"}))).expect("written");
    assert_ne!(runtime.block_on(pod.whoami()).expect("signed in again").token_id, first);
    assert_eq!(logins(&cluster).len(), 1);
}

#[test]
fn nodes_with_different_settings_are_found() {
    let provider = Provider::start(Key::ec());
    let mut cluster = Cluster::start(1);
    cluster.join();
    let hash = |cluster: &Cluster, index: usize| {
        cluster.nodes[index]
            .scrape()
            .lines()
            .find(|line| line.starts_with("quartermaster_oidc_settings_info"))
            .map(str::to_owned)
    };
    configure(&mut cluster, 0, &settings(&provider));
    configure(&mut cluster, 1, &settings(&provider).replace(AUDIENCE, "https://typo.example"));
    assert_ne!(hash(&cluster, 0), hash(&cluster, 1));
    cluster.run("oidc check").exits(5).prints("different [[oidc]] settings");
    configure(&mut cluster, 1, &settings(&provider));
    assert_eq!(hash(&cluster, 0), hash(&cluster, 1));
    cluster.run("oidc check").succeeds();
}

#[test]
fn a_broad_rule_is_refused_for_a_public_issuer_and_is_never_silent() {
    let provider = Provider::start(Key::ec());
    let mut cluster = trusting(&provider);
    // With a file of keys, the node never contacts the issuer.
    let keys = cluster.path("keys.json");
    fs::write(&keys, json!({"keys": [provider.key.public()]}).to_string()).unwrap();
    let public =
        format!("[[oidc]]\nname = 'gitlab'\nissuer = 'https://gitlab.com'\naudience = 'qm'\nkeys_file = {keys:?}");
    configure(&mut cluster, 0, &(settings(&provider) + &public));

    cluster.run("user trust batch --provider gitlab --claim /ref_protected=true").fails().prints("any customer");
    cluster
        .run("user trust batch --provider ci --claim ref=main")
        .succeeds()
        .prints("widens access")
        .prints("strangers");
    cluster.run("status").prints("ci ref=main");
    cluster.run("oidc check").succeeds().prints("ci ref=main");

    cluster.run("user trust batch --provider ci --claim ref=main --broad").succeeds().does_not_print("warning");
    cluster.run("user trust batch --provider gitlab --claim ref=main --broad").succeeds();
    cluster.run("status").does_not_print("ref=main");

    let file = cluster.path("cluster.toml");
    fs::write(&file, cluster.run("config export").succeeds().stdout()).unwrap();
    cluster.run("user untrust batch --provider gitlab").succeeds();
    cluster.run(&format!("config apply {}", file.display())).succeeds().does_not_print("strangers");
    let user = cluster.get(0, "/api/v1/users/batch");
    assert_eq!(user["intended_trust"].as_array().map(Vec::len), Some(2));

    let unmarked = cluster.write("PUT", "/api/v1/users/batch/trust", &json!({"rules": user["trust"], "intended": []}));
    assert_eq!(unmarked["broad_trust"], user["intended_trust"], "existing rules can be applied again");
}
