//! The route table of this dialect.

use std::sync::LazyLock;

use quartermaster_core::domain::account::user::Right;

use super::{handlers, usage};
use crate::api::Needs;
use crate::api::router::{Route, Router, later, now};

const VIEW: Needs = Needs::Right(Right::View);
const INSTALL: Needs = Needs::Right(Right::InstallLicenses);

/// Every route. `GET` only reads a license, whatever the documentation's curl example for deleting one says.
pub static ROUTES: [Route; 9] = [
    later("POST", "/admin/license", INSTALL, |call| Box::pin(handlers::add(call))),
    now("GET", "/admin/license", VIEW, handlers::list),
    now("GET", "/admin/license/licenseStatus", VIEW, handlers::license_status),
    now("GET", "/admin/license/usage", INSTALL, usage::usage),
    now("GET", "/admin/license/{licenseId}", VIEW, handlers::get),
    later("DELETE", "/admin/license/{licenseId}", INSTALL, |call| Box::pin(handlers::delete(call))),
    later("POST", "/bim/apikey/authenticate", Needs::Public, |call| Box::pin(handlers::by_api_key(call))),
    later("POST", "/bim/iam/{iamid}/user/authenticate", Needs::Public, |call| Box::pin(handlers::by_password(call))),
    now("GET", "/bim/rpc/user/current", Needs::Authenticated, handlers::current_user),
];

pub(super) static ROUTER: LazyLock<Router> = LazyLock::new(|| Router::new(&ROUTES, 0));
