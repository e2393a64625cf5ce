//! Slave lists in forms. Each line is `label / GUID`, or just one of the two.
//!
//! The API identifies a slave by its GUID, but people know it by its label, so forms show both and accept either. A
//! line can also be a pattern such as `web-*`.

use std::collections::{BTreeMap, BTreeSet};

use quartermaster_core::domain::slave::spelling::canonical;
use quartermaster_types::api::{Page, Pool, Slave};
use quartermaster_types::quantity::human;

use crate::api::{Problem, Result};
use crate::url::Url;
use crate::view::{Choice, Control};
use crate::visit::Visit;

/// Maximum number of slaves that a picker offers.
const MAX_OFFERED: usize = 200;
/// Maximum number of slaves in one lookup, which equals the most that a pool can list.
const MAX_LOOKUPS: usize = 10_000;

/// The label of a name that ends in `*` but was entered before the cluster supported patterns.
const LITERAL: &str = "Not a pattern until this list is changed";

fn line(id: &str, label: Option<&String>) -> String {
    match label.filter(|label| *label != id && !label.trim().is_empty()) {
        Some(label) => format!("{} / {id}", label.replace('\n', " ").trim()),
        None => id.to_owned(),
    }
}

/// Returns a line for each slave or pattern that a pool lists, sorted by label.
pub(super) fn lines(pool: &Pool) -> Vec<String> {
    let literals: BTreeSet<&String> = pool.literal_slaves.iter().collect();
    let marker = LITERAL.to_owned();
    let label = |id| if literals.contains(id) { Some(&marker) } else { pool.slave_labels.get(id) };
    let mut lines: Vec<String> = pool.slaves.iter().map(|id| line(id, label(id))).collect();
    lines.sort();
    lines
}

/// Returns the GUID in a line.
pub(super) fn id(line: &str) -> &str {
    line.rsplit(" / ").next().unwrap_or_default().trim()
}

/// Returns checkboxes for the largest slaves of the pool that the form is about.
pub(super) async fn picker(visit: &Visit) -> Control {
    let url = Url::api("slaves").with("pool", visit.param("name")).with("sort", "-used").with("limit", MAX_OFFERED);
    let slaves = visit.api.get::<Page<Slave>>(url).await.map_or_default(|page| page.items);
    let choice = |slave: &Slave| {
        Choice::new(
            &slave.slave,
            &slave.label,
            &format!("{} today", human(slave.adjusted_bytes.unwrap_or(slave.used_bytes))),
        )
    };
    Control::Checkboxes(slaves.iter().map(choice).collect())
}

/// A list of slaves whose labels have been resolved.
pub(super) struct SlaveList {
    /// The new text of the field.
    pub(super) lines: String,
    /// The entered names that match no slave.
    pub(super) unknown: Vec<String>,
}

/// Completes the lines that were added since `before`: splits them on commas, and resolves labels to GUIDs.
///
/// For example, if the slave `A1` has the label `web`, the new line `web, db-*, typo` becomes the three lines
/// `web / A1`, `db-*` and `typo`, and `typo` is reported as unknown.
pub(super) async fn resolve(visit: &Visit, typed: &str, before: &str) -> Result<SlaveList> {
    let old_lines: BTreeSet<&str> = before.lines().chain(["*"]).collect();
    let typed_lines = typed.lines().map(str::trim).filter(|line| !line.is_empty());
    let (unchanged_lines, new_lines): (Vec<&str>, Vec<&str>) = typed_lines.partition(|line| old_lines.contains(line));

    // One request looks up everything that a new line could mean: its parts, the whole line, and its GUID.
    let mut url = Url::api("slaves").with("limit", MAX_LOOKUPS);
    let names = new_lines.iter().flat_map(|line| parts(line).chain([*line, id(line)]));
    url.pairs.extend(names.map(|name| ("name".to_owned(), name.to_owned())));
    let slaves = if new_lines.is_empty() { Vec::new() } else { visit.api.get::<Page<Slave>>(url).await?.items };
    let index = SlaveIndex::new(&slaves);

    let mut lines: Vec<String> = unchanged_lines.into_iter().map(str::to_owned).collect();
    let mut unknown = Vec::new();
    for new_line in new_lines {
        // A label may contain commas, so a line that names a single slave is not split.
        let is_single = index.find(new_line)?.is_some() || new_line.contains(" / ");
        let names = if is_single { vec![new_line] } else { parts(new_line).collect() };

        for name in names {
            if name.ends_with('*') {
                lines.push(id(name).to_owned());
            } else if let Some(slave) = index.find(name)? {
                lines.push(line(&slave.slave, Some(&slave.label)));
            } else if name.contains('*') {
                return Err(Problem::bad_input(format!(
                    "the pattern {name} can never match, because * must be at its end"
                )));
            } else {
                unknown.push(id(name).to_owned());
                lines.push(name.to_owned());
            }
        }
    }
    Ok(SlaveList { lines: lines.join("\n"), unknown })
}

/// Slaves by their canonical GUID and by their label, which need not be unique.
struct SlaveIndex<'a> {
    by_id: BTreeMap<String, &'a Slave>,
    by_label: BTreeMap<&'a str, Vec<&'a Slave>>,
}

impl<'a> SlaveIndex<'a> {
    fn new(slaves: &'a [Slave]) -> SlaveIndex<'a> {
        let mut index = SlaveIndex { by_id: BTreeMap::new(), by_label: BTreeMap::new() };
        for slave in slaves {
            index.by_id.insert(canonical(&slave.slave), slave);
            index.by_label.entry(&slave.label).or_default().push(slave);
        }
        index
    }

    /// Finds a slave by its GUID, or else by its label. An ambiguous label is an error.
    fn find(&self, name: &str) -> Result<Option<&'a Slave>> {
        if let Some(slave) = self.by_id.get(&canonical(id(name))) {
            return Ok(Some(*slave));
        }

        let Some(slaves) = self.by_label.get(name) else { return Ok(None) };
        if slaves.len() > 1 {
            let message = format!("{} slaves have the label {name}; enter the GUID instead", slaves.len());
            return Err(Problem::bad_input(message));
        }
        Ok(Some(slaves[0]))
    }
}

fn parts(line: &str) -> impl Iterator<Item = &str> {
    line.split(',').map(str::trim).filter(|name| !name.is_empty())
}
