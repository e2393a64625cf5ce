//! Warns about the pools that a smaller license no longer covers.

use quartermaster_client::Client;
use quartermaster_types::quantity::exact;

use crate::warnings::warn;

/// Warns about the effects on the pools of `stack` if its quota drops to `total` bytes.
pub(super) async fn warn_about_pools(client: &Client, stack: &str, total: u64) {
    let Ok(mut pools) = client.pools().await else { return };
    pools.retain(|pool| pool.stack == stack);
    let allocated = pools.iter().filter_map(|pool| pool.quota_bytes).fold(0, u64::saturating_add);

    if allocated > total {
        let sized = pools.iter().filter(|pool| pool.quota_bytes.is_some());
        let names: Vec<&str> = sized.map(|pool| pool.name.as_str()).collect();
        warn(&format!(
            "{} is licensed, but {} is allocated to pools: {}",
            exact(total),
            exact(allocated),
            names.join(", ")
        ));
    }

    for pool in &pools {
        let before = pool.effective_quota_bytes;
        let after = match pool.quota_bytes {
            Some(quota) => quota.min(total),
            // A pool without a size is a MAX pool, which gets what the others leave.
            None => total.saturating_sub(allocated),
        };
        // A MAX pool is meant to follow the license, so it is mentioned only if it has nothing left for today.
        if after < before && (pool.quota_bytes.is_some() || after <= pool.used_bytes) {
            warn(&format!(
                "the effective quota of pool {} drops from {} to {}",
                pool.name,
                exact(before),
                exact(after)
            ));
        }
    }
}
