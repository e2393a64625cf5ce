//! Console actions. An action is a form that results in one API request.
//!
//! This module turns the submitted fields into the request. `actions.rs` lists all actions, and `draft.rs` takes a form
//! through its steps.

use hyper::Method;
use quartermaster_api::Needs;
use quartermaster_api::native::routes::ROUTES;
use quartermaster_api::router::Route;
use quartermaster_core::codec::sha256::sha256;
use quartermaster_core::domain::account::user::Right;
use serde_json::{Map, Value};

use super::field::Field;
use super::flow::Flow;
use super::issuing::Purpose;
use super::subject::Subject;
use super::{ActionId, Values};
use crate::api::{Call, Result, plain};
use crate::url::Url;
use crate::visit::Visit;

pub(super) struct Action {
    pub(super) id: ActionId,
    pub(super) title: &'static str,
    /// The label of the button that leads to it.
    pub(super) button: &'static str,
    /// The label of the button that performs it.
    pub(super) submit_label: &'static str,
    /// The API operation id, which determines the method, path and right. A path parameter is taken from the field of the
    /// same name, or else from the subject.
    pub(super) operation: &'static str,
    /// A permission that the request needs besides that of its operation.
    pub(super) also_needs: Option<Right>,
    pub(super) subject: Subject,
    pub(super) fields: &'static [Field],
    pub(super) flow: Flow,
    /// A description of the action's effect.
    pub(super) effect: &'static str,
    pub(super) confirm: Confirm,
    /// True if the preview also shows which recent days would have been over quota with this change.
    pub(super) replays: bool,
    /// False if it sets only one entry of its subject, and so cannot undo a concurrent change.
    pub(super) overwrites: bool,
    /// Builds the request body from the subject's name and the fields.
    pub(super) body: fn(&str, Value) -> String,
    pub(super) then: NextStep,
}

/// The confirmation that an action requires.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Confirm {
    No,
    /// Shows a preview, and applies the action when the same form is submitted again.
    Preview,
    /// For irreversible actions: shows a preview and asks for the subject's name.
    Name,
}

/// What happens after the action succeeds.
#[derive(Clone, Copy)]
pub(super) enum NextStep {
    /// The browser returns to the action's screen.
    Screen,
    /// The browser goes to the subject's own page, which has this name.
    Page(&'static str),
    /// The browser returns to the statement that has led to the form.
    Statement,
    /// The token in the response is shown once.
    Token,
    /// The response is downloaded as a file with this extension.
    Download(&'static str),
    /// The signed position in the response is downloaded without the JSON around it.
    SignedPosition,
}

/// Creates an action without a subject or fields. The table of actions overrides its defaults.
pub(super) const fn action(id: ActionId, title: &'static str, button: &'static str, operation: &'static str) -> Action {
    Action {
        id,
        title,
        button,
        submit_label: title,
        operation,
        also_needs: None,
        subject: Subject::None,
        fields: &[],
        flow: Flow::Plain,
        effect: "",
        confirm: Confirm::No,
        replays: false,
        overwrites: true,
        body: |_, fields| fields.to_string(),
        then: NextStep::Screen,
    }
}

/// Like [`action`], for a form that edits its subject.
pub(super) const fn edit(id: ActionId, title: &'static str, button: &'static str, operation: &'static str) -> Action {
    Action { submit_label: "Save", ..action(id, title, button, operation) }
}

impl Action {
    fn route(&self) -> &'static Route {
        ROUTES.iter().find(|route| route.docs.id == self.operation).expect("the tests open every action")
    }

    /// Returns true if the form's input is license files.
    pub(super) const fn takes_licenses(&self) -> bool {
        matches!(self.flow, Flow::License(Purpose::Install | Purpose::Renew | Purpose::Replace))
    }

    pub(super) const fn renews(&self) -> bool {
        matches!(self.flow, Flow::License(Purpose::Renew))
    }

    pub(super) fn writes(&self) -> bool {
        !self.route().reads()
    }

    /// Returns true if the request must fail when somebody else has changed the subject since the form was opened.
    pub(super) fn is_conditional(&self) -> bool {
        self.route().is_versioned && self.overwrites
    }

    pub(super) fn missing_right(&self, visit: &Visit) -> Option<Right> {
        let Needs::Right(right) = self.route().needs else { return None };
        [right].into_iter().chain(self.also_needs).find(|right| !visit.may(*right))
    }

    /// Builds the request. An edit includes only the changed fields, so that it does not undo another user's changes.
    pub(super) fn call(&self, subject: &str, values: &Values) -> Result<Call> {
        let route = self.route();
        let mut fields = Map::new();
        for field in self.fields {
            let value = field.parse(values)?;
            if route.method != "PATCH" || values.get(&field.initial_name()) != values.get(field.name) {
                fields.insert(field.name.to_owned(), value);
            }
        }

        // Fields that name a parameter of the path or the query move into the URL. The remaining ones form the body.
        // `Url::api` already has the prefix `/api/v1`, which splits into three segments: "", "api" and "v1".
        let mut url = Url::api("");
        for segment in route.path.split('/').skip(3) {
            let Some(variable) = segment.strip_prefix('{') else {
                url = url.join(segment);
                continue;
            };
            url = match fields.remove(variable.trim_end_matches('}')) {
                Some(value) => url.join(&plain(&value)),
                None => url.join(subject),
            };
        }
        for name in route.query.iter().map(|parameter| parameter.name) {
            url = url.with(name, plain(&fields.remove(name).unwrap_or_default()));
        }

        let method = Method::from_bytes(route.method.as_bytes()).unwrap_or_default();
        Ok(Call::new(method, url, (self.body)(subject, fields.into())))
    }
}

/// Returns a short hash of the bytes.
pub(super) fn fingerprint(bytes: &[u8]) -> String {
    hex::encode(&sha256(&[bytes])[..12])
}
