//! Slave lists in forms. Each line is `label / GUID`, or just one of the two; a GUID never contains a slash.

use std::collections::{BTreeMap, BTreeSet};

use quartermaster_core::domain::rules::Rules;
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

/// The lines of the slaves that a pool names, by label.
pub(super) fn lines(pool: &Pool) -> Vec<String> {
    let literals: BTreeSet<&String> = pool.literal_slaves.iter().collect();
    let marker = LITERAL.to_owned();
    let label = |id| if literals.contains(id) { Some(&marker) } else { pool.slave_labels.get(id) };
    let mut lines: Vec<String> = pool.slaves.iter().map(|id| line(id, label(id))).collect();
    lines.sort();
    lines
}

/// The GUID in a line.
pub(super) fn id(line: &str) -> &str {
    line.rsplit('/').next().unwrap_or_default().trim()
}

/// Checkboxes for the largest slaves of the pool that the form is about.
pub(super) async fn picker(visit: &Visit) -> Control {
    let url = Url::api("slaves").with("pool", visit.param("name")).with("sort", "-used").with("limit", MAX_OFFERED);
    let slaves = visit.api.get::<Page<Slave>>(url).await.map(|page| page.items).unwrap_or_default();
    let choice = |slave: &Slave| Choice::new(&slave.slave, &slave.label, &format!("{} today", human(slave.used_bytes)));
    Control::Checkboxes(slaves.iter().map(choice).collect())
}

/// Completes the lines that were added since `before`: splits them on commas, and resolves labels to GUIDs. Also returns
/// the names that match no slave.
pub(super) async fn resolve(visit: &Visit, typed: &str, before: &str) -> Result<(String, Vec<String>)> {
    let old: BTreeSet<&str> = before.lines().chain(["*"]).collect();
    let all = typed.lines().map(str::trim).filter(|line| !line.is_empty());
    let (kept, new): (Vec<&str>, Vec<&str>) = all.partition(|line| old.contains(line));
    let mut url = Url::api("slaves").with("limit", MAX_LOOKUPS);
    let names = new.iter().flat_map(|line| parts(line).chain([*line, id(line)]));
    url.pairs.extend(names.map(|name| ("name".to_owned(), name.to_owned())));
    let slaves = if new.is_empty() { Vec::new() } else { visit.api.get::<Page<Slave>>(url).await?.items };
    let (mut by_id, mut by_label) = (BTreeMap::new(), BTreeMap::<&str, Vec<&Slave>>::new());
    for slave in &slaves {
        by_id.insert(canonical(&slave.slave), slave);
        by_label.entry(&slave.label).or_default().push(slave);
    }
    let find = |name: &str| match (by_id.get(&canonical(id(name))), by_label.get(name)) {
        (Some(slave), _) => Ok(Some(*slave)),
        (None, Some(all)) if all.len() > 1 => {
            Err(Problem::bad_input(format!("{} slaves have the label {name}; enter the GUID instead", all.len())))
        }
        (None, all) => Ok(all.map(|all| all[0])),
    };
    let (mut lines, mut unknown) = (kept.into_iter().map(str::to_owned).collect::<Vec<_>>(), Vec::new());
    for whole in new {
        let names = if find(whole)?.is_some() || whole.contains('/') { vec![whole] } else { parts(whole).collect() };
        for name in names {
            if name == "*" || (name.ends_with('*') && visit.rules.has_slave_patterns()) {
                lines.push(id(name).to_owned());
                continue;
            }
            let found = find(name)?;
            unknown.extend(found.is_none().then(|| id(name).to_owned()));
            lines.push(found.map_or_else(|| name.to_owned(), |slave| line(&slave.slave, Some(&slave.label))));
        }
    }
    Ok((lines.join("\n"), unknown))
}

fn parts(line: &str) -> impl Iterator<Item = &str> {
    line.split(',').map(str::trim).filter(|name| !name.is_empty())
}
