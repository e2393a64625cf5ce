//! The period that a page covers, and the links and fields that select it.
//!
//! The URL gives the period either as the dates `from` and `to`, or as a *preset* such as `period=last-90-days`. In
//! this module, `shown` is the first and last day that the page displays, or `None` if its request has failed.

use quartermaster_types::api::{Date, PeriodPreset};

use crate::url::Url;
use crate::view::{Control, Input, Preset};
use crate::visit::Visit;

/// The periods that get a link. An address can name any period of the API.
const PRESETS: [(PeriodPreset, &str); 6] = [
    (PeriodPreset::Recent, "30 days"),
    (PeriodPreset::Last90Days, "90 days"),
    (PeriodPreset::Last365Days, "365 days"),
    (PeriodPreset::ThisMonth, "This month"),
    (PeriodPreset::LastMonth, "Last month"),
    (PeriodPreset::LastQuarter, "Last quarter"),
];

/// Returns the name of the selected preset. Bookmarks may still use the short names.
fn selected(visit: &Visit, default: PeriodPreset) -> &str {
    match visit.param("period") {
        "" => default.as_str(),
        "7d" => PeriodPreset::Last7Days.as_str(),
        "90d" => PeriodPreset::Last90Days.as_str(),
        "365d" => PeriodPreset::Last365Days.as_str(),
        name => name,
    }
}

/// Returns the first and the last day of a page that has no date fields.
pub(super) fn days(visit: &Visit) -> (Date, Date) {
    let today = visit.clock.days_ago(0);
    let preset = PeriodPreset::from(selected(visit, PeriodPreset::Recent));
    preset.days(today).or(PeriodPreset::Recent.days(today)).unwrap_or((today, today))
}

/// Adds the page's period to an API request. Dates take precedence over a preset.
pub(super) fn add_to(url: Url, visit: &Visit, default: PeriodPreset) -> Url {
    match [visit.param("from"), visit.param("to")] {
        ["", ""] => url.with("period", selected(visit, default)),
        [from, to] => url.with("from", from).with("to", to),
    }
}

/// Returns a link to this page for each preset, and marks the one whose days are shown.
pub(super) fn presets(visit: &Visit, shown: Option<(Date, Date)>) -> Vec<Preset> {
    let today = visit.clock.days_ago(0);
    // On the 30th, "30 days" and "This month" have the same days. Prefer the one in the URL: its key is `false`, which
    // sorts first.
    let matching = PRESETS.into_iter().map(|(preset, _)| preset).filter(|preset| preset.days(today) == shown);
    let current = matching.min_by_key(|preset| preset.as_str() != visit.param("period"));

    let here = visit.here().with("from", "").with("to", "");
    let link = |(preset, label)| Preset {
        label,
        url: here.clone().with("period", preset),
        is_current: current == Some(preset),
    };
    PRESETS.map(link).into()
}

/// Like [`presets`], but starts with a link to the days for which there is data, which is the page's default.
pub(super) fn presets_with_observed(visit: &Visit, shown: (Date, Date)) -> Vec<Preset> {
    let has_dates = [visit.param("from"), visit.param("to")] != ["", ""];
    let is_current = !has_dates && selected(visit, PeriodPreset::Observed) == PeriodPreset::Observed.as_str();
    let url = visit.here().with("from", "").with("to", "").with("period", PeriodPreset::Observed);

    // Only one link may be marked. Passing `None` keeps a preset with the same days from being marked too.
    let mut presets = presets(visit, (!is_current).then_some(shown));
    presets.insert(0, Preset { label: "Observed days", url, is_current });
    presets
}

/// Returns the date fields. If no period is shown, they keep what was typed.
pub(super) fn inputs(visit: &Visit, shown: Option<(Date, Date)>) -> [Input; 2] {
    let input = |name, label, date: Option<Date>| {
        let value = date.map_or_else(|| visit.param(name).to_owned(), |date| date.to_string());
        Input::new(name, label, Control::Line("date")).value(&value)
    };
    let (from, to) = shown.unzip();
    [input("from", "From", from), input("to", "To", to)]
}
