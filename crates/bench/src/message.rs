//! Equivalent request bodies for Quartermaster's API and for etcd's JSON gateway.
//!
//! The load generator sends these. A run has made-up slaves with the numbers 0, 1 and so on, and each numbers its usage
//! reports. For etcd, a slave is a key and its report is the value. The JSON is written by hand, because the generator
//! must use little CPU time.

use std::fmt::Write as _;
use std::sync::LazyLock;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::Serialize;

/// Reports in one request of [`Work::Batch`].
pub(super) const BATCH: u64 = 100;
/// Reports in one of the requests that create the slaves before the measurement.
pub(super) const FILL: u64 = 1_000;
/// The bytes that a report counts, in its only row.
pub(super) const REPORT_BYTES: u64 = 1_234;

/// The kind of request that is repeated.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, clap::ValueEnum)]
#[serde(rename_all = "kebab-case")]
pub enum Work {
    /// One usage report per request
    Report,
    /// 100 usage reports per request
    Batch,
    /// 100 usage reports per request, from slaves that each have their own host
    SiteBatch,
    /// A pool edit: each connection has its own pool, bench-0, bench-1 and so on
    Edit,
    /// A linearizable read of one slave
    Read,
    /// Take a seat of type bench, then return it with the seat's token
    Seat,
    /// One usage report on a new connection, without TLS session resumption
    Connect,
    /// Wait in the queue for a seat of type bench-handover, then return it
    Handover,
    /// etcd JSON gateway: put one usage report
    Put,
    /// etcd JSON gateway: a linearizable read of one key
    Range,
    /// etcd gRPC: put one usage report
    NativePut,
    /// etcd gRPC: a linearizable read of one key
    NativeRange,
    /// etcd gRPC: a transaction with 100 puts
    NativeTxn,
    /// etcd gRPC: one put on a new connection, without TLS session resumption
    NativeConnect,
    /// etcd gRPC: wait for a lock, then release it
    NativeLock,
}

impl Work {
    /// How many reports, or writes, one request carries.
    pub(super) const fn writes(self) -> u64 {
        match self {
            Work::Report | Work::Edit | Work::Seat | Work::Put | Work::NativePut => 1,
            Work::Connect | Work::Handover | Work::NativeConnect | Work::NativeLock => 1,
            Work::Batch | Work::SiteBatch | Work::NativeTxn => BATCH,
            Work::Read | Work::Range | Work::NativeRange => 0,
        }
    }

    pub(super) const fn reports(self) -> bool {
        matches!(self, Work::Report | Work::Batch | Work::SiteBatch | Work::Connect)
    }

    pub(super) const fn is_grpc(self) -> bool {
        matches!(self, Work::NativePut | Work::NativeRange | Work::NativeTxn | Work::NativeConnect | Work::NativeLock)
    }

    pub(super) const fn takes_seat(self) -> bool {
        matches!(self, Work::Seat | Work::Handover)
    }

    /// The HTTP status of a successful request.
    pub(super) const fn success(self) -> u16 {
        if self.takes_seat() { 204 } else { 200 }
    }

    /// Method and path. A path that ends with `/` or `-` is completed with a name in each request.
    pub(super) const fn target(self) -> (&'static str, &'static str) {
        match self {
            Work::Report | Work::Batch | Work::SiteBatch | Work::Connect => ("POST", "/api/v1/usage"),
            Work::Edit => ("PATCH", "/api/v1/pools/bench-"),
            Work::Read => ("GET", "/api/v1/slaves/"),
            Work::Seat | Work::Handover => ("POST", "/api/v1/sessions"),
            Work::Put => ("POST", "/v3/kv/put"),
            Work::Range => ("POST", "/v3/kv/range"),
            Work::NativeLock => ("POST", "/v3lockpb.Lock/Lock"),
            Work::NativePut | Work::NativeConnect => ("POST", "/etcdserverpb.KV/Put"),
            Work::NativeRange => ("POST", "/etcdserverpb.KV/Range"),
            Work::NativeTxn => ("POST", "/etcdserverpb.KV/Txn"),
        }
    }
}

/// A slave's GUID, which is also its key in etcd. GUIDs differ from the first digit on, as real ones do.
pub(super) fn guid(run: u32, slave: u64) -> String {
    let mut text = String::new();
    write_guid(&mut text, run, slave);
    text
}

/// Appends a slave's GUID to `text`.
pub(super) fn write_guid(text: &mut String, run: u32, slave: u64) {
    // Multiplying by a large odd constant scatters consecutive numbers.
    let mixed = slave.wrapping_add(u64::from(run) << 40).wrapping_mul(0x9E37_79B9_7F4A_7C15);
    let mut guid = *b"00000000-0000-4000-8000-000000000000";
    digits::<16>(&mut guid[..8], mixed >> 32);
    digits::<16>(&mut guid[9..13], u64::from(run & 0xFFFF));
    digits::<16>(&mut guid[24..], slave);
    text.push_str(std::str::from_utf8(&guid).expect("digits are text"));
}

/// Writes a number's last digits to the end of a buffer, as many as fit, and returns the index of the first one. This
/// replaces `write!`, which would take a third of the generator's time for a report. `BASE` is a constant, because
/// dividing by a variable would be just as slow.
fn digits<const BASE: u64>(buffer: &mut [u8], mut number: u64) -> usize {
    let mut first = buffer.len();
    while number > 0 && first > 0 {
        first -= 1;
        buffer[first] = b"0123456789ABCDEF"[(number % BASE) as usize];
        number /= BASE;
    }
    first
}

/// Number of different hosts in reports; each has one source.
const HOSTS: u64 = 200;
/// Number of different sources, shared by the hosts.
const SOURCES: u64 = 50;

/// The part of a report after its sequence, for each host. It is the same in every report of a host.
static ROWS: LazyLock<Vec<String>> = LazyLock::new(|| {
    let rows = |host: u64| {
        let source = host % SOURCES;
        format!(
            r#","rows":[{{"bytes":{REPORT_BYTES},"sourcetype":"access_combined","host":"web-{host:03}","source":"/var/log/nginx/access-{source:02}.log","index":"main"}}]}}"#
        )
    };
    (0..HOSTS).map(rows).collect()
});

/// One usage report as JSON.
pub(super) fn report(text: &mut String, run: u32, slave: u64, sequence: u64) {
    text.push_str("{\"slave\":\"");
    write_guid(text, run, slave);
    text.push_str("\",\"sequence\":");
    let mut number = [b'0'; 20];
    // The number 0 has no digits to write, so keep at least the last `0` of the buffer.
    let first = digits::<10>(&mut number, sequence).min(number.len() - 1);
    text.push_str(std::str::from_utf8(&number[first..]).expect("digits are text"));
    text.push_str(&ROWS[(slave % HOSTS) as usize]);
}

/// A body with `count` reports; `next` returns the slave and the sequence of each.
pub(super) fn reports(text: &mut String, work: Work, run: u32, count: u64, mut next: impl FnMut() -> (u64, u64)) {
    text.push_str("{\"reports\":[");
    for at in 0..count {
        if at > 0 {
            text.push(',');
        }
        let (slave, sequence) = next();
        report(text, run, slave, sequence);
        if work == Work::SiteBatch {
            give_own_host(text, slave);
        }
    }
    text.push_str("]}");
}

/// Completes the host's number in the last report to that of its slave.
fn give_own_host(text: &mut String, slave: u64) {
    let mut number = [b'0'; 6];
    digits::<10>(&mut number, slave / HOSTS);
    let at = text.rfind("web-").expect("a report has a host") + "web-".len();
    text.insert_str(at, std::str::from_utf8(&number).expect("digits are text"));
}

/// A pool edit that changes something each time.
pub(super) fn edit(text: &mut String, number: u64) {
    write!(text, "{{\"quota\":{}}}", 1_000_000 + number % 1_000).expect("writing to a string cannot fail");
}

/// The body that takes a seat. The requests authenticate by token, not by password, because password hashing is slow by
/// design and etcd does none here.
pub(super) const CHECKOUT: &str = r#"{"type":"bench","token":true}"#;

/// A put: the key is the slave's GUID, the value its report.
pub(super) fn put(text: &mut String, run: u32, slave: u64, sequence: u64) {
    let mut value = String::new();
    report(&mut value, run, slave, sequence);
    let key = STANDARD.encode(guid(run, slave));
    let value = STANDARD.encode(value);
    write!(text, "{{\"key\":\"{key}\",\"value\":\"{value}\"}}").expect("writing to a string cannot fail");
}

/// A range request for one key; linearizable by default.
pub(super) fn range(text: &mut String, run: u32, slave: u64) {
    let key = STANDARD.encode(guid(run, slave));
    write!(text, "{{\"key\":\"{key}\"}}").expect("writing to a string cannot fail");
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_slaves_of_a_site_have_their_own_hosts() {
        for (work, expected) in [(Work::Batch, 200), (Work::SiteBatch, 1_000)] {
            let (mut text, mut slaves) = (String::new(), 0..);
            reports(&mut text, work, 7, 1_000, || (slaves.next().unwrap(), 1));

            let body: serde_json::Value = serde_json::from_str(&text).unwrap();
            let hosts = body["reports"].as_array().unwrap().iter().map(|report| report["rows"][0]["host"].as_str());
            assert_eq!(std::collections::BTreeSet::from_iter(hosts).len(), expected);
        }
    }

    #[test]
    fn bodies_are_json() {
        let mut texts = vec![String::new(); 5];
        report(&mut texts[0], 7, 12, 3);
        let mut sequence = 0;
        reports(&mut texts[1], Work::Batch, 7, 3, || {
            sequence += 1;
            (12, sequence)
        });
        edit(&mut texts[2], 5);
        put(&mut texts[3], 7, 12, 3);
        range(&mut texts[4], 7, 12);
        for text in &texts {
            assert!(serde_json::from_str::<serde_json::Value>(text).is_ok(), "{text}");
        }
        let many: serde_json::Value = serde_json::from_str(&texts[1]).expect("is JSON");
        assert_eq!(many["reports"][2]["sequence"], 3);
        assert_eq!(guid(7, 12), "73FE47B1-0007-4000-8000-00000000000C");
        let mut text = String::new();
        report(&mut text, 7, 12, 0);
        assert!(text.contains(r#""sequence":0,"#), "{text}");
        text.clear();
        report(&mut text, 7, 312, u64::MAX);
        assert_eq!(
            text,
            r#"{"slave":"DD00ED13-0007-4000-8000-000000000138","sequence":18446744073709551615,"rows":[{"bytes":1234,"sourcetype":"access_combined","host":"web-112","source":"/var/log/nginx/access-12.log","index":"main"}]}"#
        );
    }
}
