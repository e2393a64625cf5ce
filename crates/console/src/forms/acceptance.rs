//! Shows what remains after a license's expiry, and lets the form Renew accept that together with the installation.

use hyper::Method;
use quartermaster_api::response::Response;
use quartermaster_presentation::health::ACCEPT_EXPIRY;
use quartermaster_presentation::losses::{drop_digest, shortened};
use quartermaster_types::api::{ExpiringLicense, LicenseWarnings, LicenseWarningsQuery};
use serde_json::json;

use super::Values;
use super::action::Action;
use super::draft::{KEY, REASON};
use crate::api::{self, Call, Result, body};
use crate::screens::renewals::loss_cells;
use crate::url::Url;
use crate::view::{Block, Cell, Control, Input, Section, Table, sentence};
use crate::visit::Visit;

/// The checkbox that accepts the drop.
const ACCEPTS: &str = "_accepts";
/// The digest of the drop that the preview has shown.
pub(super) const SHOWN: &str = "_shown";

/// Remembers the drop that a preview shows, so that no other is accepted.
pub(super) fn remember(values: &mut Values, licenses: &[ExpiringLicense]) {
    values.set(SHOWN, drop_digest(licenses));
}

/// Returns true if the user has ticked the checkbox.
pub(super) fn is_wanted(values: &Values) -> bool {
    values.get(ACCEPTS) == "true"
}

/// Returns the license that the form renews, as it would be with the planned licenses. Returns `None` if it would lose
/// nothing, or if that has been accepted.
pub(super) async fn remaining_drop(visit: &Visit, planned: &LicenseWarningsQuery) -> Result<Option<ExpiringLicense>> {
    let url = Url::api("license-warnings").with("renews", visit.param("name"));
    let response = visit.api.write(&Call::new(Method::POST, url, json!(planned).to_string())).await?;
    let renewed = body::<LicenseWarnings>(&response)?.renewed;
    Ok(renewed.filter(|license| !license.losses.is_empty() && license.acceptance.is_none()))
}

/// Lists what a license loses.
pub(super) fn section(visit: &Visit, license: &ExpiringLicense) -> Section {
    let (named, more) = shortened(license);
    let rows = named.iter().map(|loss| {
        let [what, used, _verdict] = loss_cells(loss);
        vec![what, Cell::figure(loss.amount(loss.after)), used]
    });
    let rows = rows.chain(more.map(|more| vec![Cell::text(more), Cell::figure(""), Cell::figure("")]));
    let table =
        Table::new(&["What is lost", "Remains", "Recent peak"], rows).or("Other licenses make up for all of it.");
    let expiry = format!("The expiry of {} is {}.", license.name(), visit.clock.minute(license.expires));
    Section::new("After the expiry").block(Block::text(expiry)).block(table)
}

/// Returns the checkbox that accepts the expiry.
pub(super) fn input(values: &Values) -> Input {
    let checkbox = Input::new(ACCEPTS, "Accept the drop at the old license's expiry", Control::Checkbox);
    let hint = "It then causes no warning, unless less would remain, or the use outgrows it.";
    Input { hint, ..checkbox.value(values.get(ACCEPTS)) }
}

/// Accepts the expiry if the user has asked for that. Returns the sentences for the notice of success, because the renewal
/// is installed in any case.
pub(super) async fn send(visit: &Visit, values: &Values) -> Vec<String> {
    if !is_wanted(values) {
        return Vec::new();
    }

    let url = Url::api("licenses").join(visit.param("name")).join("accept-expiry").with("shown", values.get(SHOWN));
    let key = format!("{}-accept", values.get(KEY));
    let call = Call { key, reason: values.get(REASON).trim().to_owned(), ..Call::new(Method::POST, url, "") };
    match visit.api.write(&call).await {
        Ok(response) => [vec!["The expiry is accepted.".to_owned()], api::warnings(&response)].concat(),
        Err(problem) => vec![sentence(&format!("the expiry was not accepted: {}", problem.message))],
    }
}

/// Returns a response's warnings. Renew leaves out the command that its checkbox replaces.
pub(super) fn warnings(action: &Action, response: &Response) -> Vec<String> {
    without_command(action, api::warnings(response))
}

/// Like [`warnings`], for those that have already been read.
pub(super) fn without_command(action: &Action, mut warnings: Vec<String>) -> Vec<String> {
    warnings.retain(|text| !action.renews() || !text.contains(ACCEPT_EXPIRY));
    warnings
}
