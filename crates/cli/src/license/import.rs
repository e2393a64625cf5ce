//! `license issue --from`: records the licenses that a site has bought from other vendors.
//!
//! Nothing is written until the whole [`Plan`] is free of obstacles. Each copy takes one write, so a repeated run
//! completes one that was interrupted.

use std::path::{Path, PathBuf};

use clap::Args;
use quartermaster_client::types::{License, LicenseState, PlannedLicense};
use quartermaster_client::{Client, ClientError, Request};
use quartermaster_core::domain::license::issuer_key::Algorithm;
use quartermaster_core::domain::time::Moment;
use quartermaster_presentation::issuing::{
    Choices, FLEXNET_HINT, Input, Obstacle, ObstacleKind, Outcome, Plan, Refusals, Skipped, Step, leftover_text,
    name_and_id, short_id,
};
use quartermaster_signing::format_name;
use serde::Serialize;
use serde_json::{Value, json};

use super::batch::{Batch, predict};
use super::install_request;
use super::issue::print_items;
use super::issuer::{Issuer, lock_config_dir};
use super::summary::summary;
use crate::print::{plain, say};
use crate::{Context, Failure, files, labels, times, warnings};

/// Maximum size of an input. Splunk's Atom feed takes about 5 KB for each license.
const MAX_INPUT_BYTES: usize = 16 << 20;
const SOURCES_HINT: &str = "monitor the other servers as sources (docs/guides/sources.md)";

#[derive(Debug, Args)]
pub(super) struct Import {
    /// Copy the licenses in a vendor's license files or API responses, or - for standard input
    #[arg(long, group = "amount", num_args = 1.., value_name = "FILE", conflicts_with_all = ["seats", "quota", "expires"])]
    pub(super) from: Vec<PathBuf>,
    /// With --from, replace this installed license (repeatable)
    #[arg(long, value_name = "ID", conflicts_with_all = ["seats", "quota"])]
    instead_of: Vec<String>,
    /// With --from, keep installed licenses that look like the new ones, so that both count
    #[arg(long, conflicts_with_all = ["seats", "quota"])]
    add: bool,
    /// With --from, accept that an Immuta license limits the accounts of this cluster
    #[arg(long, conflicts_with_all = ["seats", "quota"])]
    limit_accounts: bool,
}

/// The result for one license of an input.
#[derive(Serialize)]
struct Item {
    action: Outcome,
    label: String,
    file: String,
    format: &'static str,
    /// The copy as the node has sent it. It is null if there is none, or if a dry run cannot be sent.
    license: Value,
    replaced: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    reason: Option<String>,
}

impl Import {
    pub(super) async fn run(self, context: &Context, keys: Vec<PathBuf>) -> Result<(), Failure> {
        let inputs = self.from.iter().map(|path| read(path)).collect::<Result<Vec<_>, Failure>>()?;
        let client = context.client.connect()?;
        let _lock = if keys.is_empty() && !context.client.is_dry_run() { Some(lock_config_dir().await?) } else { None };
        let cluster = client.cluster().await?;
        let installed = client.licenses().await?;

        let mut skipped = Vec::new();
        let plan = Plan::new(&inputs, &installed, Moment(cluster.time.millis()), &mut skipped);
        let mut items: Vec<Item> = skipped.into_iter().map(skip).collect();
        let mut plan = plan?;
        plan.skip_refused(&refusals(&client, &plan).await?);
        let choices = self.choices(&plan, &installed)?;
        fail_with(plan.decide(&choices, &installed)?.into_iter().map(Failure::from).collect())?;

        let given = Issuer::load_given(&client, keys).await?;
        move_to_keys(&mut plan, &given)?;

        let algorithms = plan.changes().map(|step| step.unsigned().algorithm());
        let issuers = Issuer::choose(&client, given, algorithms.collect()).await?;
        prepare(context, &client, &plan, &issuers).await?;

        let copies = plan.changes().map(|step| signed(step, &issuers)).collect::<Result<_, Failure>>()?;
        let mut batch = Batch::begin(context, &client, copies).await;
        for step in &plan.steps {
            items.push(carry_out(context, &client, &mut batch, step, &issuers).await?);
        }
        drop(batch);
        warn_of_leftovers(&plan);
        for kept in installed.iter().filter(|license| choices.instead_of.contains(&license.id) && plan.keeps(license)) {
            warnings::warn(&format!(
                "{} was not replaced, and still counts; if the input has it, remove it on the vendor's server first",
                name_and_id(kept)
            ));
        }
        if plan.changes().next().is_some() {
            say("note: the vendors' signatures are not checked, and a copy licenses none of the vendors' products");
        }

        let output = json!({ "keys": Value::from_iter(issuers.iter().map(Issuer::json)), "items": items });
        print_items(context, &output, &items)
    }

    /// Returns the decisions that the flags express.
    fn choices(&self, plan: &Plan<'_>, installed: &[License]) -> Result<Choices, Failure> {
        let mut named = Vec::new();
        for name in &self.instead_of {
            let id = labels::license_among(installed, name)?;
            // When the command is repeated, the license is already gone, and there is nothing left to change.
            if installed.iter().all(|license| license.id != id) && plan.changes().next().is_some() {
                return Err(Failure::usage(format!("license {name} not found")).hint("see quartermaster license list"));
            }
            named.push(id);
        }
        Ok(Choices { add: self.add, instead_of: named, limit_accounts: self.limit_accounts })
    }
}

/// Adds the exit code and the flags or commands that resolve an obstacle.
impl From<Obstacle> for Failure {
    fn from(Obstacle { kind, message }: Obstacle) -> Failure {
        let hint = match kind {
            ObstacleKind::InvalidTerms => return Failure::usage(message),
            ObstacleKind::FlexNetFile => return Failure::usage(message).hint(FLEXNET_HINT),
            ObstacleKind::UnknownInput => {
                return Failure::usage(message).hint("quartermaster license issue --help lists each vendor's request");
            }
            ObstacleKind::NoSuccessor { id } => {
                return Failure::usage(message)
                    .hint(format!("to remove it, run: quartermaster license remove {}", short_id(&id)));
            }
            ObstacleKind::TwoServers => format!("pass one of them, and {SOURCES_HINT}"),
            ObstacleKind::Contradiction => "pass only the newer one".to_owned(),
            ObstacleKind::Gap => "use --add to keep both".to_owned(),
            ObstacleKind::ProgramSeats => "ask the vendor for more seats, or choose another type name".to_owned(),
            ObstacleKind::OtherServer { id } => {
                format!("add --instead-of {} to replace it, or {SOURCES_HINT}", short_id(&id))
            }
            ObstacleKind::PossibleDouble { id, can_replace_now } => format!(
                "for a renewal or another purchase, use --add; otherwise, {}replace it with --instead-of {}",
                if can_replace_now { "" } else { "once the new one has begun, " },
                short_id(&id)
            ),
            ObstacleKind::AccountLimit => "add --limit-accounts to accept that, or leave out this input".to_owned(),
        };
        Failure::refused(message).hint(hint)
    }
}

fn read(path: &Path) -> Result<Input, Failure> {
    let file = if path == Path::new("-") { "standard input".to_owned() } else { path.display().to_string() };
    let input = Input::parse(&file, &files::read_license(path, MAX_INPUT_BYTES)?)?;
    if input.license_count() == 0 {
        warnings::warn(&format!("{file} lists no licenses"));
    }
    Ok(input)
}

/// Lets the keys that the user has named sign the unchanged copies of other keys too, so that those can be retired.
fn move_to_keys(plan: &mut Plan<'_>, given: &[Issuer]) -> Result<(), Failure> {
    let has_other_key = |(copy, algorithm): &(&License, Algorithm)| {
        let issuer = given.iter().find(|issuer| issuer.public.algorithm == *algorithm);
        issuer.is_some_and(|issuer| copy.key.as_deref() != Some(issuer.public.id().as_str()))
    };
    let copies: Vec<&License> = plan.unchanged_copies().filter(has_other_key).map(|(copy, _)| copy).collect();
    Ok(plan.sign_again(&copies)?)
}

/// Asks the cluster which of the new copies it would refuse.
pub(crate) async fn refusals(client: &Client, plan: &Plan<'_>) -> Result<Refusals, Failure> {
    let mut refusals = Refusals::default();
    for inquiry in plan.inquiries()? {
        if let Some(response) = predict(client, &inquiry.query).await {
            refusals.add(&inquiry, &response);
        }
    }
    Ok(refusals)
}

/// Makes the cluster trust the keys, and lets it check every copy, which it can only do with a trusted key.
async fn prepare(context: &Context, client: &Client, plan: &Plan<'_>, issuers: &[Issuer]) -> Result<(), Failure> {
    // A user without `manage_trust` gets both keys in one run, and has to ask an administrator only once.
    let mut problems = Vec::new();
    for issuer in issuers {
        problems.extend(issuer.prepare(context, client).await.err());
    }
    fail_with(problems)?;

    if !context.client.is_dry_run() {
        let quiet = client.clone().with_warnings(|_| {});
        for step in plan.changes() {
            quiet.send(request(step, issuers)?.query("dry_run", true)).await.map_err(|error| failure(step, error))?;
        }
    }
    Ok(())
}

/// Installs a step's new copy, if it has one, and reports the result. Returns the item for the output.
async fn carry_out(
    context: &Context,
    client: &Client,
    batch: &mut Batch,
    step: &Step<'_>,
    issuers: &[Issuer],
) -> Result<Item, Failure> {
    if let Some(skipped) = step.skipped() {
        return Ok(skip(skipped));
    }

    let mut license = Value::Null;
    let is_dry_run = context.client.is_dry_run();
    if step.new.is_none() {
        license = json!(step.copy);
    } else if !is_dry_run || issuer_of(step, issuers).was_trusted {
        license = batch.install(request(step, issuers)?).await.map_err(|error| failure(step, error))?.json;
    } else {
        issuer_of(step, issuers).warn_as_if_trusted(client, signed(step, issuers)?).await;
    }
    report(step, is_dry_run);

    Ok(Item {
        action: step.outcome(),
        label: step.original.name().to_owned(),
        file: step.original.file.clone(),
        format: format_name(step.original.format()),
        license,
        replaced: step.replaced.iter().map(|old| old.id.clone()).collect(),
        reason: None,
    })
}

fn issuer_of<'a>(step: &Step<'_>, issuers: &'a [Issuer]) -> &'a Issuer {
    let issuer = issuers.iter().find(|issuer| issuer.public.algorithm == step.unsigned().algorithm());
    issuer.expect("a key was loaded for every new copy")
}

fn signed(step: &Step<'_>, issuers: &[Issuer]) -> Result<PlannedLicense, Failure> {
    Ok(step.unsigned().sign(&issuer_of(step, issuers).key)?)
}

fn request(step: &Step<'_>, issuers: &[Issuer]) -> Result<Request, Failure> {
    let copy = signed(step, issuers)?;
    Ok(install_request(copy.document.into_bytes(), &copy.instead_of))
}

fn failure(step: &Step<'_>, error: ClientError) -> Failure {
    let failure = Failure::from(error);
    Failure { message: format!("{}: {}", step.original.describe(), failure.message), ..failure }
}

fn report(step: &Step<'_>, is_dry_run: bool) {
    let Some(license) = step.new.as_ref().or(step.copy) else { return };
    let verb = match step.new {
        None => "unchanged:",
        Some(_) if is_dry_run => "would issue",
        Some(_) => "issued",
    };

    let mut line = format!("{verb} {}: {}", name_and_id(license), summary(license));
    if let Some(expires) = license.expires {
        line += &format!(", until {}", times::minutes(expires));
    }
    for old in &step.replaced {
        let name = match old.key.as_deref().filter(|_| old.id == license.id) {
            Some(_) if old.state == LicenseState::Untrusted => "its distrusted copy".to_owned(),
            Some(key) => format!("its copy with the key {key}"),
            None => name_and_id(old),
        };
        line += &format!(", replacing {name}");
    }
    say(&plain(&line));

    for note in step.notes() {
        say(&plain(&format!("note: {note}")));
    }
}

fn warn_of_leftovers(plan: &Plan<'_>) {
    for license in plan.leftovers() {
        warnings::warn(&format!(
            "{}; if this input is up to date, run `quartermaster license remove {}`, or add its file to this command",
            leftover_text(license, &summary(license)),
            short_id(&license.id)
        ));
    }
}

/// Reports a skipped license, and returns its item.
fn skip(Skipped { file, name, format, reason, outlasted_by, is_warning }: Skipped) -> Item {
    let advice = outlasted_by.map(|id| format!("; if this input is up to date, add --instead-of {}", short_id(&id)));
    let reason = format!("{reason}{}", advice.unwrap_or_default());
    let line = plain(&format!("skipped {name} in {file}: {reason}"));
    if is_warning {
        warnings::warn(&line);
    } else {
        say(&line);
    }
    Item {
        action: Outcome::Skipped,
        label: name,
        file,
        format: format_name(format),
        license: Value::Null,
        replaced: Vec::new(),
        reason: Some(reason),
    }
}

/// Fails if there is a problem. All of them are printed, so that the user can answer them in one more run.
fn fail_with(mut problems: Vec<Failure>) -> Result<(), Failure> {
    problems.dedup_by_key(|problem| problem.to_string());
    let Some(last) = problems.pop() else { return Ok(()) };

    say("no license was installed");
    for problem in problems {
        say(problem.to_string().trim_end());
    }
    Err(last)
}
