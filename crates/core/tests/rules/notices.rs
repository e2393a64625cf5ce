//! The notices of agents in checkpoints, and over time.

use quartermaster_core::domain::accounting::MAX_DAYS;
use quartermaster_core::domain::accounting::notice::{self, Notice, NoticeKey, NoticeKind, ReportNotices};
use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::time::{Day, Moment};
use quartermaster_testkit::assert_durable;
use quartermaster_testkit::world::{DAY_MS, World};

fn report(kind: NoticeKind, subject: &str) -> Command {
    let key = NoticeKey { slave: "web-1".into(), since: Moment(1), subject: subject.into() };
    let notice = Notice { key, kind, from: Day(0), to: Day(u32::MAX), bytes: 0, detail: "cause".into() };
    Command::ReportNotices(ReportNotices { current: vec![notice], withdrawn: Vec::new() })
}

#[test]
fn a_gap_is_kept_with_its_days_and_a_host_name_expires() {
    let mut world = World::licensed(100);
    world.run(world.admin(), report(NoticeKind::Gap, "/app.log"));
    world.run(world.admin(), report(NoticeKind::HostName, "shop-1"));

    let today = world.ledger.state.calendar.today;
    assert!(notice::all(&world.ledger.state).all(|stored| (stored.notice.from, stored.notice.to) == (today, today)));

    assert_durable(&world.ledger.state, &world.journal);

    let mut counts = Vec::new();
    for _ in 0..=MAX_DAYS {
        world.now += DAY_MS;
        world.pass();
        counts.push(notice::all(&world.ledger.state).count());
    }
    assert_eq!((&counts[..4], &counts[MAX_DAYS as usize - 1..]), (&[2, 2, 2, 1][..], &[1, 0][..]));
}
