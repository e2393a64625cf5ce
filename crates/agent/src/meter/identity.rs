//! Changes the id of the agent's own slave, after its host was cloned or renamed or its `slave` setting has changed.
//!
//! The former id stays in the spool until its reports are counted. It must then be retired, or the cluster would
//! consider it a silent slave. An epoch whose name begins with `EPOCH_PREFIX` tells the cluster not to expect regular
//! reports. The former id therefore sends one last, empty report in such an epoch. If another machine still uses that
//! id, its next report undoes this.

use std::collections::BTreeSet;
use std::io;

use quartermaster_client::Report;
use quartermaster_core::domain::slave::transient::EPOCH_PREFIX;
use quartermaster_core::domain::slave::watch_hash::NO_WATCHES;
use serde::{Deserialize, Serialize};

use crate::error::AgentError;
use crate::machine::fresh_id;
use crate::meter::Meter;
use crate::spool::disk::Disk;
use crate::spool::state::Step;

/// The file in the state directory. Older versions ignore it.
const NAME: &str = "identity";

/// Where the slave's id came from.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum IdSource {
    /// The id was generated, or an older version chose it.
    #[default]
    Unknown,
    HostName {
        slave: String,
    },
    /// `host` is the name that the host had when this setting was first used.
    Setting {
        slave: String,
        host: String,
    },
}

/// The history of the slave's id.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Identity {
    source: IdSource,
    /// The former ids that are still in the spool.
    former: BTreeSet<String>,
    /// The host name at the agent's last run.
    pub(super) host: Option<String>,
    /// The last time at which the agent began an epoch because a watched directory had changed.
    pub(super) renewed_ms: Option<u64>,
}

impl Identity {
    pub(super) fn open(disk: &Disk) -> Identity {
        disk.read_json(NAME).unwrap_or_default()
    }

    pub(super) fn is_former(&self, slave: &str) -> bool {
        self.former.contains(slave)
    }
}

impl Meter {
    /// Applies the `slave` setting. `is_new` is true if no agent has used the state directory before.
    pub(crate) fn configure_slave(&mut self, setting: Option<&str>, host: &str, is_new: bool) -> io::Result<()> {
        let Some(slave) = setting else {
            if is_new && self.state().slave == host {
                return self.set_slave(host, IdSource::HostName { slave: host.to_owned() });
            }
            return Ok(());
        };

        let source = match &self.identity.source {
            IdSource::Setting { slave: known, .. } if known == slave => self.identity.source.clone(),
            _ => IdSource::Setting { slave: slave.to_owned(), host: host.to_owned() },
        };
        self.set_slave(slave, source)
    }

    /// Returns true if the id differs from the host name, and no operator has chosen it for a host of that name.
    pub(crate) fn differs_from_host(&self, host: &str) -> bool {
        let is_chosen = matches!(&self.identity.source, IdSource::Setting { host: known, .. } if known == host);
        self.is_slave && self.state().slave != host && !is_chosen
    }

    /// Returns true if the state was last used under another host name.
    pub(super) fn is_renamed(&self, host: &str) -> bool {
        self.identity.host.as_ref().map_or_else(|| self.differs_from_host(host), |known| known != host)
    }

    /// Returns true if the id is known to come from the host name. Older agent versions did not record that.
    pub(crate) fn is_named_after_host(&self) -> bool {
        matches!(&self.identity.source, IdSource::HostName { slave } if *slave == self.state().slave)
    }

    /// Takes a new host name as the id. No request may be under way, because its response would go to the wrong slave.
    pub(crate) fn follow_host(&mut self, host: &str, now_ms: u64) -> Result<(), AgentError> {
        let source = IdSource::HostName { slave: host.to_owned() };
        self.set_slave(host, source).or_else(|error| self.give_up_or_wait(&error))?;
        self.retire_former_slaves(now_ms)
    }

    fn set_slave(&mut self, slave: &str, source: IdSource) -> io::Result<()> {
        let old = self.state().slave.clone();
        if old != slave {
            // The old id must not be retired if it also names one of the other slaves that the agent reports for.
            // Otherwise, it is listed as former before the spool changes, because a crash in between then only leaves a
            // harmless entry.
            if !self.state().others.contains_key(&old) {
                self.update_identity(|identity| _ = identity.former.insert(old.clone()))?;
            }
            self.spool.change_slave(slave)?;
            tracing::warn!(from = old, to = slave, "the slave id has changed; usage measured so far keeps the old id");
        }
        self.update_identity(|identity| identity.source = source)
    }

    /// Queues the final, empty report of each former id that has no pending reports. A later call forgets the id, once
    /// the cluster has counted that report.
    pub(crate) fn retire_former_slaves(&mut self, now_ms: u64) -> Result<(), AgentError> {
        if self.identity.former.is_empty() {
            return Ok(());
        }

        let state = self.state();
        let mut steps = Vec::new();
        for (name, former) in self.identity.former.iter().filter_map(|name| state.others.get_key_value(name)) {
            if !former.sealed.is_empty() {
                continue;
            }

            // No last report is needed if the cluster never knew the id, has already got that report, or if the id is
            // in use again. Otherwise, switch the epoch, and seal a report without rows.
            let has_never_reported = former.next == 1;
            if has_never_reported || former.epoch.starts_with(EPOCH_PREFIX) || *name == state.slave {
                steps.push(Step::ForgottenSlave(name.clone()));
            } else {
                let epoch = format!("{EPOCH_PREFIX}{NO_WATCHES}.{}", fresh_id());
                steps.push(Step::Renumbered { epoch, after: former.next }.for_slave(Some(name)));
                steps.push(Step::Sealed { at_ms: now_ms }.for_slave(Some(name)));
            }
        }

        let written = self.spool.commit(steps).and_then(|()| {
            let mut remaining = self.identity.former.clone();
            remaining.retain(|name| self.state().others.contains_key(name));
            self.update_identity(|identity| identity.former = remaining)
        });
        written.or_else(|error| self.give_up_or_wait(&error))
    }

    /// Returns the empty report that retires the agent's own slave, unless a report or a notice is pending. It bypasses
    /// the spool, so the first report after a restart has the usual epoch, and makes the slave permanent again.
    pub(crate) fn retirement(&mut self, now_ms: u64) -> Option<Report> {
        let has_notices = !self.unsent_notices(now_ms).is_empty();
        let state = self.state();
        let has_never_reported = state.next == 1;
        let has_usage = self.has_unsaved_scan || !state.is_settled() || state.pending_bytes() > 0;
        if has_notices || has_never_reported || has_usage {
            return None;
        }

        Some(Report {
            slave: state.slave.clone(),
            epoch: Some(format!("{EPOCH_PREFIX}{}", state.epoch)),
            sequence: Some(state.next),
            pool: self.pool.clone(),
            ..Report::default()
        })
    }

    pub(super) fn update_identity(&mut self, change: impl FnOnce(&mut Identity)) -> io::Result<()> {
        let mut identity = self.identity.clone();
        change(&mut identity);
        if identity != self.identity {
            self.spool.disk().replace(NAME, &serde_json::to_vec(&identity)?)?;
            self.identity = identity;
        }
        Ok(())
    }
}
