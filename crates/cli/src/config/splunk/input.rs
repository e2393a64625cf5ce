//! Reads Splunk's lists of pools and indexers, and spells their names as the cluster does.

use std::collections::{BTreeMap, BTreeSet};

use quartermaster_core::domain::license::stack::{POOLABLE_GROUP, group_of_stack};
use quartermaster_core::domain::pool::AUTOMATIC_PREFIX;
use quartermaster_presentation::issuing::splunk_entries;
use serde_json::Value;

use crate::config::values::{Names, Quota};

const EXPECTED: &str = "pass the whole response to GET /services/licenser/pools, /peers or /slaves";

/// What the inputs say about a license master.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Splunk {
    pub(super) pools: BTreeMap<String, SplunkPool>,
    /// The indexers, by GUID.
    pub(super) indexers: BTreeMap<String, Indexer>,
    /// The stacks whose pools are left out, because nobody can edit them.
    pub(super) built_in_stacks: BTreeSet<String>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct SplunkPool {
    pub(super) stack: String,
    pub(super) quota: Quota,
    pub(super) description: String,
    /// GUIDs, and `*` for all indexers that no other pool of the stack has.
    pub(super) members: Names,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Indexer {
    pub(super) label: String,
    /// The pools to which Splunk has assigned it, one in each stack.
    pub(super) pools: Names,
    /// The number of quota warnings that Splunk counts for it, if the list says so.
    pub(super) warnings: Option<u64>,
}

impl Splunk {
    /// Adds the entries of one response.
    pub(crate) fn read(&mut self, text: &str) -> Result<(), String> {
        // Every license master has pools, and lists itself as an indexer.
        let entries = splunk_entries(text)?;
        if entries.is_empty() {
            return Err(format!("there are no entries; {EXPECTED}"));
        }

        for entry in &entries {
            let (name, content) = (entry["name"].as_str().unwrap_or_default(), &entry["content"]);
            let has = |key| content.get(key).is_some();
            if has("license_hash") {
                return Err("these are licenses; copy them with `license issue --from`".to_owned());
            } else if !name.is_empty() && has("stack_id") && has("quota") {
                self.add_pool(name, content).map_err(|problem| format!("pool {name}: {problem}"))?;
            } else if !name.is_empty() && (has("active_pool_ids") || has("pool_ids")) {
                self.add_indexer(name, content).map_err(|problem| format!("indexer {name}: {problem}"))?;
            } else {
                return Err(format!("an entry is neither a pool nor an indexer; {EXPECTED}"));
            }
        }
        Ok(())
    }

    fn add_pool(&mut self, name: &str, content: &Value) -> Result<(), String> {
        let stack = content["stack_id"].as_str().ok_or("its stack_id is not a text")?.to_ascii_lowercase();
        // Splunk's settings spell the trial's stack with an underscore.
        if group_of_stack(&stack.replace("download_", "download-")).is_some_and(|group| group != POOLABLE_GROUP) {
            self.built_in_stacks.insert(stack);
            return Ok(());
        }

        let quota = match &content["quota"] {
            Value::String(text) if text.eq_ignore_ascii_case("max") => Some(Quota::Max),
            bytes => number(bytes).map(Quota::Bytes),
        };
        let pool = SplunkPool {
            stack,
            quota: quota.ok_or("its quota is neither MAX nor a number of bytes")?,
            description: content["description"].as_str().unwrap_or_default().to_owned(),
            // Splunk 9 renamed the list, and still sends the old one.
            members: names(content, if content["peers"].is_null() { "slaves" } else { "peers" })?,
        };
        insert_once(&mut self.pools, pool_name(name), pool)
    }

    fn add_indexer(&mut self, guid: &str, content: &Value) -> Result<(), String> {
        let active = names(content, "active_pool_ids")?;
        let pools = if active.is_empty() { names(content, "pool_ids")? } else { active };
        let indexer = Indexer {
            label: content["label"].as_str().unwrap_or_default().to_owned(),
            pools: pools.iter().map(|name| pool_name(name)).collect(),
            warnings: number(&content["warning_count"]),
        };
        insert_once(&mut self.indexers, guid.to_owned(), indexer)
    }
}

/// A generated name contains its stack's id, which the cluster writes in lower case. Other names keep their case.
fn pool_name(name: &str) -> String {
    if name.starts_with(AUTOMATIC_PREFIX) { name.to_ascii_lowercase() } else { name.to_owned() }
}

/// Reads a whole number, which may be in quotes.
fn number(value: &Value) -> Option<u64> {
    value.as_u64().or_else(|| value.as_str()?.parse().ok())
}

/// Reads a list of names. Splunk sends null for an empty one.
fn names(content: &Value, key: &str) -> Result<Names, String> {
    let names: Option<Vec<String>> =
        serde_json::from_value(content[key].clone()).map_err(|_other| format!("its {key} is not a list of names"))?;
    Ok(names.into_iter().flatten().map(|name| name.trim().to_owned()).filter(|name| !name.is_empty()).collect())
}

fn insert_once<T: PartialEq>(all: &mut BTreeMap<String, T>, name: String, entry: T) -> Result<(), String> {
    if all.get(&name).is_some_and(|earlier| *earlier != entry) {
        return Err("an earlier entry has this name and other values; pass the files of one license master".to_owned());
    }
    all.insert(name, entry);
    Ok(())
}
