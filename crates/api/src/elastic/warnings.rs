//! Lists the features that are lost when one license type replaces another, using Elasticsearch's feature names.

use quartermaster_core::domain::license::in_force::{Mode, mode_of};

use super::json::{Node, list, object};

/// The features that every change to a basic license affects.
const ALWAYS: [&str; 5] = ["security", "watcher", "monitoring", "logstash", "beats"];
/// The features that only trial, platinum and enterprise licenses have.
const HIGHER: [&str; 6] = ["graph", "ml", "sql", "ccr", "enterprise_search", "redact_processor"];

/// Returns the features that are lost in whole or in part, in Elasticsearch's order.
fn lost_features(from: &str, to: &str) -> Vec<&'static str> {
    let from = mode_of(from);
    let from_high = matches!(from, Some(Mode::Trial | Mode::Platinum | Mode::Enterprise));
    match mode_of(to) {
        to if to == from => Vec::new(),
        Some(Mode::Basic) if from_high => ALWAYS.into_iter().chain(HIGHER).collect(),
        Some(Mode::Basic) => ALWAYS.to_vec(),
        Some(Mode::Gold | Mode::Standard) if from_high => ["security"].into_iter().chain(HIGHER).collect(),
        Some(Mode::Gold | Mode::Standard) => vec!["security"],
        _no_loss => Vec::new(),
    }
}

fn consequence(feature: &str) -> &'static str {
    match feature {
        "security" => {
            "Authentication realms, document and field level security, and audit logging at this level will be disabled."
        }
        "watcher" => "Watcher will be disabled",
        "monitoring" => "Multi-cluster monitoring will be disabled, and data retention returns to the default.",
        "logstash" => "Logstash will no longer poll for centrally-managed pipelines",
        "beats" => "Beats will no longer receive centrally managed configuration.",
        "graph" => "Graph will be disabled",
        "ml" => "Machine learning will be disabled",
        "sql" => "SQL clients other than the command line will be disabled",
        "ccr" => "Following indices of other clusters will be disabled",
        "enterprise_search" => "Search applications will be disabled",
        _redact => "Redact processors will be disabled",
    }
}

/// Returns the `acknowledge` member of a response: `message`, then `license`, a list that clients require even if it is
/// empty, and one member for each feature.
pub(super) fn acknowledge(message: &str, from: &str, to: &str, older: bool) -> Node {
    let text = "The new license was issued before the current one.";
    let license = list(older.then_some(text));
    let features = lost_features(from, to).into_iter().map(|feature| (feature, list([consequence(feature)])));
    let members = [("message", message.into()), ("license", license)].into_iter().chain(features);
    object(members)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_change_that_loses_features_is_reported() {
        assert_eq!(lost_features("platinum", "basic").len(), 11);
        assert_eq!(lost_features("standard", "basic"), ALWAYS);
        assert_eq!(lost_features("basic", "gold"), ["security"]);
        assert_eq!(lost_features("trial", "silver").len(), 7);
        assert_eq!(lost_features("gold", "silver"), [""; 0]);
        assert_eq!(lost_features("enterprise", "platinum"), [""; 0]);
        assert_eq!(lost_features("platinum", "trial"), [""; 0]);
    }
}
