//! The route table of this dialect, and the base paths of its routes.

use std::sync::LazyLock;

use super::{handlers, jobs, session};
use crate::Needs;
use crate::router::{Route, Router, async_route, sync_route};

pub(super) const HEALTH: &str = "/svc/system/health";

/// Every route. Each is also served under the other base paths, and without one. The route that starts a function is
/// our addition: Nuix's own functions work on cases, which a license master does not have.
pub static ROUTES: [Route; 11] = [
    async_route("GET", "/svc/licenses", Needs::Public, |call| Box::pin(handlers::licenses(call)))
        .quick_with_few(|state, _| state.seats.types.len()),
    async_route("PUT", "/svc/authenticatedUsers/login", Needs::Public, |call| Box::pin(session::login(call))).quick(),
    // A forced logout waits for the session's jobs.
    async_route("DELETE", "/svc/authenticatedUsers/{username}", Needs::Authenticated, |call| {
        Box::pin(session::logout(call))
    })
    .quick()
    .stale_view()
    .long(),
    async_route("GET", "/svc/about", Needs::Public, |call| Box::pin(handlers::about(call))).quick(),
    sync_route("GET", HEALTH, Needs::Public, handlers::health).quick(),
    async_route("POST", "/svc/functions", Needs::Authenticated, |call| Box::pin(jobs::start(call))).quick(),
    sync_route("GET", "/svc/asyncFunctions", Needs::Job, jobs::list).quick_with_few(jobs::count),
    sync_route("GET", "/svc/asyncFunctions/{key}", Needs::Job, jobs::get).quick(),
    async_route("DELETE", "/svc/asyncFunctions/{key}", Needs::Authenticated, |call| Box::pin(jobs::stop(call))).quick(),
    async_route("PUT", "/svc/asyncFunctions/{key}/status", Needs::Authenticated, |call| {
        Box::pin(jobs::set_status(call))
    })
    .quick(),
    sync_route("GET", "/svc/asyncFunctionsQueue", Needs::Job, jobs::queue).quick_with_few(jobs::count),
];

pub(super) static ROUTER: LazyLock<Router> = LazyLock::new(|| Router::new(&ROUTES, 1));

/// Returns the path as it is in the route table.
pub(super) fn table_path(path: &[String]) -> Vec<String> {
    let (_, rest) = split_base(path);
    [["svc".to_owned()].as_slice(), rest].concat()
}

/// Returns the API version that a path names, if any: 1 or 2.
pub(super) fn version(path: &[String]) -> Option<u8> {
    split_base(path).0
}

/// Returns the version in a path's base, and the segments after the base. The base is that of Nuix or of the
/// embedded service, with or without a version. A path may also have no base at all.
fn split_base(path: &[String]) -> (Option<u8>, &[String]) {
    let rest = match path {
        [service, svc, rest @ ..] if service == "nuix-restful-service" && svc == "svc" => rest,
        [svc, rest @ ..] if svc == "svc" => rest,
        _ => return (None, path),
    };
    match rest {
        [version, rest @ ..] if version == "v1" => (Some(1), rest),
        [version, rest @ ..] if version == "v2" => (Some(2), rest),
        _ => (None, rest),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn segments(path: &str) -> Vec<String> {
        path.trim_start_matches('/').split('/').map(str::to_owned).collect()
    }

    #[test]
    fn every_base_leads_to_the_same_routes() {
        for base in ["", "/svc", "/svc/v1", "/nuix-restful-service/svc", "/nuix-restful-service/svc/v1"] {
            // A user may have the same name as the login's path or a version.
            for user in ["corp\\ann@x y", "login", "v1"] {
                let path = segments(&format!("{base}/authenticatedUsers/{user}"));
                assert_eq!(version(&path), base.ends_with("v1").then_some(1), "{base}");
                let (template, names) = ROUTER.find(&table_path(&path), "DELETE").expect("is a route");
                assert_eq!((template.methods().collect::<Vec<_>>(), &*names[0]), (vec!["DELETE"], user));
            }
        }
        assert_eq!(version(&segments("/svc/v2/about")), Some(2));
        assert!(ROUTER.find(&table_path(&segments("/other/licenses")), "GET").is_none());
    }
}
