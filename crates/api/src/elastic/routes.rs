//! The route table of this dialect. It drives parsing, permissions and metrics.
//!
//! `permission` is the name of Elasticsearch's action, which errors quote. `vendor_query` lists the query parameters
//! that a route accepts besides the common ones. `docs/dialects/elastic.md` documents the table.

use std::sync::LazyLock;

use quartermaster_core::domain::account::user::Right;

use super::{handlers, nodes};
use crate::Needs;
use crate::router::{Route, Router, async_route, sync_route};

const READ: Needs = Needs::Right(Right::View);
const WRITE: Needs = Needs::Right(Right::InstallLicenses);
const PUT: &[&str] = &["acknowledge", "master_timeout", "timeout"];
const TIMES: &[&str] = &["master_timeout", "timeout"];
const TRIAL: &[&str] = &["acknowledge", "master_timeout", "timeout", "type"];

const fn root(method: &'static str) -> Route {
    sync_route(method, "/", READ, handlers::root).quick().permission("cluster:monitor/main")
}

const fn get(path: &'static str) -> Route {
    sync_route("GET", path, READ, handlers::get)
        .quick()
        .permission("cluster:monitor/xpack/license/get")
        .vendor_query(&["accept_enterprise", "local", "master_timeout"])
}

const fn put(method: &'static str, path: &'static str) -> Route {
    async_route(method, path, WRITE, |call| Box::pin(handlers::put(call)))
        .permission("cluster:admin/xpack/license/put")
        .vendor_query(PUT)
}

const fn delete(path: &'static str) -> Route {
    async_route("DELETE", path, WRITE, |call| Box::pin(handlers::delete(call)))
        .permission("cluster:admin/xpack/license/delete")
        .vendor_query(TIMES)
}

const fn start_basic(path: &'static str) -> Route {
    async_route("POST", path, WRITE, |call| Box::pin(handlers::start_basic(call)))
        .permission("cluster:admin/xpack/license/start_basic")
        .vendor_query(PUT)
}

const fn start_trial(path: &'static str) -> Route {
    async_route("POST", path, WRITE, |call| Box::pin(handlers::start_trial(call)))
        .permission("cluster:admin/xpack/license/start_trial")
        .vendor_query(TRIAL)
}

const fn nodes_info(path: &'static str) -> Route {
    sync_route("GET", path, READ, nodes::nodes)
        .quick()
        .permission("cluster:monitor/nodes/info")
        .vendor_query(&["flat_settings", "timeout"])
}

/// Every route.
pub static ROUTES: [Route; 23] = [
    root("GET"),
    root("HEAD"),
    get("/_license"),
    put("PUT", "/_license"),
    put("POST", "/_license"),
    delete("/_license"),
    // Elasticsearch has removed this older path, but monitoring plugins still use it.
    get("/_xpack/license"),
    put("PUT", "/_xpack/license"),
    put("POST", "/_xpack/license"),
    delete("/_xpack/license"),
    start_basic("/_xpack/license/start_basic"),
    start_trial("/_xpack/license/start_trial"),
    sync_route("GET", "/_license/basic_status", WRITE, handlers::basic_status)
        .quick()
        .permission("cluster:admin/xpack/license/basic_status"),
    sync_route("GET", "/_license/trial_status", WRITE, handlers::trial_status)
        .quick()
        .permission("cluster:admin/xpack/license/trial_status"),
    start_basic("/_license/start_basic"),
    start_trial("/_license/start_trial"),
    sync_route("GET", "/_xpack", READ, handlers::xpack)
        .quick()
        .permission("cluster:monitor/xpack/info")
        .vendor_query(&["accept_enterprise", "categories", "master_timeout"]),
    nodes_info("/_nodes"),
    nodes_info("/_nodes/_all/http"),
    nodes_info("/_nodes/http"),
    nodes_info("/_nodes/{nodes}"),
    nodes_info("/_nodes/{nodes}/{metrics}"),
    nodes_info("/_nodes/{nodes}/info/{metrics}"),
];

pub(super) static ROUTER: LazyLock<Router> = LazyLock::new(|| Router::new(&ROUTES, 0));
