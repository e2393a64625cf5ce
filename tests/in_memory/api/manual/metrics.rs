//! The metrics of nodes and agents.

use quartermaster_replica::metrics::{ALL, FOREIGN, Metric};

use super::markdown::{code, code_list, description, table};
use super::{check_page, source};

fn node_metrics(mut metrics: Vec<&Metric>) -> String {
    metrics.sort_by_key(|metric| metric.name);
    let rows = metrics.into_iter().map(|metric| {
        let kind = format!("{:?}", metric.kind).to_lowercase();
        [code(metric.name), kind, code_list(metric.labels.iter().copied()), description(metric.help)]
    });
    table(["metric", "type", "labels", "meaning"], rows)
}

/// In the agent's code, the string after a metric's name is its help text.
fn agent_metrics() -> String {
    let probes = source::read("agent/src/agent/probes.rs");
    let rows = probes.match_indices("\"quartermaster_").map(|(at, _)| {
        let strings: Vec<&str> = probes[at..].split('"').skip(1).step_by(2).take(2).collect();
        [code(strings[0]), description(strings[1])]
    });
    table(["metric", "meaning"], rows)
}

#[test]
fn the_page_of_metrics_is_current() {
    let (foreign, own): (Vec<&Metric>, Vec<&Metric>) = ALL.iter().partition(|metric| FOREIGN.contains(&metric.name));
    let parts = [("node", node_metrics(own)), ("foreign", node_metrics(foreign)), ("agent", agent_metrics())];
    check_page("metrics.md", &parts);
}
