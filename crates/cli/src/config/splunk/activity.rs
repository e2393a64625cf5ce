//! Reads what an import needs to know about the usage of the cluster's slaves and pools.

use std::collections::BTreeMap;

use quartermaster_client::types::{Date, Timestamp, UsageTotals};
use quartermaster_client::{Client, Request};
use quartermaster_core::domain::accounting::MAX_DAYS;
use quartermaster_core::domain::slave::spelling::canonical;
use quartermaster_system::zone::Zone;
use serde::Deserialize;

use super::input::Splunk;
use crate::Failure;
use crate::config::current::ClusterState;
use crate::config::file::all;
use crate::config::values::{Names, Quota};

#[derive(Default)]
pub(super) struct Activity {
    /// The slaves that have reported, by the canonical spelling of their ids.
    pub(super) slaves: BTreeMap<String, Slave>,
    /// The pools that have had usage on any day that the cluster keeps.
    pub(super) used_pools: Names,
}

/// The fields of a slave that an import needs. A cluster can have far more slaves than Splunk has indexers.
#[derive(Default, Deserialize)]
pub(super) struct Slave {
    #[serde(rename = "slave")]
    pub(super) id: String,
    pub(super) label: String,
    /// Today's usage.
    pub(super) used_bytes_by_pool: BTreeMap<String, u64>,
    pub(super) last_report: Timestamp,
    /// True if the slave has reported yesterday or today.
    #[serde(skip)]
    pub(super) is_active: bool,
}

impl Activity {
    pub(super) async fn read(client: &Client, splunk: &Splunk, current: &ClusterState) -> Result<Activity, Failure> {
        let zone = Zone::named(&client.settings().await?.zone);
        let day_of = |time: Timestamp| zone.local(time).date().to_epoch_days();
        let today = day_of(Timestamp::from_millis(current.now.0));

        let mut activity = Activity::default();
        for slave in client.list::<Slave>("slaves").await? {
            let is_active = day_of(slave.last_report) >= today - 1;
            activity.slaves.insert(canonical(&slave.id), Slave { is_active, ..slave });
        }

        // The history only matters for a pool that has a quota to release.
        let mut pools = all(&current.config.pools);
        if pools.any(|(name, pool)| !splunk.pools.contains_key(name) && pool.quota != Some(Quota::Bytes(0))) {
            let today = u32::try_from(today).unwrap_or_default();
            let [from, to] = [today.saturating_sub(MAX_DAYS - 1), today].map(Date::from_days);
            let request = Request::usage_totals().query("by", "pool").query("from", from).query("to", to);
            let totals: UsageTotals = client.send(request.query("limit", 0)).await?.read()?;
            activity.used_pools =
                totals.rows.into_iter().filter(|row| row.used_bytes > 0).map(|row| row.name).collect();
        }
        Ok(activity)
    }
}
