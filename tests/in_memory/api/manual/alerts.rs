//! The runbooks, from the annotations of the alert rules.

use super::{check_page, read};

/// The indentation of the text of a `runbook_text` annotation.
const INDENTATION: &str = "            ";
const PAGE_URL: &str = r#"{{ or $externalLabels.manual "docs" }}/reference/alerts.md"#;

/// Returns the section for a rule, whose text starts with the alert's name.
fn runbook(rule: &str) -> String {
    let (name, rule) = rule.split_once('\n').expect("the rule is empty");
    let url = format!("runbook_url: '{PAGE_URL}#{}'", name.to_lowercase());
    assert!(rule.contains(&url), "{name} needs the annotation {url}");

    let (keys, rest) = rule.split_once("runbook_text: |\n").unwrap_or((rule, ""));
    let lines =
        rest.lines().map_while(|line| if line.is_empty() { Some(line) } else { line.strip_prefix(INDENTATION) });
    let text = lines.collect::<Vec<_>>().join("\n");
    assert!(!text.trim().is_empty(), "{name} has no runbook_text");

    let severity = value(keys, "severity").expect("the alert has no severity");
    format!("### {name}\n\n*Severity: {severity}. Fires {}.*\n\n{}", delay(keys), text.trim_end())
}

/// Says when the alert with this rule fires.
pub(super) fn delay(rule: &str) -> String {
    let keys = rule.split("annotations:").next().unwrap_or(rule);
    value(keys, "for").map_or_else(|| "immediately".to_owned(), |time| format!("after {time}"))
}

fn value<'a>(rule: &'a str, key: &str) -> Option<&'a str> {
    rule.split_once(&format!(" {key}: "))?.1.split([' ', ',', '\n']).next()
}

#[test]
fn the_page_of_alerts_is_current() {
    let rules = read("prometheus/alerts.rules.yml");
    let mut blocks = Vec::new();
    for section in rules.split("  # Alerts: ").skip(1) {
        blocks.push(format!("## Alerts: {}", section.lines().next().unwrap()));
        blocks.extend(section.split("- alert: ").skip(1).map(runbook));
    }

    let runbooks = blocks.iter().filter(|block| block.starts_with("### ")).count();
    assert_eq!(runbooks, rules.matches("- alert: ").count(), "an alert precedes the first section");
    check_page("alerts.md", &[("runbooks", blocks.join("\n\n"))]);
}
