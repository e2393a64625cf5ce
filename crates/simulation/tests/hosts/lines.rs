//! The text that programs write. Like real logs, most of it is the same in every record.

use fastrand::Rng;
use quartermaster_types::api::Timestamp;

/// The kind of records in a log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Lines {
    /// One random line of exactly the requested length.
    Random,
    /// JSON objects that end in the same fields.
    Json,
    /// Messages that are followed by the same stack trace.
    Traces,
    /// Lines of one length, which differ only in their first word.
    EqualLength,
}

impl Lines {
    pub(crate) const ALL: [Lines; 4] = [Lines::Random, Lines::Json, Lines::Traces, Lines::EqualLength];

    /// Returns whole records of at least `bytes` together, which no other log has.
    pub(crate) fn text(self, bytes: usize, now_ms: u64, random: &mut Rng) -> String {
        let time = Timestamp::from_millis(now_ms).0.format("%Y-%m-%dT%H:%M:%S%.3fZ").to_string();
        let fields = r#","service":"checkout","region":"eu-west-1","team":"shop""#.repeat(6);
        let frames = "\tat shop.checkout.Cart.total(Cart.java:217)\n".repeat(12);
        let columns = "0,200,GET,/health,".repeat(16);

        let mut text = String::new();
        while text.len() < bytes {
            let id = format!("{:032x}", random.u128(..));
            text += &match self {
                Lines::Random => format!("{}\n", &format!("{id} ").repeat(bytes / 32 + 1)[..bytes - 1]),
                Lines::Json => format!("{{\"time\":\"{time}\",\"id\":\"{}\"{fields}}}\n", &id[random.usize(..16)..]),
                Lines::Traces => format!("{time} ERROR {id}\njava.io.IOException: status 503\n{frames}\t... 9 more\n"),
                Lines::EqualLength => format!("{id} {columns}\n"),
            };
        }
        text
    }
}
