//! What some forms do beyond sending their fields. A [`Draft`](super::Draft) asks its action's flow at each step.

use quartermaster_api::response::Response;
use quartermaster_core::domain::account::user::Right;
use quartermaster_types::api::{Page, UserGroup};
use serde_json::Value;

use super::actions::MEMBERS;
use super::effects::{self, Effects};
use super::issuing::Purpose;
use super::{ActionId, Values, acceptance, edits, entries, password, preview, retirement, token};
use crate::api::{Call, Problem, Result, body};
use crate::view::{Block, Input, Notice, Prose, Tone};
use crate::visit::Visit;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Flow {
    Plain,
    /// Installs licenses. Its steps share state, so they are in [`LicenseForm`](super::issuing::LicenseForm).
    License(Purpose),
    /// Creates a token, which is restricted unless the user enters their password.
    Token,
    /// Creates a user, who gets a one-time password if none is entered.
    NewUser,
    /// Sets another user's password as for a new user, or the user's own, which requires the old one.
    Password,
    /// Binds a seat type to the source and feature that the link to the form names.
    Binding,
    /// Changes the cluster's settings, which can delete data.
    Settings,
    /// Accepts the drop that the preview has shown.
    Acceptance,
    /// Edits the members of a user group, some of whom a provider may admit.
    Members,
    /// Corrects some days or settles their entries, with a reason that the statement shows.
    Entry,
    /// Like `Entry`, for an amount that is added to a pool's earlier adjustment.
    Adjustment,
    /// Forgets several slaves, with a request for each.
    Retirement,
}

impl Flow {
    /// Fills in the values that do not come from the subject.
    pub(super) fn prefill(self, visit: &Visit, values: &mut Values) {
        match self {
            Flow::Token => token::prefill(visit, values),
            Flow::Binding => {
                for name in ["source", "feature"] {
                    values.set(name, visit.param(name));
                }
            }
            _ => {}
        }
    }

    /// Returns the notice at the top of the form.
    pub(super) fn notice(self, visit: &Visit) -> Option<Notice> {
        match self {
            Flow::Token => token::notice(visit),
            Flow::License(Purpose::Issue) if !visit.may(Right::ManageTrust) => {
                let reason =
                    Prose::fixed("It needs the `manage_trust` permission, because the cluster must trust a new key.");
                Some(Notice::new(Tone::Warning, "You can preview this, but not confirm it.").prose(reason))
            }
            _ => None,
        }
    }

    /// Adds the flow's own inputs to those of the action's fields.
    pub(super) fn add_inputs(self, visit: &Visit, values: &Values, inputs: &mut Vec<Input>) {
        match self {
            Flow::Token => inputs.extend(token::inputs(visit, values)),
            Flow::Password if password::is_own(visit) => inputs.insert(0, password::old_input()),
            _ => {}
        }
    }

    /// Says on the input for the reason who will read it.
    pub(super) fn describe_reason(self, input: Input) -> Input {
        if matches!(self, Flow::Entry | Flow::Adjustment) {
            return Input {
                hint: "Everyone who can read the statement may see this reason.",
                is_required: true,
                ..input
            };
        }
        Input { hint: "Optional. The reason is stored in the journal.", ..input }
    }

    /// Generates a password if the form needs one and has none. Returns it, so that it can be shown once.
    pub(super) fn generate_password(self, visit: &Visit, values: &mut Values) -> Option<String> {
        match self {
            Flow::Password if password::is_own(visit) => None,
            Flow::Password | Flow::NewUser => password::generate(visit, values),
            _ => None,
        }
    }

    /// Adds to a request what the action's fields do not supply.
    pub(super) fn complete(self, values: &Values, call: Call) -> Call {
        match self {
            Flow::Token => Call { body: token::body(values, &call.body), ..call },
            Flow::Acceptance => Call { url: call.url.with("shown", values.get(acceptance::SHOWN)), ..call },
            Flow::License(_) => Call { url: call.url.with("shows_replaced", true), ..call },
            _ => call,
        }
    }

    /// Sends a form's request, or its dry run. Returns the last response.
    pub(super) async fn write(self, visit: &Visit, values: &Values, call: &Call) -> Result<Response> {
        match self {
            Flow::Entry | Flow::Adjustment if call.reason.is_empty() => {
                Err(Problem::bad_input("Reason: this field is required"))
            }
            Flow::Entry => visit.api.write(call).await.map_err(entries::for_form),
            Flow::Adjustment => Box::pin(entries::adjust(visit, values, call)).await,
            Flow::Token => token::write(visit, call).await,
            Flow::Retirement => retirement::forget(visit, values, call).await,
            _ => visit.api.write(call).await,
        }
    }

    /// Returns what a request does to a statement. That takes the place of the usual preview.
    pub(super) async fn effects(
        self,
        visit: &Visit,
        id: ActionId,
        values: &Values,
        dry_run: &Response,
    ) -> Result<Option<Effects>> {
        Ok(match self {
            Flow::Entry | Flow::Adjustment => Some(Box::pin(effects::describe(visit, id, values, dry_run)).await?),
            Flow::Retirement => Some(retirement::effects(visit, values)),
            _ => None,
        })
    }

    /// Refuses an input that would not have its evident effect.
    pub(super) fn check(self, values: &Values, dry_run: &Response) -> Result<()> {
        if self != Flow::Members {
            return Ok(());
        }

        let members = body::<UserGroup>(dry_run)?.members.unwrap_or_default();
        let mut staying = edits::removed(&MEMBERS, values);
        staying.retain(|name| members.iter().any(|member| member == name));
        if staying.is_empty() {
            return Ok(());
        }
        let message = format!("a link keeps these people in the group: {}", edits::abbreviated_list(&staying));
        Err(Problem::bad_input(message).hint("remove them from the provider's group, edit the links, or disable them"))
    }

    /// Remembers what a preview shows, if the request depends on it.
    pub(super) fn remember(self, values: &mut Values, dry_run: &Response) {
        if self == Flow::Acceptance
            && let Ok(Page { items, .. }) = body(dry_run)
        {
            acceptance::remember(values, &items);
        }
    }

    /// Returns the warnings for the preview that a dry run cannot give. `current` has the subject's values.
    pub(super) fn warnings(self, visit: &Visit, current: &Value, call: &Call) -> Vec<Block> {
        match self {
            Flow::Settings => preview::settings_warnings(visit, current, call),
            _ => Vec::new(),
        }
    }

    /// Checks the user's own password, if the request requires it.
    pub(super) async fn authorize(self, visit: &Visit, values: &Values) -> Result<()> {
        match self {
            Flow::Token => token::authorize(visit, values).await,
            Flow::Password if password::is_own(visit) => password::check_old(visit, values).await,
            _ => Ok(()),
        }
    }
}
