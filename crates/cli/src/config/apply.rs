//! `config apply`: checks a file, shows its plan, and carries it out.

use std::path::PathBuf;

use clap::Args;
use quartermaster_client::{Client, ClientError};
use quartermaster_core::domain::account::user::Right;
use quartermaster_core::domain::time::Moment;
use quartermaster_types::quantity::counted;
use serde_json::{Value, json};

use super::accounts::Passwords;
use super::file::{self, Config, Fault, fault};
use super::found::{Etags, Found};
use super::inputs::{self, NewLicense};
use super::plan::{self, Goal};
use super::step::{Action, Kind, Step};
use crate::labels::Slaves;
use crate::print::{self, Field};
use crate::{Context, Exit, Failure, ask, files, toml_file};

/// Without a terminal, a line tells of the progress after this many steps.
const STEPS_A_LINE: usize = 500;

#[derive(Debug, Args)]
pub(crate) struct Apply {
    /// The configuration in TOML, - for standard input; the files that it names are relative to it
    file: PathBuf,
    /// Change nothing; exit code 8 if the cluster differs from the file
    #[arg(long)]
    check: bool,
    /// Delete what the file does not name, of these kinds; seat types get their default rules
    #[arg(long, value_name = "KIND[,KIND…]", value_delimiter = ',')]
    prune: Vec<Kind>,
    /// Do not ask before deleting; only a terminal is asked
    #[arg(short, long)]
    yes: bool,
}

/// A file that was checked against the cluster.
struct Plan {
    wanted: Config,
    passwords: Passwords,
    etags: Etags,
    /// Settings, keys and licenses.
    first: Vec<Step>,
    /// The rest, for what the licenses are expected to bring.
    objects: Vec<Step>,
}

/// Why there is no plan.
enum NoPlan {
    File(Fault),
    Cluster(Failure),
}

impl From<Fault> for NoPlan {
    fn from(fault: Fault) -> NoPlan {
        NoPlan::File(fault)
    }
}

impl<E: Into<Failure>> From<E> for NoPlan {
    fn from(error: E) -> NoPlan {
        NoPlan::Cluster(error.into())
    }
}

impl Apply {
    pub(super) async fn run(self, context: &Context) -> Result<(), Failure> {
        let text = toml_file::read(&self.file)?;
        let bad = |(line, what)| Failure::usage(format!("{}, line {line}: {what}", self.file.display()));
        let located = |fault: Fault| bad((fault.line_in(&text), fault.what));
        let wanted = file::parse(&text).map_err(|fault| bad(fault).hint("nothing was changed"))?;
        self.check_prune(&wanted)?;
        let client = context.client.connect()?;
        let plan = self.plan(&client, wanted).await.map_err(|no_plan| match no_plan {
            NoPlan::File(fault) => located(fault).hint("nothing was changed"),
            NoPlan::Cluster(failure) => failure,
        })?;
        let steps: Vec<&Step> = plan.first.iter().chain(&plan.objects).collect();
        show(context, &steps)?;
        let (count, deletions) = (steps.len(), steps.iter().filter(|step| step.action == Action::Delete).count());
        if self.check && count > 0 {
            let differs = format!("the cluster differs from the file by {}", counted(count as u64, "step"));
            return Err(Failure::new(Exit::Differs, differs).hint("apply it without --check"));
        }
        if count == 0 || context.client.is_dry_run() {
            return Ok(());
        }
        let question = format!("apply this, and delete {}?", counted(deletions as u64, "object"));
        ask::confirm(&question, self.yes || deletions == 0 || !ask::is_terminal())?;
        let Plan { wanted, passwords, mut etags, first, mut objects } = plan;
        let installs = first.iter().any(|step| step.kind == Kind::Licenses);
        let mut progress = Progress { bar: print::bar(count as u64, "applying"), done: 0, all: count };
        progress.run(&client, first, &mut etags).await?;
        if installs {
            // Licenses create pools and seat types. What was read before keeps its version.
            let found = Found::read(&client, reads_accounts(&client, &wanted).await?).await?;
            let again = plan::objects(Goal { wanted: &wanted, found: &found, prune: &self.prune }, &passwords);
            objects = again.map_err(|fault| located(fault).hint("settings, keys and licenses were applied"))?;
            etags = found.etags.into_iter().chain(etags).collect();
            progress.all = progress.done + objects.len();
        }
        progress.run(&client, objects, &mut etags).await?;
        progress.bar.finish_and_clear();
        print::say(&format!("applied {}", counted(progress.done as u64, "step")));
        Ok(())
    }

    /// A file without a kind says nothing about it, so that pruning would be a mistake.
    fn check_prune(&self, wanted: &Config) -> Result<(), Failure> {
        let named = super::step::fields(wanted);
        let mut kinds = self.prune.iter().map(|kind| print::shown(kind, print::Kind::Plain));
        kinds.find(|kind| !named.contains_key(kind)).map_or(Ok(()), |kind| {
            let hint = format!("to have none at all, write an empty table [{kind}]");
            Err(Failure::usage(format!("--prune {kind}: the file has no {kind}")).hint(hint))
        })
    }

    async fn plan(&self, client: &Client, mut wanted: Config) -> Result<Plan, NoPlan> {
        let dir = files::parent(&self.file);
        let mut found = Found::read(client, reads_accounts(client, &wanted).await?).await?;
        let now = Moment(client.cluster().await?.time.millis());
        let names: Vec<String> = inputs::slave_names(&wanted).cloned().collect();
        inputs::resolve_slaves(&mut wanted, &found, Slaves::read(client, &names).await?)?;
        let mut first = plan::settings(&wanted.settings, &found.config.settings)?;
        let (trusting, keys) = inputs::keys(&wanted, &found, dir)?;
        first.extend(trusting);
        for new in inputs::licenses((&wanted, &found, dir), &keys, now)? {
            try_out(client, &found, &new).await?;
            // Cluster time is that of the last entry, so a license that was just signed may be ahead of it.
            found.expect(&new.license, new.license.starts <= now.max(crate::now()));
            first.push(new.step());
        }
        let passwords = inputs::passwords(&wanted, &found, dir)?;
        let objects = plan::objects(Goal { wanted: &wanted, found: &found, prune: &self.prune }, &passwords)?;
        Ok(Plan { wanted, passwords, etags: found.etags, first, objects })
    }
}

/// Seat rules name users and groups, which are checked if the caller may read them.
async fn reads_accounts(client: &Client, wanted: &Config) -> Result<bool, Failure> {
    let has_accounts = wanted.roles.is_some() || wanted.users.is_some() || wanted.user_groups.is_some();
    Ok(has_accounts || client.whoami().await?.rights.iter().any(|right| right == Right::ManageUsers.name()))
}

/// Asks the cluster whether it would take a license: it may have revoked it, or have a newer issue.
async fn try_out(client: &Client, found: &Found, new: &NewLicense) -> Result<(), NoPlan> {
    if found.keys.iter().all(|key| Some(&*key.id) != new.license.key.as_deref()) {
        return Ok(());
    }
    match client.send(new.request().query("dry_run", true)).await {
        // whoever only checks for differences may lack the right
        Ok(_) | Err(ClientError::Refused { status: 403, .. }) => Ok(()),
        Err(ClientError::Refused { error, .. }) => Err(fault(&["licenses", &new.file], error.message).into()),
        Err(error) => Err(error.into()),
    }
}

fn show(context: &Context, steps: &[&Step]) -> Result<(), Failure> {
    const COLUMNS: [Field; 4] = [
        ("ACTION", "/action", print::Kind::Plain),
        ("KIND", "/kind", print::Kind::Plain),
        ("NAME", "/name", print::Kind::Plain),
        ("CHANGES", "/changes", print::Kind::Plain),
    ];
    if steps.is_empty() {
        print::say("nothing to change");
    }
    context.out.either(&json!({ "steps": steps }), || {
        let row = |[action, kind, name, changes]: [String; 4]| json!({ "action": action, "kind": kind, "name": name, "changes": changes });
        let rows: Vec<Value> = steps.iter().map(|step| row(step.words())).collect();
        if rows.is_empty() && context.out.is_table() { String::new() } else { context.out.table(&rows, &COLUMNS) }
    })
}

struct Progress {
    bar: indicatif::ProgressBar,
    done: usize,
    all: usize,
}

impl Progress {
    /// Sends each step for the version that was read, or that the step before it left.
    async fn run(&mut self, client: &Client, steps: Vec<Step>, etags: &mut Etags) -> Result<(), Failure> {
        self.bar.set_length(self.all as u64);
        for step in steps {
            let object = (step.kind, step.name.clone());
            let request = match etags.remove(&object) {
                Some(etag) => step.request.clone().if_match(Some(&etag)),
                None => step.request.clone(),
            };
            let reply = client.send(request).await.and_then(|reply| reply.json());
            let reply = reply.map_err(|error| self.stopped(&step, error.into()))?;
            etags.extend(reply["etag"].as_str().map(|etag| (object, etag.to_owned())));
            self.done += 1;
            self.bar.inc(1);
            if self.bar.is_hidden() && self.done.is_multiple_of(STEPS_A_LINE) {
                print::say(&format!("{} of {} steps", self.done, self.all));
            }
        }
        Ok(())
    }

    fn stopped(&self, step: &Step, failure: Failure) -> Failure {
        self.bar.finish_and_clear();
        let ([action, kind, name, _], done, left) = (step.words(), self.done, self.all - self.done);
        print::say(&format!(
            "stopped at \"{action} {kind} {name}\": {done} done, {left} left; the next run goes on from there"
        ));
        failure
    }
}
