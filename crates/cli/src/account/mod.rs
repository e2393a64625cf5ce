//! The commands for users, roles, tokens and signing in.

mod context_name;
pub(super) mod login;
pub(super) mod oidc;
pub(super) mod role;
pub(super) mod token;
pub(super) mod user;
pub(super) mod user_group;
