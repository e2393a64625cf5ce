//! Redis Enterprise's documented permissions, and the roles that have them.

use quartermaster_core::domain::account::user::Right::{InstallLicenses, ManageCluster, ManageUsers, View};

use super::{Vocabulary, name};

pub(super) const VOCABULARY: Vocabulary = Vocabulary {
    dialect: "redis",
    privileges: &[name("view_license", &[View]), name("install_new_license", &[InstallLicenses])],
    roles: &[
        name("admin", &[View, InstallLicenses, ManageUsers, ManageCluster]),
        name("cluster_member", &[View]),
        name("cluster_viewer", &[View]),
        name("db_member", &[View]),
        name("db_viewer", &[View]),
        name("user_manager", &[View, InstallLicenses, ManageUsers]),
    ],
};
