//! Redis Enterprise's license API: `GET` and `PUT` of one signed text block. `docs/dialects/redis.md` describes the
//! wire format and the deviations.

mod errors;
mod gauges;
mod handlers;

use std::sync::LazyLock;

pub use gauges::gauges;
use hyper::StatusCode;
use quartermaster_core::domain::account::user::Right;

use super::error::ApiError;
use super::request::Head;
use super::response::Response;
use super::router::{self, Route, Router, Template, async_route};
use super::{Dialect, Needs};

/// The dialect.
pub struct Redis;

const fn get(path: &'static str) -> Route {
    async_route("GET", path, Needs::Right(Right::View), |call| Box::pin(handlers::get(call)))
        .quick()
        .permission("view_license")
}

const fn put(path: &'static str) -> Route {
    async_route("PUT", path, Needs::Right(Right::InstallLicenses), |call| Box::pin(handlers::put(call)))
        .permission("install_new_license")
        .vendor_query(&["dry_run"])
}

/// Every route. The documentation's request lines say `/license`, its tables `/v1/license`.
pub static ROUTES: [Route; 4] = [get("/v1/license"), put("/v1/license"), get("/license"), put("/license")];

static ROUTER: LazyLock<Router> = LazyLock::new(|| Router::new(&ROUTES, 0));

/// The route for `OPTIONS`. The pipeline passes the allowed methods as its first path parameter.
static OPTIONS: Route =
    router::options(|call| Ok(Response::empty(StatusCode::NO_CONTENT).with("allow", call.path_param(0))));

impl Dialect for Redis {
    const NAME: &'static str = "redis";
    const PREFIXES: &'static [&'static str] = &["v1", "license"];
    const OPTIONS: Option<&'static Route> = Some(&OPTIONS);

    fn router() -> &'static Router {
        &ROUTER
    }

    fn allow(template: &Template) -> String {
        router::allow_with_head_and_options(template)
    }

    fn error(head: &Head, error: &ApiError) -> Response {
        errors::response(head, error)
    }
}
