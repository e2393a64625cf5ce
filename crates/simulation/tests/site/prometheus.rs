//! Scrapes the cluster, and lets promtool evaluate the shipped alert rules on those scrapes.

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::Duration;

use hyper::{HeaderMap, Method};
use quartermaster_api::request::{Head, Raw};
use quartermaster_api::response::Content;
use quartermaster_replica::metrics::Recorder;
use quartermaster_server::http::limits::Limits;
use quartermaster_server::http::{ServerState, metrics_endpoint};
use quartermaster_simulation::Cluster;
use serde_json::{Value, json};
use tokio::time::Instant;

const RULES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../prometheus/alerts.rules.yml");
const TARGET: &str = r#"job="quartermaster",cluster="site",instance="n1""#;
/// The alerts that the operator has muted by name, or has already been told about.
const MUTED: &str = r#"alertname="SlavesSilent",slave=~"web-office|web-timer|web-retired-.*""#;

pub(crate) struct Prometheus {
    server: Arc<ServerState>,
    /// The words in the rule file, which include the metrics that it reads.
    words: BTreeSet<String>,
    /// The time and the samples of each scrape since the last check.
    scrapes: Vec<(u64, BTreeMap<String, f64>)>,
    /// The text of the latest scrape, which also has the metrics that no rule reads.
    latest: String,
}

impl Prometheus {
    pub(crate) fn new(cluster: &Cluster) -> Prometheus {
        let recorder = Recorder::install().expect("this process has no other recorder");
        let server = ServerState::new(cluster.context.clone(), Some(recorder), Limits::default());
        let rules = std::fs::read_to_string(RULES).expect("the rules exist");
        let words = rules.split(|letter: char| !letter.is_alphanumeric() && letter != '_').map(str::to_owned).collect();
        Prometheus { server, words, scrapes: Vec::new(), latest: String::new() }
    }

    pub(crate) async fn scrape(&mut self, now_ms: u64) {
        let raw = Raw { method: Method::GET, path: "/metrics".into(), query: String::new(), headers: HeaderMap::new() };
        let (head, _) = Head::of(raw, Ipv4Addr::LOCALHOST.into(), Instant::now() + Duration::from_mins(5));
        let Content::Whole(body) = metrics_endpoint::serve(&self.server, &head).await.body else { panic!("a stream") };

        self.latest = String::from_utf8_lossy(&body).into_owned();
        let mut samples = BTreeMap::new();
        // A cluster in memory has no disk to measure.
        let machine = ["up 1", "quartermaster_data_dir_free_bytes 9e10", "quartermaster_data_dir_total_bytes 1e11"];
        for line in self.latest.lines().chain(machine) {
            let Some((series, value)) = line.rsplit_once(' ') else { continue };
            let (name, labels) = series.split_once('{').unwrap_or((series, "}"));
            // The histograms measure real time, and so the load of the machine that runs the test.
            if self.words.contains(name) && !name.ends_with("_bucket") {
                samples.insert(format!("{name}{{{TARGET},{labels}"), value.parse().expect("a number"));
            }
        }
        self.scrapes.push((now_ms / 1_000, samples));
    }

    /// Returns the sum of the series that contain this text, in the latest scrape.
    pub(crate) fn latest(&self, text: &str) -> f64 {
        let samples =
            self.latest.lines().filter(|line| !line.starts_with('#')).filter_map(|line| line.rsplit_once(' '));
        let matching = samples.filter(|(series, _)| series.contains(text));
        matching.map(|(_, value)| value.parse::<f64>().expect("a number")).sum()
    }

    /// Compares the alerts that were in one of these states since the last check with `expected`, whose entries are an
    /// alert's name and its object, which is `KIND:NAME` for NeedsAttention. Returns promtool's output if they differ.
    pub(crate) fn check(&mut self, states: &str, expected: &[&str]) -> Option<String> {
        let step = self.scrapes[1].0 - self.scrapes[0].0;
        let end = step * (self.scrapes.len() as u64 - 1);
        let during = |matchers: &str| format!("count_over_time(ALERTS{{{matchers}}}[{}s])", end + 1);
        let alerts = format!("{} unless {}", during(&format!("alertstate=~'{states}'")), during(MUTED));
        let objects = "'slave', 'host', 'product', 'name'";
        let query = format!("group by (alertname, about, kind) (label_join({alerts}, 'about', '', {objects}))");

        let sample = |alert: &&str| {
            let (name, about) = alert.split_once(' ').expect("a name and an object");
            let (kind, about) = about.split_once(':').unwrap_or(("", about));
            let labels = [("alertname", name), ("about", about), ("kind", kind)].into_iter();
            let labels =
                labels.filter(|(_, value)| !value.is_empty()).map(|(label, value)| format!("{label}='{value}'"));
            json!({"labels": format!("{{{}}}", labels.collect::<Vec<_>>().join(",")), "value": 1})
        };
        let samples: Vec<Value> = expected.iter().map(sample).collect();
        let test = json!({
            "rule_files": [RULES],
            "evaluation_interval": format!("{step}s"),
            "group_eval_order": (["recording", "licensing", "cluster", "storage", "api"].map(|name| format!("quartermaster.{name}"))),
            "tests": [{
                "interval": format!("{step}s"),
                "input_series": self.take_series(),
                "promql_expr_test": [{"expr": query, "eval_time": format!("{end}s"), "exp_samples": samples}],
            }],
        });

        let file = tempfile::NamedTempFile::new().expect("a file");
        std::fs::write(&file, test.to_string()).expect("the file is writable");
        let output = std::process::Command::new("promtool").args(["test", "rules"]).arg(file.path()).output();
        let output = output.expect("promtool starts");
        (!output.status.success()).then(|| String::from_utf8_lossy_owned([output.stdout, output.stderr].concat()))
    }

    fn take_series(&mut self) -> Vec<Value> {
        let scrapes = std::mem::take(&mut self.scrapes);
        let names: BTreeSet<&String> = scrapes.iter().flat_map(|(_, samples)| samples.keys()).collect();

        let mut all = Vec::new();
        for series in names {
            // promtool's clock starts at zero.
            let offset = if series.contains("_timestamp_seconds") { scrapes[0].0 as f64 } else { 0.0 };
            let text =
                |value: Option<&f64>| value.map_or_else(|| "stale".to_owned(), |value| (value - offset).to_string());
            let values: Vec<String> = scrapes.iter().map(|(_, samples)| text(samples.get(series))).collect();
            all.push(json!({"series": series, "values": values.join(" ")}));
        }
        all
    }
}
