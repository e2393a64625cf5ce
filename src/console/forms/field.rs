//! A field of a form: from the API's JSON to a text that people edit, and back.

use quartermaster_types::api::{KnownRight, Page, Role, Stack};
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::Values;
use crate::api::shown;
use crate::console::api::{Problem, Result, plain};
use crate::console::url::Url;
use crate::console::view::{Control, Input};
use crate::console::visit::Visit;
use crate::domain::cluster::policy::Policy;
use crate::duration::{self, millis};
use crate::quantity;

/// Most choices that a field offers.
const CHOICES: usize = 1_000;
/// The input in which a new password is typed once more.
const REPEATED: &str = "_repeated";

pub(in crate::console) struct Field {
    /// Its name in the API.
    pub(in crate::console) name: &'static str,
    pub(in crate::console) label: &'static str,
    pub(super) kind: Kind,
    hint: &'static str,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    /// A line that must be given.
    Name,
    /// A line; null if it is empty.
    NameOrNull,
    Line,
    Text,
    /// A list with a name on each line.
    Names,
    /// The same; null if it is empty.
    NamesOrNull,
    Number,
    NumberOrNull,
    Bytes,
    /// Milliseconds, typed as `15m`.
    Span,
    Date,
    Flag,
    Password,
    Document,
    /// One of the stacks.
    Stack,
    /// One of the choices of the policy that the form is about.
    Choice,
    /// Any of the roles.
    Roles,
    /// Any of the rights.
    Rights,
}

pub(super) const fn field(name: &'static str, label: &'static str, kind: Kind, hint: &'static str) -> Field {
    Field { name, label, kind, hint }
}

impl Field {
    /// The name of the hidden field that tells whether this one was changed.
    pub(super) fn before(&self) -> String {
        format!("_before.{}", self.name)
    }

    pub(super) fn text(&self, value: &Value) -> String {
        match (self.kind, value.as_u64(), value.as_array()) {
            (Kind::Bytes, Some(bytes), _) => exact_bytes(bytes),
            (Kind::Span, Some(ms @ 1..), _) => duration::format(ms),
            (Kind::Flag, ..) if *value == false => String::new(),
            (_, _, Some(names)) => names.iter().map(plain).collect::<Vec<_>>().join("\n"),
            _ => plain(value),
        }
    }

    pub(super) fn parse(&self, values: &Values) -> Result<Value> {
        let typed = values.get(self.name);
        let text = typed.trim();
        let parsed = match self.kind {
            Kind::NameOrNull | Kind::NamesOrNull | Kind::NumberOrNull if text.is_empty() => Ok(Value::Null),
            Kind::Document if text.is_empty() => Err("choose a file, or paste its text".to_owned()),
            _ if text.is_empty() && self.is_required() => Err("this must be filled in".to_owned()),
            Kind::Password if typed != values.get(REPEATED) => Err("the two differ".to_owned()),
            Kind::Password | Kind::Document => Ok(typed.into()),
            Kind::Name | Kind::NameOrNull | Kind::Line | Kind::Text | Kind::Date | Kind::Stack | Kind::Choice => {
                Ok(text.into())
            }
            Kind::Names | Kind::NamesOrNull => {
                Ok(text.lines().map(str::trim).filter(|name| !name.is_empty()).collect())
            }
            Kind::Roles | Kind::Rights => Ok(typed.lines().filter(|name| !name.is_empty()).collect()),
            Kind::Number | Kind::NumberOrNull => text
                .parse::<u32>()
                .map(Value::from)
                .map_err(|_invalid| format!("`{}` is not a whole number", shown(text))),
            Kind::Bytes => quantity::bytes(text).map(Value::from).map_err(|error| error.to_string()),
            Kind::Span if text == "0" => Ok(0.into()),
            Kind::Span => duration::parse(text).map(|span| millis(span).into()).map_err(|error| error.to_string()),
            Kind::Flag => Ok((text == "true").into()),
        };
        parsed.map_err(|why| Problem::bad_input(format!("{}: {why}", self.label)))
    }

    const fn is_required(&self) -> bool {
        matches!(
            self.kind,
            Kind::Name | Kind::Number | Kind::Bytes | Kind::Span | Kind::Date | Kind::Password | Kind::Stack
        )
    }

    /// Its inputs with what was typed. A password is never sent back to the browser.
    pub(super) async fn inputs(&self, visit: &Visit, values: &Values) -> Vec<Input> {
        let input =
            |name, label, control| Input { is_required: self.is_required(), ..Input::new(name, label, control) };
        let control = match self.kind {
            Kind::Password => {
                let secret = |name, label| Input {
                    autocomplete: "new-password",
                    ..input(name, label, Control::Line("password"))
                };
                return vec![
                    Input { hint: self.hint, ..secret(self.name, self.label) },
                    secret(REPEATED, "The password again"),
                ];
            }
            Kind::Text | Kind::Names | Kind::NamesOrNull => Control::Lines,
            Kind::Date => Control::Line("date"),
            Kind::Flag => Control::Checkbox,
            Kind::Document => Control::Document,
            Kind::Stack => choices::<Stack>(visit, "stacks").await.map_or(Control::Line("text"), |mut stacks| {
                stacks.sort_by_key(|stack| !stack.active);
                Control::select(stacks.iter().map(|stack| &stack.id))
            }),
            Kind::Roles => checkboxes(choices(visit, "roles").await, |role: Role| role.name),
            Kind::Rights => checkboxes(choices(visit, "rights").await, |right: KnownRight| right.name),
            Kind::Choice => {
                let choices = Policy::named(visit.param("name")).into_iter().flat_map(Policy::choices);
                Control::select(choices.map(|choice| choice.name()))
            }
            _ => Control::Line("text"),
        };
        vec![Input { hint: self.hint, ..input(self.name, self.label, control).value(values.get(self.name)) }]
    }
}

/// A list of the API; `None` if it is too long to be offered, so that names must be typed.
async fn choices<T: DeserializeOwned>(visit: &Visit, list: &'static str) -> Option<Vec<T>> {
    let page: Page<T> = visit.api.get(Url::api(list).with("limit", CHOICES)).await.ok()?;
    page.next.is_none().then_some(page.items)
}

fn checkboxes<T>(choices: Option<Vec<T>>, name: fn(T) -> String) -> Control {
    choices.map_or(Control::Lines, |choices| Control::Checkboxes(choices.into_iter().map(name).collect()))
}

/// Bytes with a unit, unless that would round them.
pub(super) fn exact_bytes(bytes: u64) -> String {
    Some(quantity::human(bytes)).filter(|text| quantity::bytes(text) == Ok(bytes)).unwrap_or_else(|| bytes.to_string())
}
