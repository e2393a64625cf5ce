//! Lenient parsers for fields whose format differs between server versions.

use quartermaster_types::api::SourceMeter;
use serde_json::Value;

/// Maximum length of a text that the cluster accepts, in characters.
pub(super) const MAX_TEXT_CHARS: usize = 200;

/// Parses a whole number, which may also be a float or in quotes. Returns `None` for a negative one, which means
/// unlimited or unknown.
#[expect(
    clippy::cast_sign_loss,
    clippy::cast_possible_truncation,
    reason = "it is not negative, and the cast saturates"
)]
pub(super) fn number(value: &Value) -> Option<u64> {
    let float = || value.as_f64().filter(|float| *float >= 0.0).map(|float| float as u64);
    value.as_u64().or_else(float).or_else(|| value.as_str()?.trim().parse().ok())
}

pub(super) fn is_true(value: &Value) -> bool {
    *value == true || *value == "true" || number(value) == Some(1)
}

/// Sanitizes a text so that the cluster accepts it.
pub(super) fn tidy(text: &str) -> String {
    text.trim().chars().map(|letter| if letter.is_control() { ' ' } else { letter }).take(MAX_TEXT_CHARS).collect()
}

/// Returns a field's sanitized text, or `None` if it is absent or empty.
pub(super) fn text(value: &Value) -> Option<String> {
    value.as_str().map(tidy).filter(|text| !text.is_empty())
}

/// Returns a meter, which is a quantity that a license server limits. One that measures bytes starts from zero each
/// day, and any other shows what is in use at the moment.
pub(super) fn meter(name: &str, unit: &str, limit: Option<u64>, used: Option<u64>) -> SourceMeter {
    SourceMeter { name: tidy(name), unit: unit.to_owned(), daily: unit == "bytes", limit, used, read_at: None }
}
