//! The API representation of a slave, in a form that is cheap to serialize.

use std::collections::BTreeMap;

use quartermaster_core::domain::license::warning::{FeatureStatus, Features};
use quartermaster_core::domain::name::Name;
use quartermaster_core::projection::slave::InlineVec;
use serde::{Serialize, Serializer};

/// A [`super::Slave`] that borrows the names of the state.
#[derive(Debug, Serialize)]
pub struct QuickSlave {
    pub slave: Name,
    pub label: Name,
    pub state: &'static str,
    pub used_bytes: u64,
    pub warning_count: u64,
    pub warning_days: Vec<String>,
    pub in_violation: bool,
    pub pools: InlineVec<Name>,
    pub pool: Option<Name>,
    #[serde(serialize_with = "by_name")]
    pub used_bytes_by_pool: InlineVec<(Name, u64)>,
    pub disallowed_bytes: u64,
    #[serde(serialize_with = "on_or_off")]
    pub features: Features,
    pub first_report: String,
    pub last_report: String,
    pub silent: bool,
    pub levels: BTreeMap<Name, u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub adjusted_bytes: Option<u64>,
}

/// Serializes pairs as an object.
fn by_name<S: Serializer>(pairs: &InlineVec<(Name, u64)>, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_map(pairs.iter().map(|(name, value)| (name, value)))
}

/// Serializes features as an object whose values are true for the enabled ones.
fn on_or_off<S: Serializer>(features: &Features, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_map(features.iter().map(|(name, status)| (name, status == FeatureStatus::Enabled)))
}
