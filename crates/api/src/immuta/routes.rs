//! The route table of this dialect.

use std::sync::LazyLock;

use quartermaster_core::domain::account::user::Right;

use super::{handlers, usage};
use crate::Needs;
use crate::router::{Route, Router, async_route, sync_route};

const VIEW: Needs = Needs::Right(Right::View);
const INSTALL: Needs = Needs::Right(Right::InstallLicenses);

/// Every route. `GET` only reads a license, whatever the documentation's curl example for deleting one says.
pub static ROUTES: [Route; 9] = [
    async_route("POST", "/admin/license", INSTALL, |call| Box::pin(handlers::add(call))),
    sync_route("GET", "/admin/license", VIEW, handlers::list)
        .quick_with_few(|state, _| state.accounts.licenses.installed().len()),
    sync_route("GET", "/admin/license/licenseStatus", VIEW, handlers::license_status).quick(),
    sync_route("GET", "/admin/license/usage", INSTALL, usage::usage)
        .quick_with_few(|state, _| state.accounts.users.len()),
    sync_route("GET", "/admin/license/{licenseId}", VIEW, handlers::get).quick(),
    async_route("DELETE", "/admin/license/{licenseId}", INSTALL, |call| Box::pin(handlers::delete(call))),
    async_route("POST", "/bim/apikey/authenticate", Needs::Public, |call| Box::pin(handlers::by_api_key(call))).quick(),
    async_route("POST", "/bim/iam/{iamid}/user/authenticate", Needs::Public, |call| {
        Box::pin(handlers::by_password(call))
    })
    .quick(),
    sync_route("GET", "/bim/rpc/user/current", Needs::Authenticated, handlers::current_user).quick(),
];

pub(super) static ROUTER: LazyLock<Router> = LazyLock::new(|| Router::new(&ROUTES, 0));
