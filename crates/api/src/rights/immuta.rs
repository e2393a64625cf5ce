//! Immuta's permissions. Immuta documents `APPLICATION_ADMIN` as required for every path under `/admin/license`.
//! Quartermaster also allows read access for users who may view licenses in the other dialects.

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
