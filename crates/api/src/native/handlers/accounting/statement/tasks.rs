//! Tells an operator how to make a statement final.
//!
//! Each entry that holds `final` becomes a task, and all silent slaves share one. A task words each of the entry's
//! remedies as a command.

use std::collections::{BTreeMap, BTreeSet};

use quartermaster_core::domain::account::user::Right;
use quartermaster_core::domain::accounting::adjustment;
use quartermaster_core::domain::accounting::settlement::{Days, days_of, gaps};
use quartermaster_core::domain::state::State;
use quartermaster_core::domain::usage::day::first_kept;
use quartermaster_core::projection::accounting::entries::{Entry, EntryKind};
use quartermaster_core::projection::accounting::missing_data::{Shortfall, slaves_text};
use quartermaster_core::projection::accounting::remedies::Remedies;
use quartermaster_core::projection::slave::label;
use quartermaster_core::projection::source::one_line;
use quartermaster_presentation::health::{forget_command, option};
use quartermaster_types::duration::DAY_MS;
use quartermaster_types::quantity::human;

use super::super::missing_data;
use super::lists::drop_command;
use crate::native::handlers::Call;
use crate::native::schema::{ClosingStep, ClosingTask, EntryRemedy, MissingReason, RemedyAction, range_text};
use crate::native::views::accounting::{adjust_command, name_of, pool_option, settle_command};

/// Maximum number of slaves in one command.
const MAX_FORGOTTEN: usize = 1_000;

const ADJUST: &[Right] = &[Right::ManageCluster];
const SET: &[Right] = &[Right::ManageCluster, Right::ManageTrust];

/// A step, and the permissions that its command needs.
struct Step {
    text: String,
    command: Option<String>,
    needs: &'static [Right],
}

fn step(text: &str, command: String, needs: &'static [Right]) -> Step {
    Step { text: text.to_owned(), command: Some(command), needs }
}

fn advice(text: &str) -> Step {
    Step { text: text.to_owned(), command: None, needs: &[] }
}

/// Returns the tasks for which the caller may run a command.
pub(super) fn list(call: &Call, entries: &[Entry<'_>], remedies: &mut Remedies<'_>) -> Vec<ClosingTask> {
    let state = &*call.view().state;
    if !call.caller().may(Right::ManageCluster) && !call.caller().may(Right::EditPools) {
        return Vec::new();
    }

    let holding = entries.iter().filter(|entry| entry.holds_final);
    let (silent, others): (Vec<Entry<'_>>, Vec<_>) =
        holding.partition(|entry| remedies.of(entry).iter().any(|remedy| remedy.action == RemedyAction::Forget));
    let tasks = runs(others)
        .into_iter()
        .take(ClosingTask::MAX_LISTED)
        .map(|entry| of_entry(state, &entry, &remedies.of(&entry)));

    let permitted = |(problem, steps): (String, Vec<Step>)| {
        let steps = steps.into_iter().filter(|step| step.needs.iter().all(|right| call.caller().may(*right)));
        let steps: Vec<_> = steps.map(|Step { text, command, .. }| ClosingStep { text, command }).collect();
        steps.iter().any(|step| step.command.is_some()).then_some(ClosingTask { problem, steps })
    };
    tasks.chain(of_silence(state, &silent)).filter_map(permitted).collect()
}

/// Joins the refusals of a slave on consecutive days, because a backlog has one for each report.
fn runs(entries: Vec<Entry<'_>>) -> Vec<Entry<'_>> {
    let mut joined: Vec<Entry<'_>> = Vec::new();
    let mut latest = BTreeMap::new();
    for entry in entries {
        if let EntryKind::Refusal(_) = entry.kind {
            let run = latest.get(&(entry.slave, entry.pool)).and_then(|index| joined.get_mut::<usize>(*index));
            if let Some(run) = run.filter(|run| entry.days.from.0 <= run.days.to.0 + 1) {
                run.days.to = entry.days.to;
                continue;
            }
            latest.insert((entry.slave, entry.pool), joined.len());
        }
        joined.push(entry);
    }
    joined
}

fn of_entry(state: &State, entry: &Entry<'_>, remedies: &[EntryRemedy]) -> (String, Vec<Step>) {
    let Entry { slave, days, kind, .. } = *entry;
    let (name, dates) = (label(state, slave), range_text(days.from.into(), days.to.into()));
    let (problem, first_step) = match kind {
        EntryKind::Missing(shortfall) => {
            let cause = one_line(&missing_data::entry(state, &shortfall).cause());
            (format!("Slave {name} lacks data for {dates}: {cause}."), repair_loss(state, &shortfall))
        }
        EntryKind::Overlap { bytes } => {
            let problem = format!(
                "Up to {} of slave {name} may be counted twice on {dates}. If its agent has estimated the usage, that \
                 can also be too low.",
                human(bytes)
            );
            (problem, compare(state, days, "Compare that day with its others."))
        }
        EntryKind::Refusal(_) => {
            let problem = format!("Late usage of slave {name} for {dates} was refused.");
            (problem, compare(state, days, "See whether those bytes have been billed before."))
        }
        EntryKind::Estimate { bytes } => {
            (format!("Slave {name} has reported again, but estimates still add {} to {dates}.", human(bytes)), None)
        }
    };
    (problem, first_step.into_iter().chain(remedies.iter().flat_map(|remedy| steps(state, entry, remedy))).collect())
}

/// Says how missing data can still arrive.
fn repair_loss(state: &State, shortfall: &Shortfall<'_>) -> Option<Step> {
    Some(match shortfall.reason {
        MissingReason::Gap => return None,
        MissingReason::Missed => advice("Run its script for each of these days with --late."),
        MissingReason::Silent => advice("Look at its host. It can be forgotten once its missed days are settled."),
        _ => {
            let (first, rest) = missing_data::repair(&missing_data::entry(state, shortfall)).split_at(1);
            advice(&format!("{}{rest}.", first.to_uppercase()))
        }
    })
}

fn steps(state: &State, entry: &Entry<'_>, remedy: &EntryRemedy) -> Vec<Step> {
    let Entry { slave, days, .. } = *entry;
    vec![match (remedy.action, remedy.bytes) {
        (RemedyAction::ReportLate, _) => {
            step("Without the script, report each day by hand.", late_report(state, entry), &[Right::ReportUsage])
        }
        (RemedyAction::SetDay, None) => {
            let command = adjust_command(Days::only(days.from), &option("--slave", slave), "--set SIZE");
            step("If you know the right figure for a whole day, set it.", command, SET)
        }
        (RemedyAction::SetDay, Some(bytes)) => {
            let pool = name_of(state, entry.pool).map_or_default(|pool| format!(" {}", option("--pool", &pool)));
            let whose = option("--slave", slave) + &pool;
            let command = adjust_command(Days::only(days.from), &whose, &format!("--set {bytes}B"));
            step("If they have not, set each day to the sum of its figure and what was refused.", command, SET)
        }
        (RemedyAction::AddToPool | RemedyAction::SubtractFromPool, _) => return adjust_pool(state, entry, remedy),
        (RemedyAction::DropEstimate, _) => {
            step("If all of its usage has arrived, drop the rest.", drop_command(slave, days), SET)
        }
        (RemedyAction::Accept, _) => step("Or accept it.", settle_command(slave, days), ADJUST),
        // The silent slaves share one task.
        _ => return Vec::new(),
    }]
}

/// Returns the command that reports the first of a script's missed days.
fn late_report(state: &State, entry: &Entry<'_>) -> String {
    let day = entry.days.from;
    let mut epochs = state.slaves.get(entry.slave).into_iter().flat_map(|slave| &slave.epochs);
    let epoch = epochs.rfind(|epoch| gaps(epoch).any(|gap| gap.first > 0 && days_of(*gap).contains(day)));
    let epoch =
        epoch.filter(|epoch| !epoch.name.is_empty()).map(|epoch| format!(" {}", option("--epoch", &epoch.name)));

    // The middle of the day lies within it whatever the time zone, and despite daylight saving time.
    let days_ago = u64::from(state.calendar.today.0.saturating_sub(day.0));
    let noon = state.calendar.starts[0].minus_ms(days_ago * DAY_MS).plus_ms(DAY_MS / 2);
    format!(
        "quartermaster usage report --late {}{} --sequence {} --time {noon} --bytes SIZE",
        option("--slave", entry.slave),
        epoch.unwrap_or_default(),
        day.0
    )
}

fn compare(state: &State, Days { from, to }: Days, text: &str) -> Option<Step> {
    let history = format!("quartermaster usage history --by slave --from {} --to {to}", from.back(1));
    (from >= first_kept(state)).then(|| step(text, history, &[Right::View]))
}

/// Returns the steps that change a pool's day. An adjustment never accumulates, so an earlier one is replaced by the sum.
fn adjust_pool(state: &State, entry: &Entry<'_>, remedy: &EntryRemedy) -> Vec<Step> {
    let (day, pool) = (entry.days.from, pool_option(name_of(state, entry.pool).as_deref()));
    let command = |change: &str| adjust_command(Days::only(day), &pool, change);
    let Some(bytes) = remedy.bytes else {
        let change = if remedy.action == RemedyAction::AddToPool { "--add SIZE" } else { "--subtract SIZE" };
        return vec![step("If you know by how much a day is wrong, adjust its pool.", command(change), ADJUST)];
    };

    let earlier = adjustment::of_pool(state, day, entry.pool).find(|earlier| earlier.target.index.is_none());
    let sum = earlier.map_or(0, |earlier| earlier.bytes).saturating_add_unsigned(bytes);
    let change = format!("{} {}B", if sum < 0 { "--subtract" } else { "--add" }, sum.unsigned_abs());
    let undo =
        earlier.map(|_| step("To bill them, first remove the pool's earlier adjustment.", command("--undo"), ADJUST));
    undo.into_iter()
        .chain([step("Adjust each day of the pool by all that it lacks.", command(&change), ADJUST)])
        .collect()
}

/// Returns one task for all of these silent slaves.
fn of_silence(state: &State, entries: &[Entry<'_>]) -> Option<(String, Vec<Step>)> {
    let named = slaves_text(entries.iter().map(|entry| label(state, entry.slave)))?;
    let days = entries.iter().map(|entry| entry.days);
    let days = days.reduce(|all, days| Days { from: all.from.min(days.from), to: all.to.max(days.to) })?;

    let slaves: BTreeSet<&str> = entries.iter().map(|entry| entry.slave).collect();
    let forget = format!("quartermaster {}", forget_command(slaves.iter().copied().take(MAX_FORGOTTEN)));

    let accept = adjust_command(days, "--slave SLAVE", "--add 0B");
    let steps = vec![
        advice("Look at each host. If its agent starts again, it delivers what it has measured."),
        step(
            "Forget the retired ones. First remove the hosts that will return from this command.",
            forget,
            &[Right::EditPools],
        ),
        step("If you cannot wait for a host that will return, accept its days.", accept, ADJUST),
    ];
    Some((format!("Reports of {named} have stopped."), steps))
}
