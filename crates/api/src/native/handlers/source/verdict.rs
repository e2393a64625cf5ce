//! Converts the verdicts of sources between their API form and their stored form.

use quartermaster_core::domain::source::verdict::{Message, Verdict, Warnings};

use crate::native::schema::{SourceMessage, SourceVerdict, SourceWarnings};

pub(in crate::native) fn stored(verdict: SourceVerdict) -> Verdict {
    let SourceVerdict { unlicensed, violation, warnings, messages, estimated } = verdict;
    let count = |SourceWarnings { meter, count, limit, window_days }| Warnings {
        meter: meter.into(),
        count,
        limit,
        window_days,
    };
    let message = |one: SourceMessage| Message {
        severity: one.severity.as_str().into(),
        text: one.text.into(),
        needs_attention: one.needs_attention,
    };
    Verdict {
        unlicensed,
        violation,
        warnings: warnings.into_iter().map(count).collect(),
        messages: messages.into_iter().map(message).collect(),
        estimated: estimated.into_iter().map(Into::into).collect(),
    }
}

pub(in crate::native) fn shown(verdict: &Verdict) -> SourceVerdict {
    let message = |one: &Message| SourceMessage {
        severity: one.severity.as_str().into(),
        text: one.text.to_string(),
        needs_attention: one.needs_attention,
    };
    SourceVerdict {
        unlicensed: verdict.unlicensed,
        violation: verdict.violation,
        warnings: verdict.warnings.iter().map(warnings).collect(),
        messages: verdict.messages.iter().map(message).collect(),
        estimated: verdict.estimated.iter().map(ToString::to_string).collect(),
    }
}

pub(in crate::native) fn warnings(one: &Warnings) -> SourceWarnings {
    SourceWarnings { meter: one.meter.to_string(), count: one.count, limit: one.limit, window_days: one.window_days }
}
