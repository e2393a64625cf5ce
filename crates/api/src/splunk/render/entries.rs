//! Iterates over the rows of each collection in their stored order. Rows are converted to entries one at a time, so a
//! list of a million slaves is never held in memory.
//!
//! The cluster itself also appears as a slave, the license master.

use std::ops::Bound;
use std::sync::Arc;

use quartermaster_core::domain::account::user::Right;
use quartermaster_core::domain::license::License;
use quartermaster_core::domain::name::{Map, Name};
use quartermaster_core::domain::pool::{self, Pool};
use quartermaster_core::domain::slave::Slave;
use quartermaster_core::domain::slave::spelling::{canonical, known_as};
use quartermaster_core::domain::state::State;
use quartermaster_core::projection::slave;
use quartermaster_core::projection::stack::groups::{self, GroupView};
use quartermaster_core::projection::stack::{self, StackView};
use quartermaster_core::projection::status::messages::{self, Category, MessageView};

use super::fields;
use super::value::{Acl, Content, Entry, Fields};
use crate::auth::Caller;
use crate::percent;
use crate::splunk::routes::{Arg, Collection, Kind, licenser_endpoints};

/// One row of a collection, from which an entry can be made.
#[derive(Debug, Clone)]
pub(in crate::splunk) enum Row<'a> {
    /// A group.
    Group(GroupView),
    /// A license.
    License(&'a Arc<License>),
    /// The license status as one slave sees it. `None` stands for the license master.
    Local(Option<&'a Arc<Slave>>),
    /// A message.
    Message(Box<MessageView>),
    /// A pool.
    Pool(&'a Pool),
    /// A slave; `None` is the license master itself, which lists itself.
    Slave(Option<&'a Arc<Slave>>),
    /// A stack.
    Stack(StackView<'a>),
    /// Today's total.
    Usage,
    /// The server itself.
    Server,
    /// The name of a collection under `licenser/`, for the list of those collections.
    Endpoint(&'static str),
    /// An account.
    User(&'a Name),
}

/// The state and the caller from which entries are built.
pub(in crate::splunk) struct RenderContext<'a> {
    /// The state.
    pub(in crate::splunk) state: &'a State,
    /// The collection.
    pub(in crate::splunk) collection: &'static Collection,
    /// The sum of the quotas of each stack's pools, without those whose quota is `MAX`. It is empty unless the
    /// collection is that of the pools, so that the cost of the others does not grow with them.
    pub(in crate::splunk) allocated_by_stack: Map<Name, u64>,
    /// The id under which the license master appears in the list of slaves.
    pub(in crate::splunk) master: Name,
    /// The authenticated caller.
    pub(in crate::splunk) caller: &'a Caller,
    /// The slave to which the caller's account is restricted, if any.
    bound_slave: Option<&'a Arc<Slave>>,
    acl: Acl,
}

impl<'a> RenderContext<'a> {
    /// Returns the context of one response.
    pub(in crate::splunk) fn new(
        state: &'a State,
        collection: &'static Collection,
        caller: &'a Caller,
    ) -> RenderContext<'a> {
        let write = collection.write_right();
        let roles_with = |right: Right| -> Vec<Name> {
            let roles = state.accounts.roles.iter().filter(|(_, role)| role.rights.contains(&right));
            roles.map(|(name, _)| name.clone()).collect()
        };
        let acl = Acl {
            owner: if collection.namespaced { "nobody" } else { "system" },
            app: if collection.namespaced { "system" } else { "" },
            can_write: write.is_some_and(|right| caller.may(right)),
            read: roles_with(Right::View),
            write: write.map_or_default(roles_with),
        };

        RenderContext {
            state,
            collection,
            allocated_by_stack: if collection.kind == Kind::Pools { pool::sized_sums(state) } else { Map::new() },
            master: slave::master_id(state),
            caller,
            bound_slave: caller.slave.as_ref().and_then(|slave| state.slaves.get(slave)),
            acl,
        }
    }

    /// Returns an upper bound on the number of rows, without iterating.
    pub(in crate::splunk) fn size(&self) -> usize {
        let state = self.state;
        match self.collection.kind {
            // These collections have only a few rows.
            Kind::Groups | Kind::LocalSlave | Kind::Usage | Kind::ServerInfo | Kind::CurrentUser => 6,
            Kind::Endpoints => licenser_endpoints().count(),
            Kind::Users => state.accounts.users.len(),
            Kind::Licenses => state.licensing.licenses.len(),
            Kind::Messages => {
                // A pool can have a message for each recent day, and a few about its current state.
                let daily_messages = state.pools.histories.len().saturating_mul(messages::MESSAGE_DAYS as usize);
                daily_messages
                    + 3 * state.pools.by_name.len()
                    + state.licensing.stacks.len()
                    + state.licensing.licenses.len()
                    + state.placements.orphans.len()
            }
            Kind::Pools => state.pools.by_name.len(),
            Kind::Slaves => state.slaves.len() + 1,
            Kind::Stacks => state.licensing.stacks.len(),
        }
    }

    /// Returns all rows, in the state's own order.
    pub(in crate::splunk) fn walk(&self) -> Box<dyn Iterator<Item = Row<'a>> + Send + 'a> {
        let state = self.state;
        match self.collection.kind {
            Kind::Groups => Box::new(groups::groups(state).into_iter().map(Row::Group)),
            Kind::Licenses => {
                let metered = state.licensing.licenses.values().filter(|license| fields::is_metered(license));
                Box::new(metered.map(Row::License))
            }
            Kind::LocalSlave => Box::new(std::iter::once(Row::Local(self.bound_slave))),
            Kind::Messages => {
                let shown = messages::messages(state).filter(exists_in_splunk);
                Box::new(shown.map(|message| Row::Message(Box::new(message))))
            }
            Kind::Pools => Box::new(state.pools.by_name.values().map(Row::Pool)),
            Kind::Slaves => {
                // The master lists itself at the place where its id sorts, unless it has also reported as a slave.
                let master = (!state.slaves.contains_key(&self.master)).then_some(Row::Slave(None));
                let range = |from, to| state.slaves.range(from, to).map(|slave| Row::Slave(Some(slave)));
                let before = range(Bound::Unbounded, Bound::Excluded(&*self.master));
                let after = range(Bound::Included(&*self.master), Bound::Unbounded);
                Box::new(before.chain(master).chain(after))
            }
            Kind::Stacks => Box::new(stack::stacks(state, None).map(Row::Stack)),
            Kind::Usage => Box::new(std::iter::once(Row::Usage)),
            Kind::ServerInfo => Box::new(std::iter::once(Row::Server)),
            Kind::Endpoints => Box::new(licenser_endpoints().map(Row::Endpoint)),
            Kind::CurrentUser => Box::new(std::iter::once(Row::User(&self.caller.actor.user))),
            Kind::Users => {
                let caller = self.caller;
                Box::new(state.accounts.users.keys().filter(move |name| may_see(caller, name)).map(Row::User))
            }
        }
    }

    /// Returns one row by its name.
    pub(in crate::splunk) fn find(&self, name: &str) -> Option<Row<'a>> {
        let state = self.state;
        match self.collection.kind {
            Kind::Groups => groups::group(state, name).map(Row::Group),
            Kind::Licenses => {
                let license = fields::license_id(name).and_then(|id| state.licensing.licenses.get(&id));
                license.filter(|license| fields::is_metered(license)).map(Row::License)
            }
            Kind::LocalSlave => (name == "license").then_some(Row::Local(self.bound_slave)),
            Kind::Messages => {
                let found = messages::message(state, name).filter(exists_in_splunk);
                found.map(|message| Row::Message(Box::new(message)))
            }
            Kind::Pools => state.pools.by_name.get(name).map(Row::Pool),
            Kind::Slaves => match state.slaves.get(&known_as(state, name)) {
                Some(slave) => Some(Row::Slave(Some(slave))),
                None => (canonical(&self.master) == canonical(name)).then_some(Row::Slave(None)),
            },
            Kind::Stacks => stack::stack(state, &name.to_ascii_lowercase()).map(Row::Stack),
            Kind::Usage => (name == "license_usage").then_some(Row::Usage),
            Kind::ServerInfo => (name == "server-info").then_some(Row::Server),
            Kind::Endpoints => licenser_endpoints().find(|endpoint| *endpoint == name).map(Row::Endpoint),
            Kind::CurrentUser => (name == "context").then_some(Row::User(&self.caller.actor.user)),
            Kind::Users => {
                let user = state.accounts.users.get_key_value(name).map(|(name, _)| name);
                user.filter(|name| may_see(self.caller, name)).map(Row::User)
            }
        }
    }

    /// Returns a row's name.
    pub(in crate::splunk) fn name(&self, row: &Row<'_>) -> Name {
        match row {
            Row::Group(group) => group.name.into(),
            Row::License(license) => fields::license_name(license),
            Row::Local(_) => "license".into(),
            Row::Message(message) => message.id.as_str().into(),
            Row::Pool(pool) => pool.name.clone(),
            Row::Slave(Some(slave)) => slave.id.clone(),
            Row::Slave(None) => self.master.clone(),
            Row::Stack(view) => view.stack.id.clone(),
            Row::Usage => "license_usage".into(),
            Row::Server => "server-info".into(),
            Row::Endpoint(name) => (*name).into(),
            Row::User(_) if self.collection.kind == Kind::CurrentUser => "context".into(),
            Row::User(name) => (*name).clone(),
        }
    }

    /// Returns the content of a row.
    pub(in crate::splunk) fn content(&self, row: &Row<'_>) -> Content {
        fields::content(self, row)
    }

    /// Returns a row as an entry of a list.
    pub(in crate::splunk) fn entry(&self, row: &Row<'_>) -> Entry {
        let name = self.name(row);
        let is_read_only = matches!(row, Row::Pool(pool) if pool.fixed);
        let links = self.collection.links.iter().copied();
        Entry {
            path: self.path_of(&name),
            name,
            links: links.filter(|link| !is_read_only || !matches!(*link, "edit" | "remove")).collect(),
            acl: self.acl.clone(),
            fields: None,
            content: self.content(row),
        }
    }

    /// Returns a row as the only entry of a response, which also lists its arguments.
    pub(in crate::splunk) fn single(&self, row: &Row<'_>) -> Entry {
        let has_arguments = !matches!(self.collection.kind, Kind::ServerInfo | Kind::CurrentUser | Kind::Users);
        let fields = has_arguments.then(|| argument_names(self.collection.edit_args()));
        Entry { fields, ..self.entry(row) }
    }

    /// Returns the entry `_new`, which has no content, only the arguments that create an entry.
    pub(in crate::splunk) fn template_entry(&self) -> Entry {
        Entry {
            name: "_new".into(),
            path: self.path_of("_new"),
            links: vec!["list"],
            acl: self.acl.clone(),
            fields: Some(argument_names(self.collection.new_args())),
            content: Content::new(),
        }
    }

    fn path_of(&self, name: &str) -> String {
        let root = if self.collection.namespaced { "/servicesNS/nobody/system" } else { "/services" };
        format!("{root}/{}/{}", self.collection.path, percent::encode(name))
    }
}

/// Returns true if the caller may see this account.
fn may_see(caller: &Caller, user: &Name) -> bool {
    *user == caller.actor.user || caller.may(Right::ManageUsers)
}

/// Returns true if a message is about a stack or a slave. Other messages do not exist in this dialect.
fn exists_in_splunk(message: &MessageView) -> bool {
    // Splunk has no gates, which stop a team's logs when its quota is used up.
    message.category != Category::PoolGateClosed && (!message.stack.is_empty() || !message.slave.is_empty())
}

fn argument_names(args: &[Arg]) -> Fields {
    let named = |required: bool| args.iter().filter(move |arg| arg.required == required).map(|arg| arg.name).collect();
    Fields { required: named(true), optional: named(false) }
}
