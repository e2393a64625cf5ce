//! Reads usage reports from plain JSON in one pass, directly into a report batch. Anything unusual (an escape, a
//! fraction, or a field that is unknown, repeated or of the wrong type) falls back to serde, which either parses it or
//! reports the error.
//!
//! Throughout this module, `None` means "leave the body to serde", and not that the body is invalid.

use quartermaster_core::domain::slave::{MAX_REPORTS_PER_INTENT, MAX_ROWS_PER_REPORT};
use quartermaster_core::domain::usage::batch::{BatchWriter, ReportBatch};
use quartermaster_core::domain::usage::report::{ReportRef, RowRef, RowRefs};

use crate::native::schema::moment;

/// A low estimate of a report's size in JSON. It is used to guess the number of reports, and allocate memory only once.
const REPORT_BYTES: usize = 128;

/// Reads the reports of a body: one report, or `{"reports":[…]}`.
pub(in crate::native) fn reports(body: &[u8]) -> Option<ReportBatch> {
    let mut parser = Parser { text: std::str::from_utf8(body).ok()?, offset: 0 };
    let after_brace = parser.text.trim_ascii_start().get(1..);
    let is_list = after_brace.is_some_and(|rest| rest.trim_ascii_start().starts_with("\"reports\""));

    let mut batch = ReportBatch::default();
    if is_list {
        let mut writer = batch.write((body.len() / REPORT_BYTES).min(MAX_REPORTS_PER_INTENT));
        let mut seen = false;
        parser.object(|parser| {
            if seen || !parser.field("\"reports\":") {
                return None;
            }
            seen = true;
            parser.list(MAX_REPORTS_PER_INTENT, |parser| report(parser, &mut writer))
        })?;
    } else {
        report(&mut parser, &mut batch.write(1))?;
    }

    parser.skip_whitespace();
    (parser.offset == body.len()).then_some(batch)
}

fn report<'a>(parser: &mut Parser<'a>, writer: &mut BatchWriter<'a, '_>) -> Option<()> {
    let mut slave = None;
    let mut sequence = None;
    let mut time = None;
    let mut rows = None;
    let mut epoch = None;
    let mut report_id = None;
    let mut pool = None;
    parser.object(|parser| {
        if parser.field("\"slave\":") {
            parser.string(&mut slave)
        } else if parser.field("\"sequence\":") {
            parser.number(&mut sequence)
        } else if rows.is_none() && parser.field("\"rows\":") {
            rows = Some(parser.rows()?);
            Some(())
        } else if time.is_none() && parser.field("\"time\":") {
            time = Some(moment(parser.quoted()?).ok()?);
            Some(())
        } else if parser.field("\"epoch\":") {
            parser.string(&mut epoch)
        } else if parser.field("\"report_id\":") {
            parser.string(&mut report_id)
        } else if parser.field("\"pool\":") {
            parser.string(&mut pool)
        } else {
            None
        }
    })?;

    let [epoch, report_id, pool] = [epoch, report_id, pool].map(|string| string.unwrap_or_default().into());
    let rows = rows.unwrap_or_default();
    let levels = Vec::new();
    writer.put(&ReportRef { slave: slave?, sequence, epoch, report_id, pool, time, rows, levels });
    Some(())
}

fn row<'a>(parser: &mut Parser<'a>) -> Option<RowRef<'a>> {
    let mut bytes = None;
    let mut sourcetype = None;
    let mut host = None;
    let mut source = None;
    let mut index = None;
    parser.object(|parser| {
        if parser.field("\"bytes\":") {
            parser.number(&mut bytes)
        } else if parser.field("\"sourcetype\":") {
            parser.string(&mut sourcetype)
        } else if parser.field("\"host\":") {
            parser.string(&mut host)
        } else if parser.field("\"source\":") {
            parser.string(&mut source)
        } else if parser.field("\"index\":") {
            parser.string(&mut index)
        } else {
            None
        }
    })?;

    let [sourcetype, host, source, index] =
        [sourcetype, host, source, index].map(|string| string.unwrap_or_default().into());
    Some(RowRef { bytes: bytes?, sourcetype, host, source, index })
}

/// The text, and the position up to which it was read.
struct Parser<'a> {
    text: &'a str,
    offset: usize,
}

impl<'a> Parser<'a> {
    fn peek(&self) -> Option<u8> {
        self.text.as_bytes().get(self.offset).copied()
    }

    fn skip_whitespace(&mut self) {
        while self.peek().is_some_and(|byte| matches!(byte, b' ' | b'\n' | b'\r' | b'\t')) {
            self.offset += 1;
        }
    }

    /// Reads this byte, after any whitespace. The byte is tried first, because most bodies have no whitespace.
    fn take(&mut self, expected: u8) -> Option<()> {
        if !self.eat(expected) {
            self.skip_whitespace();
            return self.eat(expected).then_some(());
        }
        Some(())
    }

    /// Reads this byte if it comes next.
    fn eat(&mut self, expected: u8) -> bool {
        let is_next = self.peek() == Some(expected);
        self.offset += usize::from(is_next);
        is_next
    }

    /// Reads a string that has no escapes, and no characters that must be escaped.
    fn quoted(&mut self) -> Option<&'a str> {
        self.take(b'"')?;
        let begin = self.offset;
        let length = plain_length(&self.text.as_bytes()[begin..]);
        self.offset += length;
        self.eat(b'"').then(|| &self.text[begin..begin + length])
    }

    /// Reads an object. `field` reads the name and the value of each field.
    fn object(&mut self, mut field: impl FnMut(&mut Self) -> Option<()>) -> Option<()> {
        self.take(b'{')?;
        loop {
            self.skip_whitespace();
            field(self)?;
            if self.take(b',').is_none() {
                return self.take(b'}');
            }
        }
    }

    /// Reads a field's name if it comes next. `name` includes the quotes and the colon. Comparing with a known name is
    /// faster than reading an unknown one.
    fn field(&mut self, name: &str) -> bool {
        let is_next = self.text.as_bytes()[self.offset..].starts_with(name.as_bytes());
        self.offset += if is_next { name.len() } else { 0 };
        is_next
    }

    /// Reads a list of 1 to `max_items` items. `read_item` reads each item.
    fn list(&mut self, max_items: usize, mut read_item: impl FnMut(&mut Self) -> Option<()>) -> Option<()> {
        self.take(b'[')?;
        for _ in 0..max_items {
            read_item(self)?;
            if self.take(b',').is_none() {
                return self.take(b']');
            }
        }
        None
    }

    /// Reads the rows of a report: nearly always one.
    fn rows(&mut self) -> Option<RowRefs<'a>> {
        self.take(b'[')?;
        let first = row(self)?;
        if self.take(b']').is_some() {
            return Some(RowRefs::One(first));
        }

        let mut rows = vec![first];
        while self.take(b',').is_some() && rows.len() < MAX_ROWS_PER_REPORT {
            rows.push(row(self)?);
        }
        self.take(b']').map(|()| RowRefs::Many(rows))
    }

    /// Reads a string. `None` if an earlier field had the same name.
    fn string(&mut self, slot: &mut Option<&'a str>) -> Option<()> {
        slot.replace(self.quoted()?).is_none().then_some(())
    }

    /// Reads a whole number. `None` if an earlier field had the same name.
    fn number(&mut self, slot: &mut Option<u64>) -> Option<()> {
        self.skip_whitespace();
        let begin = self.offset;
        let mut number = 0_u64;
        while let Some(digit) = self.peek().map(|byte| byte.wrapping_sub(b'0')).filter(|digit| *digit < 10) {
            number = number.checked_mul(10)?.checked_add(u64::from(digit))?;
            self.offset += 1;
        }

        let digits = &self.text[begin..self.offset];
        let is_well_formed = !digits.is_empty() && (digits == "0" || !digits.starts_with('0'));
        let is_integer = !self.peek().is_some_and(|byte| matches!(byte, b'.' | b'e' | b'E'));
        (is_well_formed && is_integer && slot.replace(number).is_none()).then_some(())
    }
}

/// Returns the length of the text before the first quote, backslash or control character.
///
/// Eight bytes are checked at a time, as one integer. Subtracting `n` from every byte makes those below `n` wrap
/// around, which sets their high bit, and `& !word` ignores the bytes whose high bit was already set. To find one
/// particular byte, XOR first turns it into zero, which is below 1. For example, the search for a quote in `ab"c`:
///
/// ```text
/// bytes        61 62 22 63
/// XOR 22       43 40 00 41
/// minus 1      42 3f ff 3f
/// high bits    00 00 80 00    the length is 2
/// ```
///
/// A byte that wraps around borrows from the next one (hence the last `3f`). That can set a later high bit by mistake,
/// but the first high bit is always right.
pub(in crate::native) fn plain_length(text: &[u8]) -> usize {
    const ONES: u64 = u64::from_ne_bytes([1; 8]);
    const HIGH: u64 = ONES << 7;
    let mark_below = |word: u64, limit: u8| word.wrapping_sub(ONES * u64::from(limit)) & !word & HIGH;
    let mark_equal = |word: u64, byte: u8| mark_below(word ^ (ONES * u64::from(byte)), 1);

    let (chunks, _) = text.as_chunks::<8>();
    for (index, chunk) in chunks.iter().enumerate() {
        let word = u64::from_le_bytes(*chunk);
        let marks = mark_equal(word, b'"') | mark_equal(word, b'\\') | mark_below(word, b' ');
        if marks != 0 {
            return index * 8 + marks.trailing_zeros() as usize / 8;
        }
    }

    let checked = chunks.len() * 8;
    let is_special = |byte: &u8| matches!(byte, b'"' | b'\\' | 0..b' ');
    text[checked..].iter().position(is_special).map_or(text.len(), |index| checked + index)
}
