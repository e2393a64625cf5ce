//! The options that select a period, and the output that `statement` and `renewals` share.

use clap::Args;
use clap::builder::{PossibleValuesParser, TypedValueParser as _};
use quartermaster_client::types::{Date, PeriodPreset};
use quartermaster_client::{Client, ClientError, Period, Request};
use quartermaster_core::domain::rules::Rules;
use serde::de::DeserializeOwned;

use crate::{Context, Failure, Response};

#[derive(Debug, Args)]
pub(crate) struct PeriodOptions {
    /// Period relative to today; last-N-days ends yesterday, recent is 30 days including today, and observed is last-365-days from the first observed day on
    #[arg(long, conflicts_with_all = ["from", "to"], value_parser = PossibleValuesParser::new(PeriodPreset::WORDS).map(|word| PeriodPreset::from(word.as_str())))]
    period: Option<PeriodPreset>,
    /// First license day, such as 2026-11-01
    #[arg(long, value_name = "DATE", value_parser = parse_date)]
    from: Option<Date>,
    /// Last license day [default: today]
    #[arg(long, value_name = "DATE", value_parser = parse_date)]
    pub(crate) to: Option<Date>,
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
    pub(crate) async fn add_to(&self, request: Request, client: &Client) -> Result<Request, Failure> {
        let Some(preset) = self.period else { return Ok(request.maybe("from", self.from).maybe("to", self.to)) };

        // Nodes before 0.5 would ignore `period` here, so a cluster that may still have one gets dates instead.
        // `records_demand` serves as the version check, because it is only true once all of them have been upgraded.
        let dates = match client.cluster().await {
            Ok(cluster) if !Rules::new(cluster.rules).records_demand() => {
                let unsupported = || Failure::refused(format!("the period {preset} requires version 0.7 on the nodes"));
                Some(preset.days(cluster.day).ok_or_else(|| unsupported().hint("use --from and --to"))?)
            }
            Ok(_) | Err(ClientError::Refused { status: 403, .. }) => None,
            Err(error) => return Err(error.into()),
        };
        Ok(match dates {
            Some((from, to)) => request.query("from", from).query("to", to),
            None => request.query("period", preset),
        })
    }
}

/// Prints a response in the chosen format. Its notes go to standard error, so that they are also seen with CSV.
///
/// `is_supported` returns false if the response shows that an older node has ignored some of the options.
pub(crate) async fn show<T: DeserializeOwned>(
    context: &Context,
    request: Request,
    is_supported: impl FnOnce(&T) -> bool,
    notes: fn(&T) -> &[String],
    tables: fn(&T) -> Vec<String>,
) -> Result<(), Failure> {
    let client = context.client.connect()?;
    let out = context.out;
    let response = Response::<T>::to(request.clone(), &client).await?;
    if !is_supported(&response) {
        return Err(Failure::refused("these options require version 0.5 on the node").hint("upgrade the cluster"));
    }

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
