//! The read side of the license master. A *projection* is a view that is computed from the state, which in turn is the
//! result of all events. Every node has the same state, so every node gives the same answers.
//!
//! | projection | shows | is computed by |
//! |---|---|---|
//! | stacks | the combined quota of a kind of license, and today's usage | [`stack::stacks`] |
//! | pools | each share of a stack, with its usage and warnings | [`pool::pools`] |
//! | slaves | each reporter's usage, pools and features | [`slave::slaves`] |
//! | status | what is wrong with licenses, stacks, pools and slaves | [`status::messages::messages`] |
//!
//! The command `status` also shows the health of the nodes, which is not part of the state.
//! `crates/presentation/src/health` judges that, and `crates/api/src/native/handlers/attention` combines the two.
//!
//! [`license`], [`usage`], [`seat`], [`source`] and [`accounting`] show the subjects of the same name in
//! [`crate::domain`], which defines their terms. [`journal`] and [`what_if`] look at the past.
//!
//! Projections are pure functions of a frozen state. They never change it, and store nothing except the usage history,
//! which is built from records.

pub mod accounting;
pub mod journal;
pub mod license;
pub mod pool;
pub mod seat;
pub mod select;
pub mod slave;
pub mod source;
pub mod stack;
pub mod status;
pub mod usage;
pub mod what_if;
