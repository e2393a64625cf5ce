//! The route table of each dialect, which parsing, rights, metrics, OpenAPI and tests use. A new endpoint is one route
//! and one handler.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt;
use std::future::Future;
use std::pin::Pin;

use hyper::StatusCode;
use smallvec::SmallVec;
use utoipa::ToSchema;

use super::error::ApiError;
use super::response::Response;
use super::{Call, Needs};

/// The result of a handler.
pub type Result<T = Response> = std::result::Result<T, ApiError>;
/// The future of an asynchronous handler.
pub type Pending<'a> = Pin<Box<dyn Future<Output = Result> + Send + 'a>>;
/// The values of a path's variables: two at most.
pub type Names = SmallVec<[String; 2]>;

/// A function that handles a request.
#[derive(Clone, Copy)]
pub enum Handler {
    /// Synchronous: uses the state that the caller was authenticated with.
    Now(fn(&Call) -> Result),
    /// Asynchronous: waits for something, such as a body, the log or another node.
    Later(for<'a> fn(&'a mut Call) -> Pending<'a>),
}

impl fmt::Debug for Handler {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Handler")
    }
}

/// One route.
#[derive(Debug, Clone, Copy)]
pub struct Route {
    /// The method.
    pub method: &'static str,
    /// The path, with variables in braces.
    pub path: &'static str,
    /// Who may call it.
    pub needs: Needs,
    /// Its handler.
    pub handler: Handler,
    /// Whether it takes no longer than a few usage reports, as long as its body is short. Such a request runs on the
    /// thread that received it. It has no timeout there, so whatever it waits for must end by itself.
    pub is_quick: bool,
    /// Whether it may take longer than other requests: streams and long polls.
    pub is_long: bool,
    /// Whether its object has a version: its response has an `ETag`, and a write takes `If-Match`.
    pub is_versioned: bool,
    /// The query parameters that it supports.
    pub query: &'static [&'static str],
    /// The product's name for the permission that it needs.
    pub permission: &'static str,
    /// Its description in the OpenAPI document.
    pub docs: Docs,
}

/// The description of a route in the OpenAPI document.
#[derive(Debug, Clone, Copy)]
pub struct Docs {
    /// The operation's id.
    pub id: &'static str,
    /// A summary of one line.
    pub summary: &'static str,
    /// The format of the request body.
    pub request: Option<Shape>,
    /// The format of the response body; `None`: status 204 without a body.
    pub response: Option<Shape>,
    /// The statuses of a successful response with a body.
    pub statuses: &'static [StatusCode],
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
    /// Text.
    Text,
    /// A tar archive.
    Archive,
    /// An OpenAPI document.
    OpenApi,
}

/// A schema: its name, and how to collect it together with all schemas that it refers to.
#[derive(Debug, Clone, Copy)]
pub struct Schema {
    /// Its name.
    pub name: fn() -> Cow<'static, str>,
    /// Adds it and the schemas that it refers to.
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
    /// A route without optional parts.
    pub(super) const fn new(method: &'static str, path: &'static str, needs: Needs, handler: Handler) -> Route {
        let docs = Docs { id: "", summary: "", request: None, response: None, statuses: &[StatusCode::OK] };
        Route {
            method,
            path,
            needs,
            handler,
            is_quick: false,
            is_long: false,
            is_versioned: false,
            query: &[],
            permission: "",
            docs,
        }
    }

    pub(super) const fn quick(self) -> Route {
        Route { is_quick: true, ..self }
    }

    pub(super) const fn long(self) -> Route {
        Route { is_long: true, ..self }
    }

    pub(super) const fn versioned(self) -> Route {
        Route { is_versioned: true, ..self }
    }

    pub(super) const fn query(self, query: &'static [&'static str]) -> Route {
        Route { query, ..self }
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

    /// Whether it only reads.
    #[must_use]
    pub fn reads(&self) -> bool {
        matches!(self.method, "GET" | "HEAD" | "OPTIONS")
    }
}

/// A route with a synchronous handler: `now("GET", …, pools::get)`.
pub(super) const fn now(method: &'static str, path: &'static str, needs: Needs, handler: fn(&Call) -> Result) -> Route {
    Route::new(method, path, needs, Handler::Now(handler))
}

/// A route with an asynchronous handler: `later("POST", …, |call| Box::pin(pools::create(call)))`.
pub(super) const fn later(
    method: &'static str,
    path: &'static str,
    needs: Needs,
    handler: for<'a> fn(&'a mut Call) -> Pending<'a>,
) -> Route {
    Route::new(method, path, needs, Handler::Later(handler))
}

/// The route for OPTIONS, in dialects that support it. Its only path variable holds the methods that the path supports.
pub(super) const fn options(handler: fn(&Call) -> Result) -> Route {
    now("OPTIONS", "options", Needs::Authenticated, handler).operation("options", "Which methods the path knows")
}

/// A path and its routes.
pub struct Template {
    segments: Vec<&'static str>,
    routes: Vec<&'static Route>,
}

impl Template {
    /// The route with this method.
    #[must_use]
    pub fn route(&self, method: &str) -> Option<&'static Route> {
        self.routes.iter().copied().find(|route| route.method == method)
    }

    /// Its methods, in the order of the route table.
    pub fn methods(&self) -> impl Iterator<Item = &'static str> + '_ {
        self.routes.iter().map(|route| route.method)
    }

    fn variables(&self) -> usize {
        self.segments.iter().filter(|segment| is_variable(segment)).count()
    }

    /// The values of its variables; `None` when the path does not match.
    fn names(&self, path: &[String]) -> Option<Names> {
        let fits = self.segments.len() == path.len()
            && self.segments.iter().zip(path).all(|(expected, segment)| is_variable(expected) || expected == segment);
        fits.then(|| {
            self.segments
                .iter()
                .zip(path)
                .filter(|(expected, _)| is_variable(expected))
                .map(|(_, name)| name.clone())
                .collect()
        })
    }
}

fn is_variable(segment: &str) -> bool {
    segment.starts_with('{')
}

/// Finds the route of a request.
pub struct Router {
    /// The templates by their first segment after the shared ones, so that a request is compared with a few of them,
    /// not with all.
    templates: BTreeMap<&'static str, Vec<Template>>,
    shared: usize,
}

impl Router {
    /// Creates a router. No path may have a variable right after its first `shared` segments.
    pub fn new(routes: impl IntoIterator<Item = &'static Route>, shared: usize) -> Router {
        let mut templates: BTreeMap<&'static str, Vec<Template>> = BTreeMap::new();
        for route in routes {
            let segments: Vec<&str> = route.path.split('/').filter(|part| !part.is_empty()).collect();
            debug_assert!(
                !segments.get(shared).is_some_and(|first| is_variable(first)),
                "{} is never found",
                route.path
            );
            let group = templates.entry(segments.get(shared).copied().unwrap_or_default()).or_default();
            match group.iter_mut().find(|template| template.segments == segments) {
                Some(template) => template.routes.push(route),
                None => group.push(Template { segments, routes: vec![route] }),
            }
        }
        // Fixed segments go first: `/journal/digest` is not a record with the name "digest".
        templates.values_mut().for_each(|group| group.sort_by_key(Template::variables));
        Router { templates, shared }
    }

    /// All routes.
    pub fn routes(&self) -> impl Iterator<Item = &'static Route> + '_ {
        self.templates.values().flatten().flat_map(|template| template.routes.iter().copied())
    }

    /// The template that matches the path, and the values of its variables. Of several, the first one with this method:
    /// `login` may be a name where the fixed path only has PUT.
    #[must_use]
    pub fn find(&self, path: &[String], method: &str) -> Option<(&Template, Names)> {
        let group = self.templates.get(path.get(self.shared).map_or("", String::as_str))?;
        let mut other = None;
        for template in group {
            let Some(names) = template.names(path) else { continue };
            if template.route(method).is_some() {
                return Some((template, names));
            }
            other = other.or(Some((template, names)));
        }
        other
    }
}

/// The methods of a path as written in the `Allow` header, for dialects that also support HEAD and OPTIONS.
pub(super) fn allow_with_head_and_options(template: &Template) -> String {
    let mut methods: Vec<&str> = template.methods().chain(["OPTIONS"]).collect();
    if methods.contains(&"GET") {
        methods.push("HEAD");
    }
    methods.sort_unstable();
    methods.dedup();
    methods.join(", ")
}
