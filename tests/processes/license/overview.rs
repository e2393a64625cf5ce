//! `status --all` and `license list` show everything that is owned.

use serde_json::json;

use crate::harness::Cluster;

#[test]
fn status_shows_licenses_and_sources_apart_with_their_expiry() {
    let cluster = Cluster::start(1);
    for (format, claims) in [
        ("splunk", json!({"label": "Logs", "quota": 1024, "expiration_time": "2091-01-31"})),
        ("redis", json!({"shards_limit": 400, "expiration_date": "2092-01-31"})),
        ("immuta", json!({"seats": 20, "expires": "2093-01-31"})),
        ("nuix", json!({"shortname": "review", "count": 10, "expiry": "2094-01-31"})),
    ] {
        cluster.install(cluster.signed_as(format, &claims).as_bytes());
    }
    let license = json!({"id": "a", "label": "Cache", "kind": "paid", "meter": "shards", "amount": 400,
        "unit": "shards", "expires": "2095-01-31T12:00:00Z"});
    let meter = json!({"name": "shards", "unit": "shards", "daily": false, "limit": 400, "used": 250});
    cluster.write(
        "POST",
        "/api/v1/sources/cache/readings",
        &json!({"kind": "redis", "licenses": [license], "meters": [meter]}),
    );
    cluster.write("POST", "/api/v1/sources/down/readings", &json!({"kind": "splunk", "problem": "timeout"}));

    cluster
        .run("status --all")
        .prints_words("1 KB today (0 %), next expiry 2091-")
        .prints_words("Redis Enterprise: unknown use of 400 shards, next expiry 2092-")
        .prints_words("Immuta: 0 of 20 accounts of this cluster, next expiry 2093-")
        .prints_words("Nuix: 0 of 10 seats of review, next expiry 2094-")
        .prints_words("Source cache: 250 shards of 400 shards, next expiry 2095-")
        .prints_words("Source down: unknown use (failing)");
    cluster.run("status").does_not_print("250 shards").does_not_print("next expiry");

    cluster
        .run("license list -o csv")
        .prints("id,label,format,state,stack,quota_bytes,starts,expires,amount,unit,grants,accepted_by,")
        .prints(r#",1024,"bytes","#)
        .prints(r#",1000,"nodes","#)
        .prints(r#",400,"shards","#)
        .prints(r#",20,"accounts","20 accounts of this cluster""#)
        .prints(r#",10,"seats","10 seats of review"#);
}

#[test]
fn status_all_names_every_license_that_expires_soon() {
    let cluster = Cluster::start(1);
    let today: chrono::NaiveDate = cluster.view(0)["day"].as_str().unwrap().parse().unwrap();
    let expires = (today + chrono::Days::new(10)).to_string();
    for name in ["a", "b", "c", "d", "e"] {
        cluster.install(
            &cluster.signed(&json!({"label": name, "seats": [{"type": name, "count": 1}], "expires": expires})),
        );
    }

    assert_eq!(cluster.run("status").stdout().matches("expires in").count(), 3);
    assert_eq!(cluster.run("status --all").stdout().matches("expires in").count(), 5);
}

#[test]
fn only_a_copied_license_is_renewed_by_copying() {
    let cluster = Cluster::start(1);
    let today: chrono::NaiveDate = cluster.view(0)["day"].as_str().unwrap().parse().unwrap();
    let expires = (today + chrono::Days::new(10)).to_string();
    cluster.install(cluster.signed_as("redis", &json!({"shards_limit": 4, "expiration_date": expires})).as_bytes());
    cluster.run(&format!("license issue --seats sim=4 --expires {expires}")).succeeds();
    let own = "license issue --seats sim=4 --expires DATE --dry-run";
    cluster.run("status").prints("license add FILE --dry-run").prints(own).does_not_print("--from FILE");
    cluster.run(&own.replace("DATE", "2090-06-30")).succeeds().prints("replacing");

    let original = cluster.signed_as("splunk", &json!({"label": "Logs", "quota": 1024, "expiration_time": expires}));
    std::fs::write(cluster.path("splunk.lic"), original).unwrap();
    cluster.run("license issue --from splunk.lic").succeeds();
    cluster.run("status").prints("license issue --from FILE --dry-run");

    cluster.run(&format!("license issue --quota 1.5GB --expires {expires}")).succeeds();
    cluster.run("status --all").prints("license issue --quota 1.5GB --expires DATE --dry-run");
}
