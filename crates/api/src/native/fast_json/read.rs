//! Reads usage reports from plain JSON in one pass, directly into a report batch. Parsing with serde would account for
//! a tenth of the cost of a batch. Anything unusual (an escape, a fraction, or a field that is unknown, repeated or of
//! the wrong type) falls back to serde, which either parses it or reports the error.

use quartermaster_core::domain::slave::{MAX_REPORTS_PER_INTENT, MAX_ROWS_PER_REPORT};
use quartermaster_core::domain::usage::batch::{BatchWriter, ReportBatch};
use quartermaster_core::domain::usage::report::{ReportRef, RowRef, RowRefs};

use crate::native::schema::moment;

/// The least size of a usual report, so that memory is allocated once.
const REPORT_BYTES: usize = 128;

/// Reads the reports of a body: one report, or `{"reports":[…]}`. `None`: serde must read it.
pub(in crate::native) fn reports(body: &[u8]) -> Option<ReportBatch> {
    let mut from = Plain { text: std::str::from_utf8(body).ok()?, at: 0 };
    let many =
        from.text.trim_ascii_start().get(1..).is_some_and(|rest| rest.trim_ascii_start().starts_with("\"reports\""));
    let mut batch = ReportBatch::default();
    if many {
        let mut writer = batch.write((body.len() / REPORT_BYTES).min(MAX_REPORTS_PER_INTENT));
        let mut seen = false;
        from.object(|from| {
            let first = from.field("\"reports\":") && !std::mem::replace(&mut seen, true);
            first.then(|| from.list(MAX_REPORTS_PER_INTENT, |from| report(from, &mut writer)))?
        })?;
    } else {
        report(&mut from, &mut batch.write(1))?;
    }
    from.blanks();
    (from.at == body.len()).then_some(batch)
}

fn report<'a>(from: &mut Plain<'a>, to: &mut BatchWriter<'a, '_>) -> Option<()> {
    let (mut slave, mut sequence, mut time, mut rows) = (None, None, None, None);
    let (mut epoch, mut report_id, mut pool) = (None, None, None);
    from.object(|from| {
        if from.field("\"slave\":") {
            from.string(&mut slave)
        } else if from.field("\"sequence\":") {
            from.number(&mut sequence)
        } else if rows.is_none() && from.field("\"rows\":") {
            rows = Some(from.rows()?);
            Some(())
        } else if time.is_none() && from.field("\"time\":") {
            time = Some(moment(from.quoted()?).ok()?);
            Some(())
        } else if from.field("\"epoch\":") {
            from.string(&mut epoch)
        } else if from.field("\"report_id\":") {
            from.string(&mut report_id)
        } else {
            from.field("\"pool\":").then(|| from.string(&mut pool))?
        }
    })?;
    let [epoch, report_id, pool] = [epoch, report_id, pool].map(|string| string.unwrap_or_default().into());
    let (rows, levels) = (rows.unwrap_or_default(), Vec::new());
    to.put(&ReportRef { slave: slave?, sequence, epoch, report_id, pool, time, rows, levels });
    Some(())
}

fn row<'a>(from: &mut Plain<'a>) -> Option<RowRef<'a>> {
    let (mut bytes, mut sourcetype, mut host, mut source, mut index) = (None, None, None, None, None);
    from.object(|from| {
        if from.field("\"bytes\":") {
            from.number(&mut bytes)
        } else if from.field("\"sourcetype\":") {
            from.string(&mut sourcetype)
        } else if from.field("\"host\":") {
            from.string(&mut host)
        } else if from.field("\"source\":") {
            from.string(&mut source)
        } else {
            from.field("\"index\":").then(|| from.string(&mut index))?
        }
    })?;
    let [sourcetype, host, source, index] =
        [sourcetype, host, source, index].map(|string| string.unwrap_or_default().into());
    Some(RowRef { bytes: bytes?, sourcetype, host, source, index })
}

/// The text, and the position up to which it was read.
struct Plain<'a> {
    text: &'a str,
    at: usize,
}

impl<'a> Plain<'a> {
    fn next(&self) -> Option<u8> {
        self.text.as_bytes().get(self.at).copied()
    }

    fn blanks(&mut self) {
        while self.next().is_some_and(|byte| matches!(byte, b' ' | b'\n' | b'\r' | b'\t')) {
            self.at += 1;
        }
    }

    /// Reads this byte and the whitespace before it. Usually there is none.
    fn take(&mut self, expected: u8) -> Option<()> {
        if !self.is(expected) {
            self.blanks();
            return self.is(expected).then_some(());
        }
        Some(())
    }

    fn is(&mut self, expected: u8) -> bool {
        let is = self.next() == Some(expected);
        self.at += usize::from(is);
        is
    }

    /// Reads a string that has no escapes, and no characters that must be escaped.
    fn quoted(&mut self) -> Option<&'a str> {
        self.take(b'"')?;
        let begin = self.at;
        let length = plain_length(&self.text.as_bytes()[begin..]);
        self.at += length;
        self.is(b'"').then(|| &self.text[begin..begin + length])
    }

    /// Reads an object. `field` reads the name and the value of each field.
    fn object(&mut self, mut field: impl FnMut(&mut Self) -> Option<()>) -> Option<()> {
        self.take(b'{')?;
        loop {
            self.blanks();
            field(self)?;
            if self.take(b',').is_none() {
                return self.take(b'}');
            }
        }
    }

    /// Reads a field's name if it comes next. `name` includes the quotes and the colon. Comparing with a known name is
    /// faster than reading an unknown one.
    fn field(&mut self, name: &str) -> bool {
        let is = self.text.as_bytes()[self.at..].starts_with(name.as_bytes());
        self.at += if is { name.len() } else { 0 };
        is
    }

    /// Reads a list of 1 to `most` items. `one` reads each item.
    fn list(&mut self, most: usize, mut one: impl FnMut(&mut Self) -> Option<()>) -> Option<()> {
        self.take(b'[')?;
        for _ in 0..most {
            one(self)?;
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
        let mut all = vec![first];
        while self.take(b',').is_some() && all.len() < MAX_ROWS_PER_REPORT {
            all.push(row(self)?);
        }
        self.take(b']').map(|()| RowRefs::Many(all))
    }

    /// Reads a string. `None` if an earlier field had the same name.
    fn string(&mut self, to: &mut Option<&'a str>) -> Option<()> {
        to.replace(self.quoted()?).is_none().then_some(())
    }

    /// Reads a whole number. `None` if an earlier field had the same name.
    fn number(&mut self, to: &mut Option<u64>) -> Option<()> {
        self.blanks();
        let begin = self.at;
        let mut number = 0_u64;
        while let Some(digit) = self.next().map(|byte| byte.wrapping_sub(b'0')).filter(|digit| *digit < 10) {
            number = number.checked_mul(10)?.checked_add(u64::from(digit))?;
            self.at += 1;
        }
        let digits = &self.text[begin..self.at];
        let whole = !digits.is_empty() && (digits == "0" || !digits.starts_with('0'));
        let ends = !self.next().is_some_and(|byte| matches!(byte, b'.' | b'e' | b'E'));
        (whole && ends && to.replace(number).is_none()).then_some(())
    }
}

/// The length of the text before the first quote, backslash or control character. Checks eight bytes at a time.
pub(in crate::native) fn plain_length(text: &[u8]) -> usize {
    const ONES: u64 = u64::from_ne_bytes([1; 8]);
    const HIGH: u64 = ONES << 7;
    let zero = |bytes: u64| bytes.wrapping_sub(ONES) & !bytes & HIGH;
    let (eights, _) = text.as_chunks::<8>();
    for (at, eight) in eights.iter().enumerate() {
        let bytes = u64::from_le_bytes(*eight);
        let below_blank = bytes.wrapping_sub(ONES * u64::from(b' ')) & !bytes & HIGH;
        let found = zero(bytes ^ (ONES * u64::from(b'"'))) | zero(bytes ^ (ONES * u64::from(b'\\'))) | below_blank;
        if found != 0 {
            return at * 8 + found.trailing_zeros() as usize / 8;
        }
    }
    let rest = eights.len() * 8;
    let ends = |byte: &u8| matches!(byte, b'"' | b'\\' | 0..b' ');
    text[rest..].iter().position(ends).map_or(text.len(), |at| rest + at)
}
