//! The `--state` and `--sort` options of `pool list`. They are applied here, so that they work with nodes of any version.

use std::cmp::Reverse;

use clap::builder::{PossibleValuesParser, TypedValueParser as _};
use clap::{Args, ValueEnum};
use quartermaster_client::types::{Pool, PoolFilter};
use quartermaster_core::projection::select::fullness;
use serde::Deserialize as _;
use serde_json::Value;

#[derive(Debug, Args)]
pub(crate) struct Selection {
    /// Only list pools in this state; ok, near and over refer to today's quota, and closed to the gate
    #[arg(long, ignore_case = true, value_parser = PossibleValuesParser::new(PoolFilter::WORDS).map(|word| PoolFilter::from(word.to_lowercase().as_str())))]
    state: Option<PoolFilter>,
    /// Sort by the share of the quota used today, by the volume used today, or by warnings, largest first
    #[arg(long, value_name = "ORDER", value_enum, ignore_case = true)]
    sort: Option<Order>,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
enum Order {
    Fullest,
    Used,
    Warnings,
}

impl Selection {
    /// Filters and sorts a list of pools. Its items keep the fields that this version does not know.
    pub(super) fn apply(&self, mut list: Value) -> Value {
        let Some(items) = list["items"].as_array_mut() else { return list };

        if let Some(order) = self.sort {
            items.sort_by_cached_key(|item| Reverse(Pool::deserialize(item).map_or(0, |pool| order.key(&pool))));
        }
        if let Some(state) = self.state {
            items.retain(|item| Pool::deserialize(item).is_ok_and(|pool| state.matches(&pool)));
            let total = items.len();
            list["total"] = total.into();
        }
        list
    }
}

impl Order {
    fn key(self, pool: &Pool) -> u128 {
        match self {
            Order::Fullest => fullness(pool.used_bytes, pool.effective_quota_bytes),
            Order::Used => pool.used_bytes.into(),
            Order::Warnings => pool.warning_count.into(),
        }
    }
}
