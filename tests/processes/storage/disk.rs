//! Nodes on a very small file system: the low-space warning, deferred merges, and dropping old days to free space.

use std::assert_matches;
use std::fs::{self, File};
use std::path::PathBuf;
use std::process::Stdio;

use quartermaster_testkit::{Command, Process, Signal, require, skip, wait_for};
use serde_json::{Value, json};

use crate::harness::Cluster;
use crate::harness::files::copy;
use crate::harness::node::{Node, quartermaster};

pub(crate) const MB: u64 = 1 << 20;
/// A node keeps an eighth of this free, and a merge leaves a sixteenth.
const DISK_MB: u64 = 256;
/// The rows of a report, which takes about 80 KB that cannot be compressed.
pub(crate) const ROWS: u64 = 400;

/// A tmpfs in the mount namespace of a process that only waits. It is gone when that process and its users are.
pub(crate) struct SmallDisk {
    _holder: Process,
    /// The path under which other processes can reach the file system.
    pub(crate) root: PathBuf,
    ballast: PathBuf,
}

impl SmallDisk {
    /// Moves a node's data onto a new one, and leaves the node stopped. `None` where the system allows no such mount.
    pub(crate) fn under(node: &mut Node) -> Option<SmallDisk> {
        let place = node.data.with_extension("disk");
        fs::create_dir(&place).expect("made");
        let mount = |then: &str| {
            let script = format!(r#"mount -t tmpfs -o size={DISK_MB}m tmpfs "$0" && {then}"#);
            Command::new("unshare").args("--map-root-user --mount sh -c").arg(script).arg(&place)
        };
        if !mount("true").run().is_success() {
            skip("unshare", "the full-disk tests need to mount a file system in a user namespace");
            return None;
        }

        let mut holder = mount("echo mounted && exec cat").stdin(Stdio::piped()).spawn();
        assert_eq!(holder.read_line(), "mounted");
        let root: PathBuf = format!("/proc/{}/root{}", holder.id(), place.display()).into();
        let disk = SmallDisk { _holder: holder, ballast: root.join(&node.name).join("ballast"), root };

        node.stop();
        copy(&node.data, &disk.root.join(&node.name));
        // The ballast was sized for a larger disk.
        drop(fs::remove_file(&disk.ballast));
        node.data = disk.root.join(&node.name);
        Some(disk)
    }

    /// Returns the free space as the node counts it, which includes its ballast.
    pub(crate) fn free(&self) -> u64 {
        self.unused() + fs::metadata(&self.ballast).map_or(0, |ballast| ballast.len())
    }

    fn unused(&self) -> u64 {
        let disk = rustix::fs::statvfs(&self.root).expect("a file system");
        disk.f_bavail * disk.f_frsize
    }

    /// Lets another file take all but so many megabytes.
    pub(crate) fn leave(&self, mb: u64) {
        self.resize_other_file(|length| length + self.free() - mb * MB);
    }

    /// Lets another file take every byte that it can get.
    pub(crate) fn fill(&self) {
        self.resize_other_file(|length| length + self.unused());
        assert_eq!(self.unused(), 0);
    }

    fn resize_other_file(&self, resize: impl FnOnce(u64) -> u64) {
        let file = File::options().create(true).append(true).open(self.root.join("other")).expect("a file");
        let length = resize(file.metadata().expect("a size").len());
        file.set_len(length).expect("resized");
        rustix::fs::fallocate(&file, rustix::fs::FallocateFlags::empty(), 0, length).expect("allocated");
    }
}

/// Reports with these sequences, each of [`ROWS`] bytes.
pub(crate) fn report(cluster: &Cluster, sequences: std::ops::Range<u64>) {
    let mut random = 1_u64;
    let mut letter = |_| {
        random = random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        char::from(b'a' + random.to_be_bytes()[0] % 26)
    };
    let mut name = || (0..100).map(&mut letter).collect::<String>();
    let rows: Vec<Value> = (0..ROWS).map(|_| json!({"bytes": 1, "source": name(), "host": name()})).collect();
    for sequence in sequences {
        let response =
            cluster.write("POST", "/api/v1/usage", &json!({"slave": "s", "sequence": sequence, "rows": rows}));
        assert_matches!(response["results"][0]["status"].as_str(), Some("accepted" | "duplicate"), "{response}");
    }
}

/// Waits until the first node lists an item of this kind whose text has these words, or, without words, none.
fn wait_for_item(cluster: &Cluster, kind: &str, words: Option<&str>) {
    wait_for(kind, || {
        let listed = cluster.get(0, "/api/v1/attention");
        let item = listed["items"].as_array().expect("items").iter().find(|item| item["kind"] == kind);
        let is_as_wanted = match (item.and_then(|item| item["text"].as_str()), words) {
            (Some(text), Some(words)) => text.contains(words),
            (text, words) => text == words,
        };
        if is_as_wanted { Ok(()) } else { Err(listed.to_string()) }
    });
}

fn crash_and_restart(cluster: &mut Cluster, index: usize, arguments: &[&str]) {
    let node = &mut cluster.nodes[index];
    node.kill();
    node.arguments = arguments.iter().map(|argument| (*argument).to_owned()).collect();
    node.start();
    cluster.wait_ready(index);
}

#[test]
fn a_merge_waits_for_disk_space_while_the_node_keeps_serving() {
    let mut cluster = Cluster::licensed(1);
    let Some(disk) = SmallDisk::under(&mut cluster.nodes[0]) else { return };
    crash_and_restart(&mut cluster, 0, &[]);
    // Tables are merged when they have 32 MB.
    report(&cluster, 1..351);
    crash_and_restart(&mut cluster, 0, &[]);
    disk.leave(40);
    wait_for_item(&cluster, "disk_nearly_full", Some("of 256 MB free"));
    report(&cluster, 351..451);
    cluster.nodes[0].wait_for_log("not enough disk space to merge the journal's files");
    wait_for_item(&cluster, "merges_skipped", Some("n1"));
    crash_and_restart(&mut cluster, 0, &[]);
    wait_for_item(&cluster, "merges_skipped", Some("n1"));
    report(&cluster, 451..452);

    disk.leave(60);
    wait_for_item(&cluster, "merges_skipped", None);
    assert_eq!(cluster.get(0, "/api/v1/slaves/s")["used_bytes"], 451 * ROWS);
    cluster.run("journal verify").succeeds();
}

/// Lets two nodes live through ten days of 2 MB each, and a late report. Returns the first record of each day and of the
/// open one.
fn ten_days(cluster: &mut Cluster) -> Vec<u64> {
    cluster.kill_all();
    cluster.set_clock_offset("+0");
    cluster.nodes[0].start();
    crash_and_restart(cluster, 1, &["--drop-when-full=false"]);

    let (mut firsts, mut yesterday) = (Vec::new(), Value::Null);
    for day in 0..=10 {
        let before = cluster.view(0)["day"].clone();
        cluster.set_clock_offset(&format!("+{}d", day + 1));
        let today = wait_for("the next day", || {
            let view = cluster.view(0);
            if view["day"] == before { Err(view.to_string()) } else { Ok(view) }
        });
        firsts.push(today["applied_seq"].as_u64().expect("a number") + 1);
        if day == 1 {
            let late = json!({"slave": "late", "sequence": 1, "time": yesterday, "rows": [{"bytes": 7}]});
            assert_eq!(cluster.write("POST", "/api/v1/usage", &late)["results"][0]["status"], "late");
        }
        report(cluster, day * 25 + 1..day * 25 + if day < 10 { 26 } else { 2 });
        yesterday = today["time"].clone();
    }
    firsts
}

#[test]
fn a_full_disk_warns_and_then_drops_only_the_oldest_usage_records() {
    require!(Faketime);

    let mut cluster = Cluster::licensed(2);
    // A token that outlives the ten days.
    let token = cluster.write("POST", "/api/v1/tokens", &json!({"label": "test", "ttl_ms": 100 * 86_400_000_u64}));
    cluster.token = token["token"].as_str().expect("a token").to_owned();
    let Some(disk) = SmallDisk::under(&mut cluster.nodes[1]) else { return };
    let firsts = ten_days(&mut cluster);
    let status =
        |cluster: &Cluster, index, path: String| cluster.request(index, "GET", &path, b"").expect("a response").status;
    let has_day =
        |cluster: &Cluster, day: usize| status(cluster, 1, format!("/api/v1/journal/{}", firsts[day] + 1)) == 200;
    let audit = |cluster: &Cluster, index| {
        cluster.get(index, "/api/v1/journal?after=0&limit=1000&audit=true")["records"]
            .as_array()
            .expect("records")
            .clone()
    };

    // 25 more days of 2 MB and their checkpoints do not fit. The first node reports the second one's problem.
    disk.leave(45);
    wait_for_item(&cluster, "disk_fills_up", Some("and the node will stop"));
    let forecast = cluster.view(0)["members"][1]["disk_forecast"].clone();
    assert!(forecast["days_left"].as_u64().is_some_and(|days| (10..=22).contains(&days)), "{forecast}");
    cluster.run("status").succeeds().prints("the disk of n2 is too small for");
    cluster.nodes[1].wait_for_log("the disk is too small for the configured retention");

    disk.leave(28);
    cluster.nodes[1].wait_for_log("drop_when_full is off");
    // A restart changes what the log takes, so the disk fills afterwards, and at once as the node sees it.
    disk.leave(80);
    crash_and_restart(&mut cluster, 1, &[]);
    cluster.nodes[1].signal(Signal::STOP);
    disk.leave(10);
    cluster.nodes[1].signal(Signal::CONT);
    cluster.nodes[1].wait_for_log("would not free enough");
    assert!(has_day(&cluster, 0));

    disk.leave(28);
    cluster.nodes[1].wait_for_log("the oldest usage records were dropped early");
    wait_for("the room is free", || if disk.free() > 36 * MB { Ok(()) } else { Err(disk.free().to_string()) });
    crash_and_restart(&mut cluster, 1, &[]);
    wait_for_item(&cluster, "dropped_for_room", Some("n2 keeps only 4 of 35 days"));
    assert_eq!([0, 5, 6, 9].map(|day| has_day(&cluster, day)), [false, false, true, true]);
    let (on_first, on_second) = (audit(&cluster, 0), audit(&cluster, 1));
    assert!(on_first.len() > 10 && on_second.starts_with(&on_first));
    let past = |index, day: usize| status(&cluster, index, format!("/api/v1/pools?at={}", firsts[day] + 20));
    assert_eq!([past(0, 2), past(1, 2), past(1, 7)], [200, 410, 200]);
    cluster.run("journal verify").succeeds();
    assert_signed_output_is_complete(&mut cluster);
}

/// The second node's true-up report has the same days as that of the first, with the late report, and its backup and its
/// chains are valid.
fn assert_signed_output_is_complete(cluster: &mut Cluster) {
    cluster.ca = Some(cluster.path("operator/ca.pem"));
    let first_day = cluster.get(0, "/api/v1/journal/1")["time"].as_str().expect("a time")[..10].to_owned();
    let [whole, short] = [0, 1].map(|index| {
        let report = cluster.path(&format!("report{index}.tar")).display().to_string();
        cluster.run_at(&cluster.nodes[index], &format!("report make --from {first_day} --out {report}")).succeeds();
        Command::new("tar").args(format!("-xOf {report} days.csv")).run().succeeds().stdout()
    });
    assert!(short == whole && short.contains(&format!(",{},", 25 * ROWS + 7)), "{whole}\n{short}");
    cluster.run_at(&cluster.nodes[1], "backup save backup").succeeds().prints("saved");
    cluster.nodes[1].stop();
    let verified =
        quartermaster(&format!("journal verify --data-dir {} -o json", cluster.nodes[1].data.display())).run();
    let verified = verified.json();
    assert!(verified["dropped"].as_u64() > Some(6 * 25), "{verified}");
}
