//! Parses the output of FlexNet Publisher's `lmstat`.
//!
//! Each server has a section, in which each feature has a *heading* that is followed by its holders:
//!
//! ```text
//! License server status: 27000@lic1
//!     acme: UP v11.19.0
//! Users of solver:  (Total of 20 licenses issued;  Total of 11 licenses in use)
//!     ann ws1 /dev/pts/0 (v1.0) (lic1/27000 101), start Mon 3/1 9:00, 4 licenses
//!     7 RESERVATIONs for GROUP verification (lic1/27000)
//! ```
//!
//! If spaces in a user or display name make a holder's host ambiguous, its seats count as outside use.

use std::collections::{BTreeMap, BTreeSet};

use quartermaster_types::api::{FeatureHolder, Holding};

use super::daemons::Daemons;
use super::output::{Expiries, Feature, Status, StatusError, add_expiry, expiry, holder};

/// Phrases which say that a server or a vendor daemon is down.
const OUTAGES: [&str; 4] =
    ["Error getting status", "vendor daemon is down", "No socket connection to license server", "lmgrd is not running"];

/// The parts of a server's section, in their order.
#[derive(Clone, Copy)]
enum Part {
    Servers,
    Daemons,
    /// The features of the first daemons, and then any further daemons with their features.
    Features,
}

impl Part {
    /// Returns the part to which the next line belongs.
    fn next(self, line: &str) -> Part {
        match self {
            _ if line.starts_with("License server status:") => Part::Servers,
            _ if line.starts_with("Vendor daemon status") => Part::Daemons,
            Part::Daemons if line.starts_with("Feature usage info") || line.starts_with("Users of ") => Part::Features,
            _ => self,
        }
    }

    /// Returns true for a line `DAEMON: STATUS` whose status is not `UP`.
    fn has_failed_daemon(self, line: &str) -> bool {
        let Some((name, status)) = line.split_once(": ") else { return false };
        if name.contains(' ') || status.starts_with("UP") {
            return false;
        }

        // Among the features, other lines have this form too, but none has an error code such as `(-95,378)`.
        let is_code = |rest: &str| rest.split_once(',').is_some_and(|(code, _)| code.parse::<u16>().is_ok());
        match self {
            Part::Servers => false,
            Part::Daemons => true,
            Part::Features => status.split("(-").skip(1).any(is_code),
        }
    }
}

/// The counts in a feature's heading.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Heading {
    Counted { issued: u64, used: u64 },
    Uncounted,
    Unknown,
}

/// Recognizes repeated headings. A server that is named twice is printed twice, and must be counted once, but each of
/// its vendor daemons can have a feature of the same name.
#[derive(Default)]
struct RepeatFilter<'a> {
    server: &'a str,
    /// The number of running vendor daemons in the current server's section.
    daemons: usize,
    /// The number of headings of each feature in that section.
    headings: BTreeMap<&'a str, usize>,
    /// The server, feature and number of each heading that has been counted.
    seen: BTreeSet<(&'a str, &'a str, usize)>,
}

impl<'a> RepeatFilter<'a> {
    fn start_server(&mut self, server: &'a str) {
        self.server = server;
        self.daemons = 0;
        self.headings.clear();
    }

    /// Records a heading, and returns true unless it repeats an earlier one.
    fn insert(&mut self, feature: &'a str) -> bool {
        let nth = self.headings.entry(feature).or_default();
        *nth += 1;
        *nth <= self.daemons.max(1) && self.seen.insert((self.server, feature, *nth))
    }
}

/// Parses the output of `lmstat -a`. A feature's heading is trusted over its holders, which need not add up to it: the
/// heading includes idle reservations, and one seat may be shared by several holders.
///
/// # Errors
/// Fails if no feature has a count.
pub fn parse(text: &str) -> Result<Status, StatusError> {
    let mut status = Status { lacks_redundancy: lacks_redundancy(text), ..Status::default() };
    let mut repeats = RepeatFilter::default();
    let mut daemons = Daemons::default();
    let mut current_feature = None;
    let mut part = Part::Servers;

    for line in text.lines().map(str::trim) {
        part = part.next(line);
        if let Some(holder) = request(line).or_else(|| reservation(line)) {
            let Some(feature) = current_feature.and_then(|name| status.features.get_mut(name)) else { continue };
            if holder.name.is_empty() {
                status.unclear.push(line.to_owned());
            }
            // The heading of an uncounted feature has no total, so its holders are added up.
            if feature.issued.is_none() && holder.state != Holding::Queued {
                feature.used = feature.used.map(|used| used.saturating_add(holder.seats));
            }
            if let Some(pool) = daemons.current() {
                pool.feature.holders.push(holder.clone());
            }
            feature.holders.push(holder);
        } else if let Some(rest) = line.strip_prefix("Users of ") {
            let (name, counts) = rest.split_once(": ").unwrap_or_default();
            let name = name.trim().trim_matches('"');
            let is_counted = repeats.insert(name) && add_heading(&mut status, name, counts, line);
            current_feature = is_counted.then_some(name);
            daemons.add_heading(name, counted_seats(counts).filter(|_| is_counted));
        } else if let Some(name) = line.strip_prefix("License server status:") {
            repeats.start_server(name);
            current_feature = None;
        } else if let Some((daemon, _version)) = line.split_once(": UP v") {
            daemons.add_daemon(daemon);
            repeats.daemons += 1;
        } else if OUTAGES.iter().any(|phrase| line.contains(phrase)) || part.has_failed_daemon(line) {
            status.outage = Some(line.to_owned());
        } else if let Some(feature) = current_feature.and_then(|name| status.features.get_mut(name)) {
            if let (Some(pool), Some((_, rest))) = (daemons.current(), line.split_once(", vendor: ")) {
                pool.daemon = rest.split(',').next();
            }
            // Only a feature that is in use has this date, and the line does not say for how many seats.
            match line.split_once(", expiry: ").and_then(|(_, date)| expiry(date)) {
                Some(last_day) => add_expiry(&mut feature.expiries, last_day, None),
                None if line.contains(" (v") || line.contains("RESERVATION") => status.unclear.push(line.to_owned()),
                None => {}
            }
        }
    }
    status.by_daemon = daemons.finish();
    status.finish()
}

/// Returns the counts of a heading that has seats.
fn counted_seats(counts: &str) -> Option<Feature> {
    let Heading::Counted { issued: issued @ 1.., used } = heading(counts)? else { return None };
    Some(Feature { issued: Some(issued), used: Some(used), ..Feature::default() })
}

/// Returns true if a section names three servers, but only two of them are up.
fn lacks_redundancy(text: &str) -> bool {
    text.split("License server status:").skip(1).any(|section| {
        let servers = section.lines().next().unwrap_or_default().split(',').count();
        servers == 3 && section.matches(": license server UP").count() == 2
    })
}

/// Adds the counts of a heading, and returns true if the lines below it belong to the feature.
fn add_heading(status: &mut Status, name: &str, counts: &str, line: &str) -> bool {
    let heading = heading(counts);
    if heading.is_none() {
        status.unclear.push(line.to_owned());
    }
    let adds_to_earlier_seats = matches!(heading, Some(Heading::Counted { issued: 1.., .. }))
        && status.features.get(name).is_some_and(|feature| feature.issued > Some(0));
    if adds_to_earlier_seats {
        status.summed.insert(name.to_owned());
    }

    let added = match heading {
        _ if name.is_empty() => None,
        Some(Heading::Counted { issued, used }) => status.add(name, Some(issued), Some(used)),
        Some(Heading::Uncounted) => status.add(name, None, Some(0)),
        Some(Heading::Unknown) | None => status.add(name, None, None),
    };
    added.is_some()
}

/// Parses `(Total of 20 licenses issued;  Total of 3 licenses in use)` and its variants.
fn heading(counts: &str) -> Option<Heading> {
    let counts = counts.trim_start();
    let starts_with = |word: &str| counts.get(..word.len()).is_some_and(|start| start.eq_ignore_ascii_case(word));
    if starts_with("(Uncounted") {
        return Some(Heading::Uncounted);
    }
    if starts_with("(Error") || starts_with("Cannot get users") {
        return Some(Heading::Unknown);
    }

    let total = |part: &str, ending: &str| {
        let (number, rest) = part.trim().strip_prefix("Total of ")?.split_once(' ')?;
        let (_unit, rest) = rest.split_once(' ')?;
        if rest == ending { number.parse::<u64>().ok() } else { None }
    };
    let (issued, used) = counts.strip_circumfix('(', ')')?.split_once(';')?;
    Some(Heading::Counted { issued: total(issued, "issued")?, used: total(used, "in use")? })
}

/// Parses `USER HOST DISPLAY (v1.0) (SERVER/PORT HANDLE)`, followed by `, start Mon 3/1 9:00, 4 licenses` or by
/// ` queued for 4 licenses`. The line is read from its end, because the user and the display may contain anything.
fn request(line: &str) -> Option<FeatureHolder> {
    // Split the line at the last of these endings.
    let endings =
        [(Holding::CheckedOut, "), start "), (Holding::Queued, ") queued for "), (Holding::Queued, "), queued for ")];
    let splits = endings.into_iter().filter_map(|(state, ending)| Some((state, line.rsplit_once(ending)?)));
    let (state, (front, details)) = splits.max_by_key(|(_, (front, _))| front.len())?;
    let seats = details.split(", ").find_map(|part| part.split_once(" licen")?.0.parse().ok()).unwrap_or(1);
    let since = if state == Holding::Queued { "" } else { details.split([',', '(']).next()?.trim() };

    let (front, _server) = front.rsplit_once(" (")?;
    let names = front.rsplit_once(" (v").map_or(front, |(names, _version)| names);
    let words: Vec<&str> = names.split_ascii_whitespace().collect();
    let (user, host) = host_position(&words).map_or_default(|at| (words[..at].join(" "), words[at]));
    Some(FeatureHolder { user, since: since.to_owned(), ..holder(state, host, seats) })
}

/// Parses `7 RESERVATIONs for GROUP verification (SERVER/PORT)`.
fn reservation(line: &str) -> Option<FeatureHolder> {
    let (seats, rest) = line.split_once(" RESERVATION")?;
    let (_, owner) = rest.split_once(" for ")?;
    Some(holder(Holding::Reserved, owner.split(" (").next()?, seats.parse().ok()?))
}

/// Returns the position of the host in `USER HOST DISPLAY …`. It is the second word, unless there is evidence of a user
/// name with spaces. Vendors put all sorts of text after it.
fn host_position(words: &[&str]) -> Option<usize> {
    if let Some(at) = (1..=3).find(|at| precedes_display(words, *at)) {
        return Some(at);
    }

    // No display was found. If the line begins with a full name such as `Ann Lee`, the host is left unknown, because
    // the second word would reveal the user's last name.
    let is_name = |word: &&str| word.starts_with(char::is_uppercase) && word.chars().skip(1).all(char::is_lowercase);
    let has_full_name = words.len() > 2 && words[..2].iter().all(is_name);
    (words.len() > 1 && !has_full_name).then_some(1)
}

/// Returns true if the word at `at` can be a host, and the next one its display. The display is a terminal or an X
/// display on Unix, and usually repeats the host on Windows.
fn precedes_display(words: &[&str], at: usize) -> bool {
    let Some([host, next]) = words.get(at..at + 2) else { return false };
    if host.parse::<u64>().is_ok() {
        return false;
    }

    let is_x_display = next.rsplit_once(':').is_some_and(|(_, screen)| screen.parse::<f32>().is_ok());
    let short_host = host.split('.').next().unwrap_or(host).to_ascii_lowercase();
    let repeats_host = next.to_ascii_lowercase().starts_with(&short_host);
    // An X display is weak evidence, because some vendors append text such as `pid:4711`.
    next.starts_with("/dev/") || next.starts_with(':') || repeats_host || (is_x_display && at == 1)
}

/// The positions of two columns in the table of `lmstat -i`, and the number of its columns.
#[derive(Clone, Copy)]
struct Columns {
    count: usize,
    date: usize,
    width: usize,
}

/// Parses the output of `lmstat -i`, whose columns are in a different order in different versions.
///
/// # Errors
/// Fails if there is no table with a date that is understood.
pub fn parse_expiries(text: &str) -> Result<BTreeMap<String, Expiries>, String> {
    let mut features: BTreeMap<String, Expiries> = BTreeMap::new();
    let mut columns = None;
    for line in text.lines() {
        let line = line.replace("(no expiration date)", "");
        let words: Vec<&str> = line.split_ascii_whitespace().collect();

        let column = |title: &str| words.iter().position(|word| *word == title);
        if let (Some(0), Some(count), Some(date)) = (column("Feature"), column("#licenses"), column("Expires")) {
            columns = Some(Columns { count, date, width: words.len() });
        } else if let Some(Columns { count, date, width }) = columns
            && words.len() == width
        {
            let seats = words[count].parse::<u64>().ok();
            if seats.is_none() && !words[count].eq_ignore_ascii_case("uncounted") {
                continue;
            }
            let Some(last_day) = expiry(words[date]) else { continue };
            // In a license file, a count of 0 means that the feature is uncounted.
            add_expiry(features.entry(words[0].to_owned()).or_default(), last_day, seats.filter(|seats| *seats > 0));
        }
    }

    if features.is_empty() { Err("the output has no table of features".to_owned()) } else { Ok(features) }
}
