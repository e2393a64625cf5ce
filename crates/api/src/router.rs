//! Route tables. Each dialect has one, which drives dispatch, authorization, metrics, the OpenAPI document and tests.
//! Adding an endpoint takes one route and one handler.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt;
use std::future::Future;
use std::pin::Pin;

use hyper::StatusCode;
use quartermaster_core::domain::account::user::Right;
use quartermaster_core::domain::state::State;
use smallvec::SmallVec;
use utoipa::ToSchema;

use super::error::ApiError;
use super::request::Head;
use super::response::Response;
use super::{Call, Needs};

/// The result of a handler.
pub type Result<T = Response> = std::result::Result<T, ApiError>;
/// The future of an asynchronous handler.
pub type Pending<'a> = Pin<Box<dyn Future<Output = Result> + Send + 'a>>;
/// The values of a route's path parameters. No route has more than two, so the list does not allocate.
pub type PathParams = SmallVec<String, 2>;

/// Maximum number of rows that a quick request may list. They cost about as much as 200 usage reports.
pub(super) const MAX_QUICK_ROWS: usize = 50;

/// The amount of work that a request with a short body takes, which decides where it runs.
#[derive(Debug, Clone, Copy)]
pub enum Effort {
    /// The work cannot grow with the slaves, pools or sessions. The request runs on the thread that received it.
    Quick,
    /// The response lists as many rows as this function returns. The request is quick up to `MAX_QUICK_ROWS`.
    Rows(fn(&State, &Head) -> usize),
    /// The request runs on the runtime for [slow requests](super::offload).
    Slow,
}

/// A function that handles a request.
#[derive(Clone, Copy)]
pub enum Handler {
    /// Responds from the state that the caller was authenticated against, without waiting.
    Sync(fn(&Call) -> Result),
    /// May wait for the request body, the log or another node.
    Async(for<'a> fn(&'a mut Call) -> Pending<'a>),
}

impl fmt::Debug for Handler {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Handler")
    }
}

/// An endpoint: its method, path, authorization, handler and documentation.
#[derive(Debug, Clone, Copy)]
pub struct Route {
    pub method: &'static str,
    /// The path, with parameters in braces.
    pub path: &'static str,
    pub needs: Needs,
    pub handler: Handler,
    pub effort: Effort,
    /// True for streams and long polls, which get an extended deadline.
    pub is_long: bool,
    /// True if the resource is versioned: responses have an `ETag`, and writes accept `If-Match`.
    pub is_versioned: bool,
    /// True for a POST route that changes nothing, and uses that method only because it needs a request body.
    pub is_read_only: bool,
    /// True if the owners of pools may call the route without its right. The handler must then limit its response to
    /// their pools.
    pub is_for_owners: bool,
    /// Another right that admits a caller to the route.
    pub other_right: Option<Right>,
    /// True if the route accepts a lapsed token, to let a job keep its seats.
    pub is_for_lapsed: bool,
    /// True if a write gets this node's own state, which may be outdated, instead of waiting for the latest one. Neither
    /// its command nor its response may depend on that state.
    pub takes_stale_view: bool,
    /// The query parameters of a native route.
    pub query: &'static [Parameter],
    /// The names of the query parameters that the vendor's product accepts.
    pub vendor_query: &'static [&'static str],
    /// The vendor's name for the required permission.
    pub permission: &'static str,
    pub docs: Docs,
}

/// The description of a route in the OpenAPI document.
#[derive(Debug, Clone, Copy)]
pub struct Docs {
    pub id: &'static str,
    /// A one-line summary.
    pub summary: &'static str,
    /// The format of the request body.
    pub request: Option<Shape>,
    /// The format of the response body, or `None` for 204 No Content.
    pub response: Option<Shape>,
    /// The statuses of a response with that body.
    pub statuses: &'static [StatusCode],
    /// The type of the parameters in the path.
    pub path_type: ParameterType,
}

/// A query parameter.
#[derive(Debug, Clone, Copy)]
pub struct Parameter {
    pub name: &'static str,
    pub kind: ParameterType,
    pub description: &'static str,
}

/// The type of a parameter in generated clients.
#[derive(Debug, Clone, Copy)]
pub enum ParameterType {
    Text,
    /// Text that can be given several times.
    Repeated,
    /// An integer that is not negative.
    Integer,
    Boolean,
    Date,
    OneOf(&'static [&'static str]),
    /// The name of one of these fields, with an optional `-` in front.
    SortBy(fn() -> Vec<&'static str>),
    /// A filter with these values. Any other value is accepted too, and matches nothing.
    Filter(fn() -> Vec<&'static str>),
}

impl ParameterType {
    /// Returns the valid values, if there is a fixed set of them.
    #[must_use]
    pub fn values(self) -> Option<Vec<String>> {
        match self {
            Self::Text | Self::Repeated | Self::Integer | Self::Boolean | Self::Date => None,
            Self::OneOf(words) => Some(words.iter().copied().map(str::to_owned).collect()),
            Self::Filter(words) => Some(words().into_iter().map(str::to_owned).collect()),
            Self::SortBy(fields) => {
                Some(fields().into_iter().flat_map(|name| [name.to_owned(), format!("-{name}")]).collect())
            }
        }
    }
}

/// The format of a request or response body.
#[derive(Debug, Clone, Copy)]
pub enum Shape {
    /// One JSON value with this schema.
    One(Schema),
    /// A page of JSON values with this schema.
    Page(Schema),
    /// One JSON value, or a stream with one JSON value on each line.
    OneOrLines(Schema),
    /// A license document.
    License,
    Text,
    /// A tar archive.
    Archive,
    /// An OpenAPI document.
    OpenApi,
}

/// A JSON schema in the OpenAPI document.
#[derive(Debug, Clone, Copy)]
pub struct Schema {
    pub name: fn() -> Cow<'static, str>,
    /// Appends this schema and every schema that it refers to.
    pub collect: fn(&mut Vec<(String, utoipa::openapi::RefOr<utoipa::openapi::schema::Schema>)>),
}

const fn schema<T: ToSchema>() -> Schema {
    Schema {
        name: T::name,
        collect: |all| {
            T::schemas(all);
            all.push((T::name().into_owned(), T::schema()));
        },
    }
}

/// One JSON value.
pub(super) const fn one<T: ToSchema>() -> Shape {
    Shape::One(schema::<T>())
}

/// One JSON value, or a stream with one JSON value on each line.
pub(super) const fn one_or_lines<T: ToSchema>() -> Shape {
    Shape::OneOrLines(schema::<T>())
}

/// A page of JSON values.
pub(super) const fn page<T: ToSchema>() -> Shape {
    Shape::Page(schema::<T>())
}

impl Route {
    /// Creates a route with all options at their defaults.
    pub(super) const fn new(method: &'static str, path: &'static str, needs: Needs, handler: Handler) -> Route {
        let docs = Docs {
            id: "",
            summary: "",
            request: None,
            response: None,
            statuses: &[StatusCode::OK],
            path_type: ParameterType::Text,
        };
        Route {
            method,
            path,
            needs,
            handler,
            effort: Effort::Slow,
            is_long: false,
            is_versioned: false,
            is_read_only: false,
            is_for_owners: false,
            other_right: None,
            is_for_lapsed: false,
            takes_stale_view: false,
            query: &[],
            vendor_query: &[],
            permission: "",
            docs,
        }
    }

    pub(super) const fn quick(self) -> Route {
        Route { effort: Effort::Quick, ..self }
    }

    pub(super) const fn quick_with_few(self, rows: fn(&State, &Head) -> usize) -> Route {
        Route { effort: Effort::Rows(rows), ..self }
    }

    pub(super) const fn for_lapsed(self) -> Route {
        Route { is_for_lapsed: true, ..self }
    }

    pub(super) const fn stale_view(self) -> Route {
        Route { takes_stale_view: true, ..self }
    }

    pub(super) const fn long(self) -> Route {
        Route { is_long: true, ..self }
    }

    pub(super) const fn versioned(self) -> Route {
        Route { is_versioned: true, ..self }
    }

    pub(super) const fn read_only(self) -> Route {
        Route { is_read_only: true, ..self }
    }

    pub(super) const fn or_right(self, right: Right) -> Route {
        Route { other_right: Some(right), ..self }
    }

    pub(super) const fn for_owners(self) -> Route {
        Route { is_for_owners: true, ..self }
    }

    pub(super) const fn query(self, query: &'static [Parameter]) -> Route {
        Route { query, ..self }
    }

    pub(super) const fn vendor_query(self, vendor_query: &'static [&'static str]) -> Route {
        Route { vendor_query, ..self }
    }

    /// Declares that the parameter in the path is an integer.
    pub(super) const fn integer_id(self) -> Route {
        Route { docs: Docs { path_type: ParameterType::Integer, ..self.docs }, ..self }
    }

    pub(super) const fn permission(self, permission: &'static str) -> Route {
        Route { permission, ..self }
    }

    pub(super) const fn operation(self, id: &'static str, summary: &'static str) -> Route {
        Route { docs: Docs { id, summary, ..self.docs }, ..self }
    }

    pub(super) const fn request(self, request: Shape) -> Route {
        Route { docs: Docs { request: Some(request), ..self.docs }, ..self }
    }

    pub(super) const fn response(self, response: Shape) -> Route {
        Route { docs: Docs { response: Some(response), ..self.docs }, ..self }
    }

    pub(super) const fn statuses(self, statuses: &'static [StatusCode]) -> Route {
        Route { docs: Docs { statuses, ..self.docs }, ..self }
    }

    /// Returns true if the route has a query parameter with this name.
    #[must_use]
    pub fn takes(&self, name: &str) -> bool {
        self.query.iter().any(|parameter| parameter.name == name)
    }

    /// Returns true if the route changes nothing.
    #[must_use]
    pub fn reads(&self) -> bool {
        self.is_read_only || matches!(self.method, "GET" | "HEAD" | "OPTIONS")
    }
}

/// Creates a route with a synchronous handler.
pub(super) const fn sync_route(
    method: &'static str,
    path: &'static str,
    needs: Needs,
    handler: fn(&Call) -> Result,
) -> Route {
    Route::new(method, path, needs, Handler::Sync(handler))
}

/// Creates a route with an asynchronous handler, such as `|call| Box::pin(pool::create(call))`.
pub(super) const fn async_route(
    method: &'static str,
    path: &'static str,
    needs: Needs,
    handler: for<'a> fn(&'a mut Call) -> Pending<'a>,
) -> Route {
    Route::new(method, path, needs, Handler::Async(handler))
}

/// Creates a dialect's OPTIONS route. It serves every known path, so its own path is a placeholder. `pipeline.rs`
/// computes the response's `Allow` header, and hands it to the handler as `call.path_param(0)`.
pub(super) const fn options(handler: fn(&Call) -> Result) -> Route {
    sync_route("OPTIONS", "options", Needs::Authenticated, handler)
        .operation("options", "List the methods that the path supports")
}

/// A path pattern with one route for each method.
pub struct Template {
    segments: Vec<&'static str>,
    routes: Vec<&'static Route>,
}

impl Template {
    /// Returns the route for this method.
    #[must_use]
    pub fn route(&self, method: &str) -> Option<&'static Route> {
        self.routes.iter().copied().find(|route| route.method == method)
    }

    /// Returns the supported methods in the order of the route table.
    pub fn methods(&self) -> impl Iterator<Item = &'static str> + '_ {
        self.routes.iter().map(|route| route.method)
    }

    fn param_count(&self) -> usize {
        self.segments.iter().filter(|segment| is_param(segment)).count()
    }

    /// Returns the values of the path parameters, or `None` if the path does not match.
    fn path_params(&self, path: &[String]) -> Option<PathParams> {
        let matches = self.segments.len() == path.len()
            && self.segments.iter().zip(path).all(|(expected, segment)| is_param(expected) || expected == segment);
        if !matches {
            return None;
        }

        let params = self.segments.iter().zip(path).filter(|(expected, _)| is_param(expected));
        Some(params.map(|(_, value)| value.clone()).collect())
    }
}

fn is_param(segment: &str) -> bool {
    segment.starts_with('{')
}

/// Matches requests to routes.
pub struct Router {
    /// Templates grouped by their first segment after the common prefix, so that a lookup only scans one group.
    templates: BTreeMap<&'static str, Vec<Template>>,
    prefix_len: usize,
}

impl Router {
    /// Creates a router for paths that share `prefix_len` leading segments. The next segment must not be a parameter.
    pub fn new(routes: impl IntoIterator<Item = &'static Route>, prefix_len: usize) -> Router {
        let mut templates: BTreeMap<&'static str, Vec<Template>> = BTreeMap::new();
        for route in routes {
            let segments: Vec<&str> = route.path.split('/').filter(|part| !part.is_empty()).collect();
            debug_assert!(
                !segments.get(prefix_len).is_some_and(|first| is_param(first)),
                "{} is never found",
                route.path
            );
            let group = templates.entry(segments.get(prefix_len).copied().unwrap_or_default()).or_default();
            match group.iter_mut().find(|template| template.segments == segments) {
                Some(template) => template.routes.push(route),
                None => group.push(Template { segments, routes: vec![route] }),
            }
        }

        // Literal segments win over parameters: `/journal/digest` is not a record named "digest".
        for group in templates.values_mut() {
            group.sort_by_key(Template::param_count);
        }
        Router { templates, prefix_len }
    }

    /// Returns all routes.
    pub fn routes(&self) -> impl Iterator<Item = &'static Route> + '_ {
        self.templates.values().flatten().flat_map(|template| template.routes.iter().copied())
    }

    /// Returns the template that matches a path, with its path parameters. If several match, the first one that
    /// supports the method wins, so a user can be named `login` even though a literal `login` path exists for PUT.
    #[must_use]
    pub fn find(&self, path: &[String], method: &str) -> Option<(&Template, PathParams)> {
        let group = self.templates.get(path.get(self.prefix_len).map_or("", String::as_str))?;
        let mut first_match = None;
        for template in group {
            let Some(path_params) = template.path_params(path) else { continue };
            if template.route(method).is_some() {
                return Some((template, path_params));
            }
            first_match = first_match.or(Some((template, path_params)));
        }
        first_match
    }
}

/// Returns the `Allow` header for dialects that add HEAD and OPTIONS to every path.
pub(super) fn allow_with_head_and_options(template: &Template) -> String {
    let mut methods: Vec<&str> = template.methods().chain(["OPTIONS"]).collect();
    if methods.contains(&"GET") {
        methods.push("HEAD");
    }
    methods.sort_unstable();
    methods.dedup();
    methods.join(", ")
}
