//! Why a record came out as it did.

use std::collections::BTreeMap;

use serde::Serialize;
use serde_json::Value;
use utoipa::ToSchema;

/// The explanation of a record. Names that end in `_bytes` are volumes, those in `_ms` time spans.
#[derive(Debug, Default, Serialize, ToSchema)]
pub struct Explanation {
    /// The rule that decided, as a sentence.
    pub rule: String,
    /// Its numbers at that moment. `NAME_not_shown` counts the rows that the table `NAME` leaves out.
    pub numbers: BTreeMap<String, u64>,
    /// Who held what right after the record: tables of flat objects, such as `holders`, `pools` and `licenses`.
    pub then: BTreeMap<&'static str, Vec<Value>>,
    /// What would have satisfied the rule, or avoided a warning. Another rule might still have refused.
    pub would_pass_if: Vec<String>,
    /// What happened to the same things afterwards, the earliest first.
    pub since: Vec<String>,
    /// Why the explanation is incomplete; absent if it is not.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub note: Option<String>,
}
