//! The steps that the forms Install, Issue, Renew and Replace add to those of any other form.

use quartermaster_api::response::Response;
use quartermaster_core::domain::account::user::Right;
use quartermaster_presentation::issuing::can_renew;
use quartermaster_presentation::losses::drop_digest;
use quartermaster_types::api::{ExpiringLicense, License, LicenseWarningsQuery, PlannedLicense};

use super::confirmation::{Confirmation, confirm};
use super::proposal::Proposal;
use super::{Purpose, not_a_renewal, propose, upload};
use crate::api::{Result, body};
use crate::forms::acceptance::SHOWN;
use crate::forms::action::Action;
use crate::forms::draft::{KEY, PREVIEWED};
use crate::forms::field::is_private_key;
use crate::forms::flow::Flow;
use crate::forms::{Values, acceptance, installation, preview};
use crate::url::Url;
use crate::view::{Block, Input, Section, readable};
use crate::visit::Visit;

pub(in crate::forms) struct LicenseForm<'a> {
    visit: &'a Visit,
    action: &'static Action,
    purpose: Purpose,
    /// The licenses that the node would sign for this input.
    proposal: Option<Proposal>,
}

/// The result of submitting a license form.
pub(in crate::forms) enum Submission {
    /// The input is a signed file, which is sent to the API like the input of any other form.
    SignedFile,
    NeedsPreview,
    /// The licenses are installed. `record` is empty if an earlier request has installed them.
    Installed {
        record: String,
        warning: String,
    },
}

impl<'a> LicenseForm<'a> {
    /// Returns `None` if the action installs no license. Otherwise, leaves only the newest input in `values`.
    pub(in crate::forms) fn new(visit: &'a Visit, action: &'static Action, values: &mut Values) -> Option<Self> {
        let Flow::License(purpose) = action.flow else { return None };
        upload::keep_newest(values);
        Some(LicenseForm { visit, action, purpose, proposal: None })
    }

    /// Plans the input, and installs the proposal if it is the one that the user has seen.
    pub(in crate::forms) async fn submit(&mut self, values: &mut Values) -> Result<Submission> {
        self.propose(values).await?;
        if Box::pin(self.has_other_drop(values)).await? {
            return Ok(Submission::NeedsPreview);
        }
        let Some(proposal) = &self.proposal else { return Ok(Submission::SignedFile) };

        match Box::pin(confirm(self.visit, self.action, proposal, values)).await? {
            Confirmation::Missing => Ok(Submission::NeedsPreview),
            Confirmation::Done { record, warnings } => {
                let mut warnings = acceptance::without_command(self.action, warnings);
                warnings.extend(self.accept_drop(values).await);
                // `readable` shortens the warnings, which have to fit into a URL.
                Ok(Submission::Installed { record, warning: readable(&warnings.join(" ")) })
            }
            Confirmation::Repeated => {
                self.propose(values).await?;
                if !self.changes_nothing() {
                    return Ok(Submission::NeedsPreview);
                }
                // The first request may have ended before it could accept the drop.
                Ok(Submission::Installed { record: String::new(), warning: self.accept_drop(values).await.join(" ") })
            }
        }
    }

    /// Completes the installation of a signed file, and returns the sentences for the notice of success.
    pub(in crate::forms) async fn finish(&self, values: &Values, response: &Response) -> Vec<String> {
        let accepted = self.accept_drop(values).await;
        [replacements(response), acceptance::warnings(self.action, response), accepted].concat()
    }

    async fn propose(&mut self, values: &mut Values) -> Result<()> {
        self.proposal = Box::pin(propose(self.visit, self.action, self.purpose, values)).await?;
        Ok(())
    }

    async fn accept_drop(&self, values: &Values) -> Vec<String> {
        if self.purpose != Purpose::Renew {
            return Vec::new();
        }
        Box::pin(acceptance::send(self.visit, values)).await
    }

    pub(in crate::forms) fn changes_nothing(&self) -> bool {
        self.proposal.as_ref().is_some_and(Proposal::changes_nothing)
    }

    /// Returns the preview of the licenses that the node would sign, and remembers which ones it describes. Returns `None`
    /// for a signed file.
    pub(in crate::forms) async fn preview_proposal(&mut self, values: &mut Values) -> Result<Option<Vec<Section>>> {
        if self.proposal.is_none() {
            self.propose(values).await?;
        }
        let Some(proposal) = &self.proposal else { return Ok(None) };

        let mut sections = Box::pin(proposal.sections(self.visit, self.action, values)).await?;

        // Each preview gets an idempotency key of its own.
        values.set(KEY, "");
        if self.visit.may(Right::ManageTrust) {
            values.set(PREVIEWED, proposal.fingerprint().unwrap_or_default());
        }

        sections.extend(self.drop_section(values).await?);
        Ok(Some(sections))
    }

    /// Returns the preview of a signed file, given the response to its dry run.
    pub(in crate::forms) async fn preview_file(
        &mut self,
        values: &mut Values,
        response: &Response,
    ) -> Result<Vec<Section>> {
        let new: License = body(response)?;
        self.check_renewal(&new).await?;

        let replaced = replacements(response).into_iter().map(Block::text);
        let license = preview::license_section(self.visit, &new).blocks(replaced);
        let mut sections = Vec::from_iter(preview::consequences(&acceptance::warnings(self.action, response)));
        sections.extend(installation::sections(self.visit, license, response).await);
        sections.extend(self.drop_section(values).await?);
        Ok(sections)
    }

    /// Refuses a signed file in the form Renew if it is for something else than the form's license.
    async fn check_renewal(&self, new: &License) -> Result<()> {
        if self.purpose == Purpose::Renew
            && let Ok(old) = self.visit.api.get::<License>(Url::api("licenses").join(self.visit.param("name"))).await
            && !can_renew(new, &old)
        {
            return Err(not_a_renewal(&old));
        }
        Ok(())
    }

    /// Shows what the license that is being renewed would still lose. It comes last, just above its checkbox.
    async fn drop_section(&self, values: &mut Values) -> Result<Option<Section>> {
        let Some(license) = Box::pin(self.remaining_drop(values)).await? else { return Ok(None) };
        acceptance::remember(values, std::slice::from_ref(&license));
        Ok(Some(acceptance::section(self.visit, &license)))
    }

    /// Returns true if the user wants to accept a drop that has changed since the preview.
    async fn has_other_drop(&self, values: &Values) -> Result<bool> {
        let license = if acceptance::is_wanted(values) { self.remaining_drop(values).await? } else { None };
        Ok(license.is_some_and(|license| drop_digest(&[license]) != values.get(SHOWN)))
    }

    /// Returns the license that is being renewed, if it would still lose something with the form's input.
    async fn remaining_drop(&self, values: &Values) -> Result<Option<ExpiringLicense>> {
        let planned = match &self.proposal {
            _ if self.purpose != Purpose::Renew => return Ok(None),
            Some(proposal) if proposal.fingerprint().is_none() => return Ok(None),
            Some(proposal) => proposal.planned().await?,
            None => LicenseWarningsQuery::new(vec![PlannedLicense::new(values.get(upload::TEXT), Vec::new())]),
        };
        acceptance::remaining_drop(self.visit, &planned).await
    }

    /// Returns the line below the title of a preview.
    pub(in crate::forms) fn preview_lead(&self) -> String {
        let renewal = " The old license stays valid until it expires, unless it is shown as replaced.";
        let renewal = if self.purpose == Purpose::Renew { renewal } else { "" };
        format!("Nothing is installed until you confirm this preview.{renewal}")
    }

    /// Returns the inputs for the decisions that the preview asks for.
    pub(in crate::forms) fn inputs(&self, values: &Values) -> Vec<Input> {
        let mut inputs = self.proposal.as_ref().map_or_default(Proposal::inputs);
        // The choice also outlasts a failure, after which there may be no preview.
        if !values.get(SHOWN).is_empty() {
            inputs.push(acceptance::input(values));
        }
        inputs
    }

    /// Returns the hidden field that carries the uploaded files to the next step. A private key is never sent back.
    pub(in crate::forms) fn hidden_field(values: &Values) -> Option<&'static str> {
        (!is_private_key(values.get(upload::FILES))).then_some(upload::FILES)
    }
}

/// Returns a sentence for each license that an installation replaces.
fn replacements(response: &Response) -> Vec<String> {
    let replaced = body::<License>(response).map_or_default(|license| license.replaced);
    replaced.iter().map(|old| format!("The new license replaces {}.", old.text)).collect()
}
