//! `--at`: the commands that support as-of queries, and the cluster's status at an earlier time.
//!
//! With `--at`, a node responds from its state as of an earlier journal record or time. The client adds that to each
//! request, so most commands that read need no code of their own. `status` does, because it normally shows the nodes'
//! health, of which there is no history.

use quartermaster_client::{Request, types};
use quartermaster_presentation::fields::pointer;
use serde_json::json;

use super::account::role::RoleCommand as Role;
use super::account::token::TokenCommand as Token;
use super::account::user::UserCommand as User;
use super::account::user_group::UserGroupCommand as UserGroup;
use super::cluster::ClusterCommand as Cluster;
use super::cluster::settings::SettingsCommand as Settings;
use super::config::ConfigCommand as Config;
use super::journal::JournalCommand as Journal;
use super::journal::tail::Tail;
use super::license::LicenseCommand as License;
use super::license::group::GroupCommand as Group;
use super::license::key::KeyCommand as Key;
use super::pool::PoolCommand as Pool;
use super::print::{self, Field, ITEMS, Kind};
use super::seat::SeatCommand as Seat;
use super::slave::SlaveCommand as Slave;
use super::source::SourceCommand as Source;
use super::status::{attention_lines, attention_request, format_lines, part};
use super::usage::UsageCommand as Usage;
use super::{Command, Context, Failure, Response, Server, dispatch};

const CLUSTER: [Field; 7] = [
    ("Cluster", pointer!(Cluster.name), Kind::Plain),
    ("Id", pointer!(Cluster.cluster_id), Kind::Plain),
    ("Record", pointer!(Cluster.applied_seq), Kind::Plain),
    ("Digest", pointer!(Cluster.digest), Kind::Plain),
    ("Time", pointer!(Cluster.time), Kind::ExactTime),
    ("Day", pointer!(Cluster.day), Kind::Plain),
    ("Active group", pointer!(Cluster.active_group), Kind::Plain),
];
const STACKS: [Field; 3] = [
    ("STACK", pointer!(Stack.id), Kind::Plain),
    ("USED", pointer!(Stack.used_bytes), Kind::Bytes),
    ("QUOTA", pointer!(Stack.quota_bytes), Kind::ExactBytes),
];

/// Rejects a command that would make a change or ignore `--at`.
pub(super) fn check(command: &Command<impl Server>) -> Result<(), Failure> {
    match command {
        Command::Status(_)
        | Command::Whoami
        | Command::Stack(_)
        | Command::Message(_)
        | Command::Statement(_)
        | Command::Renewals(_)
        | Command::Cluster(Cluster::Members)
        | Command::License(License::List | License::Show { .. } | License::Text { .. })
        | Command::Key(Key::List | Key::Show { .. })
        | Command::Group(Group::List)
        | Command::Pool(Pool::List { .. } | Pool::Show { .. })
        | Command::Slave(Slave::List { .. } | Slave::Show { .. })
        | Command::Source(
            Source::List { .. }
            | Source::Licenses
            | Source::Show { .. }
            | Source::History { .. }
            | Source::Features(_)
            | Source::Holders(_),
        )
        | Command::Seat(
            Seat::List | Seat::Show { .. } | Seat::Sessions { .. } | Seat::Queue { .. } | Seat::History { .. },
        )
        | Command::Usage(Usage::History(_) | Usage::Hours | Usage::Changes(_))
        | Command::User(User::List { .. } | User::Show { .. } | User::Rights { .. })
        | Command::UserGroup(UserGroup::List | UserGroup::Show { .. })
        | Command::Role(Role::List | Role::Show { .. })
        | Command::Token(Token::List { .. })
        | Command::Settings(Settings::Show)
        | Command::Config(Config::Export)
        | Command::Journal(
            Journal::Tail(Tail { follow: false, cursor_file: None, .. })
            | Journal::Show { .. }
            | Journal::Explain { .. },
        ) => Ok(()),
        _other => Err(Failure::usage("this command does not support --at")
            .hint("use --at with commands that read the cluster's state, such as `pool list`")),
    }
}

/// Runs a command. With `--at`, also prints the record and time that the output refers to.
pub(super) async fn run(command: Command<impl Server>, context: &Context) -> Result<(), Failure> {
    let result = match command {
        Command::Status(options) if context.client.is_as_of() => status(context, options.all).await,
        command => dispatch(command, context).await,
    };
    if let Some(as_of) = context.client.answered_as_of() {
        context.out.say(&format!("as of record {}, {}", as_of.record, as_of.time));
    }
    result
}

/// Shows an earlier status. The journal does not record the cluster's health, so the exit code does not reflect it.
async fn status(context: &Context, lists_all: bool) -> Result<(), Failure> {
    let client = context.client.connect()?;
    let cluster = Response::<types::Cluster>::to(stale(Request::cluster()), &client).await?;
    let stacks =
        Response::<types::Page<types::Stack>>::to(stale(Request::stacks()).query("all", true), &client).await?;
    let notices = client.send(stale(Request::whoami())).await?.read::<types::Identity>()?.notices;
    let attention = part::<types::Attention>(&client, attention_request(lists_all)).await?;
    let attention = attention.as_ref().map(|attention| &attention.items);

    let status = json!({
        "healthy": null, "cluster": cluster.json, "stacks": stacks.part(ITEMS), "notices": notices, "attention": attention,
    });
    context.out.either(&status, || {
        // The attention items include the licenses' notices.
        let problems = attention.map(|items| format_lines(attention_lines(items, cluster.time, lists_all)));
        let problems = problems.unwrap_or_default();
        format!("{}\n{}{problems}", print::lines(&cluster.json, &CLUSTER), print::table(stacks.rows(ITEMS), &STACKS))
    })
}

/// Returns a stale read, which works without a quorum.
fn stale(request: Request) -> Request {
    request.query("consistency", "stale")
}
