//! Every route of every API against every kind of caller, odd bodies and odd queries. New rows of the tables of routes
//! are tested, too.

use std::collections::BTreeSet;

use hyper::HeaderMap;
use quartermaster_api::router::Route;
use quartermaster_api::{DialectId, Needs};
use quartermaster_core::domain::cluster::builtin_roles;

use super::fixture::{Cluster, PASSWORD, basic};

/// Every route, and its path with something in place of each variable.
fn routes() -> impl Iterator<Item = (DialectId, &'static Route, String)> {
    let filled = |route: &Route| {
        let parts = route.path.split('/').map(|part| if part.starts_with('{') { "7" } else { part });
        parts.collect::<Vec<_>>().join("/")
    };
    let all =
        DialectId::ALL.into_iter().flat_map(|language| language.router().routes().map(move |route| (language, route)));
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
            // some products name the ways in only to those who brought no credential
            assert!(asks || credential.is_some() || matches!(language, DialectId::Immuta | DialectId::Nuix), "{what}");
        }
    }
}

/// What each API says when a right is missing; a 403 can have other reasons.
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
    for (role, rights) in builtin_roles() {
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
