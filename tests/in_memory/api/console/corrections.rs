//! Random remedies and undos give the ledger's bill, through the forms and through the printed commands.
//!
//! One slave moves from the pool `web` to `shop` within a day. The ledger has what each of the two parts of that day is billed,
//! and to which pool. The commands are run by the real program, over a socket.

use std::collections::BTreeMap;
use std::process::Command;

use quartermaster_core::domain::time::Moment;
use quartermaster_server::http::limits::Limits;
use quartermaster_server::http::listener::Listener;
use quartermaster_server::http::{ListenerKind, ServerState};
use serde_json::{Value, json};
use tokio::runtime::Handle;

use super::super::corrections::correct;
use super::super::fixture::stamp;
use super::{Answer, BEGIN, Desk, between, unescape};

const DAY_MS: u64 = 86_400_000;
const GB: u64 = 1 << 30;
const DAY: &str = "from=2026-11-22&to=2026-11-22";
const REASON: (&str, &str) = ("_reason", "ticket 7");
const POOLS: [&str; 2] = ["web", "shop"];
const REPORTED: [u64; 2] = [3 * GB, 2 * GB];

/// Returns a desk on which `web-1` has reported to both pools, and that day is final.
async fn desk() -> Desk {
    let mut desk = Desk::new().await;
    for pool in ["shop", "other"] {
        desk.api("POST", "pools", json!({"name": pool, "stack": "enterprise", "quota": "9GB"})).await;
    }
    desk.api("POST", "pools/shop/slaves", json!({"slaves": ["web-1"]})).await;
    desk.api("POST", "usage", json!({"slave": "web-1", "sequence": 2, "rows": [{"bytes": 2 * GB}]})).await;
    for day in 1..=5 {
        desk.cluster.in_memory.set_time(stamp(BEGIN + day * DAY_MS));
    }

    // The cluster can then no longer tell whether it has counted a late report of that day.
    desk.api("DELETE", "slaves/web-1", Value::Null).await;
    desk.api("POST", "usage", json!({"slave": "web-1", "epoch": "new", "sequence": 1, "rows": []})).await;
    desk.sign_in("admin").await;
    desk
}

impl Desk {
    /// Sends a report for the final day, which is refused.
    async fn refuse(&self, sequence: u64, bytes: u64) {
        // An acceptance covers the refusals up to its time.
        self.cluster.in_memory.set_time(stamp(self.cluster.in_memory.view().state.now.0 + 1_000));
        let report = json!({"slave": "web-1", "sequence": sequence, "time": Moment(BEGIN + sequence).to_string(), "rows": [{"bytes": bytes}]});
        let response = self.api("POST", "usage/late", json!({"reports": [{"report": report}]})).await;
        assert!(self.statement().await["entries"].to_string().contains("refused"), "{response}");
    }

    async fn statement(&self) -> Value {
        self.read(&format!("statement?{DAY}")).await
    }

    async fn bills(&self) -> BTreeMap<String, u64> {
        let statement = self.statement().await;
        let pools = statement["pools"].as_array().unwrap().iter().filter(|pool| pool["used_bytes"] != 0);
        pools.map(|pool| (pool["name"].as_str().unwrap().to_owned(), pool["used_bytes"].as_u64().unwrap())).collect()
    }

    /// Opens the form of a page's first link that has these words.
    async fn open(&self, page: &str, words: &[&str]) -> Answer {
        let page = self.get(page).await;
        let link = between(&page.text, " href=\"", "\"")
            .map(unescape)
            .find(|link| words.iter().all(|word| link.contains(word)));
        self.get(&link.unwrap_or_else(|| panic!("no link with {words:?} in {}", page.text))).await
    }

    async fn finish(&self, form: &Answer, typed: &[(&str, &str)]) -> Answer {
        let preview = self.send(form, &[typed, &[REASON]].concat()).await;
        preview.is(200, "What the pools are billed");
        for _click in 0..2 {
            self.send(&preview, &[]).await.is(303, "");
        }
        preview
    }

    /// Runs a command in a shell, as the administrator.
    async fn run(&self, line: &str) {
        let state = ServerState::new(self.cluster.context.clone(), None, Limits::default());
        let address = "127.0.0.1:0".parse().unwrap();
        let listener = Listener::start(state, ListenerKind::Api, address, None, &Handle::current()).await.unwrap();
        let home = tempfile::tempdir().unwrap();
        std::fs::write(home.path().join("password"), super::PASSWORD).unwrap();

        let mut command = Command::new("sh");
        command.args(["-c", &line.replacen("quartermaster", "\"$0\"", 1), env!("CARGO_BIN_EXE_quartermaster")]);
        command.env_clear().env("HOME", home.path()).env("QUARTERMASTER_ADDR", format!("http://{}", listener.address));
        command.env("QUARTERMASTER_USER", "admin").env("QUARTERMASTER_PASSWORD_FILE", home.path().join("password"));
        let output = tokio::task::spawn_blocking(move || command.output().unwrap()).await.unwrap();
        assert!(output.status.success(), "{line}: {}", String::from_utf8_lossy(&output.stderr));
        listener.stop().await;
    }

    /// Corrects the day with these options.
    async fn adjust(&self, options: &str) {
        self.run(&format!("quartermaster usage adjust --day 2026-11-22 {options} --reason TEXT")).await;
    }

    /// Runs the statement's commands that accept an entry, or else those that repair it.
    async fn run_printed(&self, accepts: bool) {
        let statement = self.statement().await;
        let steps = statement["tasks"].as_array().unwrap().iter().flat_map(|task| task["steps"].as_array().unwrap());
        let commands = steps.filter_map(|step| step["command"].as_str()).filter(|line| line.contains("usage adjust"));
        for line in commands.filter(|line| line.contains("--add 0B") == accepts) {
            self.run(line).await;
        }
        assert!(!self.statement().await["entries"].to_string().contains("refused"), "{statement}");
    }

    async fn correct(&self, mut request: Value) {
        for (name, value) in [("slaves", json!(["web-1"])), ("from", json!("2026-11-22")), ("to", json!("2026-11-22"))]
        {
            request.as_object_mut().unwrap().entry(name).or_insert(value);
        }
        let (status, response) = correct(&self.cluster, "admin", &request).await;
        assert_eq!(status, 200, "{request}: {response}");
    }
}

#[tokio::test]
async fn random_remedies_and_undos_give_the_bill_of_the_ledger() {
    let (statement, slave) = (format!("/ui/statement?{DAY}"), "/ui/slave?name=web-1");
    for seed in 0..4 {
        let (mut random, forms, commands) = (fastrand::Rng::with_seed(seed), desk().await, desk().await);
        let (mut billed, mut is_set, mut is_moved) = (REPORTED, [false; 2], [false; 2]);
        for step in 0..12 {
            let (part, bytes) = (random.usize(0..2), random.u64(1..9) * GB + step + 1);
            let pool = POOLS[part];
            match random.u8(0..5) {
                0 => {
                    let form = forms.open(slave, &["correct-day"]).await;
                    forms
                        .finish(&form, &[("day", "2026-11-22"), ("pool", pool), ("set_bytes", &format!("{bytes}B"))])
                        .await;
                    commands.adjust(&format!("--slave web-1 --pool {pool} --set {bytes}B")).await;
                    (billed[part], is_set[part]) = (bytes, true);
                }
                1 => {
                    let typed = [("from", "2026-11-22"), ("to", "2026-11-22"), ("pool", pool), ("move_to", "other")];
                    forms.finish(&forms.open(slave, &["move-usage"]).await, &typed).await;
                    commands.adjust(&format!("--slave web-1 --pool {pool} --move-to other")).await;
                    is_moved[part] = true;
                }
                2 if is_moved[part] => {
                    let row = ["undo-move", "pool=other", &format!("bytes={}", billed[part])];
                    forms.finish(&forms.open(&statement, &row).await, &[]).await;
                    commands.adjust(&format!("--slave web-1 --pool {pool} --move-to {pool}")).await;
                    is_moved[part] = false;
                }
                3 if is_set[part] => {
                    let form = forms.open(&statement, &["undo-correction", &format!("pool={pool}")]).await;
                    forms.finish(&form, &[]).await.is(200, "does not return");
                    commands.adjust(&format!("--slave web-1 --pool {pool} --undo")).await;
                    (billed[part], is_set[part], is_moved[part]) = (REPORTED[part], false, false);
                }
                _ => {
                    // The refused usage belongs to the pool in which the slave has ended the day.
                    for desk in [&forms, &commands] {
                        desk.refuse(10 + step, bytes).await;
                    }
                    forms.finish(&forms.open(&statement, &["add-refused-usage"]).await, &[]).await;
                    commands.run_printed(false).await;
                    (billed[1], is_set[1]) = (billed[1] + bytes, true);
                }
            }

            let mut ledger = BTreeMap::new();
            for part in 0..2 {
                *ledger.entry(if is_moved[part] { "other" } else { POOLS[part] }.to_owned()).or_default() +=
                    billed[part];
            }
            assert_eq!(
                [forms.bills().await, commands.bills().await],
                [ledger.clone(), ledger],
                "seed {seed}, step {step}"
            );
        }
    }
}

#[tokio::test]
async fn so_do_those_of_a_day_whose_slaves_are_no_longer_kept() {
    let statement = format!("/ui/statement?{DAY}");
    for seed in 0..2 {
        let (mut random, forms, commands) = (fastrand::Rng::with_seed(seed), desk().await, desk().await);
        for (day, desk) in (6..=42).flat_map(|day| [(day, &forms), (day, &commands)]) {
            desk.cluster.in_memory.set_time(stamp(BEGIN + day * DAY_MS));
            desk.api("POST", "usage", json!({"slave": "web-1", "epoch": "new", "sequence": day, "rows": []})).await;
        }
        let mut forms = forms;
        forms.sign_in("admin").await;

        let mut added = 0;
        for step in 0..10 {
            // An amount often repeats, because the second one must count too.
            let (choice, bytes) = (random.u8(0..4), random.u64(1..3) * GB);
            if choice == 0 && added > 0 {
                forms.finish(&forms.open(&statement, &["undo-adjustment"]).await, &[]).await;
                commands.adjust("--pool shop --undo").await;
                added = 0;
            } else {
                for desk in [&forms, &commands] {
                    desk.refuse(10 + step, bytes).await;
                }
                commands.run_printed(choice == 1).await;
                if choice == 1 {
                    let preview = forms.send(&forms.open(&statement, &["accept-loss"]).await, &[REASON]).await;
                    forms.send(&preview, &[]).await.is(303, "");
                } else {
                    forms.finish(&forms.open(&statement, &["adjust-pool"]).await, &[]).await;
                    added += bytes;
                }
            }

            let ledger = BTreeMap::from([("web".to_owned(), REPORTED[0]), ("shop".to_owned(), REPORTED[1] + added)]);
            assert_eq!(
                [forms.bills().await, commands.bills().await],
                [ledger.clone(), ledger],
                "seed {seed}, step {step}"
            );
        }
    }
}

#[tokio::test]
async fn a_correction_by_somebody_else_needs_a_new_preview_and_one_that_changes_nothing_can_be_undone() {
    let desk = desk().await;
    let form = desk.get(&format!("/ui/do/correct-day?name=web-1&{DAY}&pool=web")).await;
    let preview = desk.send(&form, &[("set_bytes", "3GB"), REASON]).await;
    desk.correct(json!({"pool": "web", "set_bytes": 9 * GB})).await;

    let again = desk.send(&preview, &[]).await;
    again.is(200, "This is a new preview.");
    again.is(200, "-6 GB");
    desk.send(&again, &[]).await.is(303, "");
    desk.open(&format!("/ui/statement?{DAY}"), &["undo-correction"]).await.is(200, "Undo correction");
}

#[tokio::test]
async fn a_second_refusal_of_the_same_amount_is_added_to_the_pool_too() {
    let desk = desk().await;
    let form = format!("/ui/do/adjust-pool?name=web-1&{DAY}&pool=shop");
    let repeat = async || {
        let body = json!({"day": "2026-11-22", "pool": "shop", "bytes": GB, "keep_earlier": true}).to_string();
        let mut headers = hyper::HeaderMap::new();
        headers.insert("authorization", super::super::fixture::basic("admin", super::PASSWORD).parse().unwrap());
        headers.insert("quartermaster-reason", "again".parse().unwrap());
        desk.cluster.ask("PUT", "/api/v1/usage/adjustments", headers, &body).await.0.status.as_u16()
    };

    desk.refuse(10, GB).await;
    desk.finish(&desk.get(&form).await, &[("bytes", "1GB")]).await;
    assert_eq!(repeat().await, 204);

    desk.refuse(11, GB).await;
    assert_eq!(repeat().await, 400);
    desk.finish(&desk.get(&form).await, &[("bytes", "1GB")]).await.is(200, "+1 GB");
    assert_eq!(desk.bills().await["shop"], 4 * GB);
}
