//! Makes a single pass over the logs and decides whether to count each new line.

use std::collections::BTreeMap;
use std::io;

use memchr::{memchr_iter, memrchr};
use quartermaster_core::codec;

use super::line::Line;
use super::log_file::{CHUNK_BYTES, LogFile, id_of, tail};
use super::sums::Sums;
use crate::dating::FINAL_AGE_MS;
use crate::spool::origin::Origin;
use crate::spool::seen::{Seen, Stamped};
use crate::spool::state::{AgentState, LogId, LogPosition, Step};

/// Maximum bytes read between two writes to the spool.
const MAX_SCAN_BYTES: u64 = 256 << 20;
/// Maximum time by which a line may precede the previous one, since threads can log out of order.
const JITTER_MS: u64 = 1_000;
/// Maximum number of searches for a line per file and pass, so that an unsorted file cannot slow the pass down.
const MAX_SEARCHES: u32 = 8;

/// The rules for which lines of a file count.
#[derive(Clone, Copy)]
pub(super) struct Terms {
    /// True if nothing counts that an unknown log has now.
    pub(super) skips: bool,
    /// Lines before this time do not count.
    pub(super) cutoff_ms: u64,
    /// Lines before this time predate the watch.
    pub(super) started_ms: u64,
    /// The origin of those lines.
    pub(super) existing: Origin,
    /// True if this file stands for its log, if several begin alike.
    pub(super) is_main: bool,
}

/// A number of lines, and their bytes.
#[derive(Default, Clone, Copy)]
struct Tally(u64, u64);

impl Tally {
    const fn add(&mut self, bytes: u64) {
        *self = Tally(self.0 + 1, self.1.saturating_add(bytes));
    }
}

/// The log that is being read.
struct Cursor<'a> {
    file: &'a LogFile,
    terms: Terms,
    offset: u64,
    /// Lines before this offset are remembered but not counted.
    counts_from: u64,
    seen: Seen,
    /// The other logs that may have its next lines.
    others: Vec<Seen>,
    /// True if its last line was new.
    was_new: bool,
}

pub(super) struct Reading<'a> {
    state: &'a AgentState,
    now_ms: u64,
    budget: u64,
    sums: Sums,
    /// Number of bytes read so far.
    read: u64,
    searches: u32,
    /// The offsets and lines of the logs that have changed.
    changed: BTreeMap<LogId, (u64, Seen)>,
    malformed: u64,
    old: Tally,
    left_out: Tally,
    known: Tally,
}

impl<'a> Reading<'a> {
    /// Starts a pass that reads until the rows reach about `budget` bytes.
    pub(super) fn new(state: &'a AgentState, now_ms: u64, budget: u64) -> Reading<'a> {
        let (sums, changed, [old, left_out, known]) = Default::default();
        Reading { state, now_ms, budget, sums, read: 0, searches: 0, changed, malformed: 0, old, left_out, known }
    }

    pub(super) const fn is_full(&self) -> bool {
        self.sums.weight >= self.budget || self.read >= MAX_SCAN_BYTES
    }

    /// Returns a log's read offset and the summary of its lines.
    fn position(&self, log: LogId) -> Option<(u64, Option<&Seen>)> {
        let stored = || Some((self.state.logs.get(&log)?.offset, self.state.seen.get(&log)));
        self.changed.get(&log).map(|(offset, seen)| (*offset, Some(seen))).or_else(stored)
    }

    /// Returns the other logs that reach up to a time.
    fn others(&self, own: LogId, from_ms: u64) -> impl Iterator<Item = (&LogId, &Seen)> {
        let stored = self.state.seen.iter().filter(|(log, _)| !self.changed.contains_key(*log));
        let all = stored.chain(self.changed.iter().map(|(log, (_, seen))| (log, seen)));
        all.filter(move |(log, seen)| **log != own && !seen.is_empty() && seen.last_ms() + JITTER_MS >= from_ms)
    }

    /// Keeps what a log has had under another id, because it begins anew.
    fn retire(&mut self, log: LogId, seen: Seen) {
        self.changed.insert(id_of(&codec::encode(0, &(log, &seen))), (0, seen));
    }

    /// Reads the new lines of a file. Returns a warning for the operator, if any.
    pub(super) fn read(&mut self, file: &LogFile, terms: Terms) -> io::Result<Option<&'static str>> {
        let mut before = Vec::new();
        let mut cursor =
            Cursor { file, terms, offset: 0, counts_from: 0, seen: Seen::default(), others: Vec::new(), was_new: true };
        match self.position(file.id).map(|(offset, seen)| (offset, seen.cloned())) {
            None if terms.skips => cursor.counts_from = file.length,
            None => {}
            Some((_, None)) if !terms.is_main => return Ok(None),
            Some((offset, None)) => cursor.counts_from = offset.min(file.length),
            Some((offset, Some(seen))) => {
                let Some(mut found) = file.before(offset)? else { return Ok(None) };
                if tail(&mut found) == seen.tail {
                    before = found;
                    cursor.offset = offset;
                    cursor.seen = seen;
                } else if terms.is_main {
                    self.retire(file.id, seen);
                } else {
                    return Ok(None);
                }
            }
        }
        let start = cursor.offset;
        let result = if start < file.length { self.read_on(&mut cursor, before) } else { Ok(()) };
        // Content that is skipped must be read in full, or the remainder would be counted later.
        if cursor.offset > start && (cursor.offset >= cursor.counts_from || result.is_ok() && file.before(0)?.is_some())
        {
            self.changed.insert(file.id, (cursor.offset, cursor.seen.clone()));
        }
        result.map(|()| match () {
            () if self.is_full() => None,
            () if cursor.seen.is_empty() && cursor.offset > 0 => Some("it contains no usage lines"),
            () if cursor.offset < file.length => Some("its last line is incomplete and will be counted later"),
            () => None,
        })
    }

    /// Reads whole lines. What was read before an error counts.
    fn read_on(&mut self, cursor: &mut Cursor<'_>, mut before: Vec<u8>) -> io::Result<()> {
        self.look_around(cursor, cursor.seen.last_ms());
        while cursor.offset < cursor.file.length && (cursor.offset < cursor.counts_from || !self.is_full()) {
            let Some(chunk) = cursor.file.read(cursor.offset, cursor.file.length - cursor.offset)? else { break };
            let whole = match memrchr(b'\n', &chunk) {
                Some(last) => last + 1,
                None if chunk.len() < CHUNK_BYTES => break,
                // No real line is this long, so the file is damaged.
                None => chunk.len(),
            };
            let mut begin = 0;
            for end in memchr_iter(b'\n', &chunk[..whole]) {
                self.add(cursor, &chunk[begin..end], cursor.offset + begin as u64);
                begin = end + 1;
            }
            self.malformed += u64::from(begin < whole);
            self.read += whole as u64;
            cursor.offset += whole as u64;
            before.extend_from_slice(&chunk[..whole]);
            cursor.seen.tail = tail(&mut before);
        }
        Ok(())
    }

    fn look_around(&self, cursor: &mut Cursor<'_>, from_ms: u64) {
        cursor.others = self.others(cursor.file.id, from_ms).map(|(_, seen)| seen.clone()).collect();
    }

    fn add(&mut self, cursor: &mut Cursor<'_>, raw: &[u8], offset: u64) {
        let text = raw.strip_prefix(b"\xef\xbb\xbf").unwrap_or(raw).trim_ascii_end();
        let (at_ms, series, bytes) = match Line::parse(text) {
            Line::Usage { at_ms, series, bytes } => (at_ms, self.sums.series(series), bytes),
            Line::Other => return,
            Line::Malformed => (None, None, 0),
        };
        let Some((number, indexer)) = series else {
            self.malformed += 1;
            return;
        };
        let line = Stamped { at_ms: at_ms.unwrap_or(cursor.seen.last_ms()), indexer, text };
        if line.at_ms + JITTER_MS < cursor.seen.last_ms() {
            self.go_back(cursor, line, raw, offset);
        }
        cursor.was_new = !cursor.others.iter().any(|other| other.has(line));
        cursor.seen.add(line);
        let at_ms = at_ms.unwrap_or(self.now_ms);
        let final_ms = self.now_ms.saturating_sub(FINAL_AGE_MS);
        if !cursor.was_new {
            self.known.add(bytes);
        } else if offset < cursor.counts_from {
            if cursor.terms.skips {
                self.left_out.add(bytes);
            }
        } else if at_ms < cursor.terms.cutoff_ms.min(self.now_ms.saturating_sub(super::RECENT_MS)) {
            self.left_out.add(bytes);
        } else if at_ms >= cursor.terms.started_ms {
            self.sums.add(number, Origin::Watched, Some(at_ms), bytes);
        } else if at_ms < final_ms && cursor.terms.existing == Origin::Requested {
            self.old.add(bytes);
            self.sums.add(number, Origin::Requested, None, bytes);
        } else {
            // Lines that will certainly be left out share one report.
            self.sums.add(number, cursor.terms.existing, Some(at_ms.max(final_ms)), bytes);
        }
    }

    /// A line is earlier than the one before it: old lines were appended, or the master's clock was set back.
    fn go_back(&mut self, cursor: &mut Cursor<'_>, line: Stamped<'_>, raw: &[u8], offset: u64) {
        self.searches += 1;
        let is_repeated = self.position(id_of(raw)).is_some()
            || self.searches <= MAX_SEARCHES && cursor.file.has_before(line.text, offset);
        if is_repeated {
            self.retire(cursor.file.id, std::mem::take(&mut cursor.seen));
        } else if cursor.seen.turn_back(line) && cursor.was_new {
            let mut later: Vec<_> =
                self.others(cursor.file.id, line.at_ms).map(|(log, seen)| (*log, seen.clone())).collect();
            later.retain_mut(|(_, seen)| seen.turn_back(line));
            for (log, seen) in later {
                self.changed.insert(log, (self.position(log).map_or(0, |(offset, _)| offset), seen));
            }
        }
        self.look_around(cursor, line.at_ms);
    }

    /// Logs what did not count as usual, and returns the steps for the spool.
    pub(super) fn finish(self) -> Vec<Step> {
        if self.malformed > 0 {
            tracing::error!(lines = self.malformed, "skipped malformed lines in license usage logs");
        }
        if let Tally(lines @ 1.., bytes) = self.old {
            let effect = "they count as today's usage; to avoid that, omit the setting `existing` on the first run";
            tracing::warn!(
                lines,
                bytes,
                "license usage logs contain lines from days that are already closed: {effect}"
            );
        }
        if let Tally(lines @ 1.., bytes) = self.left_out {
            tracing::warn!(
                lines,
                bytes,
                "skipped lines that were already in the license usage logs when the watch started"
            );
        }
        if let Tally(lines @ 1.., bytes) = self.known {
            tracing::info!(lines, bytes, "skipped duplicate lines in license usage logs");
        }
        let mut steps = self.sums.steps();
        for (log, (offset, seen)) in self.changed {
            steps.extend([Step::Read(log, LogPosition { offset, read_ms: self.now_ms }), Step::Seen(log, seen)]);
        }
        steps
    }
}
