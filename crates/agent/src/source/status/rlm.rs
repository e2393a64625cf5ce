//! Parses the output of the Reprise License Manager's `rlmstat`.
//!
//! Each server has a section with its pools, and one with its checkouts:
//!
//! ```text
//! acme license pool status on lic1 (port 5054)
//!     solver v1.0
//!         count: 20, # reservations: 0, inuse: 2, exp: 31-dec-2027
//! acme license usage status on lic1 (port 5054)
//!     solver v1.0: ann@ws1 2/0 at 03/01 09:00  (handle: 4a)
//! ```

use std::collections::{BTreeMap, BTreeSet};

use quartermaster_types::api::{FeatureHolder, Holding};

use super::output::{Feature, Status, StatusError, add_expiry, expiry, holder};

/// Parses the output of `rlmstat -a`. The pools of a product are added up, whatever their versions.
///
/// # Errors
/// Fails if no pool is understood.
pub fn parse(text: &str) -> Result<Status, StatusError> {
    let mut status = Status::default();
    // A server that is named twice is printed twice, and must be counted once.
    let mut sections = BTreeSet::new();
    let mut is_repeat = false;
    let mut reserved_in_use: BTreeMap<&str, u64> = BTreeMap::new();

    let mut lines = text.lines().map(str::trim).filter(|line| !line.is_empty()).peekable();
    while let Some(line) = lines.next() {
        let words: Vec<&str> = line.split_ascii_whitespace().collect();
        match words[..] {
            [_, "license", "pool" | "usage", "status", ..] => is_repeat = !sections.insert(line),
            // The second form is a row of the table of vendors' servers, whose third column says whether one is
            // running.
            ["Error", ..] | [_, _, "No", _] => status.outage = Some(line.to_owned()),
            _ if is_repeat => {}
            ["rlmutil" | "rlmstat", ..] => {}
            // This line begins a pool, and the next one has its counts.
            [name, version] | [name, version, "pool:", _] if is_version(version) => {
                let counts = lines.peek().copied().unwrap_or_default();
                if add_pool(&mut status, name, counts).is_some() {
                    lines.next();
                } else {
                    status.add(name, None, None);
                    status.unclear.push(format!("{line}: {counts}"));
                }
            }
            [name, version, ..] if is_version(version) && version.ends_with(':') => {
                match (status.features.get_mut(name), checkout(line)) {
                    (Some(feature), Some((holder, reserved))) => {
                        feature.holders.push(holder);
                        let sum = reserved_in_use.entry(name).or_default();
                        *sum = sum.saturating_add(reserved);
                    }
                    _ => status.unclear.push(line.to_owned()),
                }
            }
            // These counts do not follow the name of a pool.
            ["count:" | "UNCOUNTED,", ..] => status.unclear.push(line.to_owned()),
            _ => {}
        }
    }

    for (name, feature) in &mut status.features {
        remove_reservations(feature, reserved_in_use.get(name.as_str()).copied().unwrap_or(0));
    }
    status.finish()
}

/// Removes this many seats from a feature's reservations, because they are checked out and so not idle.
fn remove_reservations(feature: &mut Feature, mut seats: u64) {
    feature.holders.retain_mut(|holder| {
        if holder.state != Holding::Reserved {
            return true;
        }
        let removed = seats.min(holder.seats);
        seats -= removed;
        holder.seats -= removed;
        holder.seats > 0
    });
}

fn is_version(word: &str) -> bool {
    word.strip_prefix('v').is_some_and(|number| number.starts_with(|first: char| first.is_ascii_digit()))
}

/// Adds a pool from a line such as `count: 20, # reservations: 0, inuse: 3, exp: 31-dec-2027`. Returns `None` if the
/// line is not understood.
fn add_pool(status: &mut Status, name: &str, line: &str) -> Option<()> {
    let fields: BTreeMap<&str, &str> = line.split(", ").filter_map(|field| field.split_once(": ")).collect();
    // The outer `None` is a missing field, and the inner one an invalid number.
    let number = |key: &str| fields.get(key).map(|value| value.trim().parse::<u64>().ok());

    let is_uncounted = line.starts_with("UNCOUNTED");
    let unreserved = if is_uncounted { None } else { Some(number("count")??) };
    let in_use = number("inuse")??;
    let reserved = number("# reservations").or_else(|| number("# res")).unwrap_or(Some(0))?;
    // An uncounted pool may have no date, but a counted one without a date was cut off.
    let last_day = match fields.get("exp") {
        None if is_uncounted => None,
        date => Some(expiry(date?.trim())?),
    };

    // Both `count` and `inuse` leave out the reserved seats.
    let issued = unreserved.map(|seats| seats.saturating_add(reserved));
    let used = in_use.saturating_add(reserved);
    let Some(feature) = status.add(name, issued, Some(used)) else { return Some(()) };
    // The output does not say whom the reservations are for.
    if reserved > 0 {
        feature.holders.push(holder(Holding::Reserved, "RLM", reserved));
    }
    if let Some(last_day) = last_day {
        add_expiry(&mut feature.expiries, last_day, issued);
    }
    Some(())
}

/// Parses `NAME v1.0: USER@HOST 2/0 at 03/01 09:00  (handle: 4a)`. The numbers are its unreserved and its reserved
/// seats. Returns a holder of both, and the second number.
fn checkout(line: &str) -> Option<(FeatureHolder, u64)> {
    let (_product, rest) = line.split_once(": ")?;
    let (front, start) = rest.rsplit_once(" at ")?;
    let (names, counts) = front.trim_end().rsplit_once(' ')?;
    let (user, host) = names.rsplit_once('@')?;
    let (unreserved, reserved) = counts.split_once('/')?;
    let reserved: u64 = reserved.parse().ok()?;

    let host = host.split([' ', '(']).next()?;
    let since = start.split('(').next()?.trim();
    let holder = holder(Holding::CheckedOut, host, reserved.saturating_add(unreserved.parse().ok()?));
    Some((FeatureHolder { user: user.to_owned(), since: since.to_owned(), ..holder }, reserved))
}
