//! The request and response bodies of the Nuix service, and its media types.

use serde::Serialize;
use serde_json::{Map, Value};

use crate::error::BadRequest;
use crate::request::{Head, check_depth, split_query};

const V1_MEDIA: &str = "application/vnd.nuix.v1+json";
const V2_MEDIA: &str = "application/vnd.nuix.v2+json";
const JSON_MEDIA: &str = "application/json";
const FORM_MEDIA: &str = "application/x-www-form-urlencoded";

/// The media types that a request body may have.
pub(super) const MEDIA: [&str; 4] = [V1_MEDIA, V2_MEDIA, JSON_MEDIA, FORM_MEDIA];

/// The media type of a response.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Media {
    Json,
    V1,
    V2,
}

impl Media {
    pub(super) const fn name(self) -> &'static str {
        match self {
            Media::Json => JSON_MEDIA,
            Media::V1 => V1_MEDIA,
            Media::V2 => V2_MEDIA,
        }
    }

    /// Returns the media type that the client accepts: the first supported one in its list.
    ///
    /// # Errors
    /// Fails if the client accepts no supported type.
    pub(super) fn accepted(head: &Head) -> Result<Media, BadRequest> {
        let Some(accept) = head.header("accept").filter(|accept| !accept.trim().is_empty()) else {
            return Ok(Media::Json);
        };

        let mut ranges = accept.split(',').map(|range| range.split(';').next().unwrap_or_default().trim());
        let supported = |range: &str| match range.to_ascii_lowercase().as_str() {
            "*/*" | "application/*" | "application/json" => Some(Media::Json),
            "application/vnd.nuix.v1+json" => Some(Media::V1),
            "application/vnd.nuix.v2+json" => Some(Media::V2),
            _other => None,
        };
        ranges.find_map(supported).ok_or_else(|| BadRequest::BadHeader {
            name: "Accept",
            what: format!("expected one of {V1_MEDIA}, {V2_MEDIA}, {JSON_MEDIA}"),
        })
    }
}

/// A seat type in Nuix's format. A field is null if it is unknown, or if it requires a token that the caller lacks.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct LicenseType {
    pub(super) shortname: String,
    pub(super) count: u64,
    pub(super) configured_count: u64,
    pub(super) description: String,
    pub(super) workers: u64,
    pub(super) configured_workers: u64,
    pub(super) audited: bool,
    pub(super) audit_threshold: u64,
    pub(super) source: Option<String>,
    #[serde(rename = "type")]
    pub(super) kind: Option<&'static str>,
    pub(super) location: Option<String>,
    pub(super) expiry: Option<u64>,
    pub(super) legal_hold_hold_count_limit: Option<u64>,
    pub(super) concurrent_user_limit: Option<u64>,
    pub(super) can_choose_workers: Option<bool>,
}

/// The response to a login.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct LoginResponse {
    pub(super) username: String,
    pub(super) auth_token: String,
    pub(super) license_short_name: String,
    pub(super) cluster_system_license_short_name: Option<String>,
    pub(super) worker_count: u64,
    pub(super) workers_granted: u64,
}

/// A description of the server, with the fields that Nuix documents.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct ServerInfo {
    pub(super) server: String,
    pub(super) server_id: &'static str,
    pub(super) startup_time: Option<u64>,
    pub(super) nuix_restful_version: Option<&'static str>,
    pub(super) engine_version: Option<&'static str>,
    #[serde(flatten)]
    pub(super) v1: Option<ServerInfoV1>,
}

/// Additional members of version 1, all deprecated.
#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct ServerInfoV1 {
    pub(super) licence_source: &'static str,
    pub(super) case_privilege_security_enabled: bool,
    pub(super) item_security_enabled: bool,
    pub(super) specific_license_required_at_login: bool,
    pub(super) user_management_url: &'static str,
    pub(super) text_highlighting_enabled: bool,
    pub(super) phrase_highlighting_enabled: bool,
}

/// The status of a function, which is Nuix's term for a background job.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct FunctionStatus {
    pub(super) done: bool,
    pub(super) cancelled: bool,
    pub(super) result: Value,
    pub(super) token: Value,
    pub(super) function_key: String,
    pub(super) progress: u64,
    pub(super) total: u64,
    pub(super) percent_complete: u64,
    pub(super) updated_on: u64,
    pub(super) status: &'static str,
    pub(super) status_id: &'static str,
    pub(super) request_time: u64,
    pub(super) start_time: Option<u64>,
    pub(super) finish_time: Option<u64>,
    pub(super) case_id: Value,
    pub(super) case_name: Value,
    pub(super) has_successfully_completed: bool,
    pub(super) friendly_name: String,
    pub(super) case_location: Value,
    pub(super) requestor: String,
    pub(super) license_short_name: String,
    pub(super) action: &'static str,
    pub(super) options: Value,
    pub(super) participating_in_case_function_queue: bool,
    pub(super) processed_by: Value,
    pub(super) error: Value,
}

/// The response to starting a function.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct FunctionReference {
    pub(super) function_key: String,
    pub(super) location: String,
}

/// A request's members, from JSON or a form; unknown ones are ignored.
pub(super) struct Members(Map<String, Value>);

impl Members {
    /// Parses a body.
    ///
    /// # Errors
    /// Fails if the body is neither a JSON object nor a form.
    pub(super) fn parse(head: &Head, body: &[u8]) -> Result<Members, BadRequest> {
        let content_type =
            head.header("content-type").unwrap_or(Media::Json.name()).split(';').next().unwrap_or_default();
        let content_type = content_type.trim().to_ascii_lowercase();
        if content_type == FORM_MEDIA {
            let text = std::str::from_utf8(body).ok().and_then(split_query).ok_or(BadRequest::NotUtf8)?;
            return Ok(Members(text.into_iter().map(|(name, value)| (name, Value::String(value))).collect()));
        }

        if !MEDIA.contains(&content_type.as_str()) {
            return Err(BadRequest::WrongType { wants: "JSON or a form" });
        }
        check_depth(body)?;
        match quartermaster_signing::json::parse(body) {
            Ok(Value::Object(members)) => Ok(Members(members)),
            Ok(_) => Err(BadRequest::BadBody { what: "the body must be a JSON object".to_owned() }),
            Err(error) => Err(BadRequest::BadBody { what: error.to_string() }),
        }
    }

    /// Returns a string member. Null and absent are the same.
    ///
    /// # Errors
    /// Fails if the member is not a string.
    pub(super) fn text(&self, name: &'static str) -> Result<Option<String>, BadRequest> {
        match self.0.get(name) {
            None | Some(Value::Null) => Ok(None),
            Some(Value::String(text)) => Ok(Some(text.clone())),
            Some(_) => Err(BadRequest::BadQuery { name, what: "expected a string".to_owned() }),
        }
    }

    /// Returns a required string.
    ///
    /// # Errors
    /// Fails if it is missing or empty, or not a string.
    pub(super) fn required(&self, name: &'static str) -> Result<String, BadRequest> {
        let text = self.text(name)?.filter(|text| !text.is_empty());
        text.ok_or_else(|| BadRequest::BadQuery { name, what: MISSING.to_owned() })
    }

    /// Returns a whole number, which a form sends as text. Null, absent and empty are the same.
    ///
    /// # Errors
    /// Fails if it is not a whole number, or is larger than `max`.
    pub(super) fn number(&self, name: &'static str, max: u64) -> Result<Option<u64>, BadRequest> {
        let number = match self.0.get(name) {
            None | Some(Value::Null) => return Ok(None),
            Some(Value::String(text)) if text.is_empty() => return Ok(None),
            Some(Value::String(text)) => text.parse().ok(),
            Some(value) => value.as_u64(),
        };
        match number.filter(|number| *number <= max) {
            Some(number) => Ok(Some(number)),
            None => Err(BadRequest::BadQuery { name, what: format!("expected a whole number from 0 to {max}") }),
        }
    }
}

/// The error of an argument that is missing.
pub(super) const MISSING: &str = "missing";
