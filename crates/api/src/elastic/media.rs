//! Media types: plain JSON, and Elasticsearch's vendor type, which includes the client's version. Like an Elasticsearch
//! 9 server, this dialect supports clients of versions 8 and 9.

use hyper::header::{ACCEPT, CONTENT_TYPE};

use crate::error::BadRequest;
use crate::request::Head;

/// The media type of a response.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Media {
    /// `application/json`
    Plain,
    /// Elasticsearch's own type, for clients of this version.
    Versioned(u8),
}

impl Media {
    /// Returns the value of the `Content-Type` header.
    pub(super) const fn header(self) -> &'static str {
        match self {
            Media::Versioned(8) => "application/vnd.elasticsearch+json;compatible-with=8",
            Media::Versioned(_) => "application/vnd.elasticsearch+json;compatible-with=9",
            Media::Plain => "application/json",
        }
    }
}

/// The media type that an `Accept` or `Content-Type` header names.
#[derive(Debug, Clone, PartialEq, Eq)]
enum HeaderMedia {
    Absent,
    Plain,
    /// The vendor type with its `compatible-with` parameter, which may be empty.
    Versioned(String),
    Other,
}

/// Parses a list of media types. The vendor type takes precedence over plain JSON, wherever it is in the list.
fn parse(value: Option<&str>) -> HeaderMedia {
    let Some(value) = value.map(str::trim).filter(|value| !value.is_empty()) else { return HeaderMedia::Absent };

    let mut best = HeaderMedia::Other;
    for entry in value.split(',') {
        let mut parts = entry.split(';').map(str::trim);
        let kind = parts.next().unwrap_or_default().to_ascii_lowercase();
        match kind.as_str() {
            "application/vnd.elasticsearch+json" => {
                let version = parts.find_map(|part| {
                    part.split_once('=').filter(|(name, _)| name.trim().eq_ignore_ascii_case("compatible-with"))
                });
                return HeaderMedia::Versioned(version.map_or("", |(_, version)| version.trim()).to_owned());
            }
            "application/json" | "*/*" | "application/*" => best = HeaderMedia::Plain,
            _other => {}
        }
    }
    best
}

/// Returns the media type of the response, also for errors: from `Accept`, else from `Content-Type`, else plain JSON.
pub(super) fn response_type(head: &Head) -> Media {
    let media = |requested: HeaderMedia| match requested {
        HeaderMedia::Versioned(version) => match version.as_str() {
            "8" => Some(Media::Versioned(8)),
            _other => Some(Media::Versioned(9)),
        },
        HeaderMedia::Plain => Some(Media::Plain),
        HeaderMedia::Absent | HeaderMedia::Other => None,
    };
    let accept = media(parse(head.header(ACCEPT)));
    accept.or_else(|| media(parse(head.header(CONTENT_TYPE)))).unwrap_or(Media::Plain)
}

/// Checks both headers; `Content-Type` only when there is a body.
pub(super) fn check(head: &Head, has_body: bool) -> Result<(), BadRequest> {
    let accept = parse(head.header(ACCEPT));
    let content = parse(head.header(CONTENT_TYPE));
    check_version("Accept", &accept, head)?;
    if !has_body {
        return Ok(());
    }

    check_version("Content-Type", &content, head)?;
    if matches!(content, HeaderMedia::Absent | HeaderMedia::Other) {
        return Err(BadRequest::WrongType { wants: "application/json" });
    }

    match (&accept, &content) {
        (HeaderMedia::Versioned(one), HeaderMedia::Versioned(other)) if one == other => Ok(()),
        (HeaderMedia::Versioned(_), _) | (_, HeaderMedia::Versioned(_)) => {
            let what = format!(
                "A compatible version is required on both Content-Type and Accept headers if either one has requested a \
                 compatible version and the compatible versions must match. {}",
                header_values(head)
            );
            Err(BadRequest::BadHeader { name: "Content-Type, Accept", what })
        }
        (HeaderMedia::Absent | HeaderMedia::Plain | HeaderMedia::Other, _) => Ok(()),
    }
}

fn check_version(name: &'static str, requested: &HeaderMedia, head: &Head) -> Result<(), BadRequest> {
    let HeaderMedia::Versioned(version) = requested else { return Ok(()) };
    if matches!(version.as_str(), "8" | "9" | "") {
        return Ok(());
    }
    let version: String = version.chars().take(20).collect();
    let what = format!("{name} version must be either version 9 or 8, but found {version}. {}", header_values(head));
    Err(BadRequest::BadHeader { name, what })
}

fn header_values(head: &Head) -> String {
    let shorten = |value: Option<&str>| quartermaster_presentation::refusal_messages::truncate(value.unwrap_or("null"));
    format!("Accept={}, Content-Type={}", shorten(head.header(ACCEPT)), shorten(head.header(CONTENT_TYPE)))
}
