//! Warnings about input that is accepted but is unlikely to do what the user intended.
//!
//! Earlier releases accepted such input, and some of it becomes meaningful later, such as a rule for a user who does not
//! exist yet. These checks therefore never fail a command.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

use quartermaster_client::{Client, ClientError, Request};
use quartermaster_presentation::health::kinds;
use quartermaster_types::{duration, text};

use crate::print;

thread_local! {
    /// The latest warning of this thread, because a unit test cannot read standard error.
    pub static LATEST: std::cell::Cell<Option<String>> = const { std::cell::Cell::new(None) };
}

pub(crate) fn warn(message: &str) {
    LATEST.set(Some(message.to_owned()));
    print::say(&format!("warning: {}", print::plain(message)));
}

/// Parses the duration in a command-line option, and warns if it has no unit.
pub fn parse_duration(text: &str) -> Result<Duration, duration::DurationError> {
    let parsed = duration::parse(text)?;
    if let Some(warning) = duration::missing_unit_warning(text) {
        warn(&warning);
    }
    Ok(parsed)
}

/// Warns if a settings file is empty, for example after a failed download. A file with only comments is not empty,
/// because the packages install such files.
pub fn empty_file(path: Option<&Path>) {
    let Some(path) = path else { return };
    // A pipe cannot be read twice.
    if path.is_file() && text::read(path).is_ok_and(|text| text.trim().is_empty()) {
        warn(&format!("{} is empty", path.display()));
    }
}

/// Warns about names that look like patterns or lists. `noun` is the kind of object that they name.
pub(crate) fn literal_names<'a>(noun: &str, names: impl IntoIterator<Item = &'a String>) {
    for warning in names.into_iter().filter_map(|name| text::literal_name_warning(noun, name)) {
        warn(&warning);
    }
}

/// Warns about slave names that look like lists or unsupported patterns.
pub(crate) fn slave_names<'a>(names: impl IntoIterator<Item = &'a String>) {
    for warning in names.into_iter().filter_map(|name| text::slave_name_warning(name)) {
        warn(&warning);
    }
}

/// Warns about stored slave names that end in `*` but are not patterns.
pub(crate) fn stored_literals<'a>(names: impl IntoIterator<Item = &'a String>) {
    for name in names {
        warn(&format!(
            "`{name}` matches only a slave with exactly that name, because it was entered before the cluster supported \
             patterns; enter it again to make it a pattern"
        ));
    }
}

/// Returns a filter's value with the capitalization that it has in `known`. An unknown value matches nothing, so it
/// causes a warning, and is returned unchanged.
pub(crate) fn filter_value(
    noun: &str,
    given: Option<String>,
    known: impl IntoIterator<Item = &'static str>,
) -> Option<String> {
    let given = given?;
    let known: BTreeSet<&str> = known.into_iter().collect();
    if let Some(value) = known.iter().find(|value| value.eq_ignore_ascii_case(&given)) {
        return Some((*value).to_owned());
    }

    warn(&format!("unknown {noun} `{given}`; expected one of {}", Vec::from_iter(known).join(", ")));
    Some(given)
}

/// Returns a client that does not print the nodes' warnings. Use it after [`filter_value`] has warned about a filter,
/// because the nodes would repeat that warning for each page.
pub(crate) fn for_checked_filters(client: &Client) -> Client {
    client.clone().with_warnings(|_| {})
}

/// A kind of object whose existence can be checked.
#[derive(Clone, Copy)]
pub(crate) enum Object {
    Pool,
    Stack,
    SeatType,
    User,
}

/// Warns if a name was given but no such object exists. A caller who may not look the object up gets no warning.
pub(crate) async fn unknown(client: &Client, object: Object, name: Option<&str>) {
    let Some(name) = name else { return };
    let (noun, request) = match object {
        Object::Pool => ("pool", Request::pool(name)),
        Object::Stack => ("stack", Request::stack(name)),
        Object::SeatType => ("seat type", Request::seat_type(name)),
        Object::User => ("user", Request::user(name)),
    };
    if matches!(client.send(request).await, Err(ClientError::Refused { status: 404, .. })) {
        warn(&format!("{noun} `{name}` does not exist"));
    }
}

/// Warns if backups are scheduled but no node can make them. A caller who may not view the cluster gets no warning.
pub(crate) async fn backup_schedule(client: &Client) {
    let Ok(attention) = client.attention().await else { return };
    if let Some(item) = attention.items.iter().find(|item| kinds::NO_BACKUP_FOLDER.includes(item)) {
        warn(&format!("{}; {}", item.text, item.next_step));
    }
}
