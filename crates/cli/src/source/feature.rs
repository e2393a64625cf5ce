//! `source features` and `source holders`: who uses the seats of FlexNet, RLM and similar servers.

use clap::Args;
use quartermaster_agent::CheckedSource;
use quartermaster_client::Request;
use quartermaster_client::types::hours_text;
use quartermaster_presentation::columns;
use quartermaster_presentation::fields::pointer;
use serde_json::json;

use crate::accounting::period::PeriodOptions;
use crate::print::{Field, Kind, grid, plain};
use crate::{Context, Failure};

const FEATURES: [Field; 7] = [
    ("FEATURE", pointer!(SourceFeature.feature), Kind::Plain),
    ("SOURCE", pointer!(SourceFeature.source), Kind::Plain),
    ("ISSUED", pointer!(SourceFeature.issued), Kind::Plain),
    ("IN USE", pointer!(SourceFeature.used), Kind::Plain),
    ("RESERVED", pointer!(SourceFeature.reserved), Kind::Plain),
    ("QUEUED", pointer!(SourceFeature.queued), Kind::Plain),
    ("SEAT TYPE", "/type", Kind::Plain),
];

const RENEWAL_SHEET: [Field; 9] = [
    ("FEATURE", pointer!(SourceFeature.feature), Kind::Plain),
    ("SOURCE", pointer!(SourceFeature.source), Kind::Plain),
    ("ISSUED", pointer!(SourceFeature.issued), Kind::Plain),
    ("PEAK", "/usage/peak", Kind::Plain),
    ("P99", "/usage/p99", Kind::Plain),
    ("HOURS AT LIMIT", "/hours_at_limit", Kind::Plain),
    ("SEAT-HOURS", "/seat_hours", Kind::Plain),
    ("LAST USED", "/usage/last_used", Kind::Plain),
    ("UNKNOWN DAYS", "/usage/unknown_days", Kind::Plain),
];

const HOLDERS: [Field; 8] = [
    ("FEATURE", pointer!(SourceHolder.feature), Kind::Plain),
    ("SOURCE", pointer!(SourceHolder.source), Kind::Plain),
    ("HOLDER", pointer!(FeatureHolder.name), Kind::Plain),
    ("USER", pointer!(FeatureHolder.user), Kind::Plain),
    ("SEATS", pointer!(FeatureHolder.seats), Kind::Plain),
    ("STATE", pointer!(FeatureHolder.state), Kind::Plain),
    ("SINCE", pointer!(FeatureHolder.since), Kind::Plain),
    ("READ", pointer!(SourceHolder.read_at), Kind::Time),
];

#[derive(Debug, Args)]
pub(crate) struct Selection {
    /// Feature, or the seat type that is bound to it [default: all]
    feature: Option<String>,
    /// Only show this source
    #[arg(long, value_name = "NAME")]
    source: Option<String>,
    /// Only show rows with a name that contains this text
    #[arg(long, value_name = "TEXT")]
    search: Option<String>,
}

#[derive(Debug, Args)]
pub(crate) struct Features {
    #[command(flatten)]
    selection: Selection,
    #[command(flatten)]
    period: PeriodOptions,
}

impl Features {
    pub(crate) async fn run(self, context: &Context) -> Result<(), Failure> {
        let mut features = self.selection.fetch(context, self.period.add_to(Request::source_features())).await?;
        let out = context.out.if_empty("no features found");
        if !self.period.has_start() {
            return out.of(columns::SOURCE_FEATURES).list(&features, &FEATURES);
        }

        // People read the table and the CSV, so those show hours. A spreadsheet needs them as numbers.
        let in_hours =
            |ms| if out.is_csv() { json!(hours_text(ms).parse::<f64>().ok()) } else { json!(hours_text(ms)) };
        let mut has_unknown_days = false;
        let rows = features["items"].as_array_mut().into_iter().flatten().filter(|_| !out.is_json());
        for row in rows {
            for (hours, ms) in [("hours_at_limit", "full_ms"), ("seat_hours", "held_ms")] {
                row[hours] = json!(row["usage"][ms].as_u64().map(in_hours));
            }
            has_unknown_days |= row["usage"]["unknown_days"] != 0;
        }

        out.list(&features, &RENEWAL_SHEET)?;
        if has_unknown_days {
            out.say("note: the hours lack some or all of each unknown day. `renewals --source NAME --feature NAME` says why");
        }
        Ok(())
    }
}

impl Selection {
    pub(crate) async fn holders(self, context: &Context) -> Result<(), Failure> {
        let holders = self.fetch(context, Request::source_holders()).await?;
        context.out.of(columns::SOURCE_HOLDERS).if_empty("the last reading lists no holders").list(&holders, &HOLDERS)
    }

    async fn fetch(self, context: &Context, request: Request) -> Result<serde_json::Value, Failure> {
        let request = request.query("all", true).maybe("feature", self.feature).maybe("source", self.source);
        Ok(context.client.connect()?.send(request.maybe("search", self.search)).await?.json()?)
    }
}

/// Formats the holders that `source check` has found, and the lines that it did not understand.
pub(crate) fn checked_holders(checked: &CheckedSource) -> String {
    let mut rows = Vec::new();
    for (feature, holders) in checked.report.survey.iter().flat_map(|survey| &survey.holders) {
        for holder in holders {
            let seats = holder.seats.to_string();
            let cells: [&str; 6] = [feature, &holder.name, &holder.user, &seats, holder.state.as_str(), &holder.since];
            rows.push(cells.map(plain).into());
        }
    }

    let mut text = String::new();
    if !rows.is_empty() {
        text = format!("\n{}", grid(&["FEATURE", "HOLDER", "USER", "SEATS", "STATE", "SINCE"], rows, &[3]));
    }
    text.extend(checked.unclear.iter().map(|line| format!("unclear: {}\n", plain(line))));
    text
}
