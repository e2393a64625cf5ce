//! The list of routes, and the routes that other pages name.

use std::path::{Path, PathBuf};

use hyper::HeaderMap;
use quartermaster_api::Needs;
use quartermaster_api::native::routes::ROUTES;
use serde_json::Value;

use super::markdown::table;
use super::{check_page, in_repository};
use crate::api::fixture::{Cluster, PASSWORD, basic};

/// Returns the pages below a directory, except for those about the vendors' APIs.
fn pages(directory: &Path) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for entry in std::fs::read_dir(directory).expect("cannot list the manual") {
        let path = entry.expect("cannot list the manual").path();
        if path.is_dir() && !path.ends_with("dialects") {
            found.extend(pages(&path));
        } else if path.extension().is_some_and(|extension| extension == "md") {
            found.push(path);
        }
    }
    found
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
    let mut seen = 0;
    for path in pages(&in_repository("docs")) {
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

#[test]
fn the_page_of_routes_is_current() {
    let mut rows = Vec::new();
    for route in ROUTES {
        let is_about_seats = ["/api/v1/seats", "/api/v1/sessions"].iter().any(|path| route.path.starts_with(path));
        let right = match route.needs {
            Needs::Public => "none",
            // These handlers accept either permission, which the table cannot express.
            Needs::Authenticated if route.method == "GET" && is_about_seats => "view or take_seats",
            Needs::Authenticated | Needs::Job => "login",
            Needs::Right(_) if route.is_for_owners => "view or owner",
            Needs::Right(right) => right.name(),
        };
        let name = format!("`{} {}`", route.method, &route.path["/api/v1".len()..]);
        rows.push([name, right.to_owned(), route.docs.summary.to_owned()]);
    }
    check_page("routes.md", &[("routes", table(["route", "permission", "what it does"], rows))]);
}
