//! Stores a successful reading that comes with a survey.
//!
//! The source's description has its licenses and a meter with the limit of each feature. The *values* are the seats in
//! use, and the verdict has messages for the operator. The jobs of a bound type start only while surveys arrive, so
//! bound features take precedence whenever a size limit is reached.

use std::collections::BTreeSet;
use std::sync::Arc;

use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::name::Name;
use quartermaster_core::domain::seat::binding::UNIT;
use quartermaster_core::domain::seat::evidence;
use quartermaster_core::domain::source::amendment::FeatureObservation;
use quartermaster_core::domain::source::survey::{Holder, Holders, Holding, MAX_HOLDERS_PER_SOURCE, Survey};
use quartermaster_core::domain::source::verdict::MAX_VERDICT_ITEMS;
use quartermaster_core::domain::source::{Description, MAX_METERS_PER_SOURCE, Reading, SourceCommand};

use super::verdict;
use crate::native::handlers::{Call, Result, bad_body, done};
use crate::native::schema;
use crate::native::schema::{FeatureHolder, Severity, SourceMessage, SourceSurvey};

/// Submits the description if it has changed, and then the values and holders. They are separate records, because the
/// first is kept forever, and the second may contain user names.
pub(in crate::native) async fn submit(
    call: &mut Call,
    report: schema::SourceReading,
    description: &Description,
    mut reading: Reading,
    body: &[u8],
) -> Result {
    let source = Name::from(call.path_param(0));
    let state = Arc::clone(&call.view().state);
    let stored = state.sources.get(&source).cloned().unwrap_or_default();
    let (Some(schema::SourceHolders { interval_ms, .. }), Some(details)) = (report.holders, report.survey) else {
        return Err(bad_body("a reading with `holders` must also contain `survey`"));
    };

    // A run may have seen only some features, so it is merged with the stored description instead of replacing it.
    let observed = FeatureObservation {
        description,
        counted: reading.values.iter().map(|(name, _)| name).collect(),
        bound: state.seats.bindings.of_source(&source).map(|(_, bound)| &bound.binding.feature).collect(),
        has_all_dates: !details.partial && !details.lacks_dates,
        is_complete: details.complete && !details.partial,
    };
    let (merged, omitted) = observed.merged_with(&stored, state.now);

    // The survey has its own copy of the bound features' limits, so that they do not depend on the description.
    let bound = description.meters.iter().filter(|meter| meter.unit == UNIT && observed.bound.contains(&meter.name));
    // `u64::MAX` stands for a feature without a limit.
    let issued = bound.map(|meter| (meter.name.clone(), meter.limit.unwrap_or(u64::MAX))).collect();
    let survey = Survey { interval_ms, age_ms: details.age_ms, issued, holders: holders(&details, &observed.bound)? };
    survey.check()?;
    // Drop the values of features that are not in the merged description, whose meters are sorted by name.
    reading.values.retain(|(name, _)| merged.meters.binary_search_by(|meter| meter.name.cmp(name)).is_ok());

    let mut verdict = report.verdict.unwrap_or_default();
    if omitted > 0 || survey.holders.len() == MAX_HOLDERS_PER_SOURCE {
        let text = format!(
            "a source is limited to {MAX_METERS_PER_SOURCE} features and {MAX_HOLDERS_PER_SOURCE} holders, so some are not monitored: split it with `features`"
        );
        verdict.messages.truncate(MAX_VERDICT_ITEMS - 1);
        verdict.messages.push(SourceMessage { severity: Severity::Warn, text, needs_attention: true });
    }
    let verdict = Some(verdict::stored(verdict)).filter(|new| *new != *stored.verdict).map(Arc::new);

    let must_amend = merged != *stored.description && !survey.is_outdated(&state, &source);
    // Holding the state during a write would force the state machine to copy whatever it modifies.
    drop((state, stored));

    let mut amended = Ok(());
    if must_amend {
        let command = Command::Source(SourceCommand::Amend { source: source.clone(), description: Arc::new(merged) });
        amended = crate::submit(&call.cx, &call.head, &call.caller().actor, None, &command).await.map(drop);
    }

    // The description may have been refused, for example because it exceeds a limit. If there are bound features, the
    // survey is submitted anyway, so that their queues keep moving. The description's error is returned afterwards.
    let mut response = done();
    if amended.is_ok() || !survey.issued.is_empty() {
        let command = SourceCommand::Survey { source: source.clone(), reading, verdict, survey: Box::new(survey) };
        let reply = call.submit(Command::Source(command), body).await?;
        if evidence::wants_early_reading(&reply.view.state, &source) {
            response = response.with("quartermaster-next-reading", "early");
        }
        // This is a header of its own, because an agent takes any other value above for the usual interval.
        if evidence::has_started_job(&reply.view.state.seats, &source, reply.at) {
            response = response.with("quartermaster-started-job", "true");
        }
    }
    amended.map(|()| response)
}

/// Returns as many holders as a source can have. A checkout that is left out is still part of its feature's value, but a
/// reservation is not, so reservations come first.
fn holders(survey: &SourceSurvey, bound: &BTreeSet<&Name>) -> Result<Holders> {
    let mut all = Vec::new();
    for (feature, holders) in &survey.holders {
        let feature = Name::from(feature);
        for FeatureHolder { state, seats, name, user, since } in holders {
            let holding = match state {
                schema::Holding::CheckedOut => Holding::CheckedOut,
                schema::Holding::Reserved => Holding::Reserved,
                schema::Holding::Queued => Holding::Queued,
                schema::Holding::Other => {
                    return Err(bad_body(format!(
                        "a holder's state must be one of {}",
                        schema::Holding::WORDS.join(", ")
                    )));
                }
            };
            all.push((
                feature.clone(),
                Holder { holding, name: name.into(), user: user.into(), since: since.into() },
                *seats,
            ));
        }
    }

    // Bound features come first, and checkouts come last among both the bound features and the others.
    all.sort_by_key(|(feature, holder, _)| (!bound.contains(feature), holder.holding == Holding::CheckedOut));

    let mut limited = Holders::new();
    for (feature, holder, seats) in all {
        let sum = limited.entry((feature, holder)).or_default();
        *sum = sum.saturating_add(seats);
        if limited.len() == MAX_HOLDERS_PER_SOURCE {
            break;
        }
    }
    Ok(limited)
}
