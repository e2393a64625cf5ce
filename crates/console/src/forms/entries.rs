//! The forms that close a month: they correct or move a day, or accept an entry of a statement.
//!
//! A link to such a form names the slave, the days and the pool, and carries the query of the page to return to.

use quartermaster_api::request::split_query;
use quartermaster_api::response::Response;
use quartermaster_types::api::{Date, LossKind, OpenEntry, RemedyAction, Statement};
use serde_json::{Value, json};

use super::draft::was_processed;
use super::retirement::RETIRED;
use super::subject::SubjectState;
use super::{ActionId, Values, button};
use crate::api::{Call, Problem, Result};
use crate::url::Url;
use crate::view::Link;
use crate::visit::Visit;

/// The parameters with the query of the page that has led to the form, and with its name unless it is the statement.
const BACK: &str = "back";
const PAGE: &str = "page";
const PAGES: [&str; 2] = ["pool", "slave"];

/// Some days of a slave or a pool.
#[derive(Clone, Copy)]
pub(crate) struct Target<'a> {
    /// Empty for a whole pool.
    pub(crate) slave: &'a str,
    pub(crate) pool: Option<&'a str>,
    pub(crate) index: Option<&'a str>,
    pub(crate) days: (Date, Date),
    /// The change that a row shows. A form for a new change takes only its sign.
    pub(crate) bytes: Option<i64>,
}

impl<'a> Target<'a> {
    pub(crate) const fn new(slave: &'a str, pool: Option<&'a str>, days: (Date, Date)) -> Target<'a> {
        Target { slave, pool, index: None, days, bytes: None }
    }

    /// Returns the buttons for those of the actions that the user may perform.
    pub(crate) fn buttons(self, visit: &Visit, ids: &[ActionId]) -> Vec<Link> {
        let (from, to) = self.days;
        let here = visit.here();
        let page = PAGES.into_iter().find(|page| Url::page(page).path == here.path);
        let returns_here = page.is_some() || here.path == Url::page("statement").path;
        let back = if returns_here { here } else { of_days(Url::page(""), from, to) };

        let mut links: Vec<Link> = ids.iter().filter_map(|id| button(visit, *id, self.slave)).collect();
        for link in &mut links {
            let url = of_days(link.url.clone(), from, to).with("pool", self.pool.unwrap_or_default());
            let url = url.with("index", self.index.unwrap_or_default());
            let url = url.with("bytes", self.bytes.map_or_default(|bytes| bytes.to_string()));
            link.url = url.with(PAGE, page.unwrap_or_default()).with(BACK, back.query());
        }
        links
    }
}

/// Returns a button for each remedy of an entry. `period` is that of its statement.
pub(crate) fn remedy_buttons(visit: &Visit, entry: &OpenEntry, period: (Date, Date)) -> Vec<Link> {
    let target = Target::new(&entry.slave, entry.pool.as_deref(), (entry.from, entry.to));
    let buttons = entry.remedies.iter().flat_map(|remedy| {
        let (action, target) = match remedy.action {
            RemedyAction::Forget => (ActionId::ForgetSlaves, Target::new(&entry.slave, None, period)),
            RemedyAction::SetDay if remedy.bytes.is_some() => (ActionId::AddRefusedUsage, target),
            RemedyAction::SetDay => (ActionId::CorrectDay, target),
            RemedyAction::AddToPool => (ActionId::AdjustPool, target),
            RemedyAction::SubtractFromPool => (ActionId::AdjustPool, Target { bytes: Some(-1), ..target }),
            RemedyAction::DropEstimate => (ActionId::DropEstimate, target),
            RemedyAction::Accept => (ActionId::AcceptLoss, target),
            // Only a script can report its days.
            _ => return Vec::new(),
        };
        target.buttons(visit, &[action])
    });
    buttons.collect()
}

fn of_days(url: Url, from: impl ToString, to: impl ToString) -> Url {
    url.with("from", from).with("to", to)
}

/// Returns the page that has led to the form.
pub(super) fn return_url(visit: &Visit) -> Url {
    let page = PAGES.into_iter().find(|page| *page == visit.param(PAGE)).unwrap_or("statement");
    Url { pairs: split_query(visit.param(BACK)).unwrap_or_default(), ..Url::page(page) }
}

/// Returns the values that the link to a form supplies.
pub(super) fn subject(visit: &Visit) -> SubjectState {
    let [name, from, to, pool, index] = ["name", "from", "to", "pool", "index"].map(|name| visit.param(name));
    let values = json!({"day": from, "from": from, "to": to, "pool": pool, "index": index, RETIRED: name});
    SubjectState { label: visit.label(name).to_owned(), values, ..SubjectState::default() }
}

/// Like [`subject`], with the amount that bills the day's refused usage. The amount is read now, because the link may be old.
pub(super) async fn refusal(visit: &Visit) -> Result<SubjectState> {
    let mut state = subject(visit);
    let subtracts = visit.param("bytes").starts_with('-');
    state.values["subtract"] = subtracts.into();

    let (day, pool) = (visit.param("from"), non_empty(visit.param("pool")));
    let entries = if day.is_empty() || subtracts { Vec::new() } else { statement(visit, day, day).await?.entries };
    let mut refusals = entries.iter().filter(|entry| entry.kind == LossKind::Refused && entry.pool.as_deref() == pool);
    let Some(entry) = refusals.find(|entry| entry.slave == visit.param("name")) else { return Ok(state) };
    for remedy in &entry.remedies {
        match remedy.action {
            RemedyAction::SetDay => state.values["set_bytes"] = remedy.bytes.into(),
            RemedyAction::AddToPool => state.values["bytes"] = remedy.bytes.into(),
            _ => {}
        }
    }
    state.details = format!("On {day}, {}.", entry.cause);
    Ok(state)
}

/// Like [`subject`], with the pool from which a row's usage was moved.
pub(super) async fn moved(visit: &Visit) -> Result<SubjectState> {
    let (mut state, day) = (subject(visit), visit.param("from"));
    let Some(received) = visit.param("bytes").parse::<i64>().ok().filter(|bytes| *bytes > 0) else { return Ok(state) };

    let rows = statement(visit, day, day).await?.adjustments;
    let origin =
        rows.iter().find(|one| one.moved && one.bytes == -received && one.slave.as_deref() == visit.name().ok());
    if origin.is_some_and(|origin| origin.pool.is_none()) {
        let problem = Problem::bad_input("this usage was in no pool, so it cannot be moved back");
        return Err(
            problem.hint("press Undo on the statement's row without a pool, which also removes a corrected figure")
        );
    }
    state.values["pool"] = origin.and_then(|origin| origin.pool.clone()).into();
    Ok(state)
}

pub(super) async fn statement(visit: &Visit, from: &str, to: &str) -> Result<Statement> {
    visit.api.get(of_days(Url::api("statement"), from, to)).await
}

pub(super) fn non_empty(text: &str) -> Option<&str> {
    Some(text.trim()).filter(|text| !text.is_empty())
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

/// Returns the body that moves a slave's days back to the pool that has counted them.
pub(super) fn move_back(slave: &str, fields: Value) -> String {
    let pool = fields["pool"].clone();
    with_fields(fields, json!({"slaves": [slave], "move_to": pool}))
}

/// Returns the body with the amount by which a pool's day changes. [`adjust`] adds the earlier adjustment.
pub(super) fn adjustment(_: &str, fields: Value) -> String {
    let bytes = fields["bytes"].as_i64().map(|bytes| if fields["subtract"] == true { -bytes } else { bytes });
    let [day, pool, index] = ["day", "pool", "index"].map(|name| &fields[name]);
    json!({"day": day, "pool": pool, "index": index, "bytes": bytes}).to_string()
}

/// Replaces a pool's adjustment with its sum with the form's amount.
pub(super) async fn adjust(visit: &Visit, values: &Values, call: &Call) -> Result<Response> {
    let mut body: Value = serde_json::from_slice(&call.body).unwrap_or_default();
    let earlier = earlier_adjustment(&statement(visit, values.get("day"), values.get("day")).await?, values);

    // After a double click, the adjustment already is the sum, and the API recognizes the repeated request.
    let is_repeated = was_processed(visit, &call.key).await;
    let amount = if is_repeated { 0 } else { body["bytes"].as_i64().unwrap_or(0) };
    body["bytes"] = earlier.saturating_add(amount).into();
    visit.api.write(&Call { body: body.to_string().into(), ..call.clone() }).await
}

/// Returns the adjustment of the pool and index that a form names, given the statement of its day.
pub(super) fn earlier_adjustment(statement: &Statement, values: &Values) -> i64 {
    let [pool, index] = ["pool", "index"].map(|name| non_empty(values.get(name)));
    let mut of_pools = statement.adjustments.iter().filter(|one| !one.late && one.slave.is_none());
    of_pools.find(|one| one.pool.as_deref() == pool && one.index.as_deref() == index).map_or(0, |one| one.bytes)
}

/// Words an error about a correction for a reader who has a form instead of options.
pub(super) fn for_form(mut problem: Problem) -> Problem {
    let message = problem.message.replace("with --pool", "in the field Pool");
    problem.message = match message.split_once("first run: quartermaster usage adjust") {
        Some((reason, _command)) => format!("{reason}first press Undo on that correction"),
        None => message,
    };
    problem
}
