//! The cluster's nodes and join tickets. Node ids are assigned by the log and never reused.
//!
//! A *standby* is a learner that does not promote itself, so that a copy of the data can be kept at another site without
//! slowing writes down. It is marked together with its ticket, so there is no moment at which it could join unmarked.

use serde::{Deserialize, Serialize};

use crate::codec::sha256::Hash;
use crate::domain::event::Event;
use crate::domain::name::{MAX_NAME_CHARS, Map, Name, Set, check_name, check_range, check_text};
use crate::domain::refusal::Refusal;
use crate::domain::state::State;
use crate::domain::stored::words::Word;
use crate::domain::time::Moment;

/// Time during which a node may retry its join. A join that is delayed by an election takes much less.
const JOIN_AGAIN_MS: u64 = 60_000;

/// A node's name and addresses.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeAddress {
    /// The display name.
    pub name: Name,
    /// Host and port where its peers reach it.
    pub peer: Name,
    /// URL where clients reach it.
    pub api: Name,
}

/// A node that has joined.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Node {
    pub address: NodeAddress,
    /// Time at which the node joined.
    pub joined: Moment,
    /// Time at which the node was removed, which is permanent.
    pub removed: Option<Moment>,
}

/// A one-time permission to join, which names a fresh node id.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ticket {
    /// The id that the node will have.
    pub node: u64,
    /// SHA-256 of the ticket's secret.
    pub hash: Hash,
    /// The expiry time.
    pub expires: Moment,
}

/// All nodes, and the tickets for new ones.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Nodes {
    /// Nodes by id, including removed ones.
    pub by_id: Map<u64, Node>,
    /// Tickets by the node id that they name.
    pub tickets: Map<u64, Ticket>,
    /// The next node's id.
    pub next: u64,
    /// The ids of standbys (since rules version 19), including those that only have a ticket. A removed node keeps its
    /// mark, so that its replacement can inherit it.
    #[serde(skip)]
    pub standbys: Set<u64>,
}

/// Commands about tickets. New variants go at the end.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum TicketCommand {
    /// Creates a ticket and assigns a new node id to it.
    Create(CreateTicket),
    /// Revokes an unused ticket.
    Revoke {
        /// The node id that the ticket reserves.
        node: u64,
    },
    /// Like `Create`, and marks the new id as a standby. Since rules version 19.
    CreateStandby(CreateTicket),
}

/// The parameters of a new ticket.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct CreateTicket {
    /// SHA-256 of the ticket's secret.
    pub hash: Hash,
    /// The ticket's lifetime.
    pub ttl_ms: u64,
}

/// Commands about nodes. New variants go at the end.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum NodeCommand {
    /// Joins the cluster with a ticket. The same node may repeat the call for a short time, in case the response was
    /// lost.
    Join(JoinNode),
    /// Removes a node permanently: its id is never used again.
    Remove { node: u64 },
    /// Records a member's new addresses. Since rules version 7.
    Update { node: u64, address: NodeAddress },
    /// Clears the mark of a standby that has become a voter. Since rules version 19.
    EndStandby { node: u64 },
    /// Records who has asked for a change, which Raft then makes on behalf of the system. Since rules version 19.
    Request { node: u64, change: NodeChange },
}

/// A change of a member that a user can ask for.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum NodeChange {
    Promotion,
    /// New addresses. `None` keeps the current one.
    Move {
        peer: Option<Name>,
        api: Option<Name>,
    },
    Removal,
    /// A transfer of leadership to the member.
    Transfer,
}

/// A request for a change of a member. It does not say whether the change has succeeded.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeRequest {
    pub node: u64,
    pub name: Name,
    pub change: NodeChange,
}

/// A request to join the cluster with a ticket.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct JoinNode {
    /// The id that the ticket names.
    pub node: u64,
    /// SHA-256 of the ticket's secret.
    pub hash: Hash,
    /// The node's name and addresses.
    pub address: NodeAddress,
}

/// Maximum number of outstanding tickets.
pub const MAX_TICKETS: usize = 100;
/// Maximum lifetime of a ticket.
pub const MAX_TICKET_MS: u64 = 7 * 24 * 3_600_000;

/// Creates a ticket for the next node id. The id is used up even if no node joins.
pub(in crate::domain) fn create_ticket(state: &State, create: &CreateTicket) -> Result<Vec<Event>, Refusal> {
    check_range(Word::TTL_MS, create.ttl_ms, 1_000, MAX_TICKET_MS)?;
    if state.nodes.tickets.len() >= MAX_TICKETS {
        return Err(Refusal::TooMany { what: Word::TICKETS, limit: MAX_TICKETS as u64 });
    }
    let ticket = Ticket { node: state.nodes.next, hash: create.hash, expires: state.now.plus_ms(create.ttl_ms) };
    Ok(vec![Event::TicketCreated { ticket }])
}

pub(in crate::domain) fn create_standby_ticket(state: &State, create: &CreateTicket) -> Result<Vec<Event>, Refusal> {
    let mut events = create_ticket(state, create)?;
    events.push(Event::StandbySet { node: state.nodes.next, is_standby: true });
    Ok(events)
}

pub(in crate::domain) fn end_standby(state: &State, node: u64) -> Vec<Event> {
    if state.nodes.standbys.contains(&node) { vec![Event::StandbySet { node, is_standby: false }] } else { vec![] }
}

pub(in crate::domain) fn standby_set(state: &mut State, node: u64, is_standby: bool) {
    if is_standby {
        state.nodes.standbys.insert(node);
    } else {
        state.nodes.standbys.remove(&node);
    }
}

pub(in crate::domain) fn ticket_created(state: &mut State, ticket: &Ticket) {
    state.nodes.next = ticket.node + 1;
    state.nodes.tickets.insert(ticket.node, ticket.clone());
}

pub(in crate::domain) fn revoke_ticket(state: &State, node: u64) -> Result<Vec<Event>, Refusal> {
    if !state.nodes.tickets.contains_key(&node) {
        return Err(Refusal::NoSuchTicket { node });
    }
    Ok(vec![Event::TicketsEnded { nodes: vec![node] }])
}

pub(in crate::domain) fn tickets_ended(state: &mut State, nodes: &[u64]) {
    for node in nodes {
        state.nodes.tickets.remove(node);
        if !state.nodes.by_id.contains_key(node) {
            state.nodes.standbys.remove(node);
        }
    }
}

/// Joins a node with a ticket. A ticket admits one node. For a short time the same node may repeat the call, in case
/// the response was lost.
pub(in crate::domain) fn join(state: &State, join: &JoinNode) -> Result<Vec<Event>, Refusal> {
    let node = join.node;
    check_name(Word::NODE, &join.address.name)?;
    check_text(Word::ADDRESS, &join.address.peer, 2 * MAX_NAME_CHARS)?;
    check_text(Word::ADDRESS, &join.address.api, 2 * MAX_NAME_CHARS)?;

    let member = state.nodes.by_id.get(&node);
    if member.is_some_and(|member| member.removed.is_some()) {
        return Err(Refusal::NodeWasRemoved { node });
    }

    let ticket = state.nodes.tickets.get(&node).filter(|ticket| ticket.hash == join.hash);
    let ticket = ticket.ok_or(Refusal::NoSuchTicket { node })?;
    if ticket.expires <= state.now {
        return Err(Refusal::TicketExpired { node, expired: ticket.expires });
    }

    match member {
        // This is a retry after a lost response. A later call would come from a node that has lost its disk, which must
        // not reuse its id.
        Some(member) if member.address == join.address && state.now < member.joined.plus_ms(JOIN_AGAIN_MS) => {
            Ok(vec![])
        }
        Some(_) => Err(Refusal::NoSuchTicket { node }),
        None => Ok(vec![Event::NodeJoined { node, address: join.address.clone() }]),
    }
}

/// Applies `NodeJoined`. That event also records a change of addresses, in which case the node keeps its join time.
pub(in crate::domain) fn joined(state: &mut State, node: u64, address: &NodeAddress) {
    let joined = state.nodes.by_id.get(&node).map_or(state.now, |member| member.joined);
    state.nodes.by_id.insert(node, Node { address: address.clone(), joined, removed: None });
    state.nodes.next = state.nodes.next.max(node + 1);
}

/// Records a request for a change. Whether the change is possible depends on Raft's state, so it is not decided here.
pub(in crate::domain) fn request(state: &State, node: u64, change: &NodeChange) -> Result<Vec<Event>, Refusal> {
    let member = state.nodes.by_id.get(&node).ok_or(Refusal::NoSuchNode { node })?;
    let request = NodeRequest { node, name: member.address.name.clone(), change: change.clone() };
    Ok(vec![Event::NodeChangeRequested(Box::new(request))])
}

/// Records a member's new addresses.
pub(in crate::domain) fn update(state: &State, node: u64, address: &NodeAddress) -> Result<Vec<Event>, Refusal> {
    let member = state.nodes.by_id.get(&node).ok_or(Refusal::NoSuchNode { node })?;
    if member.removed.is_some() {
        return Err(Refusal::NodeWasRemoved { node });
    }
    Ok(if member.address == *address { vec![] } else { vec![Event::NodeJoined { node, address: address.clone() }] })
}

/// Removes a node permanently.
pub(in crate::domain) fn remove(state: &State, node: u64) -> Result<Vec<Event>, Refusal> {
    let member = state.nodes.by_id.get(&node).ok_or(Refusal::NoSuchNode { node })?;
    Ok(if member.removed.is_some() { vec![] } else { vec![Event::NodeRemoved { node }] })
}

pub(in crate::domain) fn removed(state: &mut State, node: u64) {
    let now = state.now;
    state.nodes.tickets.remove(&node);
    let member = state.nodes.by_id.get_mut(&node).expect("a removed node joined before");
    member.removed = Some(now);
}

/// Returns the time at which a member was last removed.
#[must_use]
pub fn last_removal(state: &State) -> Option<Moment> {
    state.nodes.by_id.values().filter_map(|node| node.removed).max()
}
