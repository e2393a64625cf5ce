//! Reads what a Splunk license master has written about its indexers, and reports it for each indexer as a slave.
//!
//! A log is known by its first line, whatever its file is called: Splunk renames full logs, and people copy them. The
//! spool has for each log up to where it was read. That position and the reports with the lines before it are written
//! together, so each line counts once.

mod line;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::io;
use std::path::PathBuf;

use line::Line;
use memchr::{memchr, memchr_iter, memrchr};
use quartermaster_core::codec::sha256::sha256;

use crate::config::{Existing, Watch};
use crate::files::watched::{self, File};
use crate::scan::result::weight;
use crate::scan::walk::{Walk, walk};
use crate::scan::{REPORT_BYTES, REPORT_ROWS, SLOT_MS};
use crate::spool::state::{AgentState, Label, LogId, LogPosition, Step};

/// How much is read at once, in bytes; no line is longer.
const CHUNK_BYTES: usize = 4 << 20;
/// How much is read between two writes to the spool, in bytes.
const SCAN_BYTES: u64 = 256 << 20;
/// Lines older than this count on the current day in any case, because the cluster closes a license day after three
/// days. They are reported together, without a time.
const OLD_MS: u64 = 5 * 24 * 3_600_000;
/// How many logs that no longer exist are remembered.
const GONE_KEPT: usize = 1_000;

/// The result of reading the logs.
#[derive(Debug, Default)]
pub(crate) struct Outcome {
    pub(crate) steps: Vec<Step>,
    /// Whether there is more to read at once.
    pub(crate) more: bool,
}

/// The watched logs of Splunk license masters.
#[derive(Debug, Default)]
pub(crate) struct UsageLogs {
    watches: Vec<Watch>,
    problems: BTreeMap<PathBuf, String>,
}

/// What was read since the last write to the spool.
#[derive(Default)]
struct Reading {
    /// The number of each series, by its text.
    numbers: HashMap<Vec<u8>, Option<usize>>,
    /// The indexer and label of each series.
    series: Vec<(String, Label)>,
    /// Bytes and latest time by series and quarter of an hour; 0 for old lines.
    sums: HashMap<(usize, u64), (u64, u64)>,
    /// Upper limit for the size of the rows in requests, in bytes.
    weight: u64,
    /// How many bytes were read.
    read: u64,
    malformed: u64,
    /// Lines that are older than [`OLD_MS`], and their bytes.
    old: (u64, u64),
}

/// The latest time of a report's lines, and their bytes by label.
type Report<'a> = (u64, BTreeMap<&'a Label, u64>);

/// What tells a watch's first scan from later ones. The same path may have been watched for its own bytes before.
fn key(watch: &Watch) -> String {
    format!("license usage in {}", watch.name)
}

/// Whether this is a watch's first scan, and what its logs hold does not count.
fn skips(state: &AgentState, watch: &Watch) -> bool {
    (state.after_loss || watch.existing == Existing::Skip) && !state.scanned_watches.contains(&key(watch))
}

impl UsageLogs {
    pub(crate) fn new(watches: Vec<Watch>) -> UsageLogs {
        UsageLogs { watches, problems: BTreeMap::new() }
    }

    /// Reads new lines until the rows reach about `budget` bytes.
    pub(crate) fn read(&mut self, state: &AgentState, now_ms: u64, budget: u64) -> Outcome {
        if self.watches.is_empty() {
            return Outcome::default();
        }
        let Walk { files, mut problems, unmatched, .. } = walk(&self.watches);
        for watch in unmatched.iter().map(|index| &self.watches[*index]) {
            problems.insert(watch.name.clone().into(), "no file matches: check the path".to_owned());
        }
        let (mut reading, mut present, mut more) = (Reading::default(), BTreeSet::new(), false);
        let mut positions: BTreeMap<LogId, u64> = BTreeMap::new();
        let (mut shorter, mut whole) = (BTreeMap::new(), BTreeSet::new());
        // rotation may move what is to be skipped to a name that the first walk did not see
        let again = self.watches.iter().any(|watch| skips(state, watch)).then_some(&self.watches);
        for found in files.into_iter().chain(again.into_iter().flat_map(|watches| walk(watches).files)) {
            let mut read = || -> io::Result<()> {
                let file = watched::open(&found.path)?;
                let Some(log) = log_id(&file)? else { return Ok(()) };
                present.insert(log);
                let before = state.logs.get(&log).map(|position| position.offset);
                let from = positions.get(&log).copied().or(before);
                let to = match from {
                    None if skips(state, &self.watches[found.watch]) => {
                        let end = end_of_lines(&file)?;
                        if log_id(&file)? != Some(log) {
                            return Ok(());
                        }
                        tracing::warn!(path = %found.path.display(), bytes = end, "the log had content: it does not count");
                        end
                    }
                    from => reading.read(&file, log, from.unwrap_or_default(), now_ms, budget)?,
                };
                if file.metadata()?.len() < to {
                    shorter.insert(log, found.path.clone());
                } else {
                    whole.insert(log);
                }
                if from != Some(to) {
                    positions.insert(log, to);
                }
                more |= reading.is_full(budget);
                Ok(())
            };
            if let Err(error) = read() {
                problems.insert(found.path.clone(), error.to_string());
            }
            if more {
                break;
            }
        }
        for (log, path) in shorter {
            if !more && !whole.contains(&log) {
                let why = "it went back to an older state: new lines count once it is longer than it was";
                problems.insert(path, why.to_owned());
            }
        }
        self.log_problems(problems, reading.malformed);
        if reading.old.0 > 0 {
            let (lines, bytes) = reading.old;
            let effect = "they count today; only --existing skip at the first start leaves them out";
            tracing::warn!(lines, bytes, "license usage logs have lines older than the days that are open: {effect}");
        }
        let mut steps = reading.steps();
        let read = |(log, offset)| Step::Read(log, LogPosition { offset, read_ms: now_ms });
        steps.extend(positions.into_iter().map(read));
        if !more {
            let begun = self.watches.iter().map(key);
            steps.extend(begun.filter(|key| !state.scanned_watches.contains(key)).map(Step::Begun));
            steps.extend(forget_oldest(state, &present));
        }
        Outcome { steps, more }
    }

    fn log_problems(&mut self, problems: BTreeMap<PathBuf, String>, malformed: u64) {
        for (path, why) in problems.iter().filter(|(path, why)| self.problems.get(*path) != Some(why)) {
            tracing::warn!(path = %path.display(), why, "cannot read this license usage log");
        }
        if malformed > 0 {
            tracing::error!(lines = malformed, "lines of license usage logs are not readable and do not count");
        }
        self.problems = problems;
    }
}

impl Reading {
    const fn is_full(&self, budget: u64) -> bool {
        self.weight >= budget || self.read >= SCAN_BYTES
    }

    /// Reads whole lines, and returns where the last one ends.
    fn read(&mut self, file: &File, log: LogId, start: u64, now_ms: u64, budget: u64) -> io::Result<u64> {
        if file.metadata()?.len() <= start {
            return Ok(start);
        }
        let (mut buffer, mut from) = (vec![0; CHUNK_BYTES], start);
        while !self.is_full(budget) {
            let length = match file.fill(&mut buffer, from).and_then(|length| Ok((length, log_id(file)?))) {
                Ok((length, now)) if now == Some(log) => length,
                // truncated meanwhile: these may be lines of the next log
                Ok(_) => break,
                // what was read before the error counts
                Err(_) if from > start => break,
                Err(error) => return Err(error),
            };
            let chunk = &buffer[..length];
            let whole = match memrchr(b'\n', chunk) {
                Some(last) => last + 1,
                None if length < CHUNK_BYTES => break,
                // no line is so long: the file is damaged
                None => length,
            };
            let mut begin = 0;
            for end in memchr_iter(b'\n', &chunk[..whole]) {
                self.add(chunk[begin..end].trim_ascii_end(), now_ms);
                begin = end + 1;
            }
            self.malformed += u64::from(begin < whole);
            self.read += whole as u64;
            from += whole as u64;
        }
        Ok(from)
    }

    fn add(&mut self, line: &[u8], now_ms: u64) {
        let (at_ms, text, bytes) = match Line::parse(line) {
            Line::Usage { at_ms, series, bytes } => (at_ms.unwrap_or(now_ms), series, bytes),
            Line::Other => return,
            Line::Malformed => {
                self.malformed += 1;
                return;
            }
        };
        let number = if let Some(number) = self.numbers.get(text) {
            *number
        } else {
            let number = line::series(text).map(|series| {
                self.series.push(series);
                self.series.len() - 1
            });
            self.numbers.insert(text.to_vec(), number);
            number
        };
        let Some(number) = number else {
            self.malformed += 1;
            return;
        };
        let is_old = now_ms.saturating_sub(at_ms) > OLD_MS;
        if is_old {
            self.old = (self.old.0 + 1, self.old.1.saturating_add(bytes));
        }
        let slot = if is_old { 0 } else { at_ms / SLOT_MS };
        let (sum, latest_ms) = self.sums.entry((number, slot)).or_insert_with(|| {
            self.weight += weight(&self.series[number].1, u64::MAX);
            (0, 0)
        });
        *sum = sum.saturating_add(bytes);
        *latest_ms = at_ms.max(*latest_ms);
    }

    /// The steps that report what was read: a report for each indexer and quarter of an hour, or several if it would be
    /// too large.
    fn steps(self) -> Vec<Step> {
        let mut reports: BTreeMap<(&String, u64), Report<'_>> = BTreeMap::new();
        for ((number, slot), (bytes, latest_ms)) in &self.sums {
            let (indexer, label) = &self.series[*number];
            let (at_ms, rows) = reports.entry((indexer, *slot)).or_default();
            *at_ms = if *slot == 0 { 0 } else { (*latest_ms).max(*at_ms) };
            let sum = rows.entry(label).or_default();
            *sum = sum.saturating_add(*bytes);
        }
        let mut steps = Vec::new();
        for ((indexer, _), (at_ms, rows)) in reports {
            let mut report = |rows: &mut Vec<(Label, u64)>, weight| {
                for step in [Step::Measured { at_ms, rows: std::mem::take(rows), weight }, Step::Sealed { at_ms }] {
                    steps.push(Step::For { slave: indexer.clone(), step: Box::new(step) });
                }
            };
            let (mut piece, mut size) = (Vec::new(), 0);
            for (label, bytes) in rows {
                let weight = weight(label, u64::MAX);
                if size + weight > REPORT_BYTES || piece.len() == REPORT_ROWS {
                    report(&mut piece, size);
                    size = 0;
                }
                piece.push((label.clone(), bytes));
                size += weight;
            }
            report(&mut piece, size);
        }
        steps
    }
}

/// What identifies the log: its first line. `None` if that is not complete yet.
fn log_id(file: &File) -> io::Result<Option<LogId>> {
    let mut buffer = vec![0; 64 << 10];
    let length = file.fill(&mut buffer, 0)?;
    let Some(end) = memchr(b'\n', &buffer[..length]) else { return Ok(None) };
    Ok(sha256(&[&buffer[..end]]).first_chunk().copied())
}

/// Where the last whole line ends.
fn end_of_lines(file: &File) -> io::Result<u64> {
    let mut end = file.metadata()?.len();
    let mut buffer = vec![0; CHUNK_BYTES];
    while end > 0 {
        let begin = end.saturating_sub(CHUNK_BYTES as u64);
        let length = file.fill(&mut buffer, begin)?;
        if let Some(last) = memrchr(b'\n', &buffer[..length]) {
            return Ok(begin + last as u64 + 1);
        }
        end = begin;
    }
    Ok(0)
}

/// Forgets the oldest logs that no longer exist, if there are too many.
fn forget_oldest(state: &AgentState, present: &BTreeSet<LogId>) -> Vec<Step> {
    let gone = state.logs.iter().filter(|(log, _)| !present.contains(*log));
    let mut gone: Vec<(u64, LogId)> = gone.map(|(log, position)| (position.read_ms, *log)).collect();
    gone.sort_unstable();
    gone.truncate(gone.len().saturating_sub(GONE_KEPT));
    gone.into_iter().map(|(_, log)| Step::ForgottenLog(log)).collect()
}
