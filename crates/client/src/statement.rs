//! Statements and the renewal view.

use super::types::{Cents, Date, PeriodPreset, Renewals, Statement};
use super::{Client, ClientError, Request};

/// A period of license days.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Period {
    /// A period relative to the cluster's current license day.
    Preset(PeriodPreset),
    /// The days from the first date up to and including the second.
    Between(Date, Date),
    /// The days from this date up to and including today.
    Since(Date),
}

impl Period {
    fn request(self, path: &str) -> Request {
        let request = Request::get([path]);
        match self {
            Period::Preset(preset) => request.query("period", preset),
            Period::Between(from, to) => request.query("from", from).query("to", to),
            Period::Since(from) => request.query("from", from),
        }
    }
}

impl Request {
    /// Creates a request for the [`Statement`] of a period. Add the query parameter `format=csv` to get it as CSV.
    #[must_use]
    pub fn statement(period: Period, scope: &StatementScope, cost: Option<Cents>) -> Request {
        let request = period.request("statement").maybe("cost", cost);
        match scope {
            StatementScope::All => request,
            StatementScope::Stack(stack) => request.query("stack", stack),
            StatementScope::SeatType(seat_type) => request.query("type", seat_type),
        }
    }

    /// Creates a request for the [`Renewals`] view. Add the query parameter `format=csv` to get it as CSV.
    #[must_use]
    pub fn renewals(period: Period, within_days: u32) -> Request {
        period.request("renewals").query("within", within_days)
    }
}

/// The subject of a statement, which also determines how a cost is split.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum StatementScope {
    /// All pools and seat types. A cost is split among the pools.
    All,
    /// The pools of one stack, among which a cost is split.
    Stack(String),
    /// One seat type. A cost is split among its users, and also among their groups.
    SeatType(String),
}

impl Client {
    /// Returns who used how much in a period, and each one's part of `cost`.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn statement(
        &self,
        period: Period,
        scope: &StatementScope,
        cost: Option<Cents>,
    ) -> Result<Statement, ClientError> {
        self.send(Request::statement(period, scope, cost)).await?.read()
    }

    /// Returns the licenses that expire within this many days, and the demand for seats and volume in a period.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn renewals(&self, period: Period, within_days: u32) -> Result<Renewals, ClientError> {
        self.send(Request::renewals(period, within_days)).await?.read()
    }
}
