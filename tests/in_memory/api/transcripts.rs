//! Golden transcripts: a request, then its reply, byte for byte. They are
//! [recordings](quartermaster_testkit::recording), so `UPDATE=1` rewrites them; the diff is the review.
//!
//! A file runs against one fresh cluster. Blocks end with `===`, and have their request above `---`. A line
//! `@ TIME` before a request sets the clock, `@ newest rules` upgrades the cluster, and `# ` begins a comment.
//! Requests come from the administrator unless they have their own `Authorization:` header.
//!
//! Placeholders stand for random values: `TOKEN` for a token, which in a request is the last one that the cluster
//! has returned, and `FUNCTION1` for the first function that was started. In a request, `LICENSE(STACK)`
//! stands for a document that the test's own issuer signed, `FORM_LICENSE(STACK)` for the same as a form's value, and
//! `SIGNED(FORMAT CLAIM; CLAIM)` for a document of another format.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::path::{Path, PathBuf};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use hyper::HeaderMap;
use hyper::header::HeaderName;
use quartermaster_api::DialectId;
use quartermaster_api::response::Response;
use quartermaster_api::router::Route;
use quartermaster_core::domain::engine::record::Record;
use quartermaster_core::domain::license::Format;
use quartermaster_core::domain::license::issuer_key::Algorithm;
use quartermaster_core::domain::name::Name;
use quartermaster_core::domain::rules::Rules;
use quartermaster_core::domain::state::NEWEST_RULES;
use quartermaster_core::domain::time::Moment;
use quartermaster_replica::{Page, View};
use quartermaster_signing::FORMATS;
use quartermaster_signing::claims::ClaimsFile;
use quartermaster_signing::keys::SigningKey;
use quartermaster_testkit::recording::{Exchange, OldRules, Playback, check_directory};
use quartermaster_testkit::world::system;
use serde_json::json;

use super::corrections::{correct, true_up};
use super::estate::{DAY, Estate};
use super::fixture::{BEGIN, Cluster, PASSWORD, basic, stamp};

const ISSUER: &str = include_str!("transcripts/issuer.pem");

fn entries(folder: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    std::fs::read_dir(folder).expect("is there").map(|entry| entry.expect("reads").path())
}

fn dialects() -> impl Iterator<Item = PathBuf> {
    entries(&Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/in_memory/api/transcripts")).filter(|path| path.is_dir())
}

pub(super) fn cluster_for(dialect: &Path, rules: Rules) -> Cluster {
    let cluster = Cluster::under(rules);
    if dialect.ends_with("elastic") {
        cluster.begin();
    }
    cluster
}

#[test]
fn every_transcript_still_reads_the_same() {
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build().expect("starts");

    let mut problems = Vec::new();
    for dialect in dialects() {
        problems.extend(check_directory(&dialect, OldRules::PREVIOUS, |rules, text| {
            runtime.block_on(play(cluster_for(&dialect, rules), text, false))
        }));
    }
    assert!(problems.is_empty(), "{}", problems.join("\n\n"));
}

/// Returns each transcript with its dialect's folder. Together, they have every route that writes: the last one has a
/// request for each route that the files lack, most of which are aliases.
pub(super) fn every_write() -> Vec<(PathBuf, String)> {
    let files =
        dialects().flat_map(|dialect| entries(&dialect)).filter(|file| file.extension().is_some_and(|it| it == "http"));
    let read =
        |file: PathBuf| (file.parent().expect("a folder").to_owned(), std::fs::read_to_string(&file).expect("reads"));
    let mut transcripts: Vec<(PathBuf, String)> = files.map(read).collect();

    let requests: Vec<&str> =
        transcripts.iter().flat_map(|(_, text)| text.lines()).filter(|line| line.contains(" /")).collect();
    let routes = DialectId::ALL.iter().flat_map(|dialect| dialect.router().routes()).filter(|route| !route.reads());
    let others = routes.filter(|route| !requests.iter().any(|request| is_for_route(request, route.method, route.path)));
    let block = |route: &Route| {
        let path = route.path.replace("{name}", "admin").replace("{id}", "1").replace("{key}", "1");
        format!("{} {path}\n---\n===\n", route.method)
    };
    let others = others.map(block).collect();
    transcripts.push((PathBuf::new(), others));
    transcripts
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lagging_follower_gives_the_leaders_result_for_every_kind_of_write() {
    for (dialect, text) in every_write() {
        let leader = play(cluster_for(&dialect, NEWEST_RULES), &text, false).await;
        let follower = play(cluster_for(&dialect, NEWEST_RULES), &text, true).await;
        for (expected, found) in leader.exchanges.iter().zip(&follower.exchanges) {
            assert_eq!(found.response, expected.response, "{}", expected.request);
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_anonymous_report_names_no_user_whatever_the_journal_contains() {
    for (dialect, text) in every_write() {
        let cluster = cluster_for(&dialect, NEWEST_RULES);
        let same = Cluster { in_memory: cluster.in_memory.clone(), context: cluster.context.clone() };
        play(same, &text, false).await;

        // A violation that is withdrawn adds the one note that a person's command causes.
        let estate = Estate::of(cluster);
        let today = estate.get("cluster").await["day"].as_str().expect("a day").to_owned();
        estate.report("loud", 1 << 45).await;
        let request = json!({"slaves": ["loud"], "from": today, "to": today, "set_bytes": 1});
        assert_eq!(correct(&estate.cluster, "admin", &request).await.0, 200);
        estate.at(estate.cluster.in_memory.view().state.now.0 - BEGIN + DAY);

        let journal = estate.cluster.in_memory.journal(Page { after: 0, limit: usize::MAX });
        let actors = journal.iter().map(|stored| Record::decode(&stored.bytes).expect("a record").actor.user);
        let mut users: BTreeSet<Name> =
            actors.chain(estate.cluster.in_memory.view().state.accounts.users.keys().cloned()).collect();
        users.remove(&system().user);

        for (name, text) in true_up(&estate.cluster, &format!("from=2026-11-22&to={today}&anonymous=true")).await {
            let records =
                text.lines().filter(|line| line.starts_with("record ")).filter_map(|line| line.rsplit(' ').next());
            let records = records.filter_map(|record| STANDARD.decode(record).ok()).collect::<Vec<_>>().concat();
            let text = if name == "journal.txt" { String::from_utf8_lossy_owned(records) } else { text };

            let mut words = text.split(|letter: char| !letter.is_alphanumeric() && !"-_@".contains(letter));
            assert_eq!(words.find(|word| users.contains(*word)), None, "{name} of {}", dialect.display());
        }
    }
}

/// Returns true if a request line has a route's method, and a path that fits its template.
pub(super) fn is_for_route(request: &str, method: &str, template: &str) -> bool {
    let words: Vec<&str> = request.split([' ', '?']).collect();
    let fits = |(found, expected): (&str, &str)| found == expected || expected.starts_with('{');
    let (path, template) = (words[1].split('/'), template.split('/'));
    words[0] == method && path.clone().count() == template.clone().count() && path.zip(template).all(fits)
}

/// If `lags` is true, each write goes to a node that has not yet applied the previous change.
async fn play(cluster: Cluster, transcript: &str, lags: bool) -> Playback {
    let mut player = Player::new(cluster, lags);
    let mut text = String::new();
    for block in transcript.split_inclusive("===\n") {
        text.push_str(&player.play(block.trim_suffix("===\n")).await);
    }
    Playback { text, exchanges: player.exchanges }
}

pub(super) struct Player {
    pub(super) cluster: Cluster,
    /// The view from before the latest change, if the node lags.
    previous: Option<View>,
    token: String,
    functions: Vec<String>,
    pub(super) exchanges: Vec<Exchange>,
}

impl Player {
    pub(super) fn new(cluster: Cluster, lags: bool) -> Player {
        let previous = lags.then(|| cluster.in_memory.view());
        Player { cluster, previous, token: String::new(), functions: Vec::new(), exchanges: Vec::new() }
    }

    /// Sends one block's request; returns the block with the actual reply.
    pub(super) async fn play(&mut self, block: &str) -> String {
        let request = block.split("---\n").next().unwrap_or("");
        if request.trim().is_empty() {
            return request.to_owned();
        }
        let mut lines = request.lines().peekable();
        while let Some(line) = lines.next_if(|line| line.starts_with('#') || line.starts_with('@') || line.is_empty()) {
            if line == "@ newest rules" {
                self.cluster.upgrade();
            } else if let Some(time) = line.strip_prefix("@ ") {
                let time = chrono::DateTime::parse_from_rfc3339(time).expect("is a time").timestamp_millis();
                self.cluster.in_memory.set_time(stamp(u64::try_from(time).expect("is after 1970")));
            }
        }
        let request_line = lines.next().unwrap_or_default();
        let (method, target) = request_line.split_once(' ').expect("begins with METHOD TARGET");
        let target = self.filled(target);
        let mut headers = HeaderMap::new();
        for line in lines.by_ref().take_while(|line| !line.is_empty()) {
            let (name, value) = line.split_once(": ").expect("is a header");
            let value = self.filled(value);
            headers.append(
                HeaderName::from_bytes(name.as_bytes()).expect("is a name"),
                value.parse().expect("is a value"),
            );
        }
        headers.entry("x-request-id").or_insert_with(|| "r1".parse().expect("is a value"));
        match headers.get("authorization").and_then(|value| value.to_str().ok()) {
            None => {
                headers.insert("authorization", basic("admin", PASSWORD).parse().expect("is a value"));
            }
            Some("none") => {
                headers.remove("authorization");
            }
            Some(_) => {}
        }
        let body = self.filled(&lines.collect::<Vec<_>>().join("\n"));
        let preview = self.preview(method, &target, &headers, &body).await;
        let (response, text) = self.ask(method, &target, headers, &body).await;
        // A dry run shows a license that is already installed, whereas the real request is refused.
        let shown = target == "/api/v1/licenses" && text.contains("license_exists");
        if let Some(preview) = preview.filter(|_| !shown) {
            let created = matches!(response.status.as_u16(), 201 | 202);
            assert_eq!(preview, if created { 200 } else { response.status.as_u16() }, "{method} {target}: {text}");
        }
        let mut head = format!("{}\n", response.status.as_u16());
        // The record's number is not part of any dialect, and upgrade.rs tests it.
        for (name, value) in response.headers.iter().filter(|(name, _)| *name != "quartermaster-record") {
            writeln!(head, "{name}: {}", value.to_str().expect("is text")).expect("a string takes it");
        }
        let head = self.without_random_parts(&head);
        let response = format!("{head}\n{}", with_line_end(self.without_random_parts(&text)));
        let block = format!("{request}---\n{response}===\n");
        self.exchanges.push(Exchange { request: request_line.to_owned(), response });
        block
    }

    async fn ask(&mut self, method: &str, target: &str, headers: HeaderMap, body: &str) -> (Response, String) {
        let in_memory = &self.cluster.in_memory;
        let before = in_memory.view();
        if let Some(previous) = self.previous.clone().filter(|_| !matches!(method, "GET" | "HEAD" | "OPTIONS")) {
            in_memory.lag(previous);
        }

        let response = self.cluster.ask(method, target, headers, body).await;
        let after = in_memory.view();
        if let Some(previous) = self.previous.as_mut().filter(|_| after.state.heads != before.state.heads) {
            *previous = before;
        }
        response
    }

    /// Sends a write of our own API as a dry run, in both ways, and checks that it changed nothing. Returns the status,
    /// which is that of the write itself. Only the write itself recognizes a repeated key, and a login with a wrong
    /// password always counts.
    async fn preview(&self, method: &str, target: &str, headers: &HeaderMap, body: &str) -> Option<u16> {
        let reads = matches!(method, "GET" | "HEAD" | "OPTIONS");
        if reads
            || !target.starts_with("/api/v1/")
            || target == "/api/v1/login"
            || headers.contains_key("idempotency-key")
        {
            return None;
        }
        let before = self.cluster.in_memory.view().state.heads;
        let by_query = format!("{target}{}dry_run=true", if target.contains('?') { '&' } else { '?' });
        let by_path = target.replacen("/api/v1/", "/api/v1/dry-run/", 1);
        let mut statuses = Vec::new();
        for target in [by_query, by_path] {
            let (response, text) = self.cluster.ask(method, &target, headers.clone(), body).await;
            assert_eq!(
                self.cluster.in_memory.view().state.heads,
                before,
                "{method} {target} changed something: {text}"
            );
            statuses.push(response.status.as_u16());
        }
        assert_eq!(statuses[0], statuses[1], "{method} {target}");
        Some(statuses[0])
    }

    /// A request with its placeholders filled in.
    fn filled(&mut self, text: &str) -> String {
        let mut text = super::signed::filled(&text.replace("TOKEN", &self.token));
        for (number, key) in (1..).zip(&self.functions) {
            text = text.replace(&format!("FUNCTION{number}"), key);
        }
        if text.contains("PUBLIC_KEY") {
            text = text.replace("PUBLIC_KEY", &public_key().replace('\n', "\\n"));
        }
        for (word, write) in [("FORM_LICENSE(", form_value as fn(&str) -> String), ("LICENSE(", str::to_owned)] {
            while let Some(begin) = text.find(word) {
                let end = begin + text[begin..].find(')').expect("is closed");
                let stack = text[begin + word.len()..end].to_owned();
                text.replace_range(begin..=end, &write(&license(&stack)));
            }
        }
        while let Some(begin) = text.find("SIGNED(") {
            let end = begin + text[begin..].find(')').expect("is closed");
            let signed = signed(&text[begin + 7..end]);
            text.replace_range(begin..=end, signed.trim_end());
        }
        text
    }

    /// A reply with placeholders instead of random values.
    fn without_random_parts(&mut self, text: &str) -> String {
        let known = "\"functionKey\":\"";
        for (at, _) in text.match_indices(known) {
            let key = text[at + known.len()..].split('"').next().expect("is closed").to_owned();
            if !self.functions.contains(&key) {
                self.functions.push(key);
            }
        }
        let numbered = (1..).zip(&self.functions);
        let text =
            numbered.fold(text.to_owned(), |text, (number, key)| text.replace(key, &format!("FUNCTION{number}")));
        let is_part = |letter: char| letter.is_ascii_alphanumeric() || "-_".contains(letter);
        let tokens = text.match_indices("qm_").map(|(begin, _)| &text[begin..]);
        let tokens = tokens.map(|rest| &rest[..rest.find(|letter| !is_part(letter)).unwrap_or(rest.len())]);
        let token = tokens.filter(|token| token.len() == "qm_".len() + 43).last().map(str::to_owned);
        let Some(token) = token else { return text };
        let text = text.replace(&token, "TOKEN");
        self.token = token;
        text
    }
}

/// Ends a body with a newline, which some APIs omit, so that the next block starts on its own line.
fn with_line_end(mut text: String) -> String {
    if !text.is_empty() && !text.ends_with('\n') {
        text.push('\n');
    }
    text
}

/// A text as the value of a form's field.
pub(super) fn form_value(text: &str) -> String {
    text.bytes().fold(String::new(), |mut out, byte| {
        if byte.is_ascii_alphanumeric() {
            out.push(char::from(byte));
        } else {
            write!(out, "%{byte:02X}").expect("a string takes it");
        }
        out
    })
}

/// The test issuer's public key.
pub(super) fn public_key() -> String {
    SigningKey::from_pem(ISSUER).and_then(|key| key.public()).expect("is a key").to_pem()
}

/// A license of 1 GB a day for a stack; `STACK SIZE` for another size, `xml TYPE` for one in Splunk's own format,
/// `seats TYPE COUNT WORKERS` for one of seats.
pub(super) fn license(words: &str) -> String {
    let key = SigningKey::from_pem(ISSUER).expect("is a key");
    if let Some(kind) = words.strip_prefix("xml ") {
        let guid = "7B1F0E1C-9E0A-4C39-8F11-1D2E3F405162";
        let claims = format!("type = \"{kind}\"\nquota = \"10GB\"\nguid = \"{guid}\"\nlabel = \"Example <Corp>\"\n");
        let claims = ClaimsFile::parse(&claims).expect("are claims");
        return quartermaster_signing::sign(Format::Splunk, &key, claims, Moment(BEGIN)).expect("can be signed");
    }
    if let ["seats", product, count, workers] = words.split(' ').collect::<Vec<_>>()[..] {
        let claims = format!(
            "id = \"5f0c2f3e-8d0e-4a55-9d70-0d8b3c1f6a02\"\nlabel = \"seats\"\n[[seats]]\ntype = \"{product}\"\n\
             description = \"Review\"\ncount = {count}\nworkers = {workers}\n"
        );
        let claims = ClaimsFile::parse(&claims).expect("are claims");
        return quartermaster_signing::sign(Format::Native, &key, claims, Moment(BEGIN)).expect("can be signed");
    }
    let (stack, quota) = words.split_once(' ').unwrap_or((words, "1GB"));
    let claims = format!(
        "id = \"5f0c2f3e-8d0e-4a55-9d70-0d8b3c1f6a01\"\ngroup = \"Enterprise\"\nstack = \"{stack}\"\nquota = \"{quota}\"\n\
         label = \"test\"\nowner = \"Example Corp\"\n"
    );
    let claims = ClaimsFile::parse(&claims).expect("are claims");
    quartermaster_signing::sign(Format::Native, &key, claims, Moment(BEGIN)).expect("can be signed")
}

/// A document of `FORMAT CLAIM; CLAIM`, the claims in TOML.
pub(super) fn signed(words: &str) -> String {
    let (format, claims) = words.split_once(' ').expect("a format and claims");
    let format = FORMATS.iter().find(|(name, _)| *name == format).expect("is a format").1;
    let claims = ClaimsFile::parse(&claims.replace("; ", "\n")).expect("are claims");
    let key = SigningKey::from_pem(ISSUER).expect("is a key");
    quartermaster_signing::sign(format, &key, claims, Moment(BEGIN)).expect("can be signed")
}

#[test]
fn the_transcripts_issuer_signs_with_ed25519() {
    let key = SigningKey::from_pem(ISSUER).expect("is a key");
    assert_eq!(key.public().expect("has a public half").algorithm, Algorithm::Ed25519);
}
