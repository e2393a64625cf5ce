//! The licenses that a form would issue, and their preview.

use hyper::{Method, StatusCode};
use quartermaster_api::response::Response;
use quartermaster_core::domain::account::user::Right;
use quartermaster_presentation::issuing::{Outcome, UnsignedLicense, leftover_text, name_and_id, scratch_query};
use quartermaster_presentation::license_grants::grants;
use quartermaster_types::api::{License, LicenseState, LicenseWarnings, LicenseWarningsQuery};
use serde_json::json;

use super::blocking;
use super::copies::Question;
use crate::api::{Call, Problem, Result, body};
use crate::forms::action::{Action, fingerprint};
use crate::forms::consequences::Consequences;
use crate::forms::{Values, acceptance, installation, preview};
use crate::screens::licenses;
use crate::url::Url;
use crate::view::{Block, Cell, Input, Notice, Prose, Section, Table, Tone, joined, sentence};
use crate::visit::Visit;

#[derive(Default)]
pub(super) struct Proposal {
    pub(super) rows: Vec<Row>,
    /// The licenses to install, in order.
    pub(super) changes: Vec<Change>,
    pub(super) questions: Vec<Question>,
    pub(super) notes: Vec<String>,
    /// The installed licenses that a vendor's server no longer lists.
    pub(super) leftovers: Vec<License>,
    pub(super) has_copies: bool,
}

/// What happens to one license.
pub(super) struct Row {
    pub(super) outcome: Outcome,
    pub(super) name: String,
    pub(super) file: String,
    pub(super) license: Option<License>,
    /// What it replaces, or why it is skipped.
    pub(super) detail: String,
}

#[derive(Clone)]
pub(super) struct Change {
    /// The name for messages.
    pub(super) name: String,
    /// A text that stays the same for as long as the license's terms do.
    pub(super) terms: String,
    pub(super) unsigned: UnsignedLicense,
}

impl Proposal {
    pub(super) fn changes_nothing(&self) -> bool {
        self.changes.is_empty()
    }

    /// Identifies the changes. Returns `None` if there is nothing to confirm, or a question is still open.
    pub(super) fn fingerprint(&self) -> Option<String> {
        if self.changes_nothing() || self.questions.iter().any(|question| question.chosen.is_none()) {
            return None;
        }

        let changes: Vec<_> = self.changes.iter().map(|new| (&new.name, &new.terms, &new.unsigned.replaced)).collect();
        Some(fingerprint(json!(changes).to_string().as_bytes()))
    }

    pub(super) fn inputs(&self) -> Vec<Input> {
        self.questions.iter().map(Question::input).collect()
    }

    /// Signs the changes with keys that are good for nothing else, so that the API can judge them.
    pub(super) async fn planned(&self) -> Result<LicenseWarningsQuery> {
        let changes = self.changes.clone();
        blocking(move || Ok(scratch_query(changes.into_iter().map(|change| change.unsigned))?)).await
    }

    /// Lets the API judge the changes as if their keys were trusted, and returns its response and its warnings. Fails
    /// if it would refuse one of them. `url` may ask for more than the warnings.
    async fn judge(&self, visit: &Visit, url: Url) -> Result<(Response, Vec<String>)> {
        let call = Call::new(Method::POST, url.with("shows_replaced", true), json!(self.planned().await?).to_string());
        let response = visit.api.write(&call).await?;
        let LicenseWarnings { warnings, refused, .. } = body(&response)?;
        if let Some(refusal) = refused.first() {
            let message = format!("cannot install {}: {}", self.changes[refusal.index].name, refusal.message);
            return Err(Problem::new(StatusCode::CONFLICT, message));
        }
        Ok((response, warnings.iter().map(|text| sentence(&visit.clock.localize(text))).collect()))
    }

    /// Like [`Proposal::judge`], with all effects that a preview shows.
    pub(super) async fn rehearse(&self, visit: &Visit, action: &Action) -> Result<(Response, Vec<String>)> {
        let mut url = preview::dry_run_url(visit, action, Url::api("license-warnings"));
        // The license that is being renewed may have been replaced since the form was opened.
        if action.subject.load(visit).await.is_err() {
            url = url.with("instead_of", "");
        }
        self.judge(visit, url).await
    }

    /// Returns the sections of the preview, and remembers its consequences. Those are only known once all questions are
    /// answered.
    pub(super) async fn sections(&self, visit: &Visit, action: &Action, values: &mut Values) -> Result<Vec<Section>> {
        let rows = self.rows.iter().map(|row| row.cells(visit));
        let list = Section::new("The licenses")
            .block(Table::new(&["License", "Result", "Grants", "Expires"], rows).or("There are none."))
            .blocks(self.notes.iter().map(|note| Block::text(sentence(note))))
            .blocks(self.notices(visit).into_iter().map(Block::Notice));
        if self.fingerprint().is_none() {
            return Ok(vec![list]);
        }

        let (response, warnings) = self.rehearse(visit, action).await?;
        Consequences::of_dry_run(&warnings, &response).remember(values);
        let mut sections = Vec::from_iter(preview::consequences(&acceptance::without_command(action, warnings)));
        sections.extend(installation::sections(visit, list, &response).await);
        Ok(sections)
    }

    fn notices(&self, visit: &Visit) -> Vec<Notice> {
        let mut notices = Vec::new();
        for license in &self.leftovers {
            let text = format!("License {}.", leftover_text(license, &joined(grants(license))));
            let notice = Notice::new(Tone::Warning, text).more(
                "Remove it, unless your input is outdated or incomplete, or the license belongs to another server.",
            );
            notices.push(notice.link("See the license", Url::page("license").with("name", &license.id)));
        }
        if self.changes_nothing() {
            notices.push(Notice::new(Tone::Info, "There is nothing to install."));
            return notices;
        }

        if self.has_copies {
            notices.push(Notice::new(Tone::Info, "The vendor's signature is not checked.").more(
                "The cluster signs a copy of the terms with a new key. A copy licenses none of the vendor's products.",
            ));
        }
        if !visit.may(Right::ManageTrust) {
            let reason = Prose::fixed("The cluster has to trust a new key, which needs the `manage_trust` permission.");
            let notice = Notice::new(Tone::Bad, "You cannot confirm this.").prose(reason);
            notices.push(notice.more("Ask an administrator to submit this form."));
        } else if self.fingerprint().is_none() {
            notices.push(Notice::new(Tone::Warning, "This needs your decision.").more("Choose below to continue."));
        }
        notices
    }
}

impl Row {
    pub(super) fn new(outcome: Outcome, name: &str, file: &str) -> Row {
        Row { outcome, name: name.to_owned(), file: file.to_owned(), license: None, detail: String::new() }
    }

    pub(super) fn set_replaced(&mut self, replaced: &[&License]) {
        if !replaced.is_empty() {
            self.detail = format!("it replaces {}", joined(replaced.iter().copied().map(name_and_id)));
        }
    }

    fn cells(&self, visit: &Visit) -> Vec<Cell> {
        let result = match self.outcome {
            Outcome::Created => "Will be added",
            Outcome::Replaced => "Will be installed",
            Outcome::Unchanged => "Unchanged",
            Outcome::Skipped => "Skipped",
        };
        let name = Cell::text(&self.name).note(&self.file);
        let result = Cell::text(result).note(sentence(&visit.clock.localize(&self.detail)));
        let Some(license) = &self.license else { return vec![name, result, Cell::text(""), Cell::text("")] };

        let mut amount = licenses::entitlements(visit, license);
        if license.state == LicenseState::NotYetValid {
            amount = amount.note(format!("From {}.", visit.clock.minute(license.starts)));
        }
        vec![name, result, amount, visit.clock.end(license.expires)]
    }
}
