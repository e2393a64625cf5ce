//! Immuta's license usage summary: a paginated list of users, with totals across all pages.

use quartermaster_core::domain::account::MAX_USERS;
use quartermaster_core::domain::account::license::is_licensed;
use serde::Serialize;
use serde_json::Value;

use super::handlers::BUILT_IN;
use crate::Call;
use crate::response::Response;
use crate::router::Result;

/// Default page size, as documented by Immuta.
const DEFAULT_PAGE_SIZE: u64 = 10;

#[derive(Debug, Serialize)]
struct Usage {
    users: Vec<Account>,
    summary: Summary,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct Account {
    user_type: &'static str,
    name: String,
    /// Always null: accounts have no email address here.
    email: Value,
    iamid: &'static str,
    userid: String,
    active: bool,
}

#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
struct Summary {
    data_consumers: Counts,
    policy_owners: Counts,
}

#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
struct Counts {
    total_count: u64,
    active_count: u64,
}

/// Lists the accounts in Immuta's two categories. A *data consumer* counts against the licensed number of accounts
/// while it is enabled, and a *policy owner* never does. Accounts that report for a slave are left out.
pub(super) fn usage(call: &Call) -> Result {
    let state = &call.view().state;
    let offset = call.head.number("offset")?.unwrap_or(0);
    let size = call.head.number("size")?.unwrap_or(DEFAULT_PAGE_SIZE).min(MAX_USERS as u64);
    let page = offset..offset.saturating_add(size);

    let mut usage = Usage { users: Vec::new(), summary: Summary::default() };
    let people = state.accounts.users.iter().filter(|(_, user)| user.slave.is_none());
    for ((name, user), index) in people.zip(0..) {
        let Summary { data_consumers, policy_owners } = &mut usage.summary;
        let (user_type, counts) = if is_licensed(state, name, user) {
            ("dataConsumer", data_consumers)
        } else {
            ("policyOwner", policy_owners)
        };
        counts.total_count += 1;
        counts.active_count += u64::from(!user.disabled);

        if page.contains(&index) {
            usage.users.push(Account {
                user_type,
                name: name.to_string(),
                email: Value::Null,
                iamid: BUILT_IN,
                userid: name.to_string(),
                active: !user.disabled,
            });
        }
    }
    Ok(Response::ok(&usage))
}
