//! People sign in to the console with the authorization code flow.

use std::collections::BTreeMap;
use std::fs;

use quartermaster_api::request::split_query;
use quartermaster_core::codec::sha256::sha256;
use quartermaster_testkit::{Response, assert_contains, exchange};
use serde_json::{Value, json};

use super::configure;
use super::provider::{Key, Provider, base64, with};
use crate::harness::Cluster;

pub(super) struct Office {
    pub(super) cluster: Cluster,
    pub(super) provider: Provider,
}

/// A browser that has been sent to the provider.
struct Attempt {
    cookie: String,
    /// The parameters of the authorization request.
    asked: BTreeMap<String, String>,
}

impl Attempt {
    fn cookie_name(&self) -> &str {
        self.cookie.split('=').next().expect("a name")
    }
}

fn cookie<'a>(response: &'a Response, name: &str) -> Option<&'a str> {
    response
        .head
        .lines()
        .filter_map(|line| line.strip_prefix("set-cookie: "))
        .find(|line| line.starts_with(&format!("{name}=")))
}

#[track_caller]
fn shows(response: &Response, status: u16, expected: &str) {
    assert_contains(&response.text(), expected);
    assert_eq!((response.status, cookie(response, "__Host-qm")), (status, None));
}

impl Office {
    /// Starts nodes behind `https://qm.example`, whose user group `operators` is linked to the provider's `licensing`.
    fn new(nodes: usize) -> Office {
        Office::with(nodes, Provider::start(Key::ec()), "")
    }

    pub(super) fn with(nodes: usize, provider: Provider, more_settings: &str) -> Office {
        let mut cluster = Cluster::start(1);
        let secret = cluster.path("client.secret");
        fs::write(&secret, "s3:cr+t\n").expect("written");
        let settings = format!(
            "[[oidc]]\nname = 'corp'\nissuer = '{}'\nclient_id = 'qm'\nclient_secret_file = {secret:?}\n\
             redirect = 'https://qm.example/ui/oidc/callback'\n{more_settings}",
            provider.server.url
        );
        for index in 0..nodes {
            (index > 0).then(|| cluster.join());
            configure(&mut cluster, index, &settings);
        }
        cluster.run("user-group put operators --role operator").succeeds();
        cluster.run("user-group link operators --provider corp --group licensing").succeeds();
        Office { cluster, provider }
    }

    /// Sends a request to the last node.
    fn get(&self, path: &str, cookie: &str) -> Response {
        let node = self.cluster.nodes.last().expect("a node");
        exchange(node.api, "GET", path, &format!("Cookie: {cookie}\r\n"), b"").expect("a response")
    }

    /// Starts on the first node, and has the provider issue a code for a person.
    fn start(&self, next: &str, claims: &Value, user_info: &Value) -> Attempt {
        let path = format!("/ui/oidc/start?provider=corp&next={next}");
        let response = exchange(self.cluster.nodes[0].api, "GET", &path, "", b"").expect("a response");
        let query = response
            .header("location")
            .and_then(|url| url.strip_prefix(&format!("{}/auth?", self.provider.server.url)));
        let asked = BTreeMap::from_iter(split_query(query.expect("a redirect to the provider")).expect("a query"));
        let (cookie, flags) = response.header("set-cookie").and_then(|line| line.split_once("; ")).expect("a cookie");
        assert!(cookie.starts_with("__Host-qm-oidc-"), "{cookie}");
        assert_eq!(flags, "Path=/; Secure; HttpOnly; SameSite=Lax; Max-Age=600");
        let claims = with(self.provider.claims(&json!({"aud": "qm", "sub": "7", "nonce": asked["nonce"]})), claims);
        let tokens = json!({"id_token": self.provider.key.sign(&json!({}), &claims), "access_token": "access"});
        let user_info =
            with(json!({"sub": "7", "preferred_username": "jane", "groups": ["staff", "licensing"]}), user_info);
        self.provider.served().pages.extend([("/token", tokens), ("/me", user_info)]);
        Attempt { cookie: cookie.to_owned(), asked }
    }

    fn callback(&self, attempt: &Attempt) -> String {
        format!("/ui/oidc/callback?code=c0de&state={}&iss={}", attempt.asked["state"], self.provider.server.url)
    }

    pub(super) fn sign_in(&self, claims: &Value, user_info: &Value) -> Response {
        let attempt = self.start("/ui/", claims, user_info);
        self.get(&self.callback(&attempt), &attempt.cookie)
    }
}

#[test]
fn a_person_starts_on_one_node_and_finishes_on_another_only_once() {
    let office = Office::new(2);
    shows(&office.get("/ui/pools", ""), 401, "https://qm.example/ui/oidc/start?provider=corp");
    let attempt = office.start("/ui/pools", &json!({}), &json!({}));
    let callback = office.callback(&attempt);
    let response = office.get(&callback, &attempt.cookie);
    assert_eq!((response.status, response.header("location")), (303, Some("/ui/pools")), "{response:?}");
    assert_contains(cookie(&response, attempt.cookie_name()).expect("the attempt ends"), "Max-Age=0");
    let session = cookie(&response, "__Host-qm").and_then(|line| line.split(';').next()).expect("a session");
    assert_contains(&office.get("/ui/user?name=jane", session).text(), &office.provider.server.url);

    let requests = office.provider.server.requests();
    let redeemed = requests.iter().find(|request| request.line() == "POST /token").expect("the code was redeemed");
    // RFC 6749, section 2.3.1: `qm:s3%3Acr%2Bt`
    assert_eq!(redeemed.header("authorization"), Some("Basic cW06czMlM0FjciUyQnQ="));
    let verifier = redeemed.body.split("code_verifier=").nth(1).expect("a verifier");
    assert_eq!(base64(sha256(&[verifier.as_bytes()])), attempt.asked["code_challenge"]);

    shows(&office.get(&callback, session), 403, "already finished");
    shows(&office.get(&callback, &attempt.cookie), 403, "was already used");

    let login = session.trim_start_matches("__Host-qm=");
    let token = office.cluster.nodes[0]
        .request("POST", "/api/v1/tokens", login, b"{}")
        .expect("a response")
        .expect_ok("a token");
    let millis = |field: &str| {
        token[field].as_str().and_then(|time| time.parse::<jiff::Timestamp>().ok()).expect("a time").as_millisecond()
    };
    assert_eq!((&token["restricted"], millis("expires") - millis("created")), (&json!(true), 30 * 86_400_000));
    let body = json!({"username": "jane", "password": ""}).to_string();
    assert_eq!(office.cluster.request(0, "POST", "/api/v1/login", body.as_bytes()).expect("a response").status, 401);
}

#[test]
fn responses_that_belong_to_another_sign_in_or_person_are_rejected() {
    let office = Office::new(1);
    let none = json!({});
    let (other, attempt) = (office.start("/ui/", &none, &none), office.start("//evil.example", &none, &none));
    let callback = office.callback(&attempt);
    shows(&office.get(&callback, &other.cookie), 403, "started in another browser");
    let renamed = other.cookie.replace(other.cookie_name(), attempt.cookie_name());
    shows(&office.get(&callback, &renamed), 403, "parameter state");
    shows(&office.get(&format!("{callback}.other"), &attempt.cookie), 403, "parameter iss");
    shows(&office.get(callback.split("&iss").next().expect("a path"), &attempt.cookie), 403, "parameter iss");
    shows(&office.get(&callback.replace("code=c0de", "error=access_denied"), &attempt.cookie), 403, "access_denied");
    for (claims, user_info, status, expected) in [
        (json!({"nonce": "other"}), none.clone(), 403, "claim nonce"),
        (json!({"nonce": null}), none.clone(), 403, "claim nonce"),
        (json!({"aud": "other"}), none.clone(), 403, "claim aud"),
        (json!({"aud": ["qm", "other"]}), none.clone(), 403, "claim aud"),
        (json!({"azp": "other"}), none.clone(), 403, "claim azp"),
        (json!({"iss": "https://other.example"}), none.clone(), 403, "claim iss"),
        (none.clone(), json!({"sub": "8"}), 403, "another person"),
        (none.clone(), json!({"groups": ["staff"]}), 403, "not in any group"),
        (none.clone(), json!({"groups": null}), 403, "not in any group"),
        (json!({"_claim_names": {"groups": "src1"}}), json!({"groups": null}), 403, "too many"),
        (none.clone(), json!({"preferred_username": null}), 403, "no user name"),
        (none.clone(), json!({"preferred_username": "admin"}), 403, "belongs to another account"),
    ] {
        shows(&office.sign_in(&claims, &user_info), status, expected);
    }
    assert_eq!(office.cluster.get(0, "/api/v1/users")["total"], 1);
    let log = office.cluster.nodes[0].log_text();
    ["has 1 groups", "check groups_claim and scopes"].into_iter().for_each(|expected| assert_contains(&log, expected));
    assert!(!log.contains("eyJ") && !log.contains("c0de"), "{log}");

    let attempt = office.start("//evil.example", &none, &none);
    assert_eq!(office.get(&office.callback(&attempt), &attempt.cookie).header("location"), Some("/ui/"));
    // The claims may be in the token alone, and the account keeps its name.
    let renamed = json!({"preferred_username": "admin", "groups": "licensing"});
    assert_eq!(office.sign_in(&renamed, &json!({"sub": "unused"})).status, 303);
    assert_eq!(office.cluster.get(0, "/api/v1/tokens?user=jane")["items"].as_array().map(Vec::len), Some(2));

    let body = json!({"id_token": office.provider.token(&json!({"aud": "qm"}))}).to_string();
    let response = office.cluster.request(0, "POST", "/api/v1/login/oidc", body.as_bytes()).expect("a response");
    assert_contains(&format!("{response:?}"), "no provider for jobs");
    let attempt = office.start("/ui/", &none, &none);
    office.provider.served().is_down = true;
    shows(&office.get(&office.callback(&attempt), &attempt.cookie), 503, "passwords still work");
}

#[test]
fn config_apply_sets_rules_and_links_and_leaves_people_alone() {
    let office = Office::new(1);
    let cluster = &office.cluster;
    assert_eq!(office.sign_in(&json!({}), &json!({})).status, 303);
    let file = cluster.path("cluster.toml");
    let apply = |text: &str, flags: &str| {
        fs::write(&file, text).expect("written");
        cluster.run(&format!("config apply {} {flags}", file.display()))
    };
    let wanted = "[users.batch]\ntrust = [{ provider = 'ci', claims = { project_id = '42' } }]\n\
                  [user_groups.operators]\nmembers = ['batch']\n\
                  [user_groups.viewers]\nroles = ['viewer']\nlinks = [{ provider = 'corp', group = 'staff' }]\n";
    apply(wanted, "--prune users").succeeds().prints("project_id");
    apply(wanted, "--check").succeeds();
    assert_eq!(cluster.get(0, "/api/v1/user-groups/operators")["members"], json!(["batch", "jane"]));
    cluster.run("user show batch").succeeds().prints("trusts ci: project_id=42");
    cluster.run("user-group show viewers").succeeds().prints("linked to corp: staff");
    cluster.run("journal tail --object batch -o json").succeeds().prints("trust_set");
    let page = office.sign_in(&json!({}), &json!({}));
    assert_eq!((page.status, &cluster.get(0, "/api/v1/users/jane")["groups"]), (303, &json!(["operators", "viewers"])));

    let exported = cluster.run("config export").succeeds().text();
    assert!(exported.contains("project_id") && !exported.contains("jane"), "{exported}");
    apply(&exported, "--check --prune users").succeeds();
    cluster.run("user trust admin --provider ci --claim project_id=1").succeeds();
    apply(&exported, "--check").exits(8);
    apply("[users.batch]\ntrust = [{ provider = 'ci', claims = {} }]", "--yes")
        .exits(2)
        .prints("line 2: a trust rule needs");
    apply("[users.batch]\ntrust = []\n[user_groups.viewers]\nmembers = ['batch']\nlinks = []", "--yes").succeeds();
    assert_eq!(cluster.get(0, "/api/v1/user-groups/viewers")["members"], json!(["batch"]));
    assert_eq!(cluster.get(0, "/api/v1/users/batch")["trust"], Value::Null);
}

#[test]
fn two_tabs_both_sign_in() {
    let office = Office::new(1);
    let tabs = ["/ui/pools", "/ui/seats"].map(|next| {
        let attempt = office.start(next, &json!({}), &json!({}));
        (next, attempt, office.provider.served().pages["/token"].clone())
    });
    let cookies = format!("{}; {}", tabs[0].1.cookie, tabs[1].1.cookie);

    for (next, attempt, tokens) in tabs {
        office.provider.served().pages.insert("/token", tokens);
        let response = office.get(&office.callback(&attempt), &cookies);
        assert_eq!((response.header("location"), response.head.matches("Max-Age=0").count()), (Some(next), 1));
    }
}

#[test]
fn a_rejected_secret_is_a_problem_until_it_is_replaced() {
    let office = Office::new(1);
    let node = &office.cluster.nodes[0];
    office.provider.served().rejects = Some(|request| request.target == "/token");
    assert_eq!(office.sign_in(&json!({}), &json!({})).status, 503);

    office.cluster.run("oidc check").fails().prints("has expired").does_not_print("s3:cr");
    assert_contains(&node.scrape(), "quartermaster_oidc_provider_up{provider=\"corp\"} 0");
    assert!(node.log_text().contains("has expired") && !node.log_text().contains("s3:cr"));

    fs::write(office.cluster.path("client.secret"), "renewed").unwrap();
    office.cluster.run("oidc check").succeeds();
}

#[test]
fn a_local_account_becomes_a_persons_who_saves_a_login() {
    let office = Office::with(1, Provider::start(Key::ec()), "max_token_days = 7");
    let cluster = &office.cluster;
    cluster.run("user create jane --role viewer --no-password").succeeds();
    shows(&office.sign_in(&json!({}), &json!({})), 403, "attach your subject");
    cluster.run("user attach jane --provider corp --subject 7").succeeds();
    assert_eq!(cluster.get(0, "/api/v1/journal?kind=attach_identity")["records"][0]["actor"], "admin");
    let response = office.sign_in(&json!({}), &json!({}));
    let login = cookie(&response, "__Host-qm").and_then(|line| line.split(['=', ';']).nth(1)).unwrap();
    assert!(cluster.get(0, "/api/v1/users/jane")["vouched"].is_string());

    let create =
        |body: Value| cluster.nodes[0].request("POST", "/api/v1/tokens", login, body.to_string().as_bytes()).unwrap();
    assert_contains(&create(json!({"ttl_ms": 8 * 86_400_000})).text(), "at most 7d");
    fs::write(cluster.path("jane"), create(json!({})).json()["token"].as_str().unwrap()).unwrap();
    let as_jane = |line: &str| cluster.anonymous(line).env("XDG_CONFIG_HOME", cluster.path("config")).run();
    let save_login = format!("login --addr {} --token-file jane", cluster.nodes[0].url());
    as_jane(&save_login).succeeds().prints("signed in as jane");

    // Signing out revokes a person's token, although `login` did not create it.
    as_jane("logout").succeeds();
    as_jane(&save_login).exits(4);
    fs::write(cluster.path("jane"), create(json!({})).json()["token"].as_str().unwrap()).unwrap();
    as_jane(&save_login).succeeds();

    // The link to `staff` did not exist when she signed in.
    cluster.run("user-group link operators --provider corp --group staff").succeeds();
    cluster.run("user-group unlink operators --provider corp --group licensing").succeeds().does_not_print("jane");
    as_jane("whoami").succeeds().prints("operators");
    cluster.run("user-group unlink operators --provider corp --group staff --dry-run").succeeds().prints("jane");
    cluster.run("user-group unlink operators --provider corp --group staff").succeeds();
    as_jane("whoami").fails();

    cluster.install(&cluster.signed(&json!({"label": "seats", "seats": [{"type": "cad", "count": 1}]})));
    cluster.run("seat rules cad --allow user:jane").succeeds();
    cluster.run("user delete jane --yes").succeeds().prints("empties the allow list of cad");
}

#[test]
fn people_keep_their_accounts_when_the_issuer_changes() {
    let mut office = Office::new(1);
    assert!(cookie(&office.sign_in(&json!({}), &json!({})), "__Host-qm").is_some());
    let old = std::mem::replace(&mut office.provider, Provider::start(Key::ec())).server.url.clone();
    let settings = fs::read_to_string(office.cluster.path("0.toml")).unwrap();
    configure(&mut office.cluster, 0, &settings.replace(&old, &office.provider.server.url));
    shows(&office.sign_in(&json!({}), &json!({})), 403, "belongs to another account");

    office.cluster.run(&format!("oidc move --from-issuer {old} --provider corp")).succeeds();
    assert_eq!(office.cluster.get(0, "/api/v1/journal?kind=move_people")["records"][0]["actor"], "admin");
    assert!(cookie(&office.sign_in(&json!({}), &json!({})), "__Host-qm").is_some());
}

#[test]
fn an_administrator_without_a_password_does_not_replace_the_last_one() {
    let cluster = Cluster::start(1);
    cluster.run("user create robot --role admin --no-password").succeeds();
    cluster.run("user delete admin --yes").fails().prints("last enabled user with all permissions");

    cluster.write("PUT", "/api/v1/users/robot/password", &json!({"password": "now it has one"}));
    cluster.run("user delete admin --yes").succeeds();
}
