//! The licensing state: keys, licenses and the stacks that the licenses form.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::acceptance::Acceptance;
use super::issuer_key::TrustedKey;
use super::stack::Stack;
use super::{BuiltinGrant, Format, License, LicenseId};
use crate::domain::name::{Map, Name, Set};
use crate::domain::time::Moment;

/// Issuer keys, licenses and stacks.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Licensing {
    /// Issuer keys, including distrusted ones, by id.
    pub keys: Map<Name, TrustedKey>,
    /// Installed licenses of all groups, by content hash.
    pub licenses: Map<LicenseId, Arc<License>>,
    /// The upcoming starts and ends of licenses.
    pub deadlines: Set<(Moment, LicenseId)>,
    /// The built-in licenses that have been installed. A trial can be installed only once per cluster.
    pub grants_used: Set<BuiltinGrant>,
    /// True if the group of Splunk's trial was active and then left: it cannot be activated again. For Elasticsearch's
    /// trial see `license::in_force::is_trial_available`.
    pub trial_was_left: bool,
    /// The active group.
    pub active_group: Name,
    /// Stacks by id: the sums of `licenses`.
    pub stacks: Map<Name, Stack>,

    // These are not part of the first chunk of a checkpoint. They have chunks of their own, or are derived.
    /// Licenses that were revoked forever.
    #[serde(skip)]
    pub revoked: Set<LicenseId>,
    /// Licenses whose revisions were all revoked, by format and issuer-assigned id.
    #[serde(skip)]
    pub revoked_series: Set<(Format, Name)>,
    /// The latest revision of each license that has numbered revisions. Earlier revisions cannot be installed.
    #[serde(skip)]
    pub issues: Map<(Format, Name), u64>,
    /// Licenses that expired on the current day and were removed afterwards, without their text. They count for that
    /// day.
    #[serde(skip)]
    pub removed_today: Arc<Vec<Arc<License>>>,
    /// The accepted expiries of installed licenses.
    #[serde(skip)]
    pub acceptances: Map<LicenseId, Arc<Acceptance>>,
    /// Expired licenses that have been removed, without their text. See [`super::predecessor`].
    #[serde(skip)]
    pub predecessors: Arc<Vec<Arc<License>>>,
    /// Features that a license has or that a violation switches off, in order, and whether the active group has them.
    /// Derived from stacks.
    #[serde(skip)]
    pub features: Arc<[(Name, bool)]>,
    /// The stacks of the active group, lowest id first. Derived from stacks.
    #[serde(skip)]
    pub active_stacks: Arc<[Name]>,
}
