//! Writes metrics in the Prometheus text format.

use std::fmt::Write as _;

use super::{ALL, Kind, Source};

/// Builds the text for metrics that are read at each scrape.
#[derive(Default)]
pub struct Exposition {
    text: String,
}

impl Exposition {
    /// Adds a gauge or counter with all its series. Label values must be in the order given in the metric's definition.
    ///
    /// # Panics
    /// Panics if no scraped metric with this name is defined.
    pub fn gauge<L: AsRef<str>>(&mut self, name: &str, series: impl IntoIterator<Item = (Vec<L>, f64)>) {
        let metric = ALL
            .iter()
            .find(|metric| metric.name == name && metric.source == Source::Scraped)
            .expect("the table has every metric");
        let kind = if metric.kind == Kind::Counter { "counter" } else { "gauge" };
        self.line(format_args!("# HELP {name} {}\n# TYPE {name} {kind}\n", metric.help));

        for (values, value) in series {
            let labels: Vec<String> = metric
                .labels
                .iter()
                .zip(&values)
                .map(|(label, value)| format!("{label}=\"{}\"", escaped(value.as_ref())))
                .collect();
            if labels.is_empty() {
                self.line(format_args!("{name} {value}\n"));
            } else {
                self.line(format_args!("{name}{{{}}} {value}\n", labels.join(",")));
            }
        }
    }

    /// Adds a metric without labels.
    pub fn one(&mut self, name: &str, value: f64) {
        self.gauge(name, [(Vec::<String>::new(), value)]);
    }

    fn line(&mut self, text: std::fmt::Arguments<'_>) {
        self.text.write_fmt(text).expect("writing to a string cannot fail");
    }

    /// Returns the finished text.
    #[must_use]
    pub fn text(self) -> String {
        self.text
    }
}

fn escaped(value: &str) -> String {
    value.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::metrics::STACK_USED;

    #[test]
    fn the_recorder_spells_a_label_in_the_same_way() {
        for name in [r"a\b", r"a\\b", r"a\", r#"a\""#] {
            let recorder = metrics_exporter_prometheus::PrometheusBuilder::new().build_recorder();
            ::metrics::with_local_recorder(&recorder, || {
                ::metrics::counter!("seats", "product" => crate::metrics::label(name)).increment(1);
            });
            assert!(recorder.handle().render().contains(&format!("{{product=\"{}\"}} 1", escaped(name))), "{name}");
        }
    }

    #[test]
    fn a_label_cannot_break_out_of_its_quotes() {
        let mut text = Exposition::default();
        text.gauge(STACK_USED, [(vec!["a\"} 1\nb\\"], 7.0)]);
        assert!(text.text().ends_with("quartermaster_stack_used_bytes{stack=\"a\\\"} 1\\nb\\\\\"} 7\n"));
    }
}
