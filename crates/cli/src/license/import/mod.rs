//! `license issue --from`: records the licenses that a site has bought from other vendors.
//!
//! An *original* is a vendor's license, as a file or a response describes it. Its *copy* has the same terms, and is
//! signed with the operator's key. [`document`] and [`terms`] read the originals, and [`plan`] compares them with the
//! installed licenses. Only then is anything written. Each copy takes one write, so a repeated run completes one that
//! was interrupted.

mod atom;
mod document;
mod original;
mod plan;
mod terms;

use std::path::{Path, PathBuf};

use clap::Args;
use document::Document;
use original::Original;
use plan::{Plan, Step, name_and_id, short_id};
use quartermaster_client::types::{License, LicenseState, PlannedLicense};
use quartermaster_client::{Client, ClientError, Request};
use quartermaster_core::domain::license::{Format, MAX_LICENSES};
use quartermaster_core::domain::time::Moment;
use quartermaster_core::signing::format_name;
use serde_json::{Value, json};
use terms::Terms;

use super::batch::Batch;
use super::install_request;
use super::issue::print_items;
use super::issuer::{Issuer, lock_config_dir};
use super::summary::summary;
use crate::print::{plain, say};
use crate::{Context, Failure, files, labels, times, warnings};

/// Maximum size of an input. Splunk's Atom feed takes about 5 KB for each license.
const MAX_INPUT_BYTES: usize = 16 << 20;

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

impl Import {
    pub(super) async fn run(self, context: &Context, keys: Vec<PathBuf>) -> Result<(), Failure> {
        let mut inputs = self.from.iter().map(|path| read(path)).collect::<Result<Vec<_>, Failure>>()?;
        let client = context.client.connect()?;
        let _lock = if keys.is_empty() && !context.client.is_dry_run() { Some(lock_config_dir().await?) } else { None };
        let cluster = client.cluster().await?;
        let installed = client.licenses().await?;

        let mut items = Vec::new();
        let now = Moment(cluster.time.millis());
        let files = inputs.iter_mut().map(|(file, document)| originals(file, document, now, &mut items));
        let mut plan = Plan::new(files.collect::<Result<_, Failure>>()?, &installed)?;
        let named = self.replace_named(&mut plan, &installed)?;
        fail_with(plan.check(&self, &named, &installed, cluster.rules))?;

        let algorithms = plan.changes().map(|step| step.original.algorithm());
        let issuers = Issuer::load_all(&client, keys, algorithms.collect()).await?;
        prepare(context, &client, &plan, &issuers).await?;

        let copies = plan.changes().map(|step| signed(step, &issuers)).collect::<Result<_, Failure>>()?;
        let mut batch = Batch::begin(context, &client, copies).await;
        for step in &plan.steps {
            items.push(carry_out(context, &mut batch, step, &issuers).await?);
        }
        drop(batch);
        warn_of_leftovers(&plan, &inputs);
        if plan.changes().next().is_some() {
            say("note: the vendors' signatures are not checked, and a copy licenses none of the vendors' products");
        }

        let output = json!({ "keys": Value::from_iter(issuers.iter().map(Issuer::json)), "items": items });
        print_items(context, &output, &items)
    }

    /// Applies `--instead-of`, and returns the ids of the licenses that it names.
    fn replace_named(&self, plan: &mut Plan<'_>, installed: &[License]) -> Result<Vec<String>, Failure> {
        let mut named = Vec::new();
        for name in &self.instead_of {
            let id = labels::license_among(installed, name)?;
            // When the command is repeated, the license is already gone, and there is nothing left to change.
            if installed.iter().all(|license| license.id != id) && plan.changes().next().is_some() {
                return Err(Failure::usage(format!("license {name} not found")).hint("see quartermaster license list"));
            }
            plan.replace(&id)?;
            named.push(id);
        }
        Ok(named)
    }
}

/// Returns the name of an input, and its licenses.
fn read(path: &Path) -> Result<(String, Document), Failure> {
    let file = if path == Path::new("-") { "standard input".to_owned() } else { path.display().to_string() };
    let document = document::parse(&files::read_text(path, MAX_INPUT_BYTES)?).map_err(|cause| {
        Failure::usage(format!("{file}: {cause}"))
            .hint("quartermaster license issue --help lists each vendor's request")
    })?;

    if document.licenses.len() > MAX_LICENSES {
        return Err(Failure::usage(format!("{file}: more than {MAX_LICENSES} licenses")));
    }
    if document.licenses.is_empty() {
        warnings::warn(&format!("{file} lists no licenses"));
    }
    Ok((file, document))
}

/// Returns the licenses of an input that can be copied, and adds an item to `skipped` for each of the others.
fn originals(
    file: &str,
    document: &mut Document,
    now: Moment,
    skipped: &mut Vec<Value>,
) -> Result<Vec<Original>, Failure> {
    let mut originals = Vec::new();
    for license in &document.licenses {
        let terms = Terms::read(license, now)
            .map_err(|error| Failure::usage(format!("{} in {file}: {error}", terms::name(license))))?;
        if let Some(reason) = terms.skip {
            skipped.push(skip(file, &terms, reason));
            continue;
        }

        let original = Original::new(file, terms, now)?;
        if original.is_exclusive() && original.license.state == LicenseState::NotYetValid {
            let reason = format!("it has not begun; run this again from {}", times::minutes(original.license.starts));
            skipped.push(skip(file, &original.terms, &reason));
            // The installed copy is still needed until this license replaces it.
            document.lists_all = None;
        } else {
            originals.push(original);
        }
    }
    Ok(originals)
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
    batch: &mut Batch,
    step: &Step<'_>,
    issuers: &[Issuer],
) -> Result<Value, Failure> {
    let Original { file, terms, .. } = &step.original;
    if let Some(reason) = terms.skip {
        return Ok(skip(file, terms, reason));
    }

    let mut license = Value::Null;
    let is_dry_run = context.client.is_dry_run();
    if step.new.is_none() {
        license = json!(step.copy);
    } else if !is_dry_run || issuer_of(step, issuers).was_trusted {
        license = batch.install(request(step, issuers)?).await.map_err(|error| failure(step, error))?.json;
    }
    report(step, is_dry_run);

    let action = match (&step.new, &*step.replaced) {
        (None, _) => "unchanged",
        (Some(_), []) => "created",
        (Some(_), _) => "replaced",
    };
    let mut item = item(file, terms, action);
    item["license"] = license;
    item["replaced"] = step.replaced.iter().map(|old| &*old.id).collect();
    Ok(item)
}

fn issuer_of<'a>(step: &Step<'_>, issuers: &'a [Issuer]) -> &'a Issuer {
    let issuer = issuers.iter().find(|issuer| issuer.public.algorithm == step.original.algorithm());
    issuer.expect("a key was loaded for every new copy")
}

fn signed(step: &Step<'_>, issuers: &[Issuer]) -> Result<PlannedLicense, Failure> {
    let document = step.original.sign(&issuer_of(step, issuers).key, step.copy)?;
    Ok(PlannedLicense::new(document, step.replaced.iter().map(|old| old.id.clone()).collect()))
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
    let terms = &step.original.terms;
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
        let name = if old.id == license.id { "its distrusted copy".to_owned() } else { name_and_id(old) };
        line += &format!(", replacing {name}");
    }
    say(&plain(&line));

    if terms.hides_expiry() {
        let effect = match (license.expires, step.copy) {
            (None, _) => "never expires",
            (Some(_), Some(_)) => "keeps its own",
            (Some(_), None) => "counts the period from today",
        };
        let advice = if terms.format == Format::Nuix { "; Nuix shows it only to a request with a token" } else { "" };
        say(&plain(&format!("note: the expiry of {} is unknown, so the copy {effect}{advice}", terms.name)));
    }
    for note in &terms.notes {
        say(&plain(&format!("note: {}: {note}", terms.name)));
    }
}

/// Warns of the licenses that a server's list lacks. They are not removed, because they may belong to another server.
fn warn_of_leftovers(plan: &Plan<'_>, inputs: &[(String, Document)]) {
    let formats: Vec<&str> = inputs.iter().filter_map(|(_, document)| document.lists_all).map(format_name).collect();
    for license in plan.leftovers().filter(|license| formats.contains(&license.format.as_str())) {
        warnings::warn(&format!(
            "{} is not among the server's current licenses, but still adds {}; run `quartermaster license remove {}`, \
             or add its file to this command",
            name_and_id(license),
            summary(license),
            short_id(license)
        ));
    }
}

fn skip(file: &str, terms: &Terms, reason: &str) -> Value {
    say(&plain(&format!("skipped {} in {file}: {reason}", terms.name)));
    let mut item = item(file, terms, "skipped");
    item["reason"] = reason.into();
    item
}

fn item(file: &str, terms: &Terms, action: &str) -> Value {
    let format = format_name(terms.format);
    json!({ "action": action, "label": terms.name, "file": file, "format": format, "license": null, "replaced": [] })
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
