//! The arguments of a request, from the query and the form. A body is read as a form even with a missing or wrong
//! Content-Type, since real clients send such requests; only `multipart/` is rejected.

use bytes::Bytes;
use hyper::Method;
use hyper::header::CONTENT_TYPE;

use super::routes::{Arg, COMMON_ARGS, LIST_ARGS};
use crate::Call;
use crate::error::{ApiError, BadRequest};
use crate::request::{Head, split_query};

/// Maximum number of arguments of a request.
const MAX_ARGUMENTS: usize = 200;
/// Maximum length of client input that a message quotes.
const MAX_QUOTED_CHARS: usize = 100;

/// The format of a response.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Mode {
    /// Atom.
    #[default]
    Xml,
    /// JSON.
    Json,
}

impl Mode {
    /// Returns the format that the query asks for; XML if it is unknown.
    pub(super) fn of(head: &Head) -> Mode {
        head.param("output_mode").and_then(Mode::named).unwrap_or_default()
    }

    fn named(name: &str) -> Option<Mode> {
        match name {
            "xml" | "atom" => Some(Mode::Xml),
            "json" => Some(Mode::Json),
            _ => None,
        }
    }
}

/// Names and values, in order.
#[derive(Debug, Clone, Default)]
pub(super) struct Args {
    pairs: Vec<(String, String)>,
    /// The form as it was sent.
    form: Bytes,
}

/// Creates an error in the arguments. The client sees exactly this message.
pub(super) fn bad_argument(message: impl Into<String>) -> ApiError {
    BadRequest::BadBody { what: message.into() }.into()
}

/// Returns the pairs of a form. They are counted before they are parsed, because a parsed pair takes much more memory
/// than a sent one.
fn pairs(body: &[u8]) -> Result<Vec<(String, String)>, ApiError> {
    let count = body.split(|byte| *byte == b'&').filter(|pair| !pair.is_empty()).count();
    if count > MAX_ARGUMENTS {
        return Err(bad_argument(format!("Too many arguments: {count}; the limit is {MAX_ARGUMENTS}.")));
    }
    let text = std::str::from_utf8(body).ok().and_then(|text| split_query(text.trim_ascii()));
    text.ok_or_else(|| bad_argument("The form is not valid UTF-8."))
}

impl Args {
    /// Returns the arguments of the query.
    pub(super) fn from_query(head: &Head) -> Args {
        Args { pairs: head.query.clone(), form: Bytes::new() }
    }

    /// Returns the arguments of the query and of the form, which may have at most `limit` bytes. The body of a GET is
    /// read too, because some clients send a form with it.
    pub(super) async fn read(call: &mut Call, limit: usize) -> Result<Args, ApiError> {
        let mut args = Args::from_query(&call.head);
        if call.head.method != Method::POST && call.head.method != Method::GET {
            return Ok(args);
        }

        let content_type = call.head.header(CONTENT_TYPE).unwrap_or_default().to_ascii_lowercase();
        if content_type.starts_with("multipart/") && call.head.method == Method::POST {
            return Err(BadRequest::WrongType { wants: "application/x-www-form-urlencoded" }.into());
        }

        let body = call.body.read(&call.head, limit).await?;
        if call.head.method == Method::POST {
            args.pairs.extend(pairs(&body)?);
        } else {
            // The query takes precedence, and a body that is not a form is ignored.
            let mut form = pairs(&body).unwrap_or_default();
            form.retain(|(name, _)| LIST_ARGS.contains(&name.as_str()) || COMMON_ARGS.contains(&name.as_str()));
            form.retain(|(name, _)| call.head.param(name).is_none());
            args.pairs.extend(form);
        }
        args.form = body;
        Ok(args)
    }

    /// Returns an argument's raw value, for text that was pasted into the form unencoded, where `+` is not a space.
    pub(super) fn pasted(&self, name: &str) -> Option<String> {
        let text = std::str::from_utf8(&self.form).ok()?.trim_ascii().replace('+', "%2B");
        split_query(&text)?.into_iter().find(|(key, _)| key == name).map(|(_, value)| value)
    }

    /// Returns true if the form contains characters that any encoder would have escaped.
    pub(super) fn is_pasted(&self) -> bool {
        self.form.trim_ascii().iter().any(|byte| byte.is_ascii_whitespace() || b"<>\"".contains(byte))
    }

    /// Returns the format that the arguments ask for.
    ///
    /// # Errors
    /// Fails if there is no such format.
    pub(super) fn mode(&self) -> Result<Mode, ApiError> {
        match self.one("output_mode")? {
            None => Ok(Mode::Xml),
            Some(name) => Mode::named(name)
                .ok_or_else(|| bad_argument(format!("Invalid output mode specified ({}).", truncate(name)))),
        }
    }

    /// Returns the value of an argument that may be given once.
    ///
    /// # Errors
    /// Fails if the argument is given more than once.
    pub(super) fn one(&self, name: &str) -> Result<Option<&str>, ApiError> {
        let mut values = self.all(name);
        let first = values.next();
        match values.next() {
            None => Ok(first),
            Some(_) => Err(bad_argument(format!("Argument \"{name}\" was given more than once."))),
        }
    }

    /// Returns the values of an argument that may be given more than once.
    pub(super) fn all<'a>(&'a self, name: &str) -> impl Iterator<Item = &'a str> {
        self.pairs.iter().filter(move |(key, _)| key == name).map(|(_, value)| value.as_str())
    }

    /// Returns the value of a Boolean argument.
    ///
    /// # Errors
    /// Fails if the argument is not a boolean.
    pub(super) fn flag(&self, name: &str) -> Result<Option<bool>, ApiError> {
        let Some(value) = self.one(name)? else { return Ok(None) };
        match value.to_ascii_lowercase().as_str() {
            "1" | "true" | "t" | "yes" | "on" => Ok(Some(true)),
            "0" | "false" | "f" | "no" | "off" => Ok(Some(false)),
            _ => Err(bad_argument(format!(
                "Argument \"{name}\" must be a Boolean (1 or 0), not \"{}\".",
                truncate(value)
            ))),
        }
    }

    /// Checks that a write has all required arguments and no unknown ones. Names that begin with `_` are ignored,
    /// because clients add them for their own purposes.
    ///
    /// # Errors
    /// Fails with the first argument that is unknown, or all that are missing.
    pub(super) fn check(&self, accepted: &[Arg]) -> Result<(), ApiError> {
        if self.pairs.len() > MAX_ARGUMENTS {
            return Err(bad_argument(format!(
                "Too many arguments: {}; the limit is {MAX_ARGUMENTS}.",
                self.pairs.len()
            )));
        }

        let is_known = |name: &str| {
            name.starts_with('_')
                || COMMON_ARGS.contains(&name)
                || LIST_ARGS.contains(&name)
                || accepted.iter().any(|arg| arg.name == name)
        };
        if let Some((name, _)) = self.pairs.iter().find(|(name, _)| !is_known(name)) {
            return Err(bad_argument(format!("Argument \"{}\" is not supported by this handler.", truncate(name))));
        }

        let is_given = |name: &str| self.pairs.iter().any(|(key, value)| key == name && !value.is_empty());
        let missing: Vec<&str> =
            accepted.iter().filter(|arg| arg.required && !is_given(arg.name)).map(|arg| arg.name).collect();
        if missing.is_empty() {
            return Ok(());
        }
        Err(bad_argument(format!("The following required arguments are missing: {}.", missing.join(", "))))
    }

    /// Returns an argument that has an old and a new name.
    ///
    /// # Errors
    /// Fails if both arguments are given with different values.
    pub(super) fn either(&self, old: &str, new: &str) -> Result<Option<&str>, ApiError> {
        match (self.one(old)?, self.one(new)?) {
            (Some(one), Some(other)) if one != other => {
                Err(bad_argument(format!("\"{old}\" and \"{new}\" are aliases; specify only one of them.")))
            }
            (one, other) => Ok(one.or(other)),
        }
    }
}

/// Shortens a client's text for a message, and removes control characters.
pub(super) fn truncate(word: &str) -> String {
    word.chars().take(MAX_QUOTED_CHARS).filter(|letter| !letter.is_control()).collect()
}
