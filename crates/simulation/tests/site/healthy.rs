//! The ordinary life of a site, in which hosts come, go and pause, but no byte is lost.

use quartermaster_core::domain::usage::day::totals;
use serde_json::{Value, json};

use crate::host::Input;
use crate::site::{HOUR_MS, Site};

const SERVERS: [(&str, Input); 3] =
    [("web-server", Input::File), ("relay", Input::Counter), ("master", Input::UsageLog)];

pub(crate) fn five_weeks(site: &mut Site) {
    for (name, input) in SERVERS {
        site.add_host(name, input).start_agent();
    }
    site.add_host("web-office", Input::File).start_agent();
    assert!(site.add_host("web-timer", Input::File).run_once());

    for day in 0..35 {
        one_day(site, day);
        site.expect_missing(&[]);
    }
    // With hourly scrapes, an alert that is only seen pending might have fired in between.
    site.expect_alerts("pending|firing", &[]);

    let state = site.cluster.state();
    let pods: Vec<_> = state.slaves.values().map(|slave| &slave.id).filter(|id| id.starts_with("web-pod")).collect();
    site.expect("pods expire after a week", (7..=8).contains(&pods.len()), pods);

    for host in site.hosts.values_mut() {
        host.resume_after(HOUR_MS);
    }
    assert!(site.host("web-timer").run_once());
    let state = site.cluster.state();
    let billed = totals(&state).bytes + state.usage.days.values().map(|day| day.bytes).sum::<u64>();
    let written: u64 = site.hosts.values().map(|host| host.written_bytes).sum();
    site.expect("every byte is billed", billed == written, (billed, written));
}

fn one_day(site: &mut Site, day: u32) {
    match day % 7 {
        1 => {
            for (name, _) in SERVERS {
                site.host(name).shut_down();
                site.host(name).boot();
            }
        }
        3 => site.host("web-office").shut_down(),
        6 => site.host("web-office").boot(),
        _ => {}
    }
    // After its reboot, the shipper has no series for two days.
    site.host("relay").is_logging = !(8..10).contains(&day);
    if matches!(day, 0 | 3 | 23) {
        site.host("master").write("idx-idle");
    }

    let pods = [(format!("web-pod-{day}"), Input::File), (format!("sidecar-{day}"), Input::Counter)];
    for (name, input) in &pods {
        let pod = site.add_host(name, *input);
        pod.settings["ephemeral"] = json!(true);
        pod.start_agent();
    }
    let session = site.ask("POST sessions", json!({"type": "review"}));
    observe(site, 4);

    site.ask(&format!("DELETE sessions/{}", session["seat"]), Value::Null);
    for (name, _) in &pods {
        site.host(name).shut_down();
    }
    observe(site, 20);
}

fn observe(site: &mut Site, hours: u32) {
    for _ in 0..hours {
        site.step(HOUR_MS);
        site.scrape();
        site.expect_no_warning();
    }
}
