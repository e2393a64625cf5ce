//! Nodes whose disk is filled by other programs, by our own commands, or by transfers that never end.

use std::fs::{self, File};
use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::time::Duration;

use quartermaster_testkit::wal::{FIRST_MARK, use_first_mark};
use quartermaster_testkit::{Signal, assert_contains, require, wait_for, wait_for_text};
use serde_json::json;

use crate::harness::Cluster;
use crate::harness::slow_link::SlowLink;
use crate::storage::disk::{MB, ROWS, SmallDisk, report};

const DROPPED: &str = "the oldest usage records were dropped early";
const NO_ROOM: &str = "not enough disk space";

/// Starts a node on a small disk, with ten closed days of 2 MB each. Six of them can be dropped.
fn node_with_ten_days() -> Option<(Cluster, SmallDisk)> {
    let mut cluster = Cluster::licensed(1);
    let token = cluster.write("POST", "/api/v1/tokens", &json!({"label": "test", "ttl_ms": 100 * 86_400_000_u64}));
    cluster.token = token["token"].as_str().expect("a token").to_owned();
    let disk = SmallDisk::under(&mut cluster.nodes[0])?;
    cluster.set_clock_offset("+0");
    cluster.restart(0);

    for day in 0..10 {
        report(&cluster, day * 25 + 1..day * 25 + 26);
        let before = cluster.view(0)["day"].clone();
        cluster.set_clock_offset(&format!("+{}d", day + 1));
        wait_for("the next day", || if cluster.view(0)["day"] == before { Err(before.to_string()) } else { Ok(()) });
    }
    // This flushes everything, so that the free space stays as a test sets it.
    cluster.restart(0);
    Some((cluster, disk))
}

/// Lets `cluster restore` use this directory of the small disk. The command canonicalizes the path, which
/// leads out of the disk's mount namespace, so the directory has to exist there too.
fn allow_restore_into(cluster: &Cluster, name: &str) {
    fs::create_dir(cluster.path("n1.disk").join(name)).expect("cannot create the directory");
}

fn wait_for_reserve(disk: &SmallDisk) {
    wait_for("the reserve", || if disk.free() > 32 * MB { Ok(()) } else { Err(disk.free().to_string()) });
}

fn assert_nothing_dropped(cluster: &Cluster) {
    let log = cluster.nodes[0].log_text();
    assert!(!log.contains(DROPPED), "{log}");
}

#[test]
fn a_node_starts_without_any_free_space_and_drops_days_only_if_it_must() {
    require!(Faketime);

    let Some((mut cluster, disk)) = node_with_ten_days() else { return };
    report(&cluster, 251..252);
    cluster.kill_all();
    for leftover in ["snapshots/own/sent-1", "snapshots/received/incoming-1"] {
        let dir = cluster.nodes[0].data.join(leftover);
        fs::create_dir_all(&dir).unwrap();
        fs::write(dir.join("000001.sst"), vec![1; 18 << 20]).unwrap();
    }
    disk.fill();
    cluster.restart(0);
    assert_nothing_dropped(&cluster);

    // The second round shows that the node has taken its ballast back.
    for round in 1..=2 {
        cluster.kill_all();
        disk.fill();
        cluster.restart(0);
        assert_contains(&cluster.nodes[0].log_text(), DROPPED);
        report(&cluster, 251 + round..252 + round);
        assert_eq!(cluster.get(0, "/api/v1/slaves/s")["used_bytes"], (1 + round) * ROWS);
    }
    cluster.run("journal verify").succeeds();
}

#[test]
fn creating_the_ballast_drops_nothing() {
    require!(Faketime);

    let Some((mut cluster, disk)) = node_with_ten_days() else { return };
    cluster.nodes[0].stop();
    let ballast = cluster.nodes[0].data.join("ballast");
    fs::remove_file(&ballast).unwrap();

    // The reserve is 32 MB and a checkpoint. The second start finds less than that outside the ballast.
    disk.leave(35);
    cluster.restart(0);
    cluster.restart(0);
    assert_eq!(fs::metadata(&ballast).unwrap().len(), 4 * MB);
    assert_nothing_dropped(&cluster);
}

#[test]
fn the_first_restart_needs_no_room_for_a_copy_of_the_log() {
    let mut cluster = Cluster::licensed(1);
    report(&cluster, 1..201);
    let Some(disk) = SmallDisk::under(&mut cluster.nodes[0]) else { return };
    use_first_mark(&cluster.nodes[0].data.join("promise"));
    let has_first_mark = |cluster: &Cluster| {
        let mut mark = [0; 8];
        File::open(cluster.nodes[0].data.join("promise")).unwrap().read_exact(&mut mark).unwrap();
        mark == FIRST_MARK
    };

    disk.leave(12);
    cluster.restart(0);
    report(&cluster, 201..202);
    assert!(has_first_mark(&cluster));

    disk.leave(100);
    cluster.restart(0);
    assert!(!has_first_mark(&cluster));
    assert_eq!(cluster.get(0, "/api/v1/slaves/s")["used_bytes"], 201 * ROWS);
}

#[test]
fn a_node_runs_although_its_log_messages_cannot_be_written() {
    let mut cluster = Cluster::licensed(1);
    let Some(disk) = SmallDisk::under(&mut cluster.nodes[0]) else { return };
    cluster.nodes[0].data = cluster.path("n1");
    cluster.nodes[0].log = disk.root.join("n1.log");
    disk.fill();

    cluster.restart(0);
    cluster.report("s", 1);
    assert_eq!(cluster.nodes[0].log_text(), "");
}

#[test]
fn commands_leave_the_reserve_free() {
    require!(Faketime);

    let Some((mut cluster, disk)) = node_with_ten_days() else { return };
    let root = disk.root.display();
    let on_disk = |cluster: &Cluster, line: &str| cluster.command(line).env("TMPDIR", &disk.root);
    on_disk(&cluster, &format!("backup save {root}/first")).run().succeeds();
    let backup_mb = fs::metadata(disk.root.join("first")).unwrap().len() / MB;

    // Each of these would fit, but would leave 28 MB, where dropping six days restores the reserve.
    disk.leave(28 + 2 * backup_mb);
    on_disk(&cluster, &format!("backup save {root}/second")).run().exits(2).prints(NO_ROOM);
    cluster.nodes[0].backup_folder = Some(disk.root.clone());
    cluster.restart(0);
    cluster.write("PATCH", "/api/v1/settings", &json!({"backup_every_ms": 3_600_000}));
    wait_for_text(NO_ROOM, || cluster.view(0)["backups"]["last"].to_string());

    disk.leave(28 + backup_mb);
    let verify = format!("backup verify {root}/first");
    on_disk(&cluster, &verify).run().exits(2).prints(NO_ROOM);
    let mut restored = cluster.new_node("restored");
    restored.data = disk.root.join("restored");
    allow_restore_into(&cluster, "restored");
    let restore = format!("cluster restore {root}/first --operator-dir operator {}", restored.setup_flags());
    cluster.anonymous(&restore).run().exits(2).prints(NO_ROOM);
    let export = File::create(disk.root.join("export")).unwrap();
    // A page of these records has many megabytes, which an unoptimized node is slow to encode.
    cluster.command("journal tail --after 0 -o json --timeout 3m").stdout(export).run().exits(1).prints(NO_ROOM);

    // Small outputs, and a temporary directory on another disk, still work.
    cluster.run(&format!("report make --out {root}/report")).succeeds();
    cluster.command(&verify).env("TMPDIR", cluster.folder.path()).run().succeeds();
    cluster.nodes[0].stop();
    assert_nothing_dropped(&cluster);

    on_disk(&cluster, &verify).env("QUARTERMASTER_KEEP_FREE", "0").run().succeeds();
    on_disk(&cluster, &verify).env("QUARTERMASTER_KEEP_FREE", "lots").run().exits(2).prints("invalid");
}

/// Leaves too little for the reserve, all at once as the node sees it.
fn take_the_reserve(cluster: &Cluster, disk: &SmallDisk) {
    cluster.nodes[0].signal(Signal::STOP);
    disk.leave(28);
    cluster.nodes[0].signal(Signal::CONT);
}

#[test]
fn a_stalled_backup_download_is_cancelled_to_make_room() {
    require!(Faketime);

    let Some((cluster, disk)) = node_with_ten_days() else { return };
    let mut download = TcpStream::connect(cluster.nodes[0].api).unwrap();
    let headers = format!("Host: node\r\nConnection: close\r\nAuthorization: Bearer {}", cluster.token);
    write!(download, "GET /api/v1/backup HTTP/1.1\r\n{headers}\r\n\r\n").unwrap();
    let mut status = [0; 12];
    download.read_exact(&mut status).unwrap();
    assert_eq!(&status, b"HTTP/1.1 200");

    take_the_reserve(&cluster, &disk);
    cluster.nodes[0].wait_for_log("cancelled a backup");
    wait_for_reserve(&disk);

    let mut rest = Vec::new();
    drop(download.read_to_end(&mut rest));
    assert!(!rest.ends_with(b"\r\n0\r\n\r\n"), "the download looks complete");
    wait_for("another backup", || cluster.run("backup save backup").into_result());
}

#[test]
fn a_slow_snapshot_transfer_does_not_prevent_making_room() {
    require!(Faketime);

    let Some((mut cluster, disk)) = node_with_ten_days() else { return };

    // A restored node has no old log entries, so it sends a snapshot to every new node.
    cluster.run("backup save backup").succeeds();
    cluster.kill_all();
    fs::remove_dir_all(&cluster.nodes[0].data).unwrap();
    allow_restore_into(&cluster, "n1");
    let restore = format!("cluster restore backup --operator-dir operator {}", cluster.nodes[0].setup_flags());
    cluster.anonymous(&restore).run().succeeds();
    cluster.restart(0);

    let mut slow = cluster.new_node("slow");
    let direct = slow.peer;
    slow.peer = SlowLink { pause: Duration::from_millis(50), ..SlowLink::default() }.to(direct);
    cluster.ticket(&cluster.path("ticket"));
    cluster.join_with(&cluster.path("ticket"), &slow).succeeds();
    slow.peer = direct;
    slow.offset_file.clone_from(&cluster.nodes[0].offset_file);
    slow.start();
    wait_for("the transfer", || {
        let mut received = fs::read_dir(slow.data.join("snapshots/received")).into_iter().flatten();
        received.next().map(drop).ok_or_else(|| slow.log_text())
    });

    take_the_reserve(&cluster, &disk);
    cluster.nodes[0].wait_for_log(DROPPED);
    wait_for_reserve(&disk);
}
