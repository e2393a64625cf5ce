//! How rules before version 9 treat sources.
//!
//! They have neither surveys nor [amendments](super::amendment). They also keep the history of only a few meters that a
//! source no longer has.

use std::collections::BTreeSet;

use super::Source;
use crate::domain::name::Name;
use crate::domain::refusal::Refusal;
use crate::domain::rules::Rules;
use crate::domain::stored::words::Word;
use crate::domain::time::Moment;

/// Maximum number of removed meters whose history is kept, before rules version 9.
const MAX_FORMER_METERS: usize = 20;

/// Refuses a survey or an amendment that has reached the log although these rules do not have them.
pub(super) fn check_has_surveys(rules: Rules) -> Result<(), Refusal> {
    if !rules.has_surveys() {
        return Err(Refusal::RuleBroken { what: Word::NEEDS_RULES_9 });
    }
    Ok(())
}

/// Drops the history of removed meters, except for those that were read most recently.
pub(super) fn trim_former_meters(source: &mut Source) {
    let present: BTreeSet<&Name> = source.description.meters.iter().map(|meter| &meter.name).collect();
    let former = source.series.iter().filter(|(name, _)| !present.contains(name));
    let former: BTreeSet<(Moment, Name)> = former.map(|(name, series)| (series.at, name.clone())).collect();
    for (_, name) in former.iter().rev().skip(MAX_FORMER_METERS) {
        source.series.remove(name);
    }
}
