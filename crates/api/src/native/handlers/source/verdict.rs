//! Converts the verdicts of sources from their API form to their stored form.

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
