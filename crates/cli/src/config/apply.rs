//! `config apply`: validates a file, prints the plan, and executes it.
//!
//! The plan runs in two stages. Settings, keys and licenses come first, because licenses provide the stacks and seat
//! types. Accounts, pools and seat rules follow. A write carries the *etag*, or version, with which its object was
//! read, so that it fails instead of overwriting a concurrent change.

use std::path::PathBuf;

use clap::Args;
use quartermaster_client::{Client, ClientError};
use quartermaster_core::domain::account::user::Right;
use quartermaster_types::quantity::counted;

use super::accounts::Passwords;
use super::current::{ClusterState, Etags};
use super::execute::{Progress, show};
use super::file::{self, Config, Fault, fault};
use super::inputs::{self, NewLicense};
use super::order::{self, OrderedSteps};
use super::plan::{self, Goal};
use super::step::{Action, Kind, Step};
use super::{bindings, oidc, settings};
use crate::cluster::settings::deletes_days;
use crate::labels::Slaves;
use crate::print;
use crate::seat::bind;
use crate::{Context, Exit, Failure, files, prompt, toml_file, warnings};

#[derive(Debug, Args)]
pub(crate) struct Apply {
    /// Configuration file in TOML, or - for standard input; paths in it are relative to the file
    file: PathBuf,
    /// Do not change anything; exit with code 8 if the cluster differs from the file
    #[arg(long)]
    check: bool,
    /// Delete the objects of these kinds that are not in the file; seat types are reset to the default rules
    #[arg(long, value_name = "KIND[,KIND…]", value_delimiter = ',')]
    prune: Vec<Kind>,
    /// Skip the confirmation prompt for deletions
    #[arg(short, long)]
    yes: bool,
}

/// The result of checking a file against the cluster.
struct Plan {
    wanted: Config,
    passwords: Passwords,
    etags: Etags,
    /// The steps for settings, keys and licenses.
    prerequisites: Vec<Step>,
    /// The remaining steps, planned as if the licenses were already installed.
    objects: Vec<Step>,
    /// The reason why the cluster would refuse one of the steps, or why it would lock the caller out.
    obstacle: Option<Failure>,
    warnings: Vec<String>,
}

/// The reason why no plan could be made.
enum PlanError {
    File(Fault),
    Cluster(Failure),
}

impl From<Fault> for PlanError {
    fn from(fault: Fault) -> PlanError {
        PlanError::File(fault)
    }
}

impl<E: Into<Failure>> From<E> for PlanError {
    fn from(error: E) -> PlanError {
        PlanError::Cluster(error.into())
    }
}

impl Apply {
    pub(super) async fn run(self, context: &Context) -> Result<(), Failure> {
        let text = toml_file::read_config(&self.file)?;
        let invalid =
            |line: usize, message: String| Failure::usage(format!("{}, line {line}: {message}", self.file.display()));
        let locate = |fault: Fault| invalid(fault.line_in(&text), fault.message);
        let wanted =
            file::parse(&text).map_err(|error| invalid(error.line, error.message).hint("nothing was changed"))?;
        self.check_prune(&wanted)?;

        let client = context.client.connect()?;
        warnings::slave_names(inputs::slave_names(&wanted));
        crate::account::oidc::warn_about(&client, oidc::rules(&wanted), oidc::links(&wanted)).await;

        // Planning tries out new licenses. If they are then installed, the node's warnings would appear twice.
        let only_plans = self.check || context.client.is_dry_run();
        let planning = if only_plans { client.clone() } else { client.clone().with_warnings(|_| {}) };
        let plan = self.plan(&planning, wanted).await.map_err(|error| match error {
            PlanError::File(fault) => locate(fault).hint("nothing was changed"),
            PlanError::Cluster(failure) => failure,
        })?;

        let steps: Vec<&Step> = plan.prerequisites.iter().chain(&plan.objects).collect();
        show(context, &steps)?;
        let count = steps.len();
        let deletions = steps.iter().filter(|step| step.action == Action::Delete).count();
        plan.warnings.iter().for_each(|warning| warnings::warn(warning));

        if self.check && count > 0 {
            let differs = format!("the cluster differs from the file: {} pending", counted(count as u64, "step"));
            return Err(
                Failure::new(Exit::Differs, differs).hint("run the command without --check to apply the changes")
            );
        }
        if let Some(obstacle) = plan.obstacle {
            return Err(obstacle);
        }
        if count == 0 || context.client.is_dry_run() {
            return Ok(());
        }

        let question = format!("apply this plan and delete {}?", counted(deletions as u64, "object"));
        let skips_prompt = self.yes || deletions == 0 || !prompt::is_terminal();
        prompt::confirm(&question, skips_prompt)?;

        self.execute(&client, plan, locate).await
    }

    /// Sends the steps of a plan. `locate` adds the file name and line number to an error in the file.
    async fn execute(&self, client: &Client, plan: Plan, locate: impl Fn(Fault) -> Failure) -> Result<(), Failure> {
        let Plan { wanted, passwords, mut etags, prerequisites, mut objects, .. } = plan;
        let changes_settings = prerequisites.iter().any(|step| step.kind == Kind::Settings);
        let installs_licenses = prerequisites.iter().any(|step| step.kind == Kind::Licenses);

        let mut progress = Progress::new(prerequisites.len() + objects.len());
        progress.run(client, prerequisites, &mut etags).await?;

        if installs_licenses {
            // Installing a license can create pools and seat types. The first plan could only predict those, so the
            // second stage is planned again.
            let current = ClusterState::read(client, should_read_accounts(client, &wanted).await?).await?;
            let replanned = plan::objects(Goal { wanted: &wanted, current: &current, prune: &self.prune }, &passwords);
            let applied = "the settings, keys and licenses have already been applied";
            let replanned = replanned.map_err(|fault| locate(fault).hint(applied))?;
            if let Some(obstacle) = replanned.obstacle {
                return Err(obstacle.hint(applied));
            }
            objects = replanned.steps;
            // The earlier etags take precedence, so that a change since the plan was shown is still detected.
            etags = current.etags.into_iter().chain(etags).collect();
            progress.set_remaining(objects.len());
        }

        progress.run(client, objects, &mut etags).await?;
        progress.finish();
        if changes_settings {
            warnings::backup_schedule(client).await;
        }
        Ok(())
    }

    /// Rejects pruning a section that is missing from the file, which is almost certainly a mistake.
    fn check_prune(&self, wanted: &Config) -> Result<(), Failure> {
        let sections = super::step::fields(wanted);
        for kind in &self.prune {
            let kind = print::format_cell(kind, print::Kind::Plain);
            if !sections.contains_key(&kind) {
                let hint = format!("to delete all objects of this kind, add an empty [{kind}] section");
                return Err(Failure::usage(format!("--prune {kind}: the file has no [{kind}] section")).hint(hint));
            }
        }
        Ok(())
    }

    /// Compares the file with the cluster, and returns the steps that remove the differences. Changes nothing.
    async fn plan(&self, client: &Client, mut wanted: Config) -> Result<Plan, PlanError> {
        let dir = files::parent(&self.file);
        let mut current = ClusterState::read(client, should_read_accounts(client, &wanted).await?).await?;
        let now = current.now;
        let names: Vec<String> = inputs::slave_names(&wanted).cloned().collect();
        inputs::resolve_slaves(&mut wanted, &current, Slaves::read(client, &names).await?)?;
        oidc::keep_people(&mut wanted, &current);

        let mut prerequisites = settings::steps(&wanted.settings, &current)?;
        if !prerequisites.is_empty() {
            check_retention(client, &wanted).await?;
        }
        let (key_steps, keys) = inputs::keys(&wanted, &current, dir)?;
        prerequisites.extend(key_steps);
        for new in inputs::licenses(&wanted, &current, dir, &keys, now)? {
            try_out(client, &current, &new).await?;
            // `now` is the time of the cluster's last log entry, so a license that was just signed may seem not to have
            // started. This machine's clock is therefore considered too.
            let has_started = new.license.starts <= now.max(crate::now());
            current.assume_installed(&new.license, has_started);
            prerequisites.push(new.step());
        }

        let passwords = inputs::passwords(&wanted, &current, dir)?;
        let objects = plan::objects(Goal { wanted: &wanted, current: &current, prune: &self.prune }, &passwords)?;

        let mut warnings = side_effects(&current, &objects);
        for (name, binding) in bindings::in_file(&wanted) {
            if objects.steps.iter().any(|step| step.kind == Kind::Seats && step.name == *name) {
                let reason = bind::obstacle(client, &binding).await;
                warnings.extend(reason.map(|reason| format!("no seats of {name} can be granted yet: {reason}")));
            }
        }
        let obstacle = order::missing_right(&current, prerequisites.iter().chain(&objects.steps)).or(objects.obstacle);
        Ok(Plan { wanted, passwords, etags: current.etags, prerequisites, objects: objects.steps, obstacle, warnings })
    }
}

/// Returns the consequences of a plan that its steps do not show.
fn side_effects(current: &ClusterState, plan: &OrderedSteps) -> Vec<String> {
    let deleted = plan.steps.iter().filter(|step| step.action == Action::Delete && step.kind == Kind::Pools);
    let mut warnings: Vec<String> = deleted
        .filter(|step| current.used_pools.contains_key(&step.name))
        .map(|step| format!("pool {} has usage today, which is not carried over to another pool", step.name))
        .collect();
    if !plan.lost.is_empty() && plan.obstacle.is_none() {
        let lost: Vec<&str> = plan.lost.iter().map(|right| right.name()).collect();
        warnings.push(format!("your own account will lose these permissions: {}", lost.join(", ")));
    }
    warnings
}

/// Returns true if the file configures accounts, or if the caller may read them. In the second case, they serve to
/// check the names in seat rules.
async fn should_read_accounts(client: &Client, wanted: &Config) -> Result<bool, Failure> {
    let has_accounts = wanted.roles.is_some() || wanted.users.is_some() || wanted.user_groups.is_some();
    Ok(has_accounts || client.whoami().await?.rights.iter().any(|right| right == Right::ManageUsers.name()))
}

/// Refuses a retention that deletes stored days, because the file may be older than the current one.
async fn check_retention(client: &Client, wanted: &Config) -> Result<(), PlanError> {
    match deletes_days(client, &settings::retention(&wanted.settings)).await {
        Ok(true) => {
            let message = "this retention would delete stored days: raise it, or first run quartermaster settings set --yes with it";
            Err(fault(&["settings"], message.to_owned()).into())
        }
        // A caller who only runs `--check` may lack the right to change settings.
        Ok(false) | Err(ClientError::Refused { status: 403, .. }) => Ok(()),
        Err(error) => Err(error.into()),
    }
}

/// Installs a license as a dry run, because the cluster may have revoked it or have a newer revision of it.
async fn try_out(client: &Client, current: &ClusterState, new: &NewLicense) -> Result<(), PlanError> {
    // A dry run would fail if the license's key is only trusted by an earlier step of this plan.
    if current.keys.iter().all(|key| Some(&*key.id) != new.license.key.as_deref()) {
        return Ok(());
    }
    match client.send(new.request().query("dry_run", true)).await {
        // A caller who only runs `--check` may lack the right to install licenses.
        Ok(_) | Err(ClientError::Refused { status: 403, .. }) => Ok(()),
        Err(ClientError::Refused { error, .. }) => Err(fault(&["licenses", &new.file], error.message).into()),
        Err(error) => Err(error.into()),
    }
}
