//! *Messages* tell operators about a current problem with a license, stack, pool or slave. They are computed from the
//! state, and have the same ids on every node.
//!
//! Messages are not stored. Each request scans the state for their *causes*, such as a pool that is over its quota, and
//! builds a text for those that it returns. An id is a hash of what the message is about, so it can serve as a cursor
//! for paging.
//!
//! An *allowance* is anything of which licenses grant an amount.

mod ranking;

use std::cell::LazyCell;
use std::cmp::Reverse;

use hex::FromHex as _;
use quartermaster_types::duration::{self, DAY_MS};
use quartermaster_types::license_name::product;
use quartermaster_types::quantity::{counted, used_of};

pub use self::ranking::{URGENT_DAYS, worst};
use crate::codec::sha256::sha256;
use crate::domain::gate::enforcement::{self, GateState};
use crate::domain::license::allowance::Allowance;
use crate::domain::license::stack::Stack;
use crate::domain::license::{License, LicenseId, warning};
use crate::domain::name::{Name, SlaveId};
use crate::domain::pool::{self, Pool, PoolHistory};
use crate::domain::slave::transient;
use crate::domain::state::State;
use crate::domain::time::{Day, Moment};
use crate::projection::license::expiry::{
    Coverage, LOCKOUT, Loss, ending, ends_in_lockout, expiry, has_ended, notice_start, shortened,
};
use crate::projection::license::licensed_use::{Excess, Grantors, exceeded};
use crate::projection::license::name::name_and_id;
use crate::projection::license::recent_use::Shortage;
use crate::projection::slave::search;

/// Number of days for which a warning is shown as a message.
pub const MESSAGE_DAYS: u32 = 14;

/// The category of a message: the six that vendor clients know, and four of our own.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Category {
    /// A warning for a day that was closed.
    LicenseWindow,
    /// A pool is over its quota today.
    PoolOverQuota,
    /// A stack is over its quota today.
    StackOverQuota,
    /// A slave is in no pool.
    OrphanSlave,
    /// A pool has slaves with warnings.
    PoolWarningCount,
    /// A pool has slaves in violation.
    PoolViolatedSlaveCount,
    /// A license expires soon, which will reduce an allowance.
    LicenseExpiring,
    /// An installed license has expired, and no other license replaces it.
    LicenseExpired,
    /// Usage exceeds a license limit.
    LimitExceeded,
    /// An agent has closed a pool's gate.
    PoolGateClosed,
}

impl Category {
    /// All categories.
    pub const ALL: [Category; 10] = [
        Category::LicenseWindow,
        Category::PoolOverQuota,
        Category::StackOverQuota,
        Category::OrphanSlave,
        Category::PoolWarningCount,
        Category::PoolViolatedSlaveCount,
        Category::LicenseExpiring,
        Category::LicenseExpired,
        Category::LimitExceeded,
        Category::PoolGateClosed,
    ];

    /// Returns the name used in responses.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Category::LicenseWindow => "license_window",
            Category::PoolOverQuota => "pool_over_quota",
            Category::StackOverQuota => "stack_over_quota",
            Category::OrphanSlave => "orphan_slave",
            Category::PoolWarningCount => "pool_warning_count",
            Category::PoolViolatedSlaveCount => "pool_violated_slave_count",
            Category::LicenseExpiring => "license_expiring",
            Category::LicenseExpired => "license_expired",
            Category::LimitExceeded => "limit_exceeded",
            Category::PoolGateClosed => "pool_gate_closed",
        }
    }

    /// Returns the severity. Anything that can still be corrected before midnight is `INFO`.
    #[must_use]
    pub const fn severity(self) -> &'static str {
        match self {
            Category::PoolOverQuota | Category::StackOverQuota => "INFO",
            Category::LicenseWindow
            | Category::OrphanSlave
            | Category::PoolWarningCount
            | Category::LimitExceeded
            | Category::PoolGateClosed
            | Category::LicenseExpiring => "WARN",
            Category::PoolViolatedSlaveCount | Category::LicenseExpired => "ERROR",
        }
    }
}

/// A message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MessageView {
    /// 32 hexadecimal digits, the same for the same message on all nodes.
    pub id: String,
    pub category: Category,
    /// Time from which the message applies.
    pub created: Moment,
    /// The text in the wording that vendor clients expect. Some texts only make sense next to their pool or stack.
    pub description: String,
    /// The text for human readers, which names its subject and rounds volumes and times.
    pub plain: String,
    /// The pool; empty if none.
    pub pool: Name,
    /// The slave; empty if none.
    pub slave: Name,
    /// The stack; empty if none.
    pub stack: Name,
    pub license: Option<LicenseId>,
}

/// Returns all messages: pools, then stacks, then licenses, then limits, then orphans.
pub fn messages(state: &State) -> impl Iterator<Item = MessageView> + '_ {
    messages_after(state, &Category::ALL, None)
}

/// Returns the messages of these categories, starting after the one with this id.
pub fn messages_after<'a>(
    state: &'a State,
    categories: &'a [Category],
    after: Option<&str>,
) -> impl Iterator<Item = MessageView> + use<'a> {
    let mut causes = causes(state, categories);
    if let Some(after) = after.map(|text| <[u8; 16]>::from_hex(text).ok()) {
        // Messages have no index, so those of earlier pages are skipped one by one. `find` consumes the causes up to
        // and including `after`, or all of them if that id is invalid or unknown.
        causes.find(|cause| after.is_some_and(|after| cause.id(state) == after));
    }
    causes.map(|cause| cause.view(state))
}

/// Returns the message with this id.
#[must_use]
pub fn message(state: &State, id: &str) -> Option<MessageView> {
    let id = <[u8; 16]>::from_hex(id).ok()?;
    causes(state, &Category::ALL).find(|cause| cause.id(state) == id).map(|cause| cause.view(state))
}

/// Returns the causes of all messages except those about single past days, the most severe category first.
pub fn current_causes(state: &State) -> impl Iterator<Item = Cause<'_>> {
    let limits = exceeded(state).map(Cause::Exceeded);
    let mut causes: Vec<_> = open_day(state).chain(ending_licenses(state)).chain(limits).collect();
    causes.sort_by_key(|cause| cause.category().rank());
    causes.into_iter().chain(orphans(state))
}

/// Returns the past expiries that no longer warn although nobody has accepted them, the newest first.
pub fn old_expiries(state: &State) -> impl Iterator<Item = Cause<'_>> {
    let mut ended: Vec<_> =
        state.licensing.licenses.values().filter(|license| license.ends(state) <= state.now).collect();
    ended.sort_by_key(|license| Reverse(license.expires));

    let coverage = LazyCell::new(|| Coverage::new(state));
    ended.into_iter().filter_map(move |license| {
        let losses = coverage.losses(license);
        let is_old =
            !losses.is_empty() && coverage.acceptance(license).is_none() && coverage.warned_losses(license).is_empty();
        is_old.then_some(Cause::Expired(license, losses))
    })
}

/// The cause of a message. There may be hundreds of thousands, so ids and texts are built only when needed.
pub enum Cause<'a> {
    Warned(&'a PoolHistory, Day),
    PoolOver { pool: &'a Pool, quota: u64 },
    Warnings { pool: &'a Pool, warnings: usize },
    Violating { pool: &'a Pool, slaves: u64, end: Option<Day> },
    StackOver(&'a Stack),
    Expiring(&'a License, Vec<Loss<'a>>, Option<Shortage<'a>>),
    Expired(&'a License, Vec<Loss<'a>>),
    Exceeded(Excess<'a>),
    Orphan(&'a SlaveId),
    GateClosed(&'a Pool),
}

/// Returns the causes in these categories, in the order of [`messages`].
fn causes<'a>(state: &'a State, categories: &'a [Category]) -> impl Iterator<Item = Cause<'a>> {
    // Each part is computed only when the iterator reaches it, because a page may be full before then. `if_requested`
    // yields the state once or not at all, so that `flat_map` defers or skips the scan.
    let if_requested = |category: Category| categories.contains(&category).then_some(state).into_iter();
    let closed = if_requested(Category::LicenseWindow).flat_map(closed_days);
    let current = std::iter::once(state)
        .flat_map(|state| open_day(state).chain(ending_licenses(state)))
        .filter(|cause| categories.contains(&cause.category()));
    let limits = if_requested(Category::LimitExceeded).flat_map(exceeded).map(Cause::Exceeded);
    let orphans = if_requested(Category::OrphanSlave).flat_map(orphans);

    closed.chain(current).chain(limits).chain(orphans)
}

impl<'a> Cause<'a> {
    const fn category(&self) -> Category {
        match self {
            Cause::Warned(..) => Category::LicenseWindow,
            Cause::PoolOver { .. } => Category::PoolOverQuota,
            Cause::Warnings { .. } => Category::PoolWarningCount,
            Cause::Violating { .. } => Category::PoolViolatedSlaveCount,
            Cause::StackOver(_) => Category::StackOverQuota,
            Cause::Expiring(..) => Category::LicenseExpiring,
            Cause::Expired(..) => Category::LicenseExpired,
            Cause::Exceeded(_) => Category::LimitExceeded,
            Cause::Orphan(_) => Category::OrphanSlave,
            Cause::GateClosed(_) => Category::PoolGateClosed,
        }
    }

    /// Returns the message's pool, slave and stack, each of which may be empty.
    fn names(&self) -> [&'a str; 3] {
        match *self {
            Cause::Warned(history, _) => [&history.name, "", &history.stack],
            Cause::PoolOver { pool, .. }
            | Cause::Warnings { pool, .. }
            | Cause::Violating { pool, .. }
            | Cause::GateClosed(pool) => [&pool.name, "", &pool.stack],
            Cause::StackOver(stack) => ["", "", &stack.id],
            Cause::Expiring(license, ..) | Cause::Expired(license, _) => {
                ["", "", license.meters().next().map_or("", |meter| &meter.stack)]
            }
            Cause::Exceeded(_) => [""; 3],
            Cause::Orphan(slave) => ["", slave, ""],
        }
    }

    const fn license(&self) -> Option<LicenseId> {
        if let Cause::Expiring(license, ..) | Cause::Expired(license, _) = self { Some(license.id) } else { None }
    }

    /// Returns the message's id. For a license, it is derived from the license's id, the only property that is always
    /// unique.
    fn id(&self, state: &State) -> [u8; 16] {
        let category = self.category().name().as_bytes();
        let hash = if let Some(license) = self.license() {
            sha256(&[category, &license])
        } else if let Cause::Exceeded(excess) = self {
            sha256(&[category, excess.allowance.labels().join(" ").as_bytes()])
        } else {
            let day = match self {
                Cause::Warned(_, day) => *day,
                // A fixed day keeps the id the same for as long as the slave is an orphan.
                Cause::Orphan(_) => Day(0),
                _of_today => state.calendar.today,
            };

            // Each name is preceded by its length, so that different names never yield the same input.
            let [pool, slave, stack] = self.names().map(str::as_bytes);
            let sizes = [category, pool, slave, stack].map(|part| (part.len() as u64).to_be_bytes());
            sha256(&[&day.0.to_be_bytes(), &sizes[0], category, &sizes[1], pool, &sizes[2], slave, &sizes[3], stack])
        };

        std::array::from_fn(|at| hash[at])
    }

    /// Builds the message.
    #[must_use]
    pub fn view(self, state: &State) -> MessageView {
        let day_start = state.calendar.starts[0];
        let (created, description) = match self {
            Cause::Warned(history, day) => (
                end_of(state, day),
                format!("pool {} was over its quota on {day}: its slaves have a warning", history.name),
            ),
            Cause::PoolOver { quota, .. } => {
                (day_start, format!("This pool has exceeded its configured poolsize={quota} bytes"))
            }
            Cause::Warnings { warnings, .. } => {
                (day_start, format!("This pool contains slave(s) with {warnings} warnings"))
            }
            Cause::Violating { slaves, .. } => {
                (day_start, format!("This pool contains {slaves} slave(s) in violation"))
            }
            Cause::StackOver(stack) => {
                (day_start, format!("This stack has exceeded its quota of {} bytes", stack.quota_bytes))
            }
            Cause::Expiring(license, ref losses, _) => (
                notice_start(state, license).max(license.installed),
                self.expiry_text(state, license, &format!("ends at {}", expiry(state, license)), losses),
            ),
            Cause::Expired(license, ref losses) => {
                (license.expires, self.expiry_text(state, license, &format!("ended at {}", license.expires), losses))
            }
            Cause::Exceeded(Excess { allowance, used, limit }) => (
                day_start,
                format!(
                    "{allowance}: {} in use, but licenses allow {}",
                    allowance.amount(used),
                    allowance.amount(limit)
                ),
            ),
            Cause::GateClosed(pool) => (
                state.gates.today.changed_at(pool.uid).unwrap_or(day_start),
                format!("the gate of pool {} is closed until {}", pool.name, state.calendar.ends),
            ),
            Cause::Orphan(id) => {
                let (since, label) =
                    state.slaves.get(id).map_or((day_start, id), |slave| (slave.first_report, &slave.label));
                (since, format!("slave {label} is in no pool of the active group"))
            }
        };

        let id = hex::encode(self.id(state));
        let [pool, slave, stack] = self.names().map(Name::from);
        let plain = self.plain(state, &description).unwrap_or_else(|| description.clone());
        let license = self.license();
        MessageView { id, category: self.category(), created, description, plain, pool, slave, stack, license }
    }

    /// Returns the human-readable text, if it differs from the vendor's wording.
    fn plain(&self, state: &State, description: &str) -> Option<String> {
        let distance = |at: Moment| duration::rough(at.seconds().abs_diff(state.now.seconds()));
        Some(match self {
            Cause::PoolOver { pool, quota } => {
                let usage = used_of(pool.used.on(state.calendar.today), *quota);
                format!("pool {} is over its quota: {usage} today", pool.name)
            }
            Cause::Warnings { pool, warnings } => {
                format!("slaves of pool {} have {}", pool.name, counted(*warnings as u64, "warning"))
            }
            Cause::Violating { pool, slaves, .. } => {
                format!("pool {} has {} in violation", pool.name, counted(*slaves, "slave"))
            }
            Cause::StackOver(stack) => {
                let usage = used_of(stack.used.on(state.calendar.today), stack.quota_bytes);
                format!("stack {} is over its quota: {usage} today", stack.id)
            }
            Cause::Expiring(license, losses, _) => {
                let at = expiry(state, license);
                let when = format!("{} in {} ({at})", how_it_ends(state, license), distance(at));
                self.expiry_text(state, license, &when, losses)
            }
            Cause::Expired(license, losses) => self.expiry_text(
                state,
                license,
                &format!("expired {} ago ({})", distance(license.expires), license.expires),
                losses,
            ),
            Cause::Exceeded(Excess { allowance: level @ Allowance::Level(_), .. }) => {
                format!("{} {description}", product(Grantors::new(state).vendor(*level)?)?)
            }
            Cause::Warned(..) | Cause::Exceeded(_) | Cause::Orphan(_) | Cause::GateClosed(_) => return None,
        })
    }

    fn expiry_text(&self, state: &State, license: &License, when: &str, losses: &[Loss<'_>]) -> String {
        let is_past = matches!(self, Cause::Expired(..));
        let (named, more) = shortened(losses, |loss| matches!(loss.allowance, Allowance::Feature(_)));
        let mut effects: Vec<String> = named.iter().map(|loss| loss.text(is_past)).chain(more).collect();
        if ends_in_lockout(state, license) {
            effects.insert(0, LOCKOUT.to_owned());
        }
        if let Cause::Expiring(.., Some(shortage)) = self {
            effects.push(shortage.text(state));
        }
        format!("license {} {when}: {}", name_and_id(license), effects.join("; "))
    }
}

/// Returns "expires", or names the license that takes over before that.
fn how_it_ends(state: &State, license: &License) -> String {
    let early = ending(state, license).filter(|period| period.expires < license.expires);
    early
        .and_then(|period| period.next)
        .map_or_else(|| "expires".to_owned(), |next| format!("gives way to {}", name_and_id(next)))
}

/// Returns when a closed day ended: exact for the last days, and estimated in days of 24 hours before those.
fn end_of(state: &State, day: Day) -> Moment {
    let calendar = &state.calendar;
    // A day ends when the next one starts, and `starts[n]` is the start of the day n days before today.
    let back = calendar.today.0.saturating_sub(day.0).saturating_sub(1);
    let known = usize::try_from(back).ok().and_then(|back| calendar.starts.get(back));
    known.copied().unwrap_or_else(|| calendar.starts[0].minus_ms(u64::from(back) * DAY_MS))
}

/// Returns the warnings that were recorded when recent days were closed.
fn closed_days(state: &State) -> impl Iterator<Item = Cause<'_>> {
    let since = state.calendar.today.back(MESSAGE_DAYS);
    state.pools.histories.values().flat_map(move |history| {
        let days = warning::counting_days(state, history).iter().filter(move |day| **day >= since);
        days.map(move |day| Cause::Warned(history, *day))
    })
}

/// Returns the pools and stacks that are over their quota today, and the pools with warnings or a closed gate.
fn open_day(state: &State) -> impl Iterator<Item = Cause<'_>> {
    let today = state.calendar.today;
    let pools: Vec<&Pool> = state.pools.by_name.values().collect();
    let fixed_quota_sums = pool::sized_sums(state);
    let warnings = warning::of_pools(state, &pools);

    let pools = pools.into_iter().zip(warnings).flat_map(move |(pool, warnings)| {
        let quota = pool::effective_quota(state, pool, &fixed_quota_sums);
        let over = (pool.used.on(today) > quota).then_some(Cause::PoolOver { pool, quota });
        let warned = (warnings.most > 0).then_some(Cause::Warnings { pool, warnings: warnings.most });
        let slaves = warnings.violating;
        let violated = (slaves > 0).then_some(Cause::Violating { pool, slaves, end: warnings.violation_end });
        let closed = (enforcement::state_of(state, pool) == GateState::Closed).then_some(Cause::GateClosed(pool));
        [over, warned, violated, closed].into_iter().flatten()
    });

    let over = state.licensing.stacks.values().filter(move |stack| stack.used.on(today) > stack.quota_bytes);
    pools.chain(over.map(Cause::StackOver))
}

/// Returns the licenses of all products that have ended or are about to, and whose losses warn.
fn ending_licenses(state: &State) -> impl Iterator<Item = Cause<'_>> {
    let all = state.licensing.licenses.values();
    let ending = all.filter(|license| notice_start(state, license) <= state.now);
    let coverage = LazyCell::new(|| Coverage::new(state));
    ending.filter_map(move |license| {
        let losses = coverage.warned_losses(license);
        if losses.is_empty() {
            None
        } else if has_ended(state, license) {
            Some(Cause::Expired(license, losses))
        } else {
            Some(Cause::Expiring(license, losses, coverage.shortage(license)))
        }
    })
}

/// Returns the slaves that were in no pool when they last reported, and still are in none.
fn orphans(state: &State) -> impl Iterator<Item = Cause<'_>> {
    let mut is_orphan = search::orphan_predicate(state);
    state.placements.orphans.iter().filter(move |id| is_orphan(id) && !transient::is_idle(state, id)).map(Cause::Orphan)
}
