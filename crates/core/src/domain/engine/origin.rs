//! Details stored in audit records: a request's origin, its stated reason and, if it was refused, its parameters.
//!
//! Bulk records are too frequent to carry these details.

use std::net::IpAddr;

use serde::{Deserialize, Serialize};

use super::record::Outcome;
use crate::domain::command::{Class, Intent};
use crate::domain::name::Name;
use crate::domain::rules::Rules;
use crate::domain::stored::words::Word;

/// Maximum length of a reason that a person may give, in characters.
pub const MAX_REASON_CHARS: usize = 500;

/// Returns a client's address as it is stored in commands.
///
/// On a dual-stack listener, an IPv4 client has an address such as `::ffff:10.0.0.5`. Version 0.1 does not normalize
/// this, and all nodes must count addresses alike, so it is normalized only since rules version 6.
#[must_use]
pub fn client_address(rules: Rules, address: IpAddr) -> Name {
    let address = if rules.normalizes_addresses() { address.to_canonical() } else { address };
    address.to_string().into()
}

/// The origin and reason of a request.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Origin {
    /// The request id, as returned in the response.
    pub request: Name,
    /// The client's address.
    pub address: Name,
    /// The client's user agent.
    pub client: Name,
    /// The reason that the user gave, or empty.
    pub reason: Name,
}

/// The parameters of a refused request. The record itself holds the kind of command.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RefusedRequest {
    /// The name of the request's object, or empty if it has none.
    pub object: Name,
    /// The numeric parameters by name. Hashes and license texts are never included.
    pub numbers: Vec<(Word, u64)>,
}

/// The data of an audit record besides its events.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Details {
    pub origin: Origin,
    /// The request's parameters, if it was refused.
    pub refused_request: Option<RefusedRequest>,
}

impl Details {
    /// Returns the details to record for an intent, or `None` for requests that a node makes itself, for bulk records,
    /// and under older rules.
    pub(in crate::domain) fn for_intent(rules: Rules, intent: &Intent, outcome: &Outcome) -> Option<Box<Details>> {
        let origin = intent.origin.as_deref()?;
        if !rules.has_record_details() || intent.command.kind().class() != Class::Audit {
            return None;
        }

        let is_refused = matches!(outcome, Outcome::Refused(_));
        let refused_request = is_refused.then(|| RefusedRequest::of(rules, &intent.command));
        Some(Box::new(Details { origin: origin.clone(), refused_request }))
    }
}
