//! Stores the notices of agents, for example about a log file that could not be read (since rules version 11). A notice
//! casts doubt on a range of days, until an operator settles them.
//!
//! An agent can send a notice any number of times, and each version replaces the previous one. The days that an operator
//! has [settled](super::settlement) are carried over, so repeating a notice never reopens them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use quartermaster_types::api::DENIED_SUBJECT_PREFIX;
use serde::{Deserialize, Serialize};

use super::adjustment;
use super::settlement::Days;
use crate::domain::account::scope;
use crate::domain::event::Event;
use crate::domain::name::{Map, Name, SlaveId, check_name, check_range, check_text};
use crate::domain::refusal::Refusal;
use crate::domain::slave::spelling::known_as;
use crate::domain::slave::watch_hash;
use crate::domain::state::State;
use crate::domain::stored::words::Word;
use crate::domain::time::{Day, Moment, WrongDays};

/// Maximum number of notices in a request.
pub const MAX_NOTICES_PER_REQUEST: usize = 100;
/// Maximum length of a notice's subject, and of its detail.
pub const MAX_NOTICE_CHARS: usize = 500;
/// Maximum number of notices of an account that reports for many slaves.
const MAX_FLEET_NOTICES: usize = 50_000;
/// Maximum number of notices of any other account. This is enough for one on each day that is kept.
const MAX_SINGLE_SLAVE_NOTICES: usize = 500;
/// The number of days after which a host name expires, unless its agent repeats it.
const HOST_NAME_DAYS: u32 = 3;

/// The kinds of notices. New variants go at the end.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum NoticeKind {
    /// The subject is a counter, or a path that is written to, and cannot be read.
    Unreadable,
    /// The subject is a log or a counter of which a part can no longer be counted.
    Gap,
    /// An agent with a new or restored state directory has counted old log content, perhaps for the second time. The
    /// subject names its epoch, which is its series of report numbers.
    ExistingContent,
    /// The subject is the name of a host whose agent reports under another id.
    HostName,
}

impl NoticeKind {
    /// Returns true if the notice means that usage is missing.
    #[must_use]
    pub const fn is_missing_data(self) -> bool {
        matches!(self, NoticeKind::Unreadable | NoticeKind::Gap)
    }
}

/// Identifies a notice. It omits the kind, because an unreadable file becomes a gap when it is deleted.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct NoticeKey {
    pub slave: SlaveId,
    /// The earliest time that the notice concerns, on the agent's clock.
    pub since: Moment,
    pub subject: Name,
}

impl NoticeKey {
    /// Returns the slave whose reports are refused, if that is the subject. The notice is then filed under another
    /// slave or a pattern, which its account may report for.
    #[must_use]
    pub fn denied_slave(&self) -> Option<&str> {
        self.subject.strip_prefix(DENIED_SUBJECT_PREFIX)
    }
}

/// The content of a notice. The accepting node supplies its days, because the rules know no time zones.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Notice {
    pub key: NoticeKey,
    pub kind: NoticeKind,
    pub from: Day,
    pub to: Day,
    /// The size of the existing content, or 0 for other kinds.
    pub bytes: u64,
    pub detail: Name,
}

/// An agent's request to store some notices, and to remove others.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReportNotices {
    pub current: Vec<Notice>,
    pub withdrawn: Vec<NoticeKey>,
}

/// An event about notices. New variants go at the end.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum NoticeEvent {
    Stored { notice: Notice, account: Name },
    Withdrawn { key: NoticeKey },
}

/// A notice in the state.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredNotice {
    pub notice: Notice,
    /// The days that an operator has settled since they were reported.
    pub settled: BTreeSet<Day>,
    /// The account that sent the notice last, and against whose limit it counts.
    account: Name,
}

/// The notices for the days that are kept.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(in crate::domain) struct Notices {
    by_key: Map<NoticeKey, Arc<StoredNotice>>,
    counts_by_account: Map<Name, usize>,
}

impl Notices {
    pub(in crate::domain) fn entries(&self) -> impl Iterator<Item = Arc<StoredNotice>> {
        // The ignored field is rebuilt.
        let Notices { by_key, counts_by_account: _ } = self;
        by_key.values().cloned()
    }

    pub(in crate::domain) fn insert(&mut self, stored: Arc<StoredNotice>) {
        self.remove(&stored.notice.key);
        *self.counts_by_account.entry(stored.account.clone()).or_default() += 1;
        self.by_key.insert(stored.notice.key.clone(), stored);
    }

    fn remove(&mut self, key: &NoticeKey) {
        let Some(stored) = self.by_key.remove(key) else { return };
        match self.count_of(&stored.account) {
            0 | 1 => self.counts_by_account.remove(&stored.account),
            count => self.counts_by_account.insert(stored.account.clone(), count - 1),
        };
    }

    fn count_of(&self, account: &Name) -> usize {
        self.counts_by_account.get(account).copied().unwrap_or(0)
    }

    /// Corrects the dates in notices for days that were closed under a wrong clock.
    pub(super) fn redate(&mut self, wrong: WrongDays) {
        for (_, stored) in self.by_key.clone() {
            let mut moved = Arc::unwrap_or_clone(stored);
            moved.notice.to = wrong.right_date(moved.notice.to);
            moved.notice.from = wrong.right_date(moved.notice.from).min(moved.notice.to);
            moved.settled = moved.settled.iter().map(|day| wrong.right_date(*day)).collect();
            self.insert(Arc::new(moved));
        }
    }
}

impl ReportNotices {
    /// Validates names and sizes.
    ///
    /// # Errors
    /// Fails if a name is invalid or a limit is exceeded.
    pub fn check(&self) -> Result<(), Refusal> {
        let count = self.current.len() + self.withdrawn.len();
        check_range(Word::NOTICES, count as u64, 0, MAX_NOTICES_PER_REQUEST as u64)?;

        for key in self.keys() {
            check_name(Word::SLAVE, &key.slave)?;
            check_text(Word::SUBJECT, &key.subject, MAX_NOTICE_CHARS)?;
        }
        for notice in &self.current {
            check_text(Word::DETAIL, &notice.detail, MAX_NOTICE_CHARS)?;
            if notice.kind == NoticeKind::HostName {
                check_name(Word::HOST, &notice.key.subject)?;
            }
        }
        Ok(())
    }

    /// Returns the keys of all notices in the request.
    pub fn keys(&self) -> impl Iterator<Item = &NoticeKey> {
        self.current.iter().map(|notice| &notice.key).chain(&self.withdrawn)
    }
}

impl From<NoticeEvent> for Event {
    fn from(event: NoticeEvent) -> Event {
        Event::Notice(Box::new(event))
    }
}

/// Returns all notices, ordered by slave.
pub fn all(state: &State) -> impl Iterator<Item = &StoredNotice> {
    state.accounting.notices.by_key.values().map(Arc::as_ref)
}

/// Returns the notice with this key.
#[must_use]
pub fn get<'a>(state: &'a State, key: &NoticeKey) -> Option<&'a Notice> {
    state.accounting.notices.by_key.get(key).map(|stored| &stored.notice)
}

/// Returns an event for each notice that changes. Notices for slaves that the account may not report for are ignored.
pub(in crate::domain) fn report(state: &State, account: &Name, request: &ReportNotices) -> Result<Vec<Event>, Refusal> {
    request.check()?;
    let notices = &state.accounting.notices;
    let permitted_key = |key: &NoticeKey| {
        let slave = known_as(state, &key.slave);
        scope::may_report_for(state, account, &slave).then(|| NoticeKey { slave, ..key.clone() })
    };

    // The remedy for a denied slave can be another account, or another scope that no longer includes the notice's key.
    let withdrawable_key = |key: &NoticeKey| {
        let denied = key.denied_slave().filter(|_| state.rules.withdraws_denials());
        let is_allowed_now = denied.is_some_and(|slave| scope::may_report_for(state, account, slave));
        if is_allowed_now { Some(key.clone()) } else { permitted_key(key) }
    };

    // An agent can only withdraw notices about conditions that can end. Gaps and existing content are permanent, so an
    // operator must settle them.
    let mut events: Vec<Event> = Vec::new();
    for key in request.withdrawn.iter().filter_map(withdrawable_key) {
        let kind = notices.by_key.get(&key).map(|stored| stored.notice.kind);
        if matches!(kind, Some(NoticeKind::Unreadable | NoticeKind::HostName)) {
            events.push(NoticeEvent::Withdrawn { key }.into());
        }
    }

    let mut changed = BTreeMap::new();
    for sent in &request.current {
        if let Some(key) = permitted_key(&sent.key)
            && let Some(notice) = relevant_part(state, Notice { key, ..sent.clone() })
            && notices.by_key.get(&notice.key).is_none_or(|stored| stored.notice != notice)
        {
            changed.insert(notice.key.clone(), notice);
        }
    }

    let added = changed.keys().filter(|key| !notices.by_key.contains_key(*key)).count();
    let is_fleet = scope::is_fleet(scope::own_slave(state, account).as_ref());
    let limit = if is_fleet { MAX_FLEET_NOTICES } else { MAX_SINGLE_SLAVE_NOTICES };
    if added > 0 && notices.count_of(account) + added > limit {
        return Err(Refusal::TooMany { what: Word::NOTICES_OF_USER, limit: limit as u64 });
    }

    let stored = |notice| Event::from(NoticeEvent::Stored { notice, account: account.clone() });
    events.extend(changed.into_values().map(stored));
    Ok(events)
}

/// Limits a notice to the days that an operator can settle. Returns `None` if it affects no statement.
fn relevant_part(state: &State, mut notice: Notice) -> Option<Notice> {
    let first_day = adjustment::first_day(state);
    notice.to = notice.to.min(state.calendar.today);
    if notice.to < first_day {
        return None;
    }
    notice.from = notice.from.max(first_day).min(notice.to);

    // An agent that has lost its state starts a new epoch (series of report numbers), and may count old log content
    // again. That is only possible if another epoch has reported the same paths since the content was written.
    if notice.kind == NoticeKind::ExistingContent {
        let NoticeKey { slave, since, subject } = &notice.key;
        let epochs = &state.slaves.get(slave)?.epochs;
        let may_overlap = |name: &str| {
            !state.rules.compares_watch_hashes()
                || watch_hash::may_overlap(name, subject)
                || state.rules.compares_single_watches() && watch_hash::shares_watch(name, subject)
        };
        if !epochs.iter().any(|epoch| epoch.name != *subject && epoch.last >= *since && may_overlap(&epoch.name)) {
            return None;
        }
        // The content was counted on the notice's last day, so only that day is in doubt.
        notice.from = notice.to;
    }
    Some(notice)
}

pub(in crate::domain) fn evolve(state: &mut State, event: &NoticeEvent) {
    let notices = &mut state.accounting.notices;
    match event {
        NoticeEvent::Stored { notice, account } => {
            let settled = notices.by_key.get(&notice.key).map_or_default(|stored| stored.settled.clone());
            notices.insert(Arc::new(StoredNotice { notice: notice.clone(), settled, account: account.clone() }));
        }
        NoticeEvent::Withdrawn { key } => notices.remove(key),
    }
}

/// Settles or opens some days of a notice.
pub(super) fn mark(state: &mut State, key: &NoticeKey, days: Days, is_settled: bool) {
    let Some(stored) = state.accounting.notices.by_key.get_mut(key) else { return };
    let settled = &mut Arc::make_mut(stored).settled;
    if is_settled {
        settled.extend((days.from.0..=days.to.0).map(Day));
    } else {
        settled.retain(|day| !days.contains(*day));
    }
}

/// Drops the notices whose days are no longer kept, and the host names that have expired.
pub(in crate::domain) fn forget_old(state: &mut State) {
    let first_day = adjustment::first_day(state);
    let first_host_day = state.calendar.today.back(HOST_NAME_DAYS);
    let is_old = |notice: &&Notice| {
        let first_kept = if notice.kind == NoticeKind::HostName { first_host_day } else { first_day };
        notice.to < first_kept
    };
    let old = all(state).map(|stored| &stored.notice).filter(is_old);
    let keys: Vec<NoticeKey> = old.map(|notice| notice.key.clone()).collect();

    for key in keys {
        state.accounting.notices.remove(&key);
    }
}
