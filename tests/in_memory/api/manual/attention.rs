//! The kinds of attention items, from their table, and the agreement of that table with the alert rules.

use quartermaster_presentation::health::{Kind, kinds};
use quartermaster_types::api::Severity;

use super::markdown::{code, table};
use super::{alerts, check_page, read};

const RULES: &str = "prometheus/alerts.rules.yml";

/// Returns a link to an alert's runbook, with its delay.
fn alert(rules: &str, kind: &Kind, name: &str) -> String {
    let found = rules.split_once(&format!("- alert: {name}\n"));
    let (_, rule) =
        found.unwrap_or_else(|| panic!("{} names the alert {name}, which {RULES} does not have", kind.name));
    format!("[{name}](alerts.md#{}) {}", name.to_lowercase(), alerts::delay(rule))
}

fn alerts_of(rules: &str, kind: &Kind) -> String {
    let names = match kind.alerts {
        [] if kind.is_private => return "none, because it needs the `manage_users` permission".to_owned(),
        [] if kind.levels == [Severity::Info] => return "none".to_owned(),
        [] => &["NeedsAttention"],
        own => own,
    };
    let list = names.iter().map(|name| alert(rules, kind, name)).collect::<Vec<_>>().join(", ");
    if kind.when.is_empty() { list } else { format!("{list}; {}", kind.when) }
}

fn levels_of(kind: &Kind) -> String {
    let word = |level: &Severity| match level {
        Severity::Error => "problem",
        Severity::Warn => "warning",
        _ => "note",
    };
    kind.levels.iter().map(word).collect::<Vec<_>>().join(" or ")
}

#[test]
fn the_page_of_attention_items_is_current_and_names_only_existing_alerts() {
    let rules = read(RULES);
    let section = |(title, kinds): &(&str, &[&Kind])| {
        let row = |kind: &&Kind| [code(kind.name), levels_of(kind), kind.meaning.to_owned(), alerts_of(&rules, kind)];
        format!("## {title}\n\n{}", table(["kind", "level", "meaning", "alert"], kinds.iter().map(row)))
    };
    check_page("attention.md", &[("kinds", kinds::SECTIONS.iter().map(section).collect::<Vec<_>>().join("\n\n"))]);
}

#[test]
fn needs_attention_excludes_exactly_the_kinds_that_have_an_alert_of_their_own() {
    let mut excluded: Vec<&str> = kinds::all().filter(|kind| !kind.alerts.is_empty()).map(|kind| kind.name).collect();
    excluded.sort_unstable();

    let rules = read(RULES);
    let (_, rest) = rules.split_once("quartermaster_attention{kind!~\"").expect("the rule excludes kinds");
    assert_eq!(rest.split('"').next(), Some(&*excluded.join("|")), "{RULES} differs from the table of kinds");
}

#[test]
fn no_two_kinds_have_one_name() {
    for kind in kinds::all() {
        assert_eq!(kinds::all().filter(|other| other.name == kind.name).count(), 1, "{}", kind.name);
    }
}
