//! Reads the cluster's current configuration into the types of the configuration file.
//!
//! `config export` prints the result, and `config apply` compares it with a file to plan its changes.

use std::collections::{BTreeMap, BTreeSet};

use quartermaster_client::{Client, Request, types};
use quartermaster_core::domain::account::MAX_TOKENS_PER_USER;
use quartermaster_core::domain::license::License;
use quartermaster_core::domain::license::stack::POOLABLE_GROUP;
use quartermaster_core::domain::pool::AUTOMATIC_PREFIX;
use quartermaster_core::domain::rules::Rules;
use quartermaster_core::domain::seat::rules::SeatRules;
use quartermaster_core::domain::time::Moment;

use super::file::{Config, Key, Pool, Role, SeatType, User, UserGroup};
use super::step::Kind;
use super::values::{Allowed, Names, Quota, Span};
use crate::Failure;

/// The versions of objects, by kind and name, for conditional writes.
pub(super) type Etags = BTreeMap<(Kind, String), String>;

/// Everything that planning needs to know about the cluster and the caller.
#[derive(Debug, Clone, Default)]
pub(super) struct ClusterState {
    /// Every object that can be changed, with all its fields.
    pub(super) config: Config,
    pub(super) etags: Etags,
    pub(super) caller: String,
    /// The caller's rights.
    pub(super) rights: Names,
    /// True if the caller uses a token that cannot create users. Only known if accounts were read.
    pub(super) is_restricted: bool,
    /// The cluster's rules version, under which the plan is checked.
    pub(super) rules: Rules,
    /// The cluster time.
    pub(super) now: Moment,
    /// The number of accounts that the valid licenses allow, if any license limits it.
    pub(super) licensed_accounts: Option<u64>,
    /// Today's bytes of the pools that have usage.
    pub(super) used_pools: BTreeMap<String, u64>,
    /// By pool or user, the slave names that end in `*` but were entered before the cluster supported patterns.
    pub(super) literals: BTreeMap<(Kind, String), Names>,
    /// The accounts of people who sign in through an OpenID Connect provider.
    pub(super) people: BTreeMap<String, types::OidcIdentity>,
    pub(super) keys: Vec<types::Key>,
    pub(super) licenses: Vec<types::License>,
    pub(super) builtin_roles: BTreeMap<String, Names>,
    /// The pools that a license defines, and that cannot be changed.
    pub(super) fixed_pools: Names,
    /// The quota of each stack in which pools can be created.
    pub(super) stacks: BTreeMap<String, u64>,
    /// The number of seats of each type.
    pub(super) seats: BTreeMap<String, u64>,
}

impl ClusterState {
    /// Reads the cluster. Accounts are optional, because reading them requires the right `manage_users`.
    pub(super) async fn read(client: &Client, with_accounts: bool) -> Result<ClusterState, Failure> {
        let identity = client.whoami().await?;
        let cluster = client.cluster().await?;
        let licenses = client.licenses().await?;
        let mut current = ClusterState {
            caller: identity.username,
            rights: Names::from_iter(identity.rights),
            rules: Rules::new(cluster.rules),
            now: Moment(cluster.time.millis()),
            keys: client.issuer_keys().await?,
            licensed_accounts: licensed_accounts(&licenses),
            licenses,
            ..ClusterState::default()
        };

        let trusted = current.keys.iter().filter(|key| key.distrusted_since.is_none());
        current.config.keys =
            trusted.map(|key| Key::Inline { label: key.label.clone(), public_key: key.public_key.clone() }).collect();

        let mut settings = client.settings().await?;
        current.record_etag(Kind::Settings, "", settings.etag.take());
        current.config.settings = settings.into();

        if with_accounts {
            current.read_accounts(client).await?;
            if let Some(id) = identity.token_id {
                let own_tokens = Request::tokens().query("user", &current.caller).query("limit", MAX_TOKENS_PER_USER);
                let tokens: types::Page<types::Token> = client.send(own_tokens).await?.read()?;
                current.is_restricted = tokens.items.iter().any(|token| token.id == id && token.restricted);
            }
        }

        current.read_pools(client).await?;
        current.read_seat_types(client).await?;
        Ok(current)
    }

    async fn read_seat_types(&mut self, client: &Client) -> Result<(), Failure> {
        let mut seat_types = BTreeMap::new();
        for listed in client.seat_types().await? {
            let details = client.seat_type(&listed.product).await?;

            let mut seat_type = details.rules.map_or_else(new_seat_type, seat_type_from_rules);
            let reserved = details.reservations.into_iter().flatten();
            seat_type.reserve = Some(reserved.map(|reservation| (reservation.principal, reservation.seats)).collect());
            seat_type.limits =
                details.limits.map(|limits| limits.into_iter().map(|limit| (limit.principal, limit.tokens)).collect());
            if let Some(types::SeatBinding { source, feature, spare, reservations, .. }) = details.binding {
                seat_type.server_reservations = Some(reservations).filter(|names| !names.is_empty());
                seat_type.source = Some(source);
                seat_type.feature = Some(feature);
                seat_type.spare = Some(spare);
            }

            self.record_etag(Kind::Seats, &details.product, details.etag);
            self.seats.insert(details.product.clone(), details.count);
            seat_types.insert(details.product, seat_type);
        }
        self.config.seats = Some(seat_types);
        Ok(())
    }

    fn record_etag(&mut self, kind: Kind, name: &str, etag: Option<String>) {
        if let Some(etag) = etag {
            self.etags.insert((kind, name.to_owned()), etag);
        }
    }

    fn record_literals(&mut self, kind: Kind, name: &str, literals: Names) {
        if !literals.is_empty() {
            self.literals.insert((kind, name.to_owned()), literals);
        }
    }

    /// Returns a slave name of a pool or user as a plan shows it. An old `web-*` that is not a pattern becomes
    /// `web-* (literal)`. It then differs from `web-*` in the file, so the plan writes it again, which makes it a
    /// pattern.
    pub(super) fn slave_in_plan(&self, kind: Kind, name: &str, slave: &str) -> String {
        let is_literal = self.literals.get(&(kind, name.to_owned())).is_some_and(|literals| literals.contains(slave));
        if is_literal { format!("{slave} (literal)") } else { slave.to_owned() }
    }

    async fn read_accounts(&mut self, client: &Client) -> Result<(), Failure> {
        let mut roles = BTreeMap::new();
        for role in client.roles().await? {
            self.record_etag(Kind::Roles, &role.name, role.etag);
            if role.builtin {
                self.builtin_roles.insert(role.name, Names::from_iter(role.rights));
            } else {
                roles.insert(role.name, Role { rights: Names::from_iter(role.rights) });
            }
        }

        // The groups start without members, which are filled in from the users below. Their etags are thus read first,
        // so a change of members in between makes a later write fail instead of being overwritten.
        let mut groups: BTreeMap<String, UserGroup> = BTreeMap::new();
        for group in client.user_groups().await? {
            self.record_etag(Kind::UserGroups, &group.name, group.etag);
            groups.insert(
                group.name,
                UserGroup {
                    roles: Some(Names::from_iter(group.roles)),
                    members: Some(Names::new()),
                    links: Some(BTreeSet::from_iter(group.links)),
                },
            );
        }

        let mut users = BTreeMap::new();
        for user in client.users().await? {
            self.record_etag(Kind::Users, &user.name, user.etag);
            if user.literal_slave {
                self.record_literals(Kind::Users, &user.name, user.slave.iter().cloned().collect());
            }
            for name in &user.groups {
                if let Some(group) = groups.get_mut(name) {
                    group.members.get_or_insert_default().insert(user.name.clone());
                }
            }
            if let Some(person) = user.person {
                self.people.insert(user.name.clone(), person);
            }

            let entry = User {
                roles: Some(Names::from_iter(user.roles)),
                disabled: Some(user.disabled),
                slave: Some(user.slave.unwrap_or_default()),
                source: Some(user.source.unwrap_or_default()),
                trust: Some(BTreeSet::from_iter(user.trust)),
                intended_trust: Some(BTreeSet::from_iter(user.intended_trust)).filter(|rules| !rules.is_empty()),
                password_file: None,
            };
            users.insert(user.name, entry);
        }

        self.config.roles = Some(roles);
        self.config.user_groups = Some(groups);
        self.config.users = Some(users);
        Ok(())
    }

    async fn read_pools(&mut self, client: &Client) -> Result<(), Failure> {
        let stacks = client.stacks().await?.into_iter().filter(|stack| stack.group == POOLABLE_GROUP);
        self.stacks = stacks.map(|stack| (stack.id, stack.quota_bytes)).collect();

        let mut pools = BTreeMap::new();
        for pool in client.pools().await? {
            if pool.fixed {
                self.fixed_pools.insert(pool.name);
                continue;
            }

            if pool.used_bytes > 0 {
                self.used_pools.insert(pool.name.clone(), pool.used_bytes);
            }
            self.record_etag(Kind::Pools, &pool.name, pool.etag);
            self.record_literals(Kind::Pools, &pool.name, Names::from_iter(pool.literal_slaves));

            pools.insert(
                pool.name,
                Pool {
                    stack: Some(pool.stack),
                    quota: Some(pool.quota_bytes.map_or(Quota::Max, Quota::Bytes)),
                    slaves: Some(Names::from_iter(pool.slaves)),
                    description: Some(pool.description),
                    owner: Some(pool.owner.unwrap_or_default()),
                    near_at: pool.gate.map(|gate| gate.near_at),
                    close_at: pool.gate.map(|gate| gate.close_at),
                    warn_only: pool.gate.map(|gate| gate.warn_only),
                },
            );
        }
        self.config.pools = Some(pools);
        Ok(())
    }

    /// Adds the stacks, pools and seats of a license, so that the plan can be checked before it is installed.
    pub(super) fn assume_installed(&mut self, license: &License, has_started: bool) {
        for meter in license.meters().filter(|meter| *meter.group == *POOLABLE_GROUP) {
            let stack = meter.stack.to_ascii_lowercase();
            if !self.stacks.contains_key(&stack) {
                // The cluster creates an automatic pool for a new stack.
                let name = format!("{AUTOMATIC_PREFIX}{stack}");
                let pool = Pool {
                    stack: Some(stack.clone()),
                    quota: Some(Quota::Max),
                    slaves: Some(Names::from(["*".to_owned()])),
                    description: Some(name.clone()),
                    owner: Some(String::new()),
                    ..Pool::default()
                };
                self.config.pools.get_or_insert_default().entry(name).or_insert(pool);
            }
            let volume = self.stacks.entry(stack).or_default();
            *volume = volume.saturating_add(if has_started { meter.quota_bytes } else { 0 });
        }

        if let Some(grant) = license.account_grant() {
            *self.licensed_accounts.get_or_insert(0) += if has_started { grant.seats + grant.soft_seats } else { 0 };
        }

        for grant in license.seat_grants() {
            self.config.seats.get_or_insert_default().entry(grant.seat_type.to_string()).or_insert_with(new_seat_type);
            let seats = self.seats.entry(grant.seat_type.to_string()).or_default();
            *seats = seats.saturating_add(if has_started { grant.count } else { 0 });
        }
    }
}

/// Returns the number of accounts that the valid licenses allow, or `None` if no license limits accounts. This includes
/// their soft seats.
fn licensed_accounts(licenses: &[types::License]) -> Option<u64> {
    let grants = licenses.iter().flat_map(|license| {
        license.terms.iter().filter_map(|term| {
            let types::Term::Accounts { accounts, soft_accounts, .. } = term else { return None };
            Some(if license.state == types::LicenseState::Valid { accounts + soft_accounts } else { 0 })
        })
    });
    grants.reduce(u64::saturating_add)
}

/// Returns a seat type with the default rules.
pub(super) fn new_seat_type() -> SeatType {
    let defaults = seat_type_from_rules(quartermaster_presentation::convert::seat_rules(&SeatRules::default()));
    SeatType { order: Some(types::QueueOrder::Arrival), limits: Some(BTreeMap::new()), ..defaults }
}

fn seat_type_from_rules(rules: types::SeatRules) -> SeatType {
    SeatType {
        allow: Some(Allowed(rules.allow.map(Names::from_iter))),
        deny: Some(Names::from_iter(rules.deny)),
        per_user: Some(rules.per_user.unwrap_or_default()),
        per_address: Some(rules.per_address.unwrap_or_default()),
        lease: Some(Span(rules.lease_ms)),
        place: Some(Span(rules.place_ms)),
        borrow_seats: Some(rules.borrow_seats),
        borrow_for: Some(Span(rules.borrow_ms)),
        order: rules.order,
        priorities: Some(rules.priorities),
        reserve: Some(BTreeMap::new()),
        ..SeatType::default()
    }
}
