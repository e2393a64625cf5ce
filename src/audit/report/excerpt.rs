//! The excerpt of the audit chain in a report. Each line has a word, a position and a value:
//!
//! - `start`: the chain's head before the first record;
//! - `record`: a record's bytes in base64;
//! - `hash`: only the hash of a record that is left out;
//! - `end`: the head that they lead to.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use crate::audit::{Chain, Invalid, Position, chain, invalid};
use crate::domain::name::{Hash, blake3, from_hex, hex};
use crate::domain::origin::ORIGINS;
use crate::domain::record::Record;

pub(super) const FILE: &str = "journal.txt";
/// From which size on no record is added: about 1.7 million hashes.
const EXCERPT_BYTES: usize = 128 << 20;

/// Writes the excerpt.
#[derive(Default)]
pub(super) struct Excerpt {
    text: String,
    /// The last record of the period that older rules chained by its bytes, so that it cannot be left out.
    too_old: Option<u64>,
    /// Where it ends if it is full.
    cut: Option<Chain>,
}

impl Excerpt {
    /// Takes a record, with the chain before and after it. The excerpt begins with the report's period.
    pub(super) fn add(&mut self, (before, after): (&Chain, &Chain), bytes: &[u8], has_begun: bool, is_shown: bool) {
        if self.text.is_empty() {
            if !has_begun {
                return;
            }
            if after.rules < ORIGINS {
                // Every cluster begins under older rules, but no row cites those first records.
                self.too_old = is_shown.then_some(after.seq).or(self.too_old);
                return;
            }
            self.text = line("start", before.seq, &before.head);
        }
        if self.text.len() >= EXCERPT_BYTES {
            self.cut.get_or_insert(*before);
        } else if is_shown {
            self.text += &format!("record {} {}\n", after.seq, STANDARD.encode(bytes));
        } else {
            self.text += &line("hash", after.seq, &blake3(&[bytes]));
        }
    }

    pub(super) fn notes(&self) -> impl Iterator<Item = String> {
        let old = self.too_old.map(|seq| format!("Records up to {seq} are from before rules 6"));
        let cut = self.cut.map(|end| format!("{FILE} is full and lacks the records after {}", end.seq));
        old.into_iter().chain(cut).map(|which| format!("{which}: their rows rest on the signature alone."))
    }

    pub(super) fn finish(self, position: &Position) -> String {
        let (seq, head) = self.cut.map_or((position.seq, position.audit), |end| (end.seq, end.head));
        let text = if self.text.is_empty() { line("start", seq, &head) } else { self.text };
        text + &line("end", seq, &head)
    }
}

fn line(word: &str, seq: u64, hash: &Hash) -> String {
    format!("{word} {seq} {}\n", hex(hash))
}

/// Computes the chain of an excerpt, and hands out the records that it shows. Returns the position of each line, with
/// the chain's head there.
pub(super) fn read(text: &str, mut shown: impl FnMut(&Record)) -> Result<Vec<(u64, Hash)>, Invalid> {
    let mut heads: Vec<(u64, Hash)> = Vec::new();
    let mut lines = text.lines().peekable();
    while let Some(line) = lines.next() {
        let number = heads.len() + 1;
        let broken = || invalid(format!("the chain in {FILE} breaks at line {number}"));
        let (word, rest) = line.split_once(' ').ok_or_else(broken)?;
        let (seq, value) = rest.split_once(' ').ok_or_else(broken)?;
        let seq: u64 = seq.parse().map_err(|_no_number| broken())?;
        let hash = || from_hex::<32>(value).ok_or_else(broken);
        let head = match (word, heads.last(), lines.peek()) {
            ("start", None, Some(_)) => hash()?,
            ("hash", Some((last, head)), Some(_)) if seq > *last => blake3(&[head, &hash()?]),
            ("record", Some((last, head)), Some(_)) if seq > *last => {
                let bytes = STANDARD.decode(value).map_err(|_no_base64| broken())?;
                shown(&chain::decode(seq, &bytes)?);
                blake3(&[head, &blake3(&[&bytes])])
            }
            ("end", Some((last, head)), None) if seq >= *last && *head == hash()? => *head,
            _other => return Err(broken()),
        };
        heads.push((seq, head));
    }
    Ok(heads)
}
