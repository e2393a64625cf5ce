//! Immuta: permissions. Its documentation requires `APPLICATION_ADMIN` on every path under `/admin/license`. Here,
//! users who may only view licenses in the other dialects may view them there, too.

use quartermaster_core::domain::account::user::Right::{InstallLicenses, ManageUsers, ReadJournal};

use super::{Vocabulary, name};

pub(super) const VOCABULARY: Vocabulary = Vocabulary {
    dialect: "immuta",
    privileges: &[
        name("APPLICATION_ADMIN", &[InstallLicenses]),
        name("USER_ADMIN", &[ManageUsers]),
        name("AUDIT", &[ReadJournal]),
    ],
    roles: &[],
};
