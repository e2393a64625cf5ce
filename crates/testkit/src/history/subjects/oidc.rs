//! Jobs and people who sign in with OpenID Connect.

use quartermaster_core::domain::account::oidc::sign_in::{Holder, SignIn};
use quartermaster_core::domain::account::oidc::{Fingerprint, GroupLink, Identity, OidcCommand, TrustRule};
use quartermaster_core::domain::account::user::{TokenKind, UserCommand};
use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::fair_use::repeats::MAX_REPEATS;
use quartermaster_core::domain::name::{Name, Set};

use super::{accounts, seats};
use crate::history::author::{Action, Author, HOUR_MS};
use crate::history::{USERS, Who};

const ISSUERS: &[&str] = &["https://id.example", "https://id.example", "https://id.example", "https://new.example"];
/// The claims of every job's token. A rule with only the second is broad.
const CLAIMS: [(&str, &str); 2] = [("project_path", "chips/sim"), ("ref", "main")];
/// The positions in [`USERS`] of those who have no account until they sign in.
const PEOPLE: [usize; 2] = [4, 5];

pub(super) const ACTIONS: &[(usize, Action)] = &[
    (5, set_trust),
    (4, |a| {
        a.administer(command(OidcCommand::SetLinks {
            group: a.name(accounts::GROUPS),
            links: a.several(0..3, || link(a)),
        }))
    }),
    (8, |a| sign_in_job(a, a.pick(&[0, 0, 1]))),
    (8, |a| sign_in_person(a, a.pick(&PEOPLE), a.several(0..4, || a.name(&["staff", "staff", "guests"])))),
    (2, attach),
    (2, |a| {
        a.administer(command(OidcCommand::MovePeople {
            from: a.name(ISSUERS),
            provider: "sso".into(),
            issuer: a.name(ISSUERS),
        }))
    }),
    (2, outlive_login),
    (2, ban),
    (1, be_refused_all_day),
];

pub(super) fn prepare(a: &mut Author) {
    let roles = Set::unit("seat_holder".into());
    a.send(Who::Admin, Command::User(UserCommand::PutUserGroup { name: "crew".into(), roles, members: Set::new() }));

    let links = vec![GroupLink { provider: "sso".into(), group: "staff".into() }];
    a.send(Who::Admin, command(OidcCommand::SetLinks { group: "crew".into(), links }));
    let rules = CLAIMS.map(rule).to_vec();
    a.send(Who::Admin, command(OidcCommand::SetTrust { user: "ann".into(), rules, intended: None }));
}

fn command(command: OidcCommand) -> Command {
    Command::User(UserCommand::Oidc(command))
}

fn rule((name, value): (&str, &str)) -> TrustRule {
    TrustRule { provider: "ci".into(), claims: [(name.into(), value.into())].into() }
}

fn link(a: &Author) -> GroupLink {
    GroupLink { provider: "sso".into(), group: a.name(&["staff", "staff", "guests"]) }
}

fn identity(a: &Author, provider: &str, subject: &str) -> Identity {
    Identity { provider: provider.into(), issuer: a.name(ISSUERS), subject: subject.into() }
}

fn set_trust(a: &mut Author) {
    let rules = || a.several(0..4, || rule(a.pick(&CLAIMS)));
    let set = OidcCommand::SetTrust {
        user: a.name(&["ann", "ann", "bob", "eve"]),
        rules: rules(),
        intended: a.maybe(40, rules),
    };
    a.administer(command(set));
}

fn sign_in(a: &Author, identity: Identity, holder: Holder) -> Command {
    command(OidcCommand::SignIn(Box::new(SignIn { identity, holder, hash: a.secret() })))
}

fn sign_in_job(a: &mut Author, user: usize) {
    let rule = rule(a.pick(&CLAIMS));
    let holder = if a.chance(40) {
        Holder::Job(rule)
    } else {
        let claims = CLAIMS.map(|(name, value)| Fingerprint::of_claim("ci", name, value)).to_vec();
        Holder::DescribedJob { rule, claims, seat_types: a.several(0..2, || seats::seat_type(a)) }
    };
    a.ask(Who::IdToken(user), sign_in(a, identity(a, "ci", "job"), holder));
}

fn sign_in_person(a: &mut Author, user: usize, groups: Vec<Name>) {
    a.ask(Who::IdToken(user), sign_in(a, identity(a, "sso", USERS[user]), Holder::Person(groups)));
}

fn attach(a: &mut Author) {
    let identity = Box::new(identity(a, "sso", a.pick(&["bob", "eve"])));
    a.administer(command(OidcCommand::Attach { user: a.name(&["bob", "bob", "ann", "eve"]), identity }));
}

/// Lets a job ask for a seat, and again after its login has expired.
fn outlive_login(a: &mut Author) {
    sign_in_job(a, 0);
    a.settle();

    let logins = a.state().accounts.tokens.by_id().values().filter(|token| token.kind == TokenKind::Job);
    let Some(login) = logins.map(|token| Who::Token(token.id)).next_back() else { return };
    a.send(login, seats::checkout(a, Some("review".into())));
    a.wait(13 * HOUR_MS);
    a.send(login, seats::checkout(a, Some("review".into())));
}

/// Disables and deletes a person, who then tries to return.
fn ban(a: &mut Author) {
    let person = a.pick(&PEOPLE);
    let name = Name::from(USERS[person]);
    sign_in_person(a, person, vec!["staff".into()]);

    let disable =
        UserCommand::EditUser { name: name.clone(), roles: None, disabled: Some(true), slave: None, source: None };
    a.send(Who::Admin, Command::User(disable));
    a.send(Who::Admin, Command::User(UserCommand::DeleteUser { name }));
    sign_in_person(a, person, vec!["staff".into()]);
}

/// Repeats two refused requests until their records are only counted.
fn be_refused_all_day(a: &mut Author) {
    // This scene is long, so a history has it at most once.
    if a.intent_count() > MAX_REPEATS as usize {
        return;
    }

    for _ in 0..MAX_REPEATS + 4 {
        let holder = a.pick(&[Holder::Person(Vec::new()), Holder::Job(rule(("ref", "x")))]);
        let identity = Identity { provider: "ci".into(), issuer: "i".into(), subject: "s".into() };
        a.send(Who::IdToken(2), sign_in(a, identity, holder));
    }
    a.wait_days(1);
}
