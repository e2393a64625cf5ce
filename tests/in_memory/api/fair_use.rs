//! One account's requests cannot affect the usage or views of others, and add a bounded amount to the journal.

use quartermaster_replica::Page;
use serde_json::{Value, json};

use super::estate::{DAY, Estate, lines};
use super::fixture::PASSWORD;

async fn reporter(estate: &Estate, name: &str) {
    let user = json!({"name": name, "password": PASSWORD, "roles": ["reporter"], "slave": name});
    estate.ask(201, "POST users", user).await;
}

async fn send(estate: &Estate, user: &str, request: &str, body: &Value) -> (u16, Value) {
    let (method, path) = request.split_once(' ').expect("a method and a path");
    let (status, text) = estate.cluster.ask_as(user, method, &format!("/api/v1/{path}"), &body.to_string()).await;
    (status, serde_json::from_str(&text).unwrap_or_default())
}

fn license(id: &str, label: &str, expires: &str) -> Value {
    let expires = format!("{expires}T00:00:00Z");
    json!({"id": id, "label": label, "kind": "gold", "expires": expires, "meter": "m", "amount": 5, "unit": "nodes"})
}

fn reading(licenses: &[Value]) -> Value {
    json!({"kind": "elastic", "licenses": licenses, "meters": [{"name": "m", "unit": "nodes", "daily": false}]})
}

/// A reading of about 450 KB, which differs for each `round`.
fn large_reading(round: u64) -> Value {
    let one = |number| license(&format!("{number:0200}"), &format!("{round:0200}"), "2099-01-01");
    reading(&(0..1_000).map(one).collect::<Vec<_>>())
}

fn audit_bytes(estate: &Estate) -> usize {
    let (records, _) = estate.cluster.in_memory.audit_records(Page { after: 0, limit: usize::MAX });
    records.iter().map(|stored| stored.bytes.len()).sum()
}

#[tokio::test]
async fn one_hostile_reporter_changes_no_honest_total_and_adds_a_bounded_number_of_audit_bytes() {
    let estate = Estate::new();
    for name in ["idx1", "idx2", "idx7"] {
        reporter(&estate, name).await;
    }
    estate.pool("idx7", 1, "idx7").await;
    let (before, mut halfway) = (audit_bytes(&estate), 0);
    for round in 1..=240_u64 {
        let rows = vec![json!({"bytes": 1_u64 << 53}); if round % 2 == 0 { 2_047 } else { 1 }];
        send(&estate, "idx7", "POST usage", &json!({"slave": "idx7", "sequence": round, "rows": rows})).await;
        send(&estate, "idx7", "POST usage", &json!({"slave": "idx1", "sequence": round, "rows": [{"bytes": 9}]})).await;
        assert_eq!(send(&estate, "idx7", &format!("DELETE sessions/{round}"), &json!({})).await.0, 403);
        if round % 20 == 0 {
            assert_eq!(send(&estate, "idx7", "POST sources/idx7/readings", &large_reading(round)).await.0, 204);
        }
        for (slave, bytes) in [("idx1", 1), ("idx2", 3)] {
            let report = json!({"slave": slave, "sequence": round, "rows": [{"bytes": bytes}]});
            assert_eq!(send(&estate, slave, "POST usage", &report).await.1["results"][0]["status"], "accepted");
        }
        if round == 120 {
            halfway = audit_bytes(&estate);
        }
    }
    let used = lines(&estate.get("slaves").await["items"], &["slave", "used_bytes"]);
    assert_eq!(used, ["idx1 240", "idx2 720", "idx7 9007199254740992"]);
    assert_eq!(audit_bytes(&estate), halfway, "the second half adds nothing");
    assert!(halfway - before < 2 << 20);

    let attention = lines(&estate.get("attention").await["items"], &["text"]);
    assert!(
        attention.contains(&"user idx7 has reached the daily limit for reported bytes".to_owned()),
        "{attention:?}"
    );
    for (query, records) in [("", 100), ("&audit=false", 240)] {
        let page = estate.get(&format!("journal?kind=return_seat&limit=1000{query}")).await;
        assert_eq!(page["records"].as_array().map(Vec::len), Some(records));
    }
    estate.at(DAY);
    let counted = &estate.get("journal?kind=count_refusals&object=idx7").await["records"][0]["events"];
    assert_eq!(lines(counted, &["user", "command", "code", "count"]), ["idx7 return_seat not_allowed 140"]);
}

#[tokio::test]
async fn a_page_of_the_journal_ends_at_8_mib_and_the_next_one_continues_it() {
    let estate = Estate::new();
    for round in 0..20 {
        estate.ask(204, "POST sources/s/readings", large_reading(round)).await;
    }
    let all: Vec<String> = (1..=estate.cluster.in_memory.view().state.heads.seq).map(|seq| seq.to_string()).collect();
    for (first, parameter, cursor) in [("after=0", "after", "next"), ("before=999", "before", "previous")] {
        let one = estate.get(&format!("journal?limit=1000&{first}")).await;
        assert!((8 << 20..9 << 20).contains(&one.to_string().len()));
        let two = estate.get(&format!("journal?limit=1000&{parameter}={}", one[cursor])).await;
        let pages = if parameter == "after" { [one, two] } else { [two, one] };
        assert_eq!(pages.map(|page| lines(&page["records"], &["seq"])).concat(), all);
    }
    assert!(estate.get("journal?brief=true").await.to_string().len() < 20_000);
}

#[tokio::test]
async fn a_differing_copy_of_a_license_hides_no_expiry() {
    let estate = Estate::new();
    let copies = [("a", "forged", "2099-01-01"), ("eu", "real", "2026-11-27"), ("us", "real", "2026-11-27")];
    for (source, label, expires) in copies {
        estate.ask(204, &format!("POST sources/{source}/readings"), reading(&[license("id", label, expires)])).await;
    }
    let first = estate.get("source-licenses?limit=1").await;
    let second = estate.get(&format!("source-licenses?after={}", first["next"].as_str().expect("a cursor"))).await;
    let listed = [first, second].map(|page| lines(&page["items"], &["label", "expires", "sources"])).concat();
    assert_eq!(listed, [r#"forged 2099-01-01T00:00:00.000Z ["a"]"#, r#"real 2026-11-27T00:00:00.000Z ["eu","us"]"#]);
}

#[tokio::test]
async fn a_label_stays_on_one_line_in_the_attention_list() {
    let estate = Estate::new();
    estate.ask(204, "POST sources/s/readings", reading(&[license("id", "a\nERROR\tb", "2026-11-27")])).await;
    let attention = lines(&estate.get("attention").await["items"], &["text"]);
    assert!(attention.iter().any(|text| text.starts_with("source s: license a ERROR b expires")), "{attention:?}");
}

#[tokio::test]
async fn slaves_and_sources_have_bindings_of_their_own() {
    let (estate, old) = (Estate::new(), Estate::of_first_release());
    let user = json!({"name": "w", "password": PASSWORD, "roles": ["reporter"], "source": "lm"});
    old.ask(409, "POST users", user.clone()).await;
    old.ask(200, "PATCH users/admin", json!({"source": null})).await;
    let mut before = estate.ask(201, "POST users", user).await;
    assert_eq!(before["source"], "lm");
    estate.ask(400, "PATCH users/w", json!({"source": "a/b"})).await;
    let mut sequence = 0;
    for (change, slaves, sources) in [
        (json!({}), "", "lm"),
        (json!({"slave": "idx"}), "idx", "lm"),
        (json!({"source": null}), "idx", "idx"),
        (json!({"slave": null}), "idx lm", "idx lm"),
    ] {
        let after = estate.ask(200, "PATCH users/w", change.clone()).await;
        assert_eq!(after["etag"] == before["etag"], change == json!({}));
        (before, sequence) = (after, sequence + 1);
        for name in ["idx", "lm"] {
            let (_, usage) =
                send(&estate, "w", "POST usage", &json!({"slave": name, "sequence": sequence, "rows": []})).await;
            assert_eq!(usage["results"][0]["reason"] == "not_your_slave", !slaves.contains(name), "{change} {usage}");
            let (status, _) = send(&estate, "w", &format!("POST sources/{name}/readings"), &reading(&[])).await;
            assert_eq!(status, if sources.contains(name) { 204 } else { 403 }, "{change} {name}");
        }
    }
    assert_eq!(estate.get("journal?outcome=refused&actor=w").await["records"], json!([]), "nothing was proposed");
}
