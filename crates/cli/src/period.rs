//! The period options and the output that `statement` and `renewals` share.

use clap::Args;
use clap::builder::{PossibleValuesParser, TypedValueParser as _};
use quartermaster_client::types::{Date, PeriodPreset};
use quartermaster_client::{Period, Request};
use serde::de::DeserializeOwned;

use super::{Context, Failure, Response};

#[derive(Debug, Args)]
pub(super) struct PeriodOptions {
    /// Period relative to today; periods of 30, 90 and 365 days end yesterday
    #[arg(long, conflicts_with_all = ["from", "to"], value_parser = PossibleValuesParser::new(PeriodPreset::WORDS).map(|word| PeriodPreset::from(word.as_str())))]
    period: Option<PeriodPreset>,
    /// First license day, such as 2026-11-01
    #[arg(long, value_name = "DATE", value_parser = parse_date)]
    from: Option<Date>,
    /// Last license day [default: today]
    #[arg(long, value_name = "DATE", value_parser = parse_date, requires = "from")]
    to: Option<Date>,
}

fn parse_date(text: &str) -> Result<Date, &'static str> {
    text.parse().map_err(|_not_a_date| "expected a date such as 2026-11-22")
}

impl PeriodOptions {
    pub(super) fn or(&self, default: PeriodPreset) -> Period {
        match (self.from, self.to) {
            (Some(from), Some(to)) => Period::Between(from, to),
            (Some(from), None) => Period::Since(from),
            (None, _) => Period::Preset(self.period.unwrap_or(default)),
        }
    }
}

/// Prints a response in the chosen format. Its notes go to standard error, so that they are also seen with CSV.
pub(super) async fn show<T: DeserializeOwned>(
    context: &Context,
    request: Request,
    notes: fn(&T) -> &[String],
    tables: fn(&T) -> Vec<String>,
) -> Result<(), Failure> {
    let (client, out) = (context.client.connect()?, context.out);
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
