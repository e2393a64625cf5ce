//! The permissions, and the built-in roles that have them.

use quartermaster_core::domain::account::user::Right;
use quartermaster_core::domain::cluster::builtin_roles;
use quartermaster_core::domain::state::NEWEST_RULES;

use super::markdown::{code, code_list, description, table};
use super::{check_page, source};

#[test]
fn the_page_of_permissions_is_current() {
    let rows = Right::ALL.map(|right| {
        let roles =
            builtin_roles(NEWEST_RULES).into_iter().filter(|(_, rights)| rights.contains(&right)).map(|(name, _)| name);
        let comment = source::comment("core/src/domain/account/user.rs", "enum Right", &format!("{right:?}"));
        [code(right.name()), code_list(roles), description(&comment)]
    });
    check_page("permissions.md", &[("permissions", table(["permission", "built-in roles", "what it allows"], rows))]);
}
