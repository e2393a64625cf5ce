//! Settles cluster time before requests are judged by it. Every node asks the voters' clocks for itself, because its
//! leader may run an earlier release, which serves first and steps later.

use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use quartermaster_core::domain::command::{Command, Intent};
use tokio::time::{Instant, sleep, timeout};

use super::clock::{self, Clocks, FREE_STEP_MS, Reading, TimeStatus};
use super::members::system;
use super::time::{majority, must_be_set};
use crate::ignore;
use crate::node::shared::Shared;
use crate::node::stats;
use crate::peers::messages::{PeerCall, PeerReply};

/// How often the clocks are asked, and how often at most a follower asks for a stamp.
const INTERVAL: Duration = Duration::from_secs(1);
/// How often the clocks are asked while requests wait.
const RETRY: Duration = Duration::from_millis(20);
/// How long a peer may take to respond.
const TIMEOUT: Duration = Duration::from_secs(2);
/// How long a node with a leader waits for missing clocks that could still make a majority.
const MAJORITY_TIMEOUT: Duration = Duration::from_secs(5);
/// How often the log repeats that cluster time stays wrong.
const WARN_AGAIN: Duration = Duration::from_secs(3_600);

/// The status of cluster time, for a request. If the request has to wait, time is settled at once.
pub(crate) fn status(shared: &Shared) -> TimeStatus {
    let status = shared.clock.status(shared.leads());
    if matches!(status, TimeStatus::Unasked | TimeStatus::Behind) {
        shared.clock.awaited.notify_one();
    }
    status
}

/// Whether linearizable reads may be answered.
pub(crate) fn allows_reads(shared: &Shared) -> bool {
    matches!(status(shared), TimeStatus::InSync | TimeStatus::MustBeSet)
}

/// Whether an encoded intent is refused while time must be set, because it would count on the wrong license day.
pub(crate) fn needs_right_time(intent: &[u8]) -> bool {
    Intent::decode(intent).is_ok_and(|intent| counts_on_a_day(&intent, &intent.command))
}

fn counts_on_a_day(intent: &Intent, command: &Command) -> bool {
    match command {
        Command::Conditional(conditional) => counts_on_a_day(intent, &conditional.command),
        Command::ReportUsage { .. }
        | Command::Seat(_)
        | Command::Job(_)
        | Command::InstallLicense(_)
        | Command::RemoveLicense { .. }
        | Command::ReplaceLicense(_)
        | Command::RevokeLicense { .. }
        | Command::StartGrant(_)
        | Command::DistrustKey { .. }
        | Command::TrustKey(_)
        | Command::ActivateGroup { .. }
        | Command::CreatePool(_)
        | Command::EditPool(_)
        | Command::MoveSlaves(_)
        | Command::Source(_)
        | Command::DeletePool { .. } => true,
        // A new cluster grants its built-in licenses before it serves.
        Command::GrantBuiltin { .. } => intent.actor != system(),
        Command::InitCluster(_)
        | Command::RestoreCluster(_)
        | Command::SetTime(_)
        | Command::AdoptRules { .. }
        | Command::UpgradeRules { .. }
        | Command::Ticket(_)
        | Command::Node(_)
        | Command::User(_)
        | Command::Mark
        | Command::Backup(_)
        | Command::ChangeSettings(_)
        | Command::ChangeSchedule { .. }
        | Command::SetPolicy { .. }
        | Command::EditSlave(_)
        | Command::ForgetSlave { .. } => false,
    }
}

/// Keeps asking the clocks, and has the step made that they call for.
pub(crate) async fn run(shared: Arc<Shared>) {
    let (mut waits_since, mut stamped, mut warned) = (Instant::now(), None, None);
    loop {
        let when = Reading::now();
        let (clocks, is_final) = ask(&shared).await;
        let known = shared.clock.clocks();
        if known.is_some() || stats::quorum_lost(&shared).is_some() {
            waits_since = Instant::now();
        }
        // An agreement outlasts the absence of those who agreed.
        if is_final
            || known.map_or(waits_since.elapsed() > MAJORITY_TIMEOUT, |known| !matches!(known, Clocks::Agree(_)))
        {
            shared.clock.note(clocks, when);
        }
        let leader = shared.leadership.borrow().leader;
        match (shared.clock.status(shared.leads()), leader) {
            (TimeStatus::Behind, Some(leader)) if leader == shared.node => shared.proposals.tick(),
            (TimeStatus::Behind, Some(leader)) if is_due(&mut stamped, INTERVAL) => {
                shared.clock.abandon_step(&shared.published.newest().state);
                ask_for_stamp(&shared, leader).await;
            }
            _ => {}
        }
        if let Some(problem) = problem(&shared).filter(|_| shared.leads() && is_due(&mut warned, WARN_AGAIN)) {
            tracing::warn!(cluster = %shared.clock.now(), clock = %clock::wall(), "{problem}");
        }
        sleep(RETRY).await;
        ignore(timeout(INTERVAL, shared.clock.awaited.notified()).await);
    }
}

/// Whether something that is done once in an `interval` is to be done now.
fn is_due(last: &mut Option<Instant>, interval: Duration) -> bool {
    let is_due = last.is_none_or(|last| last.elapsed() >= interval);
    if is_due {
        *last = Some(Instant::now());
    }
    is_due
}

/// Asks the voters' clocks until a majority agrees. Also returns whether further responses could change nothing.
async fn ask(shared: &Shared) -> (Clocks, bool) {
    let voters: Vec<u64> = shared.published.newest().membership.voter_ids().collect();
    let mut responses: FuturesUnordered<_> = voters.iter().map(|&node| clock_ahead_ms(shared, node)).collect();
    let mut clocks = vec![None; voters.len()];
    while let Some(clock) = responses.next().await {
        clocks[responses.len()] = clock;
        if let Some(ahead) = majority(&clocks) {
            return (Clocks::Agree(ahead), true);
        }
    }
    let no_earlier = clocks.iter().flatten().filter(|ahead| **ahead >= -FREE_STEP_MS.cast_signed()).count();
    let said = if no_earlier * 2 > clocks.len() { Clocks::NoEarlier } else { Clocks::Disagree };
    (said, !clocks.is_empty() && !clocks.contains(&None))
}

/// A node's wall clock minus this node's.
async fn clock_ahead_ms(shared: &Shared, node: u64) -> Option<i64> {
    if node == shared.node {
        return Some(0);
    }
    let deadline = Instant::now() + TIMEOUT;
    let Ok(PeerReply::Status(status)) = shared.peers.call(node, PeerCall::Status, deadline).await else { return None };
    // A process that was stopped finds old responses.
    (Instant::now() <= deadline).then(|| status.wall_ms.saturating_sub_unsigned(clock::wall().0))
}

/// Has the leader write a record, which shows its time. A quiet cluster would write none for an hour.
async fn ask_for_stamp(shared: &Shared, leader: u64) {
    let rules = shared.published.newest().state.rules;
    let mark = Intent::encode_parts(rules, shared.waiters.next_id(), &system(), None, &Command::Mark, None);
    ignore(shared.peers.call(leader, PeerCall::Propose { intents: vec![mark] }, Instant::now() + TIMEOUT).await);
}

/// What an operator has to do about the clocks.
fn problem(shared: &Shared) -> Option<&'static str> {
    let Clocks::Agree(ahead) = shared.clock.clocks()? else {
        return Some("the clocks of no majority of nodes agree, so cluster time may be wrong: correct the clocks");
    };
    if must_be_set(shared.clock.behind_ms().saturating_add(ahead), shared.published.newest().state.rules) {
        return Some("cluster time is far from the clocks: correct them, or run `quartermaster cluster time --accept`");
    }
    (ahead.unsigned_abs() > FREE_STEP_MS).then_some("this node's clock is far from those of a majority: correct it")
}
