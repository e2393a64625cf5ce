//! True-up reports, which compare entitlements with usage over a period. A report consists of CSV tables, a printable
//! page and a journal excerpt under one signature. It is built from audit records, which are never deleted.
//!
//! [`Report::add`] replays the records one by one, and shows each event and the rebuilt state to the collectors for
//! days, licenses and corrections. [`Report::finish`] turns what they have collected into files, and signs them.
//!
//! A report's *position* is the last journal record at the time when it is made. The *excerpt* is the part of the audit
//! chain with which an auditor can check the tables. It shows the records that rows cite, and only the hashes of all
//! others.
//!
//! A refused request normally has its own audit record, and can be listed. Beyond an account's daily limit, only the
//! number of its refusals is recorded, so those are counted but not listed.

mod archive;
mod columns;
mod corrections;
mod days;
mod excerpt;
mod licenses;
mod lines;
mod page;
mod summary;
mod table;
mod verify;
mod withdrawals;

use std::collections::{BTreeMap, BTreeSet};

use archive::File;
pub use archive::{Part, SIGNED, SignedReport};
use corrections::Corrections;
use days::Days;
use excerpt::Excerpt;
use licenses::Licenses;
pub use lines::Lines;
use lines::{Draft, Kind};
use quartermaster_core::domain::accounting::withdrawal::{self, Withdrawal};
use quartermaster_core::domain::accounting::{adjustment, figure, late_usage};
use quartermaster_core::domain::command::CommandKind;
use quartermaster_core::domain::engine::record::{Outcome, Record, StoredRecord};
use quartermaster_core::domain::event::Event;
use quartermaster_core::domain::fair_use::repeats::RefusalCount;
use quartermaster_core::domain::name::Name;
use quartermaster_core::domain::pool::PoolUid;
use quartermaster_core::domain::refusal::Refusal;
use quartermaster_core::domain::seat::history;
use quartermaster_core::domain::state::State;
use quartermaster_core::domain::time::{Day, Moment};
use quartermaster_core::projection::journal::trail::Trail;
use quartermaster_system::identity::Signer;
use table::Table;
pub use verify::{VerifiedReport, verify, verify_stream};
use withdrawals::Withdrawals;

use super::{Chain, Position, VerifyError, invalid};
use crate::csv;

/// Maximum number of days in a report: three years, a common contract term.
pub const MAX_REPORT_DAYS: u32 = 1_100;
/// Maximum number of adjustments that get a note of their own.
const MAX_ADJUSTMENT_NOTES: usize = 50;

/// The period and the users that a report covers.
#[derive(Debug, Clone)]
pub struct Scope {
    /// The first license day.
    pub from: Day,
    /// The last license day.
    pub to: Day,
    /// The users whose refusals are listed, or `None` for all users. Other refusals are only counted.
    pub people: Option<BTreeSet<Name>>,
}

impl Scope {
    fn has(&self, day: Day) -> bool {
        (self.from..=self.to).contains(&day)
    }
}

/// Returns the error code and message of a refusal.
pub type Describe = fn(&Refusal) -> (&'static str, String);

/// A report under construction. It must be fed every audit record up to its position, in order.
pub struct Report {
    scope: Scope,
    position: Position,
    /// The number of times that cluster time had been set at the report's position.
    times_set: u32,
    describe: Describe,
    chain: Chain,
    trail: Trail,
    days: Days,
    licenses: Licenses,
    corrections: Corrections,
    withdrawals: Withdrawals,
    /// The withdrawals at the report's position. Unlike the replay, they reflect the latest late reports.
    latest_withdrawals: Vec<Withdrawal>,
    excerpt: Excerpt,
    has_short_excerpt: bool,
    /// The refusals on the printable page. `refusal_rows` has those for the CSV file.
    refusals: Table,
    refusal_rows: Draft,
    refused_by_code: BTreeMap<&'static str, u64>,
    /// The current day's unlisted refusals, whose number is so far only in the state.
    unlisted_today: Vec<RefusalCount>,
    /// The number of refusals that are counted but not listed, because they have no audit record of their own.
    unlisted_count: u64,
    notes: Vec<String>,
    /// The time up to which the notes already mention the time zone.
    zone_noted: Moment,
}

impl Report {
    /// Starts a report as of `state`.
    #[must_use]
    pub fn new(scope: Scope, state: &State, describe: Describe) -> Report {
        Report {
            days: Days::new(scope.from, state),
            notes: adjustment_notes(&scope, state),
            latest_withdrawals: withdrawal::between(state, scope.from, scope.to).cloned().collect(),
            scope,
            position: Position::of(state),
            times_set: state.times_set,
            describe,
            chain: Chain::default(),
            trail: Trail::default(),
            licenses: Licenses::default(),
            corrections: Corrections::default(),
            withdrawals: Withdrawals::default(),
            excerpt: Excerpt::default(),
            has_short_excerpt: false,
            refusals: Table::new(&columns::REFUSALS),
            refusal_rows: Draft::new(Kind::Refusals(describe), columns::REFUSALS.head()),
            refused_by_code: BTreeMap::new(),
            unlisted_today: state.fair_use.unlisted().cloned().collect(),
            unlisted_count: 0,
            zone_noted: Moment(0),
        }
    }

    /// If true, the excerpt ends once the last day is final instead of at the report's position.
    #[must_use]
    pub fn with_short_excerpt(self, has_short_excerpt: bool) -> Report {
        Report { has_short_excerpt, ..self }
    }

    /// Processes the next audit record.
    ///
    /// # Errors
    /// Fails if the record cannot be decoded.
    pub fn add(&mut self, stored: &StoredRecord) -> Result<(), VerifyError> {
        let before = self.chain;
        if self.has_short_excerpt && self.trail.state.calendar.oldest() > self.scope.to {
            self.excerpt.end_at(before);
        }
        let record = self.chain.add(stored)?;

        // The excerpt shows a record in full only if it closes a day of the period or is a listed refusal.
        let mut is_shown = false;
        self.trail.apply(&record, |state, event| {
            self.days.before(state, record.seq, event);
            self.corrections.before(&self.scope, state, event);
            // Setting the time can also close a day, but that record would show the administrator's name to the vendor.
            is_shown |= record.kind == CommandKind::CloseDay
                && days::totals_in(event).is_some_and(|(day, _)| self.scope.has(day));
            self.notes.extend(remark(&self.scope, state, record.seq, event, &mut self.zone_noted));
        });

        // Days after the period are kept only because setting the time back could move them into it. Once the replay
        // has passed the last change of the time, they can be dropped.
        if record.kind == CommandKind::CloseDay && self.trail.state.times_set == self.times_set {
            self.days.forget_after(self.scope.to);
        }
        if matches!(record.kind, CommandKind::CloseDay | CommandKind::CorrectUsage) {
            self.withdrawals.read(&self.scope, &self.trail.state);
        }
        self.days.after(&self.trail.state);
        self.licenses.after(&self.trail.state, &record);

        let today = self.trail.state.calendar.today;
        for event in record.outcome.events().iter() {
            if let Event::RefusalsCounted(counted) = event {
                self.count_unlisted(counted);
            }
        }
        let row = if self.scope.has(today) { self.list_refusal(&record) } else { None };
        self.refusal_rows.add(record.seq, row.is_some(), row.as_deref().unwrap_or_default());
        is_shown |= row.is_some();

        let has_period_begun = today >= self.scope.from;
        self.excerpt.add(&before, &self.chain, stored, has_period_begun, is_shown);
        Ok(())
    }

    /// Counts the current day's license-related refusals that have no audit record.
    fn count_unlisted(&mut self, RefusalCount { kind, refusal, count, .. }: &RefusalCount) {
        if self.scope.has(self.trail.state.calendar.today) && is_license_related(*kind, refusal) {
            let (code, _) = (self.describe)(refusal);
            *self.refused_by_code.entry(code).or_default() += count;
            self.unlisted_count += count;
        }
    }

    /// Counts a license-related refusal, and returns its row if it should be listed.
    fn list_refusal(&mut self, record: &Record) -> Option<String> {
        let Outcome::Refused(refusal) = &record.outcome else { return None };
        if !is_license_related(record.kind, refusal) {
            return None;
        }

        let (code, _) = (self.describe)(refusal);
        *self.refused_by_code.entry(code).or_default() += 1;

        // A report about selected users lists only their requests for seats. Their refused account changes would reveal
        // somebody else's account.
        if let Some(people) = &self.scope.people
            && !(wants_seat(record.kind) && people.contains(&record.actor.user))
        {
            return None;
        }

        let cells = refusal_row(record, self.describe);
        let row = csv::line(&cells);
        self.refusals.print(cells);
        Some(row)
    }

    /// Finishes and signs the report.
    ///
    /// # Errors
    /// Fails if the records do not match the report's position, or signing fails.
    pub fn finish(mut self, signer: &Signer) -> Result<SignedReport, VerifyError> {
        for counted in std::mem::take(&mut self.unlisted_today) {
            history::count_refusals(&mut self.trail.state, counted.kind, &counted.refusal, counted.count);
            self.count_unlisted(&counted);
        }
        if self.unlisted_count > 0 {
            let note =
                "refusals are counted but not listed, because the account had reached its daily audit record limit.";
            self.notes.push(format!("{} {note}", self.unlisted_count));
        }

        let Report {
            scope, position, chain, trail, days, licenses, excerpt, refusals, refused_by_code, mut notes, ..
        } = self;
        if chain.head != position.audit {
            return Err(invalid(
                "the journal was modified: its audit records do not match the head of the audit chain",
            ));
        }

        let period = days.finish(&trail.state, &scope);
        let mut refused = Table::new(&columns::REFUSED);
        refused.extend(refused_by_code.iter().map(|(code, count)| vec![(*code).to_owned(), count.to_string()]));
        let (corrections, corrected) = self.corrections.table(&period);
        notes.extend(corrected);
        self.latest_withdrawals.iter().for_each(|latest| self.withdrawals.add(latest));
        notes.extend(self.withdrawals.notes(&scope, &period));
        let tables = [
            summary::stacks(&period),
            summary::seats(&period),
            corrections,
            licenses.table(&scope),
            refused,
            refusals,
            period.stacks(),
            period.pools(),
            period.seats(),
            period.accounts(),
            period.totals(),
        ];

        notes.extend(summary::notes(&period, &scope));
        notes.extend(tables.iter().filter_map(Table::note).chain(excerpt.notes()));
        let page = page::render(&trail.state, &scope, &position, &period, &tables, &notes).map_err(invalid)?;

        // The refusals and the excerpt can be of any size, so they are generated while the report is sent.
        let mut files =
            vec![File::from_text("report.html", page), File::from_text("definitions.csv", table::definitions(&tables))];
        let in_memory = tables.into_iter().filter(|table| table.layout.file != columns::REFUSALS.file);
        files.extend(in_memory.map(|table| File::from_text(table.layout.file, table.csv)));
        files.extend([self.refusal_rows.finish(columns::REFUSALS.file, ""), excerpt.finish(&position)]);

        let mut fields = position.fields();
        fields.extend([("from", scope.from.to_string()), ("to", scope.to.to_string())]);
        fields.extend(notes.into_iter().map(|note| ("note", note)));
        archive::write(fields, files, position.time, signer)
    }
}

const fn wants_seat(kind: CommandKind) -> bool {
    matches!(kind, CommandKind::TakeSeat | CommandKind::BorrowSeat | CommandKind::SubmitJob)
}

/// Returns true if the refusal is about something that licenses grant.
const fn is_license_related(kind: CommandKind, refusal: &Refusal) -> bool {
    wants_seat(kind) || matches!(refusal, Refusal::NoAccountSeat { .. })
}

fn refusal_row(record: &Record, describe: Describe) -> Vec<String> {
    let mut cells = refusal_cells(record);
    if let Outcome::Refused(refusal) = &record.outcome {
        let (code, message) = describe(refusal);
        cells.extend([code.to_owned(), message]);
    }
    cells
}

/// Returns the leading cells of a refusal's row, which its record proves.
fn refusal_cells(record: &Record) -> Vec<String> {
    let details = record.details.as_deref().cloned().unwrap_or_default();
    vec![
        record.seq.to_string(),
        record.at.to_string(),
        record.actor.user.to_string(),
        details.origin.address.to_string(),
        record.kind.name().to_owned(),
        details.refused_request.unwrap_or_default().object.to_string(),
    ]
}

/// Lists the period's adjustments, and the sum of the corrections of each pool and day. They cannot go into the tables,
/// which must match the journal's totals to pass verification. Their reasons are left out, because they may name people.
fn adjustment_notes(scope: &Scope, state: &State) -> Vec<String> {
    let mut corrected: BTreeMap<(Day, Option<PoolUid>), i64> = BTreeMap::new();
    for (target, bytes) in figure::slave_changes(state, scope.from, scope.to) {
        let sum = corrected.entry((target.day, target.pool)).or_default();
        *sum = sum.saturating_add(bytes);
    }

    let name_of = |pool: PoolUid| state.pools.histories.get(&pool).map(|pool| &pool.name);
    let corrected = corrected.into_iter().map(|((day, pool), bytes)| (day, pool.and_then(name_of), bytes));
    let adjusted = adjustment::between(state, scope.from, scope.to)
        .map(|entry| (entry.target.day, entry.target.pool.map(|_| &entry.pool_name), entry.bytes));

    let mut all = adjusted.chain(corrected);
    let mut notes = Vec::new();
    for (day, pool, bytes) in all.by_ref().take(MAX_ADJUSTMENT_NOTES) {
        let location = pool.map_or_else(|| "outside pools".to_owned(), |name| format!("of pool {name}"));
        notes.push(format!(
            "An administrator has adjusted the usage {location} on {day} by {bytes:+} bytes. The tables show it as reported."
        ));
    }

    let more = all.count();
    if more > 0 {
        notes.push(format!("{more} further adjustments are not listed."));
    }

    let late = late_usage::counted(state, scope.from, scope.to).map(|entry| entry.bytes).fold(0, i64::saturating_add);
    if late > 0 {
        notes
            .push(format!("Another {late} bytes arrived after their days were final. The tables do not include them."));
    }
    if late_usage::refused(state, scope.from, scope.to).next().is_some() {
        notes.push("Some usage that arrived after its day was final was refused, and may be missing.".to_owned());
    }
    notes
}

/// Returns a note about an event that may have affected the period's numbers.
fn remark(scope: &Scope, state: &State, seq: u64, event: &Event, zone_noted: &mut Moment) -> Option<String> {
    let now = state.now;
    let calendar = state.calendar;
    let is_period_unsettled = calendar.oldest() <= scope.to;
    match event {
        // The data between the backup (`now`) and the restore (`restored.now`) is lost. Mention that if the gap may
        // reach into the period. The restore's day is computed in UTC, so one day is added for the time zone.
        Event::ClusterRestored(restored)
            if is_period_unsettled && restored.now.seconds() / 86_400 + 1 >= u64::from(scope.from.0) =>
        {
            Some(format!(
                "Record {seq}: at {}, the cluster was restored to its state as of {now}. All changes between those \
                 times were lost, except for usage that was resent.",
                restored.now
            ))
        }
        Event::TimeSet { to, wrong: Some(_), .. } if is_period_unsettled && calendar.today >= scope.from => {
            Some(format!(
                "Record {seq}: cluster time was set back from {now} to {to}. Misdated usage was moved to the correct \
                 days; quotas, licenses and refusals still reflect the wrong time."
            ))
        }
        Event::SettingsChanged { settings } if settings.zone != state.settings.zone && calendar.today >= scope.from => {
            let until = if state.rules.defers_zone_changes() { calendar.ends } else { now };
            // If the zone is changed again before the first change takes effect, `until` is the same. No day ended in
            // the zone in between, so it gets no note.
            let is_new = std::mem::replace(zone_noted, until) != until;
            is_new.then(|| {
                format!(
                    "Record {seq}: the time zone was changed. Until {until}, license days ended at midnight in {}.",
                    state.settings.zone
                )
            })
        }
        _other => None,
    }
}
