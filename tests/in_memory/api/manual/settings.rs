//! The settings of nodes, clients, the cluster, providers and the agent.

use quartermaster_core::domain::cluster::policy::Policy;
use quartermaster_presentation::settings::{SETTINGS, Setting, Unit};
use quartermaster_server::config::Settings as NodeSettings;
use serde_json::{Value, json};

use super::markdown::{code, code_list, count, description, table};
use super::{check_page, commands, source};
use crate::api::fixture::Cluster;

/// Splits a doc comment into the description and the default. It may end in `[default: …]` or `Required.`.
fn split_default(comment: &str) -> (&str, &str) {
    if let Some(text) = comment.strip_suffix("Required.") {
        return (text, "required");
    }
    comment.strip_suffix(']').and_then(|text| text.rsplit_once("[default: ")).unwrap_or((comment, "none"))
}

pub(super) fn table_of_keys(source_code: &str, name: &str) -> String {
    let rows = source::members(source_code, &format!("struct {name}")).into_iter().map(|(key, comment)| {
        let (text, default) = split_default(&comment);
        [code(&key), description(default), description(text)]
    });
    table(["key", "default", "meaning"], rows)
}

async fn request(cluster: &Cluster, method: &str, body: &str) -> Value {
    let (_, response) = cluster.ask_as("admin", method, "/api/v1/settings", body).await;
    serde_json::from_str(&response).expect("invalid JSON")
}

fn format_value(setting: &Setting, value: &Value) -> String {
    match setting.unit.format(value) {
        Value::String(text) => text,
        number => count(number.as_u64().expect("a setting is a string or a number")),
    }
}

/// Returns the range that the cluster names when it refuses a value.
async fn range(cluster: &Cluster, setting: &Setting) -> String {
    let too_large = if setting.unit == Unit::Count { u64::from(u32::MAX) } else { 1 << 60 };
    let field = setting.field();
    let response = request(cluster, "PATCH", &json!({ field: too_large }).to_string()).await;
    assert_eq!(response["error"]["code"], "out_of_range", "{field}: {response}");

    ["least", "most"].map(|bound| format_value(setting, &response["error"]["numbers"][bound])).join(" to ")
}

async fn cluster_settings() -> String {
    let cluster = Cluster::new();
    let defaults = request(&cluster, "GET", "").await;

    let mut rows = Vec::new();
    for setting in SETTINGS {
        let (default, range) = if setting.unit == Unit::Zone {
            ("chosen when the cluster is created".to_owned(), "IANA names".to_owned())
        } else {
            (format_value(setting, &defaults[setting.field()]), range(&cluster, setting).await)
        };
        rows.push([format!("`--{}`", setting.key().replace('_', "-")), default, range, description(setting.help)]);
    }
    table(["option", "default", "range", "meaning"], rows)
}

fn policies() -> String {
    let rows = Policy::ALL.map(|policy| {
        let comment = source::comment("core/src/domain/cluster/policy.rs", "enum Policy", &format!("{policy:?}"));
        [code(policy.name()), code_list(policy.choices().iter().map(|choice| choice.name())), description(&comment)]
    });
    table(["policy", "choices, default first", "controls"], rows)
}

#[tokio::test]
async fn the_page_of_settings_is_current() {
    let cluster = cluster_settings().await;
    check_page(
        "settings.md",
        &[("client", commands::client_options()), ("cluster", cluster), ("policies", policies())],
    );
}

#[test]
fn the_page_of_agent_settings_is_current() {
    check_page("agent-settings.md", &[]);
}

#[test]
#[should_panic(expected = "`port` has no description")]
fn a_setting_without_a_description_is_found() {
    table_of_keys("pub struct S {\n/// The host.\npub host: String,\n/// [default: 80]\npub port: u16,\n}", "S");
}

#[test]
fn the_documented_defaults_of_a_node_change_nothing() {
    let mut file = String::new();
    for (key, comment) in source::members(&source::read("server/src/config/mod.rs"), "struct Settings") {
        let (_, default) = split_default(&comment);
        // The default retention belongs to the cluster, so it is not part of a node's configuration.
        if default == "none" || default.contains(' ') || key == "initial_retention_bytes" {
            continue;
        }
        let value = serde_json::from_str::<Value>(default).unwrap_or_else(|_| json!(default));
        file += &format!("{key} = {value}\n");
    }
    assert!(file.contains("heartbeat_ms"), "{file}");

    let documented: NodeSettings = toml::from_str(&file).unwrap();
    assert_eq!(documented.decide("data".into()).unwrap(), NodeSettings::default().decide("data".into()).unwrap());
}

#[test]
fn the_documented_defaults_of_the_agent_are_its_constants() {
    const AGENT: (&str, &str) = ("agent/src/config/mod.rs", "struct AgentSettings");
    const GATE: (&str, &str) = ("agent/src/config/gate.rs", "struct GateSettings");
    const SOURCE: (&str, &str) = ("agent/src/config/source.rs", "struct SourceSettings");
    for ((file, item), key, constant_file, constant) in [
        (AGENT, "scan_interval_ms", AGENT.0, "SCAN_INTERVAL_MS"),
        (AGENT, "spool_bytes", AGENT.0, "SPOOL_BYTES"),
        (GATE, "check_interval_ms", GATE.0, "CHECK_INTERVAL_MS"),
        (GATE, "command_timeout_ms", GATE.0, "COMMAND_TIMEOUT_MS"),
        (SOURCE, "interval_ms", "core/src/domain/seat/binding.rs", "DEFAULT_INTERVAL_MS"),
        (SOURCE, "timeout_ms", "agent/src/config/status_program.rs", "DEFAULT_TIMEOUT_MS"),
    ] {
        let value = source::evaluate(&source::read(constant_file), constant);
        assert_eq!(split_default(&source::comment(file, item, key)).1, value.to_string(), "{key}");
    }
}
