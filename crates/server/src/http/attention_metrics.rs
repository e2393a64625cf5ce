//! Exports each warning and problem of `status`, so that Prometheus need not derive it a second time.
//!
//! A series has no figures and no text, and so stays the same for as long as its fault lasts.

use std::collections::{BTreeMap, BTreeSet};

use parking_lot::Mutex;
use quartermaster_api::Context;
use quartermaster_api::native::public_attention;
use quartermaster_core::domain::time::Moment;
use quartermaster_presentation::health::kinds;
use quartermaster_replica::View;
use quartermaster_replica::metrics::{self, Exposition};
use quartermaster_types::api::{AttentionItem, Severity};

/// Maximum number of series with a name, for each kind. One without a name stands for the rest.
const MAX_NAMES: usize = 100;
/// How long a list is reused. At a large site, it costs more than the rest of a scrape.
const MAX_AGE_MS: u64 = 60_000;

/// The values of the labels `kind`, `name` and `topic`.
type Labels = [String; 3];

/// The series of the latest list, and the cluster time at which it was made.
#[derive(Default)]
pub(super) struct AttentionSeries(Mutex<Option<(Moment, BTreeSet<Labels>)>>);

impl AttentionSeries {
    /// Writes the series if this node has a leader. Without one, its state is stale, and many items cannot be judged.
    pub(super) fn write(&self, text: &mut Exposition, context: &Context, view: &View) {
        if context.replica.status().leader.is_none() {
            return;
        }

        // Concurrent scrapes wait for one list. Cluster time can also be set back.
        let now = view.state.now;
        let mut latest = self.0.lock();
        if latest.as_ref().is_none_or(|(made, _)| made.0.abs_diff(now.0) >= MAX_AGE_MS) {
            let items = public_attention(context, view);
            // The leader may have been lost since the check above.
            if items.iter().any(|item| kinds::NO_MAJORITY.includes(item)) {
                return;
            }
            *latest = Some((now, series(&items)));
        }

        let series = latest.iter().flat_map(|(_, series)| series);
        text.gauge(metrics::ATTENTION, series.map(|labels| (labels.iter().collect(), 1.0)));
    }
}

/// Returns the distinct labels of the warnings and problems in a list whose items come worst first.
fn series(items: &[AttentionItem]) -> BTreeSet<Labels> {
    let mut names_by_kind: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    let mut series = BTreeSet::new();
    for item in items.iter().filter(|item| matches!(item.severity, Severity::Error | Severity::Warn)) {
        let names = names_by_kind.entry(&item.kind).or_default();
        let name = item.name.as_deref().filter(|name| names.len() < MAX_NAMES || names.contains(name));
        names.extend(name);
        series.insert([item.kind.as_str(), name.unwrap_or_default(), item.topic.as_str()].map(str::to_owned));
    }
    series
}
