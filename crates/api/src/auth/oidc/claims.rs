//! The claims of an ID token or a UserInfo response.

use std::collections::BTreeMap;

use quartermaster_core::domain::account::oidc::MAX_CLAIM_CHARS;
use serde_json::{Map, Value};

use super::{OidcError, rejected};

/// Maximum number of claims that [`Claims::pairs`] returns.
const MAX_LISTED: usize = 200;

/// A JSON object of claims.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Claims(pub(super) Map<String, Value>);

impl Claims {
    /// Returns what a token claims, without verifying anything.
    ///
    /// # Errors
    /// Fails if the text is not a signed JWT.
    pub fn unverified(token: &str) -> Result<Claims, OidcError> {
        let claims = jsonwebtoken::dangerous::insecure_decode_claims(token);
        claims.map(Claims).map_err(|_quotes_the_token| rejected("the ID token is not a JWT"))
    }

    /// Returns a claim. A name that starts with `/` is a JSON pointer.
    pub(super) fn get(&self, name: &str) -> Option<&Value> {
        let Some(pointer) = name.strip_prefix('/') else { return self.0.get(name).filter(|value| !value.is_null()) };

        // Only a `Value` can follow a pointer, so the first segment is unescaped and looked up here.
        let (first, rest) = pointer.split_at(pointer.find('/').unwrap_or(pointer.len()));
        self.0.get(&first.replace("~1", "/").replace("~0", "~"))?.pointer(rest).filter(|value| !value.is_null())
    }

    /// Returns a claim that is a string, a number or a boolean, as text.
    #[must_use]
    pub fn text(&self, name: &str) -> Option<String> {
        self.get(name).and_then(scalar)
    }

    /// Returns a claim that is a list or a single value.
    pub(crate) fn list(&self, name: &str) -> Vec<String> {
        match self.get(name) {
            Some(Value::Array(items)) => items.iter().filter_map(scalar).collect(),
            other => other.and_then(scalar).into_iter().collect(),
        }
    }

    /// Returns true if a claim has this value, or is a list that includes it.
    pub(crate) fn has(&self, name: &str, value: &str) -> bool {
        self.list(name).iter().any(|found| found == value)
    }

    /// Returns the claims for display, with the members of a list separated by commas.
    #[must_use]
    pub fn flatten(&self) -> BTreeMap<String, String> {
        let mut lists: BTreeMap<String, Vec<String>> = BTreeMap::new();
        for (name, value) in self.pairs().into_iter().rev() {
            lists.entry(name).or_default().push(value);
        }
        lists.into_iter().map(|(name, values)| (name, values.join(", "))).collect()
    }

    /// Returns each name and value that a trust rule can match.
    ///
    /// A list yields one pair per member, and a nested claim is named by its JSON pointer. For example,
    /// `{"aud": ["a", "b"], "pod": {"name": "x"}}` yields `("/pod/name", "x")`, `("aud", "b")` and `("aud", "a")`. The
    /// order is reversed because the claims are visited with a stack.
    pub(crate) fn pairs(&self) -> Vec<(String, String)> {
        let mut pending: Vec<(String, &Value)> = Vec::with_capacity(self.0.len());
        for (name, value) in &self.0 {
            let name = if value.is_object() { pointer_segment(name) } else { name.clone() };
            pending.push((name, value));
        }

        let mut pairs = Vec::new();
        while pairs.len() < MAX_LISTED
            && let Some((name, value)) = pending.pop()
        {
            match value {
                Value::Object(fields) if name.len() < MAX_CLAIM_CHARS => {
                    for (field, value) in fields {
                        pending.push((format!("{name}{}", pointer_segment(field)), value));
                    }
                }
                Value::Array(members) => {
                    let scalars = members.iter().filter(|member| scalar(member).is_some());
                    pending.extend(scalars.take(MAX_LISTED / 4).map(|member| (name.clone(), member)));
                }
                _ => {
                    if let Some(text) = scalar(value) {
                        pairs.push((name, text));
                    }
                }
            }
        }
        pairs
    }
}

/// Escapes a name as one segment of a JSON pointer (RFC 6901).
fn pointer_segment(name: &str) -> String {
    format!("/{}", name.replace('~', "~0").replace('/', "~1"))
}

fn scalar(value: &Value) -> Option<String> {
    match value {
        Value::String(text) => Some(text.clone()),
        Value::Number(_) | Value::Bool(_) => Some(value.to_string()),
        Value::Null | Value::Array(_) | Value::Object(_) => None,
    }
}

/// Formats text from a token or a provider for a message.
#[must_use]
pub fn quoted(text: &str) -> String {
    format!("{:?}", text.chars().take(MAX_CLAIM_CHARS).collect::<String>())
}
