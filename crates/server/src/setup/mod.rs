//! Creates the data directory of a new node, which either starts a cluster or joins one.
//!
//! There are three ways to do this, and they share the steps in this module:
//!
//! * [`bootstrap`]: `serve --prepared`, from a file that `cluster prepare` wrote.
//! * [`form`]: `serve --form`, coordinated through a directory that all nodes share.
//! * The offline commands `cluster init`, `cluster join` and `cluster restore`, which fill an [`EmptyDir`].
//!
//! Each of them writes `node.toml` last. A directory without that file has never been used to serve requests, so an
//! interrupted attempt can safely start over.

pub mod bootstrap;
pub mod dirs;
mod empty_dir;
mod error;
pub mod form;
mod input;
mod issued_hosts;
mod new_node;
mod served_hosts;
mod shared_dir;
mod ticket;

pub use empty_dir::{EmptyDir, remove_stale_marker};
pub use error::SetupError;
pub use input::{api_host, certificate_hosts, check_admin, check_name, check_peer, check_zone, with_loopback};
pub use issued_hosts::{IssuedHosts, NodeRef, ValidFor, load_authority};
pub use new_node::{NewCluster, certify, hash_password, is_authority_of, new_authority, write_joined, write_node};
pub use served_hosts::served_hosts;
pub use ticket::{Grant, SECRET_BYTES, random_hex};
