//! Elasticsearch's built-in roles, and the cluster privileges that the `_license` endpoints require.

use quartermaster_core::domain::account::user::Right::{
    InstallLicenses, ManageCluster, ManageUsers, ReadMetrics, View,
};

use super::{Vocabulary, name};

pub(super) const VOCABULARY: Vocabulary = Vocabulary {
    dialect: "elastic",
    privileges: &[
        name("monitor", &[View]),
        name("manage", &[View, InstallLicenses]),
        name("manage_security", &[ManageUsers]),
        name("all", &[View, InstallLicenses, ManageUsers, ManageCluster]),
    ],
    roles: &[
        name("superuser", &[View, InstallLicenses, ManageUsers, ManageCluster]),
        name("monitoring_user", &[View]),
        name("remote_monitoring_collector", &[View, ReadMetrics]),
    ],
};
