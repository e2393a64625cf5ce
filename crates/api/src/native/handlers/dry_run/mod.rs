//! Compares the states before and after a dry run, and adds the changes and the replay results to the response.
//!
//! A dry run calls the ordinary handler. Submitting its command leaves both states in `head.preview`. With
//! `changes=true`, the response lists their differences. With `replay=30d`, it says how the usage of the last 30 days
//! would have fared under the change.

pub(crate) mod replay;
mod warnings;

use std::collections::BTreeSet;
use std::sync::Arc;

use hyper::StatusCode;
use quartermaster_core::domain::account::user::Right;
use quartermaster_core::domain::state::State;
use quartermaster_core::domain::time::Moment;
use quartermaster_core::projection::license::changes::{self, Change};
use quartermaster_core::projection::license::name::display_name;
use quartermaster_core::projection::license::timeline::{Baseline, Comparison};
use serde_json::{Map, Value, json};

use super::{Call, Result};
use crate::native::schema;
use crate::native::views::license::standing;
use crate::response::{Content, Response};
use crate::submit::Preview;

/// Maximum number of changes in a response.
const MAX_CHANGES: usize = 200;

/// Handles a dry run.
pub(in crate::native) async fn respond(call: &mut Call) -> Result {
    // Slaves and seat holders can write, but a dry run must not reveal other quotas to them.
    let may_view = call.caller.as_ref().is_some_and(|caller| caller.may(Right::View));
    let wants_changes = call.head.flag("changes")? && may_view;
    let days = replay::days(call)?;

    let mut response = call.handle().await?;
    if let Some(days) = days {
        response = with_fields(response, json!(schema::DryRunReplay { replay: replay::answer(call, days).await? }));
    }
    if !wants_changes {
        return Ok(response);
    }

    let head = Arc::clone(&call.head);
    let operation = call.route.docs.id;
    let name = call.path_params.first().cloned().unwrap_or_default();
    let user = call.caller().actor.user.clone();
    let compare = async move {
        let preview = head.preview.get().map(AsRef::as_ref);
        let warnings = preview.map(|preview| warnings::all(preview, operation, &name, &user));
        (json!(differences(preview)), warnings.unwrap_or_default())
    };

    // The comparison visits all pools, which is too slow for the threads on which quick routes run.
    let (changes, warnings) = call.cx.offload.run(compare).await;
    Ok(warnings.iter().fold(with_fields(response, changes), |response, text| response.with_warning(text)))
}

/// Merges fields into a response that is empty or a JSON object. A stream is returned unchanged.
fn with_fields(response: Response, added: Value) -> Response {
    let (Content::Whole(body), Value::Object(added)) = (&response.body, added) else { return response };
    if response.status == StatusCode::NO_CONTENT {
        let mut with_body = Response::ok(&added);
        with_body.headers.extend(response.headers);
        return with_body;
    }

    let Ok(mut fields) = serde_json::from_slice::<Map<String, Value>>(body) else { return response };
    fields.extend(added);
    Response { body: Response::ok(&fields).body, ..response }
}

/// Returns what a write would change. A request that submits no command, such as a leader transfer, changes nothing.
fn differences(preview: Option<&Preview>) -> schema::DryRunChanges {
    let Some(preview @ Preview { before, after, .. }) = preview else {
        return schema::DryRunChanges { changes: Vec::new(), more_changes: 0 };
    };

    // The later effects of a change of licenses follow the immediate ones.
    let mut future: Vec<_> = preview.later(Baseline::PreviousTime).into_iter().flatten().collect();
    future.sort_by_key(|comparison| comparison.from);
    let later = future.iter().flat_map(|Comparison { from, before, after }| {
        changes::between(before, after).map(|change| (change, Some(*from)))
    });
    // If one future license replaces another, both have a comparison for the same time.
    let mut seen = BTreeSet::new();
    let later =
        later.filter(|(change, from)| seen.insert((*from, change.kind, change.name, change.license, change.field)));
    let immediate = changes::between(&before.state, &after.state).map(|change| (change, None));

    let mut all = immediate.chain(later);
    let states = [&*before.state, &*after.state];
    let changes = all.by_ref().take(MAX_CHANGES).map(|(change, from)| to_schema(change, from, states)).collect();
    schema::DryRunChanges { changes, more_changes: all.count() }
}

/// Converts a change. `from` is the time at which it takes effect, unless that is now.
fn to_schema(change: Change<'_>, from: Option<Moment>, states: [&State; 2]) -> schema::Change {
    let Change { kind, name, license, field, before, after } = change;
    let [before, after] = [before, after].map(|value| match value {
        None => Value::Null,
        Some(changes::Value::Number(number)) => number.into(),
        Some(changes::Value::Flag(flag)) => flag.into(),
        Some(changes::Value::LicenseStatus(status)) => standing(status).as_str().into(),
        Some(changes::Value::Members(slaves)) => slaves.written().into(),
    });
    let kind = kind.into();
    let field = field.into();
    let from = from.map(Into::into);
    let stored = states.iter().find_map(|state| state.licensing.licenses.get(license?));
    let display_name = stored.map(|license| display_name(license)).filter(|shown| shown != name);
    schema::Change {
        kind,
        name: name.to_owned(),
        display_name,
        license: license.map(hex::encode),
        field,
        before,
        after,
        from,
    }
}
