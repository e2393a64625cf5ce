//! `GET /statement`: who used how much in a period, and what each of them pays.
//!
//! A statement has two parts: volume by pool or by index, and seat time by user and group. `stack` or `by=index`
//! selects only the first, and `type` only the second. With `source` and `feature`, the second part is about a feature
//! of another license server instead. The cost is split by seat time if a type or a feature is given, and otherwise by
//! volume.
//!
//! An *overlap* is usage that an agent may have counted twice after losing its state.

mod csv;
mod finality;
mod lists;
mod seats;
mod tasks;
mod volume;

use std::collections::BTreeSet;

use quartermaster_core::domain::account::user::Right;
use quartermaster_core::domain::accounting::settlement::Days;
use quartermaster_core::domain::accounting::shares::split;
use quartermaster_core::domain::name::Name;

use super::period::{self, CoverageNotes, bad};
use super::{renewal, sheet};
use crate::native::handlers::{Call, Result};
use crate::native::schema::{Cents, PeriodPreset, Statement, WHOLE_PPM};
use crate::response::Response;

/// The parameters of a request.
struct Query<'a> {
    period: Days,
    /// The amount to split, in cents.
    cost: Option<u64>,
    stack: Option<&'a str>,
    seat_type: Option<&'a str>,
    /// A source, and one of its features.
    feature: Option<(&'a str, &'a str)>,
    /// `index` or `workers`.
    by: Option<&'a str>,
    /// The user groups that pay for seats. If this is empty, all groups do.
    paying_groups: BTreeSet<Name>,
    /// The pools whose cost the others pay.
    shared_pools: BTreeSet<Name>,
}

impl Query<'_> {
    fn parse(call: &Call) -> Result<Query<'_>> {
        let cost = call.head.param("cost").map(str::parse::<Cents>).transpose();
        let all = |wanted: &str| {
            call.head.query.iter().filter(|(name, _)| name == wanted).map(|(_, value)| value.into()).collect()
        };
        let query = Query {
            period: period::requested(call, PeriodPreset::LastMonth)?,
            cost: cost.map_err(|error| bad("cost", error.to_string()))?.map(|cost| cost.0),
            stack: call.head.param("stack"),
            seat_type: call.head.param("type"),
            feature: renewal::feature::requested(call)?,
            by: call.head.param("by"),
            paying_groups: all("group"),
            shared_pools: all("shared"),
        };

        // The route also admits the owners of pools, who lack the `view` permission. These parameters would show them
        // more than their own pools.
        let has_lists = !query.paying_groups.is_empty() || !query.shared_pools.is_empty();
        if query.is_only_seats() || query.by.is_some() || has_lists {
            call.caller().must(Right::View)?;
        }

        if query.feature.is_some() && query.stack.or(query.seat_type).or(query.by).is_some() {
            return Err(bad("feature", "cannot be combined with `stack`, `type` or `by`"));
        }
        match (query.by, query.stack, query.seat_type) {
            (_, Some(_), Some(_)) => return Err(bad("type", "cannot be combined with `stack`")),
            (None, ..) | (Some("index"), None, None) | (Some("workers"), _, Some(_)) => {}
            (Some("index"), ..) => return Err(bad("by", "a split by index cannot be combined with `stack` or `type`")),
            (Some("workers"), ..) => return Err(bad("by", "a split by workers requires a seat type")),
            (Some(_), ..) => return Err(bad("by", "expected index or workers")),
        }
        if !query.paying_groups.is_empty() && !query.has_seats() {
            return Err(bad("group", "groups pay only for seats"));
        }
        if !query.shared_pools.is_empty() && (query.cost.is_none() || query.is_only_seats() || query.by.is_some()) {
            return Err(bad("shared", "requires a cost that is split by pool"));
        }
        Ok(query)
    }

    fn is_only_seats(&self) -> bool {
        self.seat_type.is_some() || self.feature.is_some()
    }

    fn has_seats(&self) -> bool {
        self.stack.is_none() && self.by != Some("index")
    }
}

pub(in crate::native) fn get(call: &Call) -> Result {
    let query = Query::parse(call)?;
    let is_csv = sheet::is_requested(call)?;
    let state = &*call.view().state;
    let mut statement = Statement {
        from: query.period.from.into(),
        to: query.period.to.into(),
        volume_coverage: None,
        seat_coverage: None,
        notes: Vec::new(),
        cost_cents: query.cost,
        used_bytes: 0,
        pools: Vec::new(),
        seat_types: Vec::new(),
        by: query.by.map(str::to_owned),
        paying_groups: query.paying_groups.iter().map(Name::to_string).collect(),
        indexes: Vec::new(),
        adjustments: Vec::new(),
        excluded_adjustments: Vec::new(),
        missing_data: Vec::new(),
        possible_overlaps: Vec::new(),
        open_estimates: Vec::new(),
        entries: Vec::new(),
        accepted_losses: Vec::new(),
        not_final_because: Vec::new(),
        tasks: Vec::new(),
        shared_pools: query.shared_pools.iter().map(Name::to_string).collect(),
        stack: query.stack.map(str::to_owned),
        seat_type: query.seat_type.map(str::to_owned),
        source: query.feature.map(|(source, _)| source.to_owned()),
        feature: query.feature.map(|(_, feature)| feature.to_owned()),
        owned_only: !call.caller().may(Right::View),
        cluster_id: Some(state.cluster_id.to_string()),
        restored_from: state.ancestors.iter().map(|ancestor| ancestor.cluster_id.to_string()).collect(),
    };

    let mut gaps = CoverageNotes::new(state, query.period);
    if let Some(feature) = query.feature {
        seats::add_feature(&mut statement, state, &query, feature, &mut gaps)?;
    } else if query.has_seats() && call.caller().may(Right::View) {
        seats::add(&mut statement, state, &query, &mut gaps)?;
    }
    if !query.is_only_seats() {
        volume::add(&mut statement, call, &query, &mut gaps)?;
    }

    statement.notes.splice(..0, gaps.notes);
    let of_days = finality::of_days(&statement);
    statement.not_final_because.splice(..0, of_days);
    Ok(if is_csv { csv::response(&statement) } else { Response::ok(&statement) })
}

/// Returns the share and the part of the cost for each weight. A cost cannot be split if all weights are 0.
///
/// Shares are in parts per million. Weights of 1 and 3 split 100 cents into `(250_000, 25)` and `(750_000, 75)`.
fn shares(weights: &[u64], cost: Option<u64>) -> impl Iterator<Item = (u64, Option<u64>)> + use<> {
    let has_weight = weights.iter().any(|weight| *weight > 0);
    let costs = if has_weight { cost.map(|cost| split(cost, weights)) } else { None };
    let shares = split(WHOLE_PPM, weights).into_iter().enumerate();
    shares.map(move |(index, ppm)| (ppm, costs.as_ref().map(|costs| costs[index])))
}
