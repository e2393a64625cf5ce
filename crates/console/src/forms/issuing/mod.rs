//! Licenses that the node signs: copies of vendors' licenses, and the site's own quota or seats.
//!
//! Each submission is planned afresh, which results in a [`Proposal`]. If that is the proposal that the user has seen,
//! [`confirmation`] installs it. A file that was signed for Quartermaster needs none of this, and is sent to the API
//! like the input of any other form.

mod confirmation;
mod copies;
mod form;
mod own;
mod proposal;
pub(super) mod upload;

pub(super) use form::{LicenseForm, Submission};
use hyper::{Method, StatusCode};
use proposal::Proposal;
use quartermaster_presentation::issuing::{FLEXNET_HINT, MAX_JUDGED, Obstacle, ObstacleKind, Refusals, name_and_id};
use quartermaster_signing::SignError;
use quartermaster_types::api::License;
use serde_json::json;

use super::Values;
use super::action::Action;
use crate::api::{Call, Problem, Result, body};
use crate::screens::licenses;
use crate::url::Url;
use crate::visit::Visit;

/// What a form does with licenses.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Purpose {
    Install,
    /// Signs the site's own quota or seats, and takes no file.
    Issue,
    Renew,
    Replace,
}

/// Plans the form's input. Returns `None` if the node has nothing to sign for this file.
async fn propose(visit: &Visit, action: &Action, purpose: Purpose, values: &mut Values) -> Result<Option<Proposal>> {
    let now = visit.clock.now;

    let proposal = if purpose == Purpose::Issue {
        let order = own::Order::parse(action, values)?;
        let installed = licenses::installed(visit).await?;
        blocking(move || order.propose(&installed, now)).await?
    } else {
        let Some(inputs) = upload::read(visit, values).await? else { return Ok(None) };
        let installed = licenses::installed(visit).await?;
        let renewed = (purpose == Purpose::Renew).then(|| visit.param("name").to_owned());
        let replaced = (purpose == Purpose::Replace).then(|| visit.param("name").to_owned());
        let answers = values.clone();
        let import = copies::Import { inputs, installed, now, renewed, replaced };
        let (inquiries, import) = blocking(move || Ok((import.inquiries()?, import))).await?;

        let mut refusals = Refusals::default();
        for inquiry in inquiries {
            let call = Call::new(Method::POST, Url::api("license-warnings"), json!(inquiry.query).to_string());
            refusals.add(&inquiry, &body(&visit.api.write(&call).await?)?);
        }
        blocking(move || import.propose(&answers, &refusals)).await?
    };

    if proposal.changes.len() > MAX_JUDGED {
        return Err(too_many());
    }
    Ok(Some(proposal))
}

/// Returns the error for an input of the form Renew that has nothing to do with its license.
fn not_a_renewal(old: &License) -> Problem {
    Problem::bad_input(format!("no license in the input can renew {}", name_and_id(old)))
        .hint("to add it as another license, use Install")
}

fn too_many() -> Problem {
    Problem::bad_input(format!("the console installs at most {MAX_JUDGED} licenses at a time"))
        .hint("for more, run `quartermaster license issue`")
}

/// Runs parsing, signing or key generation on a thread that serves no requests.
async fn blocking<T: Send + 'static>(work: impl FnOnce() -> Result<T> + Send + 'static) -> Result<T> {
    tokio::task::spawn_blocking(work).await.map_err(internal)?
}

fn internal(error: impl std::fmt::Display) -> Problem {
    Problem::new(StatusCode::INTERNAL_SERVER_ERROR, format!("cannot issue the licenses: {error}"))
}

impl From<SignError> for Problem {
    fn from(error: SignError) -> Problem {
        match error {
            SignError::Claims(error) => Problem::bad_input(error.to_string()),
            other => internal(other),
        }
    }
}

impl From<Obstacle> for Problem {
    fn from(obstacle: Obstacle) -> Problem {
        let hint = match obstacle.kind {
            ObstacleKind::UnknownInput => "see docs/guides/licenses.md for what to request from each vendor's server",
            ObstacleKind::FlexNetFile => FLEXNET_HINT,
            ObstacleKind::NoSuccessor { .. } | ObstacleKind::Gap => "to keep both licenses, use Install or Renew",
            ObstacleKind::TwoServers => "upload one, and monitor the other server as a source (docs/guides/sources.md)",
            ObstacleKind::Contradiction => "upload only the newer one",
            ObstacleKind::ProgramSeats => "ask the vendor for more seats, or choose another type name",
            ObstacleKind::InvalidTerms
            | ObstacleKind::OtherServer { .. }
            | ObstacleKind::PossibleDouble { .. }
            | ObstacleKind::AccountLimit => "",
        };
        Problem::bad_input(obstacle.message).hint(hint)
    }
}
