//! Converts the licenses, meters and verdicts of sources to their API form.

use quartermaster_core::domain::source::verdict::{Message, Verdict, Warnings};
use quartermaster_core::domain::source::{Meter, SourceLicense};
use quartermaster_core::domain::time::Moment;

use crate::native::schema::{self, SourceMessage, SourceVerdict, SourceWarnings};

pub(in crate::native) fn license(license: &SourceLicense) -> schema::SourceLicense {
    schema::SourceLicense {
        id: license.id.to_string(),
        label: license.label.to_string(),
        kind: license.kind.to_string(),
        starts: (license.starts > Moment(0)).then(|| license.starts.into()),
        expires: license.expires.unless_never(),
        meter: license.meter.to_string(),
        amount: license.amount,
        unit: license.unit.to_string(),
    }
}

pub(in crate::native) fn meter(Meter { name, unit, daily, limit }: &Meter) -> schema::SourceMeter {
    let (name, unit) = (name.to_string(), unit.to_string());
    schema::SourceMeter { name, unit, daily: *daily, limit: *limit, used: None, read_at: None }
}

pub(in crate::native) fn source_verdict(verdict: &Verdict) -> SourceVerdict {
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
