//! The rules of the license master. `decide` turns an intent into events or a refusal, and `evolve` applies the events.
//! The [`engine`] calls them, [`command`] describes what can be requested, and [`stored`] has the layouts on disk. The
//! other directories each hold one subject.
//!
//! An *intent* is a command together with a unique id and its sender, the *actor*. An entry of the Raft log is a
//! *batch* of intents, and its *stamp* is the time that the leader has put on it. The outcome of each intent becomes a
//! *record* in the journal. A *refusal* is the decision not to carry out a command.
//!
//! The rules are deterministic: no clock, randomness, I/O, async, floats, hash-map order or vendor terms. The same log
//! gives the same state on every node, even when it is replayed years later.
//!
//! The *rules version* (`state.rules`) selects the logic with which all nodes decide writes. An upgrade raises it only
//! once all members support the new version, so it may be older than the latest that this build knows.
//!
//! By convention, a function named after a command, such as `pool::create`, decides that command. Its past-tense
//! counterpart, `pool::created`, applies the resulting event. Usage reports are counted in `usage`.
//!
//! Each module defines the terms of its subject, which the other modules and crates use without explanation:
//!
//! - [`account`]: logins, tokens and rights, and in [`account::oidc`], providers, people and trust rules;
//! - [`accounting`]: statements, adjustments, corrections and notices;
//! - [`engine`]: audit and bulk records, their hash chains, and idempotency keys;
//! - [`gate`]: gates, counters and check-ins;
//! - [`license`]: terms, series, groups, sites and violations;
//! - [`pool`]: patterns and orphans;
//! - [`seat`]: workers, bound types, principals and the tokens of limits, and in [`seat::cover`], seat proofs;
//! - [`slave`]: GUIDs, epochs and the parts of a usage report;
//! - [`source`]: sources, meters, features, readings and verdicts;
//! - [`stored`]: checkpoints of the state;
//! - [`usage`]: closed and final days, and late usage.

// Adding an enum variant must cause a compile error everywhere that it needs to be handled.
#![warn(clippy::wildcard_enum_match_arm)]

pub mod account;
pub mod accounting;
pub mod cluster;
pub mod command;
pub mod engine;
pub mod event;
pub mod fair_use;
pub mod gate;
pub mod job;
pub mod license;
mod limits;
pub mod name;
pub mod objects;
pub mod pool;
pub mod refusal;
pub mod rules;
pub mod seat;
pub mod slave;
pub mod source;
pub mod state;
pub mod stored;
pub mod time;
pub mod usage;
pub mod version;

use cluster::node::{NodeCommand, TicketCommand};
use command::{Command, CommandKind, Intent};
use engine::record::Decision;
use event::Event;
use refusal::Refusal;
use state::State;
use time::Stamp;

/// Returns the events for deadlines up to `stamp`, and the kind of record to store them in. Handles at most `budget`
/// deadlines, so call it repeatedly until it returns `None` or the budget is spent. [`decide`] takes overdue deadlines
/// into account even before they are recorded.
#[must_use]
pub fn pass_time(state: &State, stamp: &Stamp, budget: usize) -> Option<(CommandKind, Vec<Event>)> {
    engine::deadline::next(state, stamp, budget)
}

/// Decides which events follow from an intent, without changing the state. The caller has checked the actor's rights.
///
/// # Errors
/// Returns an error if a rule refuses the intent.
pub fn decide<'a>(state: &State, stamp: &Stamp, intent: &'a Intent) -> Result<Decision<'a>, Refusal> {
    decide_command(state, stamp, intent, &intent.command)
}

fn decide_command<'a>(
    state: &State,
    stamp: &Stamp,
    intent: &Intent,
    command: &'a Command,
) -> Result<Decision<'a>, Refusal> {
    let actor = &intent.actor;
    let with_acceptance = |events| license::acceptance::carry_over(state, events);
    let events = match command {
        Command::InitCluster(init) => cluster::init(state, stamp, init),
        Command::ChangeSettings { settings, schedule } => {
            // This decides the general settings as well as the backup schedule.
            cluster::backup::change(state, settings, schedule.unwrap_or_default())
        }
        Command::AdoptRules { rules } => cluster::legacy::adopt(state, *rules),
        Command::TrustKey(key) => license::issuer_key::trust(state, key),
        Command::DistrustKey { key } => license::issuer_key::distrust(state, key),
        Command::InstallLicense { license, replaced: None } => license::install(state, license).map(with_acceptance),
        Command::InstallLicense { license, replaced: Some(replaced) } => {
            license::replacement::decide(state, license, replaced).map(with_acceptance)
        }
        Command::RemoveLicense { license } => license::remove(state, license),
        Command::AcceptExpiry { licenses, undo, short } => {
            license::acceptance::decide(state, &actor.user, licenses, *undo, short.as_ref())
        }
        Command::GrantBuiltin { grant } => license::grant(state, *grant),
        Command::ActivateGroup { group } => license::stack::activate(state, group),
        Command::CreatePool(create) => pool::create(state, actor, create),
        Command::EditPool(edit) => pool::edit(state, actor, edit),
        Command::DeletePool { pool } => pool::delete(state, pool),
        Command::MoveSlaves(request) => pool::move_slaves(state, request),
        Command::ReportUsage { reports } => return usage::count_reports(state, actor, reports),
        Command::ReportLateUsage { reports, is_from_agent } => {
            usage::backlog::count(state, actor, reports, *is_from_agent)
        }
        Command::EditSlave(edit) => slave::edit(state, edit),
        Command::ForgetSlave { slave } => slave::forget(state, slave),
        Command::User(command) => account::decide(state, intent, command),
        Command::Ticket(TicketCommand::Create(create)) => cluster::node::create_ticket(state, create),
        Command::Ticket(TicketCommand::CreateStandby(create)) => cluster::node::create_standby_ticket(state, create),
        Command::Ticket(TicketCommand::Revoke { node }) => cluster::node::revoke_ticket(state, *node),
        Command::Node(NodeCommand::Join(join)) => cluster::node::join(state, join),
        Command::Node(NodeCommand::EndStandby { node }) => Ok(cluster::node::end_standby(state, *node)),
        Command::Node(NodeCommand::Request { node, change }) => cluster::node::request(state, *node, change),
        Command::Node(NodeCommand::Remove { node }) => cluster::node::remove(state, *node),
        Command::Node(NodeCommand::Update { node, address }) => cluster::node::update(state, *node, address),
        Command::Mark => Ok(vec![Event::StateMarked]),
        Command::Seat(command) => seat::decide(state, stamp, intent, command),
        Command::Job(command) => job::decide(state, actor, command),
        Command::ReplaceLicense(request) => license::in_force::replace(state, request).map(with_acceptance),
        Command::StartGrant(request) => license::in_force::start(state, request),
        Command::RevokeLicense { license, series } => license::revocation::revoke(state, license, *series),
        Command::SetPolicy { policy, choice } => cluster::policy::set(state, *policy, *choice),
        Command::UpgradeRules { rules } => Ok(cluster::upgrade(state, *rules)),
        Command::SetTime(set) => cluster::time::set(state, set),
        Command::Backup(command) => cluster::backup::decide(state, command),
        Command::RestoreCluster(restore) => cluster::restore::restore(state, restore),
        Command::Gate(command) => gate::decide(state, actor, command),
        Command::AdjustUsage(request) => accounting::adjustment::adjust(state, request),
        Command::UndoAdjustment(request) => accounting::adjustment::undo(state, request),
        Command::SettleUsage(request) => accounting::settlement::settle(state, request),
        Command::CorrectUsage(request) => accounting::correction::correct(state, &actor.user, request),
        Command::DropEstimates(request) => accounting::correction::drop_estimates(state, &actor.user, request),
        Command::AcceptLosses(request) => accounting::acceptance::accept(state, &actor.user, request),
        Command::ReopenLosses(request) => accounting::acceptance::reopen(state, request),
        Command::ReportNotices(request) => accounting::notice::report(state, &actor.user, request),
        Command::Source(command) => source::decide(state, actor, command),
        // The inner command is decided first, so that its "not found" can take precedence over a failed condition.
        Command::Conditional(inner) => return inner.check(state, decide_command(state, stamp, intent, &inner.command)),
    };
    events.map(Decision::from)
}

/// Applies one event to the state, whose time must already be that of the event's record. This cannot fail, because the
/// decision was made when the event was written.
#[expect(clippy::too_many_lines, reason = "one arm for each event")]
pub fn evolve(state: &mut State, event: &Event) {
    match event {
        Event::ClusterInitialized { cluster_id, name, settings, calendar, rules } => {
            cluster::initialized(state, cluster_id, name, settings, calendar, *rules);
        }
        Event::SettingsChanged { settings } => state.settings = settings.clone(),
        Event::RulesAdopted { rules } => cluster::upgraded(state, *rules),
        Event::KeyTrusted { key } => license::issuer_key::trusted(state, key),
        Event::KeyDistrusted { key } => license::issuer_key::distrusted(state, key),
        Event::LicenseInstalled { license } => license::installed(state, license),
        Event::LicenseRemoved { license } => license::removed(state, license),
        Event::LicenseStarted { license } => license::started(state, license),
        Event::LicenseExpired { license } => license::expired(state, license),
        Event::ExpiryAccepted { license, acceptance } => {
            state.licensing.acceptances.insert(*license, acceptance.clone());
        }
        Event::ShortagesRecorded { license, short } => {
            license::acceptance::shortages_recorded(state, license, short.clone())
        }
        Event::AcceptanceWithdrawn { license } => drop(state.licensing.acceptances.remove(license)),
        Event::WarningsReset { stack, through } => license::stack::warnings_reset(state, stack, *through),
        Event::GroupActivated { group } => license::stack::activated(state, group),
        Event::PoolCreated { uid, name, stack, quota, members, description, fixed } => {
            let pool = pool::Pool::new(*uid, name, stack, *quota, members, description, state.now);
            pool::created(state, pool::Pool { fixed: *fixed, ..pool });
        }
        Event::PoolEdited { name, quota, members, description } => {
            pool::edited(state, name, *quota, members, description)
        }
        Event::PoolOwnerSet { pool, owner } => pool::owner::assigned(state, pool, owner.as_ref()),
        Event::PoolDeleted { name } => pool::deleted(state, name),
        Event::ReportCounted(report) => usage::apply::apply_reports(state, &[report.into()]),
        Event::LateUsageReported(late) => usage::backlog::reported(state, late),
        Event::GapClosed { slave, epoch, range } => usage::apply::gap_closed(state, slave, epoch, *range),
        Event::EpochClosed { slave, epoch } => usage::apply::epoch_closed(state, slave, epoch),
        Event::DayClosed(closed) => day_closed(state, closed),
        Event::CalendarChanged { calendar } => state.calendar = *calendar,
        Event::SlaveEdited { slave, label } => slave::edited(state, slave, label),
        Event::SlaveForgotten { slave } => {
            accounting::silence::close(state, slave);
            slave::forgotten(state, slave);
        }
        Event::UserPut { name, user } => account::user_put(state, name, user),
        Event::UserBound { name, source } => account::scope::source_set(state, name, source.as_ref()),
        Event::Oidc(event) => account::oidc::evolve(state, event),
        Event::UserDeleted { name } => account::user_deleted(state, name),
        Event::RolePut { name, rights, builtin } => account::role_put(state, name, rights, *builtin),
        Event::RoleDeleted { name } => drop(state.accounts.roles.remove(name)),
        Event::TokenPut { token } => account::token_put(state, token.clone()),
        Event::TokensEnded { ids } => {
            account::tokens_ended(state, ids);
            seat::tokens_ended(state, ids);
        }
        Event::TokensUsed { ids } => account::token_use::recorded(state, ids),
        Event::LockedOut { user, address, until } => account::locked_out(state, user, address, *until),
        Event::LocksEnded { locks } => account::locks_ended(state, locks),
        Event::AdminReset { request } => _ = state.accounts.admin_resets.insert(*request),
        Event::UserUnlocked { name } => state.accounts.locks.unlock(name, state.heads.seq),
        Event::TicketCreated { ticket } => cluster::node::ticket_created(state, ticket),
        Event::TicketsEnded { nodes } => cluster::node::tickets_ended(state, nodes),
        Event::NodeJoined { node, address } => cluster::node::joined(state, *node, address),
        Event::StandbySet { node, is_standby } => cluster::node::standby_set(state, *node, *is_standby),
        Event::NodeRemoved { node } => cluster::node::removed(state, *node),
        Event::DaySettled { day, totals } => accounting::withdrawal::day_settled(state, *day, totals),
        Event::StateMarked | Event::NodeChangeRequested(_) => {}
        Event::Seat(event) => seat::evolve(state, event),
        Event::UserGroupPut { name, roles } => account::user_group::put_roles(state, name, roles),
        Event::UserGroupMembers { name, joined, left } => account::user_group::members_moved(state, name, joined, left),
        Event::UserGroupDeleted { name } => account::user_group::deleted(state, name),
        Event::Gate(event) => gate::evolve(state, event),
        Event::UsageAdjusted(adjustment) => accounting::adjustment::adjusted(state, adjustment),
        Event::UsageSettled(event) => accounting::settlement::settled(state, event),
        Event::UsageCorrected(event) => accounting::correction::corrected(state, event),
        Event::EstimatesDropped(event) => accounting::correction::estimates_dropped(state, event),
        Event::LossesAccepted(event) => accounting::acceptance::accepted(state, event),
        Event::LossesReopened(event) => accounting::acceptance::reopened(state, event),
        Event::Notice(event) => accounting::notice::evolve(state, event),
        Event::Source(event) => source::evolve(state, event),
        Event::RefusalsCounted(count) => fair_use::repeats::counted(state, count),
        Event::Job(event) => job::evolve(state, event),
        Event::LicenseRevoked { license, series } => license::revocation::revoked(state, license, series.as_ref()),
        Event::PolicySet { policy, choice } => _ = state.policies.insert(*policy, *choice),
        Event::TimeSet { to, calendar, wrong } => cluster::time::was_set(state, *to, calendar, *wrong),
        Event::Backup(event) => cluster::backup::evolve(state, event),
        Event::ClusterRestored(restored) => cluster::restore::restored(state, restored),
    }
    license::warning::refresh_after(state, event);
}

fn day_closed(state: &mut State, closed: &event::DayClosed) {
    gate::day_closed(state);
    seat::history::keep_counts(state);
    accounting::seats::close_day(state, &closed.calendar);
    accounting::demand::close_day(state);
    accounting::lost::close_day(state, &closed.calendar);
    usage::day::closed(state, closed);
    accounting::acceptance::forget_old(state);
    accounting::adjustment::forget_old(state);
    accounting::correction::forget_old(state);
    accounting::features::forget_old(state);
    accounting::late_usage::forget_old(state);
    accounting::notice::forget_old(state);
    accounting::settlement::forget_old(state);
    accounting::silence::forget_old(state);
    accounting::forgotten::forget_old(state);
    seat::day_closed(state, closed.day);
}
