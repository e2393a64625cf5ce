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
    let name = name.to_string();
    let unit = unit.to_string();
    schema::SourceMeter { name, unit, daily: *daily, limit: *limit, used: None, read_at: None }
}

pub(in crate::native) fn source_verdict(verdict: &Verdict) -> SourceVerdict {
    let message = |message: &Message| SourceMessage {
        severity: message.severity.as_str().into(),
        text: message.text.to_string(),
        needs_attention: message.needs_attention,
    };
    SourceVerdict {
        unlicensed: verdict.unlicensed,
        violation: verdict.violation,
        warnings: verdict.warnings.iter().map(warnings).collect(),
        messages: verdict.messages.iter().map(message).collect(),
        estimated: verdict.estimated.iter().map(ToString::to_string).collect(),
    }
}

pub(in crate::native) fn warnings(warnings: &Warnings) -> SourceWarnings {
    let Warnings { meter, count, limit, window_days } = warnings;
    SourceWarnings { meter: meter.to_string(), count: *count, limit: *limit, window_days: *window_days }
}
