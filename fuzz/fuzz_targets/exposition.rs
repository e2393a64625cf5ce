//! Any text as a counter's response: the parser does not panic, and each sample parses the same after it is printed.
#![no_main]

use libfuzzer_sys::fuzz_target;
use quartermaster_agent::exposition::{Line, parse};
use quartermaster_fuzz::seed;

const SEEDS: [&str; 3] = [
    "# HELP bytes_total Bytes.\n# TYPE bytes_total counter\nbytes_total{team=\"a\\\"\\n\\\\\",b=\"\",} 2.05e+06 17\n",
    "process_start_time_seconds 1.79e+09\r\n\nup NaN\nsize{le=\"+Inf\"} -Inf # {id=\"1\"} 1\n# EOF",
    "# TYPE \"log.bytes\" gauge\n{\"log.bytes\",\"k8s.pod\"=\"é\"} .5\n",
];

fn quoted(text: &str) -> String {
    format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n"))
}

fuzz_target!(init: seed(SEEDS.map(|text| text.as_bytes().to_vec())), |text: &str| {
    for line in parse(text) {
        let Ok(Line::Sample(sample)) = line else { continue };
        let labels: String =
            sample.labels.iter().map(|(name, value)| format!(",{}={}", quoted(name), quoted(value))).collect();
        let printed = format!("{{{}{labels}}} {:e}\n", quoted(&sample.name), sample.value);
        let Some(Ok(Line::Sample(again))) = parse(&printed).next() else { panic!("cannot parse {printed}") };
        assert_eq!((&again.name, &again.labels), (&sample.name, &sample.labels));
        assert!(again.value == sample.value || (again.value.is_nan() && sample.value.is_nan()), "{printed}");
        assert!(parse(printed.trim_end_matches('\n')).all(|line| line.is_err()), "a truncated line was accepted");
    }
});
