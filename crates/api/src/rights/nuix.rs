//! Nuix does not publish a list of permissions, so this module lists the operations of its service instead.

use quartermaster_core::domain::account::user::Right::{ManageSeats, TakeSeats};

use super::{Vocabulary, name};

pub(super) const VOCABULARY: Vocabulary = Vocabulary {
    dialect: "nuix",
    privileges: &[name("authenticatedUsers/login", &[TakeSeats]), name("release of others' sessions", &[ManageSeats])],
    roles: &[],
};
