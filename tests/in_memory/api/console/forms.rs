//! The console's forms.

use serde_json::json;

use super::{BEGIN, ClaimsFile, Desk, Format, Moment, OURS, PASSWORD, Pairs, between, issuer, sign};

const NEW_PASSWORD: Pairs = &[("password", "another password"), ("_repeated", "another password")];

#[tokio::test]
async fn each_action_does_what_it_says() {
    let desk = Desk::new().await;
    desk.api("POST", "usage", json!({"slave": "idle", "sequence": 1, "rows": []})).await;
    let user = [&[("name", "u"), ("roles", "viewer\nr")], NEW_PASSWORD].concat();
    let gone = || json!("not_found");
    let binding = [("type", "sim"), ("source", "eda"), ("feature", "simulator"), ("spare", "1")];
    let steps: [(&str, Pairs, &str, _); 28] = [
        ("edit-pool?name=web", &[("quota", "9GB")], "pools/web /quota_bytes", json!(9_u64 << 30)),
        ("create-pool", &[("name", "db"), ("quota", "1.5 KB")], "pools/db /quota_bytes", json!(1_536)),
        ("move-slave?name=web-1", &[("name", "db")], "pools/web /slaves", json!(["web-2"])),
        ("move-slave?name=web-1", &[("name", "db")], "pools/db /slaves", json!(["web-1"])),
        ("label-slave?name=web-1", &[("label", "front")], "slaves/web-1 /label", json!("front")),
        ("forget-slave?name=idle", &[("_confirmed", "idle")], "slaves/idle /error/code", gone()),
        ("delete-pool?name=db", &[("_confirmed", " db ")], "pools/db /error/code", gone()),
        (
            "reserve-seats?name=review",
            &[("for", "user:admin"), ("seats", "1")],
            "seats/review /reservations/0/seats",
            json!(1),
        ),
        ("limit-seats?name=review", &[("per_user", "2")], "seats/review /rules/per_user", json!(2)),
        ("limit-seats?name=review", &[("per_user", "")], "seats/review /rules/per_user", json!(null)),
        ("limit-seats?name=review", &[("order", "fair")], "seats/review /rules/order", json!("fair")),
        (
            "limit-tokens?name=review",
            &[("for", "user:admin"), ("tokens", "2")],
            "seats/review /limits/0/tokens",
            json!(2),
        ),
        ("limit-tokens?name=review", &[("for", "user:admin"), ("tokens", "0")], "seats/review /limits", json!([])),
        ("bind-seats", &binding, "seats/sim /binding/feature", json!("simulator")),
        ("rebind-seats?name=sim", &[("spare", "2")], "seats/sim /binding/spare", json!(2)),
        ("unbind-seats?name=sim", &[("_confirmed", "sim")], "seats/sim /error/code", json!("not_found")),
        ("create-role", &[("name", "r"), ("rights", "view")], "roles/r /rights", json!(["view"])),
        ("edit-role?name=r", &[("rights", "take_seats")], "roles/r /rights", json!(["take_seats"])),
        ("create-user", &user, "users/u /roles", json!(["r", "viewer"])),
        ("edit-user?name=u", &[("disabled", "true")], "users/u /disabled", json!(true)),
        ("create-user-group", &[("name", "g"), ("members", "u")], "users/u /groups", json!(["g"])),
        ("edit-user-group?name=g", &[("roles", "auditor")], "user-groups/g /members", json!(["u"])),
        ("delete-user-group?name=g", &[("_confirmed", "g")], "users/u /groups", json!([])),
        ("delete-user?name=u", &[("_confirmed", "u")], "users/u /error/code", gone()),
        ("delete-role?name=r", &[("_confirmed", "r")], "roles/r /error/code", gone()),
        ("edit-settings", &[("lockout_ms", "5 min")], "settings /lockout_ms", json!(300_000)),
        (
            "set-policy?name=elastic_signed_basic",
            &[("choice", "refuse")],
            "settings /policies/elastic_signed_basic",
            json!("refuse"),
        ),
        ("activate-group?name=Free", &[], "cluster /active_group", json!("Free")),
    ];
    for (action, typed, place, expected) in steps {
        desk.act(action, typed).await;
        let (path, pointer) = place.split_once(' ').unwrap();
        assert_eq!(desk.read(path).await.pointer(pointer), Some(&expected), "{action}");
    }
    for action in ["remove-license", "revoke-license"] {
        desk.install(json!({"label": "Extra", "quota": "1GB"})).await;
        let id = desk.read("licenses?search=Extra").await["items"][0]["id"].as_str().unwrap().to_owned();
        let file = desk.send(&desk.get(&format!("/ui/do/license-text?name={id}")).await, &[]).await;
        assert_eq!(file.text, desk.cluster.ask_as("admin", "GET", &format!("/api/v1/licenses/{id}/text"), "").await.1);
        desk.act(&format!("{action}?name={id}"), &[("_confirmed", "Extra")]).await;
        assert_eq!(desk.read("licenses?search=Extra").await["items"], json!([]));
    }
    let key = desk.read("keys").await["items"][0]["id"].as_str().unwrap().to_owned();
    desk.act(&format!("distrust-key?name={key}"), &[("_confirmed", "issuer")]).await;
    desk.get("/ui/licenses").await.is(200, "Signing key is not trusted");
    desk.get("/ui/do/finalize").await.is(200, "Type “test” to confirm");
}

#[tokio::test]
async fn a_license_is_replaced_in_one_form() {
    let desk = Desk::new().await;
    desk.install(json!({"label": "Extra", "quota": "1GB"})).await;
    let id = desk.read("licenses?search=Extra").await["items"][0]["id"].as_str().unwrap().to_owned();
    let claims = ClaimsFile::parse("label = 'Larger'\nquota = '1400GB'").unwrap();
    let text = sign(Format::Native, &issuer(), claims, Moment(BEGIN)).unwrap();

    desk.act(&format!("replace-license?name={id}"), &[("text", &text)]).await;

    assert_eq!(desk.read("licenses?search=Extra").await["items"], json!([]));
    desk.get("/ui/licenses").await.is(200, "1.37 TB (1400 GB) a day");
}

#[tokio::test]
async fn the_preview_and_the_result_name_the_replaced_license() {
    let desk = Desk::new().await;
    desk.install(json!({"label": "Extra", "quota": "1GB"})).await;
    let [old, new] = [24, 40].map(|shards| {
        let claims = format!("owner = 'Acme'\nshards_limit = {shards}\nexpiration_date = 2030-12-31");
        sign(Format::Redis, &issuer(), ClaimsFile::parse(&claims).unwrap(), Moment(BEGIN)).unwrap()
    });
    desk.act("install-license", &[("text", &old)]).await;

    let preview = desk.send(&desk.get("/ui/do/install-license").await, &[("text", &new)]).await;
    let redirect = desk.send(&preview, &[]).await;
    for page in [preview, desk.get(redirect.headers["location"].to_str().unwrap()).await] {
        page.is(200, "The new license replaces Redis Enterprise for Acme (");
        assert!(!page.text.contains("removes license"));
    }
}

#[tokio::test]
async fn a_small_quota_needs_a_unit() {
    let desk = Desk::new().await;
    let form = desk.get("/ui/do/edit-pool?name=web").await;
    assert!(desk.send(&form, &[("quota", "200")]).await.text.contains("the unit is missing"));
}

#[tokio::test]
async fn a_token_is_shown_once_and_can_be_revoked() {
    let mut desk = Desk::new().await;
    let made = desk.send(&desk.get("/ui/do/create-token").await, &[("label", "job"), ("ttl_ms", "1d")]).await;
    let cookie = format!("__Host-qm={}", between(&made.text, "class=\"secret\">", "<").next().unwrap());
    let id = desk.read("tokens?search=job").await["items"][0]["id"].to_string();
    desk.cookie = cookie;
    desk.send(&desk.get(&format!("/ui/do/revoke-token?name={id}")).await, &[("_confirmed", "job")]).await.is(303, "");
    desk.get("/ui/").await.is(401, "Sign in");
}

#[tokio::test]
async fn only_the_token_of_a_program_renews_by_default() {
    const DAY: u64 = 86_400_000;
    let desk = Desk::new().await;
    let password = format!("{}1234567890", quartermaster_presentation::credentials::DISCARDED);
    desk.api("POST", "users", json!({"name": "agent", "password": password, "roles": ["reporter"]})).await;

    for (label, user, lifetime, days, renews) in
        [("own", "", "", 30, false), ("program", "agent", "", 365, true), ("stated", "agent", "90d", 90, false)]
    {
        let inputs = [("label", label), ("user", user), ("ttl_ms", lifetime)];
        desk.send(&desk.get("/ui/do/create-token").await, &inputs).await.is(200, "Your new token");

        let tokens = desk.read(&format!("tokens?all=true&search={label}")).await["items"].clone();
        let [token] = serde_json::from_value::<[quartermaster_types::api::Token; 1]>(tokens).expect("one token");
        assert_eq!(
            (token.expires.expect("an expiry").millis() - token.created.millis(), token.renews_for_ms.is_some()),
            (days * DAY, renews)
        );
    }
}

#[tokio::test]
async fn a_token_is_restricted_unless_the_password_is_given() {
    let desk = Desk::new().await;
    let (form, job) = ("/ui/do/create-token", [("label", "job"), ("ttl_ms", "1d")]);
    desk.send(&desk.get(form).await, &job).await.is(200, "Your new token");
    let asked = desk.send(&desk.get(form).await, &[job[0], job[1], ("unrestricted", "true")]).await;
    asked.is(400, "requires your password");
    let wrong = desk.send(&asked, &[("_own_password", "not the password")]).await;
    wrong.is(400, "password is incorrect");
    assert!(!wrong.text.contains("not the password"));
    desk.send(&wrong, &[("_own_password", super::PASSWORD)]).await.is(200, "Your new token");
    let tokens = desk.read("tokens?search=job").await;
    let restricted: Vec<_> = tokens["items"].as_array().unwrap().iter().map(|token| &token["restricted"]).collect();
    assert_eq!(restricted, [true, false]);
}

#[tokio::test]
async fn only_what_was_previewed_and_changed_is_saved() {
    let desk = Desk::new().await;
    let first = desk.send(&desk.get("/ui/do/edit-pool?name=web").await, &[("quota", "2GB")]).await;
    let second = desk.send(&first, &[("quota", "5GB")]).await;
    second.is(200, "5 GB");
    let meanwhile = desk.api("PATCH", "pools/web", json!({"slaves": ["other"]})).await;
    assert_eq!(meanwhile["quota_bytes"], 1 << 30);
    let conflict = desk.send(&second, &[]).await;
    conflict.is(412, "admin changed this while you were editing");
    assert_eq!(desk.read("pools/web").await["quota_bytes"], 1 << 30);
    desk.send(&conflict, &[]).await.is(303, "");
    let pool = desk.read("pools/web").await;
    assert_eq!((&pool["quota_bytes"], &pool["slaves"]), (&json!(5_u64 << 30), &json!(["other"])));
}

#[tokio::test]
async fn a_refused_form_keeps_its_text_and_one_sent_twice_is_done_once() {
    let desk = Desk::new().await;
    let refused = desk.send(&desk.get("/ui/do/create-pool").await, &[("name", "big"), ("quota", "1TB")]).await;
    refused.is(409, "99 GB");
    refused.is(409, "Why?");
    for _ in 0..2 {
        desk.send(&refused, &[("quota", "1GB")]).await.is(303, "");
    }
    assert_eq!(desk.read("journal?object=big&outcome=done").await["records"].as_array().unwrap().len(), 1);
}

#[tokio::test]
async fn a_form_survives_its_session_without_its_password() {
    let mut desk = Desk::new().await;
    let form = desk.get("/ui/do/create-user").await;
    desk.ask("POST", "/ui/sign-out", OURS, "").await.is(303, "");
    let sign_in = desk.send(&form, &[&[("name", "u"), ("roles", "auditor\nviewer")], NEW_PASSWORD].concat()).await;
    let wrong = desk.send(&sign_in, &[("_user", "admin"), ("_password", "another password")]).await;
    wrong.is(401, "Invalid user name or password");
    let resumed = desk.sign_in_at(&wrong, "admin").await;
    for page in [&sign_in, &wrong, &resumed] {
        assert!(
            ["another password", PASSWORD, "qm_"].iter().all(|secret| !page.text.contains(secret)),
            "{}",
            page.text
        );
    }
    desk.send(&resumed, &NEW_PASSWORD[..1]).await.is(400, "do not match");
    desk.send(&resumed, NEW_PASSWORD).await.is(303, "");
    desk.act("set-password?name=u", &[("password", PASSWORD), ("_repeated", PASSWORD)]).await;
    desk.sign_in("u").await;
    desk.get("/ui/user?name=u").await.is(200, "auditor, viewer");
}

#[tokio::test]
async fn a_form_from_another_site_is_refused() {
    let desk = Desk::new().await;
    let (host, target) = (("host", "qm.example"), "/ui/do/delete-pool?name=web");
    let forged: [Pairs; 5] = [
        &[host],
        &[host, ("sec-fetch-site", "cross-site"), ("origin", "https://qm.example")],
        &[host, ("sec-fetch-site", "same-site")],
        &[host, ("origin", "null")],
        &[host, ("origin", "https://qm.example.other.example")],
    ];
    for headers in forged {
        for target in [target, "/ui/", "/ui/sign-out"] {
            desk.ask("POST", target, headers, "_confirmed=web").await.is(403, "did not come from the console");
        }
    }
    desk.ask("POST", target, &[host, ("origin", "http://qm.example")], "_confirmed=web")
        .await
        .is(403, "only over HTTPS");
    let form = desk.get(&format!("{target}&_confirmed=web")).await;
    form.is(200, "cannot be undone");
    let [etag, seen] = ["_etag", "_seen"].map(|name| super::encode(&form.form()[name]));
    let body = format!("_confirmed=web&_etag={etag}&_seen={seen}");
    desk.ask("POST", target, &[host, ("origin", "https://qm.example")], &body).await.is(303, "");
    let cookie = super::head("GET", "/", &[("cookie", &desk.cookie)]).headers;
    assert_eq!(desk.cluster.ask("GET", "/api/v1/pools", cookie, "").await.0.status, 401, "the API takes no cookie");
}

#[tokio::test]
async fn plain_http_signs_in_on_loopback_only() {
    let mut desk = Desk::new().await;
    let body = format!("_user=admin&_password={PASSWORD}");
    let (near, far) = (("host", "127.0.0.1:8089"), ("host", "qm.example"));
    desk.ask("POST", "/ui/", &[OURS[0], far, ("origin", "http://qm.example")], &body).await.is(400, "https://");
    let answer = desk.ask("POST", "/ui/", &[near, ("origin", "http://127.0.0.1:8089")], &body).await;
    desk.cookie = format!("other=ü; {}", answer.headers["set-cookie"].to_str().unwrap());
    desk.ask("GET", "/ui/", &[near], "").await.is(200, "Today");
    desk.ask("GET", "/ui/", &[far], "").await.is(401, "Sign in");
}

#[tokio::test]
async fn a_broken_form_is_refused() {
    let desk = Desk::new().await;
    let target = "/ui/do/create-pool";
    let multipart = [OURS[0], ("content-type", "multipart/form-data; boundary=x")];
    let part = "--x\r\nContent-Disposition: form-data; name=\"a\"\r\n\r\nb\r\n";
    for body in ["", "--x", part, &(part.repeat(10_001) + "--x--\r\n")] {
        desk.ask("POST", target, &multipart, body).await.is(400, "form");
    }
    let long = format!("stack=enterprise&quota=1&name={}", "n".repeat(4_000));
    for body in ["", "name=%ff", "name=a&stack=enterprise&quota=1&_reason=%0d%0aa%0ab", &long, &"a&".repeat(10_001)] {
        desk.ask("POST", target, OURS, body).await.is(400, "notice bad");
    }
    desk.ask("POST", target, OURS, &"a".repeat(2 << 20)).await.is(413, "larger");
    desk.ask("PUT", target, OURS, "").await.is(405, "GET, HEAD, POST");
}

#[tokio::test]
async fn changing_your_own_password_requires_the_old_one() {
    let desk = Desk::new().await;
    let form = desk.get("/ui/do/set-password?name=admin").await;
    for old in ["", "not the old password"] {
        desk.send(&form, &[&[("_old_password", old)], NEW_PASSWORD].concat())
            .await
            .is(400, "old password is incorrect");
    }
    let page = desk.send(&form, &[&[("_old_password", PASSWORD)], NEW_PASSWORD].concat()).await;
    page.is(303, "");
    assert_eq!(desk.cluster.ask_as("admin", "GET", "/api/v1/whoami", "").await.0, 401);
}

#[tokio::test]
async fn a_reset_shows_how_many_seats_it_has_ended() {
    let desk = Desk::new().await;
    desk.api("DELETE", "sessions/1", json!({})).await;
    for (user, typed) in [("u", NEW_PASSWORD), ("v", &[])] {
        desk.api("POST", "users", json!({"name": user, "password": PASSWORD, "roles": ["seat_holder"]})).await;
        assert_eq!(desk.cluster.ask_as(user, "POST", "/api/v1/sessions", r#"{"token": true}"#).await.0, 201);

        // A generated password is shown on a page of its own, instead of after a redirect.
        let mut page = desk.send(&desk.get(&format!("/ui/do/set-password?name={user}")).await, typed).await;
        if !typed.is_empty() {
            let location = page.headers["location"].to_str().expect("is text").to_owned();
            assert!(!desk.get(&location.replace("ends", "forged")).await.text.contains("This change forged"));
            page = desk.get(&location).await;
        }
        page.is(200, "This change ends 1 seat of the user.");
    }
}

#[tokio::test]
async fn two_edits_of_one_list_are_both_kept() {
    let desk = Desk::new().await;
    for user in ["u", "v", "w"] {
        desk.api("POST", "users", json!({"name": user, "password": PASSWORD})).await;
    }
    desk.api("PUT", "user-groups/g", json!({"members": ["u", "v"]})).await;
    let form = desk.get("/ui/do/edit-user-group?name=g").await;
    desk.api("PATCH", "user-groups/g", json!({"remove": ["v"]})).await;
    let mut page = desk.send(&form, &[("members", "u\r\nv\r\nw"), ("roles", "operator")]).await;
    let mut statuses = Vec::new();
    while page.status != 303 && statuses.len() < 3 {
        statuses.push(page.status);
        page = desk.send(&page, &[]).await;
    }
    assert!(statuses.contains(&412), "{statuses:?}");
    let group = desk.read("user-groups/g").await;
    assert_eq!((&group["members"], &group["roles"]), (&json!(["u", "w"]), &json!(["operator"])));
}

#[tokio::test]
async fn creating_rejects_a_name_that_is_in_use() {
    let desk = Desk::new().await;
    desk.api("PUT", "user-groups/g", json!({"members": ["admin"]})).await;
    desk.api("PUT", "roles/r", json!({"rights": ["view"]})).await;
    desk.send(&desk.get("/ui/do/create-user-group").await, &[("name", "g")]).await.is(412, "exists");
    desk.send(&desk.get("/ui/do/create-role").await, &[("name", "r"), ("rights", "take_seats")])
        .await
        .is(412, "exists");
    assert_eq!(desk.read("user-groups/g").await["members"], json!(["admin"]));
    assert_eq!(desk.read("roles/r").await["rights"], json!(["view"]));
}

#[tokio::test]
async fn a_double_delete_succeeds_but_a_forged_success_url_does_not() {
    let desk = Desk::new().await;
    let form = desk.get("/ui/do/delete-pool?name=web").await;
    for _ in 0..2 {
        desk.send(&form, &[("_confirmed", "web")]).await.is(303, "");
    }
    assert!(!desk.get("/ui/cluster?done=remove-node&record=99999").await.text.contains("Done: "));
}

#[tokio::test]
async fn a_private_key_is_never_sent_back() {
    let desk = Desk::new().await;
    let private = include_str!("../transcripts/issuer.pem");
    let page = desk.send(&desk.get("/ui/do/trust-key").await, &[("public_key", private), ("label", "x")]).await;
    assert!(page.status == 400 && !page.text.contains(&private.lines().nth(1).unwrap()[..30]), "{}", page.text);
}

#[tokio::test]
async fn reducing_retention_requires_a_preview() {
    let desk = Desk::new().await;
    let preview = desk.send(&desk.get("/ui/do/edit-settings").await, &[("retention_days", "4")]).await;
    preview.is(200, "from 35 to 4");
    assert_eq!(desk.read("settings").await["retention_days"], 35);
}

#[tokio::test]
async fn a_duration_needs_a_unit() {
    let desk = Desk::new().await;
    let lease = desk.read("seats/review").await["rules"]["lease_ms"].clone();
    for (form, field) in
        [("limit-seats?name=review", "lease_ms"), ("create-token", "ttl_ms"), ("edit-settings", "lockout_ms")]
    {
        let page = desk.send(&desk.get(&format!("/ui/do/{form}")).await, &[(field, "90")]).await;
        page.is(400, "the unit is missing; write 90s, 90m, 90h or 90d");
        assert_eq!(page.form()[field], "90");
    }
    assert_eq!(desk.read("seats/review").await["rules"]["lease_ms"], lease);
}

#[tokio::test]
async fn names_are_offered_to_those_who_may_list_them() {
    let mut desk = Desk::new().await;
    desk.api("POST", "users", json!({"name": "ann", "password": PASSWORD, "roles": ["operator"]})).await;
    desk.api("PUT", "user-groups/team", json!({"members": ["ann"]})).await;
    for (form, name) in [
        ("create-pool", "team"),
        ("create-token", "ann"),
        ("reserve-seats?name=review", "user:ann"),
        ("reserve-seats?name=review", "group:team"),
    ] {
        desk.get(&format!("/ui/do/{form}")).await.is(200, &format!("<option value=\"{name}\""));
    }
    for user in ["", "ann", "deleted"] {
        let form = desk.get(&format!("/ui/do/create-token?name={user}")).await.form();
        assert_eq!([form["user"].as_str(), form["ttl_ms"].as_str()], [user, ""]);
    }

    desk.act("edit-pool?name=web", &[("owner", "team")]).await;
    desk.act("edit-pool?name=web", &[("quota", "2GB")]).await;
    assert_eq!(desk.read("pools/web").await["owner"], "team");

    desk.sign_in("ann").await;
    desk.get("/ui/do/edit-pool?name=web").await.is(200, "<input type=\"text\" id=\"field-owner\"");
}

#[tokio::test]
async fn a_reservation_for_an_unknown_name_has_to_be_confirmed() {
    let desk = Desk::new().await;
    let form = desk.get("/ui/do/reserve-seats?name=review").await;

    let preview = desk.send(&form, &[("for", "user:amdin"), ("seats", "1")]).await;
    preview.is(200, "User amdin does not exist");
    assert_eq!(desk.read("seats/review").await["reservations"], json!([]));

    desk.send(&preview, &[]).await.is(303, "");
    assert_eq!(desk.read("seats/review").await["reservations"][0]["seats"], 1);
}

#[tokio::test]
async fn an_expiry_is_accepted_beside_its_warning_or_with_its_renewal() {
    let desk = Desk::new().await;
    desk.install(json!({"label": "Soon", "quota": "50GB", "expires": "2026-12-10"})).await;
    let warned = || async { desk.read("messages?category=license_expiring").await["items"][0]["license"].clone() };
    let id = warned().await.as_str().unwrap().to_owned();

    let accept = format!("accept-expiry?name={id}");
    desk.get("/ui/").await.is(200, &accept);
    desk.get(&format!("/ui/do/{accept}")).await.is(200, "150 GB to 100 GB");
    desk.act(&accept, &[]).await;
    assert!(warned().await.is_null());
    desk.get("/ui/renewals").await.is(200, "Expiry accepted by admin");
    let list = desk.get("/ui/licenses").await;
    list.is(200, "Expiry accepted by admin");
    list.is(200, "2026-12-1");
    desk.act(&format!("withdraw-acceptance?name={id}"), &[]).await;
    assert_eq!(warned().await, id);

    let form = desk.get(&format!("/ui/do/renew-license?name={id}")).await;
    let preview = async |claims| desk.send(&form, &[("text", &super::signed(claims))]).await;
    preview(json!({"seats": [{"type": "cad", "count": 1}]})).await.is(400, "can renew");
    assert!(!preview(json!({"quota": "50GB", "starts": "2026-12-11"})).await.text.contains("_accepts"));

    let early = preview(json!({"quota": "50GB"})).await;
    early.is(200, "200 GB to 150 GB");
    assert!(!early.text.contains("license accept-expiry") && !early.form().contains_key("_accepts"));
    let failed = desk.send(&early, &[("_accepts", "true"), ("_reason", &"x".repeat(5_000))]).await;
    assert_eq!((failed.status, failed.form().get("_accepts").map(String::as_str)), (400, Some("true")));
    for _click in 0..2 {
        desk.send(&failed, &[("_reason", "")]).await.is(303, "");
    }
    assert!(warned().await.is_null());
}

#[tokio::test]
async fn a_drop_that_has_changed_since_its_preview_is_shown_again() {
    for is_renewal in [false, true] {
        let desk = Desk::new().await;
        desk.install(json!({"label": "Soon", "quota": "50GB", "expires": "2026-12-10"})).await;
        let warned = || async { desk.read("messages?category=license_expiring").await["items"][0]["license"].clone() };
        let id = warned().await.as_str().unwrap().to_owned();

        let action = if is_renewal { "renew-license" } else { "accept-expiry" };
        let mut preview = desk.get(&format!("/ui/do/{action}?name={id}")).await;
        if is_renewal {
            preview = desk.send(&preview, &[("text", &super::signed(json!({"quota": "5GB"})))]).await;
        }
        desk.install(json!({"label": "Other", "quota": "1GB"})).await;

        let again = desk.send(&preview, if is_renewal { &[("_accepts", "true")] } else { &[] }).await;
        again.is(200, "This is a new preview");
        again.is(200, if is_renewal { "156 GB to 106 GB" } else { "151 GB to 101 GB" });
        assert_eq!(warned().await, id);
        desk.send(&again, &[]).await.is(303, "");
        assert!(warned().await.is_null());
    }
}

#[tokio::test]
async fn a_form_has_a_preview_if_its_dry_run_has_something_to_say() {
    let desk = Desk::new().await;
    desk.api("POST", "users", json!({"name": "ann", "password": PASSWORD, "roles": ["seat_holder"]})).await;
    desk.api("POST", "users", json!({"name": "gone", "password": PASSWORD})).await;
    desk.api("PATCH", "users/gone", json!({"disabled": true})).await;
    desk.api("PUT", "user-groups/lab", json!({"roles": [], "members": ["ann"]})).await;
    desk.api("POST", "tokens", json!({"user": "ann"})).await;
    desk.api("POST", "users", json!({"name": "bob", "password": PASSWORD, "roles": ["seat_holder"]})).await;
    desk.install(json!({"label": "Sim", "seats": [{"type": "sim", "count": 1}]})).await;
    desk.cluster.ask_as("bob", "POST", "/api/v1/sessions", &json!({"type": "sim", "token": true}).to_string()).await;
    desk.cluster.ask_as("ann", "POST", "/api/v1/sessions", &json!({"type": "review", "queue": true}).to_string()).await;

    let forms: [(&str, Pairs, &str); 9] = [
        ("edit-user?name=ann", &[("disabled", "true")], "This change ends 1 queue position"),
        ("limit-seats?name=review", &[("deny", "user:ann")], "This change ends 1 waiting job"),
        ("limit-seats?name=review", &[("allow", "group:labb")], "User group labb does not exist"),
        ("limit-seats?name=review", &[("allow", "nobody")], "removed everybody"),
        ("reserve-seats?name=review", &[("for", "user:anne"), ("seats", "1")], "User anne does not exist"),
        ("create-token", &[("user", "gone")], "User gone is disabled"),
        ("delete-user?name=ann", &[], "1 waiting job and 1 API token"),
        ("set-password?name=bob", &[], "This change ends 1 seat"),
        ("return-seat?name=1", &[], "This change ends 1 seat"),
    ];
    let records = || desk.cluster.in_memory.view().state.heads.seq;
    for (form, typed, text) in forms {
        let before = records();
        let opened = desk.get(&format!("/ui/do/{form}")).await;
        if typed.is_empty() { opened } else { desk.send(&opened, typed).await }.is(200, text);
        assert_eq!(records(), before, "{form}");
    }

    let harmless = desk.get("/ui/do/limit-seats?name=review").await;
    desk.send(&harmless, &[("per_user", "5")]).await.is(303, "");
}

#[tokio::test]
async fn nobody_and_everybody_can_be_chosen_and_told_apart() {
    let desk = Desk::new().await;
    for (word, stored) in [("nobody", json!([])), ("everybody", json!(null))] {
        desk.act("limit-seats?name=review", &[("allow", word)]).await;
        assert_eq!(desk.read("seats/review").await["rules"]["allow"], stored);
        desk.get("/ui/seat-type?name=review").await.is(200, &format!("<bdi>{word}</bdi>"));
        assert_eq!(desk.get("/ui/seat-type?name=review").await.text.contains("Nobody is allowed"), word == "nobody");
    }
    let form = desk.get("/ui/do/limit-seats?name=review").await;
    for text in ["", "everybody\nuser:admin"] {
        desk.send(&form, &[("allow", text)]).await.is(400, "enter either everybody");
    }
}

#[tokio::test]
async fn a_new_password_can_be_sent_twice() {
    let mut desk = Desk::new().await;
    let own = desk.get("/ui/do/set-password?name=admin").await;
    let typed = [("_old_password", PASSWORD), ("password", "a new password"), ("_repeated", "a new password")];
    for _click in 0..2 {
        desk.send(&own, &typed).await.is(303, "");
    }
    desk.send(&desk.get("/ui/do/set-password?name=admin").await, &typed).await.is(400, "old password is incorrect");

    let created = desk.send(&desk.get("/ui/do/create-user").await, &[("name", "ann")]).await;
    let one_time = super::between(&created.text, "class=\"secret\">", "<").next().unwrap().to_owned();
    desk.cookie.clear();
    let second = desk.send(&desk.get("/ui/").await, &[("_user", "ann"), ("_password", &one_time)]).await;
    second.is(200, "notice info");
    let typed =
        [("_password", one_time.as_str()), ("_new_password", "her own password"), ("_repeated", "her own password")];
    // Each typo is one failed login, so four of them do not lock the account.
    let mistyped = format!("{one_time}x");
    for _typo in 0..4 {
        desk.send(&second, &[("_password", mistyped.as_str()), typed[1], typed[2]]).await.is(401, "");
    }
    for _click in 0..2 {
        desk.send(&second, &typed).await.is(303, "");
    }
    let guess = [typed[0], ("_new_password", "somebody's guess"), ("_repeated", "somebody's guess")];
    desk.send(&second, &guess).await.is(401, "value=\"ann\"");
}
