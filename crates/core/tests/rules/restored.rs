//! Recording backups in the log, and restoring a cluster from one.

use std::assert_matches;

use quartermaster_core::domain::account::user::{TokenKind, UserCommand};
use quartermaster_core::domain::cluster::backup::{Backup, BackupCommand, ChangeSchedule, MAX_BACKUP_MS};
use quartermaster_core::domain::cluster::node::{CreateTicket, JoinNode, NodeAddress, NodeCommand, TicketCommand};
use quartermaster_core::domain::cluster::restore::RestoreCluster;
use quartermaster_core::domain::cluster::settings::ChangeSettings;
use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::engine::record::Outcome;
use quartermaster_core::domain::refusal::Refusal;
use quartermaster_core::domain::seat::{Checkout, OverflowPolicy, SeatCommand};
use quartermaster_core::domain::time::Moment;
use quartermaster_testkit::assert_durable;
use quartermaster_testkit::world::{DAY_MS, World, seats, system};

const HOUR: u64 = 3_600_000;

fn world() -> World {
    let mut world = World::licensed(100);
    world.run(
        world.admin(),
        Command::InstallLicense { license: Box::new(seats("seats", "review", 2, 4)), replaced: None },
    );
    world
}

fn restore(from: &str, to: &str, node: u64, now: u64, end_tokens: bool) -> Command {
    let address = NodeAddress { name: "new".into(), peer: "h:1".into(), api: "https://h:2".into() };
    let (from, cluster_id, now) = (from.into(), to.into(), Moment(now));
    Command::RestoreCluster(Box::new(RestoreCluster { from, seq: 3, cluster_id, node, address, end_tokens, now }))
}

#[test]
fn a_restored_cluster_has_one_node_and_held_seats_get_one_more_lease() {
    let mut world = world();
    let checkout = SeatCommand::Checkout {
        request: Checkout {
            seat_type: Some("review".into()),
            workers: None,
            overflow_policy: OverflowPolicy::Refuse,
            hash: Some([5; 32]),
            queue: false,
            address: "::1".into(),
            client: "".into(),
        },
        short_lease: false,
    };
    let ticket = CreateTicket { hash: [1; 32], ttl_ms: HOUR };
    let token = |hash| UserCommand::CreateToken {
        user: "admin".into(),
        hash: [hash; 32],
        kind: TokenKind::Api,
        label: "".into(),
        ttl_ms: 9 * DAY_MS,
    };
    for command in [Command::Seat(checkout), Command::Ticket(TicketCommand::Create(ticket)), Command::User(token(7))] {
        assert_matches!(world.run(world.admin(), command), Outcome::Done(_));
    }
    let next = world.ledger.state.nodes.next;

    // The restore happens a day later. Cluster time stands still until it is applied.
    let later = world.now + DAY_MS;
    let outcome = world.run(system(), restore("another", "new-1", next, later, false));
    assert_matches!(outcome, Outcome::Refused(Refusal::OtherCluster { .. }));
    assert_matches!(world.run(world.admin(), restore("7f4c", "x", next, later, false)), Outcome::Refused(_));
    assert_matches!(world.run(system(), restore("7f4c", "new-1", next, later, false)), Outcome::Done(_));
    let again = world.run(system(), restore("7f4c", "new-1", next, later, false));
    assert_matches!(again, Outcome::Done(events) if events.is_empty(), "it is restored once");

    let state = &world.ledger.state;
    assert_eq!((state.cluster_id.as_str(), state.authority().as_str()), ("new-1", "7f4c"));
    let live: Vec<u64> =
        state.nodes.by_id.iter().filter(|(_, node)| node.removed.is_none()).map(|(id, _)| *id).collect();
    assert_eq!((live, state.nodes.next, state.nodes.tickets.len()), (vec![next], next + 1, 0));
    world.now = later;
    world.pass();
    assert_eq!(world.ledger.state.seats.sessions.len(), 1, "its client has not had the chance to send a heartbeat");
    world.now = later + HOUR;
    world.pass();
    assert!(world.ledger.state.seats.sessions.is_empty(), "it had its chance");
    assert_eq!(world.ledger.state.accounts.tokens.len(), 1, "tokens stay");

    let node = world.ledger.state.nodes.next;
    world.run(system(), restore("new-1", "new-2", node, world.now, true));
    let state = &world.ledger.state;
    assert!(state.accounts.tokens.is_empty(), "unless they are to end");
    assert_eq!(state.ancestors.iter().map(|known| known.cluster_id.as_str()).collect::<Vec<_>>(), ["new-1", "7f4c"]);
    assert_durable(state, &world.journal);
}

#[test]
fn a_token_that_is_claimed_after_a_restore_replaces_the_ended_one() {
    let mut world = world();
    let request = Checkout {
        seat_type: Some("review".into()),
        workers: None,
        overflow_policy: OverflowPolicy::Refuse,
        hash: Some([5; 32]),
        queue: false,
        address: "::1".into(),
        client: "".into(),
    };
    world.run(world.admin(), Command::Seat(SeatCommand::Checkout { request, short_lease: false }));
    world.run(system(), restore("7f4c", "new", 2, world.now, true));
    world.run(world.admin(), Command::Seat(SeatCommand::Claim { id: 1, hash: [6; 32] }));

    let state = &world.ledger.state;
    assert_eq!(Vec::from_iter(state.seats.tokens.clone()), [(2, 1)], "only the second token leads to the seat");
    assert_durable(state, &world.journal);
}

#[test]
fn a_standby_keeps_its_mark_until_it_is_promoted_or_rescued() {
    let mut world = world();
    let standbys = |world: &World| {
        assert_durable(&world.ledger.state, &world.journal);
        world.ledger.state.nodes.standbys.iter().copied().collect::<Vec<_>>()
    };
    for _ in 2..=5 {
        let ticket = CreateTicket { hash: [1; 32], ttl_ms: HOUR };
        world.run(world.admin(), Command::Ticket(TicketCommand::CreateStandby(ticket)));
    }
    for node in 2..=4 {
        let address = NodeAddress { name: "s".into(), peer: "h:1".into(), api: "https://h:2".into() };
        world.run(system(), Command::Node(NodeCommand::Join(JoinNode { node, hash: [1; 32], address })));
    }
    assert_eq!(standbys(&world), [2, 3, 4, 5]);

    // All tickets expire, including that of node 5, which has never joined.
    world.now += HOUR;
    world.pass();
    assert_eq!(standbys(&world), [2, 3, 4]);

    world.run(system(), Command::Node(NodeCommand::EndStandby { node: 2 }));
    world.run(system(), restore("7f4c", "new", 3, world.now, false));
    assert_eq!(standbys(&world), [4], "a removed standby keeps its mark for its replacement");
}

#[test]
fn the_first_id_is_known_after_any_number_of_restores() {
    let mut world = world();
    for number in 0..40 {
        let from = world.ledger.state.cluster_id.to_string();
        world.run(system(), restore(&from, &format!("c-{number}"), 100 + number, world.now, false));
    }
    let state = &world.ledger.state;
    assert_eq!((state.authority().as_str(), state.ancestors[0].cluster_id.as_str()), ("7f4c", "c-38"));
    assert_eq!(state.ancestors.len(), 16);
}

#[test]
fn backups_do_not_overlap_and_the_newest_successful_one_counts() {
    let mut world = world();
    let schedule = |every_ms, keep| Command::ChangeSettings {
        settings: ChangeSettings { retention_days: Some(40), ..ChangeSettings::default() },
        schedule: Some(ChangeSchedule { every_ms, keep }),
    };
    assert_matches!(world.run(world.admin(), schedule(Some(5), None)), Outcome::Refused(Refusal::OutOfRange { .. }));
    assert_eq!(world.ledger.state.settings.retention_days, 35, "all or nothing");
    assert_matches!(world.run(world.admin(), schedule(Some(HOUR), Some(3))), Outcome::Done(events) if events.len() == 2);

    let begin = |node| Command::Backup(BackupCommand::Begin { node });
    let began = |outcome: &Outcome| matches!(outcome, Outcome::Done(events) if !events.is_empty());
    assert!(began(&world.run(system(), begin(1))));
    assert!(!began(&world.run(system(), begin(2))), "node 1 is at it");
    let at = Moment(world.now);
    let end = |node, seq, error: &str| {
        Command::Backup(BackupCommand::End(Backup {
            node,
            began: at,
            ended: at,
            seq,
            bytes: 9,
            error: error.into(),
            scheduled: true,
        }))
    };
    world.run(system(), end(1, 5, ""));
    assert!(began(&world.run(system(), begin(2))));
    world.now += MAX_BACKUP_MS;
    assert!(began(&world.run(system(), begin(3))), "node 2 went down");
    world.run(system(), end(3, 0, "disk full"));
    world.run(system(), end(1, 4, ""));
    // An agent may discard a report once every retained backup contains it.
    assert_eq!(world.ledger.state.backups.covered(), None, "three are kept, and one is there");
    for seq in [6, 7, 8] {
        world.run(system(), end(1, seq, ""));
    }
    assert_eq!(world.ledger.state.backups.covered(), Some(6));
    world.run(system(), end(1, 4, ""));
    let backups = &world.ledger.state.backups;
    assert_eq!(backups.good.as_ref().map(|good| good.seq), Some(8));
    assert_eq!(backups.last.as_ref().map(|last| (last.seq, last.ended)), Some((4, Moment(world.now))));
    let beyond = world.run(system(), end(1, 9_000, ""));
    assert_matches!(beyond, Outcome::Refused(Refusal::OutOfRange { .. }));
    assert_durable(&world.ledger.state, &world.journal);
}
