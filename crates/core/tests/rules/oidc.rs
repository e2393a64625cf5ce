//! Trust rules, group links, and signing in with an ID token.

use std::assert_matches;

use quartermaster_core::codec::sha256::sha256;
use quartermaster_core::domain::account::MAX_TOKENS_PER_USER;
use quartermaster_core::domain::account::oidc::sign_in::{Holder, MAX_JOB_LOGINS_PER_USER, SignIn};
use quartermaster_core::domain::account::oidc::{
    Fingerprint, GroupLink, Identity, MAX_PERSONAL_TOKEN_MS, OidcCommand, OidcEvent, OidcRefusal, TrustRule, Voucher,
};
use quartermaster_core::domain::account::right::has_right;
use quartermaster_core::domain::account::user::{Actor, Credential, Right, Token, TokenKind, UserCommand};
use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::engine::record::Outcome;
use quartermaster_core::domain::event::Event;
use quartermaster_core::domain::name::{Name, Set};
use quartermaster_core::domain::refusal::Refusal;
use quartermaster_core::domain::state::{NEWEST_RULES, RULES_7};
use quartermaster_core::domain::version::{Condition, Conditional};
use quartermaster_testkit::assert_durable;
use quartermaster_testkit::world::{DAY_MS, World, system};

use crate::seat_outages::{checkout, is_done, with_seats};

pub(crate) fn rule(project: &str) -> TrustRule {
    TrustRule { provider: "ci".into(), claims: [("project_id".into(), project.into())].into() }
}

pub(crate) fn link(group: &str) -> GroupLink {
    GroupLink { provider: "corp".into(), group: group.into() }
}

pub(crate) fn identity(provider: &str, subject: &str) -> Identity {
    Identity {
        provider: provider.into(),
        issuer: format!("https://{provider}.example").into(),
        subject: subject.into(),
    }
}

pub(crate) fn oidc(command: OidcCommand) -> Command {
    Command::User(UserCommand::Oidc(command))
}

pub(crate) fn trust(user: &str, rules: &[TrustRule]) -> Command {
    oidc(OidcCommand::SetTrust { user: user.into(), rules: rules.to_vec(), intended: None })
}

pub(crate) fn links(group: &str, links: &[GroupLink]) -> Command {
    oidc(OidcCommand::SetLinks { group: group.into(), links: links.to_vec() })
}

pub(crate) fn create_user(name: &str, role: &str) -> Command {
    let roles = Set::unit(role.into());
    Command::User(UserCommand::CreateUser {
        name: name.into(),
        password: "$p".into(),
        roles,
        slave: None,
        source: None,
    })
}

fn create_token(user: &str, kind: TokenKind, ttl_ms: u64) -> Command {
    Command::User(UserCommand::CreateToken { user: user.into(), hash: [9; 32], kind, label: "".into(), ttl_ms })
}

fn set_password(user: &str) -> Command {
    Command::User(UserCommand::ChangePassword { name: user.into(), password: "$q".into(), ends_tokens: false })
}

pub(crate) fn disable(user: &str) -> Command {
    Command::User(UserCommand::EditUser {
        name: user.into(),
        roles: None,
        disabled: Some(true),
        slave: None,
        source: None,
    })
}

pub(crate) fn refused(refusal: OidcRefusal) -> Outcome {
    Outcome::Refused(refusal.into())
}

pub(crate) fn as_admin(world: &mut World, command: Command) {
    let outcome = world.run(world.admin(), command);
    assert!(is_done(&outcome), "{outcome:?}");
}

/// A user `batch` that trusts project 42, and the groups `admins` and `viewers`, which are linked to `a` and `v`.
fn world() -> World {
    let mut world = with_seats(NEWEST_RULES, 1);
    as_admin(&mut world, create_user("batch", "seat_holder"));
    as_admin(&mut world, trust("batch", &[rule("42")]));
    for (name, role, group) in [("admins", "admin", "a"), ("viewers", "viewer", "v")] {
        let put = UserCommand::PutUserGroup { name: name.into(), roles: Set::unit(role.into()), members: Set::new() };
        as_admin(&mut world, Command::User(put));
        as_admin(&mut world, links(name, &[link(group)]));
    }
    world
}

pub(crate) fn sign_in(world: &mut World, user: &str, identity: Identity, holder: Holder) -> Outcome {
    let hash = sha256(&[&world.journal.len().to_be_bytes()]);
    let actor = Actor { user: user.into(), credential: Credential::IdToken };
    world.run(actor, oidc(OidcCommand::SignIn(Box::new(SignIn { identity, holder, hash }))))
}

fn job(world: &mut World, user: &str, project: &str) -> Outcome {
    sign_in(world, user, identity("ci", "job"), Holder::Job(rule(project)))
}

pub(crate) fn person(world: &mut World, user: &str, subject: &str, groups: &[&str]) -> Outcome {
    sign_in(world, user, identity("corp", subject), Holder::Person(groups.iter().copied().map(Name::from).collect()))
}

/// Returns the actor of the login that a sign-in created.
pub(crate) fn login(outcome: &Outcome) -> Actor {
    let Some(Event::TokenPut { token }) = outcome.events().last().cloned() else { panic!("no login: {outcome:?}") };
    Actor { user: token.user, credential: Credential::Token { id: token.id, version: 1 } }
}

fn is_alive(world: &World, actor: &Actor) -> bool {
    matches!(actor.credential, Credential::Token { id, .. } if world.ledger.state.accounts.tokens.get(id).is_some())
}

fn groups_of(world: &World, user: &str) -> Vec<String> {
    world.ledger.state.accounts.user_groups.of_user(user).map(ToString::to_string).collect()
}

pub(crate) fn sample_events() -> [Event; 11] {
    let (user, identity) = (Name::from("ann"), identity("corp", "7"));
    let (hash, kind, created) = ([3; 32], TokenKind::Job, Default::default());
    let token =
        Token { id: 5, version: 1, user: user.clone(), hash, kind, label: "ci".into(), created, expires: created };
    [
        OidcEvent::TrustSet { user: user.clone(), rules: vec![rule("42")] }.into(),
        OidcEvent::LinksSet { group: "team".into(), links: vec![link("a")] }.into(),
        OidcEvent::PersonSet { user: user.clone(), identity: Some(identity.clone()) }.into(),
        OidcEvent::TrustMarked { user: user.clone(), rules: vec![rule("42")] }.into(),
        OidcEvent::Vouched { user: user.clone(), voucher: Voucher { at: created, groups: Vec::new() } }.into(),
        OidcEvent::Banned { user: user.clone(), identity: identity.clone() }.into(),
        OidcEvent::PeopleMoved { from: "old".into(), provider: "corp".into(), issuer: "new".into() }.into(),
        OidcEvent::JobAdmitted {
            user: user.clone(),
            token: 5,
            claims: vec![Fingerprint::of_claim("ci", "project_id", "42")],
            seat_types: vec!["sim".into()],
        }
        .into(),
        OidcEvent::LoginLapsed { user: user.clone(), token: 5, until: created }.into(),
        OidcEvent::SignedIn { user, identity }.into(),
        Event::TokenPut { token },
    ]
}

pub(crate) fn sample_commands() -> Vec<Command> {
    let sign_in =
        |holder| oidc(OidcCommand::SignIn(Box::new(SignIn { identity: identity("ci", "7"), holder, hash: [3; 32] })));
    let [job, person] = [Holder::Job(rule("42")), Holder::Person(vec!["a".into()])].map(sign_in);
    vec![trust("ann", &[rule("42")]), links("team", &[link("a")]), job, person]
}

#[test]
fn a_job_signs_in_only_by_a_rule_of_an_enabled_user() {
    let mut world = world();
    assert!(is_done(&job(&mut world, "batch", "42")));
    let not_trusted = |user: &str| refused(OidcRefusal::NotTrusted { user: user.into() });
    assert_eq!(job(&mut world, "batch", "43"), not_trusted("batch"));
    assert_eq!(job(&mut world, "admin", "42"), not_trusted("admin"));
    assert_eq!(sign_in(&mut world, "batch", identity("other", "job"), Holder::Job(rule("42"))), not_trusted("batch"));
    as_admin(&mut world, disable("batch"));
    assert_eq!(job(&mut world, "batch", "42"), not_trusted("batch"));
    // A later user of the same name inherits nothing.
    as_admin(&mut world, Command::User(UserCommand::DeleteUser { name: "batch".into() }));
    as_admin(&mut world, create_user("batch", "admin"));
    assert_eq!(job(&mut world, "batch", "42"), not_trusted("batch"));
}

#[test]
fn an_id_token_only_signs_in_and_nothing_else_does() {
    let mut world = world();
    let id_token = Actor { user: "admin".into(), credential: Credential::IdToken };
    assert_eq!(world.run(id_token, create_user("eve", "admin")), Outcome::Refused(Refusal::CredentialStale));
    for actor in [world.admin(), world.user("batch"), system()] {
        let outcome = world.run(actor, sample_commands().swap_remove(2));
        assert_matches!(outcome, Outcome::Refused(Refusal::NotAllowed { .. }));
    }
    assert_eq!(job(&mut with_seats(RULES_7, 1), "admin", "42"), Outcome::Refused(Refusal::CredentialStale));
}

#[test]
fn a_rule_needs_a_claim_that_tells_jobs_apart() {
    let mut world = world();
    for names in [&[][..], &["iss"], &["aud", "/iss"]] {
        let claims = names.iter().map(|name| (Name::from(*name), Name::from("x"))).collect();
        let command = trust("batch", &[TrustRule { provider: "ci".into(), claims }]);
        assert_eq!(world.run(world.admin(), command), refused(OidcRefusal::NoClaims));
    }
    assert_matches!(
        world.run(world.admin(), trust("batch", &[rule("")])),
        Outcome::Refused(Refusal::OutOfRange { .. })
    );
}

#[test]
fn nobody_admits_others_to_rights_that_they_lack() {
    let mut world = world();
    let rights = Set::unit(Right::ManageUsers);
    as_admin(&mut world, Command::User(UserCommand::PutRole { name: "desk".into(), rights }));
    as_admin(&mut world, create_user("desk", "desk"));
    for command in [trust("admin", &[rule("1")]), trust("batch", &[]), links("viewers", &[link("everybody")])] {
        let outcome = world.run(world.user("desk"), command.clone());
        assert_matches!(outcome, Outcome::Refused(Refusal::RightBeyondOwn { .. }));
        let outcome = world.run(world.user("batch"), command);
        assert_eq!(outcome, Outcome::Refused(Refusal::NotAllowed { needs: Right::ManageUsers }));
    }
    assert!(is_done(&world.run(world.user("desk"), trust("desk", &[rule("1")]))));
}

#[test]
fn the_login_of_a_job_takes_seats_but_creates_no_credential() {
    let mut world = world();
    as_admin(&mut world, trust("admin", &[rule("1")]));
    let actor = login(&job(&mut world, "admin", "1"));
    let more = trust("admin", &[rule("1"), rule("2")]);
    for command in [
        create_token("admin", TokenKind::Api, DAY_MS),
        create_token("admin", TokenKind::Session, DAY_MS),
        set_password("admin"),
        create_user("eve", "admin"),
        links("admins", &[link("everybody")]),
        more.clone(),
        Command::Conditional(Box::new(Conditional { condition: Condition::Exists, command: more })),
    ] {
        assert_eq!(world.run(actor.clone(), command), Outcome::Refused(Refusal::RestrictedToken));
    }
    assert!(is_done(&world.run(actor.clone(), Command::Seat(checkout(1)))));
    assert!(is_done(&world.run(actor, trust("batch", &[]))), "it may take access away");
}

#[test]
fn removing_a_rule_ends_only_the_logins_that_it_admitted() {
    let mut world = world();
    as_admin(&mut world, trust("batch", &[rule("42"), rule("43")]));
    let [removed, kept] = ["42", "43"].map(|project| login(&job(&mut world, "batch", project)));
    as_admin(&mut world, trust("batch", &[rule("43")]));
    assert_eq!((is_alive(&world, &removed), is_alive(&world, &kept)), (false, true));
}

#[test]
fn the_logins_of_jobs_have_a_limit_of_their_own() {
    let mut world = world();
    let first = login(&job(&mut world, "batch", "42"));
    for _ in 0..2 * MAX_TOKENS_PER_USER {
        assert!(is_done(&job(&mut world, "batch", "42")));
    }
    as_admin(&mut world, create_token("batch", TokenKind::Api, DAY_MS));
    assert!(is_alive(&world, &first));
    assert!(world.ledger.state.fair_use.spent("batch").audit_bytes > 0, "they count towards the account's limits");

    let tokens = &mut world.ledger.state.accounts.tokens;
    let sample = tokens.of_user(&"batch".into()).next().cloned().expect("a login");
    for id in tokens.job_logins_of(&sample.user)..MAX_JOB_LOGINS_PER_USER {
        tokens.insert(Token {
            id: (1 << 20) + id as u64,
            hash: sha256(&[b"more", &id.to_be_bytes()]),
            ..sample.clone()
        });
    }
    assert!(is_done(&job(&mut world, "batch", "42")));
    assert!(!is_alive(&world, &first));
    assert_eq!(world.ledger.state.accounts.tokens.job_logins_of(&sample.user), MAX_JOB_LOGINS_PER_USER);
}

#[test]
fn each_sign_in_sets_the_linked_groups_of_a_person() {
    let mut world = world();
    assert_eq!(person(&mut world, "jane", "7", &["other"]), refused(OidcRefusal::NoLinkedGroup));
    assert!(!world.ledger.state.accounts.users.contains_key("jane"));
    let first = login(&person(&mut world, "jane", "7", &["a", "v"]));
    let by_hand =
        UserCommand::PutUserGroup { name: "lab".into(), roles: Set::new(), members: Set::unit("jane".into()) };
    as_admin(&mut world, Command::User(by_hand));
    assert_eq!(groups_of(&world, "jane"), ["admins", "lab", "viewers"]);
    login(&person(&mut world, "jane", "7", &["v"]));
    assert_eq!(groups_of(&world, "jane"), ["lab", "viewers"]);
    assert!(is_alive(&world, &first) && !has_right(&world.ledger.state, "jane", Right::ManageUsers));

    assert!(is_done(&person(&mut world, "jane", "7", &[])));
    assert_eq!(groups_of(&world, "jane"), ["lab"]);
    assert_eq!(world.ledger.state.accounts.tokens.of_user(&"jane".into()).count(), 0);
    assert_eq!(person(&mut world, "jane", "7", &[]), refused(OidcRefusal::NoLinkedGroup));
}

#[test]
fn removing_a_link_removes_its_people_but_not_other_members() {
    let mut world = world();
    login(&person(&mut world, "jane", "7", &["a"]));
    let add = UserCommand::EditUserGroup { name: "admins".into(), add: Set::unit("batch".into()), remove: Set::new() };
    as_admin(&mut world, Command::User(add));
    as_admin(&mut world, links("admins", &[]));
    assert_eq!((groups_of(&world, "jane").len(), groups_of(&world, "batch").len()), (0, 1));
}

#[test]
fn a_person_never_takes_over_an_account() {
    let mut world = world();
    login(&person(&mut world, "jane", "7", &["v"]));
    for name in ["admin", "jane"] {
        assert_eq!(person(&mut world, name, "8", &["v"]), refused(OidcRefusal::NameInUse { user: name.into() }));
    }
    assert_eq!(person(&mut world, "admin", "7", &["v"]), refused(OidcRefusal::NotTrusted { user: "admin".into() }));
    let elsewhere = Identity { issuer: "https://other.example".into(), ..identity("corp", "7") };
    let outcome = sign_in(&mut world, "jane", elsewhere, Holder::Person(vec!["v".into()]));
    assert_eq!(outcome, refused(OidcRefusal::NameInUse { user: "jane".into() }));
    assert_matches!(person(&mut world, "system", "9", &["v"]), Outcome::Refused(Refusal::BadName { .. }));
    as_admin(&mut world, disable("jane"));
    assert_eq!(person(&mut world, "jane", "7", &["v"]), refused(OidcRefusal::NotTrusted { user: "jane".into() }));
}

#[test]
fn a_person_gets_no_credential_that_outlasts_thirty_days() {
    let mut world = world();
    let jane = login(&person(&mut world, "jane", "7", &["a"]));
    for actor in [jane.clone(), world.admin()] {
        let kinds = [TokenKind::Api, TokenKind::Session, TokenKind::Renewing { ttl_ms: DAY_MS }];
        let [api, session, renewing] = kinds.map(|kind| create_token("jane", kind, DAY_MS));
        for command in [set_password("jane"), trust("jane", &[rule("1")]), api, session, renewing] {
            assert_eq!(
                world.run(actor.clone(), command),
                refused(OidcRefusal::PersonalAccount { user: "jane".into() })
            );
        }
        let outcome = world.run(actor, create_token("jane", TokenKind::Restricted, MAX_PERSONAL_TOKEN_MS + 1));
        assert_matches!(outcome, Outcome::Refused(Refusal::OutOfRange { .. }));
    }
    assert!(is_done(&world.run(jane, create_token("jane", TokenKind::Restricted, 30 * DAY_MS))));
}

#[test]
fn the_last_administrator_with_a_password_stays() {
    let mut world = world();
    let jane = login(&person(&mut world, "jane", "7", &["a"]));
    for command in [disable("admin"), Command::User(UserCommand::DeleteUser { name: "admin".into() })] {
        assert_eq!(world.run(jane.clone(), command), refused(OidcRefusal::LastPassword { user: "admin".into() }));
    }
    assert!(is_done(&world.run(jane.clone(), create_user("rescue", "admin"))));
    assert!(is_done(&world.run(jane, disable("admin"))));
}

#[test]
fn resetting_an_administrator_ends_all_access_by_id_token() {
    let mut world = world();
    login(&person(&mut world, "jane", "7", &["v"]));
    for (request, name) in [([1; 32], "jane"), ([2; 32], "batch")] {
        let reset = UserCommand::ResetAdmin { request, name: name.into(), password: "$q".into() };
        assert!(is_done(&world.run(system(), Command::User(reset))));
    }
    assert!(!is_done(&person(&mut world, "jane", "7", &["v"])) && !is_done(&job(&mut world, "batch", "42")));
}

#[test]
fn a_checkpoint_keeps_rules_links_people_and_logins() {
    let mut world = world();
    login(&person(&mut world, "jane", "7", &["v"]));
    login(&job(&mut world, "batch", "42"));
    assert_durable(&world.ledger.state, &world.journal);
}
