//! The options that select a period or a feature, and the output that `statement` and `renewals` share.

use clap::Args;
use clap::builder::{PossibleValuesParser, TypedValueParser as _};
use quartermaster_client::types::{Date, PeriodPreset};
use quartermaster_client::{Period, Request};
use serde::de::DeserializeOwned;

use crate::{Context, Failure, Response};

#[derive(Debug, Args)]
pub(crate) struct PeriodOptions {
    /// Period relative to today; last-N-days ends yesterday, recent is 30 days including today, and observed is last-365-days from the first observed day on
    #[arg(long, conflicts_with_all = ["from", "to"], value_parser = PossibleValuesParser::new(PeriodPreset::WORDS).map(|word| PeriodPreset::from(word.as_str())))]
    period: Option<PeriodPreset>,
    /// First license day, such as 2026-11-01
    #[arg(long, value_name = "DATE", value_parser = parse_date)]
    pub(super) from: Option<Date>,
    /// Last license day [default: today]
    #[arg(long, value_name = "DATE", value_parser = parse_date)]
    pub(crate) to: Option<Date>,
}

/// The options that select a feature of another license server.
#[derive(Debug, Args)]
pub(super) struct FeatureOptions {
    /// Source that has the feature
    #[arg(long, value_name = "NAME", requires = "feature")]
    pub(super) source: Option<String>,
    /// Only show this feature of a FlexNet, RLM or similar server
    #[arg(long, value_name = "NAME", requires = "source")]
    pub(super) feature: Option<String>,
}

impl FeatureOptions {
    pub(super) fn add_to(&self, request: Request) -> Request {
        request.maybe("source", self.source.as_ref()).maybe("feature", self.feature.as_ref())
    }
}

pub(crate) fn parse_date(text: &str) -> Result<Date, &'static str> {
    text.parse().map_err(|_not_a_date| "expected a date such as 2026-11-22")
}

impl PeriodOptions {
    /// Returns the period that the options select, or `default` if none was given.
    pub(crate) fn or(&self, default: PeriodPreset) -> Result<Period, Failure> {
        match (self.from, self.to) {
            (Some(from), Some(to)) => Ok(Period::Between(from, to)),
            (Some(from), None) => Ok(Period::Since(from)),
            (None, Some(_)) => Err(Failure::usage("--to requires --from")),
            (None, None) => Ok(Period::Preset(self.period.unwrap_or(default))),
        }
    }

    /// Returns true if the first day was chosen.
    pub(crate) const fn has_start(&self) -> bool {
        self.from.is_some() || self.period.is_some()
    }

    /// Adds the period to a request whose route has its own defaults.
    pub(crate) fn add_to(&self, request: Request) -> Request {
        request.maybe("period", self.period).maybe("from", self.from).maybe("to", self.to)
    }
}

/// Prints a response in the chosen format. Its notes go to standard error, so that they are also seen with CSV.
pub(crate) async fn show<T: DeserializeOwned>(
    context: &Context,
    request: Request,
    notes: fn(&T) -> &[String],
    tables: fn(&T) -> Vec<String>,
) -> Result<(), Failure> {
    let client = context.client.connect()?;
    let out = context.out;
    let response = Response::<T>::to(request.clone(), &client).await?;

    if out.is_csv() {
        out.text(&client.send(request.query("format", "csv").accept("text/csv")).await?.text())?;
    } else {
        let paragraphs =
            || tables(&response).into_iter().filter(|text| !text.is_empty()).collect::<Vec<_>>().join("\n");
        out.either(&response.json, paragraphs)?;
    }
    notes(&response).iter().for_each(|note| out.say(&format!("note: {note}")));
    Ok(())
}
