//! An as-of query returns the response that was given at that time, and every record can be explained.

use std::assert_matches;

use hyper::HeaderMap;
use proptest::collection::vec;
use proptest::prelude::*;
use quartermaster_api::native::routes::ROUTES;
use quartermaster_core::domain::account::user::{Actor, Credential, UserCommand};
use quartermaster_core::domain::cluster::restore::RestoreCluster;
use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::time::Moment;
use serde_json::{Value, json};

use super::fixture::{BEGIN, Cluster, HASH, PASSWORD, basic, stamp};
use super::transcripts::{license, public_key};

/// The reads that refuse `at`.
const TODAY_ONLY: [&str; 5] =
    ["sessions/{id}/proof", "backup", "journal/checkpoint", "journal/checksums", "reports/true-up"];
const MINUTE: u64 = 60_000;
const DAY: u64 = 24 * 60 * MINUTE;
const POOL: &str = "auto_generated_pool_enterprise";

/// A cluster with licenses for 1 GB and for two seats, and its clock.
struct World {
    cluster: Cluster,
    now: u64,
}

impl World {
    async fn new() -> World {
        let world = World { cluster: Cluster::new(), now: BEGIN };
        world.write("POST", "keys", json!({"public_key": public_key()})).await;
        for document in ["enterprise", "seats review 2 3"] {
            assert_eq!(world.write("POST", "licenses", license(document)).await, 201);
        }
        world
    }

    async fn write(&self, method: &str, path: &str, body: impl ToString) -> u16 {
        self.cluster.ask_as("admin", method, &format!("/api/v1/{path}"), &body.to_string()).await.0
    }

    /// Returns a response's status and body, and the number of the record whose state it shows.
    async fn get(&self, path: &str) -> (u16, Value, Option<u64>) {
        let mut headers = HeaderMap::new();
        headers.insert("authorization", basic("admin", PASSWORD).parse().expect("is a header"));
        let (response, text) = self.cluster.ask("GET", &format!("/api/v1/{path}"), headers, "").await;
        let record = response.headers.iter().find(|(name, _)| name == "quartermaster-at-record");
        let record = record.map(|(_, seq)| seq.to_str().expect("text").parse().expect("a number"));
        (response.status.as_u16(), serde_json::from_str(&text).unwrap_or(Value::String(text)), record)
    }

    async fn record_at(&self, at: impl std::fmt::Display) -> Option<u64> {
        self.get(&format!("pools?at={at}")).await.2
    }

    fn submit(&self, command: Command) -> u64 {
        let admin = Actor { user: "admin".into(), credential: Credential::Password { version: 1 } };
        self.cluster.in_memory.submit(admin, None, command).seq
    }

    fn create_user(&self, name: &str, role: &str) -> u64 {
        let (name, roles) = (name.into(), [role].into_iter().collect());
        self.submit(Command::User(UserCommand::CreateUser {
            name,
            password: HASH.into(),
            roles,
            slave: None,
            source: None,
        }))
    }

    /// Goes on to a later time, or sets cluster time back. Returns the last record.
    fn go_to(&mut self, time: u64) -> u64 {
        self.cluster.in_memory.set_time(stamp(time));
        let is_back = time < std::mem::replace(&mut self.now, time);
        self.submit(if is_back { Command::SetTime(self.cluster.in_memory.right_time()) } else { Command::Mark });
        self.last()
    }

    fn last(&self) -> u64 {
        self.cluster.in_memory.view().state.heads.seq
    }

    /// One step of a history. Many are refused, which makes records too.
    async fn step(&mut self, (kind, one, number): (u8, u64, u64)) {
        let report = |time: u64| {
            let rows = [json!({"bytes": number << 25, "host": format!("h{}", number % 3)})];
            json!({"slave": format!("s{one}"), "epoch": format!("e{}", number % 6), "sequence": number,
                "time": Moment(time).to_string(), "rows": rows})
        };
        let quota = format!("{}MB", number * 30);
        let (method, path, body) = match kind {
            0..=3 => ("POST", "usage".to_owned(), report(self.now)),
            4 => ("POST", "usage".to_owned(), json!({"reports": [report(self.now - one * DAY), report(self.now)]})),
            5..=7 => ("POST", "sessions".to_owned(), json!({"type": "review", "queue": one == 1, "token": one == 2})),
            8 => ("POST", format!("sessions/{one}/beat"), json!({})),
            9 => ("DELETE", format!("sessions/{one}"), json!({})),
            10 => {
                let slaves = [format!("s{one}")];
                (
                    "POST",
                    "pools".to_owned(),
                    json!({"name": format!("p{one}"), "stack": "enterprise", "quota": quota, "slaves": slaves}),
                )
            }
            11 => ("PATCH", format!("pools/{POOL}"), json!({"quota": quota})),
            12 => ("DELETE", format!("pools/p{one}"), json!({})),
            13 => ("PATCH", format!("slaves/s{one}"), json!({"label": quota})),
            14 => ("DELETE", format!("slaves/s{one}"), json!({})),
            15 => ("DELETE", format!("users/u{one}"), json!({})),
            16 => ("POST", "tokens".to_owned(), json!({"label": "t", "ttl_ms": number * MINUTE})),
            17 => ("PUT", "user-groups/team".to_owned(), json!({"roles": ["viewer"], "members": [format!("u{one}")]})),
            18 => ("DELETE", format!("licenses/{}", self.license(number)), json!({})),
            19 => ("POST", "licenses".to_owned(), license(&format!("enterprise {number}GB")).into()),
            _ => {
                match kind {
                    20 => self.create_user(&format!("u{one}"), "seat_holder"),
                    21 | 22 => self.go_to(self.now + number * MINUTE),
                    23 | 24 => self.go_to(self.now + number * DAY / 20),
                    _ => self.go_to(BEGIN.max(self.now - number * DAY / 20)),
                };
                return;
            }
        };
        let status = self.write(method, &path, body.as_str().map_or_else(|| body.to_string(), str::to_owned)).await;
        assert_matches!(status, 200..300 | 404 | 409 | 422, "{method} {path}: {status}");
    }

    fn license(&self, number: u64) -> String {
        let state = self.cluster.in_memory.view().state;
        let licenses = &state.licensing.licenses;
        hex::encode(licenses.keys().nth(number as usize % licenses.len()).expect("a license"))
    }

    /// A request for every route that reads the state, ready for one more parameter.
    fn questions(&self) -> Vec<String> {
        let key = self.cluster.in_memory.view().state.licensing.keys.keys().next().expect("a key").to_string();
        let license = self.license(0);
        let paths = ROUTES.iter().filter(|route| route.method == "GET").map(|route| &route.path["/api/v1/".len()..]);
        let paths = paths.filter(|path| *path != "openapi.json" && !TODAY_ONLY.contains(path)).map(|path| {
            let name = match path.split('/').next().expect("a segment") {
                "users" => "u1",
                "user-groups" => "team",
                "roles" => "viewer",
                "keys" => &key,
                "licenses" => &license,
                "groups" => "Enterprise",
                "stacks" => "enterprise",
                "pools" => POOL,
                "slaves" => "s1",
                "seats" => "review",
                "journal" => "12",
                _ => "1",
            };
            path.split('/').map(|part| if part.starts_with('{') { name } else { part }).collect::<Vec<_>>().join("/")
                + "?"
        });
        let more = [
            "usage/days?by=slave&",
            "usage/days?by=host&",
            "usage/top?by=slave&",
            "slaves?all=true&",
            "journal?before=999&limit=3&",
            "journal/digest?seq=12&",
            "journal/9?explain=true&",
        ];
        paths.chain(more.map(str::to_owned)).collect()
    }
}

/// Removes the fields that only a running node knows from a response.
fn of_journal(question: &str, mut answer: Value) -> Value {
    if question == "cluster?" {
        ["leader", "term", "members", "clocks_ahead_ms"].iter().for_each(|live| answer[live] = Value::Null);
    }
    if question == "attention?" {
        answer["items"].as_array_mut().expect("a list").retain(|item| item["topic"] != "cluster");
    }
    answer
}

/// A step, whether a checkpoint follows it, and when its requests are repeated.
type Step = ((u8, u64, u64), bool, u8);

async fn check_history(steps: &[Step]) {
    let mut world = World::new().await;
    let (questions, mut given) = (world.questions(), Vec::new());
    for (step, has_checkpoint, order) in steps {
        world.step(*step).await;
        if *has_checkpoint {
            world.cluster.in_memory.checkpoint();
        }
        for (number, question) in questions.iter().enumerate() {
            let (status, answer, _) = world.get(question).await;
            // Each question is sometimes the first about its record.
            let order = (*order, (number + usize::from(*order)) % questions.len());
            given.push((order, world.last(), question, status, of_journal(question, answer)));
        }
    }
    given.sort_by_key(|(order, ..)| *order);
    for (_, seq, question, status, answer) in given {
        let (again, body, named) = world.get(&format!("{question}at={seq}")).await;
        assert_eq!((again, of_journal(question, body), named), (status, answer, Some(seq)), "{question}at={seq}");
    }
    for seq in 1..=world.last() {
        let (status, record, _) = world.get(&format!("journal/{seq}?explain=true")).await;
        let explanation = &record["explanation"];
        assert!(status == 200 && explanation["rule"].as_str().is_some_and(|rule| rule.ends_with('.')), "{record}");
        assert!(record["outcome"] != "refused" || explanation["would_pass_if"][0].is_string(), "{record}");
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 12, max_shrink_iters: 50, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn property_an_as_of_query_returns_the_response_of_that_time(
        steps in vec(((0..26_u8, 1..4_u64, 1..40_u64), prop::bool::weighted(0.2), any::<u8>()), 1..50),
    ) {
        tokio::runtime::Builder::new_current_thread().enable_all().build().expect("starts").block_on(check_history(&steps));
    }
}

#[tokio::test]
async fn a_time_is_in_the_clusters_zone_unless_it_has_an_offset() {
    let mut world = World::new().await;
    assert_eq!(world.write("PATCH", "settings", json!({"zone": "Europe/Berlin"})).await, 200);
    let [ten, eleven, next_day] = [0, 60, 13 * 60].map(|minutes| world.go_to(BEGIN + minutes * MINUTE));
    for (at, seq) in [
        ("2026-11-22T11:59:59.999", ten),
        ("2026-11-22T12:00", eleven),
        ("2026-11-22%2012:00:00", eleven),
        ("2026-11-22T11:00Z", eleven),
        ("2026-11-22T12:30+02:00", ten),
        ("2026-11-22T12:30%2B02:00", ten),
        ("2026-11-22T06:00:00-05:00", eleven),
        ("2026-11-22", eleven),
        ("2026-11-23", next_day),
    ] {
        assert_eq!(world.record_at(at).await, Some(seq), "{at}");
    }
    let huge = "9".repeat(30);
    for bad in ["", "0", "-1", "999", &huge, "now", "2026-02-30", "2026-11-24", "9999-12-31", "2026-11-2%C3%A4"] {
        assert_eq!(world.get(&format!("pools?at={bad}")).await.0, 400, "{bad}");
    }
    assert_eq!(world.get("pools?at=1900-01-01").await.0, 410);
}

#[tokio::test]
async fn a_time_that_occurred_twice_means_the_corrected_one() {
    let mut world = World::new().await;
    let minutes = [10, 500, 20, 30, 9_000, 40, 600];
    let [early, wrong, set, later, _, set_again, last] = minutes.map(|minute| world.go_to(BEGIN + minute * MINUTE));
    for (minute, seq) in [(19, early), (20, set), (39, later), (500, set_again), (600, last)] {
        assert_eq!(world.record_at(Moment(BEGIN + minute * MINUTE)).await, Some(seq), "minute {minute}");
    }
    assert_eq!(world.get(&format!("cluster?at={wrong}")).await.1["time"], Moment(BEGIN + 500 * MINUTE).to_string());
}

#[tokio::test]
async fn dropped_history_is_gone_but_its_refusals_are_still_explained() {
    let mut world = World::new().await;
    for status in [201, 201, 409] {
        assert_eq!(world.write("POST", "sessions", json!({"type": "review"})).await, status);
    }
    let (refused, dropped, kept) = (world.last(), world.go_to(BEGIN + DAY), world.go_to(BEGIN + DAY + MINUTE));
    world.cluster.in_memory.checkpoint();
    assert_eq!(world.record_at(dropped).await, Some(dropped));
    world.cluster.in_memory.drop_bulk(dropped);
    for at in [dropped.to_string(), Moment(BEGIN + DAY).to_string()] {
        let (status, answer, _) = world.get(&format!("pools?at={at}")).await;
        let numbers = json!({"kept_from": kept, "kept_from_time": Moment(world.now).to_string()});
        assert_eq!((status, &answer["error"]["numbers"]), (410, &numbers));
    }
    assert_eq!(world.record_at(kept).await, Some(kept));
    let explanation = &world.get(&format!("journal/{refused}?explain=true")).await.1["explanation"];
    assert_eq!((&explanation["numbers"]["held"], &explanation["then"]), (&json!(2), &json!({})));
    assert!(explanation["note"].is_string(), "{explanation}");
}

#[tokio::test]
async fn the_time_between_a_backup_and_its_restore_is_not_known() {
    let mut world = World::new().await;
    let (before, saved) = (world.last(), world.go_to(BEGIN + MINUTE));
    let (from, now) = (world.cluster.in_memory.view().state.cluster_id.clone(), Moment(BEGIN + 60 * MINUTE));
    let restore = RestoreCluster { from, seq: saved, now, ..quartermaster_testkit::world::restore() };
    let system = Actor { user: "system".into(), credential: Credential::System };
    let restored = world.cluster.in_memory.submit(system, None, Command::RestoreCluster(Box::new(restore))).seq;
    world.go_to(BEGIN + 90 * MINUTE);
    let (status, answer, _) = world.get("pools?at=2026-11-22T10:30").await;
    assert_eq!((status, &answer["error"]["code"]), (410, &json!("lost_by_restore")));
    assert_eq!((world.record_at(Moment(BEGIN)).await, world.record_at(now).await), (Some(before), Some(restored)));
}

#[tokio::test]
async fn as_of_queries_use_current_rights_and_reject_writes() {
    let world = World::new().await;
    let then = world.create_user("ann", "admin");
    let ask = async |at: u64| world.cluster.ask_as("ann", "GET", &format!("/api/v1/users/admin?at={at}"), "").await.0;
    assert_eq!(ask(1).await, 200, "from before the account");
    world.write("PATCH", "users/ann", json!({"roles": ["viewer"]})).await;
    assert_eq!(ask(then).await, 403);
    world.write("DELETE", "users/ann", "").await;
    assert_eq!(ask(then).await, 401);
    let last = world.last();
    for route in
        ROUTES.iter().filter(|route| route.method != "GET" || TODAY_ONLY.iter().any(|path| route.path.ends_with(path)))
    {
        let (status, text) = world.cluster.ask_as("admin", route.method, &format!("{}?at=1", route.path), "{}").await;
        assert!(status == 400 && text.contains("parameter at"), "{} {}: {text}", route.method, route.path);
    }
    assert_eq!(world.last(), last);
}

#[tokio::test]
async fn concurrent_as_of_queries_are_queued() {
    let world = World::new().await;
    let answers = futures_util::future::join_all((1..=5).rev().map(|seq| world.record_at(seq))).await;
    assert_eq!(answers, [5, 4, 3, 2, 1].map(Some));
}

#[tokio::test]
async fn a_table_counts_the_rows_that_it_leaves_out() {
    let world = World::new().await;
    world.write("POST", "licenses", license("seats many 53 0")).await;
    while world.write("POST", "sessions", json!({"type": "many"})).await == 201 {}
    let explanation = &world.get(&format!("journal/{}?explain=true", world.last())).await.1["explanation"];
    assert_eq!(explanation["then"]["holders"].as_array().map(Vec::len), Some(50));
    assert_eq!(explanation["numbers"]["holders_not_shown"], 3);
}
