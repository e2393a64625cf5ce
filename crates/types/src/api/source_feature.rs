//! The features of a source that is read by a status program, and who holds them.
//!
//! A reading of such a source has one meter for each feature, and a survey.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::{Date, SeatLevel, SourceKind, SourceProblem, SourceReading, Timestamp, Verdict};

impl SourceKind {
    /// Returns true if a source of this kind is read by a status program.
    #[must_use]
    pub const fn has_features(self) -> bool {
        matches!(self, SourceKind::Flexnet | SourceKind::Rlm | SourceKind::Command)
    }
}

string_enum! {
    /// The way in which a holder takes the seats of another license server.
    pub enum Holding {
        /// A program is using the seats.
        CheckedOut = "checked_out",
        /// The server has set the seats aside, and they are idle.
        Reserved = "reserved",
        /// A program is waiting for the seats in the server's own queue.
        Queued = "queued",
    }
}

/// A checkout, reservation or queued request.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct FeatureHolder {
    /// The way in which the seats are taken.
    pub state: Holding,
    /// The number of seats.
    pub seats: u64,
    /// The host or, for a reservation, whom it is for, such as `GROUP cad`. Absent if it is unknown.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub name: String,
    /// The user; absent unless the agent is set to send user names.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub user: String,
    /// The start time, as the server prints it; absent if it is unknown.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub since: String,
}

/// The details of one run of a status program.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
#[serde(default, deny_unknown_fields)]
pub struct SourceSurvey {
    /// The time since the program was started, in milliseconds.
    pub age_ms: u64,
    /// True if a part of the server is down, so that features may be missing.
    pub partial: bool,
    /// True if no part of the server is down, so that it no longer has the features that are missing. Their licenses
    /// are then dropped, unless they have expired.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub complete: bool,
    /// True if expiry dates may be missing.
    pub lacks_dates: bool,
    /// The holders by feature.
    pub holders: BTreeMap<String, Vec<FeatureHolder>>,
}

impl SourceReading {
    /// Returns the reading without its survey, for a node that has rejected it. Reservations then count as in use, and
    /// bound seat types ignore it. A partial reading fails, because it would remove the history of the missing features.
    #[must_use]
    pub fn without_survey(mut self) -> SourceReading {
        let Some(survey) = self.survey.take() else { return self };
        self.holders = None;
        if survey.partial {
            let problem = Some(SourceProblem::Error);
            return SourceReading { licenses: None, meters: None, verdict: None, problem, ..self };
        }

        for meter in self.meters.iter_mut().flatten() {
            let holders = survey.holders.get(&meter.name).into_iter().flatten();
            let reserved = holders.filter(|holder| holder.state == Holding::Reserved).map(|holder| holder.seats);
            meter.used = meter.used.map(|used| reserved.fold(used, u64::saturating_add));
        }
        self
    }
}

/// A feature of a source, as of its last reading.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct SourceFeature {
    /// The name of the source.
    pub source: String,
    /// The name of the feature.
    pub feature: String,
    /// The number of seats; null if it is unlimited or unknown, and 0 if the server no longer has the feature.
    pub issued: Option<u64>,
    /// The number of seats that are checked out; null without a recent reading.
    pub used: Option<u64>,
    /// The number of idle reserved seats; null without a recent reading. Agents before 0.5 count them in `used`.
    pub reserved: Option<u64>,
    /// The number of seats that are requested in the server's own queue; null without a recent reading.
    pub queued: Option<u64>,
    /// The seat type that is bound to the feature, if any.
    #[serde(rename = "type")]
    pub seat_type: Option<String>,
    /// The time of the feature's last reading.
    pub read_at: Option<Timestamp>,
    /// The use in a period; absent unless the request selects one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub usage: Option<FeatureUse>,
}

/// The use of a feature in a period. A figure is null if the period has no data for it.
///
/// *Demand* is the sum of the checkouts, the idle reservations and the requests in the server's own queue.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct FeatureUse {
    /// The highest number of seats that were checked out.
    pub peak: Option<u64>,
    /// The number of seats that covers the demand for 99% of the measured time.
    pub p99: Option<u64>,
    /// The time for which the demand was at or above the issued seats, in milliseconds.
    pub full_ms: Option<u64>,
    /// The total time for which seats were checked out, in milliseconds.
    pub held_ms: Option<u64>,
    /// The last day with a checkout, which can be outside the period; null if there was none in 400 days.
    pub last_used: Option<Date>,
    /// The number of days of which some or all of the seat time is missing.
    pub unknown_days: u32,
}

/// The demand for a feature in a period.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct FeatureDemand {
    /// The name of the source.
    pub source: String,
    /// The name of the feature.
    pub feature: String,
    /// The number of seats now, as in [`SourceFeature`].
    pub issued: Option<u64>,
    /// The figures of the period.
    pub usage: FeatureUse,
    /// The time at each demand, in ascending order. Numbers without any time are omitted.
    pub levels: Vec<SeatLevel>,
    /// The verdict on the seats that are issued now.
    pub verdict: Verdict,
}

/// A holder of a source's feature, as of its last reading.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct SourceHolder {
    /// The name of the source.
    pub source: String,
    /// The name of the feature.
    pub feature: String,
    /// The holder.
    #[serde(flatten)]
    pub holder: FeatureHolder,
    /// The time of the reading.
    pub read_at: Timestamp,
}
