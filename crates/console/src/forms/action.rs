//! An action: a form that becomes one request to the API.

use hyper::Method;
use quartermaster_api::api::Needs;
use quartermaster_api::api::native::routes::ROUTES;
use quartermaster_api::api::router::Route;
use quartermaster_core::domain::account::user::Right;
use quartermaster_core::domain::name::{hex, sha256};
use serde_json::{Map, Value};

use super::Values;
use super::field::Field;
use super::subject::Subject;
use crate::api::{Call, Result, plain};
use crate::url::Url;
use crate::visit::Visit;

pub(super) struct Action {
    /// Its name in `/ui/do/`.
    pub(super) id: &'static str,
    pub(super) title: &'static str,
    /// The label of the button that leads to it.
    pub(super) button: &'static str,
    /// The id of the API's operation, which gives method, path and right. A variable of the path is the field of its
    /// name, or else the subject.
    pub(super) operation: &'static str,
    pub(super) subject: Subject,
    pub(super) fields: &'static [Field],
    /// What it will do.
    pub(super) effect: &'static str,
    pub(super) confirm: Confirm,
    /// Whether its preview also says what the last days would have been like.
    pub(super) replays: bool,
    /// Makes the request's body of the subject's name and the fields.
    pub(super) body: fn(&str, Value) -> String,
    pub(super) then: Then,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Confirm {
    No,
    /// It shows what would change, and is done when the same form is sent again.
    Preview,
    /// It cannot be undone: it shows what would change, and asks for the subject's name.
    Name,
}

/// What follows when it is done.
#[derive(Clone, Copy)]
pub(super) enum Then {
    Screen,
    /// The subject's own page.
    Page(&'static str),
    /// The answer's token is shown, once.
    Token,
    /// The answer is a file with this ending.
    Download(&'static str),
}

/// An action without subject and fields.
pub(super) const fn action(
    id: &'static str,
    title: &'static str,
    button: &'static str,
    operation: &'static str,
) -> Action {
    Action {
        id,
        title,
        button,
        operation,
        subject: Subject::None,
        fields: &[],
        effect: "",
        confirm: Confirm::No,
        replays: false,
        body: |_, fields| fields.to_string(),
        then: Then::Screen,
    }
}

impl Action {
    fn route(&self) -> &'static Route {
        ROUTES.iter().find(|route| route.docs.id == self.operation).expect("the tests open every action")
    }

    pub(super) fn writes(&self) -> bool {
        !self.route().reads()
    }

    /// Whether it is taken only on the version that the form began with. A reservation is set whatever it was.
    pub(super) fn is_conditional(&self) -> bool {
        self.route().is_versioned && self.operation != "reserveSeats"
    }

    pub(super) fn missing_right(&self, visit: &Visit) -> Option<Right> {
        let Needs::Right(right) = self.route().needs else { return None };
        (!visit.may(right)).then_some(right)
    }

    /// The request for a form. An edit has only the fields that were changed, so that it undoes nobody else's.
    pub(super) fn call(&self, subject: &str, values: &Values) -> Result<Call> {
        let route = self.route();
        let mut fields = Map::new();
        for field in self.fields {
            let value = field.parse(values)?;
            if route.method != "PATCH" || values.get(&field.before()) != values.get(field.name) {
                fields.insert(field.name.to_owned(), value);
            }
        }
        let mut url = Url::api("");
        for segment in route.path.split('/').skip(3) {
            let variable = segment.strip_prefix('{').map(|variable| fields.remove(variable.trim_end_matches('}')));
            url = match variable {
                Some(Some(value)) => url.join(&plain(&value)),
                Some(None) => url.join(subject),
                None => url.join(segment),
            };
        }
        for name in route.query {
            url = url.with(name, plain(&fields.remove(*name).unwrap_or_default()));
        }
        let method = Method::from_bytes(route.method.as_bytes()).unwrap_or_default();
        Ok(Call::new(method, url, (self.body)(subject, fields.into())))
    }
}

/// A short text that is the same for the same bytes.
pub(super) fn fingerprint(bytes: &[u8]) -> String {
    hex(&sha256(&[bytes])[..12])
}
