//! Any bytes as the output of `rlmstat`: the parser does not panic, and a good reading has counts that agree with its
//! licenses.
#![no_main]

use libfuzzer_sys::fuzz_target;
use quartermaster_agent::rlm::parse;
use quartermaster_fuzz::seed;

const SEED: &[u8] = include_bytes!("../../crates/agent/src/tests/status_samples/rlmstat.txt");

fuzz_target!(init: seed([SEED.to_vec()]), |bytes: &[u8]| {
    let text = String::from_utf8_lossy(bytes);
    let Ok(status) = parse(&text) else { return };
    assert!(!status.features.is_empty());
    for feature in status.features.values() {
        // A pool that is not understood makes its feature's use unknown.
        assert!(feature.used.is_some() || !status.unclear.is_empty());
        let licensed = feature.expiries.values().try_fold(0_u64, |sum, seats| Some(sum.saturating_add((*seats)?)));
        assert!(feature.issued.is_none() || feature.issued == licensed, "{feature:?}");
    }
    let section = format!("a license pool status on b\n{text}\n");
    // The message about a pool that is cut off quotes the next line, so only the features must be equal.
    let features = |text: &str| parse(text).ok().map(|status| status.features);
    assert_eq!(features(&section.repeat(2)), features(&section), "a server that is listed twice was counted twice");
});
