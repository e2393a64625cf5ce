//! The command-line interface, with one module per command. Data goes to standard output, messages go to standard
//! error, and the exit code reports the result.
//!
//! This crate does not depend on the server. Its public modules are for the `admin` crate, which does; see [`server`].
//!
//! A *context* is a login that `login` has saved under a name: a cluster's addresses, its CA and a token. The product's
//! terms are defined in [`quartermaster_core::domain`], [`quartermaster_core::projection`],
//! [`quartermaster_presentation`] and [`quartermaster_agent`].

pub(crate) mod account;
pub(crate) mod accounting;
mod agent;
mod ambiguity;
mod as_of;
mod bench;
mod cluster;
mod config;
mod connect;
mod contexts;
mod csv;
pub mod download;
pub(crate) mod dry_run;
mod exit;
pub mod files;
pub(crate) mod gate;
pub mod help;
mod hint;
mod journal;
mod labels;
mod layout;
mod license;
mod list;
mod list_edit;
mod man;
mod mirror;
pub mod new_credential;
mod pool;
pub mod print;
pub mod prompt;
pub mod report;
mod response;
mod search;
mod seat;
pub mod server;
mod slave;
mod source;
pub mod status;
mod times;
pub mod tips;
mod toml_file;
mod usage;
pub mod warnings;
mod wording;

use std::ffi::OsString;
use std::process::ExitCode;

use clap::error::ErrorKind;
use clap::{CommandFactory as _, FromArgMatches as _, Parser, Subcommand};
use connect::{ClientOptions, Purpose};
pub use exit::{Exit, Failure};
use print::{Format, Output};
use quartermaster_presentation::build_info;
use response::Response;
pub use seat::job_seats;
pub use server::NoServer;
use server::{Server, ServerCommand as _};
use tokio::signal::unix::{SignalKind, signal};

/// Returns the end of the top-level help. Commands without examples of their own take theirs from here.
fn after_help() -> String {
    format!("{EXAMPLES}\n\n{}\n\nSee `quartermaster <COMMAND> --help` for more about a command.", exit::TABLE)
}

const EXAMPLES: &str = "\
Examples:
  quartermaster serve --dev
  quartermaster login --addr https://n1:8089 --ca ca.pem --user admin
  quartermaster license issue --seats sim=4
  quartermaster status";

/// A high-availability license server for usage quotas and floating seats.
#[derive(Debug, Parser)]
#[command(name = "quartermaster", version, long_version = build_info::LONG_VERSION, after_help = after_help(), propagate_version = true)]
pub struct Cli<S: Server> {
    #[command(flatten)]
    client: ClientOptions,
    /// Output format; use json or csv in scripts
    #[arg(short, long, global = true, env = "QUARTERMASTER_OUTPUT", value_name = "FORMAT", default_value = "table")]
    output: Format,
    #[command(subcommand)]
    command: Command<S>,
}

#[derive(Debug, Subcommand)]
enum Command<S: Server> {
    /// Run a node
    Serve(Box<S::Serve>),
    /// Measure and report the growth of log files, and monitor other license servers
    Agent(Box<agent::AgentCommand>),
    /// Show the cluster's health and any problems that need attention
    Status(status::Status),
    /// Create a cluster and manage its nodes
    #[command(subcommand)]
    Cluster(cluster::ClusterCommand<S>),
    /// Save and verify backups
    Backup(S::Backup),
    /// Issue, install and manage licenses
    #[command(subcommand)]
    License(license::LicenseCommand),
    /// Manage the issuer keys that are trusted to sign licenses
    #[command(subcommand)]
    Key(license::key::KeyCommand),
    /// List license groups and choose the active one
    #[command(subcommand)]
    Group(license::group::GroupCommand),
    /// Show stacks, which combine the quotas of licenses of the same kind
    #[command(subcommand)]
    Stack(license::stack::StackCommand),
    /// Manage pools, which divide a stack's daily quota
    #[command(subcommand)]
    Pool(pool::PoolCommand),
    /// Manage slaves, the instances that report usage
    #[command(subcommand)]
    Slave(slave::SlaveCommand),
    /// Show the other license servers that agents monitor
    #[command(subcommand)]
    Source(source::SourceCommand),
    /// Take, return, reserve and borrow floating seats
    #[command(subcommand)]
    Seat(seat::SeatCommand),
    /// Report usage and show its history
    #[command(subcommand)]
    Usage(usage::UsageCommand),
    /// Show who used how much in a period, and split a cost among them
    Statement(accounting::statement::StatementCommand),
    /// Show which licenses expire soon, and how many seats and how much volume were needed
    Renewals(accounting::renewal::RenewalsCommand),
    /// List all the messages about licenses, pools and slaves that `status` summarizes
    #[command(subcommand, hide = true)]
    Message(license::message::MessageCommand),
    /// Manage users
    #[command(subcommand)]
    User(account::user::UserCommand),
    /// Manage groups of users
    #[command(subcommand)]
    UserGroup(account::user_group::UserGroupCommand),
    /// Manage roles, which are named sets of permissions
    #[command(subcommand)]
    Role(account::role::RoleCommand),
    /// Manage API tokens
    #[command(subcommand)]
    Token(account::token::TokenCommand),
    /// Check the OpenID Connect providers that jobs and people sign in through
    #[command(subcommand)]
    Oidc(account::oidc::OidcCommand),
    /// Sign in to a cluster and save the login for later commands
    Login(account::login::Login),
    /// Sign out and revoke the saved token, unless programs may share it
    #[command(after_help = "Examples:\n  quartermaster logout")]
    Logout,
    /// Show the current user and their permissions
    #[command(after_help = "Examples:\n  quartermaster whoami")]
    Whoami,
    /// Switch between saved logins
    #[command(subcommand)]
    Context(account::login::ContextCommand),
    /// Export the cluster's configuration to a file, or apply one
    #[command(subcommand)]
    Config(config::ConfigCommand),
    /// Show and change cluster-wide settings
    #[command(subcommand)]
    Settings(cluster::settings::SettingsCommand),
    /// Read and verify the tamper-evident journal of all changes
    #[command(subcommand)]
    Journal(journal::JournalCommand),
    /// Create and verify signed true-up reports of licenses and usage
    #[command(subcommand)]
    Report(report::ReportCommand),
    /// Benchmark a node
    #[command(hide = true)]
    Bench(bench::Bench),
    /// Check whether a node is alive or ready
    #[command(subcommand)]
    Health(cluster::health::HealthCommand),
    /// Print a shell completion script
    #[command(after_help = "Examples:\n  quartermaster completion bash > /etc/bash_completion.d/quartermaster")]
    Completion {
        /// Shell to generate the script for
        shell: clap_complete::Shell,
    },
    /// Generate man pages
    Man(man::ManPages),
    /// Print version and build information
    #[command(after_help = "Examples:\n  quartermaster version -o json")]
    Version,
}

impl<S: Server> Command<S> {
    /// True if the command supports `--dry-run`, which requires that all its effects go through the API.
    const fn can_preview(&self) -> bool {
        use cluster::ClusterCommand as Cluster;
        use license::LicenseCommand as License;
        if let Command::Agent(agent) = self {
            return !agent.is_local();
        }
        !matches!(
            self,
            Command::Serve(_)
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
                        | Cluster::IgnoreRescue(_)
                        | Cluster::Rollout(_)
                )
                | Command::Logout
                | Command::Context(_)
                | Command::Backup(_)
                | Command::Report(_)
                | Command::License(License::Keygen { .. } | License::Sign { .. })
        )
    }

    /// True if the command uses a saved login. Services, probes and offline commands must not depend on who runs them.
    fn uses_saved_login(&self) -> bool {
        use cluster::ClusterCommand as Cluster;
        use license::LicenseCommand as License;
        if let Command::Agent(agent) = self {
            return !agent.is_local();
        }
        if let Command::Backup(backup) = self {
            return !S::is_offline(backup);
        }
        !matches!(
            self,
            Command::Serve(_)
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
                        | Cluster::IgnoreRescue(_)
                        | Cluster::Rollout(_)
                )
                | Command::License(License::Keygen { .. } | License::Sign { .. } | License::Inspect { .. })
        )
    }
}

/// The options that all commands share.
pub struct Context {
    pub client: ClientOptions,
    pub out: Output,
}

impl<S: Server> Cli<S> {
    /// Parses the program's arguments and runs the command.
    pub fn main(server: S) -> ExitCode {
        let _flush = quartermaster_system::stderr::FlushGuard;
        let arguments: Vec<String> = std::env::args_os().map(|argument| argument.to_string_lossy().into()).collect();
        let cli = match Self::try_parse().map_err(|error| tips::correct(error, &Self::command(), &arguments)) {
            Ok(cli) => cli,
            Err(error) if is_help(&error) => {
                // clap returns help as an error. Parse again with the commands laid out for a terminal, and print the
                // help from that attempt.
                let help = help::for_terminal(Self::command()).try_get_matches().err().unwrap_or(error);
                help.exit()
            }
            Err(error) if error.use_stderr() && is_seat_run() => {
                drop(error.print());
                return ExitCode::from(seat::run::FAILED);
            }
            Err(error) if error.use_stderr() && status::check::is_invoked(&arguments) => {
                return status::check::reject(&error);
            }
            Err(error) => error.exit(),
        };

        // Tables show times in the cluster's time zone, which is requested when the first one is printed.
        if cli.output == Format::Table && !matches!(cli.command, Command::Serve(_) | Command::Agent(_)) {
            times::enable();
        }

        if let Command::Status(status @ status::Status { check: true, .. }) = cli.command {
            return status::check::run(cli.client, Output::new(cli.output), &status);
        }

        // `seat run` has its own exit codes, because it passes on those of the program.
        if let Command::Seat(seat::SeatCommand::Run(run)) = &cli.command {
            // Requesting the time zone would delay heartbeats and signals.
            times::skip_lookup();
            if let Some(code) = run.finish_restart() {
                return code;
            }

            return match cli.client.with_context(Purpose::Seats) {
                Ok(client) => run.run(&Context { client: client.with_discovery(), out: Output::new(cli.output) }),
                Err(failure) => {
                    failure.print();
                    ExitCode::from(seat::run::FAILED)
                }
            };
        }

        // Many commands word their result as if it had happened, and a long output scrolls the first notice away.
        let is_dry_run = cli.client.is_dry_run() && cli.command.can_preview();
        let code = cli.run(server).map_or_else(|failure| report(&failure), |()| ExitCode::SUCCESS);
        if is_dry_run {
            print::say("dry run: nothing was changed");
        }
        code
    }

    /// Parses a command line, ignoring the `QUARTERMASTER_*` variables. Tests use this to be independent of who runs them.
    pub fn parse_without_variables(args: impl IntoIterator<Item: Into<OsString> + Clone>) -> Result<Self, clap::Error> {
        fn without_variables(command: clap::Command) -> clap::Command {
            command.mut_args(|argument| argument.env(None)).mut_subcommands(without_variables)
        }
        Self::from_arg_matches(&without_variables(Self::command()).try_get_matches_from(args)?)
    }

    /// Runs the command. A failure carries the exit code.
    pub fn run(self, server: S) -> Result<(), Failure> {
        let Cli { client, output, command } = self;
        if client.is_as_of() {
            as_of::check(&command)?;
        }
        if client.is_dry_run() {
            if !command.can_preview() {
                return Err(Failure::usage("this command does not support --dry-run"));
            }
            print::say("dry run: showing what would happen, without changing anything");
        }

        if let Command::Serve(serve) = command {
            return server.serve(*serve);
        }

        let purpose = match command {
            Command::Login(_) => Purpose::Login,
            Command::Seat(ref seat) if !seat.affects_others() => Purpose::Seats,
            _ => Purpose::Other,
        };
        let client = if command.uses_saved_login() { client.with_context(purpose)? } else { client };
        let context = Context { client, out: Output::new(output) };
        let command = match command {
            Command::Agent(agent) if agent.is_daemon() => return agent.run_daemon(&context),
            command => command,
        };

        // `seat take` handles Ctrl-C itself, because it must leave the queue before it exits.
        let handles_signals = matches!(command, Command::Seat(seat::SeatCommand::Take(_)));
        let runtime = runtime()?;
        let outcome = runtime.block_on(async {
            tokio::select! {
                // This calls `dispatch`, and adds the handling of `--at`.
                result = as_of::run(command, &context) => result,
                interrupted = tokio::signal::ctrl_c(), if !handles_signals => Err(match interrupted {
                    Ok(()) => Failure::interrupted(),
                    Err(error) => Failure::failed(format!("cannot install a signal handler: {error}")),
                }),
            }
        });

        runtime.block_on(context.client.sign_out());
        // `login` has saved the members itself, possibly in another context than the one that it started with.
        if purpose != Purpose::Login {
            context.client.save_members();
        }
        // Do not wait for the blocking tasks of an interrupted command.
        runtime.shutdown_background();
        // `explain` adapts a failure's hint to the client options. `login` has already done that, with the credentials
        // that it used instead.
        outcome.map_err(|failure| if purpose == Purpose::Login { failure } else { context.client.explain(failure) })
    }
}

/// Prints a failure, and returns its exit code.
fn report(failure: &Failure) -> ExitCode {
    if matches!(failure.exit, Exit::NotAllowed | Exit::NoNode) {
        // Requesting the time zone for the message would fail in the same way.
        times::skip_lookup();
    }
    failure.print();
    ExitCode::from(failure.exit)
}

/// True if clap responds to the arguments with a help text.
fn is_help(error: &clap::Error) -> bool {
    matches!(error.kind(), ErrorKind::DisplayHelp | ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand)
}

/// True if the arguments, valid or not, invoke `seat run`, which has its own exit codes.
fn is_seat_run() -> bool {
    let arguments: Vec<_> = std::env::args_os().collect();
    arguments.windows(2).any(|pair| pair == ["seat", "run"])
}

pub fn runtime() -> Result<tokio::runtime::Runtime, Failure> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.map_err(|error| Failure::failed(format!("cannot start the async runtime: {error}")))
}

/// Runs blocking work on another thread, so that the command can still be interrupted.
pub async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, Failure> + Send + 'static,
) -> Result<T, Failure> {
    let joined = tokio::task::spawn_blocking(work).await;
    joined.unwrap_or_else(|error| Err(Failure::failed(format!("background task failed: {error}"))))
}

/// Runs `work` until it ends. Returns `None` if the process receives SIGTERM first, after dropping the work.
pub async fn until_terminated<T>(work: impl Future<Output = T>) -> Result<Option<T>, Failure> {
    let mut terminate = signal(SignalKind::terminate())
        .map_err(|error| Failure::failed(format!("cannot install a signal handler: {error}")))?;
    tokio::select! {
        result = work => Ok(Some(result)),
        _ = terminate.recv() => Ok(None),
    }
}

async fn dispatch<S: Server>(command: Command<S>, context: &Context) -> Result<(), Failure> {
    match command {
        Command::Serve(_) => unreachable!("a node starts its own runtime"),
        Command::Agent(command) => command.run(context).await,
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
        Command::Statement(command) => command.run(context).await,
        Command::Renewals(command) => command.run(context).await,
        Command::Message(command) => command.run(context).await,
        Command::User(command) => command.run(context).await,
        Command::UserGroup(command) => command.run(context).await,
        Command::Role(command) => command.run(context).await,
        Command::Token(command) => command.run(context).await,
        Command::Oidc(command) => command.run(context).await,
        Command::Login(login) => login.run(context).await,
        Command::Logout => account::login::logout(context).await,
        Command::Whoami => account::user::whoami(context).await,
        Command::Context(command) => command.run(context),
        Command::Config(command) => command.run(context).await,
        Command::Settings(command) => command.run(context).await,
        Command::Journal(command) => command.run::<S>(context).await,
        Command::Report(command) => command.run(context).await,
        Command::Bench(bench) => bench.run(context).await,
        Command::Health(command) => command.run(context).await,
        Command::Completion { shell } => {
            let mut script = Vec::new();
            clap_complete::generate(shell, &mut Cli::<S>::command(), "quartermaster", &mut script);
            context.out.text(&String::from_utf8_lossy(&script))
        }
        Command::Man(pages) => pages.run(Cli::<S>::command(), context),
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

/// Returns the wall-clock time, for signing and display only. Replicated state never depends on it.
#[expect(clippy::disallowed_methods, reason = "an issuer has no cluster to ask for the time")]
pub fn now() -> quartermaster_core::domain::time::Moment {
    let since = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).unwrap_or_default();
    quartermaster_core::domain::time::Moment(u64::try_from(since.as_millis()).unwrap_or(u64::MAX))
}
