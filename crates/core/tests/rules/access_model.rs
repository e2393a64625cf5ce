//! A model of access over random histories of account commands, sign-ins and time.
//!
//! The model remembers what each provider has said and where each credential came from. It learns what a credential can
//! do by trying commands on a copy of the state.

use std::collections::{BTreeMap, BTreeSet};

use proptest::prelude::*;
use proptest::sample::select;
use proptest::strategy::ValueTree as _;
use proptest::test_runner::TestRunner;
use quartermaster_core::codec::sha256::sha256;
use quartermaster_core::domain::account::oidc::OidcCommand;
use quartermaster_core::domain::account::right::has_right;
use quartermaster_core::domain::account::user::{Actor, Credential, Right, TokenKind, UserCommand};
use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::engine::record::Outcome;
use quartermaster_core::domain::event::Event;
use quartermaster_core::domain::name::{Name, Set};
use quartermaster_core::domain::rules::Rules;
use quartermaster_core::domain::seat::SeatCommand;
use quartermaster_core::domain::seat::rules::{ChangeSeatRules, Principal};
use quartermaster_core::domain::state::{NEWEST_RULES, RULES_8, RULES_17, State};
use quartermaster_testkit::assert_durable;
use quartermaster_testkit::world::{DAY_MS, World, license, system};

use crate::access::{job_with, put_group};
use crate::oidc::{as_admin, create_user, disable, identity, link, links, login, oidc, person, rule, trust};
use crate::seat_outages::{checkout, is_done, with_seats};
use crate::seat_tokens::token_of;

type Word = &'static str;

const USERS: &[Word] = &["admin", "desk", "ci", "root", "ann", "ann", "bob"];
const PEOPLE: &[Word] = &["ann", "ann", "bob"];
const GROUPS: &[Word] = &["eng", "eng", "denied"];
const ROLES: &[Word] = &["admin", "worker", "helper"];
/// The provider's groups, and the values of a job's claim.
const VALUES: &[Word] = &["a", "b", "c"];

#[derive(Debug, Clone)]
enum Step {
    Person(Word, Vec<Word>),
    Job(Vec<Word>),
    Link(Word, Vec<Word>),
    Trust(Vec<Word>),
    /// An account command, from the help desk if true.
    Account(bool, Command),
    /// One of the known credentials takes a seat, creates a restricted token, or signs out.
    TakeSeat(usize),
    CreateToken(usize),
    Revoke(usize),
    Wait(u64),
}

fn account_command() -> impl Strategy<Value = Command> {
    (0..17, select(USERS), select(GROUPS), select(ROLES), any::<u8>()).prop_map(|(kind, user, group, role, number)| {
        let name = Name::from(user);
        let roles = Set::unit(Name::from(role));
        Command::User(match kind {
            0 => return create_user(user, role),
            1..=3 => return disable(user),
            4..=6 => UserCommand::DeleteUser { name },
            7 => UserCommand::EditUser { name, roles: Some(roles), disabled: Some(false), slave: None, source: None },
            8 => return put_group(group, role),
            9 => UserCommand::EditUserGroup { name: group.into(), add: Set::unit(name), remove: Set::new() },
            10 => UserCommand::EditUserGroup { name: group.into(), add: Set::new(), remove: Set::unit(name) },
            11 => UserCommand::DeleteUserGroup { name: group.into() },
            12 => UserCommand::PutRole {
                name: role.into(),
                rights: Right::ALL[usize::from(number % 3)..].iter().copied().collect(),
            },
            13 => UserCommand::ChangePassword { name, password: "$q".into(), ends_tokens: false },
            14 => return oidc(OidcCommand::Attach { user: name, identity: Box::new(identity("corp", user)) }),
            15 => UserCommand::ResetAdmin { request: [number; 32], name, password: "$r".into() },
            _ => UserCommand::DeleteRole { name: role.into() },
        })
    })
}

fn history() -> impl Strategy<Value = Vec<Step>> {
    let values = || proptest::sample::subsequence(VALUES, 0..=3);
    let step = prop_oneof![
        4 => (select(PEOPLE), values()).prop_map(|(name, groups)| Step::Person(name, groups)),
        2 => values().prop_map(Step::Job),
        2 => (select(GROUPS), values()).prop_map(|(group, values)| Step::Link(group, values)),
        2 => values().prop_map(Step::Trust),
        8 => (any::<bool>(), account_command()).prop_map(|(is_desk, command)| Step::Account(is_desk, command)),
        3 => any::<usize>().prop_map(Step::TakeSeat),
        1 => any::<usize>().prop_map(Step::CreateToken),
        1 => any::<usize>().prop_map(Step::Revoke),
        1 => select(&[DAY_MS / 24, DAY_MS, 40 * DAY_MS][..]).prop_map(Step::Wait),
    ];
    proptest::collection::vec(step, 10..50)
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Violation {
    AdmittedPersonChanged,
    AdmittedJobEnded,
    OutlivedSource,
    OutlivedGrant,
    SeatCannotBeKept,
    SeatTokenHasWrongRights,
    NoAdministrator,
    BanLifted,
    CanDeleteButNotDisable,
}

/// A token, and what the model knows about it.
#[derive(Clone)]
struct Known {
    actor: Actor,
    /// The end of its lifetime as it was issued.
    expires: u64,
    /// The values in a job's ID token.
    values: Option<Vec<Word>>,
    /// For a seat token, its seat and the index of the token that took it.
    seat: Option<(u64, Option<usize>)>,
}

struct Model {
    world: World,
    tokens: Vec<Known>,
    /// The groups that the provider last listed for each person.
    groups: BTreeMap<Word, Vec<Word>>,
    banned: BTreeSet<Name>,
    violations: BTreeSet<Violation>,
}

fn id_of(actor: &Actor) -> u64 {
    let Credential::Token { id, .. } = actor.credential else { unreachable!() };
    id
}

fn administrator(state: &State) -> Option<&Name> {
    let is_full = |name: &str| Right::ALL.into_iter().all(|right| has_right(state, name, right));
    state.accounts.users.iter().find(|(name, user)| !user.password.is_empty() && is_full(name)).map(|(name, _)| name)
}

fn is_linked(state: &State, group: &str, values: &[Word]) -> bool {
    values.iter().any(|value| state.accounts.oidc.links_of(group).contains(&link(value)))
}

impl Model {
    fn new(rules: Rules) -> Model {
        let mut world = with_seats(rules, 1_000);
        for (name, rights) in
            [("worker", [Right::TakeSeats, Right::InstallLicenses]), ("helper", [Right::ManageUsers, Right::View])]
        {
            as_admin(
                &mut world,
                Command::User(UserCommand::PutRole { name: name.into(), rights: rights.into_iter().collect() }),
            );
        }
        for group in GROUPS {
            as_admin(&mut world, put_group(group, "worker"));
        }
        let deny = Some(Set::unit(Principal::Group("denied".into())));
        let changes = Box::new(ChangeSeatRules { lease_ms: Some(366 * DAY_MS), deny, ..ChangeSeatRules::default() });
        for command in [
            Command::Seat(SeatCommand::SetRules { seat_type: "review".into(), changes, order: None }),
            create_user("desk", "helper"),
            create_user("ci", "worker"),
            trust("ci", &[rule("a"), rule("b")]),
            links("eng", &[link("a"), link("b")]),
        ] {
            as_admin(&mut world, command);
        }
        Model {
            world,
            tokens: Vec::new(),
            groups: BTreeMap::new(),
            banned: BTreeSet::new(),
            violations: BTreeSet::new(),
        }
    }

    fn state(&self) -> &State {
        &self.world.ledger.state
    }

    fn expect(&mut self, holds: bool, otherwise: Violation) {
        if !holds {
            self.violations.insert(otherwise);
        }
    }

    fn can(&self, actor: &Actor, command: Command) -> bool {
        let mut copy = World::empty();
        copy.now = self.world.now;
        copy.ledger.state = State { replies: Default::default(), ..self.state().clone() };
        is_done(&copy.run(actor.clone(), command))
    }

    fn exists(&self, token: &Known) -> bool {
        self.state().accounts.tokens.get(id_of(&token.actor)).is_some()
    }

    /// Remembers the token in an outcome, and returns whether there was one.
    fn remember(&mut self, outcome: &Outcome, values: Option<Vec<Word>>) -> bool {
        let Some(Event::TokenPut { token }) = outcome.events().last().cloned() else { return false };
        self.tokens.push(Known { actor: login(outcome), expires: token.expires.0, values, seat: None });
        true
    }

    fn run(&mut self, step: &Step, admin: Actor) {
        let pick = |number: &usize| {
            let index = number % (self.tokens.len() + 1);
            self.tokens.get(index).map_or((None, admin.clone()), |token| (Some(index), token.actor.clone()))
        };
        let unique = self.world.journal.len() as u64;
        match step {
            Step::Person(name, groups) => {
                let outcome = person(&mut self.world, name, name, groups);
                if self.remember(&outcome, None) {
                    self.groups.insert(name, groups.clone());
                    self.expect(!self.banned.contains(*name), Violation::BanLifted);
                } else if is_done(&outcome) {
                    self.groups.remove(name);
                }
            }
            Step::Job(values) => {
                let rules = self.state().accounts.oidc.rules_of("ci");
                let Some(matching) = values.iter().find(|value| rules.contains(&rule(value))) else { return };
                let outcome = job_with(&mut self.world, matching, values, &[]);
                self.remember(&outcome, Some(values.clone()));
            }
            Step::Link(group, values) => {
                _ = self.world.run(admin, links(group, &Vec::from_iter(values.iter().copied().map(link))))
            }
            Step::Trust(values) => {
                _ = self.world.run(admin, trust("ci", &Vec::from_iter(values.iter().copied().map(rule))))
            }
            Step::Account(is_desk, command) => {
                let has_desk = *is_desk && self.state().accounts.users.contains_key("desk");
                self.change_account(if has_desk { self.world.user("desk") } else { admin }, command);
            }
            Step::TakeSeat(number) => {
                let (source, actor) = pick(number);
                if is_done(&self.world.run(actor, Command::Seat(checkout(unique)))) {
                    let seat = self.state().seats.last;
                    let actor = token_of(&self.world, seat);
                    self.tokens.push(Known { actor, expires: u64::MAX, values: None, seat: Some((seat, source)) });
                }
            }
            Step::CreateToken(number) => {
                let (_, actor) = pick(number);
                let create = UserCommand::CreateToken {
                    user: actor.user.clone(),
                    hash: sha256(&[&unique.to_le_bytes()]),
                    kind: TokenKind::Restricted,
                    label: "".into(),
                    ttl_ms: 30 * DAY_MS,
                };
                let outcome = self.world.run(actor, Command::User(create));
                self.remember(&outcome, None);
            }
            Step::Revoke(number) => {
                let (Some(_), actor) = pick(number) else { return };
                self.world.run(admin, Command::User(UserCommand::RevokeToken { id: id_of(&actor) }));
            }
            Step::Wait(ms) => {
                self.world.now += ms;
                self.world.pass();
            }
        }
    }

    fn change_account(&mut self, actor: Actor, command: &Command) {
        let Command::User(change) = command else { unreachable!() };
        if let UserCommand::DeleteUser { name } = change {
            let is_consistent = !self.can(&actor, command.clone()) || self.can(&actor, disable(name));
            self.expect(is_consistent, Violation::CanDeleteButNotDisable);
        }
        let actor = if matches!(change, UserCommand::ResetAdmin { .. }) { system() } else { actor };
        self.world.run(actor, command.clone());

        // Only an enabled account that belongs to the person ends their ban.
        let accounts = self.state().accounts.clone();
        for name in PEOPLE {
            match accounts.users.get(*name).filter(|_| accounts.oidc.person(name).is_some()) {
                Some(user) if user.disabled => _ = self.banned.insert(Name::from(*name)),
                Some(_) => _ = self.banned.remove(*name),
                None => _ = self.groups.remove(name),
            }
        }
    }

    /// Membership is what seat rules deny or allow, so an unchanged membership means unchanged denials.
    fn check_people(&mut self, step: &Step, before: &State) {
        let edits_group =
            matches!(step, Step::Link(..) | Step::Account(_, Command::User(UserCommand::PutUserGroup { .. })));
        let after = self.state().clone();
        for (name, values) in self.groups.clone() {
            let tokens = |state: &State| state.accounts.tokens.of_user(&name.into()).count();
            let is_member =
                |state: &State, group: &str| state.accounts.user_groups.of_user(name).any(|its| its == group);
            let admitting: Vec<_> = GROUPS.iter().filter(|group| is_linked(&after, group, &values)).collect();

            self.expect(!admitting.is_empty() || tokens(&after) == 0, Violation::OutlivedGrant);
            for group in admitting.into_iter().filter(|_| edits_group) {
                let is_unchanged =
                    is_member(before, group) == is_member(&after, group) && tokens(before) == tokens(&after);
                self.expect(is_unchanged, Violation::AdmittedPersonChanged);
            }
        }
    }

    fn check_token(&mut self, token: &Known, step: &Step, before: &State) {
        if let (Step::Trust(trusted), Some(values)) = (step, &token.values) {
            let existed = before.accounts.tokens.get(id_of(&token.actor)).is_some();
            let is_admitted = values.iter().any(|value| trusted.contains(value));
            self.expect(!(existed && is_admitted) || self.exists(token), Violation::AdmittedJobEnded);
            self.expect(is_admitted || !self.exists(token), Violation::OutlivedGrant);
        }
        if !self.exists(token) {
            return;
        }

        let user = &token.actor.user;
        let has_powers =
            self.can(&token.actor, Command::InstallLicense { license: Box::new(license("probe", 1)), replaced: None });
        let source = token.seat.and_then(|(_, source)| source).map_or(token, |index| &self.tokens[index]);
        let is_source_alive = self.exists(source) && source.expires > self.world.now;
        self.expect(is_source_alive || !has_powers, Violation::OutlivedSource);

        let Some((id, source)) = token.seat else { return };
        let can_keep = self.can(&token.actor, Command::Seat(SeatCommand::Heartbeat { id }))
            && self.can(&token.actor, Command::Seat(SeatCommand::Return { id, ending: None }));
        self.expect(can_keep == has_right(self.state(), user, Right::TakeSeats), Violation::SeatCannotBeKept);
        if source.is_none() && self.state().accounts.oidc.person(user).is_none() {
            let had_powers = self.state().rules < RULES_17 && has_right(self.state(), user, Right::InstallLicenses);
            self.expect(has_powers == had_powers, Violation::SeatTokenHasWrongRights);
        }
    }
}

fn violations(rules: Rules, history: &[Step]) -> BTreeSet<Violation> {
    let mut model = Model::new(rules);
    for step in history {
        let before = model.state().clone();
        let Some(admin) = administrator(&before) else { break };
        model.run(step, model.world.user(admin));

        model.expect(administrator(model.state()).is_some(), Violation::NoAdministrator);
        model.check_people(step, &before);
        for token in model.tokens.clone() {
            model.check_token(&token, step, &before);
        }
    }

    assert_durable(model.state(), &model.world.journal);
    model.violations
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 100, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn access_follows_the_model(history in history()) {
        prop_assert_eq!(violations(NEWEST_RULES, &history), BTreeSet::new());
    }
}

#[test]
fn the_model_finds_each_fault_of_rules_8() {
    use Violation::*;
    let expected = [
        AdmittedPersonChanged,
        AdmittedJobEnded,
        OutlivedSource,
        OutlivedGrant,
        NoAdministrator,
        BanLifted,
        CanDeleteButNotDisable,
    ];
    let mut runner = TestRunner::deterministic();
    let mut found = BTreeSet::new();
    for _ in 0..500 {
        if found.len() < expected.len() {
            found.extend(violations(RULES_8, &history().new_tree(&mut runner).unwrap().current()));
        }
    }
    assert_eq!(found, BTreeSet::from(expected));
}
