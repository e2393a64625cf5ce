//! `user`: manages users and shows their permissions.
//!
//! A user who reports usage can be restricted to certain slaves, or to one source.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use clap::Subcommand;
use quartermaster_client::types::{KnownRight, LockOut, NewPassword, NewUser, Page, Rights, User, UserChanges};
use quartermaster_client::{Client, ClientError, Reply, Request, Secret};
use quartermaster_presentation::fields::pointer;
use quartermaster_presentation::{columns, vendors};

use super::oidc;
use crate::account::oidc::TrustChange;
use crate::list::Names;
use crate::list_edit::{Editor, LISTS, List, ListMode, Syntax, Target};
use crate::print::{Field, Kind, Output, format_cell, grid, lines, plain};
use crate::search::Search;
use crate::{Context, Failure, Response, labels, list, prompt, warnings};

const EXAMPLES: &str = "\
Examples:
  quartermaster user list
  quartermaster user show jane
  quartermaster user create jane --role operator
  quartermaster user create idx7 --role reporter --slave web-1 --no-password
  quartermaster user create watcher --role reporter --source splunk-eu --no-password
  quartermaster user create batch --role seat_holder --no-password
  quartermaster user trust batch --provider ci --claim project_id=42
  quartermaster user untrust batch --provider ci --claim project_id=42
  quartermaster user attach jane --provider corp --subject 248289761001
  quartermaster user password jane --end-tokens
  quartermaster user unlock jane
  quartermaster user edit jane --role seat_holder --append
  quartermaster user edit jane --disable
  quartermaster user delete jane
  quartermaster user rights jane";

pub(super) const ROLES: List = List { option: "--role", noun: "roles", syntax: Syntax::Name };

#[derive(Debug, Subcommand)]
#[command(after_help = EXAMPLES)]
pub(crate) enum UserCommand {
    /// List users
    #[command(visible_alias = "ls")]
    List {
        #[command(flatten)]
        search: Search,
    },
    /// Show a user
    Show {
        /// User name
        name: String,
    },
    /// Create a user
    #[command(visible_alias = "add")]
    Create {
        /// User name
        name: String,
        /// Role to assign (repeatable)
        #[arg(long = "role", value_name = "ROLE", value_parser = list::names)]
        roles: Vec<Names>,
        /// Only allow usage reports for this slave (GUID or label), or for a pattern such as web-*
        #[arg(long, value_name = "GUID")]
        slave: Option<String>,
        /// Only allow reports about this source; the user can then report usage only if --slave is also set
        #[arg(long, value_name = "NAME")]
        source: Option<String>,
        /// File with the password, or - for standard input [default: prompt]
        #[arg(long, value_name = "FILE")]
        new_password_file: Option<PathBuf>,
        /// Create the user without a password; for programs that use API tokens
        #[arg(long, conflicts_with = "new_password_file")]
        no_password: bool,
    },
    /// Change a user; omitted options are left unchanged
    Edit {
        /// User name
        name: String,
        /// Role to assign, replacing the current roles (repeatable)
        #[arg(long = "role", value_name = "ROLE", value_parser = list::names, group = LISTS)]
        roles: Vec<Names>,
        #[command(flatten)]
        mode: ListMode,
        /// Disable the user and their tokens
        #[arg(long, conflicts_with = "enable")]
        disable: bool,
        /// Re-enable the user
        #[arg(long)]
        enable: bool,
        /// Only allow usage reports for this slave (GUID or label), or for a pattern such as web-*
        #[arg(long, value_name = "GUID", conflicts_with = "any_slave")]
        slave: Option<String>,
        /// Allow usage reports for any slave
        #[arg(long)]
        any_slave: bool,
        /// Only allow reports about this source; the user can then report usage only if --slave is also set
        #[arg(long, value_name = "NAME", conflicts_with = "no_source")]
        source: Option<String>,
        /// Remove the restriction to one source
        #[arg(long)]
        no_source: bool,
    },
    /// Change your password, or another user's if you have the `manage_users` permission
    Password {
        /// User name
        name: String,
        /// File with the new password, or - for standard input [default: prompt]
        #[arg(long, value_name = "FILE")]
        new_password_file: Option<PathBuf>,
        /// Revoke the user's API tokens and saved logins, except the one that you use; for a password that may be known
        #[arg(long, conflicts_with = "keep_tokens")]
        end_tokens: bool,
        /// Keep the user's API tokens, so that the programs which use them keep running
        #[arg(long)]
        keep_tokens: bool,
    },
    /// Let the jobs whose OpenID Connect ID tokens have certain claims sign in as a user
    Trust {
        #[command(flatten)]
        rule: oidc::Trust,
        /// Mark the rule as intended, although none of its claims identifies a project or another holder
        #[arg(long)]
        broad: bool,
    },
    /// Let a person sign in to an existing account through a provider, instead of with its password
    Attach(oidc::Attach),
    /// Remove a trust rule, or all rules of a provider if no claim is given, and end the logins that no other rule admits
    Untrust(oidc::Trust),
    /// Unlock a user who was locked out by failed logins, and reset their daily limits
    Unlock {
        /// User name
        name: String,
    },
    /// Delete a user and their tokens
    #[command(visible_alias = "rm", aliases = ["remove"])]
    Delete {
        /// User name
        name: String,
        /// Skip the confirmation prompt
        #[arg(short, long)]
        yes: bool,
    },
    /// Show a user's permissions, or all permissions, with their names at the vendors whose licenses are in use
    Rights {
        /// User name
        name: Option<String>,
    },
}

const COLUMNS: [Field; 8] = [
    ("NAME", pointer!(User.name), Kind::Plain),
    ("ROLES", pointer!(User.roles), Kind::Plain),
    ("GROUPS", pointer!(User.groups), Kind::Plain),
    ("DISABLED", pointer!(User.disabled), Kind::Plain),
    ("SLAVE", pointer!(User.slave), Kind::Plain),
    ("CREATED", pointer!(User.created), Kind::Time),
    ("SOURCE", pointer!(User.source), Kind::Plain),
    // This is when an OpenID Connect provider last confirmed the person's identity.
    ("VOUCHED", pointer!(User.vouched), Kind::Time),
];

const WHOAMI: [Field; 9] = [
    ("Name", pointer!(Identity.username), Kind::Plain),
    ("Signed in with", pointer!(Identity.credential), Kind::Plain),
    ("Roles", pointer!(Identity.roles), Kind::Plain),
    ("Groups", pointer!(Identity.groups), Kind::Plain),
    ("Permissions", pointer!(Identity.rights), Kind::Plain),
    ("Slave", pointer!(Identity.slave), Kind::Plain),
    ("Notices", pointer!(Identity.notices), Kind::Plain),
    ("Source", pointer!(Identity.source), Kind::Plain),
    ("Owned pools", pointer!(Identity.pools), Kind::Plain),
];

impl UserCommand {
    pub(crate) async fn run(self, context: &Context) -> Result<(), Failure> {
        let client = context.client.connect()?;
        let out = context.out;
        match self {
            UserCommand::List { search } => out
                .of(columns::USERS)
                .if_empty("no users found")
                .list(&search.list(&client, Request::users().query("all", true)).await?, &COLUMNS),
            UserCommand::Show { name } => show(out, &Response::to(Request::user(&name), &client).await?),
            UserCommand::Create { name, roles, slave, source, new_password_file, no_password } => {
                let slave = slave_id(&client, slave).await?;
                warnings::slave_names(&slave);
                warnings::literal_names("source", &source);
                let password = first_password(new_password_file.as_deref(), no_password)?;
                let user = NewUser { roles: list::all(roles), slave, source, ..NewUser::new(name, password.expose()) };
                out.one(&client.send(Request::create_user(&user)).await?.json()?, &COLUMNS)
            }
            UserCommand::Edit { name, roles, mode, disable, enable, slave, any_slave, source, no_source } => {
                let slave = slave_id(&client, slave).await?;
                warnings::slave_names(&slave);
                warnings::literal_names("source", &source);
                let changes = UserChanges {
                    roles: (!roles.is_empty()).then(|| list::all(roles)),
                    disabled: (disable || enable).then_some(disable),
                    // `None` leaves a restriction unchanged, and `Some(None)` removes it.
                    slave: (any_slave || slave.is_some()).then_some(slave),
                    source: (no_source || source.is_some()).then_some(source),
                };
                if changes == UserChanges::default() {
                    return Err(Failure::usage("nothing to change").hint("see quartermaster user edit --help"));
                }
                out.one(&edit(context, &client, &name, changes, mode).await?.json()?, &COLUMNS)
            }
            UserCommand::Password { name, new_password_file, end_tokens, keep_tokens } => {
                let password =
                    prompt::new_secret(new_password_file.as_deref(), "password", "--new-password-file FILE")?;
                set_password(context, &client, &name, &password, (end_tokens || keep_tokens).then_some(end_tokens))
                    .await
            }
            UserCommand::Trust { rule, broad: false } => rule.run(context, &client, TrustChange::Add).await,
            UserCommand::Trust { rule, broad: true } => rule.run(context, &client, TrustChange::AddBroad).await,
            UserCommand::Attach(attach) => attach.run(context, &client).await,
            UserCommand::Untrust(rule) => rule.run(context, &client, TrustChange::Remove).await,
            UserCommand::Unlock { name } => {
                client.send(Request::unlock_user(&name)).await?;
                out.say(&format!("unlocked user {name}"));
                Ok(())
            }
            UserCommand::Delete { name, yes } => delete(context, &client, &name, yes).await,
            UserCommand::Rights { name } => show_rights(out, &client, name).await,
        }
    }
}

/// Shows the current user and their permissions.
pub(crate) async fn whoami(context: &Context) -> Result<(), Failure> {
    let identity = context.client.connect()?.send(Request::whoami()).await?.json()?;
    context.out.one(&identity, &WHOAMI)
}

/// Applies the changes. An edit of the roles starts over if someone else changes the user at the same time.
async fn edit(
    context: &Context,
    client: &Client,
    name: &str,
    mut changes: UserChanges,
    mode: ListMode,
) -> Result<Reply, Failure> {
    let Some(given) = changes.roles.take() else { return Ok(client.send(Request::edit_user(name, &changes)).await?) };

    let mut editor = Editor::new(context, client, Target { kind: "user", name, command: "user edit" }, mode);
    loop {
        let user: Option<User> = editor.read(Request::user(name)).await?;
        let current = user.map_or_default(|user| user.roles);
        changes.roles = Some(editor.apply(&ROLES, &current, &given));
        if let Some(reply) = editor.write(Request::edit_user(name, &changes)).await? {
            return Ok(reply);
        }
    }
}

/// Sets a password. If the user's API tokens need a decision, a terminal is asked for it.
async fn set_password(
    context: &Context,
    client: &Client,
    name: &str,
    password: &Secret,
    mut end_tokens: Option<bool>,
) -> Result<(), Failure> {
    let request = |end_tokens| NewPassword::new(password.expose()).ending_tokens(end_tokens);
    match client.set_password(name, &request(end_tokens)).await {
        Err(ClientError::Refused { error, .. }) if error.code == NewPassword::UNDECIDED => {
            let answer = prompt::line(&format!("{}\nend or keep them? [end/keep] ", plain(&error.message)))?;
            let Some(answer @ ("end" | "keep")) = answer.as_deref() else {
                let hint = "add --end-tokens if the old password may be known to others, or --keep-tokens to keep programs running";
                return Err(Failure::usage(error.message).hint(hint));
            };
            end_tokens = Some(answer == "end");
            client.set_password(name, &request(end_tokens)).await?;
        }
        result => result?,
    }

    let tokens = if end_tokens == Some(true) { ", and revoked the other API tokens" } else { "" };
    context.out.say(&format!("changed the password of {name}{tokens}"));
    Ok(())
}

async fn delete(context: &Context, client: &Client, name: &str, yes: bool) -> Result<(), Failure> {
    // The user is read only for the warning, so most errors are left for the deletion to report. The exceptions are
    // denied access, because a wrong password would count twice toward a lockout, and an unavailable cluster (`tried`
    // lists the nodes that failed), because the command would time out twice.
    match client.user(name).await {
        Ok(user) if user.person.is_some() && !user.disabled => {
            warnings::warn("this person gets a new account at their next sign-in, unless they are disabled first");
        }
        Err(error) if error.is_denied() || !error.tried().is_empty() => return Err(error.into()),
        Ok(_) | Err(_) => {}
    }

    let question = format!("delete user {name} and their tokens?");
    context.client.send_confirmed(client, Request::delete_user(name), &question, yes).await?;
    context.out.say(&format!("deleted user {name}"));
    Ok(())
}

fn show(out: Output, user: &Response<User>) -> Result<(), Failure> {
    // A slave name such as `web-*` is matched literally if it was stored before the cluster supported patterns.
    if user.literal_slave {
        warnings::stored_literals(user.slave.iter());
    }
    if out.is_csv() {
        return out.one(&user.json, &COLUMNS);
    }

    oidc::warn_if_broad(&user.trust, &user.intended_trust, "repeat `user trust` with --broad");
    let sign_in = oidc::sign_in_lines(user);
    if user.lock_outs.len() >= LockOut::MAX_LISTED {
        out.say(&format!("note: at most {} lockouts are listed", LockOut::MAX_LISTED));
    }
    let lock_outs: String = user.lock_outs.iter().map(format_lock_out).collect();
    out.either(&user.json, || lines(&user.json, &COLUMNS) + &sign_in + &lock_outs)
}

fn first_password(file: Option<&Path>, is_random: bool) -> Result<Secret, Failure> {
    if is_random {
        return Ok(prompt::unknown_password());
    }
    prompt::new_secret(file, "password", "--new-password-file FILE, or --no-password")
}

async fn slave_id(client: &Client, slave: Option<String>) -> Result<Option<String>, Failure> {
    Ok(labels::slaves(client, slave.into_iter().collect()).await?.pop())
}

fn format_lock_out(lock: &LockOut) -> String {
    let address = format_cell(&lock.address, Kind::Plain);
    let since = format_cell(lock.since, Kind::ExactTime);
    let until = format_cell(lock.until, Kind::ExactTime);
    format!("locked out from {address} between {since} and {until}\n")
}

async fn show_rights(out: Output, client: &Client, name: Option<String>) -> Result<(), Failure> {
    let Some(name) = name else {
        let reply = Response::<Page<KnownRight>>::to(Request::rights(), client).await?;
        let is_shown = shown_vendors(out, client).await;
        return out.either(&reply.json, || rights_table(&reply.items, is_shown));
    };

    let reply = Response::<Rights>::to(Request::user_rights(&name), client).await?;
    let is_shown = shown_vendors(out, client).await;
    out.either(&reply.json, || format_rights(&reply, is_shown))
}

/// Returns a filter that accepts a vendor's dialect if that vendor's licenses are in use. A caller who may not list the
/// licenses sees all dialects.
async fn shown_vendors(out: Output, client: &Client) -> impl Fn(&str) -> bool {
    let licenses = if out.is_table() { client.licenses().await.ok() } else { None };
    move |dialect: &str| licenses.as_ref().is_none_or(|licenses| vendors::is_used(dialect, licenses))
}

/// Formats a user's permissions, one per line, followed by their names in each vendor's API.
fn format_rights(rights: &Rights, is_shown: impl Fn(&str) -> bool) -> String {
    let native: String = rights.rights.iter().map(|right| format!("{right}\n")).collect();

    let mut by_vendor = String::new();
    for (vendor, dialect) in rights.dialects.iter().filter(|(vendor, _)| is_shown(vendor)) {
        for (label, names) in [("privileges", &dialect.privileges), ("roles", &dialect.roles)] {
            by_vendor += &format!("{vendor:<8} {label:<10}  {}\n", format_cell(names, Kind::Plain));
        }
    }
    if by_vendor.is_empty() { native } else { format!("{native}\n{by_vendor}") }
}

/// Formats all permissions, with a column for each vendor's names.
fn rights_table(rights: &[KnownRight], is_shown: impl Fn(&str) -> bool) -> String {
    let shown: BTreeSet<&String> =
        rights.iter().flat_map(|right| right.dialects.keys()).filter(|vendor| is_shown(vendor)).collect();
    let heads: Vec<String> = shown.iter().map(|vendor| vendor.to_uppercase()).collect();
    let heads: Vec<&str> = std::iter::once("PERMISSION").chain(heads.iter().map(String::as_str)).collect();
    let row = |right: &KnownRight| -> Vec<String> {
        let names = shown.iter().map(|vendor| format_cell(right.dialects.get(*vendor), Kind::Plain));
        std::iter::once(right.name.clone()).chain(names).collect()
    };
    grid(&heads, rights.iter().map(row).collect(), &[])
}
