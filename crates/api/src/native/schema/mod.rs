//! The bodies of `/api/v1`. Most are re-exported from `quartermaster_types::api`. The ones defined here are on hot
//! paths, and use shared or borrowed strings to avoid allocations.

mod pool;
mod usage;

pub use pool::*;
use quartermaster_core::domain::time::Moment;
pub use quartermaster_types::api::*;
use serde::Deserialize;
pub use usage::*;

use crate::error::BadRequest;
use crate::request::NOT_TEXT;

/// Reads a JSON body.
///
/// # Errors
/// Fails if the body is not JSON, is nested too deeply, or does not fit the type.
pub fn read<'a, T: Deserialize<'a>>(body: &'a [u8]) -> Result<T, BadRequest> {
    crate::request::check_depth(body)?;
    read_bounded(body)
}

/// Like [`read`], for a type that has no recursive parts and rejects unknown fields. Its nesting is bounded, which saves
/// a pass over the body.
///
/// # Errors
/// Fails if the body is not JSON, or does not fit the type.
pub fn read_bounded<'a, T: Deserialize<'a>>(body: &'a [u8]) -> Result<T, BadRequest> {
    let body = body.trim_prefix(b"\xef\xbb\xbf");
    if body.trim_ascii_start().starts_with(b"[") {
        // Otherwise serde would accept an array as an object whose fields are all optional.
        return Err(BadRequest::BadBody { what: "expected a JSON object, found an array".to_owned() });
    }

    // Checking the encoding once is faster than letting serde check each string.
    let not_text = || BadRequest::BadBody { what: NOT_TEXT.to_owned() };
    let text = std::str::from_utf8(body).map_err(|_invalid| not_text())?;
    serde_json::from_str(text).map_err(|error| {
        let what = match error.classify() {
            serde_json::error::Category::Eof if body.is_empty() => "a JSON body is required".to_owned(),
            // A wrong encoding explains the failure better than serde's error does.
            _ if quartermaster_types::text::decode(body).is_err() => return not_text(),
            _ => error.to_string(),
        };
        BadRequest::BadBody { what }
    })
}

/// The error for text that is not a valid time.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0:?} is not a timestamp with a time zone, such as 2026-11-22T05:00:00Z")]
pub struct TimeError(String);

/// Parses an RFC 3339 time with any offset, which may lack its colon as in `date +%z`. Times before 1970 become 1970.
///
/// # Errors
/// Fails if the text is not an RFC 3339 time.
pub fn moment(text: &str) -> Result<Moment, TimeError> {
    let time = Timestamp::parse_lenient(text).map_err(|_reason| TimeError(text.to_owned()))?;
    Ok(Moment(time.millis()))
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    #[test]
    fn the_error_for_a_body_in_another_encoding_names_the_encoding() {
        let error = read::<GrantRequest>(b"{\"grant\": \"M\xfcller\"}").expect_err("not UTF-8");
        assert_matches!(error, BadRequest::BadBody { what } if what == "the body must be plain text in UTF-8");
    }

    #[test]
    fn a_time_has_any_offset_and_comes_back_in_utc() {
        assert_eq!(moment("2026-11-22T06:00:00+01:00").map(|at| at.to_string()), Ok("2026-11-22T05:00:00.000Z".into()));
        assert_eq!(moment("1969-01-01T00:00:00Z"), Ok(Moment(0)));
        assert!(moment("yesterday").is_err());
    }

    #[test]
    fn a_moment_is_written_as_chrono_writes_it() {
        let all = (0..253_402_300_799_999).step_by(7_654_321_987);
        for ms in all.chain([999, 951_782_400_000, 951_868_800_000, 253_402_300_799_999]) {
            let time = chrono::DateTime::from_timestamp_millis(ms).expect("chrono goes further");
            let written = time.to_rfc3339_opts(chrono::SecondsFormat::Millis, true);
            assert_eq!(Moment(ms.unsigned_abs()).to_string(), written);
        }
    }
}
