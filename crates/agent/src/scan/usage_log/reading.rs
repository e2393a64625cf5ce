//! Makes a single pass over the license usage logs and decides whether to count each new line.
//!
//! A log is identified by its first line. It has a read offset, and a summary of the lines that it has contained. If
//! the bytes before the offset are unchanged, reading continues there. Otherwise, the file was edited: its summary is
//! *retired*, which means that it is stored as if it were another log's, and the file is read from its start. A line
//! counts only if no other summary contains it.
//!
//! For example, a log with lines from 10:00 to 11:00 has been read. Somebody deletes a line in the middle, and lines up
//! to 11:05 are appended. The whole file is read again, but the retired summary covers everything up to 11:00, so only
//! the last five minutes count.
//!
//! Lines from a final day that predate the watch are left out, unless the operator has asked for existing content
//! (`Origin::Requested`). They then count toward the current day.

use std::collections::BTreeMap;
use std::io;

use memchr::{memchr_iter, memrchr};
use quartermaster_core::codec;

use super::line::Line;
use super::log_file::{CHUNK_BYTES, LogFile, SEARCH_BYTES, id_of, trim_to_tail};
use super::sums::Sums;
use crate::dating::FINAL_AGE_MS;
use crate::spool::origin::Origin;
use crate::spool::seen::{LineSummary, UsageLine};
use crate::spool::state::{AgentState, LogId, LogPosition, Step};

/// Maximum bytes read between two writes to the spool.
const MAX_SCAN_BYTES: u64 = 256 << 20;
/// Maximum time by which a line may precede the previous one, since threads can log out of order.
const JITTER_MS: u64 = 1_000;
/// Maximum bytes that a pass searches for repeated lines, so that an unsorted file cannot slow it down.
const MAX_SEARCHED_BYTES: u64 = 1 << 30;

/// The rules for which lines of a file count.
#[derive(Clone, Copy)]
pub(super) struct CountingRules {
    /// True if the current content of an unknown log does not count.
    pub(super) skips_existing: bool,
    /// Lines before this time do not count.
    pub(super) cutoff_ms: u64,
    /// An earlier state directory has reported the lines up to this time, and has missed the later ones.
    pub(super) reported_ms: Option<u64>,
    /// Lines up to this time predate the watch.
    pub(super) started_ms: u64,
    /// Whether the operator has asked for the lines that predate the watch, which matters if their day is final.
    pub(super) existing: Origin,
    /// True for the first file with this log's id in the pass. Any later ones are copies.
    pub(super) is_main: bool,
}

/// A number of lines, and their bytes.
#[derive(Default, Clone, Copy)]
struct Tally {
    lines: u64,
    bytes: u64,
}

impl Tally {
    const fn add(&mut self, bytes: u64) {
        self.lines += 1;
        self.bytes = self.bytes.saturating_add(bytes);
    }
}

/// The log that is being read.
struct Cursor<'a> {
    file: &'a LogFile,
    rules: CountingRules,
    offset: u64,
    /// Lines before this offset are remembered but not counted.
    counts_from: u64,
    seen: LineSummary,
    /// The summaries of the other logs that may contain this log's next lines.
    others: Vec<LineSummary>,
    /// True if the last line that was read is in no other log.
    was_new: bool,
}

/// The state of one pass.
pub(super) struct Reading<'a> {
    state: &'a AgentState,
    now_ms: u64,
    /// The size of the rows at which the pass ends, in bytes.
    budget: u64,
    sums: Sums,
    bytes_read: u64,
    bytes_searched: u64,
    /// The number of lines that were out of order, and were not searched for because of [`MAX_SEARCHED_BYTES`].
    unsearched: u64,
    /// The offsets and lines of the logs that have changed.
    changed: BTreeMap<LogId, (u64, LineSummary)>,
    malformed: u64,
    /// The lines from final days that count toward the current day.
    redated: Tally,
    /// The lines that predate their watch and do not count.
    left_out: Tally,
    duplicates: Tally,
}

impl<'a> Reading<'a> {
    /// Starts a pass that reads until the rows reach about `budget` bytes.
    pub(super) fn new(state: &'a AgentState, now_ms: u64, budget: u64) -> Reading<'a> {
        Reading {
            state,
            now_ms,
            budget,
            sums: Sums::default(),
            bytes_read: 0,
            bytes_searched: 0,
            unsearched: 0,
            changed: BTreeMap::new(),
            malformed: 0,
            redated: Tally::default(),
            left_out: Tally::default(),
            duplicates: Tally::default(),
        }
    }

    pub(super) const fn is_full(&self) -> bool {
        self.sums.weight >= self.budget || self.bytes_read >= MAX_SCAN_BYTES
    }

    /// Returns a log's read offset and the summary of its lines.
    fn position(&self, log: LogId) -> Option<(u64, Option<&LineSummary>)> {
        if let Some((offset, seen)) = self.changed.get(&log) {
            return Some((*offset, Some(seen)));
        }
        Some((self.state.logs.get(&log)?.offset, self.state.seen.get(&log)))
    }

    /// Returns the other logs that may have lines from `from_ms` on.
    fn others(&self, own: LogId, from_ms: u64) -> impl Iterator<Item = (&LogId, &LineSummary)> {
        let stored = self.state.seen.iter().filter(|(log, _)| !self.changed.contains_key(*log));
        let all = stored.chain(self.changed.iter().map(|(log, (_, seen))| (log, seen)));
        all.filter(move |(log, seen)| **log != own && !seen.is_empty() && seen.last_ms() + JITTER_MS >= from_ms)
    }

    /// Stores a log's summary under a made-up id, so that its lines are recognized as duplicates from now on.
    fn retire(&mut self, log: LogId, seen: LineSummary) {
        self.changed.insert(id_of(&codec::encode(0, &(log, &seen))), (0, seen));
    }

    /// Reads the new lines of a file. Returns a warning for the operator, if any.
    pub(super) fn read(&mut self, file: &LogFile, rules: CountingRules) -> io::Result<Option<&'static str>> {
        let mut tail = Vec::new();
        let mut cursor = Cursor {
            file,
            rules,
            offset: 0,
            counts_from: 0,
            seen: LineSummary::default(),
            others: Vec::new(),
            was_new: true,
        };
        match self.position(file.id).map(|(offset, seen)| (offset, seen.cloned())) {
            // The log is new.
            None if rules.skips_existing => cursor.counts_from = file.length,
            None => {}
            // Version 0.2 stored no summary, so the counted lines are read again to build one.
            Some((_, None)) if !rules.is_main => return Ok(None),
            Some((offset, None)) => cursor.counts_from = offset.min(file.length),
            // The log is known. Continue at its offset, unless the file was edited.
            Some((offset, Some(seen))) => {
                let Some(mut last_bytes) = file.before(offset)? else { return Ok(None) };
                if trim_to_tail(&mut last_bytes) == seen.tail {
                    tail = last_bytes;
                    cursor.offset = offset;
                    cursor.seen = seen;
                } else if rules.is_main {
                    self.retire(file.id, seen);
                } else {
                    return Ok(None);
                }
            }
        }

        let start = cursor.offset;
        let result = if start < file.length { self.read_lines(&mut cursor, tail) } else { Ok(()) };

        // The offset is only saved once it is past the content to skip, or the next pass would count the remainder. It
        // may fall short by an incomplete last line. That is the case if there was no error and the file is still the
        // same log, which the empty read `before(0)` checks.
        let has_skipped_all = cursor.offset >= cursor.counts_from;
        if cursor.offset > start && (has_skipped_all || (result.is_ok() && file.before(0)?.is_some())) {
            self.changed.insert(file.id, (cursor.offset, cursor.seen.clone()));
        }
        result.map(|()| self.warning(&cursor))
    }

    /// Returns what the operator should know about a file that has been read.
    fn warning(&self, cursor: &Cursor<'_>) -> Option<&'static str> {
        if self.is_full() {
            None
        } else if cursor.seen.is_empty() && cursor.offset > 0 {
            Some("it contains no usage lines")
        } else if cursor.offset < cursor.file.length {
            Some("its last line is incomplete and will be counted later")
        } else {
            None
        }
    }

    /// Reads whole lines. `tail` has the bytes before the cursor. The lines that were read before an error count.
    fn read_lines(&mut self, cursor: &mut Cursor<'_>, mut tail: Vec<u8>) -> io::Result<()> {
        self.load_others(cursor, cursor.seen.last_ms());
        while cursor.offset < cursor.file.length && (cursor.offset < cursor.counts_from || !self.is_full()) {
            let Some(chunk) = cursor.file.read(cursor.offset, cursor.file.length - cursor.offset)? else { break };
            let lines_end = match memrchr(b'\n', &chunk) {
                Some(last) => last + 1,
                None if chunk.len() < CHUNK_BYTES => break,
                // No real line is this long, so the file is damaged.
                None => chunk.len(),
            };

            let mut begin = 0;
            for end in memchr_iter(b'\n', &chunk[..lines_end]) {
                self.add_line(cursor, &chunk[begin..end], cursor.offset + begin as u64);
                begin = end + 1;
            }
            self.malformed += u64::from(begin < lines_end);

            self.bytes_read += lines_end as u64;
            cursor.offset += lines_end as u64;
            tail.extend_from_slice(&chunk[..lines_end]);
            cursor.seen.tail = trim_to_tail(&mut tail);
        }
        Ok(())
    }

    fn load_others(&self, cursor: &mut Cursor<'_>, from_ms: u64) {
        cursor.others = self.others(cursor.file.id, from_ms).map(|(_, seen)| seen.clone()).collect();
    }

    /// Adds the line at `offset` to its log's summary, and counts it unless it is a duplicate or is skipped.
    fn add_line(&mut self, cursor: &mut Cursor<'_>, raw: &[u8], offset: u64) {
        // An editor may have added a byte order mark and carriage returns.
        let text = raw.trim_prefix(b"\xef\xbb\xbf").trim_ascii_end();
        let (at_ms, series, bytes) = match Line::parse(text) {
            Line::Usage { at_ms, series, bytes } => (at_ms, self.sums.series(series), bytes),
            Line::Other => return,
            Line::Malformed => (None, None, 0),
        };
        let Some(series) = series else {
            self.malformed += 1;
            return;
        };

        let line = UsageLine { at_ms: at_ms.unwrap_or(cursor.seen.last_ms()), indexer: series.indexer_hash, text };
        if line.at_ms + JITTER_MS < cursor.seen.last_ms() {
            self.handle_earlier_time(cursor, line, raw, offset);
        }
        cursor.was_new = !cursor.others.iter().any(|other| other.has(line));
        cursor.seen.add(line);

        if !cursor.was_new {
            self.duplicates.add(bytes);
        } else if offset >= cursor.counts_from {
            self.count(cursor.rules, series.number, at_ms.unwrap_or(self.now_ms), bytes);
        } else if cursor.rules.skips_existing {
            self.left_out.add(bytes);
        }
    }

    /// Counts the bytes of a new line, depending on whether it was written before or after its watch started.
    fn count(&mut self, rules: CountingRules, series: usize, at_ms: u64, bytes: u64) {
        // Lines from the last `RECENT_MS` are never cut off, even if the clock was ahead when the cutoff was stored.
        let cutoff_ms = rules.cutoff_ms.min(self.now_ms.saturating_sub(super::RECENT_MS));
        let final_ms = self.now_ms.saturating_sub(FINAL_AGE_MS);
        if at_ms < cutoff_ms || rules.reported_ms.is_some_and(|reported_ms| at_ms <= reported_ms) {
            self.left_out.add(bytes);
        } else if at_ms > rules.reported_ms.unwrap_or(rules.started_ms) {
            self.sums.add(series, Origin::Watched, Some(at_ms), bytes);
        } else if at_ms < final_ms && rules.existing == Origin::Requested {
            self.redated.add(bytes);
            self.sums.add(series, Origin::Requested, None, bytes);
        } else {
            // Lines from final days will certainly be left out, so they get the same time and share one report.
            self.sums.add(series, rules.existing, Some(at_ms.max(final_ms)), bytes);
        }
    }

    /// Handles a line that is earlier than the one before it. If the line begins a known log or occurs earlier in this
    /// file, old lines were appended, and must not count again. Otherwise, the master's clock was set back.
    fn handle_earlier_time(&mut self, cursor: &mut Cursor<'_>, line: UsageLine<'_>, raw: &[u8], offset: u64) {
        let is_repeated = self.position(id_of(raw)).is_some() || self.occurs_before(cursor.file, line.text, offset);
        if is_repeated {
            self.retire(cursor.file.id, std::mem::take(&mut cursor.seen));
        } else if cursor.seen.turn_back(line) && cursor.was_new {
            // The same times will occur again, so the master's other logs must no longer claim them either.
            let later: Vec<_> =
                self.others(cursor.file.id, line.at_ms).map(|(log, seen)| (*log, seen.clone())).collect();
            for (log, mut seen) in later {
                if seen.turn_back(line) {
                    let read_offset = self.position(log).map_or(0, |(offset, _)| offset);
                    self.changed.insert(log, (read_offset, seen));
                }
            }
        }
        self.load_others(cursor, line.at_ms);
    }

    /// Returns true if a file has this line before `offset`, unless the pass has searched too much already.
    fn occurs_before(&mut self, file: &LogFile, line: &[u8], offset: u64) -> bool {
        if self.bytes_searched >= MAX_SEARCHED_BYTES {
            self.unsearched += 1;
            return false;
        }
        self.bytes_searched += offset.min(SEARCH_BYTES);
        file.has_before(line, offset)
    }

    /// Logs what did not count as usual, and returns the steps for the spool.
    pub(super) fn finish(self) -> Vec<Step> {
        if self.malformed > 0 {
            tracing::error!(lines = self.malformed, "skipped malformed lines in license usage logs");
        }
        if self.unsearched > 0 {
            tracing::warn!(
                lines = self.unsearched,
                "too many lines in license usage logs are out of order; if they repeat earlier ones, they count twice"
            );
        }
        if self.redated.lines > 0 {
            let Tally { lines, bytes } = self.redated;
            let effect = "they count as today's usage; to avoid that, omit the setting `existing` on the first run";
            tracing::warn!(
                lines,
                bytes,
                "license usage logs contain lines from days that are already closed: {effect}"
            );
        }
        if self.left_out.lines > 0 {
            let Tally { lines, bytes } = self.left_out;
            tracing::warn!(
                lines,
                bytes,
                "skipped lines that were already in the license usage logs when the watch started"
            );
        }
        if self.duplicates.lines > 0 {
            let Tally { lines, bytes } = self.duplicates;
            tracing::info!(lines, bytes, "skipped duplicate lines in license usage logs");
        }

        let mut steps = self.sums.steps();
        for (log, (offset, seen)) in self.changed {
            steps.extend([Step::Read(log, LogPosition { offset, read_ms: self.now_ms }), Step::Seen(log, seen)]);
        }
        steps
    }
}
