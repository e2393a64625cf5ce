//! The ordinary life of a site, in which hosts come, go and pause, but no byte is lost.

use std::time::Duration;

use quartermaster_client::{SeatError, SeatRequest};
use quartermaster_core::domain::usage::day::totals;
use quartermaster_simulation::Path;
use serde_json::{Value, json};
use tokio_util::sync::CancellationToken;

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
    assert_eq!(site.final_statement()["volume_coverage"]["final"], true);
    interrupt_waiting_job(site);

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

    restart_shipper(site);
    // With hourly scrapes, an alert that is only seen pending might have fired in between.
    site.expect_alerts("pending|firing", &[]);
}

#[test]
fn a_spare_host_and_killed_autoscaled_ones_do_not_hold_a_bill_but_a_dead_server_does() {
    let mut site = Site::new();
    site.add_host("master", Input::UsageLog).start_agent();
    site.add_host("web-server", Input::File).start_agent();
    assert!(site.add_host("web-timer", Input::File).run_once());
    let spare = site.add_host("web-spare", Input::File);
    spare.settings["watch"] = json!([{"path": spare.log(0).with_extension("absent")}]);
    spare.is_logging = false;
    spare.start_agent();

    for number in 0..3 {
        let name = format!("web-scaled-{number}");
        site.add_host(&name, Input::File).start_agent();
        site.pass(4 * 24);
        site.host(&name).shut_down();
    }
    site.pass(6 * 24);
    let statement = site.final_statement();
    assert_eq!(statement["missing_data"].as_array().map(Vec::len), Some(4), "{statement}");
    assert_eq!(statement["volume_coverage"]["final"], true, "{statement}");

    site.host("web-server").shut_down();
    site.pass(6 * 24);
    assert_eq!(site.final_statement()["volume_coverage"]["final"], false);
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

/// A counter that is still failing raises alerts, so only the time after the shipper's return is observed.
fn restart_shipper(site: &mut Site) {
    site.host("relay").is_logging = false;
    site.host("relay").machine.shipper.borrow_mut().is_reachable = false;
    for _ in 0..18 {
        site.step(5 * 60_000);
    }
    site.host("relay").machine.restart_shipper();
    site.host("relay").is_logging = true;
    site.step(30 * 60_000);

    observe(site, 22);
    site.expect_missing_with_verdict(&["shop@relay shop gap"], "enough");
    site.settle_gaps();
}

/// A user presses Ctrl-C on seeing that a job has to wait. Hourly scrapes would miss the alert about denials, which looks
/// back only 15 minutes, so this has scrapes of its own.
fn interrupt_waiting_job(site: &mut Site) {
    let session = site.ask("POST sessions", json!({"type": "review"}));
    site.scrape();

    site.cluster.create_user("engineer", "seat_holder");
    let (seed, token) = site.cluster.create_token("engineer");
    let client = Path::new(&site.cluster, seed).client(1, &token);
    let mut request = SeatRequest::new("review");
    request.wait = Some(Duration::from_millis(HOUR_MS));

    let ctrl_c = CancellationToken::new();
    let result = site.runtime.block_on(client.take_seat_until(request, ctrl_c.cancelled(), |message| {
        assert!(message.starts_with("waiting in the queue"), "{message}");
        ctrl_c.cancel();
    }));
    assert_eq!(result.err(), Some(SeatError::Cancelled));
    site.expect_no_warning();

    site.ask(&format!("DELETE sessions/{}", session["seat"]), Value::Null);
    site.expect_firing(&[]);
}

fn observe(site: &mut Site, hours: u32) {
    for _ in 0..hours {
        site.step(HOUR_MS);
        site.scrape();
        site.expect_no_warning();
    }
}
