//! What would or will happen: the changes of a dry run, and the forecast.

use serde::Serialize;
use serde_json::Value;
use utoipa::ToSchema;

/// What `changes=true` adds to the answer to a dry run, for callers with the right `view`.
#[derive(Debug, Serialize, ToSchema)]
pub struct DryRunChanges {
    /// The fields that would change.
    pub changes: Vec<Change>,
    /// How many more there are.
    pub more_changes: usize,
}

/// A field that would change.
#[derive(Debug, Serialize, ToSchema)]
pub struct Change {
    /// `group`, `license`, `stack`, `seats`, `limit`, `feature` or `pool`.
    pub kind: &'static str,
    /// The object's name; a license's label.
    pub name: String,
    /// A license's id.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub license: Option<String>,
    /// The field. One that ends in `_bytes` is a volume.
    pub field: &'static str,
    /// Its value now; null if there is no such object.
    pub before: Value,
    /// Its value after the write; null if the object would be gone.
    pub after: Value,
    /// The start of a license that is not valid yet: `after` is the value from then on. Absent if it changes at once.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub from: Option<String>,
}

/// What runs out, if things go on as they have.
#[derive(Debug, Serialize, ToSchema)]
pub struct Forecast {
    /// When the open license day ends, and quotas begin anew.
    pub day_ends_at: String,
    /// The soonest first; at most 20 of a kind.
    pub items: Vec<ForecastItem>,
}

/// Something that runs out.
#[derive(Debug, Serialize, ToSchema)]
pub struct ForecastItem {
    /// `stack`, `pool`, `warnings`, `seats` or `license`.
    pub kind: &'static str,
    /// The stack, pool or seat type; a license's label.
    pub name: String,
    /// A license's id.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub license: Option<String>,
    /// When.
    pub runs_out_at: String,
    /// One sentence with the numbers that it follows from.
    pub text: String,
}
