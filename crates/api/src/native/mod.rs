//! The native JSON API, `/api/v1`. It is implemented as a dialect, so that it shares the pipeline, metrics and tests with
//! the vendor-compatible APIs.

mod as_of;
mod errors;
mod explain;
mod handlers;
pub mod journal_view;
pub mod openapi;
mod parameters;
pub mod routes;
pub mod schema;
mod times;
mod views;

pub use errors::not_on_metrics_port;
pub use handlers::account::oidc::missing_providers;
pub use handlers::attention::public_attention;
pub use handlers::cluster::settings::default_settings;
use hyper::StatusCode;
use quartermaster_core::domain::refusal::Refusal;

use super::error::ApiError;
use super::request::Head;
use super::response::Response;
use super::router::{self, Result, Route, Router, Template};
use super::{Call, Context, Dialect, enum_parameters};

/// The path segment after `/api/v1` that requests a dry run. A 0.1 node responds to it with 404, whereas it would ignore
/// `dry_run=true` and apply the change.
const DRY_RUN: &str = "dry-run";

/// The dialect of `/api/v1`.
pub struct Native;

static OPTIONS: Route =
    router::options(|call| Ok(Response::empty(StatusCode::NO_CONTENT).with("allow", call.path_param(0))));

impl Dialect for Native {
    const NAME: &'static str = "native";
    const PREFIXES: &'static [&'static str] = &["api"];
    const HAS_OWN_DEADLINES: bool = true;
    const OPTIONS: Option<&'static Route> = Some(&OPTIONS);

    fn router() -> &'static Router {
        &routes::ROUTER
    }

    fn allow(template: &Template) -> String {
        router::allow_with_head_and_options(template)
    }

    fn prepare(_cx: &Context, head: &mut Head) -> Result<()> {
        if head.path.get(2).is_some_and(|segment| segment == DRY_RUN) {
            head.path.remove(2);
            head.dry_run = true;
        }
        let writes = !matches!(head.method.as_str(), "GET" | "HEAD");
        head.dry_run = writes && (head.dry_run || head.flag("dry_run")?);
        Ok(())
    }

    fn is_long(head: &Head) -> bool {
        as_of::is_requested(head) || (head.dry_run && handlers::dry_run::replay::is_requested(head))
    }

    async fn respond(call: &mut Call) -> Result {
        // The rare branches are boxed, so that they do not enlarge the future of every request.
        let result = if as_of::is_requested(&call.head) {
            Box::pin(as_of::respond(call)).await
        } else if call.head.dry_run || handlers::dry_run::replay::is_requested(&call.head) {
            Box::pin(handlers::dry_run::respond(call)).await
        } else {
            call.handle().await
        };
        let response = match result {
            Err(error @ ApiError::Refused(Refusal::NoAccountSeat { .. })) => {
                return Box::pin(errors::with_expired_license(call, error)).await;
            }
            other => handlers::license::warnings::add(call, other?),
        };
        handlers::with_age(call, enum_parameters::with_warnings(call.route, &call.head, response))
    }

    fn error(head: &Head, error: &ApiError) -> Response {
        errors::response(head, error)
    }
}
