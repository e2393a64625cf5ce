//! Request bodies for pools and slaves.

use serde::{Deserialize, Serialize};

use crate::api::Percent;

/// A daily quota: `"MAX"`, a size such as `"50MB"` (in powers of 1024), or a number of bytes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
#[serde(untagged, expecting = "quota must be a number of bytes, a size such as \"50MB\", or \"MAX\"")]
pub enum QuotaWord {
    /// A number of bytes.
    Bytes(u64),
    /// `MAX`, or a number with a unit.
    Text(String),
}

impl QuotaWord {
    /// Returns the quota `MAX`.
    #[must_use]
    pub fn max() -> QuotaWord {
        QuotaWord::Text("MAX".to_owned())
    }
}

/// A request to create a pool.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
#[serde(deny_unknown_fields)]
pub struct NewPool {
    /// The pool name.
    pub name: String,
    /// The stack that the pool takes its volume from.
    pub stack: String,
    /// The daily quota: `"MAX"`, a number of bytes, or a size such as `"50MB"`.
    pub quota: QuotaWord,
    /// The GUIDs of the pool's slaves, and patterns such as `"web-*"`. `"*"` matches every slave that no other pool of
    /// the stack matches.
    #[serde(default, skip_serializing_if = "super::is_default")]
    pub slaves: Vec<String>,
    /// A free-form description.
    #[serde(default, skip_serializing_if = "super::is_default")]
    pub description: String,
    /// The user group that owns the pool.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub owner: Option<String>,
    /// The share of the quota at which the pool's gate is near, such as `"90%"`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub near_at: Option<Percent>,
    /// The share of the quota at which the pool's gate closes, such as `"98%"`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub close_at: Option<Percent>,
    /// If true, the pool's gate never closes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub warn_only: Option<bool>,
}

impl NewPool {
    /// Creates the request body with its optional fields unset.
    #[must_use]
    pub fn new(name: impl Into<String>, stack: impl Into<String>, quota: QuotaWord) -> NewPool {
        NewPool {
            name: name.into(),
            stack: stack.into(),
            quota,
            slaves: Vec::new(),
            description: String::new(),
            owner: None,
            near_at: None,
            close_at: None,
            warn_only: None,
        }
    }
}

/// Changes to a pool. Omitted fields are left unchanged.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
#[serde(deny_unknown_fields)]
pub struct PoolChanges {
    /// The daily quota.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub quota: Option<QuotaWord>,
    /// The GUIDs of the pool's slaves, patterns such as `"web-*"`, or `"*"`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub slaves: Option<Vec<String>>,
    /// If true, `slaves` is added to the pool's current slaves instead of replacing them.
    #[serde(default, skip_serializing_if = "super::is_default")]
    pub append_slaves: bool,
    /// A free-form description.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub description: Option<String>,
    /// The user group that owns the pool, or null to remove the owner.
    #[serde(default, deserialize_with = "crate::api::nullable", skip_serializing_if = "Option::is_none")]
    pub owner: Option<Option<String>>,
    /// The share of the quota at which the pool's gate is near, such as `"90%"`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub near_at: Option<Percent>,
    /// The share of the quota at which the pool's gate closes, such as `"98%"`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub close_at: Option<Percent>,
    /// If true, the pool's gate never closes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub warn_only: Option<bool>,
}

/// A request to move slaves into a pool.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
#[serde(deny_unknown_fields)]
pub struct MovedSlaves {
    /// The GUIDs of the slaves, or patterns. Each must match a slave that has reported usage, or be listed in a pool.
    pub slaves: Vec<String>,
}

impl MovedSlaves {
    /// Creates the request body.
    #[must_use]
    pub fn new(slaves: impl IntoIterator<Item = impl Into<String>>) -> MovedSlaves {
        MovedSlaves { slaves: slaves.into_iter().map(Into::into).collect() }
    }
}

/// Changes to a slave. Omitted fields are left unchanged.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
#[serde(deny_unknown_fields)]
pub struct SlaveChanges {
    /// A human-readable name for the slave.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub label: Option<String>,
}

/// A request for the [headroom](crate::api::Headroom) of slaves.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
#[serde(deny_unknown_fields)]
pub struct HeadroomQuery {
    /// The GUIDs of up to 2,000 slaves, which do not need to have reported before.
    #[serde(default, skip_serializing_if = "super::is_default")]
    pub slaves: Vec<String>,
}

impl HeadroomQuery {
    /// Creates the request body.
    #[must_use]
    pub fn new(slaves: impl IntoIterator<Item = impl Into<String>>) -> HeadroomQuery {
        HeadroomQuery { slaves: slaves.into_iter().map(Into::into).collect() }
    }
}
