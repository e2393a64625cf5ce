//! Nuix: there is no public list of permissions, so the operations of its service are listed instead.

use quartermaster_core::domain::account::user::Right::{ManageSeats, TakeSeats};

use super::{Vocabulary, name};

pub(super) const VOCABULARY: Vocabulary = Vocabulary {
    dialect: "nuix",
    privileges: &[name("authenticatedUsers/login", &[TakeSeats]), name("release of others' sessions", &[ManageSeats])],
    roles: &[],
};
