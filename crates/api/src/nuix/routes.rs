//! The route table of this dialect, and the base paths of its routes.

use std::sync::LazyLock;

use super::{handlers, jobs, session};
use crate::Needs;
use crate::router::{Route, Router, async_route, sync_route};

/// Every route, under each of [`BASES`]. The route that starts a function is our addition: the product's own functions
/// work on cases, which a license master does not have.
pub static ROUTES: [Route; 11] = [
    async_route("GET", "/svc/licenses", Needs::Public, |call| Box::pin(handlers::licenses(call))),
    async_route("PUT", "/svc/authenticatedUsers/login", Needs::Public, |call| Box::pin(session::login(call))),
    // A forced logout waits for the session's jobs.
    async_route("DELETE", "/svc/authenticatedUsers/{username}", Needs::Authenticated, |call| {
        Box::pin(session::logout(call))
    })
    .long(),
    async_route("GET", "/svc/about", Needs::Public, |call| Box::pin(handlers::about(call))),
    sync_route("GET", "/svc/system/health", Needs::Public, handlers::health),
    async_route("POST", "/svc/functions", Needs::Authenticated, |call| Box::pin(jobs::start(call))),
    sync_route("GET", "/svc/asyncFunctions", Needs::Job, jobs::list),
    sync_route("GET", "/svc/asyncFunctions/{key}", Needs::Job, jobs::get),
    async_route("DELETE", "/svc/asyncFunctions/{key}", Needs::Authenticated, |call| Box::pin(jobs::stop(call))),
    async_route("PUT", "/svc/asyncFunctions/{key}/status", Needs::Authenticated, |call| {
        Box::pin(jobs::set_status(call))
    }),
    sync_route("GET", "/svc/asyncFunctionsQueue", Needs::Job, jobs::queue),
];

pub(super) static ROUTER: LazyLock<Router> = LazyLock::new(|| Router::new(&ROUTES, 1));

/// The base paths that may replace `/svc` in a route: the product's own and the embedded one, with or without a
/// version.
pub const BASES: [&str; 4] = ["/svc", "/svc/v1", "/nuix-restful-service/svc", "/nuix-restful-service/svc/v1"];

/// The path as in the route table; `None` when it is under none of the base paths.
pub(super) fn without_base(path: &[String]) -> Option<Vec<String>> {
    let path = path.strip_prefix(&["nuix-restful-service".to_owned()]).unwrap_or(path);
    let (svc, rest) = path.split_first().filter(|(svc, _)| *svc == "svc")?;
    let rest = if version(path).is_some() { &rest[1..] } else { rest };
    Some([std::slice::from_ref(svc), rest].concat())
}

/// The API version that a path names, if any: 1 or 2.
pub(super) fn version(path: &[String]) -> Option<u8> {
    let path = path.strip_prefix(&["nuix-restful-service".to_owned()]).unwrap_or(path);
    match path.get(1).map(String::as_str) {
        Some("v1") => Some(1),
        Some("v2") => Some(2),
        Some(_) | None => None,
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
        for base in BASES {
            // Also a user who is called like the path of the login.
            for user in ["corp\\ann@x y", "login"] {
                let path = segments(&format!("{base}/authenticatedUsers/{user}"));
                assert_eq!(version(&path), base.ends_with("v1").then_some(1), "{base}");
                let path = without_base(&path).expect("is a base");
                let (template, names) = ROUTER.find(&path, "DELETE").expect("is a route");
                assert_eq!((template.methods().collect::<Vec<_>>(), &*names[0]), (vec!["DELETE"], user));
            }
        }
        assert_eq!(version(&segments("/svc/v2/about")), Some(2));
        assert_eq!(without_base(&segments("/other/licenses")), None);
    }
}
