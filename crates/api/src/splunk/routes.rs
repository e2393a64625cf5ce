//! The table of all endpoints: those of Splunk Enterprise 6.2, plus those that later clients call. It drives parsing,
//! rights, arguments and `eai:attributes`, and a test compares it with `docs/dialects/splunk.md`.
//!
//! The table is generated: each [`Collection`] gets the endpoints for reading and for writing that its
//! [`Kind`] supports.

use std::sync::LazyLock;

use quartermaster_core::domain::account::user::Right;

use super::handlers;
use crate::Needs;
use crate::error::BadRequest;
use crate::request::Head;
use crate::router::{Effort, Route, Router, async_route};

/// The kind of entries in a collection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// License groups, each of which says which stacks work together.
    Groups,
    /// Installed licenses of all groups.
    Licenses,
    /// This license master as a slave of its own.
    LocalSlave,
    /// Messages for the operator.
    Messages,
    /// Pools, which are shares of a stack.
    Pools,
    /// The slaves that reported.
    Slaves,
    /// Stacks, which are sums of licenses.
    Stacks,
    /// Today's total usage.
    Usage,
    /// The server itself.
    ServerInfo,
    /// The collections of the licenser.
    Endpoints,
    /// The caller's account.
    CurrentUser,
    /// Accounts: all for callers who manage users, else their own.
    Users,
}

/// A collection under the name that a client uses for it.
#[derive(Debug, PartialEq, Eq)]
pub struct Collection {
    pub kind: Kind,
    /// The path after `/services/`.
    pub path: &'static str,
    /// The feed's title.
    pub title: &'static str,
    /// True if its entries' links have the namespace `nobody/system`.
    pub namespaced: bool,
    /// Relations of its entries beyond `alternate`.
    pub links: &'static [&'static str],
}

/// The collections of the licenser.
static LICENSER: [Collection; 10] = [
    Collection {
        kind: Kind::Groups,
        path: "licenser/groups",
        title: "groups",
        namespaced: false,
        links: &["list", "edit"],
    },
    Collection {
        kind: Kind::Licenses,
        path: "licenser/licenses",
        title: "licenses",
        namespaced: false,
        links: &["list", "remove"],
    },
    Collection {
        kind: Kind::LocalSlave,
        path: "licenser/localslave",
        title: "localslave",
        namespaced: false,
        links: &["list", "edit"],
    },
    Collection {
        kind: Kind::LocalSlave,
        path: "licenser/localpeer",
        title: "localpeer",
        namespaced: false,
        links: &["list", "edit"],
    },
    Collection {
        kind: Kind::Messages,
        path: "licenser/messages",
        title: "licensermessages",
        namespaced: false,
        links: &["list"],
    },
    Collection {
        kind: Kind::Pools,
        path: "licenser/pools",
        title: "pools",
        namespaced: true,
        links: &["list", "_reload", "edit", "remove"],
    },
    Collection { kind: Kind::Slaves, path: "licenser/slaves", title: "slaves", namespaced: true, links: &["list"] },
    Collection { kind: Kind::Slaves, path: "licenser/peers", title: "peers", namespaced: true, links: &["list"] },
    Collection { kind: Kind::Stacks, path: "licenser/stacks", title: "stacks", namespaced: false, links: &["list"] },
    Collection { kind: Kind::Usage, path: "licenser/usage", title: "usage", namespaced: false, links: &["list"] },
];

/// The server itself, which has no `licenser` in its path.
static SERVER: Collection = Collection {
    kind: Kind::ServerInfo,
    path: "server/info",
    title: "server-info",
    namespaced: false,
    links: &["list"],
};

/// The list of all collections of the licenser.
static DIRECTORY: Collection =
    Collection { kind: Kind::Endpoints, path: "licenser", title: "licenser", namespaced: false, links: &["list"] };

/// Accounts. Clients ask for their own, to see whether their session is valid and what it may do.
static ACCOUNTS: [Collection; 2] = [
    Collection {
        kind: Kind::CurrentUser,
        path: "authentication/current-context",
        title: "current-context",
        namespaced: false,
        links: &["list"],
    },
    Collection { kind: Kind::Users, path: "authentication/users", title: "users", namespaced: false, links: &["list"] },
];

/// Returns the names of the licenser's collections.
pub(super) fn licenser_endpoints() -> impl Iterator<Item = &'static str> {
    LICENSER.iter().filter_map(|collection| collection.path.strip_prefix("licenser/"))
}

/// An argument of an endpoint, beside those that every endpoint takes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Arg {
    pub name: &'static str,
    /// True if the request is refused without it.
    pub required: bool,
}

const fn required(name: &'static str) -> Arg {
    Arg { name, required: true }
}

const fn optional(name: &'static str) -> Arg {
    Arg { name, required: false }
}

/// Arguments of `POST licenser/groups/{name}`.
pub const GROUP_ARGS: &[Arg] = &[required("is_active")];
/// Arguments of `POST licenser/licenses`; `name` is required where there is no `payload`.
pub const LICENSE_ARGS: &[Arg] = &[required("name"), optional("payload")];
/// Arguments of `POST licenser/pools` (`peers` since version 9).
pub const NEW_POOL_ARGS: &[Arg] = &[
    required("name"),
    required("quota"),
    required("stack_id"),
    optional("description"),
    optional("peers"),
    optional("slaves"),
];
/// Arguments of `POST licenser/pools/{name}` (`peers` since version 9).
pub const POOL_ARGS: &[Arg] = &[
    optional("append_peers"),
    optional("append_slaves"),
    optional("description"),
    optional("peers"),
    optional("quota"),
    optional("slaves"),
];
/// Arguments of `POST licenser/localslave` (`manager_uri` since version 9).
pub const LOCAL_ARGS: &[Arg] = &[optional("manager_uri"), optional("master_uri")];
/// Arguments of a login.
pub const LOGIN_ARGS: &[Arg] = &[optional("cookie"), optional("password"), optional("username")];
/// Arguments that `licenser/slaves/{name}` has but clients should not use.
pub const SLAVE_ARGS: &[Arg] = &[optional("poolid"), optional("stackid")];

/// Arguments of every list ("pagination and filtering parameters").
pub const LIST_ARGS: [&str; 8] = ["count", "f", "offset", "search", "sort_dir", "sort_key", "sort_mode", "summarize"];
/// Arguments of every endpoint.
pub const COMMON_ARGS: [&str; 2] = ["consistency", "output_mode"];

/// The operation of an endpoint.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Action {
    /// Exchanges a name and a password for a session key.
    Login,
    /// Lists entries.
    List,
    /// Shows one entry.
    Show,
    /// Shows the arguments that create an entry.
    New,
    /// Does nothing, because there is nothing to reload: clients always see the current state.
    Reload,
    /// Like `Reload`, for one entry.
    ReloadOne,
    /// Shows who may do what with an entry.
    Acl,
    /// Makes a group the active one.
    Activate,
    /// Installs a license.
    AddLicense,
    /// Removes a license.
    RemoveLicense,
    /// Creates a pool.
    CreatePool,
    /// Changes a pool.
    EditPool,
    /// Deletes a pool.
    DeletePool,
    /// Sets the master of this license master, which can only be itself.
    EditLocal,
}

/// The position of an endpoint's path within its collection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Shape {
    /// The collection itself.
    Collection,
    /// `_new` under it.
    New,
    /// `_reload` under it.
    Reload,
    /// An entry.
    Entry,
    /// `_reload` under an entry.
    EntryReload,
    /// `acl` under an entry.
    Acl,
}

/// One endpoint: its route, and what only this dialect needs to know about it.
#[derive(Debug)]
pub struct Endpoint {
    pub route: Route,
    /// The collection; `None` for the login.
    pub collection: Option<&'static Collection>,
    pub shape: Shape,
    pub action: Action,
    /// The arguments specific to this endpoint.
    pub takes: &'static [Arg],
}

/// Every endpoint there is.
pub static ENDPOINTS: LazyLock<Vec<Endpoint>> = LazyLock::new(all_endpoints);

pub(super) static ROUTER: LazyLock<Router> =
    LazyLock::new(|| Router::new(ENDPOINTS.iter().map(|endpoint| &endpoint.route), 2));

/// Returns the endpoint of a route.
///
/// # Panics
/// Never: the router has only the routes of endpoints.
pub(super) fn endpoint(route: &'static Route) -> &'static Endpoint {
    ENDPOINTS.iter().find(|endpoint| std::ptr::eq(&raw const endpoint.route, route)).expect("a route has an endpoint")
}

/// Returns the path as in the route table. The namespace in `/servicesNS/{user}/{app}/…` is dropped, because it changes
/// nothing but the URL. A `+` is a space, because clients encode names that way.
///
/// # Errors
/// Fails if the decoded path is not UTF-8.
pub(super) fn path(head: &Head) -> Result<Vec<String>, BadRequest> {
    let mut segments = head.path_with_blanks().ok_or(BadRequest::NotUtf8)?;
    if segments.len() > 2 && segments[0] == "servicesNS" {
        segments.drain(1..3);
        "services".clone_into(&mut segments[0]);
    }
    Ok(segments)
}

/// Returns an endpoint of a request's path, whatever its method.
fn endpoint_at_path(head: &Head) -> Option<&'static Endpoint> {
    let (template, _) = ROUTER.find(&path(head).ok()?, head.method.as_str())?;
    template.methods().next().and_then(|method| template.route(method)).map(endpoint)
}

/// Returns true if a path is that of a collection, where the error for a wrong method differs from that of other paths.
pub(super) fn is_collection(head: &Head) -> bool {
    endpoint_at_path(head).is_some_and(|endpoint| endpoint.shape == Shape::Collection)
}

/// Returns true if a request is a login.
pub(super) fn is_login(head: &Head) -> bool {
    head.method == hyper::Method::POST && endpoint_at_path(head).is_some_and(|endpoint| endpoint.collection.is_none())
}

impl Collection {
    /// Returns the right that changing its entries needs; `None` where nothing can be changed.
    #[must_use]
    pub fn write_right(&self) -> Option<Right> {
        match self.kind {
            Kind::Groups | Kind::Pools => Some(Right::EditPools),
            Kind::Licenses => Some(Right::InstallLicenses),
            Kind::LocalSlave => Some(Right::ManageCluster),
            Kind::Messages
            | Kind::Slaves
            | Kind::Stacks
            | Kind::Usage
            | Kind::ServerInfo
            | Kind::Endpoints
            | Kind::CurrentUser
            | Kind::Users => None,
        }
    }

    /// Relations of the feed: what clients may do with the collection.
    #[must_use]
    pub fn feed_links(&self) -> &'static [&'static str] {
        match self.kind {
            Kind::Licenses => &["create"],
            Kind::Pools => &["create", "_reload"],
            Kind::Groups
            | Kind::LocalSlave
            | Kind::Messages
            | Kind::Slaves
            | Kind::Stacks
            | Kind::Usage
            | Kind::ServerInfo
            | Kind::Endpoints
            | Kind::CurrentUser
            | Kind::Users => &[],
        }
    }

    /// Returns the arguments that create an entry.
    #[must_use]
    pub fn new_args(&self) -> &'static [Arg] {
        match self.kind {
            Kind::Licenses => LICENSE_ARGS,
            Kind::Pools => NEW_POOL_ARGS,
            Kind::Groups
            | Kind::LocalSlave
            | Kind::Messages
            | Kind::Slaves
            | Kind::Stacks
            | Kind::Usage
            | Kind::ServerInfo
            | Kind::Endpoints
            | Kind::CurrentUser
            | Kind::Users => &[],
        }
    }

    /// Returns the arguments that change an entry.
    #[must_use]
    pub fn edit_args(&self) -> &'static [Arg] {
        match self.kind {
            Kind::Groups => GROUP_ARGS,
            Kind::LocalSlave => LOCAL_ARGS,
            Kind::Pools => POOL_ARGS,
            Kind::Licenses
            | Kind::Messages
            | Kind::Slaves
            | Kind::Stacks
            | Kind::Usage
            | Kind::ServerInfo
            | Kind::Endpoints
            | Kind::CurrentUser
            | Kind::Users => &[],
        }
    }
}

const fn new_route(method: &'static str, path: &'static str, needs: Needs) -> Route {
    async_route(method, path, needs, |call| Box::pin(handlers::handle(call)))
}

fn all_endpoints() -> Vec<Endpoint> {
    let mut endpoints = vec![Endpoint {
        route: new_route("POST", "/services/auth/login", Needs::Public).quick(),
        collection: None,
        shape: Shape::Collection,
        action: Action::Login,
        takes: LOGIN_ARGS,
    }];
    for collection in LICENSER.iter().chain([&SERVER, &DIRECTORY]).chain(&ACCOUNTS) {
        add_read_endpoints(&mut endpoints, collection);
        add_write_endpoints(&mut endpoints, collection);
    }
    endpoints
}

fn add_read_endpoints(endpoints: &mut Vec<Endpoint>, collection: &'static Collection) {
    let read_args: &'static [Arg] = if collection.kind == Kind::Slaves { SLAVE_ARGS } else { &[] };
    let mut add = |method, shape, action, takes| endpoints.push(endpoint_of(collection, method, shape, action, takes));
    add("GET", Shape::Collection, Action::List, read_args);
    if collection.kind == Kind::Endpoints {
        return;
    }

    add("GET", Shape::Entry, Action::Show, read_args);
    if matches!(collection.kind, Kind::ServerInfo | Kind::CurrentUser | Kind::Users) {
        return;
    }

    add("GET", Shape::New, Action::New, &[]);
    for method in ["GET", "POST"] {
        add(method, Shape::Reload, Action::Reload, &[]);
        add(method, Shape::EntryReload, Action::ReloadOne, &[]);
    }
    add("GET", Shape::Acl, Action::Acl, &[]);
}

fn add_write_endpoints(endpoints: &mut Vec<Endpoint>, collection: &'static Collection) {
    let new_args = collection.new_args();
    let edit_args = collection.edit_args();
    let mut add = |method, shape, action, takes| endpoints.push(endpoint_of(collection, method, shape, action, takes));
    match collection.kind {
        Kind::Groups => add("POST", Shape::Entry, Action::Activate, edit_args),
        Kind::Licenses => {
            add("POST", Shape::Collection, Action::AddLicense, new_args);
            add("DELETE", Shape::Entry, Action::RemoveLicense, &[]);
        }
        Kind::Pools => {
            add("POST", Shape::Collection, Action::CreatePool, new_args);
            add("POST", Shape::Entry, Action::EditPool, edit_args);
            add("DELETE", Shape::Entry, Action::DeletePool, &[]);
        }
        Kind::LocalSlave => {
            add("POST", Shape::Collection, Action::EditLocal, edit_args);
            add("POST", Shape::Entry, Action::EditLocal, edit_args);
        }
        Kind::Messages
        | Kind::Slaves
        | Kind::Stacks
        | Kind::Usage
        | Kind::ServerInfo
        | Kind::Endpoints
        | Kind::CurrentUser
        | Kind::Users => {}
    }
}

fn endpoint_of(
    collection: &'static Collection,
    method: &'static str,
    shape: Shape,
    action: Action,
    takes: &'static [Arg],
) -> Endpoint {
    let tail = match shape {
        Shape::Collection => "",
        Shape::New => "/_new",
        Shape::Reload => "/_reload",
        Shape::Entry => "/{name}",
        Shape::EntryReload => "/{name}/_reload",
        Shape::Acl => "/{name}/acl",
    };
    // The path is leaked on purpose: it is created once, and needed until the process ends.
    let path = format!("/services/{}{tail}", collection.path).leak();

    let is_write = !matches!(
        action,
        Action::List | Action::Show | Action::New | Action::Reload | Action::ReloadOne | Action::Acl | Action::Login
    );
    let right = if is_write { collection.write_right() } else { None };
    let is_account = matches!(collection.kind, Kind::CurrentUser | Kind::Users);
    let needs = if is_account { Needs::Authenticated } else { Needs::Right(right.unwrap_or(Right::View)) };

    let mut route = new_route(method, path, needs);
    // These lists iterate over all slaves.
    route.is_long = action == Action::List && matches!(collection.kind, Kind::Slaves | Kind::Pools);
    if !is_write {
        route.effort = read_effort(collection.kind, action);
    }
    Endpoint { route, collection: Some(collection), shape, action, takes }
}

/// Returns how much work it takes to read a collection, or one of its entries.
fn read_effort(kind: Kind, action: Action) -> Effort {
    match (kind, action) {
        // Even a single pool lists the slaves that used it, and a single message is found among those of all pools.
        (Kind::Pools | Kind::Messages, _) | (Kind::Slaves | Kind::Users, Action::List) => Effort::Slow,
        (Kind::Licenses, Action::List) => Effort::Rows(|state, _| state.licensing.licenses.len()),
        (Kind::Stacks, Action::List) | (Kind::Groups, _) => Effort::Rows(|state, _| state.licensing.stacks.len()),
        _ => Effort::Quick,
    }
}
