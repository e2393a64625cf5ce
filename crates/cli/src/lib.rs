//! The command line, with one file per command. Data goes to standard output, messages to standard error, and the exit
//! code gives the result.

mod agent;
mod ask;
mod backup;
mod bench;
mod changes;
mod cluster;
mod compare;
mod config;
mod connect;
mod contexts;
mod csv;
mod dev;
mod download;
mod exit;
mod explain;
mod files;
mod group;
mod health;
mod hint;
mod journal;
mod key;
mod labels;
mod layout;
mod license;
mod license_help;
mod license_mix;
mod license_summary;
mod license_vendor;
mod list;
mod login;
mod man;
mod message;
mod new_credential;
mod past;
mod pool;
mod position;
mod print;
mod replay;
mod report;
mod report_file;
mod response;
mod role;
mod search;
mod seat;
mod serve;
mod settings;
mod slave;
mod source;
mod stack;
mod status;
mod token;
mod toml_file;
mod usage;
mod usage_history;
mod user;
mod user_group;

#[cfg(test)]
mod tests;

use std::process::ExitCode;

use clap::{CommandFactory as _, Parser, Subcommand};
use connect::ClientOptions;
pub use exit::{Exit, Failure};
use print::{Format, Output};
use quartermaster_api::build_info;
use quartermaster_server::config::Manual;
use response::Response;

const EXAMPLES: &str = "\
Examples:
  quartermaster serve --dev
  quartermaster license keygen --out issuer.pem
  quartermaster license sign --key issuer.pem --claims claims.toml --out acme.lic
  quartermaster login --addr https://n1:8089 --ca ca.pem --user admin
  quartermaster key trust issuer.pem.pub --label 'our issuer'
  quartermaster license add acme.lic
  quartermaster status";

/// A high-availability license master: any node answers.
#[derive(Debug, Parser)]
#[command(name = "quartermaster", version, long_version = build_info::LONG_VERSION, before_help = EXAMPLES, after_help = exit::TABLE, propagate_version = true)]
pub struct Cli {
    #[command(flatten)]
    client: ClientOptions,
    /// Output format; JSON is stable and meant for programs
    #[arg(short, long, global = true, env = "QUARTERMASTER_OUTPUT", value_name = "FORMAT", default_value = "table")]
    output: Format,
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Run a node
    Serve(Box<serve::Serve>),
    /// Measure what is appended to files, and watch other license servers
    Agent(Box<agent::AgentCommand>),
    /// Show what needs attention; exit code 0 if the cluster is healthy, 5 if not
    Status(status::Status),
    /// Create, join and change a cluster
    #[command(subcommand)]
    Cluster(cluster::ClusterCommand),
    /// Save everything that the cluster holds, and check what was saved
    #[command(subcommand)]
    Backup(backup::BackupCommand),
    /// Licenses, and the issuer that signs them offline
    #[command(subcommand)]
    License(license::LicenseCommand),
    /// Issuer keys that the cluster trusts to sign licenses
    #[command(subcommand)]
    Key(key::KeyCommand),
    /// License groups
    #[command(subcommand)]
    Group(group::GroupCommand),
    /// Stacks: the sum of all licenses of one kind
    #[command(subcommand)]
    Stack(stack::StackCommand),
    /// Pools: shares of a stack's volume
    #[command(subcommand)]
    Pool(pool::PoolCommand),
    /// Slaves: the instances that report usage
    #[command(subcommand)]
    Slave(slave::SlaveCommand),
    /// Sources: other license servers that an agent watches
    #[command(subcommand)]
    Source(source::SourceCommand),
    /// Floating seats: take, return, queue for, reserve and borrow them
    #[command(subcommand)]
    Seat(seat::SeatCommand),
    /// Report usage, and show its history
    #[command(subcommand)]
    Usage(usage::UsageCommand),
    /// Messages: current warnings and violations
    #[command(subcommand)]
    Message(message::MessageCommand),
    /// Users
    #[command(subcommand)]
    User(user::UserCommand),
    /// Groups of users
    #[command(subcommand)]
    UserGroup(user_group::UserGroupCommand),
    /// Roles: named sets of rights
    #[command(subcommand)]
    Role(role::RoleCommand),
    /// API tokens, for machines
    #[command(subcommand)]
    Token(token::TokenCommand),
    /// Sign in, and store addresses, CA and token for the commands that follow
    Login(login::Login),
    /// Sign out: revoke the stored token
    Logout,
    /// Switch between the clusters that you have signed in to
    #[command(subcommand)]
    Context(login::ContextCommand),
    /// Keep keys, licenses, settings, users, pools and seat rules in one file
    #[command(subcommand)]
    Config(config::ConfigCommand),
    /// Settings of the whole cluster
    #[command(subcommand)]
    Settings(settings::SettingsCommand),
    /// The tamper-evident journal of all commands
    #[command(subcommand)]
    Journal(journal::JournalCommand),
    /// True-up reports: what was owned and used, signed
    #[command(subcommand)]
    Report(report::ReportCommand),
    /// Measure one node under load
    Bench(bench::command::Bench),
    /// Probes for containers and monitoring
    #[command(subcommand)]
    Health(health::HealthCommand),
    /// Print completions for a shell
    Completion {
        /// The shell
        shell: clap_complete::Shell,
    },
    /// Write the manual pages
    Man(man::ManPages),
    /// Print the program's name and version, and what it was built from
    Version,
}

impl Command {
    /// Whether the API's dry run shows all that it would change.
    const fn can_preview(&self) -> bool {
        use cluster::ClusterCommand as Cluster;
        use license::LicenseCommand as License;
        !matches!(
            self,
            Command::Serve(_)
                | Command::Agent(_)
                | Command::Bench(_)
                | Command::Cluster(
                    Cluster::Init(_)
                        | Cluster::Prepare(_)
                        | Cluster::Ticket(_)
                        | Cluster::Join(_)
                        | Cluster::Cert(_)
                        | Cluster::ResetAdmin(_)
                        | Cluster::Restore(_)
                        | Cluster::Rescue(_)
                )
                | Command::Logout
                | Command::Context(_)
                | Command::Backup(_)
                | Command::Report(_)
                | Command::License(License::Keygen { .. } | License::Sign { .. })
        )
    }

    /// Whether a stored login applies. Services, probes and what works offline must not depend on who starts them.
    const fn takes_context(&self) -> bool {
        use backup::BackupCommand as Backup;
        use cluster::ClusterCommand as Cluster;
        use license::LicenseCommand as License;
        !matches!(
            self,
            Command::Serve(_)
                | Command::Agent(_)
                | Command::Bench(_)
                | Command::Health(_)
                | Command::Source(source::SourceCommand::Check { .. })
                | Command::Context(_)
                | Command::Completion { .. }
                | Command::Man(_)
                | Command::Version
                | Command::Cluster(
                    Cluster::Init(_)
                        | Cluster::Join(_)
                        | Cluster::Cert(_)
                        | Cluster::ResetAdmin(_)
                        | Cluster::Restore(_)
                        | Cluster::Rescue(_)
                )
                | Command::Backup(Backup::Inspect { .. } | Backup::Verify { .. })
                | Command::License(License::Keygen { .. } | License::Sign { .. } | License::Inspect { .. })
        )
    }
}

/// What all commands share.
struct Context {
    client: ClientOptions,
    out: Output,
}

impl Cli {
    /// Runs the command that the program's arguments name. A node that it starts serves `manual`.
    #[must_use]
    pub fn main(manual: Manual) -> ExitCode {
        let cli = match Cli::try_parse() {
            Ok(cli) => cli,
            Err(error) if error.use_stderr() && is_seat_run() => {
                drop(error.print());
                return ExitCode::from(seat::run::FAILED);
            }
            Err(error) => error.exit(),
        };
        if let Command::Seat(seat::SeatCommand::Run(run)) = &cli.command {
            return match cli.client.with_context(false) {
                Ok(client) => run.run(&Context { client, out: Output::new(cli.output) }),
                Err(failure) => {
                    failure.print();
                    ExitCode::from(seat::run::FAILED)
                }
            };
        }
        cli.run(manual).map_or_else(
            |failure| {
                failure.print();
                ExitCode::from(failure.exit)
            },
            |()| ExitCode::SUCCESS,
        )
    }

    /// Runs the command.
    ///
    /// # Errors
    /// When the command fails. The failure has the exit code.
    fn run(self, manual: Manual) -> Result<(), Failure> {
        let Cli { client, output, command } = self;
        if client.looks_back() {
            past::check(&command)?;
        }
        if client.is_dry_run() {
            if !command.can_preview() {
                return Err(Failure::usage("this command has no --dry-run"));
            }
            print::say("dry run: nothing is changed; this is what would happen");
        }
        if let Command::Serve(serve) = command {
            return serve.run(manual);
        }
        let is_login = matches!(command, Command::Login(_));
        let client = if command.takes_context() { client.with_context(is_login)? } else { client };
        let context = Context { client, out: Output::new(output) };
        if let Command::Agent(agent) = command {
            return agent.run(&context);
        }
        // It has to leave the queue first.
        let handles_signals = matches!(command, Command::Seat(seat::SeatCommand::Take(_)));
        let runtime = runtime()?;
        let ended = runtime.block_on(async {
            tokio::select! {
                result = past::run(command, &context) => result,
                interrupted = tokio::signal::ctrl_c(), if !handles_signals => Err(match interrupted {
                    Ok(()) => Failure::interrupted(),
                    Err(error) => Failure::failed(format!("signals cannot be received: {error}")),
                }),
            }
        });
        // an interrupted command does not wait for its work
        runtime.shutdown_background();
        ended.map_err(|failure| if is_login { failure } else { context.client.explain(failure) })
    }
}

/// Whether the arguments, valid or not, are those of `seat run`, which has exit codes of its own.
fn is_seat_run() -> bool {
    let arguments: Vec<_> = std::env::args_os().collect();
    arguments.windows(2).any(|pair| pair == ["seat", "run"])
}

fn runtime() -> Result<tokio::runtime::Runtime, Failure> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.map_err(|error| Failure::failed(format!("cannot start the async runtime: {error}")))
}

/// Runs long work on a thread of its own, so that the command can be interrupted.
async fn blocking<T: Send + 'static>(work: impl FnOnce() -> Result<T, Failure> + Send + 'static) -> Result<T, Failure> {
    let done = tokio::task::spawn_blocking(work).await;
    done.unwrap_or_else(|error| Err(Failure::failed(format!("the work ended early: {error}"))))
}

async fn dispatch(command: Command, context: &Context) -> Result<(), Failure> {
    match command {
        Command::Serve(_) | Command::Agent(_) => unreachable!("these commands start their own runtime"),
        Command::Status(status) => status.run(context).await,
        Command::Cluster(command) => command.run(context).await,
        Command::Backup(command) => command.run(context).await,
        Command::License(command) => command.run(context).await,
        Command::Key(command) => command.run(context).await,
        Command::Group(command) => command.run(context).await,
        Command::Stack(command) => command.run(context).await,
        Command::Pool(command) => command.run(context).await,
        Command::Slave(command) => command.run(context).await,
        Command::Source(command) => command.run(context).await,
        Command::Seat(command) => command.run(context).await,
        Command::Usage(command) => command.run(context).await,
        Command::Message(command) => command.run(context).await,
        Command::User(command) => command.run(context).await,
        Command::UserGroup(command) => command.run(context).await,
        Command::Role(command) => command.run(context).await,
        Command::Token(command) => command.run(context).await,
        Command::Login(login) => login.run(context).await,
        Command::Logout => login::logout(context).await,
        Command::Context(command) => command.run(context),
        Command::Config(command) => command.run(context).await,
        Command::Settings(command) => command.run(context).await,
        Command::Journal(command) => command.run(context).await,
        Command::Report(command) => command.run(context).await,
        Command::Bench(bench) => bench.run(context).await,
        Command::Health(command) => command.run(context).await,
        Command::Completion { shell } => {
            let mut script = Vec::new();
            clap_complete::generate(shell, &mut Cli::command(), "quartermaster", &mut script);
            context.out.text(&String::from_utf8_lossy(&script))
        }
        Command::Man(pages) => pages.run(context),
        Command::Version => {
            let version = serde_json::json!({
                "name": "quartermaster",
                "version": env!("CARGO_PKG_VERSION"),
                "revision": build_info::REVISION,
                "rustc": build_info::RUSTC,
            });
            context.out.either(&version, || format!("quartermaster {}\n", build_info::LONG_VERSION))
        }
    }
}

/// The wall clock, for signing and display only. Replicated state never depends on it.
#[expect(clippy::disallowed_methods, reason = "an issuer has no cluster to ask for the time")]
fn now() -> quartermaster_core::domain::time::Moment {
    let since = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).unwrap_or_default();
    quartermaster_core::domain::time::Moment(u64::try_from(since.as_millis()).unwrap_or(u64::MAX))
}
