//! Every route of every API against every kind of caller, odd bodies and odd queries. New rows of the tables of routes
//! are tested, too.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use hyper::HeaderMap;
use quartermaster_api::router::Route;
use quartermaster_api::{DialectId, Needs};
use quartermaster_core::domain::cluster::builtin_roles;
use quartermaster_core::domain::state::NEWEST_RULES;

use super::fixture::{Cluster, PASSWORD, basic};

/// Every route, and its path with something in place of each variable.
fn routes() -> impl Iterator<Item = (DialectId, &'static Route, String)> {
    let filled = |route: &Route| {
        let parts = route.path.split('/').map(|part| if part.starts_with('{') { "7" } else { part });
        parts.collect::<Vec<_>>().join("/")
    };
    let all =
        DialectId::ALL.iter().flat_map(|&language| language.router().routes().map(move |route| (language, route)));
    all.map(move |(language, route)| (language, route, filled(route)))
}

/// The only routes that need no credentials: logins, and what Nuix clients ask before they log in.
const PUBLIC: [&str; 9] = [
    "/api/v1/login",
    "/api/v1/login/oidc",
    "/bim/apikey/authenticate",
    "/bim/iam/{iamid}/user/authenticate",
    "/services/auth/login",
    "/svc/about",
    "/svc/authenticatedUsers/login",
    "/svc/licenses",
    "/svc/system/health",
];

#[tokio::test(flavor = "multi_thread")]
async fn only_public_routes_work_without_credentials() {
    let cluster = Cluster::new();
    let public: BTreeSet<&str> =
        routes().filter(|(_, route, _)| route.needs == Needs::Public).map(|(_, route, _)| route.path).collect();
    assert!(public.iter().eq(&PUBLIC), "{public:?}");
    for (language, route, path) in routes() {
        for credential in [None, Some("Bearer nonsense"), Some("nonsense"), Some("Negotiate a b")] {
            let mut headers = HeaderMap::new();
            if let Some(credential) = credential {
                headers.insert("authorization", credential.parse().expect("is a header"));
            }
            let (response, text) = cluster.ask(route.method, &path, headers, "").await;
            let (status, what) = (response.status.as_u16(), format!("{} {path} {credential:?}: {text}", route.method));
            if route.needs == Needs::Public {
                assert!((200..500).contains(&status), "{what}");
                continue;
            }
            assert_eq!(status, 401, "{what}");
            let asks = response.headers.iter().any(|(name, _)| name == "www-authenticate");
            // Some vendors send `WWW-Authenticate` only if the request has no credential.
            assert!(asks || credential.is_some() || matches!(language, DialectId::Immuta | DialectId::Nuix), "{what}");
        }
    }
}

/// Each API's wording for a missing permission. A 403 alone could have other causes.
const NO_RIGHT: [&str; 6] = [
    "not_allowed",
    "is unauthorized for",
    "requires capability",
    "insufficient_permissions",
    "Insufficient permission",
    "or the request requires the",
];

#[tokio::test(flavor = "multi_thread")]
async fn a_role_can_call_exactly_the_routes_of_its_rights() {
    let cluster = Cluster::new();
    for (role, rights) in builtin_roles(NEWEST_RULES) {
        let body = format!("{{\"name\": \"u-{role}\", \"password\": \"{PASSWORD}\", \"roles\": [\"{role}\"]}}");
        let (status, text) = cluster.ask_as("admin", "POST", "/api/v1/users", &body).await;
        assert_eq!(status, 201, "{text}");
        for (_, route, path) in routes() {
            let Needs::Right(right) = route.needs else { continue };
            let (status, text) = cluster.ask_as(&format!("u-{role}"), route.method, &path, "not json").await;
            let no_right = status == 403 && (text.is_empty() || NO_RIGHT.iter().any(|words| text.contains(words)));
            assert_eq!(no_right, !rights.contains(&right), "{role}: {} {path}: {status} {text}", route.method);
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn no_body_or_query_causes_a_5xx() {
    let cluster = Cluster::new();
    let deep = format!("{}1{}", "[".repeat(1_000), "]".repeat(1_000));
    let bodies = [
        "",
        "{",
        "[]",
        "null",
        "{}",
        "\u{0}",
        "7",
        "{\"a\":1}",
        "{\"name\":7}",
        "\"text\"",
        "1e999",
        "{\"a\":1,\"a\":2}",
        &deep,
    ];
    let queries =
        ["limit=-1", "limit=99999999999999999999", "after=%00", "consistency=x", "seq=1.5", "from=x", "all=maybe"];
    for (_, route, path) in routes() {
        for body in bodies {
            for kind in ["application/json", "application/x-www-form-urlencoded", "nonsense"] {
                let mut headers = HeaderMap::new();
                headers.insert("authorization", basic("admin", PASSWORD).parse().expect("is a header"));
                headers.insert("content-type", kind.parse().expect("is a header"));
                let (response, text) = cluster.ask(route.method, &path, headers, body).await;
                let status = response.status.as_u16();
                let fine = status < 500 || (status == 503 && text.contains("not_serving"));
                assert!(fine, "{} {path} {kind} {body:.40}: {status} {text}", route.method);
            }
        }
        for query in queries {
            let (status, text) = cluster.ask_as("admin", route.method, &format!("{path}?{query}"), "").await;
            assert!(status < 500, "{} {path}?{query}: {status} {text}", route.method);
        }
    }
}

/// Returns the requests in one of the client's tables, in the form `GET /api/v1/pools/{}`. They are taken from the
/// source text, because calling a constructor would require sample arguments.
fn client_entries(file: &str, table: &str) -> Vec<String> {
    let source = fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join(file)).expect("the file exists");
    let (_, rows) = source.split_once(&format!("\n{table} {{")).expect("the file contains the table");

    let mut entries = Vec::new();
    for method in ["GET", "POST", "PUT", "PATCH", "DELETE"] {
        let constructor = format!("Request::{}([", method.to_lowercase());
        for call in rows.split(&constructor).skip(1) {
            let (path, _) = call.split_once("])").expect("the path is an array");
            let parts = path.split(", ").map(|part| if part.starts_with('"') { part.trim_matches('"') } else { "{}" });
            entries.push(format!("{method} /api/v1/{}", parts.collect::<Vec<_>>().join("/")));
        }
    }
    entries
}

#[test]
fn the_client_has_exactly_one_entry_for_each_native_route() {
    let tables = [
        ("crates/client/src/request/reads.rs", "reads!", true),
        ("crates/client/src/request/writes.rs", "writes!", false),
    ];

    let mut problems = Vec::new();
    for (file, table, is_read) in tables {
        let mut entries = client_entries(file, table);
        for route in DialectId::Native.router().routes().filter(|route| route.reads() == is_read) {
            let parts = route.path.split('/').map(|part| if part.starts_with('{') { "{}" } else { part });
            let expected = format!("{} {}", route.method, parts.collect::<Vec<_>>().join("/"));
            if let Some(index) = entries.iter().position(|entry| *entry == expected) {
                entries.remove(index);
            } else {
                problems
                    .push(format!("{} {} has no entry: add a row to `{table}` in {file}", route.method, route.path));
            }
        }
        for entry in entries {
            problems.push(format!(
                "{entry} in {file} is a duplicate, is in the wrong table, or has no route: remove it, or add a row to \
                 `ROUTES` in crates/api/src/native/routes.rs"
            ));
        }
    }
    assert!(problems.is_empty(), "{}", problems.join("\n"));
}

#[tokio::test(flavor = "multi_thread")]
async fn every_nuix_route_responds_alike_without_its_prefix() {
    let cluster = Cluster::new();
    let too_large = " ".repeat(2 << 20);
    for (_, route, path) in routes().filter(|(dialect, ..)| *dialect == DialectId::Nuix) {
        let bare = path.strip_prefix("/svc").expect("has the prefix");
        for (user, body) in [("admin", "{}"), ("admin", too_large.as_str()), ("", "")] {
            let mut headers = HeaderMap::new();
            if !user.is_empty() {
                headers.insert("authorization", basic(user, PASSWORD).parse().expect("is a header"));
            }
            let (expected, expected_text) = cluster.ask(route.method, &path, headers.clone(), body).await;
            let (response, text) = cluster.ask(route.method, bare, headers, body).await;
            assert_eq!((response.status, text), (expected.status, expected_text), "{} {bare}", route.method);
        }
    }
}

#[tokio::test]
async fn a_404_names_the_routes_that_differ_only_by_their_prefix() {
    let cluster = Cluster::new();
    for (method, path, expected) in [
        ("GET", "/licenser/stacks/enterprise", Some("/api/v1/stacks/{id} or /services/licenser/stacks/{name}")),
        ("GET", "/api/whoami", Some("/api/v1/whoami")),
        ("GET", "/proxy/api/v1/whoami", Some("/api/v1/whoami")),
        ("PUT", "/api/v1/_license", Some("/_license")),
        ("PUT", "/v2/license", Some("/v1/license")),
        ("GET", "/license/licenseStatus", Some("/admin/license/licenseStatus")),
        ("GET", "/nuix-restful-service/about", Some("/svc/about")),
        ("GET", "/admin/about", Some("/svc/about")),
        ("GET", "/services/about", Some("/svc/about")),
        // None of these would be helped by another prefix.
        ("POST", "/admin/about", None),
        ("GET", "/api/v1", None),
        ("GET", "/api/v1/sessions/text", None),
        ("GET", "/api/v1/pools/web/license", None),
        ("PUT", "/api/v1/dry-run/license", None),
        ("GET", "/services/server/health", None),
    ] {
        let (status, text) = cluster.ask_as("admin", method, path, "").await;
        let suggested = text.split_once("did you mean ").and_then(|(_, rest)| rest.split('?').next());
        assert_eq!((status, suggested), (404, expected), "{method} {path}: {text}");
    }
}

#[tokio::test]
async fn the_older_license_path_of_elasticsearch_is_an_alias() {
    let cluster = Cluster::new();
    cluster.begin();
    for method in ["GET", "DELETE"] {
        let alias = cluster.ask_as("admin", method, "/_xpack/license", "").await;
        assert_eq!(alias.0, 200, "{method}: {}", alias.1);
        assert_eq!(alias, cluster.ask_as("admin", method, "/_license", "").await);
    }
}
