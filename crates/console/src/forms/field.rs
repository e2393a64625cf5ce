//! Form fields, which convert between the API's JSON and editable text.
//!
//! `Field::text` converts the current value when a form opens, `Field::inputs` chooses the HTML controls, and
//! `Field::parse` converts the submitted text back.

use quartermaster_core::domain::cluster::policy::Policy;
use quartermaster_presentation::fields::name;
use quartermaster_presentation::refusal_messages::truncate;
use quartermaster_types::api::{KnownRight, Page, Pool, QueueOrder, Role, Stack};
use quartermaster_types::duration::{self, millis};
use quartermaster_types::quantity;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::issuing::upload;
use super::values::UPLOADS;
use super::{Values, grants, password, retirement, slaves};
use crate::api::{Problem, Result, plain};
use crate::url::Url;
use crate::view::{Choice, Control, Input, glossary};
use crate::visit::Visit;

/// Maximum number of choices that a field offers.
const MAX_CHOICES: usize = 1_000;
/// The input in which a new password is typed once more.
pub(super) const REPEATED: &str = "_repeated";

const EVERYBODY: &str = "everybody";
const NOBODY: &str = "nobody";

pub(crate) struct Field {
    /// The field's name in the API.
    pub(crate) name: &'static str,
    pub(crate) label: &'static str,
    pub(super) kind: Kind,
    hint: &'static str,
}

/// The type of a field, which determines its HTML control and how its text is converted to JSON.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    /// A required line of text.
    Name,
    /// A line; null if it is empty.
    NameOrNull,
    /// A line of text that may be empty.
    Line,
    /// Several lines of text.
    Text,
    /// A list with a name on each line.
    Names,
    /// The slaves of a pool, one on each line; see `slaves.rs`.
    Slaves,
    /// Any of the slaves that are in the pool that the form is about.
    PoolSlaves,
    /// Any of the slaves that are silent in the period that the form is about.
    SilentSlaves,
    /// One of the pools.
    Pool,
    /// A list with a name on each line, or [`EVERYBODY`] for null, or [`NOBODY`] for an empty one.
    Allowed,
    Number,
    NumberOrNull,
    Bytes,
    /// A size, or MAX. The API reads it as text.
    Quota,
    QuotaOrEmpty,
    /// Milliseconds, typed as `15m`.
    Span,
    SpanOrNull,
    Date,
    Flag,
    Password,
    /// Whether a new password ends its user's API tokens; null if there are none.
    EndTokens,
    /// The text of a file, either uploaded or pasted.
    Document,
    /// One of the users; null if it is empty.
    User,
    /// One of the user groups; null if it is empty.
    UserGroup,
    /// `user:NAME` or `group:NAME`, which need not exist yet.
    Principal,
    /// One of the stacks.
    Stack,
    /// One of the choices of the policy that the form is about.
    Choice,
    /// One of the orders of a queue.
    Order,
    /// Any of the roles.
    Roles,
    /// Any of the rights.
    Rights,
    /// On each line, a rule that says which OpenID Connect ID tokens may sign in as a user.
    TrustRules,
    /// On each line, a group at an OpenID Connect provider whose people join a user group.
    GroupLinks,
}

pub(super) const fn field(name: &'static str, label: &'static str, kind: Kind, hint: &'static str) -> Field {
    Field { name, label, kind, hint }
}

impl Field {
    /// Returns the name of the hidden field that holds this field's initial text.
    pub(super) fn initial_name(&self) -> String {
        format!("_before.{}", self.name)
    }

    /// Converts a value from the API to the text that the user edits.
    pub(crate) fn text(&self, value: &Value) -> String {
        match (self.kind, value.as_u64(), value.as_array()) {
            // The pool to move slaves to starts out empty. That field is called `name`, so it would otherwise be filled
            // with the name of the pool that they are leaving.
            (Kind::Pool, ..) => String::new(),
            (Kind::Bytes, Some(bytes), _) => quantity::exact(bytes),
            (Kind::Span, Some(ms @ 1..), _) => duration::format(ms),
            (Kind::Allowed, _, None) => EVERYBODY.to_owned(),
            (Kind::Allowed, _, Some(names)) if names.is_empty() => NOBODY.to_owned(),
            (Kind::Flag, ..) if *value == false => String::new(),
            (Kind::TrustRules | Kind::GroupLinks, _, Some(all)) => {
                all.iter().map(grants::line).collect::<Vec<_>>().join("\n")
            }
            (_, _, Some(names)) => names.iter().map(plain).collect::<Vec<_>>().join("\n"),
            _ => plain(value),
        }
    }

    /// Converts the field's input to the value for the API.
    pub(super) fn parse(&self, values: &Values) -> Result<Value> {
        let typed = values.get(self.name);
        let text = typed.trim();

        let parsed = match self.kind {
            // Empty and unacceptable input is handled first.
            Kind::NameOrNull
            | Kind::NumberOrNull
            | Kind::SpanOrNull
            | Kind::User
            | Kind::UserGroup
            | Kind::EndTokens
                if text.is_empty() =>
            {
                Ok(Value::Null)
            }
            Kind::Document if text.is_empty() => Err("choose a file, or paste its text".to_owned()),
            Kind::Document if is_private_key(text) => {
                Err("this is a private key. Keep it secret, and upload the file that ends in .pub".to_owned())
            }
            Kind::PoolSlaves | Kind::SilentSlaves if text.is_empty() => Err("choose at least one".to_owned()),
            _ if text.is_empty() && self.is_required() => Err("this field is required".to_owned()),
            _ if self.is_size()
                && let Err(error @ quantity::QuantityError::MissingUnit(_)) = quantity::typed_bytes(text) =>
            {
                Err(error.to_string())
            }
            Kind::Password if typed != values.get(REPEATED) => Err("the passwords do not match".to_owned()),

            // The remaining arms convert the text. Whitespace is significant in passwords and documents.
            Kind::Password | Kind::Document => Ok(typed.into()),
            Kind::Name
            | Kind::NameOrNull
            | Kind::Line
            | Kind::Text
            | Kind::Quota
            | Kind::QuotaOrEmpty
            | Kind::Date
            | Kind::Stack
            | Kind::Pool
            | Kind::User
            | Kind::UserGroup
            | Kind::Principal
            | Kind::Order
            | Kind::Choice => Ok(text.into()),
            Kind::Allowed if text.eq_ignore_ascii_case(EVERYBODY) => Ok(Value::Null),
            Kind::Allowed if text.eq_ignore_ascii_case(NOBODY) => Ok(Value::Array(Vec::new())),
            Kind::Allowed if text.is_empty() || text.lines().any(|line| [EVERYBODY, NOBODY].contains(&line.trim())) => {
                Err(format!("enter either {EVERYBODY}, or {NOBODY}, or users and groups"))
            }
            Kind::Names | Kind::Allowed => Ok(text.lines().map(str::trim).filter(|name| !name.is_empty()).collect()),
            Kind::Slaves | Kind::PoolSlaves => Ok(text.lines().map(slaves::id).filter(|id| !id.is_empty()).collect()),
            Kind::Roles | Kind::Rights | Kind::SilentSlaves => {
                Ok(typed.lines().filter(|name| !name.is_empty()).collect())
            }
            Kind::Number | Kind::NumberOrNull => quantity::count::<u32>(text)
                .map(Value::from)
                .map_err(|_invalid| format!("“{}” is not a whole number without a sign", truncate(text))),
            Kind::Bytes => quantity::bytes(text).map(Value::from).map_err(|error| error.to_string()),
            Kind::Span if text == "0" || (text == "never" && self.name == name!(Settings.backup_every_ms)) => {
                Ok(0.into())
            }
            Kind::Span | Kind::SpanOrNull if duration::missing_unit_warning(text).is_some() => {
                Err(format!("the unit is missing; write {0}s, {0}m, {0}h or {0}d", truncate(text)))
            }
            Kind::Span | Kind::SpanOrNull => {
                duration::parse(text).map(|span| millis(span).into()).map_err(|error| error.to_string())
            }
            Kind::TrustRules => grants::rules(text),
            Kind::GroupLinks => grants::links(text),
            Kind::Flag | Kind::EndTokens => Ok((text == "true").into()),
        };
        parsed.map_err(|reason| Problem::bad_input(format!("{}: {reason}", self.label)))
    }

    pub(super) const fn is_size(&self) -> bool {
        matches!(self.kind, Kind::Bytes | Kind::Quota | Kind::QuotaOrEmpty)
    }

    const fn is_required(&self) -> bool {
        matches!(
            self.kind,
            Kind::Name
                | Kind::Number
                | Kind::Bytes
                | Kind::Quota
                | Kind::Span
                | Kind::Date
                | Kind::Password
                | Kind::Stack
                | Kind::Pool
                | Kind::Principal
        )
    }

    /// Returns true if its text is a set of lines.
    pub(super) const fn is_list(&self) -> bool {
        matches!(
            self.kind,
            Kind::Names
                | Kind::Allowed
                | Kind::Slaves
                | Kind::Roles
                | Kind::Rights
                | Kind::TrustRules
                | Kind::GroupLinks
        )
    }

    /// Returns the field's inputs with their current values. Passwords and private keys are never sent back to the browser.
    pub(super) async fn inputs(&self, visit: &Visit, values: &Values) -> Vec<Input> {
        let control = match self.kind {
            Kind::Password => return self.password_inputs(visit),
            Kind::EndTokens => match password::token_choices(visit).await {
                Some(choices) => Control::Radios(choices),
                None => return Vec::new(),
            },
            Kind::Text | Kind::Names | Kind::Allowed | Kind::Slaves | Kind::TrustRules | Kind::GroupLinks => {
                Control::Lines
            }
            Kind::PoolSlaves => slaves::picker(visit).await,
            Kind::SilentSlaves => retirement::picker(visit).await,
            Kind::Pool => target_pool_control(visit).await,
            Kind::User => name_control(names(visit, "users").await, "Yourself", values.get(self.name)),
            Kind::UserGroup => name_control(names(visit, "user-groups").await, "No group", values.get(self.name)),
            Kind::Principal => principal_control(visit).await,
            Kind::Order => Control::words(QueueOrder::WORDS.iter().copied()),
            Kind::Date => Control::Line("date"),
            Kind::Flag => Control::Checkbox,
            Kind::Document => Control::Document((self.name == upload::TEXT).then_some(UPLOADS)),
            Kind::Stack => choices::<Stack>(visit, "stacks").await.map_or(Control::Line("text"), |mut stacks| {
                stacks.sort_by_key(|stack| !stack.active);
                Control::Select(stacks.iter().map(stack_choice).collect())
            }),
            Kind::Roles => checkboxes(choices(visit, "roles").await, |role: &Role| {
                Choice::new(&role.name, &role.name, &glossary::role(role))
            }),
            Kind::Rights => checkboxes(choices(visit, "rights").await, |right: &KnownRight| {
                Choice::new(&right.name, &right.name, glossary::right(&right.name))
            }),
            Kind::Choice => {
                let choices = Policy::named(visit.param("name")).into_iter().flat_map(Policy::choices);
                Control::words(choices.map(|choice| choice.name()))
            }
            _ => Control::Line("text"),
        };

        let typed = values.get(self.name);
        let text = if is_private_key(typed) { "" } else { typed };
        let input = Input::new(self.name, self.label, control).value(text);
        vec![Input { hint: self.hint, is_required: self.is_required() || self.kind == Kind::EndTokens, ..input }]
    }

    /// Returns the inputs for a new password and its confirmation. For another user, they may be left empty.
    fn password_inputs(&self, visit: &Visit) -> Vec<Input> {
        let is_own = password::is_own(visit);
        let hint = if is_own { "At least 8 characters." } else { self.hint };
        let input = |name, label| Input {
            autocomplete: "new-password",
            is_required: is_own,
            ..Input::new(name, label, Control::Line("password"))
        };
        vec![Input { hint, ..input(self.name, self.label) }, input(REPEATED, "Confirm password")]
    }
}

/// Fetches a list of choices, or returns `None` if it is too long to offer, in which case names must be typed.
async fn choices<T: DeserializeOwned>(visit: &Visit, list: &'static str) -> Option<Vec<T>> {
    let page: Page<T> = visit.api.get(Url::api(list).with("limit", MAX_CHOICES)).await.ok()?;
    page.next.is_none().then_some(page.items)
}

/// Returns the names in a list, or `None` if it is too long or the user may not read it.
async fn names(visit: &Visit, list: &'static str) -> Option<Vec<String>> {
    let items = choices::<Value>(visit, list).await?;
    Some(items.iter().map(|item| plain(&item["name"])).collect())
}

/// Returns a select of names, whose first option is empty and has the label `empty_label`.
fn name_control(names: Option<Vec<String>>, empty_label: &str, current: &str) -> Control {
    let Some(mut names) = names else { return Control::Line("text") };
    // Offer the current name even if it has been deleted, or the browser would silently select the first option. A
    // private key that was pasted by mistake is never sent back.
    if !current.is_empty() && !is_private_key(current) && !names.iter().any(|name| name == current) {
        names.push(current.to_owned());
    }

    let mut options = vec![Choice::new("", empty_label, "")];
    options.extend(names.iter().map(String::as_str).map(Choice::name));
    Control::Select(options)
}

async fn principal_control(visit: &Visit) -> Control {
    let groups = names(visit, "user-groups").await.unwrap_or_default();
    let users = names(visit, "users").await.unwrap_or_default();
    let groups = groups.iter().map(|name| format!("group:{name}"));
    Control::Suggestions(groups.chain(users.iter().map(|name| format!("user:{name}"))).collect())
}

fn stack_choice(stack: &Stack) -> Choice {
    let note = stack.unallocated_bytes.map(|bytes| format!("{} unallocated", quantity::exact(bytes)));
    Choice::new(&stack.id, &stack.id, &note.unwrap_or_default())
}

fn checkboxes<T>(choices: Option<Vec<T>>, choice: fn(&T) -> Choice) -> Control {
    choices.map_or(Control::Lines, |choices| Control::Checkboxes(choices.iter().map(choice).collect()))
}

/// Like [`choices`] for pools, but counts them first so that a long list is not fetched.
async fn pool_choices(visit: &Visit) -> Option<Vec<Pool>> {
    let total = visit.api.get::<Page<Pool>>(Url::api("pools").with("limit", 1)).await.ok().and_then(|page| page.total);
    if total.is_none_or(|total| total <= MAX_CHOICES) { choices(visit, "pools").await } else { None }
}

/// Returns a select that limits a page to one pool, with "All" as its first option.
pub(crate) async fn pool_filter_control(visit: &Visit) -> Control {
    let Some(pools) = pool_choices(visit).await else { return Control::Line("text") };

    let mut options = vec![Choice::new("", "All", "")];
    options.extend(pools.iter().map(|pool| Choice::new(&pool.name, &pool.name, "")));
    Control::Select(options)
}

/// Returns a select of the pools to which slaves can be moved, with their usage.
async fn target_pool_control(visit: &Visit) -> Control {
    let Some(pools) = pool_choices(visit).await else { return Control::Line("text") };

    let mut options = vec![Choice::new("", "Choose one", "")];
    // A fixed pool cannot be edited, so no slaves can be added to it.
    for pool in pools.iter().filter(|pool| !pool.fixed && pool.name != visit.param("name")) {
        let used = quantity::human(pool.adjusted_bytes.unwrap_or(pool.used_bytes));
        let quota = quantity::exact(pool.effective_quota_bytes);
        options.push(Choice::new(&pool.name, &pool.name, &format!("{used} of {quota} today")));
    }
    Control::Select(options)
}

pub(super) fn is_private_key(text: &str) -> bool {
    text.contains("PRIVATE KEY-----")
}
