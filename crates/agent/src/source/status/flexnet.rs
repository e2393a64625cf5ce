//! Parses the output of FlexNet Publisher's `lmstat`.

use std::collections::{BTreeMap, BTreeSet};

use super::output::{Expiries, Status, add_expiry, expiry};

/// The counts in a feature's heading.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Heading {
    Counted { issued: u64, used: u64 },
    Uncounted,
    Unknown,
}

/// Parses the output of `lmstat -a`. A feature's heading is trusted over its holders, which need not add up to it: the
/// heading includes idle reservations, and one seat may be shared by several holders.
///
/// # Errors
/// Fails if `lmstat` reports an error, if a heading is not understood, or if no feature has a count.
pub fn parse(text: &str) -> Result<Status, String> {
    let mut status = Status::default();
    // A server that is named twice is printed twice, and must be counted once.
    let (mut server, mut seen) = ("", BTreeSet::new());
    let mut current = None;
    for line in text.lines().map(str::trim) {
        if let Some((seats, host)) = holder(line) {
            let Some((name, heading)) = current else { continue };
            let feature = status.add(name, Some(0), Some(if heading == Heading::Uncounted { seats } else { 0 }));
            if let Some(host) = host {
                feature.add_holder(host, seats);
            }
        } else if let Some(rest) = line.strip_prefix("Users of ").filter(|_| !line.contains(" queued for ")) {
            let (name, heading) = heading(rest).ok_or_else(|| format!("cannot parse the line `{line}`"))?;
            current = seen.insert((server, name)).then_some((name, heading));
            match heading {
                _ if current.is_none() => continue,
                Heading::Counted { issued, used } => status.add(name, Some(issued), Some(used)),
                Heading::Uncounted => status.add(name, None, Some(0)),
                Heading::Unknown => status.add(name, None, None),
            };
        } else if let Some(name) = line.strip_prefix("License server status:") {
            (server, current) = (name, None);
        } else if line.starts_with("Error getting status") {
            return Err(line.to_owned());
        } else if line.contains("vendor daemon is down") || line.contains("No socket connection to license server") {
            status.outage = Some(line.to_owned());
        }
    }
    status.finish()
}

/// Parses `NAME:  (Total of 20 licenses issued;  Total of 3 licenses in use)` and its variants.
fn heading(text: &str) -> Option<(&str, Heading)> {
    let (name, counts) = text.split_once(": ")?;
    let name = Some(name.trim().trim_matches('"')).filter(|name| !name.is_empty())?;
    let counts = counts.trim_start();
    let starts_with = |word: &str| counts.get(..word.len()).is_some_and(|start| start.eq_ignore_ascii_case(word));
    if starts_with("(Uncounted") {
        return Some((name, Heading::Uncounted));
    }
    if starts_with("(Error") || starts_with("Cannot get users") {
        return Some((name, Heading::Unknown));
    }
    let total = |part: &str, ending: &str| {
        let (number, unit) = part.trim().strip_prefix("Total of ")?.split_once(' ')?;
        number.parse::<u64>().ok().filter(|_| unit.split_once(' ').is_some_and(|(_, rest)| rest == ending))
    };
    let (issued, used) = counts.strip_prefix('(')?.strip_suffix(')')?.split_once(';')?;
    Some((name, Heading::Counted { issued: total(issued, "issued")?, used: total(used, "in use")? }))
}

/// Parses `USER HOST DISPLAY (v1.0) (SERVER/PORT HANDLE), start Mon 3/1 9:00, 4 licenses`, and returns the number of
/// seats and the host. The line is read from its end, because the user and the display may contain anything. Queued
/// requests and reservations have no start time, so they are not holders.
fn holder(line: &str) -> Option<(u64, Option<&str>)> {
    let (front, details) = line.rsplit_once("), start ")?;
    let seats = details.split(", ").skip(1).find_map(|part| part.split_once(" licen")?.0.parse().ok());
    let (front, _server) = front.rsplit_once(" (")?;
    let names = front.rsplit_once(" (v").map_or(front, |(names, _version)| names);
    Some((seats.unwrap_or(1), host(names)))
}

/// Returns the host in `USER HOST DISPLAY`, or `None` if spaces in the other two make it ambiguous.
fn host(names: &str) -> Option<&str> {
    let words: Vec<&str> = names.split_ascii_whitespace().collect();
    if let [_, host] | [_, host, _] = words[..] {
        return Some(host);
    }
    // The display is a terminal or an X display on Unix, and usually repeats the host on Windows.
    let is_display = |host: &str, next: &str| next.starts_with("/dev/") || next.starts_with(':') || next == host;
    let before_display = words.windows(2).skip(1).find(|pair| is_display(pair[0], pair[1])).map(|pair| pair[0]);
    // Some vendors append a word such as `SUITE:component` to the display.
    before_display.or(match words[..] {
        [_, host, _, note] if note.contains([':', '=']) && !note.contains(":0") => Some(host),
        _ => None,
    })
}

/// Parses the output of `lmstat -i`, whose columns are in a different order in different versions.
///
/// # Errors
/// Fails if there is no table, or if one of its dates is not understood.
pub fn parse_expiries(text: &str) -> Result<BTreeMap<String, Expiries>, String> {
    let mut features: BTreeMap<String, Expiries> = BTreeMap::new();
    let mut columns = None;
    for line in text.lines() {
        let line = line.replace("(no expiration date)", "");
        let words: Vec<&str> = line.split_ascii_whitespace().collect();
        let column = |title: &str| words.iter().position(|word| *word == title);
        if let (Some(0), Some(count), Some(date)) = (column("Feature"), column("#licenses"), column("Expires")) {
            columns = Some((count, date, words.len()));
        } else if let Some((count, date, _)) = columns.filter(|(.., width)| words.len() == *width) {
            let seats = words[count].parse::<u64>().ok();
            if seats.is_none() && !words[count].eq_ignore_ascii_case("uncounted") {
                continue;
            }
            let last_day = expiry(words[date]).ok_or_else(|| format!("cannot parse the date `{}`", words[date]))?;
            // In a license file, a count of 0 means that the feature is uncounted.
            add_expiry(features.entry(words[0].to_owned()).or_default(), last_day, seats.filter(|seats| *seats > 0));
        }
    }
    if features.is_empty() { Err("the output has no table of features".to_owned()) } else { Ok(features) }
}
