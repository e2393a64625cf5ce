//! Converts the events about sources to their API form.

use quartermaster_core::domain::source::SourceEvent;

use crate::native::schema;
use crate::native::views::source::{license, meter, source_verdict};

pub(super) fn event(event: SourceEvent) -> schema::Event {
    let source = event.source().to_string();
    match event {
        SourceEvent::Described { description, .. } => schema::Event::SourceDescribed {
            source,
            licenses: description.licenses.iter().map(license).collect(),
            meters: description.meters.iter().map(meter).collect(),
        },
        SourceEvent::Read { reading, .. } => schema::Event::SourceRead {
            source,
            day: reading.day.map(Into::into),
            problem: (!reading.problem.is_empty()).then(|| reading.problem.to_string()),
            values: reading.values.into_iter().map(|(meter, value)| (meter.into(), value)).collect(),
        },
        SourceEvent::Assessed { verdict, .. } => {
            schema::Event::SourceAssessed { source, verdict: source_verdict(&verdict) }
        }
        SourceEvent::Amended { amendment, .. } => schema::Event::SourceAmended {
            source,
            licenses: amendment.put.licenses.iter().map(license).collect(),
            meters: amendment.put.meters.iter().map(meter).collect(),
            removed_licenses: amendment.removed_licenses.into_iter().map(String::from).collect(),
            removed_meters: amendment.removed_meters.into_iter().map(String::from).collect(),
        },
        SourceEvent::Surveyed { changes, .. } => schema::Event::SourceRead {
            source,
            day: changes.reading.day.map(Into::into),
            problem: None,
            values: changes.values.into_iter().filter_map(|(meter, value)| Some((meter.into(), value?))).collect(),
        },
        SourceEvent::Marked { mirror, .. } => {
            let mirrors = mirror.signers.iter().map(|signer| schema::SourceMirror {
                key: signer.key.to_string(),
                problem: Some(signer.problem.to_string()),
            });
            schema::Event::SourceMarked { source, mirrors: mirrors.collect() }
        }
        SourceEvent::Forgotten { .. } => schema::Event::SourceForgotten { source },
    }
}
