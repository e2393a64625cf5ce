//! Handlers for Splunk's API. All routes enter through `handle`, which dispatches on the route's `Action`.
//!
//! Either the query or the form in the body can select the response's `Mode`, XML or JSON.

use hyper::{Method, StatusCode};
use quartermaster_core::domain::account::user::Right;
use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::license::LicenseId;
use quartermaster_core::domain::state::State;
use quartermaster_replica::{Reply, View};
use quartermaster_signing::LicenseError;

use super::list::query::ListQuery;
use super::list::{self, feed};
use super::params::{Args, Mode, bad_argument};
use super::render::entries::{RenderContext, Row};
use super::render::value::{Entry, Value};
use super::render::{self, fields};
use super::routes::{Action, Collection, endpoint};
use super::{commands, errors, license_folder, session};
use crate::Call;
use crate::error::{ApiError, BadRequest};
use crate::pipeline::count_error;
use crate::router::Result;

/// Percent-encoding turns one byte into at most three, so a form can be three times as long as the license in it.
const ENCODED_BYTES: usize = 3;

/// Handles a request. Errors after the form was read have the format that the form asks for.
pub(super) async fn handle(call: &mut Call) -> Result {
    let action = endpoint(call.route).action;
    let is_write = call.head.method == Method::POST || call.head.method == Method::DELETE;
    let limit = match action {
        Action::Login => call.cx.limits.login_bytes,
        Action::AddLicense => call.cx.limits.license_bytes * ENCODED_BYTES,
        _ => call.cx.limits.body_bytes,
    };
    let args = Args::read(call, limit).await?;
    let mode = args.mode()?;

    let result = if is_write { Box::pin(write(call, &args, mode)).await } else { read(call, &args, mode).await };
    match result {
        Ok(reply) => Ok(reply),
        // The pipeline renders an error in the format that the query asks for, which is correct here.
        Err(error) if !is_write && mode == Mode::of(&call.head) => Err(error),
        Err(error) => {
            // The pipeline does not know the form's mode, so the error is rendered here. The pipeline then sees no
            // error, so it must also be counted and logged here.
            count_error("splunk", &error);
            call.log_rejection(&error);
            Ok(errors::reply(&call.head, mode, &error))
        }
    }
}

fn collection(call: &Call) -> Result<&'static Collection> {
    endpoint(call.route).collection.ok_or(ApiError::BadRequest(BadRequest::UnknownPath))
}

fn missing(name: &str) -> ApiError {
    ApiError::NotFound { what: "object", name: name.to_owned() }
}

/// Responds with a list, or with a feed of at most one entry.
async fn read(call: &Call, args: &Args, mode: Mode) -> Result {
    let collection = collection(call)?;
    let query = ListQuery::from_args(args)?;
    if endpoint(call.route).action == Action::List {
        let view = call.view().clone();
        let caller = call.caller().clone();
        let request = list::ListRequest { view, collection, caller, query, base: call.cx.own_url(), mode };
        return Ok(list::reply(request).await);
    }

    let state = &call.view().state;
    let context = RenderContext::new(state, collection, call.caller());
    let name = call.path_param(0);
    let find_row = || context.find(name).ok_or_else(|| missing(name));
    let mut entry = match endpoint(call.route).action {
        Action::New => Some(context.template_entry()),
        Action::Reload => None,
        Action::ReloadOne => {
            // There is nothing to reload, but the object must exist.
            find_row()?;
            None
        }
        Action::Acl => Some(Entry { content: super::render::value::Content::new(), ..context.single(&find_row()?) }),
        _ => Some(context.single(&find_row()?)),
    };
    if let Some(entry) = &mut entry {
        query.keep_fields(&mut entry.content);
    }

    let feed = feed(&context, call.cx.own_url(), usize::from(entry.is_some()));
    Ok(render::response(mode, StatusCode::OK, render::single(mode, &feed, entry.as_ref(), state).await))
}

async fn write(call: &mut Call, args: &Args, mode: Mode) -> Result {
    let name = &*call.path_param(0).to_owned();
    let takes = endpoint(call.route).takes;

    match endpoint(call.route).action {
        Action::Activate => {
            args.check(takes)?;
            if args.flag("is_active")? == Some(false) {
                return Err(bad_argument(
                    "A group is deactivated by activating another one: POST is_active=1 to that group.",
                ));
            }
            let reply = call.submit(Command::ActivateGroup { group: name.into() }, b"is_active").await?;
            respond(call, &reply.view, mode, ResponseEntry::Nothing).await
        }
        Action::AddLicense => add_license(call, args, mode).await,
        Action::RemoveLicense => {
            let license = fields::license_id(name).ok_or_else(|| missing(name))?;
            // The licenses of other products do not exist in this dialect, so it must not remove them.
            if call.view().state.licensing.licenses.get(&license).is_some_and(|license| !fields::is_metered(license)) {
                return Err(missing(name));
            }
            let reply = call.submit(Command::RemoveLicense { license }, b"").await?;
            respond(call, &reply.view, mode, ResponseEntry::Nothing).await
        }
        Action::CreatePool => {
            if args.one("name")?.is_none_or(str::is_empty) {
                return Err(bad_argument(errors::no_target(&call.head)));
            }
            args.check(takes)?;
            let command = commands::new_pool(args)?;
            let pool = command.pool.clone();
            let body = commands::creation_text(&command);
            let reply = call.submit(Command::CreatePool(command), body.as_bytes()).await?;
            respond(call, &reply.view, mode, ResponseEntry::Created(&pool)).await
        }
        Action::EditPool => {
            args.check(takes)?;
            let command = commands::pool_changes(name, args)?;
            let body = commands::edit_text(&command);
            let reply = call.submit(Command::EditPool(command), body.as_bytes()).await?;
            respond(call, &reply.view, mode, ResponseEntry::Changed(name)).await
        }
        Action::DeletePool => {
            let reply = call.submit(Command::DeletePool { pool: name.into() }, b"").await?;
            respond(call, &reply.view, mode, ResponseEntry::Nothing).await
        }
        Action::EditLocal => {
            args.check(takes)?;
            if args.either("master_uri", "manager_uri")?.is_some_and(|uri| !uri.eq_ignore_ascii_case("self")) {
                return Err(bad_argument(
                    "This instance is a license master: its master_uri is self and cannot be changed.",
                ));
            }
            if !matches!(name, "" | "license") {
                return Err(missing(name));
            }
            respond(call, call.view(), mode, ResponseEntry::Changed("license")).await
        }
        Action::Login => session::login(call, args, mode).await,
        Action::List | Action::Show | Action::New | Action::Acl => read(call, args, mode).await,
        Action::Reload => respond(call, call.view(), mode, ResponseEntry::Nothing).await,
        Action::ReloadOne => {
            RenderContext::new(&call.view().state, collection(call)?, call.caller())
                .find(name)
                .ok_or_else(|| missing(name))?;
            respond(call, call.view(), mode, ResponseEntry::Nothing).await
        }
    }
}

/// The entry in the response to a write.
enum ResponseEntry<'a> {
    /// None: the feed is empty.
    Nothing,
    /// The entry that was created.
    Created(&'a str),
    /// The entry that was changed.
    Changed(&'a str),
}

/// Returns the response to a write, from the state that includes it.
async fn respond(call: &Call, view: &View, mode: Mode, entry: ResponseEntry<'_>) -> Result {
    let state = &view.state;
    let context = RenderContext::new(state, collection(call)?, call.caller());
    let (status, entry) = match entry {
        ResponseEntry::Nothing => (StatusCode::OK, None),
        ResponseEntry::Created(name) => (StatusCode::CREATED, Some(single(&context, name)?)),
        ResponseEntry::Changed(name) => (StatusCode::OK, Some(single(&context, name)?)),
    };
    feed_response(call, &context, mode, status, entry).await
}

fn single(context: &RenderContext<'_>, name: &str) -> Result<Entry> {
    context.find(name).map(|row| context.single(&row)).ok_or_else(|| missing(name))
}

async fn feed_response(
    call: &Call,
    context: &RenderContext<'_>,
    mode: Mode,
    status: StatusCode,
    entry: Option<Entry>,
) -> Result {
    let feed = feed(context, call.cx.own_url(), usize::from(entry.is_some()));
    Ok(render::response(mode, status, render::single(mode, &feed, entry.as_ref(), context.state).await))
}

/// Installs a license from the form or from the license folder.
async fn add_license(call: &mut Call, args: &Args, mode: Mode) -> Result {
    let payload = args.one("payload")?.filter(|payload| !payload.is_empty());
    let text = match payload {
        Some(payload) => repaired_payload(call, args, payload).await,
        None => {
            if args.one("name")?.is_none_or(str::is_empty) {
                return Err(bad_argument(errors::no_target(&call.head)));
            }
            args.check(endpoint(call.route).takes)?;
            from_folder(call, args.one("name")?.unwrap_or_default()).await?
        }
    };

    // With `--data`, curl sends `payload=@FILE` literally instead of the file's content.
    let is_file_name = text.starts_with('@');
    let limit = call.cx.limits.license_bytes;
    if text.len() > limit {
        return Err(BadRequest::TooLarge { limit_bytes: limit }.into());
    }

    let text = without_padding(&text);
    match call.install_license("splunk", text, text.as_bytes()).await {
        Ok((reply, id)) => installation_response(call, &reply, &id, mode).await,
        Err(ApiError::License(problem))
            if is_damaged(&problem) && payload.is_some() && (args.is_pasted() || is_file_name) =>
        {
            let message = errors::damaged_license(&problem);
            call.log_rejection(&problem.into());
            Err(bad_argument(message))
        }
        Err(error) => Err(error),
    }
}

/// Returns true if the error could be caused by text that was mangled in transit.
fn is_damaged(problem: &LicenseError) -> bool {
    matches!(problem, LicenseError::Unreadable(_) | LicenseError::BadSignature { .. })
}

fn without_padding(license: &str) -> &str {
    license.trim_end_matches(['\0', '\n', '\r', ' '])
}

/// Returns the license in the form. People put the text into it as it is, for example with `curl --data`, and then each
/// `+` of the signature has become a space. So if the license cannot be read, it is read again with each `+` as it was
/// sent.
async fn repaired_payload(call: &Call, args: &Args, payload: &str) -> String {
    let pasted =
        args.pasted("payload").filter(|pasted| pasted != payload && payload.len() <= call.cx.limits.license_bytes);
    if let Some(pasted) = pasted
        && call.read_license(without_padding(payload)).is_err()
        && call.read_license(without_padding(&pasted)).is_ok()
    {
        return pasted;
    }
    payload.to_owned()
}

/// Returns the response to an installation. It has the license text only for callers who may read it.
async fn installation_response(call: &Call, reply: &Reply, id: &LicenseId, mode: Mode) -> Result {
    let state: &State = &reply.view.state;
    let license = state.licensing.licenses.get(id).ok_or_else(|| missing("license"))?;
    let context = RenderContext::new(state, collection(call)?, call.caller());
    let mut entry = context.single(&Row::License(license));
    if call.caller().may(Right::ReadLicenseText) {
        entry.content.insert("payload", Value::Text(license.text.clone().into()));
    }
    feed_response(call, &context, mode, StatusCode::CREATED, Some(entry)).await
}

async fn from_folder(call: &Call, name: &str) -> Result<String> {
    let folder = call.cx.license_folder.clone().ok_or_else(|| bad_argument(errors::no_license_folder(name)))?;
    let refused = || bad_argument(errors::no_license_file(name));
    let name = name.to_owned();
    let max_bytes = call.cx.limits.license_bytes;
    let read = tokio::task::spawn_blocking(move || license_folder::read(&folder, &name, max_bytes)).await;
    read.ok().and_then(std::result::Result::ok).ok_or_else(refused)
}
