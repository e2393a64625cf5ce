//! Builds URLs of console pages and API routes. Every inserted value is percent-encoded.

use std::fmt;

use hyper::StatusCode;
use quartermaster_api::request::Head;
use quartermaster_api::response::Response;

/// A path on this node, with its query.
#[derive(Debug, Clone)]
pub(crate) struct Url {
    /// The path, encoded.
    pub(super) path: String,
    /// The query's pairs, not encoded.
    pub(super) pairs: Vec<(String, String)>,
}

impl Url {
    /// Returns the URL of a page of the console.
    pub(super) fn page(name: &'static str) -> Url {
        Url { path: format!("/ui/{name}"), pairs: Vec::new() }
    }

    /// Returns the URL of a path of the API.
    pub(super) fn api(path: &'static str) -> Url {
        Url { path: format!("/api/v1/{path}"), pairs: Vec::new() }
    }

    /// Returns the URL of the page that a request asks for.
    pub(super) fn of(head: &Head) -> Url {
        let root = Url { pairs: head.query.clone(), ..Url::page("") };
        head.path.iter().skip(1).fold(root, |url, segment| url.join(segment))
    }

    /// Adds a segment to the path.
    pub(super) fn join(self, segment: &str) -> Url {
        Url { path: format!("{}/{}", self.path.trim_end_matches('/'), encode(segment)), ..self }
    }

    /// Sets a parameter. An empty value removes it.
    pub(super) fn with(mut self, name: &str, value: impl ToString) -> Url {
        self.pairs.retain(|(other, _)| other != name);
        let value = value.to_string();
        if !value.is_empty() {
            self.pairs.push((name.to_owned(), value));
        }
        self
    }

    /// Returns a parameter, or an empty string if it is absent.
    pub(super) fn param(&self, name: &str) -> &str {
        self.pairs.iter().find(|(other, _)| other == name).map_or("", |(_, value)| value)
    }

    /// Returns the encoded query string.
    pub(super) fn query(&self) -> String {
        let pairs = self.pairs.iter().map(|(name, value)| format!("{}={}", encode(name), encode(value)));
        pairs.collect::<Vec<_>>().join("&")
    }

    /// Returns a redirect to this URL.
    pub(super) fn redirect(&self) -> Response {
        Response::empty(StatusCode::SEE_OTHER).with("location", &self.to_string())
    }
}

impl fmt::Display for Url {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.pairs.is_empty() { f.write_str(&self.path) } else { write!(f, "{}?{}", self.path, self.query()) }
    }
}

fn encode(text: &str) -> String {
    let Ok(encoded) = askama::filters::urlencode_strict(text);
    encoded.to_string()
}
