//! Requests about pools and slaves, and the quick form of a slave.

use std::collections::BTreeMap;

use quartermaster_core::domain::license::warning::{FeatureStatus, Features};
use quartermaster_core::domain::name::Name;
use quartermaster_core::projection::slaves::InlineVec;
use serde::{Deserialize, Serialize, Serializer};
use utoipa::ToSchema;

/// A quota as people and programs write it: `"MAX"`, `"50MB"` (powers of 1024) or a number of bytes.
#[derive(Debug, Clone, Deserialize, ToSchema)]
#[serde(untagged, expecting = "quota is a number of bytes, \"50MB\" or \"MAX\"")]
pub enum QuotaWord {
    /// Bytes.
    Bytes(u64),
    /// `MAX` or a number with a unit.
    Text(String),
}

/// Asks for a pool.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NewPool {
    /// Its name.
    pub name: String,
    /// Its stack.
    pub stack: String,
    /// How much a day: `"MAX"`, bytes, or text such as `"50MB"`.
    pub quota: QuotaWord,
    /// GUIDs of slaves; `"*"` for all that no other pool of the stack names.
    #[serde(default)]
    pub slaves: Vec<String>,
    /// Free text.
    #[serde(default)]
    pub description: String,
}

/// Changes to a pool; absent fields stay.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct PoolChanges {
    /// How much a day.
    pub quota: Option<QuotaWord>,
    /// GUIDs of slaves, or `"*"`.
    pub slaves: Option<Vec<String>>,
    /// Whether `slaves` is added to those there are, or replaces them.
    #[serde(default)]
    pub append_slaves: bool,
    /// Free text.
    pub description: Option<String>,
}

/// Slaves that move into a pool.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct MovedSlaves {
    /// Their GUIDs. Each has reported, or is named by a pool.
    pub slaves: Vec<String>,
}

/// Changes to a slave.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SlaveChanges {
    /// What people call it.
    pub label: Option<String>,
}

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
}

/// Pairs as an object.
fn by_name<S: Serializer>(pairs: &InlineVec<(Name, u64)>, to: S) -> Result<S::Ok, S::Error> {
    to.collect_map(pairs.iter().map(|(name, value)| (name, value)))
}

/// Features as an object: on or off.
fn on_or_off<S: Serializer>(features: &Features, to: S) -> Result<S::Ok, S::Error> {
    to.collect_map(features.iter().map(|(name, status)| (name, status == FeatureStatus::Enabled)))
}
