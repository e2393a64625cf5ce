//! What a single agent says about inputs that have no usage, both as a service and from a timer.

use std::assert_matches;
use std::sync::Arc;

use quartermaster_core::domain::accounting::notice;
use quartermaster_core::domain::rules::Rules;
use quartermaster_core::domain::state::NEWEST_RULES;
use quartermaster_simulation::Cluster;
use serde_json::{Value, json};

use crate::host::{Host, Input};
use crate::site::HOUR_MS;

struct Trial {
    cluster: Arc<Cluster>,
    host: Host,
    is_service: bool,
}

impl Trial {
    fn start(rules: Rules, input: Input, is_service: bool, prepare: impl FnOnce(&mut Host)) -> Trial {
        let cluster = Cluster::new(rules);
        cluster.create_user("agent", "reporter");
        let mut host = Host::new(&cluster, "web-1", input);
        prepare(&mut host);
        if is_service {
            host.start_agent();
        } else {
            assert!(host.run_once());
        }
        Trial { cluster, host, is_service }
    }

    fn pass(&mut self, hours: u64) {
        for _ in 0..hours {
            self.cluster.advance_to(self.cluster.now_ms() + HOUR_MS);
            self.host.resume_after(HOUR_MS);
            assert!(self.is_service || self.host.run_once());
        }
    }

    fn notices(&self) -> Vec<String> {
        notice::all(&self.cluster.state()).map(|stored| stored.notice.detail.to_string()).collect()
    }

    fn unmatched_watches(&self) -> Vec<String> {
        let state_dir = self.host.settings["state_dir"].as_str().expect("a path");
        quartermaster_agent::status(state_dir.as_ref()).expect("the agent has run").unmatched_watches
    }
}

fn remove_log(host: &mut Host) {
    std::fs::remove_file(host.log(0)).expect("the log exists");
}

#[test]
fn an_unused_watch_beside_another_input_is_only_named_on_its_host() {
    for input in [Input::File, Input::UsageLog, Input::Counter] {
        let mut trial = Trial::start(NEWEST_RULES, input, true, |host| {
            let mut watches = host.settings["watch"].as_array().cloned().unwrap_or_default();
            watches.push(json!({"path": host.log(0).with_file_name("nginx.log")}));
            host.settings["watch"] = json!(watches);
        });
        trial.pass(30);
        assert_matches!(&trial.unmatched_watches()[..], [only] if only.ends_with("nginx.log"), "{input:?}");
        assert_eq!(trial.notices(), [""; 0], "{input:?}");
    }
}

#[test]
fn an_agent_without_any_match_tells_the_cluster_until_a_file_appears() {
    for input in [Input::File, Input::UsageLog] {
        for is_service in [true, false] {
            let mut trial = Trial::start(NEWEST_RULES, input, is_service, remove_log);
            trial.pass(25);
            assert_eq!(trial.notices(), [""; 0]);
            trial.pass(2);
            assert_eq!(trial.notices(), [format!("no file matches {}", trial.host.log(0).display())]);

            trial.host.write("idx-1");
            trial.pass(2);
            assert_eq!([trial.notices(), trial.unmatched_watches()].concat(), [""; 0]);
        }
    }
}

#[test]
fn a_forgotten_indexer_returns_only_with_usage() {
    for is_service in [true, false] {
        let mut trial = Trial::start(NEWEST_RULES, Input::UsageLog, is_service, |_| {});
        let is_alive = |trial: &Trial, id: &str| {
            let state = trial.cluster.state();
            state.slaves.get(id).map(|slave| slave.last_report.0 + HOUR_MS > trial.cluster.now_ms())
        };
        trial.host.write("idx-idle");
        trial.host.write("idx-retired");
        // A slave can only be forgotten after the day of its last usage.
        trial.pass(16);

        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap();
        runtime.block_on(trial.cluster.ask("DELETE slaves/idx-retired", Value::Null));
        trial.pass(3);
        assert_eq!((is_alive(&trial, "idx-idle"), is_alive(&trial, "idx-retired")), (Some(true), None));

        trial.host.write("idx-retired");
        trial.pass(4);
        assert_eq!(is_alive(&trial, "idx-retired"), Some(true));
    }
}
