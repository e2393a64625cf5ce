//! The capabilities that Splunk's licenser and account endpoints require.

use quartermaster_core::domain::account::user::Right::{
    EditPools, InstallLicenses, ManageCluster, ManageUsers, ReadJournal, View,
};

use super::{Vocabulary, name};

pub(super) const VOCABULARY: Vocabulary = Vocabulary {
    dialect: "splunk",
    privileges: &[
        name("license_read", &[View]),
        name("license_view_warnings", &[View]),
        name("license_edit", &[EditPools, InstallLicenses]),
        name("list_settings", &[View]),
        name("edit_user", &[ManageUsers]),
        name("edit_roles", &[ManageUsers]),
        name("edit_tokens_all", &[ManageUsers]),
        name("edit_server", &[ManageCluster]),
    ],
    roles: &[
        name("admin", &[View, EditPools, InstallLicenses, ManageUsers, ManageCluster, ReadJournal]),
        name("power", &[View]),
        name("user", &[View]),
    ],
};
