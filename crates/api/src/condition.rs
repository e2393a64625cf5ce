//! Conditional writes (RFC 9110): `ETag`, `If-Match`, and `If-None-Match: *`.
//!
//! A tag is the version of an object, such as a pool. This module only parses the headers and attaches the condition to
//! the command. The state machine checks it when it applies the command, so no other write can come in between.

use hex::FromHex as _;
use hyper::header::{IF_MATCH, IF_NONE_MATCH};
use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::state::State;
use quartermaster_core::domain::version::{Condition, Conditional, Version, VersionedObject};

use super::error::{ApiError, BadRequest};
use super::request::Head;
use super::response::Response;

/// Maximum number of tags in `If-Match`.
const MAX_TAGS: usize = 16;

/// Returns an object's quoted entity tag. There are no tags until the cluster has been upgraded to rules version 7.
pub(super) fn etag(state: &State, object: VersionedObject<'_>) -> Option<String> {
    object.version(state).map(quoted)
}

pub(super) fn quoted(version: Version) -> String {
    ["\"", &hex::encode(version), "\""].concat()
}

impl Response {
    /// Adds an `ETag` header if there is a tag.
    #[must_use]
    pub(super) fn with_etag(self, etag: Option<&String>) -> Response {
        match etag {
            Some(etag) => self.with("etag", etag),
            None => self,
        }
    }
}

/// Wraps a command in the precondition from the request's headers, if there is one.
pub(super) fn conditional(head: &Head, command: Command) -> Result<Command, ApiError> {
    let Some(condition) = condition(head)? else { return Ok(command) };
    Ok(Command::Conditional(Box::new(Conditional { condition, command })))
}

fn condition(head: &Head) -> Result<Option<Condition>, BadRequest> {
    let [if_match, if_none_match] = [IF_MATCH, IF_NONE_MATCH].map(|name| {
        let lines = head.headers.get_all(name).into_iter().map(|line| line.to_str().unwrap_or_default());
        lines.flat_map(|line| line.split(',')).map(str::trim).collect::<Vec<_>>()
    });

    let bad = |name, what: &str| BadRequest::BadHeader { name, what: what.to_owned() };
    match (&if_match[..], &if_none_match[..]) {
        ([], []) => Ok(None),
        ([], ["*"]) => Ok(Some(Condition::Absent)),
        (_, [_, ..]) => {
            Err(bad("If-None-Match", "the only supported value is *, and it cannot be combined with If-Match"))
        }
        (["*"], []) => Ok(Some(Condition::Exists)),
        (tags, []) => {
            let texts: Option<Vec<&str>> = tags.iter().map(|tag| unquoted(tag)).collect();
            let texts = texts.filter(|texts| texts.len() <= MAX_TAGS);
            let texts = texts.ok_or_else(|| bad("If-Match", "expected * or a quoted ETag"))?;
            // A tag that is not one of ours is valid syntax, but never matches.
            Ok(Some(Condition::OneOf(texts.into_iter().filter_map(|text| Version::from_hex(text).ok()).collect())))
        }
    }
}

/// Strips the quotes from a tag. Weak tags are accepted, because a proxy that compresses a response weakens its tag.
fn unquoted(tag: &str) -> Option<&str> {
    tag.trim_prefix("W/").strip_circumfix('"', '"')
}
