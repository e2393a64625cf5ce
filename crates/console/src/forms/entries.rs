//! The forms that close a month: they correct a day, accept an entry of a statement, or forget retired slaves.
//!
//! A link to such a form names the slave, the days and the pool, and carries the query of the statement to return to. A
//! dry run does not say which entries a request would settle, so the preview looks them up in the statement of its days.

use std::collections::BTreeSet;

use hyper::Method;
use quartermaster_api::request::split_query;
use quartermaster_api::response::Response;
use quartermaster_types::api::{CorrectedUsage, Date, MissingData, MissingReason, Statement, UsageHistory, range_text};
use quartermaster_types::quantity::human;
use serde_json::{Value, json};

use super::subject::SubjectState;
use super::{ActionId, Values, button};
use crate::api::{Call, Problem, Result, body};
use crate::url::Url;
use crate::view::{Block, Cell, Choice, Control, Link, Section, Table};
use crate::visit::Visit;

/// The parameter with the statement's query.
const BACK: &str = "back";
/// The field with the slaves to forget.
pub(super) const RETIRED: &str = "retired";
/// Maximum number of slaves that one form forgets.
const MAX_RETIRED: usize = 500;

/// Some days of a slave or a pool.
#[derive(Clone, Copy)]
pub(crate) struct Target<'a> {
    /// Empty for a whole pool.
    pub(crate) slave: &'a str,
    pub(crate) pool: Option<&'a str>,
    pub(crate) index: Option<&'a str>,
    pub(crate) days: (Date, Date),
}

impl<'a> Target<'a> {
    pub(crate) const fn new(slave: &'a str, pool: Option<&'a str>, days: (Date, Date)) -> Target<'a> {
        Target { slave, pool, index: None, days }
    }

    /// Returns the buttons for those of the actions that the user may perform.
    pub(crate) fn buttons(self, visit: &Visit, ids: &[ActionId]) -> Vec<Link> {
        let (from, to) = self.days;
        let here = visit.here();
        let back = if here.path == Url::page("statement").path { here } else { of_days(Url::page(""), from, to) };

        let mut links: Vec<Link> = ids.iter().filter_map(|id| button(visit, *id, self.slave)).collect();
        for link in &mut links {
            let url = of_days(link.url.clone(), from, to).with("pool", self.pool.unwrap_or_default());
            link.url = url.with("index", self.index.unwrap_or_default()).with(BACK, back.query());
        }
        links
    }
}

fn of_days(url: Url, from: impl ToString, to: impl ToString) -> Url {
    url.with("from", from).with("to", to)
}

/// Returns the statement that has led to the form.
pub(super) fn return_url(visit: &Visit) -> Url {
    Url { pairs: split_query(visit.param(BACK)).unwrap_or_default(), ..Url::page("statement") }
}

/// Returns the values that the link to a form supplies.
pub(super) fn subject(visit: &Visit) -> SubjectState {
    let [name, from, to, pool, index] = ["name", "from", "to", "pool", "index"].map(|name| visit.param(name));
    let values = json!({"day": from, "from": from, "to": to, "pool": pool, "index": index, RETIRED: name});
    SubjectState { label: visit.label(name).to_owned(), values, ..SubjectState::default() }
}

/// Like [`subject`], with the figure that the day would have if its refused usage were added.
pub(super) async fn refusal(visit: &Visit) -> Result<SubjectState> {
    let (slave, day) = (visit.name()?, visit.param("from"));
    let statement: Statement = visit.api.get(of_days(Url::api("statement"), day, day)).await?;
    let refusals = statement.excluded_adjustments.iter().filter(|one| one.late && one.slave.as_deref() == Some(slave));
    let refused = refusals.map(|one| one.bytes.unsigned_abs()).fold(0, u64::saturating_add);

    let url = of_days(Url::api("usage/days"), day, day).with("by", "slave").with("name", slave);
    let history: UsageHistory = visit.api.get(url).await?;
    let billed = history.days.iter().flat_map(|day| &day.rows).map(|row| row.used_bytes).fold(0, u64::saturating_add);

    let mut state = subject(visit);
    state.values["set_bytes"] = billed.saturating_add(refused).into();
    state.details = format!("The slave has {} on {day}, and {} more was refused.", human(billed), human(refused));
    Ok(state)
}

/// Adds constant fields to those of a form, and returns the request's body.
pub(super) fn with_fields(mut fields: Value, added: Value) -> String {
    if let (Value::Object(fields), Value::Object(added)) = (&mut fields, added) {
        fields.extend(added);
    }
    fields.to_string()
}

/// Returns the body that sets one day of a slave.
pub(super) fn correction(slave: &str, fields: Value) -> String {
    let Value::Object(mut fields) = fields else { return String::new() };
    let day = fields.remove("day");
    with_fields(fields.into(), json!({"slaves": [slave], "from": day, "to": day}))
}

/// Returns the body that adds to a pool's day, or subtracts from it.
pub(super) fn adjustment(_: &str, fields: Value) -> String {
    let bytes = fields["bytes"].as_i64().map(|bytes| if fields["subtract"] == true { -bytes } else { bytes });
    let [day, pool, index] = ["day", "pool", "index"].map(|name| &fields[name]);
    json!({"day": day, "pool": pool, "index": index, "bytes": bytes, "keep_earlier": true}).to_string()
}

/// What a form does to the statement of its days.
#[derive(Default)]
pub(super) struct Effects {
    pub(super) sections: Vec<Section>,
    /// A text for each effect that needs another preview if it is new.
    pub(super) consequences: Vec<String>,
}

/// An entry that holds `final`.
struct OpenEntry<'a> {
    slave: &'a str,
    pool: Option<&'a str>,
    days: String,
    cause: String,
}

/// Describes a request, given the response to its dry run.
pub(super) async fn effects(visit: &Visit, id: ActionId, values: &Values, response: &Response) -> Result<Effects> {
    let mut effects = Effects::default();
    if let Ok(corrected) = body::<CorrectedUsage>(response) {
        effects.sections.push(figures(&corrected));
        // Today's usage grows all the time.
        let closed = corrected.days.iter().filter(|one| one.day < visit.clock.days_ago(0));
        effects.consequences.extend(closed.map(|one| format!("{} {:?} {}", one.day, one.pool, one.reported_bytes)));
    }

    let [from, to] = ["from", "to"].map(|name| values.get(if values.has(name) { name } else { "day" }));
    let statement: Statement = visit.api.get(of_days(Url::api("statement"), from, to)).await?;
    let (slave, pool) = (visit.param("name"), Some(values.get("pool").trim()).filter(|pool| !pool.is_empty()));
    let (title, mut entries) = match id {
        ActionId::ReopenLoss => ("Entries that are open again", accepted_entries(&statement)),
        ActionId::UndoCorrection | ActionId::UndoAdjustment | ActionId::DropEstimate => return Ok(effects),
        _ => ("Entries that this settles", open_entries(&statement)),
    };
    let is_of_pool = matches!(id, ActionId::AcceptPoolLosses | ActionId::AdjustPool);
    entries.retain(|entry| if is_of_pool { entry.pool == pool } else { entry.slave == slave });

    effects.consequences.extend(entries.iter().map(|entry| format!("{} {} {}", entry.slave, entry.days, entry.cause)));
    let row = |entry: OpenEntry<'_>| {
        vec![Cell::text(visit.label(entry.slave)), Cell::text(entry.days), Cell::text(entry.cause)]
    };
    let table = Table::new(&["Slave", "Days", "Cause"], entries.into_iter().map(row));
    effects.sections.push(Section::new(title).block(table.or("There are none on these days.")));
    Ok(effects)
}

fn figures(corrected: &CorrectedUsage) -> Section {
    let rows = corrected.days.iter().map(|one| {
        let pool = Cell::text(one.moved_to.as_deref().or(one.pool.as_deref()).unwrap_or(Statement::NO_POOL));
        vec![Cell::text(one.day.to_string()), pool, Cell::bytes(one.reported_bytes), Cell::bytes(one.bytes)]
    });
    let adjustments = corrected.adjustments.iter().map(|one| {
        format!(
            "The pool also has an adjustment of {} on {} ({}), which still applies.",
            one.change(),
            one.day,
            one.reason
        )
    });
    Section::new("The bill afterwards")
        .block(Table::new(&["Day", "Pool", "Reported", "Billed"], rows).or("No figure changes."))
        .blocks(adjustments.chain(corrected.notes.iter().cloned()).map(Block::text))
}

fn open_entries(statement: &Statement) -> Vec<OpenEntry<'_>> {
    let missing = statement.missing_data.iter().filter(|one| one.reason != MissingReason::Forgotten);
    let missing = missing.map(|one| OpenEntry::new(&one.slave, &one.pool, one.days(), one.cause()));
    let overlaps = statement.possible_overlaps.iter().map(|one| {
        OpenEntry::new(
            &one.slave,
            &one.pool,
            one.day.to_string(),
            format!("up to {} may be counted twice", human(one.bytes)),
        )
    });
    let estimates = statement.open_estimates.iter().map(|one| {
        OpenEntry::new(
            &one.slave,
            &one.pool,
            range_text(one.from, one.to),
            format!("estimates add {}", human(one.bytes)),
        )
    });
    let refusals = statement.excluded_adjustments.iter().filter(|one| one.late).map(|one| {
        let slave = one.slave.as_deref().unwrap_or_default();
        OpenEntry::new(slave, &one.pool, one.day.to_string(), format!("{}: {}", one.change(), one.reason))
    });
    missing.chain(overlaps).chain(estimates).chain(refusals).collect()
}

fn accepted_entries(statement: &Statement) -> Vec<OpenEntry<'_>> {
    let losses = statement.accepted_losses.iter();
    losses.map(|one| OpenEntry::new(&one.slave, &one.pool, range_text(one.from, one.to), one.cause.clone())).collect()
}

impl<'a> OpenEntry<'a> {
    fn new(slave: &'a str, pool: &'a Option<String>, days: String, cause: String) -> OpenEntry<'a> {
        OpenEntry { slave, pool: pool.as_deref(), days, cause }
    }
}

/// Returns true if an entry is about a slave that is still silent.
pub(crate) fn can_forget(visit: &Visit, entry: &MissingData) -> bool {
    entry.reason == MissingReason::Silent && visit.knows_slave(&entry.slave)
}

/// Returns the first entry of each silent slave in the period that the link to the form names.
async fn silent_slaves(visit: &Visit) -> Result<Vec<MissingData>> {
    let url = of_days(Url::api("statement"), visit.param("from"), visit.param("to"));
    let mut entries = visit.api.get::<Statement>(url).await?.missing_data;
    let mut slaves = BTreeSet::new();
    entries.retain(|entry| can_forget(visit, entry) && slaves.insert(entry.slave.clone()));
    Ok(entries)
}

/// Returns a checkbox for each silent slave. Those that hold the statement come first.
pub(super) async fn picker(visit: &Visit) -> Control {
    let entries = silent_slaves(visit).await.unwrap_or_default();
    let choice = |entry: &MissingData| {
        let pool = entry.pool.as_deref().unwrap_or(Statement::NO_POOL);
        Choice::new(&entry.slave, visit.label(&entry.slave), &format!("{pool}, silent on {}", entry.days()))
    };
    Control::Checkboxes(entries.iter().take(MAX_RETIRED).map(choice).collect())
}

/// Sends a request for each ticked slave, unless one of them has reported since. The last has the form's idempotency key.
pub(super) async fn forget(visit: &Visit, values: &Values, call: &Call) -> Result<Response> {
    let slaves: Vec<&str> = values.get(RETIRED).lines().collect();
    let Some((last, others)) = slaves.split_last().filter(|_| slaves.len() <= MAX_RETIRED) else {
        return Err(Problem::bad_input(format!("choose 1 to {MAX_RETIRED} slaves")));
    };

    // A slave that is gone is left to the API, which recognizes the repeated requests of a double click.
    let silent = silent_slaves(visit).await?;
    let has_reported = |slave: &&&str| visit.knows_slave(slave) && silent.iter().all(|entry| entry.slave != **slave);
    if let Some(slave) = slaves.iter().find(has_reported) {
        return Err(Problem::bad_input(format!("slave {} is no longer silent", visit.label(slave))));
    }

    let request = |slave: &str, key| {
        let url = Url { pairs: call.url.pairs.clone(), ..Url::api("slaves").join(slave) };
        Call { key, reason: call.reason.clone(), ..Call::new(Method::DELETE, url, "") }
    };
    for (index, slave) in others.iter().enumerate() {
        visit.api.write(&request(slave, format!("{}-{index}", call.key))).await?;
    }
    visit.api.write(&request(last, call.key.clone())).await
}

pub(super) fn retirement(visit: &Visit, values: &Values) -> Effects {
    let names = Cell::names(values.get(RETIRED).lines().map(|slave| visit.label(slave)));
    let section = Section::new("Slaves that are forgotten").block(Block::facts([("Slaves", names)]));
    Effects { sections: vec![section], consequences: Vec::new() }
}
