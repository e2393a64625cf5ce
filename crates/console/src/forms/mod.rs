//! The forms under `/ui/do/`: opening, previewing, confirming and submitting. `actions.rs` lists all of them.
//!
//! A form's *subject* is the object that it creates or changes, such as a pool.

mod acceptance;
mod action;
mod action_id;
mod actions;
mod changes;
mod closing;
mod consequences;
mod draft;
mod edits;
mod effects;
mod entries;
mod field;
mod flow;
mod grants;
mod installation;
mod issuing;
mod password;
mod preview;
mod replay;
mod retirement;
mod slaves;
mod subject;
mod token;
mod values;

use action::{Action, Confirm};
pub(super) use action_id::ActionId;
pub(super) use actions::{SEAT_RULES, SETTINGS};
use draft::{Draft, ETAG, KEY, REASON};
pub(super) use entries::{Target, remedy_buttons};
pub(super) use field::pool_filter_control;
use field::{Kind, is_private_key};
use hyper::StatusCode;
use issuing::upload;
use quartermaster_api::request::Head;
use quartermaster_api::response::Response;
use quartermaster_core::domain::account::user::Right;
pub(super) use retirement::can_forget;
pub(super) use values::Values;

use super::api::{Problem, Result};
use super::url::Url;
use super::view::{Link, Notice, Page, Tone, readable, sentence};
use super::visit::Visit;

/// Returns the button for an action, if the user may perform it.
pub(super) fn button(visit: &Visit, id: ActionId, name: &str) -> Option<Link> {
    let action = actions::get(id);
    if visit.is_historical() || action.missing_right(visit).is_some() {
        return None;
    }

    let mut link = Link::new(action.button, Url::page("do").join(id.name()).with("name", name));
    link.object = readable(name);
    link.is_dangerous = action.confirm == Confirm::Name;
    if action.writes() {
        link.disabled = visit.read_only().map(|problem| sentence(&problem.message));
    }
    Some(link)
}

/// Returns the success notice for the action that led to this page.
pub(super) fn success_notice(visit: &Visit) -> Option<Notice> {
    let (_, action) = actions::find(visit.param("done"))?;
    // After a success, a form redirects here with the result in the URL. The seal is a hash of that result and the
    // session's secret, and keeps a crafted link from showing a false notice.
    let warning = visit.param("warning");
    if visit.param("seal") != visit.seal(&[action.id.name(), visit.param("record"), warning]) {
        return None;
    }

    let mut notice = Notice::new(Tone::Good, format!("Done: {}.", action.title.to_lowercase()));
    if !warning.is_empty() {
        notice = notice.more(preview::for_display(&visit.clock.localize(warning)));
    }

    let Ok(record) = visit.param("record").parse::<u64>() else { return Some(notice) };
    let notice = notice.more(format!("The change was saved as record {record}."));
    let url = Url::page("record").with("name", record);
    Some(if visit.may(Right::ReadJournal) { notice.link("See the record", url) } else { notice })
}

/// Returns the input to preserve if a form is submitted after the session has expired. The sign-in form carries it in
/// hidden fields, so passwords and private keys are left out.
pub(super) fn carried(head: &Head, values: &Values) -> Values {
    let Some((_, action)) = requested_action(head) else { return Values::default() };
    let fields =
        action.fields.iter().filter(|field| field.kind != Kind::Password && !is_private_key(values.get(field.name)));
    let names = fields.flat_map(|field| [field.name.to_owned(), field.initial_name()]);
    let files = [values::UPLOADS, upload::FILES].into_iter().filter(|name| !is_private_key(values.get(name)));
    values.only(names.chain(files.chain([KEY, REASON, ETAG]).map(str::to_owned)))
}

/// Returns the input of a form that could not be read, so that the form can show the error. If licenses are too large, that
/// names the command that takes them.
pub(super) fn unread(head: &Head, problem: Problem) -> Result<Values> {
    let Some((_, action)) = requested_action(head) else { return Err(problem) };
    let has_large_licenses = action.takes_licenses() && problem.status == StatusCode::PAYLOAD_TOO_LARGE;
    Ok(Values::unread(if has_large_licenses { upload::too_large() } else { problem }))
}

/// Returns the screen and the action for a path of the form `/ui/do/ID`.
fn requested_action(head: &Head) -> Option<(&'static str, &'static Action)> {
    match head.path.as_slice() {
        [_, folder, id] if folder == "do" => actions::find(id),
        _ => None,
    }
}

/// Opens a form filled with the current values.
pub(super) async fn open(visit: &Visit) -> Result<Page> {
    let page = Draft::open(visit).await?.page(None).await;
    let takes_licenses = requested_action(&visit.api.head).is_some_and(|(_, action)| action.takes_licenses());
    if !takes_licenses || subject::own_terms(visit).await.is_none() {
        return Ok(page);
    }

    let url = Url::page("do").join(ActionId::IssueLicense.name()).with("name", visit.param("name"));
    let notice = Notice::new(Tone::Info, "You issued this license yourself, so you need no file.");
    Ok(page.notice(notice.link("Change its amount or expiry", url)))
}

/// Restores a form that was interrupted by an expired session.
pub(super) async fn resume(visit: &Visit, values: Values) -> Result<Page> {
    let notice = Notice::new(Tone::Info, "You are signed in again.").more("Review the form and submit it.");
    Ok(Draft::new(visit, values).await?.page(None).await.notice(notice))
}

/// Performs a form's action, or shows the form again with its preview or error.
pub(super) async fn submit(visit: &Visit, mut values: Values) -> Result<Response> {
    if let Some(problem) = values.problem.take() {
        let draft = if values.is_empty() { Draft::open(visit).await? } else { Draft::new(visit, values).await? };
        return Ok(visit.show(Ok(draft.page(Some(problem)).await)));
    }

    let mut draft = Draft::new(visit, values).await?;
    let problem = match draft.send().await {
        Ok(Some(response)) => return Ok(response),
        Ok(None) => None,
        Err(problem) => Some(problem),
    };
    Ok(visit.show(Ok(draft.page(problem).await)))
}
