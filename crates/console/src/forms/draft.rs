//! A form with its current input: validation, submission and rendering.
//!
//! The server keeps nothing between the steps of a form. Hidden inputs carry its state:
//!
//! 1. [`Draft::open`] fills the fields from the subject. The form also carries these initial values and the subject's
//!    version.
//! 2. If the action needs a preview, the first submission only shows a dry run. The form now carries a fingerprint of
//!    the previewed request. Every action needs one if its dry run has a warning, or if it removes entries from a list.
//!    A password never returns to the browser, so its form shows those warnings as soon as it opens.
//! 3. [`Draft::send`] performs the action if the request still has that fingerprint, and no
//!    [consequence](super::consequences) has appeared since the preview.
//! 4. If somebody else has changed the subject in the meantime, the API refuses the request. Both changes are then
//!    merged, and the form is shown again.
//!
//! A draft knows no particular action. Whatever only some forms do belongs to their [`Flow`](super::flow::Flow).

use hyper::{Method, StatusCode};
use quartermaster_api::response::Response;
use quartermaster_types::api::{SignedPosition, TokenAnswer};

use super::acceptance::SHOWN;
use super::action::{Action, Confirm, NextStep, fingerprint};
use super::consequences::{Consequences, SEEN};
use super::field::{Field, Kind};
use super::issuing::{LicenseForm, Submission};
use super::subject::{Subject, SubjectState};
use super::{Values, edits, entries, password, preview, requested_action, slaves};
use crate::api::{self, Call, Precondition, Problem, Result, header};
use crate::export::attachment;
use crate::url::Url;
use crate::view::{Block, Control, Form, Input, Link, Notice, Page, Section, Tone, Width, readable};
use crate::visit::Visit;

/// The idempotency key, so that a form that is submitted twice is applied once.
pub(super) const KEY: &str = "_key";
/// The subject's version when the form was opened.
pub(super) const ETAG: &str = "_etag";
pub(super) const REASON: &str = "_reason";
/// The fingerprint of the request whose preview was shown.
pub(super) const PREVIEWED: &str = "_previewed";
/// The subject's name, as typed to confirm.
const CONFIRMED: &str = "_confirmed";

pub(super) struct Draft<'a> {
    visit: &'a Visit,
    screen: &'static str,
    action: &'static Action,
    current: SubjectState,
    values: Values,
    /// A warning about entered slaves that the cluster does not know.
    unknown_names: Option<String>,
    /// True if the input has consequences that the form's description does not name.
    has_consequences: bool,
    /// The further state of a form that installs licenses.
    license: Option<LicenseForm<'a>>,
}

/// What a form would do with its current input.
struct Preview {
    sections: Vec<Section>,
    /// True if the user probably has to change the input, for example because it would have no effect.
    needs_input: bool,
}

impl Preview {
    /// Says that nothing was saved. The user has pressed the button that saves, and could take this page for its result.
    fn marked_as_new(mut self) -> Preview {
        let notice = Notice::new(Tone::Warning, "This is a new preview.")
            .more("Your input or the cluster has changed since the last one, so review it again.");
        self.sections.insert(0, Section::new("").block(Block::Notice(notice)));
        self
    }
}

impl<'a> Draft<'a> {
    pub(super) async fn new(visit: &'a Visit, mut values: Values) -> Result<Draft<'a>> {
        let (screen, action) = requested_action(&visit.api.head).ok_or_else(Problem::no_page)?;
        if let Some(needs) = action.missing_right(visit) {
            return Err(visit.forbidden(needs));
        }
        let license = LicenseForm::new(visit, action, &mut values);

        let current = match action.subject.load(visit).await {
            // After a double click on Delete, the subject is already gone. Continue without it: the API recognizes the
            // idempotency key, and repeats its first response.
            Err(problem) if problem.status == StatusCode::NOT_FOUND && was_processed(visit, values.get(KEY)).await => {
                SubjectState { label: values.get(CONFIRMED).to_owned(), ..SubjectState::default() }
            }
            // If the license is gone since the preview, the form's input is planned again without it.
            Err(problem) if problem.status == StatusCode::NOT_FOUND && action.takes_licenses() && values.has(KEY) => {
                SubjectState::default()
            }
            current => current?,
        };
        Ok(Draft { visit, screen, action, current, values, unknown_names: None, has_consequences: false, license })
    }

    /// Opens a form filled with the current values.
    pub(super) async fn open(visit: &'a Visit) -> Result<Draft<'a>> {
        let mut draft = Draft::new(visit, Values::default()).await?;
        draft.rebase();
        draft.action.flow.prefill(visit, &mut draft.values);
        Ok(draft)
    }

    /// Reapplies the user's input to the subject's current version.
    fn rebase(&mut self) {
        for field in self.action.fields {
            edits::rebase(field, &mut self.values, field.text(&self.current.values[field.name]));
        }
        self.values.set(ETAG, &self.current.etag);
    }

    /// Builds the API request for the current input.
    fn call(&self) -> Result<Call> {
        let call = self.action.call(self.visit.param("name"), &self.values)?;
        let call = self.action.flow.complete(&self.values, call);

        let condition = match self.action.subject {
            _ if !self.action.is_conditional() => None,
            Subject::New => Some(Precondition { header: "if-none-match", value: "*".to_owned() }),
            _ => Some(Precondition { header: "if-match", value: self.values.get(ETAG).to_owned() }),
        };
        let key = self.values.get(KEY).to_owned();
        let reason = self.values.get(REASON).trim().to_owned();
        Ok(Call { key, reason, condition, ..call })
    }

    /// Returns a hash of what a request does. Its URL is taken without what the flow remembers of the preview itself.
    fn fingerprint(&self, call: &Call) -> Result<String> {
        let url = self.action.call(self.visit.param("name"), &self.values)?.url;
        Ok(fingerprint(&[format!("{} {}?{}\n", call.method, url.path, url.query()).as_bytes(), &call.body].concat()))
    }

    fn field(&self, kind: Kind) -> Option<&'static Field> {
        self.action.fields.iter().find(|field| field.kind == kind)
    }

    /// Returns true if a preview is required. An unknown name may be a typo, so it always forces one.
    fn needs_preview(&self) -> bool {
        self.action.confirm == Confirm::Preview || self.unknown_names.is_some() || self.has_consequences
    }

    /// Decides whether an action without a preview of its own needs one for this input.
    async fn find_consequences(&mut self) {
        let is_plain =
            self.action.confirm == Confirm::No && self.action.writes() && self.field(Kind::Password).is_none();
        // The repetition of a form only gets the first response again.
        if !is_plain || was_processed(self.visit, self.values.get(KEY)).await {
            return;
        }

        let removes_entries = self.action.fields.iter().any(|field| edits::removes_entries(field, &self.values));
        // The user of a preview relies on it, so a changed input gets another one even if it is harmless.
        let was_previewed = !self.values.get(PREVIEWED).is_empty();
        self.has_consequences = removes_entries || was_previewed || !self.warnings(self.call()).await.is_empty();
    }

    /// Returns the warnings of a dry run. An error is left for the real request, whose refusal the journal records.
    async fn warnings(&self, call: Result<Call>) -> Vec<String> {
        let Ok(call) = call else { return Vec::new() };
        self.rehearse(call).await.as_ref().map_or_default(api::warnings)
    }

    /// Sends a request as a dry run.
    async fn rehearse(&self, call: Call) -> Result<Response> {
        let url = preview::dry_run_url(self.visit, self.action, call.url.clone());
        self.action.flow.write(self.visit, &self.values, &Call { url, ..call }).await
    }

    /// Returns the warnings about a new password, which do not depend on it.
    async fn password_warnings(&self) -> Vec<String> {
        if self.action.subject == Subject::None {
            return Vec::new();
        }
        let mut values = self.values.clone();
        password::fill_in_any(&mut values);
        self.warnings(self.action.call(self.visit.param("name"), &values)).await
    }

    async fn password_preview(&mut self) -> Option<Preview> {
        let warnings = self.password_warnings().await;
        Consequences::of_warnings(&warnings).remember(&mut self.values);
        Some(Preview { sections: vec![preview::consequences(&warnings)?], needs_input: true })
    }

    /// Returns the consequences of a request, given the response to its dry run, and any sections that its flow supplies.
    async fn consequences(&self, response: &Response) -> Result<(Consequences, Option<Vec<Section>>)> {
        let Draft { visit, action, values, .. } = self;
        let general = Consequences::of_dry_run(&api::warnings(response), response)
            .with(preview::access_effects(action, response));
        Ok(match action.flow.effects(visit, action.id, values, response).await? {
            Some(effects) => (general.with(effects.consequences), Some(effects.sections)),
            None => (general, None),
        })
    }

    /// Returns true if a request would now do something that its preview has not shown.
    async fn has_new_consequences(&self, call: &Call) -> Result<bool> {
        let consequences = if self.field(Kind::Password).is_some() {
            Consequences::of_warnings(&self.password_warnings().await)
        } else if self.needs_preview() || self.action.confirm == Confirm::Name {
            // An error is left for the real request, whose refusal the journal records.
            let Ok(response) = self.rehearse(call.clone()).await else { return Ok(false) };
            self.consequences(&response).await?.0
        } else {
            return Ok(false);
        };

        // After a double click, the first request may be the cause of the difference.
        Ok(!consequences.have_been_shown(&self.values) && !was_processed(self.visit, self.values.get(KEY)).await)
    }

    /// Expands each label in a list of slaves to `label / GUID`, and prepares a warning about unknown names.
    async fn resolve_slaves(&mut self) -> Result<()> {
        if let Some(field) = self.field(Kind::Slaves) {
            let typed = self.values.get(field.name);
            let before = self.values.get(&field.initial_name());
            let slaves::SlaveList { lines, unknown } = slaves::resolve(self.visit, typed, before).await?;
            self.values.set(field.name, lines);
            if !unknown.is_empty() {
                self.unknown_names =
                    Some(format!("No reports have been received from {} yet.", edits::abbreviated_list(&unknown)));
            }
        }
        Ok(())
    }

    /// Returns the reason why the action is impossible now, if it is a write.
    fn read_only(&self) -> Option<Problem> {
        if self.action.writes() { self.visit.read_only() } else { None }
    }

    /// Performs the action, or returns `None` if the preview must be shown first.
    pub(super) async fn send(&mut self) -> Result<Option<Response>> {
        if let Some(problem) = self.read_only() {
            return Err(problem);
        }

        if let Some(license) = &mut self.license {
            match license.submit(&mut self.values).await? {
                Submission::SignedFile => {}
                Submission::NeedsPreview => return Ok(None),
                Submission::Installed { record, warning } => return Ok(Some(self.success_redirect(&record, &warning))),
            }
        }

        self.resolve_slaves().await?;
        Box::pin(self.find_consequences()).await;
        let one_time = self.action.flow.generate_password(self.visit, &mut self.values);
        let call = self.call()?;

        let has_preview =
            self.needs_preview() || (self.action.confirm == Confirm::Name && !self.action.fields.is_empty());
        if has_preview && self.values.get(PREVIEWED) != self.fingerprint(&call)? {
            return Ok(None);
        }
        if self.action.confirm == Confirm::Name && !is_same_name(self.values.get(CONFIRMED), &self.current.label) {
            return Err(Problem::bad_input("the name does not match, so nothing was changed"));
        }
        if Box::pin(self.has_new_consequences(&call)).await? {
            return Ok(None);
        }
        self.action.flow.authorize(self.visit, &self.values).await?;

        let result = if self.action.writes() {
            self.action.flow.write(self.visit, &self.values, &call).await
        } else {
            self.visit.api.read(call.url).await
        };
        let response = match result {
            // A form without fields has nothing to merge, so it only needs a new preview.
            Err(problem) if problem.is_conflict() && !self.values.get(SHOWN).is_empty() => return Ok(None),
            result => result?,
        };
        let Some(password) = one_time else { return self.success_response(response).await.map(Some) };

        let mut lead = api::warnings(&response);
        let user = if self.current.label.is_empty() { self.values.get("name").trim() } else { &self.current.label };
        lead.push(format!("Give the password to {user}."));
        Ok(Some(self.secret_page("The one-time password", &lead.join(" "), password)))
    }

    fn secret_page(&self, title: &str, lead: &str, secret: String) -> Response {
        let section = Section::new("")
            .block(Block::Secret(secret))
            .block(Block::Links(vec![Link::new("Done", self.return_url())]));
        let page = Page::form(self.screen, title).lead(&format!("{lead} It will not be shown again."));
        self.visit.show(Ok(page.section(section)))
    }

    async fn success_response(&self, response: Response) -> Result<Response> {
        Ok(match self.action.then {
            NextStep::Screen | NextStep::Page(_) | NextStep::Statement => {
                let record = header(&response, "quartermaster-record").unwrap_or_default().to_owned();
                let warnings = match &self.license {
                    Some(license) => license.finish(&self.values, &response).await,
                    None => api::warnings(&response),
                };
                self.success_redirect(&record, &warnings.join(" "))
            }
            NextStep::Token => {
                let lead = [api::warnings(&response), vec!["Copy it now.".to_owned()]].concat().join(" ");
                self.secret_page("Your new token", &lead, api::body::<TokenAnswer>(&response)?.token)
            }
            NextStep::Download(extension) => self.download(response, extension),
            NextStep::SignedPosition => {
                let position: SignedPosition = api::body(&response)?;
                self.download(Response::of(StatusCode::OK, "text/plain; charset=utf-8", position.text), "position")
            }
        })
    }

    fn download(&self, file: Response, extension: &str) -> Response {
        let clock = &self.visit.clock;
        attachment(file, &format!("quartermaster-{}.{extension}", clock.zone.format(clock.now, "%Y%m%d-%H%M%S")))
    }

    /// Redirects to a page that builds its success notice from the URL. The seal shows that this session has made that URL.
    fn success_redirect(&self, record: &str, warning: &str) -> Response {
        let seal = self.visit.seal(&[self.action.id.name(), record, warning]);
        let url = self.return_url().with("done", self.action.id.name()).with("record", record).with("warning", warning);
        url.with("seal", seal).redirect()
    }

    fn return_url(&self) -> Url {
        match self.action.then {
            NextStep::Page(page) => Url::page(page).with("name", self.visit.param("name")),
            NextStep::Statement => entries::return_url(self.visit),
            _ => Url::page(self.screen),
        }
    }

    /// Returns the top of the page: its title, the action's description, and any general notices.
    fn page_heading(&self) -> Page {
        let action = self.action;
        let label = &self.current.label;
        let title = if label.is_empty() { action.title.to_owned() } else { format!("{}: {label}", action.title) };
        Page::form(self.screen, &title).lead(&self.description()).notice(action.flow.notice(self.visit))
    }

    fn description(&self) -> String {
        format!("{} {}", self.current.details, self.action.effect).trim().to_owned()
    }

    /// Returns the line below the title of a preview.
    fn preview_lead(&self) -> String {
        match &self.license {
            Some(license) => license.preview_lead(),
            None => format!("Nothing is saved until you confirm this preview. {}", self.description()),
        }
    }

    /// Renders the form with its preview or error.
    pub(super) async fn page(mut self, problem: Option<Problem>) -> Page {
        let mut page = self.page_heading();
        if self.action.fields.is_empty() && !self.was_submitted() {
            Box::pin(self.find_consequences()).await;
        }
        let mut preview = match problem.or_else(|| self.read_only()) {
            Some(problem) => Err(problem),
            None => self.preview().await,
        };

        // The cluster remembers a refusal under its idempotency key. Clear the key, so that `form` generates a new one
        // and the next submission is decided afresh.
        if preview.as_ref().is_err_and(|problem| problem.record.is_some()) {
            self.values.set(KEY, "");
        }

        let has_conflict = preview.as_ref().is_err_and(Problem::is_conflict);
        if has_conflict {
            // The notice of the conflict already says why the preview is new.
            self.values.take(PREVIEWED);
            match self.merge_concurrent_edit().await {
                Ok((notice, their_changes)) => {
                    page = page.notice(notice).section(their_changes);
                    preview = self.preview().await;
                }
                Err(problem) => preview = Err(problem),
            }
            page.status = StatusCode::PRECONDITION_FAILED;
        }

        // The input stays open whenever the user is likely to change it.
        let mut is_settled = false;
        // Without any input, submitting the form could only repeat the refusal of its dry run.
        let is_hopeless =
            self.action.fields.is_empty() && preview.as_ref().is_err_and(|problem| problem.refusal().is_some());
        let page = match preview {
            Ok(Some(preview)) => {
                is_settled = !has_conflict && !preview.needs_input;
                preview.sections.into_iter().fold(page.lead(&self.preview_lead()), Page::section)
            }
            Ok(None) => page,
            Err(problem) if self.was_submitted() => {
                self.kept_preview().await.fold(page.problem(problem), Page::section)
            }
            Err(problem) => page.notice(Notice::from(problem)),
        };

        // Warnings can make a preview of any length, so the form that confirms it goes beside it.
        let is_beside = is_settled && page.has_sections() && !self.is_preview_next();
        let width = if is_beside { Width::Beside } else { Width::Full };
        // A form that is confirmed by name shows its preview before the user has seen the fields.
        let collapses_input = is_settled && self.action.confirm != Confirm::Name;
        page.section(Section::new("").width(width).block(self.form(collapses_input, is_hopeless).await))
    }

    /// Returns the preview again after its confirmation has failed, because the next click confirms it.
    async fn kept_preview(&mut self) -> impl Iterator<Item = Section> + use<> {
        let preview = if self.field(Kind::Password).is_some() {
            self.password_preview().await
        } else if self.values.get(PREVIEWED).is_empty() || self.read_only().is_some() {
            None
        } else {
            Box::pin(self.dry_run()).await.ok()
        };
        preview.into_iter().flat_map(|preview| preview.sections)
    }

    fn is_preview_next(&self) -> bool {
        self.action.confirm == Confirm::Preview && self.values.get(PREVIEWED).is_empty()
    }

    /// Merges in what another user has changed since the form was opened, and describes that change.
    async fn merge_concurrent_edit(&mut self) -> Result<(Notice, Option<Section>)> {
        self.current = self.action.subject.load(self.visit).await?;
        let fields = self.action.fields;
        let current_texts: Vec<String> =
            fields.iter().map(|field| field.text(&self.current.values[field.name])).collect();
        let texts = fields
            .iter()
            .zip(&current_texts)
            .map(|(field, text)| (field, [self.values.get(&field.initial_name()), text]));
        let their_changes = edits::differences(texts).or("No fields of this form were changed.");
        self.rebase();

        let last_edit = edits::last_edit(self.visit).await;
        let editor = last_edit.as_ref().map_or("Somebody", |record| &record.actor);
        let notice = Notice::new(
            Tone::Warning,
            format!("{editor} changed this while you were editing. Your change was not saved."),
        );
        let notice = match fields {
            [] => notice.more("Review the change before you continue."),
            _ => notice.more("Their change has been merged with yours. Review the form and submit it again."),
        };
        let section = (!fields.is_empty()).then(|| Section::new(&format!("Changed by {editor}")).block(their_changes));
        let notice = match last_edit {
            Some(record) => notice.link("See the record", Url::page("record").with("name", record.seq)),
            None => notice,
        };
        Ok((notice, section))
    }

    fn was_submitted(&self) -> bool {
        self.visit.api.head.method == Method::POST
    }

    /// Returns the preview, if one is due, and remembers which request it describes.
    async fn preview(&mut self) -> Result<Option<Preview>> {
        if self.field(Kind::Password).is_some() {
            let preview = self.password_preview().await;
            return Ok(if self.was_submitted() { preview.map(Preview::marked_as_new) } else { preview });
        }

        let is_due = match self.action.confirm {
            // The preview is shown at once, unless a required field is still empty.
            Confirm::Name => self.was_submitted() || self.call().is_ok(),
            Confirm::No | Confirm::Preview => {
                self.needs_preview() && (self.was_submitted() || self.action.fields.is_empty())
            }
        };
        if !is_due {
            return Ok(None);
        }

        // If the dry run fails, an earlier preview must no longer count.
        let was_previewed = !self.values.take(PREVIEWED).is_empty();
        let preview = self.dry_run().await?;
        Ok(Some(if was_previewed { preview.marked_as_new() } else { preview }))
    }

    async fn dry_run(&mut self) -> Result<Preview> {
        let shown = self.values.take(SHOWN);
        let preview = self.new_preview().await;
        if preview.is_err() {
            self.values.set(SHOWN, shown);
        }
        preview
    }

    async fn new_preview(&mut self) -> Result<Preview> {
        if let Some(license) = &mut self.license
            && let Some(sections) = license.preview_proposal(&mut self.values).await?
        {
            return Ok(Preview { sections, needs_input: license.changes_nothing() });
        }

        let call = self.call()?;
        let response = self.rehearse(call.clone()).await?;
        let (consequences, own_sections) = self.consequences(&response).await?;

        let preview = if let Some(license) = &mut self.license {
            Preview { sections: license.preview_file(&mut self.values, &response).await?, needs_input: false }
        } else if let Some(sections) = own_sections {
            let warnings = preview::consequences(&api::warnings(&response));
            Preview { sections: warnings.into_iter().chain(sections).collect(), needs_input: false }
        } else {
            self.action.flow.check(&self.values, &response)?;
            let edits = self.own_changes(&call);
            let needs_input = matches!(edits.first(), Some(Block::Empty(_)));
            let sections = preview::sections(self.visit, self.action, &self.values, edits, &response).await;
            Preview { sections, needs_input }
        };
        self.action.flow.remember(&mut self.values, &response);
        consequences.remember(&mut self.values);
        let fingerprint = self.fingerprint(&call)?;
        self.values.set(PREVIEWED, fingerprint);
        Ok(preview)
    }

    /// Shows how the input differs from the form's initial values, followed by the warnings about it.
    fn own_changes(&self, call: &Call) -> Vec<Block> {
        if !self.needs_preview() || self.action.fields.is_empty() {
            return Vec::new();
        }

        let texts =
            |field: &'static Field| (field, [self.values.get(&field.initial_name()), self.values.get(field.name)]);
        let mut blocks =
            vec![edits::differences(self.action.fields.iter().map(texts)).or("You have not changed anything.")];

        if let Some(text) = &self.unknown_names {
            let notice =
                Notice::new(Tone::Warning, text).more("Check the spelling, or continue if you expect them later.");
            blocks.push(Block::Notice(notice));
        }
        blocks.extend(self.action.flow.warnings(self.visit, &self.current.values, call));
        blocks
    }

    /// Returns the inputs of the action's fields.
    async fn fields(&self) -> Vec<Input> {
        let mut inputs = Vec::new();
        for field in self.action.fields {
            inputs.extend(field.inputs(self.visit, &self.values).await);
        }
        inputs
    }

    /// Returns the visible inputs: the given fields, followed by the reason and the confirmation.
    fn inputs(&self, fields: Vec<Input>) -> Vec<Input> {
        let action = self.action;
        let mut inputs = self.license.as_ref().map_or_default(|license| license.inputs(&self.values));
        inputs.extend(fields);
        action.flow.add_inputs(self.visit, &self.values, &mut inputs);

        if action.writes() {
            let reason = Input::new(REASON, "Reason", Control::Line("text")).value(self.values.get(REASON));
            inputs.push(action.flow.describe_reason(reason));
        }
        if action.confirm == Confirm::Name {
            let name =
                Input::new(CONFIRMED, &format!("Type “{}” to confirm", self.current.label), Control::Line("text"));
            inputs.push(Input { hint: "This cannot be undone.", is_required: true, ..name });
        }
        inputs
    }

    async fn form(mut self, collapses_input: bool, is_hopeless: bool) -> Form {
        let action = self.action;

        let mut fields = self.fields().await;
        let collapsed = if collapses_input { std::mem::take(&mut fields) } else { Vec::new() };
        let inputs = self.inputs(fields);

        if self.values.get(KEY).is_empty() {
            self.values.set(KEY, uuid::Uuid::new_v4().to_string());
        }
        let files = self.license.as_ref().and(LicenseForm::hidden_field(&self.values));
        let state = [KEY, ETAG, PREVIEWED, SEEN, SHOWN].into_iter().chain(files).map(str::to_owned);
        let hidden = action.fields.iter().map(Field::initial_name).chain(state);

        Form {
            hidden: self.values.only(hidden).into_pairs(),
            collapsed,
            is_dangerous: action.confirm == Confirm::Name,
            // A form that was already submitted can be retried once there is a leader.
            is_disabled: (is_hopeless || self.read_only().is_some()) && !self.was_submitted(),
            // A form that is itself in the navigation has no screen to return to.
            cancel: Some(self.return_url()).filter(|url| url.path != self.visit.here().path),
            ..Form::post(
                &self.visit.here(),
                inputs,
                if self.is_preview_next() { "Preview" } else { action.submit_label },
            )
        }
    }
}

/// Returns true if the cluster has already processed a request by this user with this key.
pub(super) async fn was_processed(visit: &Visit, key: &str) -> bool {
    visit.api.has_processed(&visit.identity.username, key).await
}

/// Returns true if the input matches a name as the page displays it.
fn is_same_name(typed: &str, name: &str) -> bool {
    readable(typed).split_whitespace().eq(readable(name).split_whitespace())
}
