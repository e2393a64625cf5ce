//! Settings, nodes, backups, restores and cluster time.

use quartermaster_core::domain::cluster::backup::{Backup, BackupCommand, ChangeSchedule};
use quartermaster_core::domain::cluster::node::{
    CreateTicket, JoinNode, NodeAddress, NodeChange, NodeCommand, TicketCommand,
};
use quartermaster_core::domain::cluster::policy::{Choice, Policy};
use quartermaster_core::domain::cluster::restore::RestoreCluster;
use quartermaster_core::domain::cluster::settings::ChangeSettings;
use quartermaster_core::domain::cluster::time::SetTime;
use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::rules::Rules;

use crate::history::Who;
use crate::history::author::{Action, Author, HOUR_MS, MINUTE_MS};
use crate::world::{DAY_MS, ZONES, init};

pub(super) const ACTIONS: &[(usize, Action)] = &[
    (6, change_settings),
    (2, set_policy),
    (5, create_ticket),
    (2, |a| a.administer(Command::Ticket(TicketCommand::Revoke { node: invited(a) }))),
    (5, join),
    (1, |a| a.administer(Command::Node(NodeCommand::Remove { node: member(a) }))),
    (2, |a| a.administer(Command::Node(NodeCommand::Update { node: member(a), address: address(a) }))),
    (2, |a| a.ask(Who::System, Command::Node(NodeCommand::EndStandby { node: member(a) }))),
    (4, request_change),
    (2, |a| a.ask(Who::System, Command::Backup(BackupCommand::Begin { node: member(a) }))),
    (3, end_backup),
    (2, restore),
    (2, |a| set_time(a, a.pick(&[MINUTE_MS, HOUR_MS, 2 * DAY_MS]).cast_signed() * a.pick(&[-1, -1, 1]))),
    (2, run_with_wrong_clock),
    (1, |a| a.administer(Command::AdoptRules { rules: Rules::new(a.pick(&[0, 5, 6])) })),
    (1, |a| a.ask(Who::System, Command::Mark)),
    (1, |a| a.ask(Who::System, init())),
];

pub(super) fn prepare(a: &mut Author) {
    a.send(Who::Admin, Command::Ticket(TicketCommand::Create(CreateTicket { hash: [1; 32], ttl_ms: DAY_MS })));
    a.send(Who::System, Command::Node(NodeCommand::Join(JoinNode { node: 2, hash: [1; 32], address: address(a) })));
}

fn member(a: &Author) -> u64 {
    a.existing(a.state().nodes.by_id.keys()).copied().unwrap_or(9)
}

fn invited(a: &Author) -> u64 {
    a.existing(a.state().nodes.tickets.keys()).copied().unwrap_or(9)
}

fn address(a: &Author) -> NodeAddress {
    let name = format!("n{}", a.number(1..9));
    NodeAddress { peer: format!("{name}:8090").into(), api: format!("http://{name}:8089").into(), name: name.into() }
}

fn change_settings(a: &mut Author) {
    let settings = ChangeSettings {
        zone: a.maybe(40, || a.pick(&ZONES).0.into()),
        retention_days: a.maybe(40, || a.pick(&[3, 4, 4, 6, 40])),
        retention_bytes: a.maybe(10, || 1 << 30),
        report_interval_ms: a.maybe(10, || a.pick(&[1_000, HOUR_MS])),
        silent_after_ms: a.maybe(20, || a.pick(&[MINUTE_MS, 2 * DAY_MS])),
        squash_threshold: a.maybe(20, || a.pick(&[1, 2_000])),
        lockout_failures: a.maybe(10, || 3),
        lockout_ms: a.maybe(10, || MINUTE_MS),
        session_ms: a.maybe(20, || a.pick(&[MINUTE_MS, HOUR_MS])),
    };
    let schedule = a.maybe(25, || ChangeSchedule {
        every_ms: a.maybe(70, || a.pick(&[0, 1, HOUR_MS, DAY_MS])),
        keep: a.maybe(50, || a.pick(&[0, 1, 2])),
    });
    a.administer(Command::ChangeSettings { settings, schedule });
}

pub(super) fn set_policy(a: &mut Author) {
    let policy = a.pick(&[Policy::SignedBasic, Policy::WorkersBeyondFree]);
    a.administer(Command::SetPolicy { policy, choice: a.pick(&[Choice::Accept, Choice::Refuse, Choice::Clamp]) });
}

fn create_ticket(a: &mut Author) {
    let ticket = CreateTicket { hash: [1; 32], ttl_ms: a.pick(&[MINUTE_MS, HOUR_MS, DAY_MS]) };
    let command = if a.chance(35) { TicketCommand::CreateStandby(ticket) } else { TicketCommand::Create(ticket) };
    a.ask(a.pick(&[Who::Admin, Who::Admin, Who::System]), Command::Ticket(command));
}

fn join(a: &mut Author) {
    let join = JoinNode { node: invited(a), hash: [a.pick(&[1, 1, 1, 2]); 32], address: address(a) };
    a.ask(Who::System, Command::Node(NodeCommand::Join(join)));
}

fn request_change(a: &mut Author) {
    let moved = NodeChange::Move { peer: a.maybe(60, || address(a).peer), api: a.maybe(60, || address(a).api) };
    let change = a.pick(&[NodeChange::Promotion, moved, NodeChange::Removal, NodeChange::Transfer]);
    a.administer(Command::Node(NodeCommand::Request { node: member(a), change }));
}

fn end_backup(a: &mut Author) {
    let backup = Backup {
        node: member(a),
        began: a.now().minus_ms(1_000),
        ended: a.now(),
        seq: a.number(0..a.state().heads.seq + 3),
        bytes: 4_096,
        error: a.name(&["", "", "disk full"]),
        scheduled: a.chance(60),
    };
    a.ask(Who::System, Command::Backup(BackupCommand::End(backup)));
}

/// Restores the cluster. Its time stands still until the restore has been applied.
fn restore(a: &mut Author) {
    a.settle();

    let down_ms = a.pick(&[MINUTE_MS, HOUR_MS, 2 * DAY_MS, 5 * DAY_MS]);
    let restore = RestoreCluster {
        from: if a.chance(90) { a.state().cluster_id.clone() } else { "other".into() },
        seq: a.state().heads.seq,
        cluster_id: format!("c{}", a.number(0..1_000)).into(),
        node: if a.chance(50) { member(a) } else { a.state().nodes.next },
        address: address(a),
        end_tokens: a.chance(40),
        now: a.now().plus_ms(down_ms),
    };
    a.send(Who::System, Command::RestoreCluster(Box::new(restore)));
    a.wait(down_ms);
}

/// Moves cluster time, and the leader's clock with it.
pub(super) fn set_time(a: &mut Author, by_ms: i64) {
    let stamp = a.world().stamp_at(a.now().0.saturating_add_signed(by_ms));
    a.send(Who::Admin, Command::SetTime(SetTime { to: stamp.at, calendar: stamp.calendar }));
    a.move_clock(by_ms);
}

/// Lets the clock jump ahead, and corrects it after some work.
fn run_with_wrong_clock(a: &mut Author) {
    let ahead_ms = a.pick(&[HOUR_MS, 3 * DAY_MS, 50 * DAY_MS]);
    a.wait(ahead_ms);
    end_backup(a);
    for _ in 0..3 {
        let subject = a.pick(&Vec::from_iter(super::ALL));
        a.act(subject.actions);
    }
    set_time(a, -ahead_ms.cast_signed());
}
