//! `license issue`: signs and installs the operator's own licenses, with a key that is created on first use.

use std::path::PathBuf;

use clap::{ArgGroup, Args};
use quartermaster_client::types::{Cluster, License, Page, PlannedLicense};
use quartermaster_client::{Client, Request};
use quartermaster_core::domain::license::issuer_key::Algorithm;
use quartermaster_core::domain::time::Moment;
use quartermaster_presentation::issuing::Outcome;
use quartermaster_presentation::issuing::own::{Amount, Target, check_distinct, non_zero, parse_expiry, parse_seats};
use quartermaster_types::quantity;
use serde::Serialize;
use serde_json::{Value, json};

use super::import::Import;
use super::install_request;
use super::issuer::{Issuer, lock_config_dir};
use crate::print::{self, Field, Kind, plain};
use crate::{Context, Failure, Response};

/// The license group of the stack that a quota is added to.
const GROUP: &str = "Enterprise";

const EXAMPLES: &str = "\
Examples:
  quartermaster license issue --seats sim=4
  quartermaster license issue --quota 100GB --expires 2030-12-31
  quartermaster license issue --seats sim=6,cad=2 --dry-run
  quartermaster license issue --from splunk.lic elastic.json redis.json

Running the command again sets the new amount; it does not add to the previous one.
The signing key is created on first use in ~/.config/quartermaster/issuer.pem.

--from takes the license files of Splunk and Elasticsearch, and the responses to these requests:
  Splunk            GET /services/licenser/licenses?output_mode=json&count=0
  Elasticsearch     GET /_license?accept_enterprise=true
  Redis Enterprise  GET /v1/license
  Immuta            GET /admin/license
  Nuix              GET /svc/licenses, with a token

It signs the same terms with your key, or for Elasticsearch with issuer-rsa.pem. The vendor's
signature is not checked, and the copy licenses none of the vendor's products.";

const COLUMNS: [Field; 3] =
    [("ACTION", "/action", Kind::Plain), ("LABEL", "/label", Kind::Plain), ("ID", "/license/id", Kind::Plain)];

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES, group = ArgGroup::new("amount").required(true).multiple(true))]
pub(crate) struct Issue {
    /// Number of seats of a type, such as sim=4; can be repeated
    #[arg(long, group = "amount", value_name = "TYPE=COUNT", value_delimiter = ',', value_parser = parse_seats)]
    seats: Vec<Amount>,
    /// Daily volume, such as 100GB (in powers of 1024)
    #[arg(long, group = "amount", value_name = "BYTES", value_parser = parse_quota)]
    quota: Option<Amount>,
    /// Last valid day in UTC, an RFC 3339 time, or never [default: that of the current license, or never]
    #[arg(long, value_name = "DATE", value_parser = parse_expiry)]
    expires: Option<Moment>,
    /// Sign with this existing private key instead of the one in the configuration directory. With --from, it also replaces the copies of other keys; repeat it to add an RSA key
    #[arg(long, value_name = "FILE")]
    key: Vec<PathBuf>,
    #[command(flatten)]
    import: Import,
}

/// The result for one amount.
#[derive(Serialize)]
struct Item {
    action: Outcome,
    label: String,
    /// The license as the node has sent it, or null if a dry run cannot be sent.
    license: Value,
}

impl Issue {
    pub(super) async fn run(self, context: &Context) -> Result<(), Failure> {
        if !self.import.from.is_empty() {
            return self.import.run(context, self.key).await;
        }
        if self.key.len() > 1 {
            return Err(Failure::usage("--key can only be repeated with --from"));
        }

        let amounts: Vec<Amount> = self.quota.into_iter().chain(self.seats).collect();
        check_distinct(&amounts)?;

        let client = context.client.connect()?;
        let _lock =
            if self.key.is_empty() && !context.client.is_dry_run() { Some(lock_config_dir().await?) } else { None };
        let installed = Response::<Page<License>>::to(Request::licenses().query("all", true), &client).await?;
        let targets = amounts.into_iter().map(|amount| Target::new(amount, self.expires, &installed.items));
        let targets = targets.collect::<Result<Vec<_>, _>>()?;

        // The key is only needed, and only created, if a license has to change.
        let mut issuer = None;
        let mut signed = Vec::new();
        if targets.iter().any(|target| target.up_to_date_license().is_none()) {
            let issuer = issuer.insert(Issuer::load(&client, self.key.first().cloned(), Algorithm::Ed25519).await?);
            let cluster = client.cluster().await?;
            // Everything is signed first, so that an invalid amount fails before anything is changed.
            for target in targets.iter().filter(|target| target.up_to_date_license().is_none()) {
                signed.push(sign(target, issuer, &cluster)?);
            }
            issuer.prepare(context, &client).await?;
        }

        let mut signed = signed.into_iter();
        let mut items = Vec::new();
        for target in &targets {
            let license = if let Some(current) = target.up_to_date_license() {
                context.out.say(&format!("unchanged: {}", target.amount.describe()));
                let json = installed.rows(print::ITEMS).iter().find(|row| row["id"] == *current.id);
                json.cloned().unwrap_or_default()
            } else {
                let signed = signed.next().expect("every changed target was signed");
                let issuer = issuer.as_ref().expect("a key was loaded to sign it");
                install(target, context, &client, signed, issuer).await?
            };
            if let Some(note) = target.note(&installed.items) {
                context.out.say(&note);
            }
            items.push(Item { action: target.outcome(), label: target.amount.label(), license });
        }

        // The node warns about this when it installs a license.
        let mut unchanged = targets.iter().filter(|target| target.up_to_date_license().is_some());
        if !context.client.is_dry_run() && unchanged.any(|target| matches!(target.amount, Amount::Quota(_))) {
            warn_if_inactive(context, &client).await;
        }
        let output = json!({ "key": issuer.as_ref().map(Issuer::json), "items": items });
        print_items(context, &output, &items)
    }
}

/// Prints the result as JSON or CSV. A table would only repeat the messages.
pub(super) fn print_items(context: &Context, output: &Value, items: &[impl Serialize]) -> Result<(), Failure> {
    let rows: Vec<Value> = items.iter().map(|item| json!(item)).collect();
    let csv = || if context.out.is_csv() { context.out.table(&rows, &COLUMNS) } else { String::new() };
    context.out.either(output, csv)
}

/// Signs the new license. If a previous license has the same key, it is the next issue in that license's series.
fn sign(target: &Target<'_>, issuer: &Issuer, cluster: &Cluster) -> Result<PlannedLicense, Failure> {
    let key_id = issuer.public.id();
    let predecessor = target.previous.iter().find(|license| license.key.as_deref() == Some(&key_id));
    Ok(target.unsigned(predecessor.copied(), cluster.time)?.sign(&issuer.key)?)
}

/// Installs the license and returns the node's response, which is null if a dry run cannot be sent.
async fn install(
    target: &Target<'_>,
    context: &Context,
    client: &Client,
    planned: PlannedLicense,
    issuer: &Issuer,
) -> Result<Value, Failure> {
    let request = install_request(planned.document.clone().into_bytes(), &planned.instead_of);
    let mut summary = format!("{} as license {}", target.amount.describe(), plain(&target.amount.label()));
    if let Some(expires) = target.expires {
        summary += &format!(", valid until {expires}");
    }
    let before = target.amount.granted_by(target.previous.iter().copied());
    if before > 0 {
        summary += &format!(", replacing {}", target.amount.describe_number(before));
    }

    if context.client.is_dry_run() {
        // A node previews one write at a time, so its preview is only correct if no other write is needed.
        let preview = if issuer.was_trusted {
            client.send(request).await?.json()?
        } else {
            issuer.warn_as_if_trusted(client, planned).await;
            Value::Null
        };
        context.out.say(&format!("would issue {summary}"));
        return Ok(preview);
    }

    let license = client.send(request).await?.json()?;
    context.out.say(&format!("issued {summary}"));
    Ok(license)
}

/// A quota has no effect while another license group, such as a trial, is active.
async fn warn_if_inactive(context: &Context, client: &Client) {
    if let Ok(Cluster { active_group, .. }) = client.cluster().await
        && active_group != GROUP
    {
        context.out.say(&format!(
            "warning: the quota is not used while license group {} is active; run: quartermaster group activate {GROUP}",
            plain(&active_group)
        ));
    }
}

fn parse_quota(text: &str) -> Result<Amount, String> {
    let bytes = quantity::typed_bytes(text).map_err(|error| error.to_string())?;
    non_zero(Amount::Quota(bytes))
}
