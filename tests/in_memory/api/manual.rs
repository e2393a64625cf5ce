//! The manual names settings, limits and routes that exist, with the values that they have.

use std::collections::BTreeSet;
use std::path::Path;

use hyper::HeaderMap;
use quartermaster_api::Needs;
use quartermaster_api::native::routes::ROUTES;
use quartermaster_core::domain::account::user_group;
use quartermaster_core::domain::cluster::node;
use quartermaster_core::domain::cluster::settings::ChangeSettings;
use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::engine::record::Outcome;
use quartermaster_core::domain::license::issuer_key;
use quartermaster_core::domain::{account, license, pool, seat, slave};
use quartermaster_core::projection::usage::MAX_NAMES_PER_DAY;
use quartermaster_server::config::Settings as NodeSettings;
use quartermaster_testkit::world::World;
use serde_json::Value;

use super::fixture::{Cluster, PASSWORD, basic};

fn page(name: &str) -> String {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(name);
    std::fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

/// A number as the manual writes it.
fn written(number: usize) -> String {
    let digits = number.to_string();
    let groups: Vec<&str> =
        digits.as_bytes().rchunks(3).rev().map(|group| std::str::from_utf8(group).expect("digits")).collect();
    groups.join(",")
}

#[test]
fn the_manual_lists_exactly_the_node_settings() {
    let page = page("docs/configuration.md");
    let table = page.split("| key | default |").nth(1).and_then(|rest| rest.split("\n\n").next()).expect("a table");
    let keys = table.lines().filter(|line| line.starts_with("| `")).filter_map(|line| line.split('|').nth(1));
    let keys: BTreeSet<&str> = keys.flat_map(|cell| cell.split(',')).map(|key| key.trim().trim_matches('`')).collect();
    let names = NodeSettings::names();
    assert_eq!(keys, names.iter().map(String::as_str).collect());
}

#[test]
fn limits_are_those_of_the_code() {
    let page = page("docs/sizing.md");
    for (row, limit) in [
        ("installed licenses", license::MAX_LICENSES),
        ("pools", pool::MAX_POOLS),
        ("slaves listed in one pool", pool::MAX_NAMED_SLAVES),
        ("users", account::MAX_USERS),
        ("roles", account::MAX_ROLES),
        ("user groups", user_group::MAX_USER_GROUPS),
        ("members per user group", user_group::MAX_GROUP_MEMBERS),
        ("tokens", account::MAX_TOKENS),
        ("tokens per user", account::MAX_TOKENS_PER_USER),
        ("issuer keys", issuer_key::MAX_ISSUER_KEYS),
        ("seats in use", seat::MAX_SESSIONS),
        ("seats per user", seat::MAX_SEATS_PER_USER),
        ("seat types", seat::MAX_SEAT_TYPES),
        ("waiting clients per seat type", seat::MAX_QUEUE_LENGTH as usize),
        ("unused join tickets", node::MAX_TICKETS),
        ("usage reports per batch", slave::MAX_REPORTS_PER_INTENT),
        ("rows per usage report", slave::MAX_ROWS_PER_REPORT),
        ("distinct names per day and dimension in the usage history", MAX_NAMES_PER_DAY),
    ] {
        let line = format!("| {row} | {}", written(limit));
        assert!(page.contains(&line), "docs/sizing.md has no {line}");
    }
}

#[test]
fn cluster_settings_have_the_ranges_of_the_manual() {
    type Change = fn(u64) -> ChangeSettings;
    const NONE: ChangeSettings = ChangeSettings {
        zone: None,
        retention_days: None,
        retention_bytes: None,
        report_interval_ms: None,
        silent_after_ms: None,
        squash_threshold: None,
        lockout_failures: None,
        lockout_ms: None,
        session_ms: None,
    };
    const MINUTE: u64 = 60_000;
    const DAY: u64 = 24 * 60 * MINUTE;
    let rows: [(&str, u64, u64, Change); 8] = [
        ("`--retention-days` | 35 | 4 to 400", 4, 400, |n| ChangeSettings { retention_days: Some(n as u32), ..NONE }),
        ("`--retention-bytes` | 64GB | 64MB to 1PB", 64 << 20, 1 << 50, |n| ChangeSettings {
            retention_bytes: Some(n),
            ..NONE
        }),
        ("`--report-interval` | 1m | 1s to 1h", 1_000, 60 * MINUTE, |n| ChangeSettings {
            report_interval_ms: Some(n),
            ..NONE
        }),
        ("`--silent-after` | 15m | 1s to 30d", 1_000, 30 * DAY, |n| ChangeSettings {
            silent_after_ms: Some(n),
            ..NONE
        }),
        ("`--squash-threshold` | 2000 | 1 to 10,000", 1, 10_000, |n| ChangeSettings {
            squash_threshold: Some(n as u32),
            ..NONE
        }),
        ("`--lockout-failures` | 5 | 1 to 1,000", 1, 1_000, |n| ChangeSettings {
            lockout_failures: Some(n as u32),
            ..NONE
        }),
        ("`--lockout` | 15m | 1s to 1d", 1_000, DAY, |n| ChangeSettings { lockout_ms: Some(n), ..NONE }),
        ("`--session` | 12h | 1m to 30d", MINUTE, 30 * DAY, |n| ChangeSettings { session_ms: Some(n), ..NONE }),
    ];
    let page = page("docs/configuration.md");
    let mut world = World::new();
    for (row, least, most, change) in rows {
        assert!(page.contains(row), "docs/configuration.md has no {row}");
        for (number, good) in [(least - 1, false), (least, true), (most, true), (most + 1, false)] {
            let outcome =
                world.run(world.admin(), Command::ChangeSettings { settings: change(number), schedule: None });
            assert_eq!(matches!(outcome, Outcome::Done(_)), good, "{row}: {number}");
        }
    }
}

#[tokio::test]
async fn every_route_that_the_manual_names_is_documented() {
    let mut headers = HeaderMap::new();
    headers.insert("authorization", basic("admin", PASSWORD).parse().expect("a value"));
    let (_, document) = Cluster::new().ask("GET", "/api/v1/openapi.json", headers, "").await;
    let document: Value = serde_json::from_str(&document).expect("JSON");
    let known: Vec<Vec<&str>> =
        document["paths"].as_object().expect("paths").keys().map(|path| path.split('/').collect()).collect();
    let fits = |path: &str| {
        let path: Vec<&str> = path.split('/').collect();
        let same = |(one, other): (&&str, &&str)| one == other || other.starts_with('{');
        known.iter().any(|known| known.len() == path.len() && path.iter().zip(known).all(same))
    };
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("docs");
    let pages = std::fs::read_dir(folder).expect("the manual").map(|page| page.expect("a page").path());
    let mut seen = 0;
    for path in pages.filter(|path| path.extension().is_some_and(|end| end == "md")) {
        let text = std::fs::read_to_string(&path).expect("a page");
        for (at, _) in text.match_indices("/api/v1/") {
            let ends = |letter: char| !(letter.is_ascii_alphanumeric() || "/-_.{}".contains(letter));
            let route = text[at..].split(ends).next().expect("a route").trim_end_matches(['/', '.']);
            seen += 1;
            assert!(fits(route), "{}: {route}", path.display());
        }
    }
    assert!(seen > 5, "{seen} routes");
}

/// `UPDATE=1` writes the page.
#[test]
fn the_list_of_routes_is_that_of_the_route_table() {
    let mut list = "# Routes\n\nThe routes of the [API](api.md), below `/api/v1`, with the [permission](security.md#roles-and-rights) \
                    that each needs. \"Login\"\nis any valid credential.\n\n| route | permission | what it does |\n|---|---|---|\n"
        .to_owned();
    for route in ROUTES {
        let is_about_seats = ["/api/v1/seats", "/api/v1/sessions"].iter().any(|path| route.path.starts_with(path));
        let right = match route.needs {
            Needs::Public => "none",
            // These handlers accept either right, which the table cannot express.
            Needs::Authenticated if route.method == "GET" && is_about_seats => "view or take_seats",
            Needs::Authenticated | Needs::Job => "login",
            Needs::Right(_) if route.is_for_owners => "view or [owner](security.md#pool-owners)",
            Needs::Right(right) => right.name(),
        };
        list +=
            &format!("| `{} {}` | {right} | {} |\n", route.method, &route.path["/api/v1".len()..], route.docs.summary);
    }
    if std::env::var_os("UPDATE").is_some() {
        std::fs::write(Path::new(env!("CARGO_MANIFEST_DIR")).join("docs/routes.md"), &list).expect("written");
    }
    assert_eq!(page("docs/routes.md"), list);
}
