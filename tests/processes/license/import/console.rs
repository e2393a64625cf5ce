//! The console's forms for the same inputs, and how they work together with the command.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::net::SocketAddr;
use std::sync::Barrier;
use std::{fs, thread};

use quartermaster_core::domain::license::Format;
use quartermaster_core::domain::license::issuer_key::Algorithm;
use quartermaster_core::domain::time::Moment;
use quartermaster_signing::claims::ClaimsFile;
use quartermaster_signing::keys::SigningKey;
use quartermaster_signing::sign;
use quartermaster_testkit::{Response, exchange};
use serde_json::{Value, json};

use super::samples::*;
use super::{actions, command, import, quota_gb, written};
use crate::harness::retries::json_headers;
use crate::harness::{ADMIN, Cluster, PASSWORD};

const INSTALL: &str = "install-license";
const ISSUE: &str = "issue-license";

struct Session {
    node: SocketAddr,
    cookie: String,
}

/// A response, and the fields that its form would send.
struct Screen {
    action: String,
    response: Response,
    fields: BTreeMap<String, String>,
}

impl Session {
    fn new(cluster: &Cluster, node: usize, user: &str) -> Session {
        let anonymous = Session { node: cluster.nodes[node].api, cookie: "none=1".to_owned() };
        let response = anonymous.post("sign-in", &[("_user", user), ("_password", PASSWORD)], &[]).response;
        let cookie = response.header("set-cookie").expect("a cookie").split(';').take(1).collect();
        Session { cookie, ..anonymous }
    }

    fn post(&self, action: &str, fields: &[(&str, &str)], files: &[&dyn Display]) -> Screen {
        let part = "--boundary\r\nContent-Disposition: form-data; name=";
        let mut body = String::new();
        for (name, value) in fields {
            body += &format!("{part}\"{name}\"\r\n\r\n{value}\r\n");
        }
        for (number, file) in files.iter().enumerate() {
            body += &format!("{part}\"_uploads\"; filename=\"input-{number}\"\r\n\r\n{file}\r\n");
        }
        body += "--boundary--\r\n";
        let headers = format!(
            "Sec-Fetch-Site: same-origin\r\nContent-Type: multipart/form-data; boundary=boundary\r\nCookie: {}\r\n",
            self.cookie
        );
        let response =
            exchange(self.node, "POST", &format!("/ui/do/{action}"), &headers, body.as_bytes()).expect("a response");
        assert!(!response.header("location").unwrap_or_default().contains(SECRET));

        let html = response.text();
        let mut fields = BTreeMap::new();
        for tag in inputs(&html).filter(|tag| !is_choice(tag) || tag.ends_with(" checked")) {
            fields.insert(between(tag, " name=\"", "\""), between(tag, " value=\"", "\""));
        }
        for area in html.split("<textarea").skip(1) {
            fields.insert(between(area, " name=\"", "\""), between(area, ">\n", "</textarea>"));
        }
        Screen { action: action.to_owned(), response, fields }
    }

    fn upload(&self, files: &[&dyn Display]) -> Screen {
        self.post(INSTALL, &[], files)
    }

    fn submit(&self, screen: &Screen) -> Screen {
        let fields = Vec::from_iter(screen.fields.iter().map(|(name, value)| (name.as_str(), value.as_str())));
        self.post(&screen.action, &fields, &[])
    }

    /// Answers the screen's question, for which nothing may be preselected.
    fn choose(&self, mut screen: Screen, answer: &str) -> Screen {
        let html = screen.response.text();
        let choice = inputs(&html).find(|tag| is_choice(tag) && between(tag, " value=\"", "\"") == answer);
        assert_eq!(screen.fields.insert(between(choice.expect(&html), " name=\"", "\""), answer.to_owned()), None);
        self.submit(&screen)
    }

    #[track_caller]
    fn confirm(&self, screen: &Screen) {
        self.submit(screen.shows(200, &[])).shows(303, &[]);
    }
}

impl Screen {
    #[track_caller]
    fn shows(&self, status: u16, texts: &[&str]) -> &Screen {
        let html = between(&self.response.text(), "<main", "<form");
        assert_eq!(self.response.status, status, "{html}");
        for text in texts {
            assert!(html.contains(text), "no {text} in {html}");
        }
        self
    }
}

fn inputs(html: &str) -> impl Iterator<Item = &str> {
    html.split("<input").skip(1).filter_map(|rest| rest.split('>').next())
}

fn is_choice(tag: &str) -> bool {
    tag.contains("\"radio\"") || tag.contains("\"checkbox\"")
}

/// Returns the unescaped text between two marks.
fn between(html: &str, begin: &str, end: &str) -> String {
    let text: String = html.split_once(begin).unwrap_or_default().1.split(end).take(1).collect();
    "<>\"'&".chars().fold(text, |text, letter| text.replace(&format!("&#{};", letter as u32), &letter.to_string()))
}

fn key_labels(cluster: &Cluster) -> Vec<String> {
    let keys = cluster.get(0, "/api/v1/keys");
    keys["items"]
        .as_array()
        .expect("a list")
        .iter()
        .map(|key| key["label"].as_str().expect("a label").to_owned())
        .collect()
}

fn volume(gb: u64) -> Value {
    splunk_list(&[with(splunk(), json!({"quota": gb << 30}))])
}

#[test]
fn the_console_and_the_nightly_command_leave_each_other_unchanged() {
    let search = elastic(json!({"signature": SECRET}));
    let files: [&dyn Display; 5] = [&splunk_file(), &search, &redis(), &immuta(), &nuix_with_token()];
    let active = elastic(json!({"status": "active"}));
    let list = splunk_list(&[splunk_as_in_file()]);
    let responses: [&dyn Display; 5] = [&list, &active, &redis(), &json!([immuta()]), &json!([nuix()])];

    let cluster = Cluster::start(1);
    let admin = Session::new(&cluster, 0, ADMIN);
    let empty = written(&cluster);
    let undecided = admin.submit(&admin.upload(&files));
    let preview = admin.choose(undecided, "accept");
    preview.shows(200, &["Will be added", "signature is not checked"]);
    assert_eq!(written(&cluster), empty);

    admin.confirm(&preview);
    let label = format!(
        "license issue by admin in the console, {}",
        cluster.get(0, "/api/v1/cluster")["day"].as_str().unwrap()
    );
    assert_eq!(key_labels(&cluster), [label.as_str(); 2]);
    let before = written(&cluster);
    assert_eq!(actions(&import(&cluster, &responses, "")), ["unchanged"; 5].join(" "));
    assert_eq!(written(&cluster), before);
    assert!(!cluster.get(0, "/api/v1/journal").to_string().contains(SECRET));
    assert!(!cluster.nodes[0].log_text().contains(SECRET));
    drop(cluster);

    let cluster = Cluster::start(1);
    let admin = Session::new(&cluster, 0, ADMIN);
    import(&cluster, &files, "--limit-accounts").succeeds();
    let before = written(&cluster);
    admin.submit(&admin.upload(&responses)).shows(200, &["Unchanged", "nothing to install"]);
    assert_eq!(written(&cluster), before);
}

#[test]
fn a_new_key_gets_the_warnings_of_a_trusted_one() {
    let mut cluster = Cluster::start(1);
    import(&cluster, &[&volume(500)], "").succeeds();
    cluster.run("license issue --seats sim=9").succeeds();
    cluster.report("web-1", 300 << 30);
    let before = written(&cluster);

    let admin = Session::new(&cluster, 0, ADMIN);
    admin.upload(&[&volume(100)]).shows(200, &["It replaces", "from 500 GB to 100 GB", "over its quota on 1 day"]);
    admin.post(ISSUE, &[("seats", "sim=4")], &[]).shows(200, &["from 9 to 4"]);
    let other = with(splunk(), json!({"license_hash": "B2".repeat(32)}));
    let list = splunk_list(&[other, with(splunk(), json!({"group_id": "Free"}))]);
    admin.upload(&[&list]).shows(200, &["Skipped", "is not among the server's current licenses"]);

    let laptop = cluster.path("laptop");
    let dry_run = |gb| command(&cluster, &[&volume(gb)], "--dry-run").env("HOME", &laptop).run();
    dry_run(600).succeeds().does_not_print("warning");
    dry_run(100).succeeds().prints("would trust").prints("from 500 GB to 100 GB");
    let seats = cluster.command("license issue --seats sim=4 --dry-run").env("HOME", &laptop).run();
    seats.succeeds().prints("would trust").prints("from 9 to 4");
    assert_eq!(written(&cluster), before);
}

#[test]
fn simultaneous_confirmations_on_different_nodes_install_once() {
    let cluster = Cluster::start(3);
    let sessions = [0, 1, 2].map(|node| Session::new(&cluster, node, ADMIN));
    let own = || sessions[0].post(ISSUE, &[("quota", "7GB"), ("seats", "sim=4")], &[]);
    let copies = || sessions[0].upload(&[&volume(100), &redis()]);

    // The first installation changes what the second does, so each is previewed in its turn.
    let cases: [(&dyn Fn() -> Screen, _); 2] = [(&own, (7, 1)), (&copies, (107, 2))];
    for (preview, expected) in cases {
        let preview = &preview();
        let barrier = &Barrier::new(sessions.len());
        thread::scope(|scope| {
            for session in &sessions {
                scope.spawn(move || {
                    barrier.wait();
                    session.confirm(preview);
                });
            }
        });
        sessions[1].confirm(preview);
        assert_eq!((quota_gb(&cluster), key_labels(&cluster).len()), expected);
    }
    assert_eq!(cluster.get(2, "/api/v1/seats/sim")["count"], 4);
}

#[test]
fn a_changed_plan_or_an_interrupted_confirmation_gets_a_new_preview() {
    let cluster = Cluster::start(1);
    let admin = Session::new(&cluster, 0, ADMIN);
    let first = admin.upload(&[&volume(100)]);
    import(&cluster, &[&volume(500)], "").succeeds();
    let second = admin.submit(&first);
    second.shows(200, &["new preview", "from 500 GB to 100 GB"]);
    assert_eq!((quota_gb(&cluster), key_labels(&cluster).len()), (500, 1));

    // A node that fails after its first write leaves only a trusted key behind.
    let key = json!({"public_key": SigningKey::generate(Algorithm::Ed25519).unwrap().public().unwrap().to_pem()});
    let headers = format!("{}Idempotency-Key: {}\r\n", json_headers(&cluster.token), second.fields["_key"]);
    assert_eq!(exchange(admin.node, "POST", "/api/v1/keys", &headers, key.to_string().as_bytes()).unwrap().status, 201);
    admin.confirm(admin.submit(&second).shows(200, &["new preview"]));
    assert_eq!(quota_gb(&cluster), 100);
}

#[test]
fn posting_a_confirmation_needs_both_permissions() {
    let cluster = Cluster::start(1);
    cluster.write("PUT", "/api/v1/roles/buyer", &json!({"rights": ["view", "install_licenses"]}));
    let [viewer, buyer] = ["viewer", "buyer"].map(|name| {
        cluster.write("POST", "/api/v1/users", &json!({"name": name, "password": PASSWORD, "roles": [name]}));
        Session::new(&cluster, 0, name)
    });
    let copy = import(&cluster, &[&volume(500)], "").json();
    let id = copy["items"][0]["license"]["id"].as_str().unwrap();
    let before = written(&cluster);

    let admin = Session::new(&cluster, 0, ADMIN);
    for action in [ISSUE, INSTALL, &format!("renew-license?name={id}"), &format!("replace-license?name={id}")] {
        let text = volume(100).to_string();
        let fields = [("quota", "1GB"), ("text", text.as_str())];
        let preview = admin.post(action, &fields, &[]);
        viewer.submit(&preview).shows(403, &["install_licenses"]);
        buyer.submit(&preview).shows(403, &["manage_trust"]);
        buyer.submit(&buyer.post(action, &fields, &[])).shows(200, &["manage_trust"]);
    }
    assert_eq!(written(&cluster), before);

    let signed = cluster.signed_as("splunk", &json!({"quota": "3GB"}));
    buyer.confirm(&buyer.upload(&[&signed]));
    assert_eq!(quota_gb(&cluster), 503);
}

#[test]
fn the_flags_of_the_command_are_choices() {
    let cluster = Cluster::start(1);
    let admin = Session::new(&cluster, 0, ADMIN);
    let own = cluster.run("license issue --quota 100GB --seats review=3 -o json").json();

    admin.confirm(&admin.choose(admin.upload(&[&splunk_file()]), "replace"));
    assert_eq!(quota_gb(&cluster), 100);
    admin.confirm(&admin.choose(admin.upload(&[&nuix()]), "add"));
    assert_eq!(cluster.get(0, "/api/v1/seats/review")["count"], 15);

    let replace = format!("replace-license?name={}", own["items"][1]["license"]["id"].as_str().unwrap());
    admin.post(&replace, &[], &[&redis()]).shows(400, &["can replace"]);
    let preview = admin.post(&replace, &[], &[&with(nuix(), json!({"configuredCount": 20}))]);
    admin.confirm(&preview);
    admin.confirm(&preview);
    assert_eq!(cluster.get(0, "/api/v1/seats/review")["count"], 20);

    admin.confirm(&admin.upload(&[&redis()]));
    admin.confirm(&admin.choose(admin.upload(&[&with(redis(), json!({"owner": "Other"}))]), "replace"));
    assert_eq!(cluster.get(0, "/v1/license")["owner"], "Other");
}

#[test]
fn keep_both_hides_no_other_question() {
    let cluster = Cluster::start(1);
    let admin = Session::new(&cluster, 0, ADMIN);
    cluster.run("license issue --seats review=3").succeeds();
    for label in ["first", "second"] {
        admin.confirm(&admin.upload(&[&cluster.signed_as("native", &json!({"label": label, "quota": "100GB"}))]));
    }

    let list = splunk_list(&[splunk(), with(splunk(), json!({"license_hash": "B2".repeat(32)}))]);
    let mut screen = admin.upload(&[&list, &nuix()]);
    for (number, answer) in [(0, "replace"), (1, "add"), (2, "replace")] {
        let html = screen.response.text();
        let mut questions = inputs(&html).filter(|tag| is_choice(tag) && between(tag, " value=\"", "\"") == answer);
        screen.fields.insert(between(questions.nth(number).expect(&html), " name=\"", "\""), answer.to_owned());
        if number > 0 {
            screen = admin.submit(&screen);
        }
    }
    admin.confirm(&screen);
    assert_eq!(quota_gb(&cluster), 200);
}

#[test]
fn renew_and_replace_do_not_ignore_their_license() {
    let cluster = Cluster::start(1);
    let admin = Session::new(&cluster, 0, ADMIN);
    let copy = import(&cluster, &[&volume(100)], "").json();
    let id = copy["items"][0]["license"]["id"].as_str().unwrap();
    let [renew, replace] = ["renew", "replace"].map(|form| format!("{form}-license?name={id}"));

    let renewal = with(splunk(), json!({"license_hash": "B2".repeat(32), "expiration_time": LATER_END}));
    let both = splunk_list(&[splunk(), renewal]);
    admin.post(&renew, &[], &[&redis()]).shows(400, &["can renew"]);
    admin.post(&replace, &[], &[&both]).shows(400, &["would stay"]);
    admin.post(&replace, &[], &[&volume(50)]).shows(200, &["It replaces"]);
    import(&cluster, &[&both], &format!("--dry-run --instead-of {id}")).succeeds().prints("was not replaced");

    let mut preview = admin.post(&renew, &[], &[&both, &redis()]);
    preview.shows(200, &["200 GB to 100 GB"]);
    preview.fields.insert("_accepts".to_owned(), "true".to_owned());
    admin.confirm(&preview);
    admin.confirm(&preview);
    assert_eq!(cluster.get(0, &format!("/api/v1/licenses/{id}"))["acceptance"]["user"], ADMIN);
}

#[test]
fn the_console_and_the_command_replace_each_others_quota() {
    let cluster = Cluster::start(1);
    let admin = Session::new(&cluster, 0, ADMIN);
    cluster.run("license issue --quota 10GB --expires 2089-12-31").succeeds();
    admin.confirm(&admin.post(ISSUE, &[("quota", "20GB")], &[]));
    assert_eq!(actions(&cluster.run("license issue --quota 20GB --expires 2089-12-31 -o json")), "unchanged");
    assert_eq!(actions(&cluster.run("license issue --quota 30GB -o json")), "replaced");
    assert_eq!(quota_gb(&cluster), 30);

    for (quota, seats, expires, cause) in [
        ("", "", "", "Enter a quota"),
        ("100", "", "", "unit is missing"),
        ("", "sim=0", "", "greater than 0"),
        ("", "sim=1\nsim=2", "", "more than once"),
        ("1GB", "", "soon", "expected a date"),
        ("1GB", "", "2020-01-01", "is in the past"),
    ] {
        admin.post(ISSUE, &[("quota", quota), ("seats", seats), ("expires", expires)], &[]).shows(400, &[cause]);
    }
}

#[test]
fn only_our_own_files_are_blamed_on_signing_or_on_trust() {
    let cluster = Cluster::start(1);
    let admin = Session::new(&cluster, 0, ADMIN);
    let add = |text: &str| {
        fs::write(cluster.path("input"), text).unwrap();
        cluster.run("license add input")
    };
    let in_mail = |license: &dyn Display| format!("Here is your license:\n\n{license}\n");

    let flexnet = "SERVER lic1 ANY 27000\nVENDOR acme\nINCREMENT sim acme 1.0 31-dec-2090 4 SIGN=0123456789AB\n";
    for (text, cause) in [
        (flexnet.to_owned(), "as a source"),
        (SECRET.repeat(20), "Immuta"),
        (in_mail(&splunk_file()), "other text"),
        (in_mail(&vendor_signed_elastic()), "other text"),
        (in_mail(&redis()), "other text"),
        (in_mail(&json!([immuta(), immuta()])), "other text"),
        (in_mail(&redis()["key"].as_str().unwrap()), "GET /v1/license"),
    ] {
        admin.upload(&[&text]).shows(400, &[cause, "input-0"]);
        import(&cluster, &[&text], "").exits(2).prints(cause);
        add(&text)
            .exits(6)
            .prints(cause)
            .does_not_print("license sign")
            .does_not_print("key trust")
            .does_not_print("--from FILE");
    }
    add(&nuix().to_string()).exits(6).prints("license issue --from");
    fs::write(cluster.path("input"), flexnet).unwrap();
    cluster.anonymous("license inspect input").run().exits(6).prints("as a source");

    let stranger = SigningKey::generate(Algorithm::Ed25519).unwrap();
    for format in [Format::Native, Format::Splunk] {
        let file = sign(format, &stranger, ClaimsFile::parse("quota = '1GB'").unwrap(), Moment(START * 1_000)).unwrap();
        admin.upload(&[&in_mail(&file)]).shows(400, &["untrusted key"]);
        add(&in_mail(&file)).exits(6).prints("key trust");
    }
    let own = cluster.signed_as("native", &json!({"quota": "1GB"}));
    import(&cluster, &[&in_mail(&own)], "").exits(2).prints("license add").does_not_print("Immuta");
    for claims in ["quota = '1GB'", r#"{"seats": [{"type": "sim", "count": 4}]}"#] {
        add(claims).exits(6).prints("license sign");
    }
}

#[test]
fn untrusted_bad_and_oversized_uploads_change_nothing() {
    let cluster = Cluster::start(1);
    let admin = Session::new(&cluster, 0, ADMIN);
    let before = written(&cluster);

    let stranger = SigningKey::generate(Algorithm::Ed25519).unwrap();
    for format in [Format::Native, Format::Splunk] {
        let file = sign(format, &stranger, ClaimsFile::parse("quota = '1GB'").unwrap(), Moment(START * 1_000)).unwrap();
        admin.upload(&[&file]).shows(400, &["untrusted key"]);
        admin.upload(&[&redis(), &file]).shows(400, &["on its own"]);
    }
    assert!(!admin.upload(&[&stranger.to_pem().unwrap()]).response.text().contains("PRIVATE KEY"));
    admin.upload(&[&redis(), &json!({"error": "unauthorized"})]).shows(400, &["error response"]);
    admin.upload(&[&redis()["key"].as_str().unwrap()]).shows(400, &["GET /v1/license"]);
    admin.upload(&[&"<a>".repeat(50_000)]).shows(400, &["nested too deeply"]);
    admin.upload(&[&redis(), &splunk_file().replace(">60<", ">0<")]).shows(409, &["input-1"]);
    for size in [1_000_000, 2_000_000] {
        admin.upload(&[&"x".repeat(size)]).shows(413, &["license issue --from"]);
    }
    let license = |number: u64| with(splunk(), json!({"license_hash": format!("{number:064}")}));
    let list = |count: u64| splunk_list(&Vec::from_iter((0..count).map(license)));
    admin.upload(&[&list(101)]).shows(400, &["license issue"]);
    assert_eq!(written(&cluster), before);

    admin.confirm(&admin.upload(&[&list(100)]));
    assert_eq!(quota_gb(&cluster), 10_000);
}
