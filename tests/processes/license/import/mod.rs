//! `license issue --from`.

mod console;
mod leftovers;
mod mirror;
mod pools;
mod round_trip;
mod samples;

use std::fmt::Display;
use std::fs::{self, File};

use quartermaster_testkit::{Command, Output};
use samples::*;
use serde_json::{Value, json};

use crate::harness::Cluster;

const SPLUNK: &str = "/services/licenser/licenses?output_mode=json&count=0";

/// Saves the inputs as files, and returns the command that imports them.
fn command(cluster: &Cluster, inputs: &[&dyn Display], flags: &str) -> Command {
    let mut command = cluster.command(&format!("license issue -o json {flags} --from"));
    for (number, input) in inputs.iter().enumerate() {
        let path = cluster.path(&format!("input-{number}"));
        fs::write(&path, input.to_string()).expect("cannot write the file");
        command = command.arg(path);
    }
    command.env("HOME", cluster.path("home"))
}

fn import(cluster: &Cluster, inputs: &[&dyn Display], flags: &str) -> Output {
    let output = command(cluster, inputs, flags).run();
    output.does_not_print(SECRET);
    output
}

#[track_caller]
fn actions(output: &Output) -> String {
    let result = output.succeeds().json();
    Vec::from_iter(
        result["items"].as_array().expect("a list").iter().map(|item| item["action"].as_str().expect("a string")),
    )
    .join(" ")
}

/// Returns everything that the command can write. A license that is installed again has a later time of installation.
fn written(cluster: &Cluster) -> [Value; 2] {
    ["/api/v1/licenses", "/api/v1/keys"].map(|path| cluster.get(0, path))
}

fn quota_gb(cluster: &Cluster) -> u64 {
    cluster.get(0, "/api/v1/stacks/enterprise")["quota_bytes"].as_u64().expect("a number") >> 30
}

#[track_caller]
fn assert_same_except(served: &Value, given: &Value, except: &str) {
    for (field, value) in given.as_object().expect("an object") {
        assert!(served[field] == *value || except.split(' ').any(|name| name == field), "{field} of {served}");
    }
}

#[test]
fn one_command_serves_all_five_licenses_on_another_node() {
    let cluster = Cluster::start(3);
    let search = elastic(json!({"status": "active"}));
    let all: [&dyn Display; 5] =
        [&splunk_list(&[splunk()]), &search, &redis(), &json!([immuta()]), &json!([nuix_with_token()])];
    let empty = written(&cluster);

    import(&cluster, &all, "").exits(6).prints("accounts of this cluster").prints("--limit-accounts");
    assert_eq!(actions(&import(&cluster, &all, "--limit-accounts --dry-run")), ["created"; 5].join(" "));
    assert_eq!(written(&cluster), empty);
    assert!(!cluster.path("home/.config/quartermaster/issuer.pem").exists());

    import(&cluster, &all, "--limit-accounts").succeeds().prints("signatures are not checked");
    assert_same_except(&cluster.get(2, SPLUNK)["entry"][0]["content"], &splunk(), "license_hash");
    assert_same_except(&cluster.get(2, "/_license")["license"], &search["license"], "issuer");
    let not_copied = "license key cluster_name ram_shards_in_use flash_shards_in_use";
    assert_same_except(&cluster.get(2, "/v1/license"), &redis(), not_copied);
    assert_eq!(cluster.get(2, "/admin/license"), json!([immuta()]));
    assert_same_except(&cluster.get(2, "/svc/licenses")[0], &nuix_with_token(), "count workers source location");

    let before = written(&cluster);
    let elsewhere = command(&cluster, &all, "").env("HOME", cluster.path("laptop")).run();
    assert_eq!(actions(&elsewhere), ["unchanged"; 5].join(" "));
    assert_eq!(written(&cluster), before);
}

#[test]
fn a_file_and_a_response_are_the_same_license() {
    let file = splunk_file();
    let old_response = splunk_list(&[splunk()]);
    let response = splunk_list(&[with(splunk(), json!({"guid": GUID}))]);
    let forms: [&dyn Display; 3] = [&file, &old_response, &response];
    for first in forms {
        let cluster = Cluster::start(1);
        assert_eq!(actions(&import(&cluster, &[first, &file, &old_response, &response], "")), "created");
        for form in forms {
            assert_eq!(actions(&import(&cluster, &[form], "")), "unchanged");
        }

        // A second purchase with equal terms is another license.
        let two = splunk_list(&[splunk(), with(splunk(), json!({"license_hash": "B2".repeat(32)}))]);
        assert_eq!(actions(&import(&cluster, &[&two], "")), "unchanged created");
        assert_eq!(actions(&import(&cluster, &[&two], "")), "unchanged unchanged");
        assert_eq!(quota_gb(&cluster), 200);
    }
}

#[test]
fn a_response_adds_its_features_to_the_copy_of_a_file_once() {
    let file = splunk_file();
    for response in [splunk_list(&[splunk()]), splunk_list(&[with(splunk(), json!({"guid": GUID}))])] {
        let cluster = Cluster::start(1);
        import(&cluster, &[&file], "").succeeds();
        cluster.run("license accept-expiry").exits(2);
        cluster.command("license accept-expiry").arg("Web logs").run().succeeds().prints("100 GB to 0 B");

        let inputs: [&dyn Display; 3] = [&response, &file, &response];
        assert_eq!(
            inputs.map(|input| actions(&import(&cluster, &[input], ""))),
            ["replaced", "unchanged", "unchanged"]
        );
        assert_eq!(cluster.get(0, SPLUNK)["entry"][0]["content"]["features"], splunk()["features"]);
        assert_eq!(quota_gb(&cluster), 100);

        let show = || cluster.command("license show").arg("Web logs").run();
        show().succeeds().prints("Expiry accepted by");
        cluster.run("license list").prints_words("EXPIRES GRANTS EXPIRY ACCEPTED BY").prints_words("enterprise admin");
        cluster.run("license list -o csv").prints(",\"admin\",");
        let undo = |name: &str| cluster.command("license accept-expiry --undo").arg(name).run();
        undo("").exits(2).prints("is empty");
        undo("Web logs").succeeds().prints("withdrew");
        undo("Web logs").succeeds().prints("is not accepted");
        show().succeeds().does_not_print("Expiry accepted by");
        cluster.run("license list").does_not_print("ACCEPTED");

        let list = cluster.command("license accept-expiry -o csv").arg("Web logs,Web logs").run();
        list.succeeds().prints(r#""Web logs","2090-01-01T"#);
    }
}

#[test]
fn hidden_terms_keep_their_installed_values() {
    let cluster = Cluster::start(1);
    import(&cluster, &[&nuix()], "").succeeds().prints("the expiry of Nuix review is unknown");
    let detailed = with(immuta(), json!({"softSeats": 3, "hardExpiration": true, "licenseKey": SECRET}));
    let limited = splunk_file()
        .replace(">enterprise<", ">fixed-sourcetype<")
        .replace("<sourcetypes/>", "<sourcetypes><sourcetype>itsi_*</sourcetype></sourcetypes>");
    let full: [&dyn Display; 4] = [&nuix_with_token(), &detailed, &elastic(json!({"signature": SECRET})), &limited];
    import(&cluster, &full, "--limit-accounts").succeeds().does_not_print("is unknown");

    let mut version_7 = elastic(json!({"status": "active", "type": "platinum", "max_nodes": 16}));
    version_7["license"].as_object_mut().expect("an object").remove("max_resource_units");
    let stack = json!({"type": "fixed-sourcetype", "sourcetypes": ["itsi_*"], "stack_id": "fixed-sourcetype_0A1B"});
    let partial: [&dyn Display; 4] =
        [&nuix(), &immuta(), &version_7, &splunk_list(&[with(splunk_as_in_file(), stack)])];
    assert_eq!(actions(&import(&cluster, &partial, "")), ["unchanged"; 4].join(" "));

    let more: [&dyn Display; 2] =
        [&with(nuix(), json!({"configuredCount": 20})), &with(immuta(), json!({"seats": 30}))];
    assert_eq!(actions(&import(&cluster, &more, "--limit-accounts")), "replaced replaced");
    let seats =
        json!({"configuredCount": 20, "expiry": END * 1_000, "concurrentUserLimit": 9, "canChooseWorkers": false});
    assert_same_except(&cluster.get(0, "/svc/licenses")[0], &seats, "");
    let accounts = json!({"seats": 30, "softSeats": 3, "hardExpiration": true});
    assert_same_except(&cluster.get(0, "/admin/license/2"), &accounts, "");
}

#[test]
fn licenses_that_are_not_owned_or_not_current_are_skipped() {
    let cluster = Cluster::start(1);
    let changes = [
        json!({"group_id": "Free"}),
        json!({"group_id": "Forwarder"}),
        json!({"group_id": "Trial"}),
        json!({"features": ["ResetWarnings"]}),
        json!({"expiration_time": START + 1, "label": "Last year"}),
    ];
    let inputs: [&dyn Display; 5] = [
        &splunk_list(&changes.map(|change| with(splunk(), change))),
        &elastic(json!({"type": "basic"})),
        &elastic(json!({"type": "trial"})),
        &with(immuta(), json!({"deleted": true})),
        &with(nuix_with_token(), json!({"expiry": START * 1_000})),
    ];
    let before = written(&cluster);

    let output = import(&cluster, &inputs, "");
    assert_eq!(actions(output.prints("skipped Splunk Last year").does_not_print("warning:")), ["skipped"; 9].join(" "));
    assert_eq!(written(&cluster), before);
}

#[test]
fn a_renewal_waits_beside_the_nightly_import_of_its_predecessor() {
    let search =
        json!({"uid": "search-2", "start_date_in_millis": END * 1_000, "expiry_date_in_millis": LATER_END * 1_000});
    let cache = json!({"activation_date": "2090-01-01T00:00:00Z", "expiration_date": "2091-01-01T00:00:00Z"});
    let larger = [elastic(json!({"max_resource_units": 17})), with(redis(), json!({"shards_limit": 41}))];
    let pairs = [[elastic(json!({})), elastic(search)], [redis(), with(redis(), cache)]];

    let cluster = Cluster::start(1);
    for ([current, renewal], larger) in pairs.iter().zip(&larger) {
        assert_eq!(actions(import(&cluster, &[current, renewal], "").does_not_print("warning")), "created created");
        for (input, action) in [(current, "unchanged"), (larger, "replaced"), (renewal, "unchanged")] {
            assert_eq!(actions(import(&cluster, &[input], "").does_not_print("warning")), action);
        }
    }
    assert_eq!(cluster.get(0, "/v1/license")["shards_limit"], 41);

    let foreign = with(pairs[1][1].clone(), json!({"owner": "Other"}));
    import(&cluster, &[&foreign], "").exits(6).prints("another owner");
}

#[test]
fn the_years_of_a_contract_are_imported_in_any_order() {
    let year = |year: u32| {
        let [starts, ends] = [year, year + 1].map(|year| format!("{year}-01-01T00:00:00Z"));
        with(redis(), json!({"activation_date": starts, "expiration_date": ends}))
    };

    let cluster = Cluster::start(1);
    for input in [redis(), year(2091), year(2090), year(2092)] {
        assert_eq!(actions(&import(&cluster, &[&input], "")), "created");
    }
    let all = import(&cluster, &[&year(2092), &year(2090), &redis(), &year(2091)], "");
    assert_eq!(actions(&all), "unchanged unchanged unchanged unchanged");
}

#[test]
fn an_outdated_or_revoked_license_is_left_out_and_blocks_no_other() {
    let cluster = Cluster::start(1);
    let renewed = with(nuix_with_token(), json!({"expiry": LATER_END * 1_000, "configuredCount": 20}));
    let first = import(&cluster, &[&renewed, &redis()], "").succeeds().json();
    let [seats, shards] = [0, 1].map(|index| first["items"][index]["license"]["id"].as_str().unwrap());
    cluster.run(&format!("license revoke {shards} --yes")).succeeds();

    let output = import(&cluster, &[&nuix_with_token(), &redis(), &splunk_file()], "");
    assert_eq!(actions(&output), "skipped skipped created");
    output.prints("warning: skipped Nuix review").prints(&format!("--instead-of {}", &seats[..12]));
    output.prints("\nskipped Redis Enterprise").prints("it has been revoked");
    assert_eq!(cluster.get(0, "/api/v1/seats/review")["count"], 20);

    assert_eq!(actions(&import(&cluster, &[&nuix_with_token()], &format!("--instead-of {seats}"))), "replaced");
    assert_eq!(cluster.get(0, "/api/v1/seats/review")["count"], 12);
}

#[test]
fn terms_that_a_copy_lacks_are_named_and_leave_it_unchanged() {
    let cluster = Cluster::start(1);
    let unlimited =
        json!({"guid": GUID, "add_ons": null, "max_users": u32::MAX, "max_stack_quota": 1.8446744073709552e19});
    import(&cluster, &[&splunk_list(&[with(splunk_as_in_file(), unlimited)])], "").succeeds().does_not_print("lacks");

    let file = splunk_file().replace("<add_ons/>", r#"<add_ons><add_on name="itsi"/></add_ons>"#);
    assert_eq!(
        actions(import(&cluster, &[&file], "").prints("note: Splunk Web logs: the copy lacks these terms: add_ons")),
        "unchanged"
    );
}

#[test]
fn changed_terms_replace_a_current_future_or_distrusted_copy() {
    let cluster = Cluster::start(1);
    let current = |gb: u64| with(splunk(), json!({"guid": GUID, "quota": gb << 30}));
    let renewal =
        |gb| with(current(gb), json!({"creation_time": END, "expiration_time": LATER_END, "status": "EXPIRED"}));
    let accounts = with(immuta(), json!({"hardDelete": true}));
    let first =
        import(&cluster, &[&splunk_list(&[current(100), renewal(100)]), &accounts, &redis()], "--limit-accounts");
    assert_eq!(actions(&first), ["created"; 4].join(" "));

    assert_eq!(actions(&import(&cluster, &[&splunk_list(&[renewal(300)])], "")), "replaced");
    assert_eq!(quota_gb(&cluster), 100);
    let early = with(renewal(300), json!({"creation_time": END - 3_600}));
    import(&cluster, &[&splunk_list(&[early])], "").exits(6).prints("--add");
    import(&cluster, &[&splunk_file(), &splunk_list(&[current(150)])], "").exits(6).prints("different terms");

    cluster.run(&format!("key distrust {} --yes", first.json()["keys"][0]["id"].as_str().unwrap())).succeeds();
    let all: [&dyn Display; 3] = [&splunk_list(&[current(150), renewal(300)]), &accounts, &redis()];
    let again = command(&cluster, &all, "--limit-accounts").env("HOME", cluster.path("laptop")).run();
    assert_eq!(actions(&again), ["replaced"; 4].join(" "));
    assert_eq!(quota_gb(&cluster), 150);
    assert_eq!(cluster.get(0, "/admin/license/licenseStatus")["hardSeats"], 25);
    assert_eq!(cluster.get(0, "/v1/license")["expired"], false);
}

#[test]
fn a_key_is_retired_without_a_drop_of_the_quota() {
    let cluster = Cluster::start(1);
    let renewal =
        with(splunk(), json!({"license_hash": "B2".repeat(32), "creation_time": END, "expiration_time": LATER_END}));
    let search = elastic(json!({"status": "active"}));
    let all: [&dyn Display; 5] =
        [&splunk_list(&[splunk(), renewal]), &search, &redis(), &json!([immuta()]), &json!([nuix_with_token()])];
    let old_keys = import(&cluster, &all, "--limit-accounts").succeeds().json()["keys"].clone();
    cluster.anonymous("license keygen --out new.pem").run().succeeds();
    cluster.anonymous("license keygen --algorithm rsa --out new-rsa.pem").run().succeeds();

    // Another default key changes nothing, and neither does a second run of `key trust`.
    cluster.run("key trust new.pem.pub").succeeds();
    let before = (written(&cluster), cluster.view(0)["applied_seq"].clone());
    cluster.run("key trust new.pem.pub").succeeds().prints("already trusted");
    assert_eq!(
        actions(&command(&cluster, &all, "").env("HOME", cluster.path("laptop")).run()),
        ["unchanged"; 6].join(" ")
    );
    assert_eq!(written(&cluster), before.0);
    cluster.run(&format!("journal tail --after {} --kind trust_key", before.1)).succeeds().does_not_print("refused");

    let first = import(&cluster, &all, "--key new.pem");
    assert_eq!(actions(first.does_not_print("warning")), "replaced replaced unchanged replaced replaced replaced");
    let both = "--key new.pem --key new-rsa.pem";
    assert_eq!(actions(&import(&cluster, &all, both)), "unchanged unchanged replaced unchanged unchanged unchanged");
    assert_eq!(actions(&import(&cluster, &all, both)), ["unchanged"; 6].join(" "));

    for key in old_keys.as_array().expect("a list") {
        cluster.run(&format!("key distrust {} --yes", key["id"].as_str().expect("an id"))).succeeds();
    }
    let states =
        |licenses: &Value| Vec::from_iter(licenses["items"].as_array().unwrap().iter().map(|one| one["state"].clone()));
    assert_eq!(states(&written(&cluster)[0]), states(&before.0[0]));
    assert_eq!(quota_gb(&cluster), 100);
}

#[test]
fn a_possibly_retyped_copy_needs_a_decision() {
    let cluster = Cluster::start(1);
    let issue =
        |flags: &str| cluster.command(&format!("license issue {flags}")).env("HOME", cluster.path("home")).run();
    let inputs: [&dyn Display; 3] = [&redis(), &splunk_file(), &nuix()];
    issue("--quota 50GB --seats cad=12").succeeds();
    assert_eq!(actions(&import(&cluster, &inputs, "--dry-run")), "created created created");

    issue("--quota 100GB --seats review=3").succeeds();
    let before = written(&cluster);
    import(&cluster, &inputs, "").exits(6).prints("local-quota").prints("local-seats-review");
    import(&cluster, &inputs, "--instead-of local-quota").exits(6);
    import(&cluster, &inputs, "--instead-of local-qouta --add").exits(2).prints("not found");
    assert_eq!(written(&cluster), before);

    for expected in ["created created replaced", "unchanged unchanged unchanged"] {
        assert_eq!(actions(&import(&cluster, &inputs, "--instead-of local-quota --add")), expected);
        assert_eq!(quota_gb(&cluster), 100);
        assert_eq!(cluster.get(0, "/api/v1/seats/review")["count"], 15);
    }
}

#[test]
fn a_retyped_total_needs_a_decision() {
    let cluster = Cluster::start(1);
    let two = splunk_list(&[splunk(), with(splunk(), json!({"license_hash": "B2".repeat(32)}))]);
    cluster.run("license issue --quota 300GB").succeeds();
    assert_eq!(actions(&import(&cluster, &[&two], "--dry-run")), "created created");

    cluster.run("license issue --quota 200GB").succeeds();
    import(&cluster, &[&two], "").exits(6).prints("local-quota");
    assert_eq!(actions(&import(&cluster, &[&two], "--instead-of local-quota")), "created replaced");
    assert_eq!(quota_gb(&cluster), 200);
}

#[test]
fn a_retyped_copy_provides_the_expiry_that_its_replacement_hides() {
    let cluster = Cluster::start(1);
    let claims = json!({"shortname": "review", "description": "typed", "count": 8, "expiry": END * 1_000});
    cluster.install(cluster.signed_as("nuix", &claims).as_bytes());

    let padded = with(nuix(), json!({"shortname": " review "}));
    assert_eq!(actions(&import(&cluster, &[&padded], "--instead-of typed")), "replaced");
    assert_same_except(&cluster.get(0, "/svc/licenses")[0], &json!({"configuredCount": 12, "expiry": END * 1_000}), "");
    assert_eq!(actions(&import(&cluster, &[&nuix()], "")), "unchanged");
}

#[test]
fn a_cluster_holds_one_license_of_redis_and_of_elasticsearch() {
    let cluster = Cluster::start(1);
    let standby = with(redis(), json!({"cluster_name": "standby.example"}));
    import(&cluster, &[&redis(), &standby], "").exits(6).prints("as sources");
    import(&cluster, &[&elastic(json!({})), &elastic(json!({"uid": "search-2"}))], "").exits(6).prints("as sources");
    assert_eq!(actions(&import(&cluster, &[&redis(), &redis()], "")), "created");

    let renewal = with(redis(), json!({"expiration_date": "2091-01-01T00:00:00Z"}));
    import(&cluster, &[&renewal], "")
        .succeeds()
        .prints("replacing Redis Enterprise for Acme")
        .does_not_print("warning");
    import(&cluster, &[&with(renewal, json!({"owner": "Other"}))], "--add").exits(6).prints("another owner");
    assert_eq!(actions(import(&cluster, &[&redis()], "").prints("ends later")), "skipped");
    assert_eq!(actions(&import(&cluster, &[&redis()], "--instead-of Acme")), "replaced");
}

#[test]
fn one_bad_input_installs_nothing() {
    let cluster = Cluster::start(1);
    let before = written(&cluster);
    let page = with(splunk_list(&[splunk()]), json!({"paging": {"total": 31, "perPage": 30, "offset": 30}}));
    let cases: [(&dyn Display, &str); 13] = [
        (&"", "empty"),
        (&"<!DOCTYPE html><html><body>502 Bad Gateway<br></body></html>", "web page"),
        (&"<response><messages><msg type=\"ERROR\">Unauthorized</msg></messages></response>", "error response"),
        (&json!({"error": {"type": "security_exception"}, "status": 401}), "error response"),
        (&format!("HTTP/1.1 200 OK\r\n\r\n{}", nuix()), "HTTP headers"),
        (&redis().to_string()[..300].to_owned(), "truncated"),
        (&splunk_file().replace("</license>", ""), "truncated"),
        (&page, "count=0"),
        (&"<feed><totalResults>31</totalResults></feed>", "count=0"),
        (&redis()["key"].as_str().unwrap().to_owned(), "GET /v1/license"),
        (&with(nuix(), json!({"configuredCount": null})), "configuredCount"),
        (&splunk_file().replace("107374182400", "many"), "quota"),
        (&"<a b='/>'><!--</a>-->".repeat(50_000), "nested too deeply"),
    ];
    for (input, cause) in cases {
        import(&cluster, &[&redis(), input], "").exits(2).prints("input-1").prints(cause);
    }
    assert_eq!(written(&cluster), before);

    // Only the cluster knows this rule.
    import(&cluster, &[&redis(), &splunk_file().replace(">60<", ">0<")], "").fails().prints("input-1");
    assert_eq!(written(&cluster)[0], before[0]);
}

#[test]
fn standard_input_and_files_from_windows_give_the_same_result() {
    let cluster = Cluster::start(1);
    for text in [splunk_file(), format!("{:#}", redis())] {
        import(&cluster, &[&text], "").succeeds();

        let marked = format!("\u{feff}{}\r\n", text.replace('\n', "\r\n"));
        for bytes in [marked.encode_utf16().flat_map(u16::to_le_bytes).collect(), marked.into_bytes()] {
            fs::write(cluster.path("saved"), bytes).unwrap();
            let piped = command(&cluster, &[], "").arg("-").stdin(File::open(cluster.path("saved")).unwrap());
            assert_eq!(actions(&piped.run()), "unchanged");
        }
    }
}

#[test]
fn drops_are_judged_once_all_copies_are_installed() {
    let cluster = Cluster::start(1);
    let list = |first_gb: u64, second_gb: u64| {
        let second = with(splunk(), json!({"license_hash": "B2".repeat(32), "quota": second_gb << 30}));
        splunk_list(&[with(splunk(), json!({"quota": first_gb << 30})), second])
    };
    import(&cluster, &[&list(100, 50)], "").succeeds();

    import(&cluster, &[&list(40, 110)], "--dry-run").succeeds().prints("alone").prints("from 150 GB to 90 GB");
    let all: [&dyn Display; 5] = [&list(40, 110), &elastic(json!({})), &redis(), &immuta(), &nuix()];
    import(&cluster, &all, "--limit-accounts").succeeds().does_not_print("warning");
    import(&cluster, &[&list(10, 120)], "").succeeds().prints("from 150 GB to 130 GB").does_not_print("to 120 GB");
}
