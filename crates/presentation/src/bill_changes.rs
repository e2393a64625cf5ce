//! Compares a statement that was saved with today's statement for the same days and options.
//!
//! A row of the saved statement and one of today's are *paired* if they bill the same thing. For a pool, its ids decide
//! that, because a deleted pool's name can be given to a new one.

use std::collections::BTreeMap;

use quartermaster_types::api::{Date, DayState, PeriodCoverage, Statement, StatementPool};
use serde::Serialize;

/// The reason why two statements cannot be compared.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Mismatch {
    #[error("it is from the cluster {0}, which is neither this one nor one that this was restored from")]
    OtherCluster(String),
    #[error("it begins on {0}, but the cluster no longer keeps that day")]
    NotKept(Date),
    #[error(
        "its reported usage differs from this cluster's, so it is from another cluster, or was made with --stack or --type"
    )]
    OtherUsage,
    #[error("the costs of its rows do not add up to its `cost_cents`, so it was changed after it was saved")]
    EditedCost,
}

/// A figure when the statement was saved, and now.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize)]
pub struct Change {
    pub then: u64,
    pub now: u64,
    pub difference: i128,
}

/// What a row bills. Rows are in the order of this type.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct Subject {
    /// Null for volume.
    #[serde(rename = "type")]
    pub seat_type: Option<String>,
    /// `pool`, `index`, `group` or `user`.
    pub kind: &'static str,
    pub name: String,
    pub stack: Option<String>,
    /// True if the pool has been deleted by now.
    pub deleted: bool,
}

/// A pair of rows.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct ChangedRow {
    #[serde(flatten)]
    pub subject: Subject,
    /// The pool's owner in the saved statement, or today's if the row is new.
    pub owner: Option<String>,
    /// The volume; null for seats.
    pub bytes: Option<Change>,
    /// The time by which the cost of seats is split; null for volume.
    pub ms: Option<Change>,
    /// Null unless a cost was split among such rows.
    pub cost_cents: Option<Change>,
}

/// The result of a comparison.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Changes {
    /// Every row that has an amount in either statement, whether or not that has changed.
    pub rows: Vec<ChangedRow>,
    pub notes: Vec<String>,
    /// Today's statement with the saved owners. A later comparison with it gives only what has changed after this one.
    pub statement: Statement,
}

/// A row of one statement.
struct Row<'a> {
    subject: Subject,
    owner: Option<&'a str>,
    amount: u64,
    reported_bytes: u64,
    cost_cents: Option<u64>,
}

/// The saved rows and today's rows of one subject. There are several if pools have since joined the same row.
#[derive(Default)]
struct Pair<'a> {
    then: Vec<Row<'a>>,
    now: Vec<Row<'a>>,
}

/// Compares two statements.
///
/// # Errors
/// Fails if the differences would not be those of the saved bill.
pub fn compare(saved: &Statement, today: &Statement) -> Result<Changes, Mismatch> {
    check_origin(saved, today)?;
    check_cost(saved)?;

    let mut pairs = pair(saved, today);
    let mut notes = Vec::new();

    // An owner sees neither a pool that has been deleted, nor one that belongs to somebody else, so its row is unknown.
    let is_unknown =
        |pair: &Pair<'_>| (pair.now.is_empty() && is_partial(today)) || (pair.then.is_empty() && is_partial(saved));
    let unknown = pairs.extract_if(.., |_, pair| is_unknown(pair));
    let unknown: Vec<String> = unknown.filter(|(_, pair)| !pair.is_empty()).map(|(subject, _)| subject.name).collect();
    if !unknown.is_empty() {
        notes.push(format!(
            "These rows are left out, because only one of the statements may show them: {}.",
            unknown.join(", ")
        ));
    }

    if saved.seat_types.iter().chain(&today.seat_types).any(|seats| seats.lacks_names) {
        pairs.retain(|subject, _| subject.kind != "user");
        notes.push("The users are left out, because their names are no longer kept.".to_owned());
    }

    if saved.cluster_id.is_none() {
        check_reported(saved, today, &pairs)?;
        notes.push("This file does not name its cluster, nor a --stack or --type with which it was made.".to_owned());
    }

    let mut statement = today.clone();
    for pool in &mut statement.pools {
        let pair = pairs.get(&subject_of(pool, saved));
        pool.owner = pair.map_or(pool.owner.as_deref(), Pair::owner).map(str::to_owned);
    }

    let rows = pairs.into_iter().filter(|(_, pair)| !pair.is_empty()).map(|(subject, pair)| pair.into_row(subject));
    let mut rows: Vec<ChangedRow> = rows.collect();

    // A cost that was not split is unknown, and would otherwise look like a refund to every group.
    if has_unsplit_groups(saved) || has_unsplit_groups(today) {
        rows.iter_mut().filter(|row| row.subject.kind == "group").for_each(|row| row.cost_cents = None);
        notes.push(
            "The groups' costs cannot be compared, because a user is in several. Make a new statement that names the \
             groups that pay."
                .to_owned(),
        );
    }
    Ok(Changes { rows, notes, statement })
}

/// Returns true if groups have held seats, but no cost was split among them.
fn has_unsplit_groups(statement: &Statement) -> bool {
    let has_cost = statement.cost_cents.is_some() && (statement.seat_type.is_some() || statement.feature.is_some());
    let mut groups = statement.seat_types.iter().flat_map(|seats| &seats.groups);
    has_cost && groups.any(|group| group.held_ms > 0 && group.cost_cents.is_none())
}

fn check_origin(saved: &Statement, today: &Statement) -> Result<(), Mismatch> {
    if let Some(id) = &saved.cluster_id
        && today.cluster_id.as_ref() != Some(id)
        && !today.restored_from.contains(id)
    {
        return Err(Mismatch::OtherCluster(id.clone()));
    }

    let first_day = |coverage: &Option<PeriodCoverage>| coverage.as_ref().and_then(|coverage| coverage.from);
    let seats = (!today.owned_only).then_some((&saved.seat_coverage, &today.seat_coverage));
    for (then, now) in [(&saved.volume_coverage, &today.volume_coverage)].into_iter().chain(seats) {
        if let Some(first) = first_day(then).filter(|first| first_day(now).is_none_or(|kept| kept > *first)) {
            return Err(Mismatch::NotKept(first));
        }
    }
    Ok(())
}

/// Checks that the saved rows split the saved total. Today's rows do, so the differences would otherwise not add up to zero.
fn check_cost(saved: &Statement) -> Result<(), Mismatch> {
    let total = saved.cost_cents.unwrap_or(0);
    // An owner sees only a part of the cost, and a file of version 0.13 does not say whether it is an owner's.
    let may_be_partial = saved.owned_only || saved.cluster_id.is_none();

    let mut rows = rows(saved, |pool| subject_of(pool, saved));
    rows.retain(|row| row.cost_cents.is_some());
    // The groups and the users of a seat type each split the whole cost.
    let lists = rows.chunk_by(|one, next| one.subject.kind == next.subject.kind);
    let mut costs = lists.map(|list| sum(list, |row| row.cost_cents.unwrap_or(0)));
    if costs.all(|cost| cost == total || (may_be_partial && cost < total)) { Ok(()) } else { Err(Mismatch::EditedCost) }
}

/// Checks a file of version 0.13, which says neither where nor how it was made, by the figures that never change.
fn check_reported(saved: &Statement, today: &Statement, pairs: &BTreeMap<Subject, Pair<'_>>) -> Result<(), Mismatch> {
    let Some(coverage) = &saved.volume_coverage else {
        return if today.volume_coverage.is_some() { Err(Mismatch::OtherUsage) } else { Ok(()) };
    };

    // A restore can have lost reports.
    let may_differ =
        coverage.states.iter().any(|range| range.state == DayState::Provisional) || !today.restored_from.is_empty();
    let reported = |rows: &[Row<'_>]| sum(rows, |row| row.reported_bytes);
    if may_differ || pairs.values().all(|pair| reported(&pair.then) == reported(&pair.now)) {
        return Ok(());
    }
    Err(Mismatch::OtherUsage)
}

/// Returns true if a statement has only the pools of an owner. One of version 0.13 shows that only by its shares.
fn is_partial(statement: &Statement) -> bool {
    let shares = statement.pools.iter().map(|pool| pool.share_ppm).fold(0, u64::saturating_add);
    statement.owned_only || (1..quartermaster_types::api::WHOLE_PPM).contains(&shares)
}

fn pair<'a>(saved: &'a Statement, today: &'a Statement) -> BTreeMap<Subject, Pair<'a>> {
    let current: BTreeMap<u32, &StatementPool> =
        today.pools.iter().flat_map(|pool| pool.ids.iter().map(move |id| (*id, pool))).collect();

    let mut pairs: BTreeMap<Subject, Pair<'_>> = BTreeMap::new();
    let subject_then = |pool: &StatementPool| match pool.ids.iter().find_map(|id| current.get(id)) {
        Some(now) => subject_of(now, saved),
        // An existing pool always has a row, unless it is hidden.
        None => Subject { deleted: !pool.ids.is_empty(), ..subject_of(pool, saved) },
    };
    for row in rows(saved, subject_then) {
        pairs.entry(row.subject.clone()).or_default().then.push(row);
    }
    for row in rows(today, |pool| subject_of(pool, saved)) {
        pairs.entry(row.subject.clone()).or_default().now.push(row);
    }
    pairs
}

/// Returns the subject of a pool. A file of version 0.13 has no ids, so all pools of a name then share one.
fn subject_of(pool: &StatementPool, saved: &Statement) -> Subject {
    Subject {
        seat_type: None,
        kind: "pool",
        name: pool.name.as_deref().unwrap_or(Statement::NO_POOL).to_owned(),
        stack: Some(pool.stack.clone()),
        deleted: pool.deleted && saved.cluster_id.is_some(),
    }
}

fn rows(statement: &Statement, subject_of: impl Fn(&StatementPool) -> Subject) -> Vec<Row<'_>> {
    let volume = |subject, owner, amount, reported: Option<u64>, cost_cents| Row {
        subject,
        owner,
        amount,
        reported_bytes: reported.unwrap_or(amount),
        cost_cents,
    };

    let mut rows = Vec::new();
    for pool in &statement.pools {
        rows.push(volume(
            subject_of(pool),
            pool.owner.as_deref(),
            pool.used_bytes,
            pool.reported_bytes,
            pool.cost_cents,
        ));
    }
    for index in &statement.indexes {
        let subject = Subject { kind: "index", name: index.label().to_owned(), ..Subject::default() };
        rows.push(volume(subject, None, index.used_bytes, index.reported_bytes, index.cost_cents));
    }
    for seats in &statement.seat_types {
        let groups = seats.groups.iter().map(|group| ("group", group, Statement::NO_GROUP));
        for (kind, holder, unnamed) in
            groups.chain(seats.users.iter().map(|user| ("user", user, Statement::OTHER_USERS)))
        {
            let name = holder.name.as_deref().unwrap_or(unnamed).to_owned();
            let subject = Subject { seat_type: Some(seats.product.clone()), kind, name, ..Subject::default() };
            let amount = holder.worker_ms.unwrap_or(holder.held_ms);
            rows.push(Row { subject, owner: None, amount, reported_bytes: 0, cost_cents: holder.cost_cents });
        }
    }
    rows
}

fn sum(rows: &[Row<'_>], figure: impl Fn(&Row<'_>) -> u64) -> u64 {
    rows.iter().map(figure).fold(0, u64::saturating_add)
}

impl<'a> Pair<'a> {
    fn all(&self) -> impl Iterator<Item = &Row<'a>> {
        self.then.iter().chain(&self.now)
    }

    fn is_empty(&self) -> bool {
        self.all().all(|row| row.amount == 0)
    }

    fn owner(&self) -> Option<&'a str> {
        let rows = if self.then.is_empty() { &self.now } else { &self.then };
        rows.iter().find_map(|row| row.owner)
    }

    fn change(&self, figure: impl Fn(&Row<'_>) -> u64) -> Change {
        let (then, now) = (sum(&self.then, &figure), sum(&self.now, &figure));
        Change { then, now, difference: i128::from(now) - i128::from(then) }
    }

    fn into_row(self, subject: Subject) -> ChangedRow {
        let amount = self.change(|row| row.amount);
        let has_cost = self.all().any(|row| row.cost_cents.is_some());
        let is_volume = subject.seat_type.is_none();
        ChangedRow {
            subject,
            owner: self.owner().map(str::to_owned),
            bytes: is_volume.then_some(amount),
            ms: (!is_volume).then_some(amount),
            cost_cents: has_cost.then(|| self.change(|row| row.cost_cents.unwrap_or(0))),
        }
    }
}
