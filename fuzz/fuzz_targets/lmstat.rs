//! Any bytes as the output of `lmstat`: the parsers do not panic, a good reading has a count, and an error that
//! `lmstat` reports is never overlooked.
#![no_main]

use libfuzzer_sys::fuzz_target;
use quartermaster_agent::flexnet::{parse, parse_expiries};
use quartermaster_fuzz::seed;

const SEEDS: [&[u8]; 2] = [
    include_bytes!("../../crates/agent/src/tests/status_samples/lmstat.txt"),
    include_bytes!("../../crates/agent/src/tests/status_samples/lmstat-i.txt"),
];

fuzz_target!(init: seed(SEEDS.map(<[u8]>::to_vec)), |bytes: &[u8]| {
    let text = String::from_utf8_lossy(bytes);
    assert!(parse_expiries(&text).ok().is_none_or(|features| !features.is_empty()));
    let Ok(status) = parse(&text) else { return };
    assert!(status.features.values().any(|feature| feature.used.is_some()));
    assert!(status.features.values().all(|feature| feature.issued.is_none() || feature.used.is_some()));
    assert!(parse(&format!("{text}\nError getting status: timed out\n")).is_ok_and(|status| status.outage.is_some()));
    let server = format!("License server status: 1@a\n{text}\n");
    assert_eq!(parse(&server.repeat(2)), parse(&server), "a server that is listed twice was counted twice");
});
