//! Suggestions for an unknown path: the routes that differ from it only by their prefix.

use super::DialectId;
use super::request::Head;

/// The prefixes of each API's routes.
const PREFIXES: [(DialectId, &[&str]); 8] = [
    (DialectId::Native, &["api", "v1"]),
    (DialectId::Splunk, &["services"]),
    (DialectId::Splunk, &["services", "licenser"]),
    (DialectId::Elastic, &[]),
    (DialectId::Redis, &["v1"]),
    (DialectId::Immuta, &["admin"]),
    (DialectId::Immuta, &["bim"]),
    (DialectId::Nuix, &["svc"]),
];

/// The segments that a request's prefix may have in addition to those in [`PREFIXES`].
const OTHER_SEGMENTS: [&str; 3] = ["nuix-restful-service", "servicesNS", "v2"];

/// Returns a question such as `did you mean /svc/about?`, if a route with the request's method has a similar path.
pub(super) fn suggestion(head: &Head) -> Option<String> {
    // A suggested path would lack the `dry-run` segment, so a user who followed it would make the change for real.
    if head.dry_run {
        return None;
    }

    let mut paths = find(head, &head.path);
    // A proxy may have left its own prefix in front of the path.
    if paths.is_empty()
        && let Some((first, rest)) = head.path.split_first()
        && !is_prefix(first)
        && DialectId::of_path(&head.path) == DialectId::Native
    {
        paths = find(head, rest);
    }

    (!paths.is_empty()).then(|| format!("did you mean {}?", paths.join(" or ")))
}

/// Returns an API's message for an unknown path, followed by the suggestion if there is one.
pub(super) fn with_suggestion(head: &Head, message: &str) -> String {
    suggestion(head).map_or_else(|| message.to_owned(), |suggestion| format!("{message}; {suggestion}"))
}

/// Returns the paths of the routes that match `path` once its prefix is replaced.
fn find(head: &Head, path: &[String]) -> Vec<&'static str> {
    let Some(start) = path.iter().position(|segment| !is_prefix(segment)) else { return Vec::new() };
    let method = head.method.as_str();

    let mut paths = Vec::new();
    for (dialect, prefix) in PREFIXES {
        let prefix = prefix.iter().copied().map(str::to_owned);
        let candidate: Vec<String> = prefix.chain(path[start..].iter().cloned()).collect();
        // A handler also reports an unknown path if it cannot parse a parameter. Its own route would not help.
        if candidate != head.path
            && let Some((template, _)) = dialect.router().find(&candidate, method)
            && let Some(route) = template.route(method)
        {
            paths.push(route.path);
        }
    }
    paths
}

fn is_prefix(segment: &str) -> bool {
    OTHER_SEGMENTS.contains(&segment) || PREFIXES.iter().any(|(_, prefix)| prefix.contains(&segment))
}
