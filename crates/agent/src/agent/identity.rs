//! Chooses the ids of the agent and of its own slave.

use quartermaster_core::domain::name::check_new_name;
use quartermaster_core::domain::state::NEWEST_RULES;

use crate::config::AgentConfig;
use crate::error::AgentError;
use crate::machine::{fresh_id, random};
use crate::spool::disk::Disk;
use crate::spool::{self, Spool};

/// The file with the agent's id. It exists only if the slave is named after the host, which several agents can share.
const ID: &str = "id";

/// Opens the spool, and returns it with the id under which the agent checks in.
pub(super) fn open_spool(config: &AgentConfig) -> Result<(Spool, String), AgentError> {
    let disk = Disk::new(&config.state_dir);
    let failed = |error| AgentError::new(format!("cannot use {}: {error}", config.state_dir.display()));

    let mut slave = config.slave.as_deref();
    if slave.is_none() && spool::is_new(&disk) && names_a_machine(&config.host) {
        slave = Some(&config.host);
        disk.replace(ID, fresh_id().as_bytes()).map_err(failed)?;
    }

    let id = disk.read(ID).map_err(failed)?;
    let spool = Spool::open(disk, slave, || random().to_string().to_uppercase())?;
    let id = id.map_or_else(|| spool.state().slave.clone(), |id| String::from_utf8_lossy(&id).into_owned());
    Ok((spool, id))
}

/// Returns false for invalid names, and for placeholders. More machines may share one than a slave can have epochs.
fn names_a_machine(host: &str) -> bool {
    let short = host.split('.').next().unwrap_or_default().to_ascii_lowercase();
    let is_placeholder = matches!(short.as_str(), "localhost" | "localhost4" | "localhost6" | "(none)");
    !is_placeholder && !host.contains(['$', '*']) && check_new_name(NEWEST_RULES, "slave", host).is_ok()
}
