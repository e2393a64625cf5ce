//! Fixed histories of archives and permissions, whose bills and statements are known exactly.

use fastrand::Rng;
use quartermaster_core::domain::state::NEWEST_RULES;
use quartermaster_testkit::world::DAY_MS;
use serde_json::json;

use crate::host::Setup;
use crate::scenarios::{daily, host, site, write_daily};
use crate::site::{QUOTA, Site};
use crate::styles::{Compression, Rotation, Style};

/// Returns a site whose log has just been rotated, and whose agent has counted the first 100 bytes.
fn counted(style: Style) -> Site {
    let mut site = site(NEWEST_RULES, host("web-1", style));
    site.hosts[0].rotate();
    site.hosts[0].write(100);
    site.settle();
    site
}

#[test]
fn archives_are_billed_on_their_own_days_after_a_holiday() {
    let compress = Style { kept: 0, ..Style::PLAIN };
    for style in [
        compress,
        Style { kept: 1, ..compress },
        Style { name: "app.log-@", watch: "links/*.log", ..compress },
        Style { name: "old/app.log.#", ..compress },
        Style { rotation: Rotation::CopyTruncate, ..compress },
        Style { compression: Compression::GzipWithNewTime, ..compress },
        Style { compression: Compression::GzipWithNewTime, name: "app.log.@", kept: 1, ..compress },
    ] {
        let mut site = counted(style);
        write_daily(&mut site, 9);
        site.settle();

        // Some archives do not show that their log was idle in the second after midnight, which then gets one byte.
        let expected = [1_100, 1_000, 1_000, 1_000, 1_000, 1_000, 1_000, 1_000, 1_000, 0];
        let billed = daily(&site);
        assert!(billed.iter().zip(expected).all(|(day, bytes)| day.abs_diff(bytes) <= 1), "{style:?}: {billed:?}");
        assert_eq!(billed.iter().sum::<u64>(), 9_100, "{style:?}");
        assert_eq!(site.missing_data("web-1"), [""; 0], "{style:?}");
    }
}

#[test]
fn other_archives_are_missing_data_only_if_a_rotation_was_missed() {
    for compression in [Compression::Xz, Compression::ExcludedGzip] {
        let mut site = counted(Style { kept: 1, compression, ..Style::PLAIN });
        for _ in 0..3 {
            write_daily(&mut site, 1);
            site.settle();
        }
        assert_eq!(site.missing_data("web-1"), [""; 0], "{compression:?}");

        write_daily(&mut site, 3);
        site.settle();
        assert_eq!(site.missing_data("web-1"), ["gap"], "{compression:?}");
        assert_eq!(daily(&site), [1_100, 1_000, 1_000, 0, 0, 1_000, 0], "{compression:?}");
    }
}

#[test]
fn a_log_that_is_rotated_out_of_existence_leaves_a_gap() {
    let mut site = counted(Style { kept: 2, archives: 0, ..Style::PLAIN });
    write_daily(&mut site, 4);
    site.settle();
    assert_eq!(site.missing_data("web-1"), ["gap"]);
    assert_eq!(daily(&site), [100, 0, 1_000, 1_000, 0]);
}

#[test]
fn the_only_archive_beside_an_unpacked_one_is_not_taken_for_the_deleted_log() {
    let mut site = counted(Style { rotation: Rotation::CopyTruncate, kept: 0, archives: 2, ..Style::PLAIN });
    write_daily(&mut site, 3);
    site.pass(1_000);
    site.hosts[0].logs[0].unpack_file(1);
    site.settle();
    assert_eq!(site.missing_data("web-1"), ["gap"]);
    assert_eq!(daily(&site).iter().sum::<u64>(), 2_100);
}

#[test]
fn an_unpacked_archive_does_not_close_the_gate() {
    let mut site = site(NEWEST_RULES, Setup { has_gate: true, ..host("web-1", Style { kept: 0, ..Style::PLAIN }) });
    site.hosts[0].write(2 * QUOTA);
    site.hosts[0].rotate();
    site.pass(9 * DAY_MS);
    site.hosts[0].write(100);
    site.settle();
    let before = daily(&site);

    site.hosts[0].logs[0].unpack(&mut Rng::with_seed(0));
    site.settle();
    assert_eq!(daily(&site), before);
    assert_eq!(site.hosts[0].closed_gates(), []);
}

#[test]
fn a_private_log_is_missing_data_once_it_grows_and_is_billed_once_it_can_be_read() {
    for rotation in [Rotation::Rename, Rotation::CopyTruncate] {
        let mut site = site(NEWEST_RULES, host("web-1", Style { rotation, kept: 1, ..Style::PLAIN }));
        site.hosts[0].settings["existing"] = json!("skip");
        site.hosts[0].rotate();
        site.hosts[0].write(5_000);
        site.hosts[0].logs[0].set_private(true);
        site.settle();
        site.settle();
        assert_eq!(site.missing_data("web-1"), [""; 0]);

        for _ in 0..6 {
            write_daily(&mut site, 1);
            site.settle();
            assert!(site.missing_data("web-1").contains(&"unreadable".to_owned()), "{rotation:?}");
        }

        site.hosts[0].logs[0].set_private(false);
        site.settle();
        assert_eq!(site.missing_data("web-1"), [""; 0], "{rotation:?}");
        let billed = daily(&site);
        assert!(billed[..6].iter().all(|day| day.abs_diff(1_000) <= 1), "{rotation:?}: {billed:?}");
        assert_eq!(billed.iter().sum::<u64>(), 6_000, "{rotation:?}");
    }
}

#[test]
fn a_private_log_that_is_deleted_unread_leaves_a_gap() {
    let mut site = counted(Style { kept: 1, archives: 0, ..Style::PLAIN });
    site.hosts[0].logs[0].set_private(true);
    for _ in 0..3 {
        write_daily(&mut site, 1);
        site.settle();
    }

    site.hosts[0].logs[0].set_private(false);
    site.settle();
    assert!(site.missing_data("web-1").contains(&"gap".to_owned()));
}

#[test]
fn a_private_log_that_is_truncated_unread_leaves_a_gap() {
    let mut site = counted(Style { rotation: Rotation::CopyTruncate, kept: 0, archives: 0, ..Style::PLAIN });
    site.hosts[0].logs[0].set_private(true);
    site.hosts[0].write(1_000);
    site.settle();
    assert_eq!(site.missing_data("web-1"), ["unreadable"]);

    site.hosts[0].rotate();
    site.settle();
    assert_eq!(site.missing_data("web-1"), ["gap"]);
}

#[test]
fn a_private_log_that_is_renamed_twice_is_billed_on_its_day() {
    let mut site = counted(Style::PLAIN);
    site.hosts[0].logs[0].set_private(true);
    write_daily(&mut site, 1);
    site.pass(5 * DAY_MS);
    site.settle();

    site.hosts[0].rotate();
    site.hosts[0].logs[0].set_private(false);
    site.settle();
    assert_eq!(daily(&site), [1_100, 0, 0, 0, 0, 0, 0]);
}

#[test]
fn a_private_archive_that_is_unpacked_before_it_is_read_leaves_no_gap() {
    let mut site = counted(Style { kept: 1, ..Style::PLAIN });
    site.hosts[0].logs[0].set_private(true);
    write_daily(&mut site, 2);
    site.settle();

    site.hosts[0].logs[0].set_private(false);
    site.hosts[0].logs[0].unpack_file(2);
    site.settle();
    assert_eq!(site.missing_data("web-1"), [""; 0]);
    assert_eq!(daily(&site), [1_100, 1_000, 0]);
}

#[test]
fn a_restored_cluster_learns_again_that_a_log_has_become_readable() {
    // The log is unreadable for longer than a notice is kept, or the agent is away for that long after the restore.
    for (unreadable_days, absent_days) in [(40, 0), (0, 40)] {
        let mut site = counted(Style::PLAIN);
        site.hosts[0].logs[0].set_private(true);
        site.hosts[0].write(1_000);
        site.pass(unreadable_days * DAY_MS);
        site.settle();
        let backup = site.cluster.replica.save();

        site.hosts[0].logs[0].set_private(false);
        site.settle();
        site.settle();
        site.cluster.restore(backup);
        assert_eq!(site.missing_data("web-1"), ["unreadable"]);

        site.pass(absent_days * DAY_MS);
        site.hosts[0].setup.is_service = true;
        site.hosts[0].write(100);
        site.settle();
        assert_eq!(site.missing_data("web-1"), [""; 0], "{unreadable_days}, {absent_days}");
    }
}
