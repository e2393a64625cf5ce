//! Compares the tables of a true-up report with the model.

use std::collections::BTreeMap;
use std::io::Read as _;

use super::reference::{Model, SEATS, written};

/// The stacks of the histories. The first one always has a license.
pub(crate) const STACKS: [&str; 2] = ["enterprise", "lab"];

/// The files of a report, by name.
pub(crate) fn files(report: &[u8]) -> BTreeMap<String, String> {
    let mut archive = tar::Archive::new(report);
    let entries = archive.entries().expect("an archive").map(|entry| {
        let (mut entry, mut text) = (entry.expect("an entry"), String::new());
        entry.read_to_string(&mut text).expect("text");
        (entry.path().expect("a name").display().to_string(), text)
    });
    entries.collect()
}

/// Some columns of each row, with blanks between them.
pub(crate) fn rows(csv: &str, columns: &str) -> Vec<String> {
    let mut lines =
        csv.lines().map(|line| line.split(',').map(|cell| cell.trim_matches(['"', '\'', '\u{feff}'])).collect());
    let head: Vec<&str> = lines.next().expect("a head");
    let at = |name| head.iter().position(|column| *column == name).expect("a column");
    let columns: Vec<usize> = columns.split(' ').map(at).collect();
    lines.map(|row| columns.iter().map(|at| row[*at]).collect::<Vec<_>>().join(" ")).collect()
}

/// The first lines that only one side has, if there are any. The order does not matter.
pub(crate) fn difference(mut found: Vec<String>, mut expected: Vec<String>) -> Option<String> {
    found.sort();
    expected.sort();
    let same = found.iter().zip(&expected).take_while(|(found, expected)| found == expected).count();
    (found != expected).then(|| format!("the product has {:?}, the model {:?}", found.get(same), expected.get(same)))
}

/// Day, pool, use and quota of the pools that used something.
pub(crate) fn pool_rows(model: &Model, day: usize) -> Vec<String> {
    let mut pools: Vec<usize> = model.days[day].reports.iter().filter_map(|(_, pool, _)| *pool).collect();
    pools.sort_unstable();
    pools.dedup();
    let row = |pool: usize| {
        let (date, name) = (model.days[day].date, &model.pools[pool].name);
        format!("{date} {name} {} {}", model.pool_used(day, pool), model.share(day, pool))
    };
    pools.into_iter().map(row).collect()
}

/// Day, seats, peak, granted, served and denied.
pub(crate) fn seat_row(model: &Model, index: usize) -> String {
    let (day, seats) = (&model.days[index], model.quota(index, SEATS));
    format!("{} {seats} {} {} {} {}", day.date, day.peak, day.granted, day.served, day.denials)
}

/// The label, and the time in which each license counted. Labels are `L` and the license's index.
fn license_rows(model: &Model) -> Vec<String> {
    let all = model.licenses.iter().enumerate();
    let begun = all.filter(|(_, license)| license.from() <= license.removed.unwrap_or(model.now));
    let rows = begun.map(|(index, license)| {
        let (until, why) = match license.removed {
            Some(at) if at < license.until() => (at, "removed"),
            _ => (license.expires, if license.until() <= model.now { "expired" } else { "" }),
        };
        format!("L{index} {} {} {why}", written(license.from()), written(until))
    });
    rows.collect()
}

/// Returns the differences between the model and a report that covers all days.
pub(crate) fn differences(model: &Model, files: &BTreeMap<String, String>) -> Vec<String> {
    let (all, mut stack_days, mut stacks) = (0..model.days.len(), Vec::new(), Vec::new());
    let mut corrections = Vec::new();
    for stack in STACKS {
        let (mut total, mut days_over, mut bytes_over) = (0, 0, 0);
        for (index, day) in model.days.iter().enumerate() {
            let used = model.stack_used(index, stack);
            if used > 0 || (day.ran && stack == STACKS[0]) {
                let quota = model.quota(index, stack);
                let over = used.saturating_sub(quota);
                stack_days.push(format!("{} {stack} {used} {quota} {over}", day.date));
                let licensed = model.licensed(index, stack);
                corrections.extend((quota != licensed).then(|| format!("{} {stack} {quota} {licensed}", day.date)));
                (total, days_over, bytes_over) = (total + used, days_over + u64::from(over > 0), bytes_over + over);
            }
        }
        stacks.push(format!("{stack} {total} {days_over} {bytes_over}"));
    }
    let days = model.days.iter().filter(|day| day.ran || !day.reports.is_empty()).map(|day| {
        format!("{} {} {} {}", day.date, day.used(|_, _| true), day.used(|_, pool| pool.is_none()), day.late_bytes)
    });
    let seats = all.clone().filter(|day| model.days[*day].ran).map(|day| seat_row(model, day));
    let tables = [
        ("stack-days.csv", "day stack used_bytes quota_bytes over_bytes", stack_days),
        ("stacks.csv", "stack total_bytes days_over over_bytes", stacks),
        ("pool-days.csv", "day pool used_bytes quota_bytes", all.flat_map(|day| pool_rows(model, day)).collect()),
        ("days.csv", "day used_bytes unpooled_bytes late_bytes", days.collect()),
        ("seat-days.csv", "day seats peak_held granted served true_denials", seats.collect()),
        ("licenses.csv", "label from until ended", license_rows(model)),
        ("corrections.csv", "day of recorded licensed", corrections),
    ];
    let differences = tables.into_iter().filter_map(|(file, columns, mut expected)| {
        let mut found = rows(&files[file], columns);
        if file == "licenses.csv" {
            // A license has a row for each thing that it grants, and built-in ones are not in the model.
            found.dedup();
            found.retain(|row| row.starts_with('L'));
        } else if file.starts_with("stack") {
            // The second stack is added and removed, and only has idle rows while it exists.
            [&mut found, &mut expected].into_iter().for_each(|rows| rows.retain(|row| !row.contains("lab 0 ")));
        }
        Some(format!("{file}: {}", difference(found, expected)?))
    });
    differences.collect()
}
