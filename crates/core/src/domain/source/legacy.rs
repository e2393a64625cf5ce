//! How older rules decide about sources.

use crate::domain::refusal::Refusal;
use crate::domain::rules::Rules;

/// Refuses a survey or an amendment that has reached the log although these rules do not have them.
pub(super) fn check_has_surveys(rules: u32) -> Result<(), Refusal> {
    if !rules.has_surveys() {
        return Err(Refusal::RuleBroken { what: "this command requires rules version 9".into() });
    }
    Ok(())
}
