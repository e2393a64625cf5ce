//! Forms under `/ui/do/`: opened, previewed, confirmed and sent. `actions.rs` is the table of all of them.

mod action;
mod actions;
mod field;
mod preview;
mod subject;
mod values;

use action::{Action, Confirm, Then, fingerprint};
pub(super) use actions::{SEAT_RULES, SETTINGS};
use field::{Field, Kind};
use hyper::{Method, StatusCode};
use quartermaster_types::api::{Pool, Refusal, SignedPosition, TokenAnswer};
use serde_json::json;
use subject::{Current, Subject};
pub(super) use values::Values;

use super::api::{self, Call, Problem, Result, header};
use super::export::attachment;
use super::url::Url;
use super::view::{Block, Control, Form, Input, Link, Notice, Page, Section, Tone, readable, sentence};
use super::visit::Visit;
use crate::api::error::ApiError;
use crate::api::login::check_password;
use crate::api::reply::Reply;
use crate::api::request::Head;
use crate::auth::AuthError;
use crate::domain::account::user::Right;

/// The idempotency key: a form that is sent twice is done once.
const KEY: &str = "_key";
/// The old password, when users set their own.
const OLD_PASSWORD: &str = "_old_password";
/// The fingerprint of the request whose preview was shown.
const PREVIEWED: &str = "_previewed";
const REASON: &str = "_reason";
/// The subject's name, as typed to confirm.
const CONFIRMED: &str = "_confirmed";

/// A form with what was typed so far.
struct Draft<'a> {
    visit: &'a Visit,
    screen: &'static str,
    action: &'static Action,
    current: Current,
    values: Values,
}

/// The button that leads to an action, for those who may take it.
pub(super) fn button(visit: &Visit, id: &str, name: &str) -> Option<Link> {
    let (_, action) =
        actions::find(id).filter(|(_, action)| !visit.is_past() && action.missing_right(visit).is_none())?;
    let mut link = Link::new(action.button, Url::page("do").join(id).with("name", name));
    link.about = readable(name);
    link.is_dangerous = action.confirm == Confirm::Name;
    link.disabled = visit.read_only().filter(|_| action.writes()).map(|problem| sentence(&problem.message));
    Some(link)
}

/// The note on the action that led to this page.
pub(super) fn done(visit: &Visit) -> Option<Notice> {
    let (_, action) = actions::find(visit.param("done"))?;
    let notice = Notice::new(Tone::Good, format!("Done: {}.", action.title.to_lowercase()));
    let Ok(record) = visit.param("record").parse::<u64>() else { return Some(notice) };
    let notice = notice.more(format!("It holds on all nodes, as record {record}."));
    let url = Url::page("record").with("name", record);
    Some(if visit.may(Right::ReadJournal) { notice.link("See the record", url) } else { notice })
}

/// What the sign-in form may carry of a form: the action's own fields, but no password.
pub(super) fn carried(head: &Head, values: &Values) -> Values {
    let Some((_, action)) = asked_for(head) else { return Values::default() };
    let fields = action.fields.iter().filter(|field| field.kind != Kind::Password);
    let names = fields.flat_map(|field| [field.name.to_owned(), field.before()]);
    values.only(names.chain([KEY, REASON].map(str::to_owned)))
}

fn asked_for(head: &Head) -> Option<(&'static str, &'static Action)> {
    match head.path.as_slice() {
        [_, folder, id] if folder == "do" => actions::find(id),
        _ => None,
    }
}

/// A new form, filled with what holds now.
pub(super) async fn open(visit: &Visit) -> Result<Page> {
    let mut draft = Draft::new(visit, Values::default()).await?;
    for field in draft.action.fields {
        let text = field.text(&draft.current.values[field.name]);
        draft.values.set(&field.before(), fingerprint(text.as_bytes()));
        draft.values.set(field.name, text);
    }
    Ok(draft.page(None).await)
}

/// The form that an ended session had interrupted.
pub(super) async fn resume(visit: &Visit, values: Values) -> Result<Page> {
    let notice = Notice::new(Tone::Info, "You are signed in again.").more("Check your form, and send it.");
    Ok(Draft::new(visit, values).await?.page(None).await.notice(notice))
}

pub(super) async fn submit(visit: &Visit, values: Values) -> Result<Reply> {
    let mut draft = Draft::new(visit, values).await?;
    let problem = match draft.send().await {
        Ok(Some(reply)) => return Ok(reply),
        Ok(None) => None,
        Err(problem) => Some(problem),
    };
    // with its old key, a form that was refused would get the same answer again
    if problem.as_ref().is_some_and(|problem| problem.record.is_some()) {
        draft.values.set(KEY, "");
    }
    Ok(visit.show(Ok(draft.page(problem).await)))
}

impl<'a> Draft<'a> {
    async fn new(visit: &'a Visit, values: Values) -> Result<Draft<'a>> {
        let (screen, action) = asked_for(&visit.api.head).ok_or_else(Problem::no_page)?;
        if let Some(needs) = action.missing_right(visit) {
            return Err(Problem::of(&visit.api.head, AuthError::Forbidden { needs }));
        }
        Ok(Draft { visit, screen, action, current: action.subject.load(visit).await?, values })
    }

    fn call(&self) -> Result<Call> {
        let call = self.action.call(self.visit.param("name"), &self.values)?;
        Ok(Call { key: self.values.get(KEY).to_owned(), reason: self.values.get(REASON).trim().to_owned(), ..call })
    }

    fn read_only(&self) -> Option<Problem> {
        self.visit.read_only().filter(|_| self.action.writes())
    }

    /// Takes the action. `None` if its preview must be seen first.
    async fn send(&self) -> Result<Option<Reply>> {
        if let Some(problem) = self.read_only() {
            return Err(problem);
        }
        let call = self.call()?;
        match self.action.confirm {
            Confirm::Preview if self.values.get(PREVIEWED) != fingerprint(&call.body) => return Ok(None),
            Confirm::Name if !is_same_name(self.values.get(CONFIRMED), &self.current.label) => {
                return Err(Problem::bad_input("the name does not match, so nothing was done"));
            }
            _ => {}
        }
        if self.sets_own_password() {
            self.check_old_password().await?;
        }
        if self.action.id == "move-slave" {
            self.leave_pool(&call).await?;
        }
        let api = &self.visit.api;
        let answer = if self.action.writes() { api.write(&call).await? } else { api.read(call.url).await? };
        self.after(answer).map(Some)
    }

    fn sets_own_password(&self) -> bool {
        self.action.id == "set-password" && self.visit.param("name") == self.visit.identity.username
    }

    /// A browser that was left open must not be enough to take the account. A wrong password counts as a failed login.
    async fn check_old_password(&self) -> Result<()> {
        let (api, user) = (&self.visit.api, self.visit.identity.username.clone());
        match check_password(&api.cx, &api.head, user, self.values.get(OLD_PASSWORD).to_owned()).await {
            Ok(_) => Ok(()),
            Err(ApiError::AuthError(AuthError::Wrong)) => Err(Problem::bad_input("the old password is wrong")),
            Err(error) => Err(Problem::of(&api.head, error)),
        }
    }

    /// Takes a slave out of the pool that keeps it from joining another one: the API has no move.
    async fn leave_pool(&self, join: &Call) -> Result<()> {
        let api = &self.visit.api;
        let Err(problem) = api.write(&Call { url: join.url.clone().with("dry_run", true), ..join.clone() }).await
        else {
            return Ok(());
        };
        let Some(Refusal::SlaveInOtherPool { slave, pool }) =
            Refusal::from_parts(&problem.error.code, &problem.error.numbers)
        else {
            return Err(problem);
        };
        let url = Url::api("pools").join(&pool);
        let mut slaves = api.get::<Pool>(url.clone()).await?.slaves;
        slaves.retain(|other| !other.eq_ignore_ascii_case(&slave));
        let body = json!({"slaves": slaves});
        api.write(&Call { reason: join.reason.clone(), ..Call::new(Method::PATCH, url, body.to_string()) })
            .await
            .map(drop)
    }

    fn after(&self, answer: Reply) -> Result<Reply> {
        Ok(match self.action.then {
            Then::Screen | Then::Page(_) => {
                let record = header(&answer, "quartermaster-record").unwrap_or_default();
                self.back().with("done", self.action.id).with("record", record).redirect()
            }
            Then::Token => {
                let token = Block::Secret(api::body::<TokenAnswer>(&answer)?.token);
                let section = Section::new("").block(token).block(Block::Links(vec![Link::new("Done", self.back())]));
                let page = Page::form(self.screen, "Your new token").lead("Copy it now. It is not shown again.");
                self.visit.show(Ok(page.section(section)))
            }
            Then::Download(ending) => {
                // a signed position comes inside of JSON
                let position = (ending == "position").then(|| api::body::<SignedPosition>(&answer)).transpose()?;
                let file = position
                    .map_or(answer, |position| Reply::of(StatusCode::OK, "text/plain; charset=utf-8", position.text));
                let clock = &self.visit.clock;
                attachment(file, &format!("quartermaster-{}.{ending}", clock.zone.format(clock.now, "%Y%m%d-%H%M%S")))
            }
        })
    }

    fn back(&self) -> Url {
        match self.action.then {
            Then::Page(page) => Url::page(page).with("name", self.visit.param("name")),
            Then::Screen | Then::Token | Then::Download(_) => Url::page(self.screen),
        }
    }

    /// The form, below its preview or the reason why it did not go through.
    async fn page(mut self, problem: Option<Problem>) -> Page {
        let (action, label) = (self.action, &self.current.label);
        let title = if label.is_empty() { action.title.to_owned() } else { format!("{}: {label}", action.title) };
        let page = Page::form(self.screen, &title).lead(action.effect);
        let preview = match problem.or_else(|| self.read_only()) {
            Some(problem) => Err(problem),
            None => self.preview().await,
        };
        let page = match preview {
            Ok(sections) => sections.into_iter().fold(page, Page::section),
            Err(problem) if self.was_sent() => page.problem(problem),
            Err(problem) => page.notice(Notice::from(problem)),
        };
        page.section(Section::new("").block(self.form().await))
    }

    fn was_sent(&self) -> bool {
        self.visit.api.head.method == Method::POST
    }

    async fn preview(&mut self) -> Result<Vec<Section>> {
        let is_filled = self.was_sent() || self.action.fields.is_empty();
        if self.action.confirm == Confirm::No || (self.action.confirm == Confirm::Preview && !is_filled) {
            return Ok(Vec::new());
        }
        self.values.set(PREVIEWED, "");
        let call = self.call()?;
        let sections = preview::sections(self.visit, self.action, &call).await?;
        self.values.set(PREVIEWED, fingerprint(&call.body));
        Ok(sections)
    }

    async fn form(mut self) -> Form {
        let action = self.action;
        let mut inputs = Vec::new();
        if self.sets_own_password() {
            let old = Input::new(OLD_PASSWORD, "Old password", Control::Line("password"));
            inputs.push(Input { autocomplete: "current-password", is_required: true, ..old });
        }
        for field in action.fields {
            inputs.extend(field.inputs(self.visit, &self.values).await);
        }
        // changes of members are Raft's own, and have no record for a reason
        if action.writes() && action.subject != Subject::Member {
            let reason = Input::new(REASON, "Reason", Control::Line("text")).value(self.values.get(REASON));
            inputs.push(Input { hint: "Optional. The journal keeps it.", ..reason });
        }
        if action.confirm == Confirm::Name {
            let name =
                Input::new(CONFIRMED, &format!("Type “{}” to confirm", self.current.label), Control::Line("text"));
            inputs.push(Input { hint: "This cannot be undone.", is_required: true, ..name });
        }
        if self.values.get(KEY).is_empty() {
            self.values.set(KEY, uuid::Uuid::new_v4().to_string());
        }
        let hidden = action.fields.iter().map(Field::before).chain([KEY, PREVIEWED].map(str::to_owned));
        let needs_preview = action.confirm == Confirm::Preview && self.values.get(PREVIEWED).is_empty();
        let button = if action.id.starts_with("edit-") { "Save" } else { action.title };
        Form {
            hidden: self.values.only(hidden).into_pairs(),
            is_dangerous: action.confirm == Confirm::Name,
            // what was typed already can be sent again once there is a leader
            is_disabled: self.read_only().is_some() && !self.was_sent(),
            cancel: Some(self.back()),
            ..Form::post(&self.visit.here(), inputs, if needs_preview { "Preview" } else { button })
        }
    }
}

/// Whether somebody typed a name as a page shows it.
fn is_same_name(typed: &str, name: &str) -> bool {
    readable(typed).split_whitespace().eq(readable(name).split_whitespace())
}
