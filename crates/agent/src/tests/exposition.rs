//! Compares the parser of Prometheus's text format with the official Python library.

use quartermaster_testkit::{Command, client_library, require};
use serde_json::{Value, json};

use crate::exposition::{Line, parse};

/// Prints a response that `prometheus_client` generates, with some handwritten lines, and its own parse of it.
const PYTHON: &str = r#"
import json, random
from prometheus_client import Counter, Histogram, generate_latest
from prometheus_client.parser import text_string_to_metric_families
random.seed(1)
counter, histogram = Counter("log_bytes", 'a "help"\ntext\\', ["team", "app"]), Histogram("size", "sizes")
word = lambda: "".join(random.choices('an\\"\n\t ,={}#é漢/@1', k=random.randrange(8)))
for _ in range(2000):
    counter.labels(word(), word()).inc(random.choice([1, 0.1, 7 ** random.randrange(22), random.random() / 1e9]))
    histogram.observe(random.random())
text = generate_latest().decode() + '''
# a comment
up NaN
low -Inf 1796169600000
spaced { a = "1" , b = "2" , }  2.05e+06
ns:rule{} +3.
{"log.bytes","k8s.pod"="a"} .5
'''
samples = [s for family in text_string_to_metric_families(text) for s in family.samples]
rows = [[s.name, {k: v for k, v in s.labels.items() if v}, repr(float(s.value))] for s in samples]
print(json.dumps({"text": text, "samples": rows}))
"#;

#[test]
fn the_exposition_parser_agrees_with_prometheus_client() {
    require!(Library("prometheus-client-0.27.0"));

    let python = Command::new("python3").env("PYTHONPATH", client_library("prometheus-client-0.27.0"));
    let theirs = python.arg("-c").arg(PYTHON).run().succeeds().json();

    let mut ours = Vec::new();
    for line in parse(theirs["text"].as_str().expect("a response")) {
        if let Line::Sample(sample) = line.expect("a valid line") {
            let labels: Value = sample.labels.iter().map(|(name, value)| (name.to_string(), json!(value))).collect();
            ours.push(json!([sample.name, labels, sample.value.to_string()]).to_string());
        }
    }
    let canonical = |sample: &Value| {
        let value: f64 = sample[2].as_str().and_then(|text| text.parse().ok()).expect("a number");
        json!([sample[0], sample[1], value.to_string()]).to_string()
    };
    let mut theirs: Vec<String> = theirs["samples"].as_array().expect("samples").iter().map(canonical).collect();
    ours.sort();
    theirs.sort();
    assert!(ours.len() > 3_000);
    assert_eq!((ours.iter().zip(&theirs).find(|(ours, theirs)| ours != theirs), ours.len()), (None, theirs.len()));
}
