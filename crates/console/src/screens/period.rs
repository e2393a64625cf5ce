//! The period that a page's charts cover. The reader selects it from presets, and it is stored in the `period` parameter.

use chrono::Datelike as _;
use quartermaster_types::api::Date;

use crate::view::Preset;
use crate::visit::Visit;

const PARAMETER: &str = "period";
/// The parameter value and the label of each preset.
const PRESETS: [(&str, &str); 5] =
    [("7d", "7 days"), ("", "30 days"), ("90d", "90 days"), ("365d", "1 year"), ("last-month", "Last month")];

/// A range of license days that includes both ends.
#[derive(Clone, Copy)]
pub(super) struct Period {
    pub(super) from: Date,
    pub(super) to: Date,
}

impl Period {
    /// Returns the selected period, which defaults to the last 30 days.
    pub(super) fn of(visit: &Visit) -> Period {
        let clock = &visit.clock;
        let last = |days: u16| Period { from: clock.days_ago(days - 1), to: clock.days_ago(0) };
        match selected(visit) {
            "7d" => last(7),
            "90d" => last(90),
            "365d" => last(365),
            "last-month" => {
                let today = clock.days_ago(0).0;
                let to = today.with_day(1).and_then(|first| first.pred_opt()).unwrap_or(today);
                Period { from: Date(to.with_day(1).unwrap_or(to)), to: Date(to) }
            }
            _ => last(30),
        }
    }
}

fn selected(visit: &Visit) -> &'static str {
    PRESETS.into_iter().map(|(value, _)| value).find(|value| *value == visit.param(PARAMETER)).unwrap_or_default()
}

/// Returns links to this page for each preset. They replace any dates in the `from` and `to` parameters.
pub(super) fn presets(visit: &Visit) -> Vec<Preset> {
    let Period { from, to } = Period::of(visit);
    let is_default = |name, day: Date| visit.param(name).is_empty() || visit.param(name) == day.to_string();
    let current = (is_default("from", from) && is_default("to", to)).then(|| selected(visit));
    let here = visit.here().with("from", "").with("to", "");
    let preset =
        |(value, label)| Preset { label, url: here.clone().with(PARAMETER, value), is_current: current == Some(value) };
    PRESETS.map(preset).into()
}
