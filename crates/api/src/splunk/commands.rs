//! Converts forms to commands. `50MB`, `MAX`, `*` and lists of GUIDs are parsed here, so the log never sees that syntax.

use quartermaster_core::domain::name::SlaveId;
use quartermaster_core::domain::pool::{CreatePool, EditPool, Members, Quota};
use quartermaster_types::quantity;

use super::params::{Args, bad_argument, truncate};
use crate::error::ApiError;

/// Returns the command that creates a pool (`POST licenser/pools`). Without `slaves`, the pool has no members yet.
pub(super) fn new_pool(args: &Args) -> Result<CreatePool, ApiError> {
    let text = |name| args.one(name).map(Option::unwrap_or_default);
    Ok(CreatePool {
        pool: text("name")?.into(),
        stack: text("stack_id")?.to_lowercase().into(),
        quota: quota(text("quota")?)?,
        members: args.either("slaves", "peers")?.map_or_default(members),
        description: text("description")?.into(),
        owner: None,
        policy: None,
    })
}

/// Returns the command that changes a pool (`POST licenser/pools/{name}`).
pub(super) fn pool_changes(name: &str, args: &Args) -> Result<EditPool, ApiError> {
    let append = match (args.flag("append_slaves")?, args.flag("append_peers")?) {
        (Some(one), Some(other)) if one != other => {
            return Err(bad_argument("\"append_slaves\" and \"append_peers\" are aliases; specify only one of them."));
        }
        (one, other) => one.or(other).unwrap_or(false),
    };
    Ok(EditPool {
        pool: name.into(),
        quota: args.one("quota")?.map(quota).transpose()?,
        members: args.either("slaves", "peers")?.map(members),
        append,
        description: args.one("description")?.map(Into::into),
        owner: None,
        policy: None,
    })
}

/// Parses `MAX`, bytes, or a number with a binary unit, all in any case.
fn quota(text: &str) -> Result<Quota, ApiError> {
    if text.trim().eq_ignore_ascii_case("max") {
        return Ok(Quota::Max);
    }
    quantity::bytes(text).map(Quota::Bytes).map_err(|_invalid| {
        bad_argument(format!(
            "quota must be MAX or a number of bytes such as 52428800, 50MB or 10GB, not \"{}\".",
            truncate(text)
        ))
    })
}

/// Parses GUIDs that are separated by commas; `*` means all slaves.
fn members(text: &str) -> Members {
    let words = || text.split(',').map(str::trim).filter(|word| !word.is_empty());
    Members {
        all: words().any(|word| word == "*"),
        named: words().filter(|word| *word != "*").map(SlaveId::from).collect(),
    }
}

/// Returns the text that a new pool's idempotency key is bound to. Its hash is stored, so it must never change. It
/// looks like `Debug` output, but is spelled out so that a new field does not affect it.
pub(super) fn creation_text(CreatePool { pool, stack, quota, members, description, .. }: &CreatePool) -> String {
    let quota = quota_text(*quota);
    let members = members_text(members);
    format!(
        "CreatePool {{ pool: {pool:?}, stack: {stack:?}, quota: {quota}, members: {members}, description: {description:?} }}"
    )
}

/// Like [`creation_text`], for changes to a pool.
pub(super) fn edit_text(EditPool { pool, quota, members, append, description, .. }: &EditPool) -> String {
    let quota = option_text(quota.map(quota_text));
    let members = option_text(members.as_ref().map(members_text));
    format!(
        "EditPool {{ pool: {pool:?}, quota: {quota}, members: {members}, append: {append}, description: {description:?} }}"
    )
}

fn option_text(text: Option<String>) -> String {
    text.map_or("None".to_owned(), |text| format!("Some({text})"))
}

fn quota_text(quota: Quota) -> String {
    if let Quota::Bytes(bytes) = quota { format!("Bytes({bytes})") } else { "Max".to_owned() }
}

fn members_text(Members { all, named }: &Members) -> String {
    let named: Vec<String> = named.iter().map(|slave| format!("{slave:?}")).collect();
    format!("Members {{ all: {all}, named: {{{}}} }}", named.join(", "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quotas_accept_bytes_units_and_max() {
        assert_eq!(quota("50MB").ok(), Some(Quota::Bytes(52_428_800)));
        assert_eq!(quota("10mb").ok(), Some(Quota::Bytes(10 << 20)));
        assert_eq!(quota("552428800").ok(), Some(Quota::Bytes(552_428_800)));
        assert_eq!(quota("max").ok(), Some(Quota::Max));
        for text in ["", "50 bananas", "-1", "1,5GB", "99999999999999999999"] {
            assert!(quota(text).is_err(), "{text}");
        }
    }

    #[test]
    fn members_are_everybody_some_or_nobody() {
        assert_eq!(members(""), Members::default());
        assert_eq!(members("*"), Members { all: true, ..Members::default() });
        assert_eq!(members(" a , b,,a").named.iter().map(|id| &**id).collect::<Vec<_>>(), ["a", "b"]);
    }

    #[test]
    fn idempotency_keys_are_bound_to_the_texts_of_the_releases() {
        let members = Members { all: true, named: ["B", "A\"1"].into_iter().map(SlaveId::from).collect() };
        let (pool, stack, description) = ("web".into(), "enterprise".into(), "".into());
        let create =
            CreatePool { pool, stack, quota: Quota::Bytes(5), members, description, owner: None, policy: None };
        assert_eq!(
            creation_text(&create),
            r#"CreatePool { pool: "web", stack: "enterprise", quota: Bytes(5), members: Members { all: true, named: {"A\"1", "B"} }, description: "" }"#
        );
        let description = Some("ours".into());
        let edit = EditPool {
            pool: create.pool,
            quota: Some(Quota::Max),
            members: None,
            append: false,
            description,
            owner: None,
            policy: None,
        };
        assert_eq!(
            edit_text(&edit),
            r#"EditPool { pool: "web", quota: Some(Max), members: None, append: false, description: Some("ours") }"#
        );
    }
}
