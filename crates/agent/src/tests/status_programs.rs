//! The agent runs status programs such as `lmstat`, and parses their output.

use std::collections::BTreeMap;
use std::fs;

use proptest::prelude::*;
use proptest::sample::Index;
use quartermaster_client::types::{Holding, SourceProblem, SourceState};
use quartermaster_testkit::{Command, temp_dir};
use serde_json::json;

use crate::source::status::output::{Feature, Status};
use crate::{CheckedSource, check_sources, flexnet, rlm};

const LMSTAT: &str = include_str!("status_samples/lmstat.txt");
const LMSTAT_I: &str = include_str!("status_samples/lmstat-i.txt");
const RLMSTAT: &str = include_str!("status_samples/rlmstat.txt");

/// Returns the checked-out seats by host, without those whose host is unclear.
fn hosts(feature: &Feature) -> BTreeMap<&str, u64> {
    let mut hosts = BTreeMap::new();
    for holder in feature.holders.iter().filter(|holder| holder.state == Holding::CheckedOut && !holder.name.is_empty())
    {
        *hosts.entry(holder.name.as_str()).or_default() += holder.seats;
    }
    hosts
}

fn summary(status: &Status) -> Vec<String> {
    let features = status.features.iter();
    features.map(|(name, one)| format!("{name} {:?} of {:?} {:?}", one.used, one.issued, hosts(one))).collect()
}

fn daemons(status: &Status) -> Vec<String> {
    summary(&Status { features: status.by_daemon["a"].clone(), ..Status::default() })
}

#[test]
fn lmstat_headings_give_the_counts_and_holders_give_the_hosts() {
    let expected = [
        "legacy None of None {}",
        r#"simulator Some(27) of Some(40) {"CI-1.example.com": 13, "DESK7": 3, "ci-2": 2, "ci-3": 1}"#,
        r#"viewer Some(1) of None {"ci-1": 1}"#,
        "waves Some(0) of Some(1) {}",
    ];
    for text in [LMSTAT.to_owned(), LMSTAT.replace('\n', "\r\n"), LMSTAT.repeat(3)] {
        assert_eq!(summary(&flexnet::parse(&text).unwrap()), expected);
    }
    let two_servers = flexnet::parse(&format!("{LMSTAT}{}", LMSTAT.replace("27000@", "28000@"))).unwrap();
    let simulator = &two_servers.features["simulator"];
    assert_eq!((simulator.used, simulator.issued, hosts(simulator)["ci-2"]), (Some(54), Some(80), 4));
}

#[test]
fn a_feature_counts_once_for_each_vendor_daemon() {
    let server = "License server status: 27000@lic\n lic: license server UP v11.19.6\n acme: UP v11.19.6\n";
    let daemon = " zenith: UP v11.19.6\n";
    let first = "Users of a:  (Total of 5 licenses issued;  Total of 0 licenses in use)\n";
    let second = concat!(
        "Users of a:  (Total of 8 licenses issued;  Total of 2 licenses in use)\n",
        " \"a\" v1.0, vendor: zenith, expiry: 31-dec-2099\n",
        " ci node7 /dev/tty (v1.0) (lic/27000 101), start Mon 3/1 8:05, 2 licenses\n",
    );
    for parts in [[server, first, daemon, second], [server, daemon, first, second]] {
        for times in [1, 2] {
            let status = flexnet::parse(&parts.concat().repeat(times)).unwrap();
            assert_eq!(summary(&status), [r#"a Some(2) of Some(13) {"node7": 2}"#]);
            assert_eq!(format!("{:?}", status.features["a"].expiries), "{Some(2099-12-31): None}");
            assert_eq!(Vec::from_iter(&status.summed), ["a"]);
            assert_eq!(daemons(&status), ["acme Some(0) of Some(5) {}", r#"zenith Some(2) of Some(8) {"node7": 2}"#]);
        }
    }

    // Idle features name no daemon. With a third daemon, their order no longer tells which two have them.
    let idle = |daemons: &str| flexnet::parse(&[server, daemons, first, &first.replace('5', "8")].concat()).unwrap();
    assert_eq!(daemons(&idle(daemon)), ["acme Some(0) of Some(5) {}", "zenith Some(0) of Some(8) {}"]);
    assert!(idle(&format!("{daemon} other: UP v11.19.6\n")).by_daemon.is_empty());

    let one_daemon = flexnet::parse(&[server, first, first].concat()).unwrap();
    assert_eq!(summary(&one_daemon), ["a Some(0) of Some(5) {}"]);
    assert!(one_daemon.summed.is_empty());
}

#[test]
fn a_triad_lacks_redundancy_only_while_a_server_is_down() {
    let healthy = LMSTAT.replace("lic-c: Cannot connect", "lic-c: license server UP");
    let single = "License server status: 1@a\na: license server UP (MASTER) v11.19.6\n".repeat(2);
    for (text, expected) in [(single + &healthy, false), (healthy, false), (LMSTAT.to_owned(), true)] {
        assert_eq!(flexnet::parse(&text).unwrap().lacks_redundancy, expected);
    }
}

#[test]
fn expiry_dates_are_found_by_their_heading() {
    let expected = r#"{"simulator": {None: Some(5), Some(2099-12-31): Some(35)}, "viewer": {None: None}, "waves": {None: Some(1)}}"#;
    assert_eq!(format!("{:?}", flexnet::parse_expiries(LMSTAT_I).unwrap()), expected);
    let other_order = flexnet::parse_expiries("Feature Version #licenses Expires Vendor\na 1.0 2 1-feb-2030 acme\n");
    assert_eq!(format!("{:?}", other_order.unwrap()), r#"{"a": {Some(2030-02-01): Some(2)}}"#);
    for text in ["", "a 1.0 2 1-feb-2030 acme"] {
        assert!(flexnet::parse_expiries(text).is_err(), "{text}");
    }
}

#[test]
fn rlmstat_pools_add_up_and_reservations_count_as_used() {
    let expected =
        [r#"preview Some(1) of None {"ci-2": 1}"#, r#"render Some(7) of Some(18) {"ci-1.example.com": 6, "desk7": 1}"#];
    for text in [RLMSTAT.to_owned(), RLMSTAT.repeat(2)] {
        let status = rlm::parse(&text).unwrap();
        assert_eq!((summary(&status), &status.outage), (expected.map(str::to_owned).to_vec(), &None));
        assert_eq!(format!("{:?}", status.features["render"].expiries), "{None: Some(8), Some(2099-06-30): Some(10)}");
    }
}

#[test]
fn rlm_reservations_are_part_of_the_seats_and_idle_only_until_they_are_checked_out() {
    let pool = "render v1.0\n count: 6, # reservations: 4, inuse: 1, exp: permanent\n";
    let line = |user: &str, seats: &str| format!("render v1.0: {user}@desk {seats} at 03/01 08:05  (handle: 41)\n");
    for (checkouts, checked_out) in [(line("ann", "1/0"), 1), (line("ann", "1/0") + &line("bob", "0/3"), 4)] {
        let render = &rlm::parse(&format!("{pool}{checkouts}")).unwrap().features["render"];
        assert_eq!((render.issued, render.used, render.checked_out()), (Some(10), Some(5), Some(checked_out)));
        assert_eq!(hosts(render)["desk"], checked_out);
    }
}

#[test]
fn any_vendor_daemon_that_is_not_up_is_an_outage() {
    let outage = |text: String| flexnet::parse(&text).unwrap().outage;
    let failed = "zenith: Network connect to THIS_HOST failed. (-95,378)";
    let beside = |line: &str| LMSTAT.replace("acme: UP v11.19.6", &format!("acme: UP v11.19.6\n {line}"));
    assert_eq!(outage(beside(failed)).as_deref(), Some(failed));
    assert_eq!(outage(beside("zenith: not responding")).as_deref(), Some("zenith: not responding"));
    assert_eq!(outage(format!("{LMSTAT}\n {failed}")).as_deref(), Some(failed));

    // The sample's third server is down, which only costs the triad its redundancy.
    assert_eq!(outage(LMSTAT.repeat(2)), None);
    assert_eq!(outage(beside("zenith: UP")), None);
    assert_eq!(outage(format!("{LMSTAT}\n vendor_string: site (-north-)")), None);
}

#[tokio::test]
async fn output_without_any_count_is_an_error() {
    for text in ["", "Users of a:  (Error: 4 licenses, unsupported by licensed server)"] {
        assert!(flexnet::parse(text).is_err(), "{text}");
    }
    for text in ["", "Error connecting to \"rlm\" server", LMSTAT] {
        assert!(rlm::parse(text).is_err(), "{text}");
    }
    for text in [
        "",
        r#"{"features": []}"#,
        r#"{"features": [{"name": "a", "used": 1}]}"#,
        r#"{"features": [{"name": "a", "issued": 2}]}"#,
        r#"{"features": [{"name": "a", "issued": 2, "used": 1, "host": {}}]}"#,
        r#"{"features": [{"name": "a", "issued": 2, "used": 1, "hosts": {"h": 2}}]}"#,
    ] {
        let checked = read("status", &format!("echo '{text}'"), "kind = 'command'").await;
        assert_eq!(checked.report.problem, Some(SourceProblem::Unreadable), "{text}");
    }
}

#[test]
fn an_unclear_item_affects_only_itself() {
    for counts in
        ["27 Lizenzen belegt", "Total of -27 licenses in use", "Total of 27 floating non-reserved licenses in use"]
    {
        let status = flexnet::parse(&LMSTAT.replace("Total of 27 licenses in use", counts)).unwrap();
        assert_eq!([status.features["simulator"].used, status.features["waves"].used], [None, Some(0)]);
        assert!(status.unclear[0].contains(counts));
    }

    let failing =
        "License server status: 1@b\nUsers of simulator:  (Error: 7 licenses, unsupported by licensed server)\n";
    for text in [format!("{failing}{LMSTAT}"), format!("{LMSTAT}{failing}")] {
        assert_eq!(flexnet::parse(&text).unwrap().features["simulator"].issued, Some(40));
    }

    let status = rlm::parse(&RLMSTAT.replace("UNCOUNTED, inuse: 1", "Token-based license")).unwrap();
    assert_eq!([status.features["preview"].used, status.features["render"].issued], [None, Some(18)]);
    let dates = flexnet::parse_expiries(&LMSTAT_I.replace("31-dec", "31-feb")).unwrap();
    assert_eq!(dates["waves"], [(None, Some(1))].into());
}

#[test]
fn an_uncounted_pool_adds_no_seats_to_a_counted_one() {
    let status = rlm::parse(&RLMSTAT.replace("preview", "render")).unwrap();
    assert_eq!((status.features["render"].used, status.features["render"].issued), (Some(7), Some(18)));
}

#[test]
fn the_host_is_found_whatever_follows_it() {
    for names in [
        "ci node7 node7.example.com 4711",
        "ci node7 login1:8.0 Acme Logic Engine",
        "ci node7 unknown Acme Logic Engine",
        "ci node7",
        "Build Account node7 NODE70.0",
        "build account node7 /dev/tty",
    ] {
        let heading = "Users of a:  (Total of 10 licenses issued;  Total of 5 licenses in use)";
        let text = format!("{heading}\n {names} (v1.0) (lic/27000 101), start Mon 3/1 8:05, 5 licenses, PID: 99");
        assert_eq!(summary(&flexnet::parse(&text).unwrap()), [r#"a Some(5) of Some(10) {"node7": 5}"#], "{names}");
    }
}

#[test]
fn truncated_output_never_shows_more_free_seats() {
    let free = |status: Status, name: &str| status.features.get(name).and_then(|one| Some(one.issued? - one.used?));
    for end in 0..LMSTAT.len() {
        assert!(flexnet::parse(&LMSTAT[..end]).ok().and_then(|status| free(status, "simulator")) <= Some(13), "{end}");
    }
    for end in 0..RLMSTAT.len() {
        assert!(rlm::parse(&RLMSTAT[..end]).ok().and_then(|status| free(status, "render")) <= Some(11), "{end}");
    }
}

/// Returns a sample in which some ranges of bytes have been replaced with other parts of it.
fn splice(sample: &str, edits: &[(Index, usize, Index, usize)]) -> String {
    let mut bytes = sample.as_bytes().to_vec();
    for (at, removed, from, added) in edits {
        let (at, from) = (at.index(bytes.len()), from.index(sample.len()));
        let end = bytes.len().min(at + removed);
        drop(bytes.splice(at..end, sample.bytes().skip(from).take(*added)));
    }
    String::from_utf8_lossy_owned(bytes)
}

proptest! {
    #[test]
    fn damaged_output_has_a_count_or_is_an_error(
        edits in prop::collection::vec((any::<Index>(), 0_usize..30, any::<Index>(), 0_usize..90), 1..8),
    ) {
        let parsed = [flexnet::parse(&splice(LMSTAT, &edits)), rlm::parse(&splice(RLMSTAT, &edits))];
        for status in parsed.into_iter().flatten() {
            prop_assert!(status.features.values().any(|feature| feature.used.is_some()));
            prop_assert!(status.features.values().all(|feature| feature.issued.is_none() || feature.used.is_some()));
        }
        prop_assert!(flexnet::parse_expiries(&splice(LMSTAT_I, &edits)).ok().is_none_or(|all| !all.is_empty()));
    }
}

/// Reads a source whose program is a shell script. The script can read the samples from its own directory.
async fn read(file_name: &str, script: &str, settings: &str) -> CheckedSource {
    let folder = temp_dir();
    let program = folder.path().join(file_name);
    // This user name is not valid UTF-8.
    fs::write(folder.path().join("a"), [LMSTAT.as_bytes(), b"  \xe9t\xe9 h d (v1) (s/1 2), start Mon\n"].concat())
        .unwrap();
    fs::write(folder.path().join("i"), LMSTAT_I).unwrap();
    fs::write(folder.path().join("rlm"), RLMSTAT).unwrap();
    // Writing the script in this process could fail its start with ETXTBSY while another test forks.
    let text = format!("#!/bin/sh\ncd \"${{0%/*}}\"\n{script}\n");
    Command::shell(r#"printf %s "$1" >"$0" && chmod +x "$0""#).arg(&program).arg(text).run().succeeds();
    let settings = toml::from_str(&format!("name = 's'\nprogram = {program:?}\n{settings}")).unwrap();
    check_sources(vec![settings]).await.unwrap().remove(0)
}

const FLEXNET: &str = "kind = 'flexnet'\nserver = '27000@a; x'\n";

#[tokio::test]
async fn a_reading_has_meters_licenses_and_hosts_but_no_users() {
    let lmutil = r#"case "$LC_ALL $*" in 'C lmstat -a -c 27000@a; x') cat a; exit 1 ;; 'C lmstat -i '*) cat i ;; esac"#;
    let checked = read("lmutil", lmutil, &format!("{FLEXNET}features = ['sim*']\nzone = 'Asia/Tokyo'")).await;
    assert_eq!(checked.state(), SourceState::Ok, "{}", checked.why);
    let report = json!(checked.report);
    assert_eq!((&report["meters"][0]["used"], &report["meters"][0]["limit"]), (&json!(20), &json!(40)));
    assert_eq!(report["meters"].as_array().unwrap().len(), 1);
    assert!(report["licenses"][1]["expires"].as_str().unwrap().starts_with("2099-12-31T15:00:00"), "{report}");
    assert_eq!(report["holders"], json!({"interval_ms": 30_000, "hosts": {}}));
    let holders = &report["survey"]["holders"]["simulator"];
    assert_eq!(holders[6], json!({"state": "queued", "seats": 1, "name": "ci-4"}));
    assert_eq!(holders[7], json!({"state": "reserved", "seats": 7, "name": "GROUP verification"}));
    assert_eq!(
        checked.report.without_survey().meters.unwrap()[0].used,
        Some(27),
        "a reading without its survey has the heading's count"
    );
    assert!(!["build", "Lab", "Guest", "Account"].iter().any(|user| report.to_string().contains(user)), "{report}");

    let without_dates = read("lmstat", r#"[ "$1" = -a ] && cat a"#, FLEXNET).await;
    assert_eq!(without_dates.state(), SourceState::Ok, "{}", without_dates.why);
    let dated = without_dates.report.licenses.unwrap().into_iter().filter(|license| license.kind != "expiry unknown");
    assert_eq!(
        Vec::from_iter(dated.map(|license| (license.label, license.amount))),
        [("simulator".to_owned(), Some(40))]
    );

    let named = read("lmstat", "cat a", &format!("{FLEXNET}user_names = true")).await.report;
    assert_eq!(named.survey.unwrap().holders["simulator"][4].user, "Lab Account");

    // The file also has next year's line, which the server does not count yet.
    let renewed = r#"[ "$1" = -a ] && exec cat a; head -1 i; for y in 8 9; do echo waves 1 1 acme 1-jan-209$y; done"#;
    let licenses = read("lmstat", renewed, &format!("{FLEXNET}features = ['waves']")).await.report.licenses.unwrap();
    assert_eq!(Vec::from_iter(licenses.iter().map(|license| &license.id)), ["waves 2099-01-01"]);

    let rlm =
        read("rlmutil", r#"[ "$*" = 'rlmstat -a -c 5053@a' ] && cat rlm"#, "kind = 'rlm'\nserver = '5053@a'").await;
    assert_eq!(rlm.report.meters.unwrap()[1].limit, Some(18));

    let print = r#"echo "{\"features\": [{\"name\": \"$1\", \"issued\": 5, \"used\": 2, \"expires\": \"never\"}]}""#;
    let command = read("status", print, "kind = 'command'\nargs = ['cad']\ninterval_ms = 5000").await.report;
    assert_eq!((&*command.licenses.unwrap()[0].id, command.holders.unwrap().interval_ms), ("cad permanent", 5_000));
}

#[tokio::test]
async fn a_reading_notes_features_that_several_servers_provide() {
    let script = "for server in a b; do echo License server status: 1@$server; \
                  echo 'Users of cad:  (Total of 5 licenses issued;  Total of 0 licenses in use)'; done";
    let report = json!(read("lmstat", script, FLEXNET).await.report).to_string();
    assert!(report.contains("added up across servers, such as cad"), "{report}");
}

#[tokio::test]
async fn a_failed_program_reports_no_counts() {
    let down = "cat a; echo 'other: The desired vendor daemon is down. (-97,121)'";
    let valid = r#"echo '{"features": [{"name": "a", "issued": 1, "used": 0}]}'; exit 3"#;
    for (script, settings, problem) in [
        ("cat a; sleep 600", format!("{FLEXNET}timeout_ms = 250"), SourceProblem::Timeout),
        ("exec yes", format!("{FLEXNET}timeout_ms = 180000"), SourceProblem::TooLarge),
        ("cat a; kill -KILL $$", FLEXNET.to_owned(), SourceProblem::Error),
        ("echo 'Error getting status: no route'", FLEXNET.to_owned(), SourceProblem::Unreachable),
        ("true", FLEXNET.to_owned(), SourceProblem::Unreadable),
        ("cat a", format!("{FLEXNET}features = ['typo']"), SourceProblem::Unreadable),
        (down, format!("{FLEXNET}features = ['of_other']"), SourceProblem::Error),
        (valid, "kind = 'command'".to_owned(), SourceProblem::Error),
    ] {
        let CheckedSource { report, why, .. } = read("lmutil", script, &settings).await;
        assert_eq!((report.problem, report.meters, report.holders), (Some(problem), None, None), "{script}: {why}");
    }
    let unaffected = read("lmutil", down, &format!("{FLEXNET}features = ['simulator']")).await;
    assert!(!unaffected.report.survey.as_ref().unwrap().complete, "no feature may lose its licenses during an outage");
    assert_eq!(unaffected.report.without_survey().problem, None);
    assert!(read("lmutil", "cat a", FLEXNET).await.report.survey.unwrap().complete);

    let partial = read("lmutil", down, FLEXNET).await.report;
    assert_eq!((partial.problem, partial.without_survey().problem), (None, Some(SourceProblem::Error)));
}

#[tokio::test]
async fn settings_that_cannot_work_are_rejected() {
    for (settings, why) in [
        ("kind = 'flexnet'\nserver = '1@a'", "absolute path"),
        ("kind = 'flexnet'\nprogram = 'lmutil'\nserver = '1@a'", "absolute path"),
        ("kind = 'flexnet'\nprogram = '/p'", "server must be"),
        ("kind = 'rlm'\nprogram = '/p'\nserver = '-z'", "server must be"),
        ("kind = 'rlm'\nprogram = '/p'\nserver = '1@a'\nargs = []", "args only applies"),
        ("kind = 'command'\nprogram = '/p'\nserver = '1@a'", "server does not apply"),
        ("kind = 'command'\nprogram = '/p'\nurl = 'https://a'", "url does not apply"),
        ("kind = 'command'\nprogram = '/p'\nfeatures = []", "features must have"),
        ("kind = 'command'\nprogram = '/p'\ninterval_ms = 0", "interval_ms must be"),
    ] {
        let settings = toml::from_str(&format!("name = 's'\n{settings}")).unwrap();
        let error = check_sources(vec![settings]).await.unwrap_err().to_string();
        assert!(error.contains(why), "{error}");
    }
}

#[tokio::test]
async fn only_a_feature_of_several_daemons_is_also_reported_for_each() {
    for (daemon, expected) in [("acme", &["waves"][..]), ("zenith", &["waves", "waves@acme", "waves@zenith"])] {
        let lmstat = format!("cat a; sed 's/27000/28000/g; s/acme/{daemon}/' a");
        let report = read("lmstat", &lmstat, &format!("{FLEXNET}features = ['waves']")).await.report;
        assert_eq!(Vec::from_iter(report.meters.unwrap().iter().map(|meter| meter.name.as_str())), expected);
        assert_eq!(report.licenses.unwrap().len(), 1);
    }
}

#[tokio::test]
async fn a_list_of_servers_that_lmstat_would_read_in_part_is_refused() {
    for (server, corrected) in [
        ("1717@a,1718@a", Some("1717@a:1718@a")),
        ("1@a, 2@a, 3@a", Some("1@a:2@a:3@a")),
        ("1@a;1@b;1@c", Some("1@a:1@b:1@c")),
        ("1@a,1@b,1@c:2@d 2@e", Some("1@a,1@b,1@c:2@d:2@e")),
        ("1@a,1@b,1@c:2@d", None),
        ("/opt/a@b,c@d/license.dat", None),
    ] {
        let settings = format!("name = 's'\nprogram = '/bin/true'\nkind = 'flexnet'\nserver = '{server}'");
        let error = check_sources(vec![toml::from_str(&settings).unwrap()]).await.err().map(|error| error.to_string());
        assert_eq!(error.as_ref().and_then(|error| error.split('"').nth(1)), corrected, "{error:?}");
    }
}
