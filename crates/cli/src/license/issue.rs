//! `license issue`: signs and installs the operator's own licenses, with a key that is created on first use.
//!
//! The quota and each seat type get a license of their own, which is recognized by its label and owner. Running the
//! command again replaces that license, so the command sets an amount instead of adding to it.
//!
//! How the old license goes away depends on the cluster's version. A current cluster removes it in the write that
//! installs the new one. An older cluster does so only if both have the same series and key, and the new one has a
//! higher issue number. Otherwise, a second write removes it.

use std::collections::BTreeSet;
use std::path::PathBuf;

use clap::{ArgGroup, Args};
use quartermaster_client::types::{Cluster, License, LicenseState, Page, Refusal, Term, Timestamp};
use quartermaster_client::{Client, Request};
use quartermaster_core::domain::license::Format;
use quartermaster_core::domain::license::issuer_key::Algorithm;
use quartermaster_core::domain::name::is_name;
use quartermaster_core::domain::rules::Rules as _;
use quartermaster_core::domain::time::{Moment, NEVER};
use quartermaster_core::signing;
use quartermaster_core::signing::claims::{Bound, ClaimsFile, parse_time};
use quartermaster_types::quantity::{self, counted, exact};
use serde_json::{Map, Value, json};

use super::import::Import;
use super::install_request;
use super::issuer::{Issuer, lock_config_dir};
use crate::print::{self, Field, Kind, plain};
use crate::{Context, Failure, Response, now, warnings};

/// The owner of every license that this command issues. Licenses with another owner are never replaced.
const OWNER: &str = "self-issued";
/// The stack that a quota is added to, and its license group.
pub(super) const STACK: &str = "enterprise";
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
    quota: Option<Quota>,
    /// Last valid day in UTC, an RFC 3339 time, or never [default: that of the current license, or never]
    #[arg(long, value_name = "DATE", value_parser = parse_expiry)]
    expires: Option<Moment>,
    /// Sign with this existing private key instead of the one in the configuration directory; with --from, repeat it to add an RSA key
    #[arg(long, value_name = "FILE")]
    key: Vec<PathBuf>,
    #[command(flatten)]
    import: Import,
}

/// The value of `--quota`.
#[derive(Debug, Clone)]
struct Quota {
    amount: Amount,
    /// True if the value has no unit, such as GB, and is so small that the user has probably forgotten it.
    lacks_unit: bool,
}

/// The entitlement of one self-issued license.
#[derive(Debug, Clone)]
enum Amount {
    Quota(u64),
    Seats(String, u64),
}

/// A requested amount, with the self-issued licenses that are already installed for it.
struct Target<'a> {
    amount: Amount,
    expires: Option<Timestamp>,
    previous: Vec<&'a License>,
}

/// A signed license that is ready to be installed.
struct SignedLicense<'a> {
    document: String,
    /// The ids of the licenses that are removed by the same write.
    replaced: Vec<String>,
    /// The licenses that a second write must remove, because the cluster is too old to do so while it installs one.
    to_remove: Vec<&'a License>,
}

impl Issue {
    pub(super) async fn run(self, context: &Context) -> Result<(), Failure> {
        if !self.import.from.is_empty() {
            return self.import.run(context, self.key).await;
        }
        if self.key.len() > 1 {
            return Err(Failure::usage("--key can only be repeated with --from"));
        }
        if let Some(quota) = self.quota.as_ref().filter(|quota| quota.lacks_unit) {
            let skip_prompt = false;
            context.client.confirm_if_signed_in(&format!("issue only {}?", quota.amount.describe()), skip_prompt)?;
        }

        let amounts: Vec<Amount> = self.quota.map(|quota| quota.amount).into_iter().chain(self.seats).collect();
        let mut labels = BTreeSet::new();
        if let Some(Amount::Seats(name, _)) = amounts.iter().find(|amount| !labels.insert(amount.label())) {
            return Err(Failure::usage(format!("seat type {name} is specified more than once")));
        }

        let client = context.client.connect()?;
        let _lock =
            if self.key.is_empty() && !context.client.is_dry_run() { Some(lock_config_dir().await?) } else { None };
        let installed = Response::<Page<License>>::to(Request::licenses().query("all", true), &client).await?;
        let targets = amounts.into_iter().map(|amount| Target::new(amount, self.expires, &installed.items));
        let targets = targets.collect::<Result<Vec<_>, Failure>>()?;

        // The key is only needed, and only created, if a license has to change.
        let mut issuer = None;
        let mut signed = Vec::new();
        if targets.iter().any(|target| target.up_to_date_license().is_none()) {
            let issuer = issuer.insert(Issuer::load(&client, self.key.first().cloned(), Algorithm::Ed25519).await?);
            let cluster = client.cluster().await?;
            // Everything is signed first, so that an invalid amount fails before anything is changed.
            for target in targets.iter().filter(|target| target.up_to_date_license().is_none()) {
                signed.push(target.sign(issuer, &cluster)?);
            }
            issuer.prepare(context, &client).await?;
        }

        let mut signed = signed.into_iter();
        let mut items = Vec::new();
        for target in &targets {
            let (action, license) = if let Some(current) = target.up_to_date_license() {
                context.out.say(&format!("unchanged: {}", target.amount.describe()));
                let json = installed.rows(print::ITEMS).iter().find(|row| row["id"] == *current.id);
                ("unchanged", json.cloned().unwrap_or_default())
            } else {
                let signed = signed.next().expect("every changed target was signed");
                let was_trusted = issuer.as_ref().is_some_and(|issuer| issuer.was_trusted);
                let license = target.install(context, &client, signed, was_trusted).await?;
                (if target.previous.is_empty() { "created" } else { "replaced" }, license)
            };
            target.note_other_licenses(context, &installed.items);
            items.push(json!({ "action": action, "label": target.amount.label(), "license": license }));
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
pub(super) fn print_items(context: &Context, output: &Value, items: &[Value]) -> Result<(), Failure> {
    let csv = || if context.out.is_csv() { context.out.table(items, &COLUMNS) } else { String::new() };
    context.out.either(output, csv)
}

/// Refuses a seat type that has a license with a `Program` term. The vendor's own program rejects every seat of its
/// type once a license from anyone else adds to the type, so issuing one would lock its users out.
pub(super) fn check_not_for_program(name: &str, installed: &[License]) -> Result<(), Failure> {
    let has_program_term = |license: &&License| license.terms.iter().any(|term| matches!(term, Term::Program { .. }));
    if Amount::Seats(name.to_owned(), 0).granted_by(installed.iter().filter(has_program_term)) > 0 {
        let message = format!("cannot issue seats of {name}: a vendor licenses this seat type for its own program");
        return Err(Failure::refused(message).hint("ask the vendor for more seats, or choose another type name"));
    }
    Ok(())
}

impl Amount {
    fn label(&self) -> String {
        match self {
            Amount::Quota(_) => "local-quota".to_owned(),
            Amount::Seats(name, _) => format!("local-seats-{name}"),
        }
    }

    const fn number(&self) -> u64 {
        match self {
            Amount::Quota(number) | Amount::Seats(_, number) => *number,
        }
    }

    fn describe(&self) -> String {
        self.describe_number(self.number())
    }

    fn describe_number(&self, number: u64) -> String {
        match self {
            Amount::Quota(_) => format!("{} per day", exact(number)),
            Amount::Seats(name, _) => format!("{} of {}", counted(number, "seat"), plain(name)),
        }
    }

    /// Returns how much of the same resource these licenses currently grant.
    fn granted_by<'a>(&self, licenses: impl IntoIterator<Item = &'a License>) -> u64 {
        let valid = licenses.into_iter().filter(|license| license.state == LicenseState::Valid);
        let granted = valid.flat_map(|license| &license.terms).map(|term| match (self, term) {
            (Amount::Quota(_), Term::Volume { stack, quota_bytes, .. }) if stack == STACK => *quota_bytes,
            (Amount::Seats(name, _), Term::Seats { seats, count, .. }) if seats == name => *count,
            _ => 0,
        });
        granted.fold(0, u64::saturating_add)
    }

    fn is_self_issued(&self, license: &License) -> bool {
        license.owner == OWNER && license.label == self.label()
    }
}

impl<'a> Target<'a> {
    fn new(amount: Amount, expires: Option<Moment>, installed: &'a [License]) -> Result<Target<'a>, Failure> {
        if let Amount::Seats(name, _) = &amount {
            check_not_for_program(name, installed)?;
        }

        let previous: Vec<&License> = installed.iter().filter(|license| amount.is_self_issued(license)).collect();
        // Without `--expires`, the new license keeps the previous expiry, so that changing the amount does not make it
        // permanent.
        let unexpired = previous.iter().find(|license| license.state != LicenseState::Expired);
        let expires: Option<Timestamp> = match expires {
            Some(given) => given.unless_never(),
            None => unexpired.and_then(|license| license.expires),
        };
        Ok(Target { amount, expires, previous })
    }

    /// Returns the installed license if it already grants exactly the requested amount, with the same expiry.
    fn up_to_date_license(&self) -> Option<&'a License> {
        let [license] = self.previous[..] else { return None };
        let is_unchanged = self.amount.granted_by([license]) == self.amount.number() && license.expires == self.expires;
        is_unchanged.then_some(license)
    }

    /// Signs the new license. If possible, it is the next issue in the series of a previous license, which the cluster
    /// then replaces atomically. A series belongs to one key, and clusters before 0.3 have no issue numbers.
    fn sign(&self, issuer: &Issuer, cluster: &Cluster) -> Result<SignedLicense<'a>, Failure> {
        let has_series = cluster.rules.has_extended_licenses();
        let key_id = issuer.public.id();
        let predecessor = self.previous.iter().find(|license| has_series && license.key.as_deref() == Some(&key_id));
        // The API's field `issue` is the id of the series, whereas the claim `issue` below is the number within it.
        let series = predecessor.map_or_else(|| uuid::Uuid::new_v4().to_string(), |license| license.issue.clone());

        let mut claims = Map::new();
        claims.insert("id".to_owned(), series.into());
        claims.insert("label".to_owned(), self.amount.label().into());
        claims.insert("owner".to_owned(), OWNER.into());
        // This machine's clock may be ahead of the cluster's, and the license has to be valid immediately.
        claims.insert("starts".to_owned(), cluster.time.to_string().into());
        if let Some(expires) = self.expires {
            claims.insert("expires".to_owned(), expires.to_string().into());
        }
        if has_series {
            claims.insert("issue".to_owned(), (predecessor.map_or(0, |license| issue_number(license)) + 1).into());
        }
        match &self.amount {
            Amount::Quota(bytes) => claims.insert("quota".to_owned(), (*bytes).into()),
            Amount::Seats(name, count) => claims.insert("seats".to_owned(), json!([{ "type": name, "count": count }])),
        };
        let document = signing::sign(Format::Native, &issuer.key, ClaimsFile(claims), now())?;

        if cluster.rules.replaces_licenses() {
            let replaced = self.previous.iter().map(|license| license.id.clone()).collect();
            return Ok(SignedLicense { document, replaced, to_remove: Vec::new() });
        }

        let is_superseded = |license: &License| predecessor.is_some_and(|predecessor| predecessor.id == license.id);
        let to_remove = self.previous.iter().copied().filter(|license| !is_superseded(license)).collect();
        Ok(SignedLicense { document, replaced: Vec::new(), to_remove })
    }

    /// Installs the license and returns the node's response, which is null if a dry run cannot be sent.
    async fn install(
        &self,
        context: &Context,
        client: &Client,
        signed: SignedLicense<'_>,
        was_trusted: bool,
    ) -> Result<Value, Failure> {
        let request = install_request(signed.document.into_bytes(), &signed.replaced);
        let mut summary = format!("{} as license {}", self.amount.describe(), plain(&self.amount.label()));
        if let Some(expires) = self.expires {
            summary += &format!(", valid until {expires}");
        }
        let before = self.amount.granted_by(self.previous.iter().copied());
        if before > 0 {
            summary += &format!(", replacing {}", self.amount.describe_number(before));
        }
        if !signed.to_remove.is_empty() {
            warnings::warn(
                "until the cluster is upgraded, the old and the new license briefly count together, so waiting jobs \
                 may get more seats than either allows",
            );
        }

        if context.client.is_dry_run() {
            // A node previews one write at a time, so its preview is only correct if no other write is needed.
            let can_preview = was_trusted && signed.to_remove.is_empty();
            let preview =
                if can_preview { client.send(request.query("dry_run", true)).await?.json()? } else { Value::Null };
            context.out.say(&format!("would issue {summary}"));
            return Ok(preview);
        }

        // Installing before removing keeps seats and pools licensed throughout.
        let license = client.send(request).await?.json()?;
        for old in signed.to_remove {
            match client.remove_license(&old.id).await {
                Err(error) if !matches!(error.refusal(), Some(Refusal::NoSuchLicense { .. })) => {
                    let hint = "the new license is installed but the old one still applies; run this command again";
                    return Err(Failure::from(error).hint(hint));
                }
                _ => {}
            }
        }
        context.out.say(&format!("issued {summary}"));
        Ok(license)
    }

    fn granted_by_others(&self, installed: &[License]) -> u64 {
        self.amount.granted_by(installed.iter().filter(|license| !self.amount.is_self_issued(license)))
    }

    /// Reports the total if licenses from other issuers add to the amount.
    fn note_other_licenses(&self, context: &Context, installed: &[License]) {
        let others = self.granted_by_others(installed);
        if others > 0 {
            let total = self.amount.describe_number(others.saturating_add(self.amount.number()));
            context.out.say(&format!("including other licenses, the total is {total}"));
        }
    }
}

fn issue_number(license: &License) -> u64 {
    let number = |term: &Term| if let Term::Issue { number, .. } = term { Some(*number) } else { None };
    license.terms.iter().find_map(number).unwrap_or(0)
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

fn parse_seats(text: &str) -> Result<Amount, String> {
    let (name, count) = text.rsplit_once('=').ok_or("expected TYPE=COUNT, such as sim=4")?;
    let name = name.trim();
    if !is_name(name) {
        return Err("a seat type must have 1 to 100 characters, without `/` or control characters".to_owned());
    }
    let count = quantity::count::<u64>(count).map_err(|error| error.to_string())?;
    non_zero(Amount::Seats(name.to_owned(), count))
}

fn parse_quota(text: &str) -> Result<Quota, String> {
    let bytes = warnings::parse_size(text).map_err(|error| error.to_string())?;
    Ok(Quota { amount: non_zero(Amount::Quota(bytes))?, lacks_unit: quantity::missing_unit_warning(text).is_some() })
}

fn parse_expiry(text: &str) -> Result<Moment, &'static str> {
    if text.trim().eq_ignore_ascii_case("never") {
        return Ok(NEVER);
    }
    parse_time(text, Bound::Last).map(Moment).ok_or("expected a date such as 2030-12-31, an RFC 3339 time, or never")
}

fn non_zero(amount: Amount) -> Result<Amount, String> {
    if amount.number() == 0 {
        return Err(format!(
            "the amount must be greater than 0; to grant nothing, remove the license {}",
            amount.label()
        ));
    }
    Ok(amount)
}
