//! The `cluster` commands that need a node's files or the key of the cluster's CA.

pub(crate) mod cert;
mod hosts;
pub(crate) mod ignore_rescue;
pub(crate) mod init;
mod latest_backup;
mod lifetime;
mod lookup;
mod next_step;
pub(crate) mod prepare;
mod replace;
pub(crate) mod rescue;
pub(crate) mod reset_admin;
pub(crate) mod restore;
pub(crate) mod ticket;
