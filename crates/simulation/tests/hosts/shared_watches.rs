//! When the statement lists an overlap between two agents of one slave whose host names or watches differ.

use std::fs;

use quartermaster_core::domain::state::NEWEST_RULES;
use serde_json::json;

use crate::lost_state::{BOTH_RULES, without_logs};
use crate::site::Site;

impl Site {
    /// Runs an agent with this host name and these watches.
    fn run_as(&mut self, host: &str, watches: &[&str]) {
        self.hosts[0].settings["host"] = json!(host);
        self.hosts[0].settings["watch"] = watches.iter().map(|path| json!({"path": self.path(path)})).collect();
        self.settle();
    }
}

#[test]
fn an_overlap_is_listed_although_the_host_name_or_another_watch_has_changed() {
    for rules in BOTH_RULES {
        for (host, watches) in [
            ("pod-2", &["logs", "idle"][..]),
            ("pod-1", &["logs"]),
            ("pod-1", &["new", "logs", "idle"]),
            ("pod-2", &["new", "logs"]),
        ] {
            let mut site = without_logs(rules);
            for directory in ["logs", "idle", "new"] {
                site.mkdir(directory);
            }
            site.log("logs/app.log", 700);
            site.run_as("pod-1", &["logs", "idle"]);

            site.lose_state();
            site.run_as(host, watches);
            assert_eq!((site.total(), site.overlaps()), (1_400, vec![700]), "{rules}: {host}, {watches:?}");
        }
    }
}

#[test]
fn agents_with_different_patterns_in_one_directory_do_not_overlap() {
    for rules in BOTH_RULES {
        let mut site = without_logs(rules);
        site.mkdir("logs");
        site.log("logs/app.log", 700);
        site.log("logs/app.json", 300);
        site.run_as("pod-1", &["logs/*.log"]);

        site.lose_state();
        site.run_as("pod-1", &["logs/*.json"]);
        assert_eq!((site.total(), site.overlaps()), (1_000, vec![]));
    }
}

#[test]
fn containers_of_one_image_overlap_only_if_they_have_the_same_volume() {
    for rules in BOTH_RULES {
        for has_own_volume in [true, false] {
            let mut site = without_logs(rules);
            site.mkdir("logs");
            let (Some(_first), Some(_second)) = (site.mount("logs/app"), site.mount("other")) else { return };
            site.log("other/app.log", 700);
            site.run_as("pod-1", &["logs/*/*.log"]);
            site.log("logs/app/app.log", 700);
            site.settle();

            site.lose_state();
            if has_own_volume {
                fs::rename(site.path("other"), site.path("logs/app")).unwrap();
            }
            site.run_as("pod-2", &["logs/*/*.log"]);
            let listed = Vec::from_iter((!has_own_volume).then_some(700));
            assert_eq!((site.total(), site.overlaps()), (1_400, listed), "{rules}, {has_own_volume}");
        }
    }
}

#[test]
fn a_state_that_gets_another_watch_does_not_overlap_with_itself() {
    for is_service in [false, true] {
        let mut site = without_logs(NEWEST_RULES);
        for (directory, bytes) in [("logs", 700), ("more", 300), ("last", 100)] {
            site.mkdir(directory);
            site.log(&format!("{directory}/app.log"), bytes);
        }
        for watches in [&["logs"][..], &["logs", "more"], &["logs", "more", "last"]] {
            site.hosts[0].setup.is_service = is_service;
            site.run_as("pod-1", watches);
        }
        assert_eq!((site.total(), site.overlaps()), (1_100, vec![]));
    }
}

#[test]
fn jobs_whose_own_directories_have_the_same_path_do_not_overlap() {
    for rules in BOTH_RULES {
        let mut site = without_logs(rules);
        for (directory, bytes) in [("logs", 700), ("other", 300)] {
            site.mkdir(directory);
            site.log(&format!("{directory}/job.log"), bytes);
        }
        site.run_as("job-1", &["logs"]);

        site.lose_state();
        fs::rename(site.path("logs"), site.path("gone")).unwrap();
        fs::rename(site.path("other"), site.path("logs")).unwrap();
        site.run_as("job-2", &["logs"]);
        assert_eq!((site.total(), site.overlaps()), (1_000, vec![]));
    }
}

#[test]
fn the_epoch_of_an_agent_with_many_watches_is_accepted_and_shows_an_overlap() {
    let mut site = without_logs(NEWEST_RULES);
    site.mkdir("logs");
    site.log("logs/0.log", 700);
    let paths: Vec<String> = (0..256).map(|number| format!("logs/{number}.log")).collect();
    let paths: Vec<&str> = paths.iter().map(String::as_str).collect();
    site.run_as("pod-1", &paths[..255]);

    site.lose_state();
    site.run_as("pod-2", &paths);
    assert_eq!((site.total(), site.overlaps()), (1_400, vec![700]));
}
