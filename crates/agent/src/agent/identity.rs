//! Chooses the ids of the agent and of its own slave, and lets the slave's id follow a new host name.
//!
//! The slave's id is the name under which usage is reported, and can decide its pool. It is the `slave` setting, or
//! else the host name at the first start, or else random. The agent's id tells agents apart when they check in. If the
//! machine is later renamed or cloned, the agent asks the cluster whether the slave should keep its id or follow the
//! host name.

use std::collections::BTreeSet;
use std::time::Duration;

use quartermaster_client::{Client, ClientError, Reports};
use quartermaster_core::domain::name::check_new_name;
use quartermaster_core::domain::state::NEWEST_RULES;
use quartermaster_core::domain::stored::words::Word;
use quartermaster_types::api::{HostMatch, MAX_HEADROOM_SLAVES, SlaveIdentity};
use tokio::time::timeout;

use super::{Agent, with_lock};
use crate::config::{AgentConfig, hostname};
use crate::error::AgentError;
use crate::machine::{fresh_id, now_ms, random};
use crate::meter::Meter;
use crate::spool::disk::Disk;
use crate::spool::{self, Spool};

/// The file with the agent's id. It exists only if the slave is named after the host, which several agents can share.
const ID: &str = "id";
/// The interval at which an agent whose id is not its host name asks whether that matters.
pub(super) const HOST_CHECK_INTERVAL: Duration = Duration::from_mins(5);
/// Maximum time for which the agent waits for that answer. Measuring must not wait for a cluster that is down.
const MAX_ANSWER_WAIT: Duration = Duration::from_secs(5);
/// The time since its last report after which `--once` sends an empty one.
const MAX_IDLE_MS: u64 = 15 * 60_000;

/// Opens the state directory. Returns its meter, and the id under which the agent checks in.
pub(super) fn open_meter(config: &AgentConfig) -> Result<(Meter, String), AgentError> {
    let disk = Disk::new(&config.state_dir);
    let failed = |error| AgentError::new(format!("cannot use {}: {error}", config.state_dir.display()));

    let is_new = spool::is_new(&disk);
    let last_write_ms = spool::modified_ms(&disk);
    let mut slave = config.slave.as_deref();
    if slave.is_none() && is_new && names_a_machine(&config.host) {
        slave = Some(&config.host);
        disk.replace(ID, fresh_id().as_bytes()).map_err(failed)?;
    }
    let id = disk.read(ID).map_err(failed)?;

    let spool = Spool::open(disk, slave, || random().to_string().to_uppercase())?;
    let mut meter = Meter::new(spool, config.watches.clone(), config.pool.clone(), config.spool_bytes);
    if is_new {
        meter.notices.begin(now_ms());
    }
    if meter.spool.was_lost {
        let slave = meter.state().slave.clone();
        let now_ms = now_ms();
        let times_ms = last_write_ms.unwrap_or(now_ms).min(now_ms)..=now_ms;
        meter.notices.add_gap(&slave, "its usage", times_ms, "the agent's spool was damaged or deleted");
    }

    meter.configure_slave(config.slave.as_deref(), &config.host, is_new).map_err(failed)?;
    meter.retire_former_slaves(now_ms())?;

    let id = id.map_or_else(|| meter.state().slave.clone(), String::from_utf8_lossy_owned);
    Ok((meter, id))
}

/// Returns false for invalid names, and for placeholders such as `localhost`. Machines with the same name share a
/// slave. Each needs its own run of report numbers (an epoch), and the cluster limits how many a slave can have.
fn names_a_machine(host: &str) -> bool {
    let short = host.split('.').next().unwrap_or_default().to_ascii_lowercase();
    let is_placeholder = matches!(short.as_str(), "localhost" | "localhost4" | "localhost6" | "(none)");
    !is_placeholder && !host.contains(['$', '*']) && check_new_name(NEWEST_RULES, Word::SLAVE, host).is_ok()
}

impl<C: Fn() -> Result<Client, ClientError>> Agent<C> {
    /// Learns what the first measurement needs: the cluster's time zone, the slave's id and epoch, and what an earlier
    /// state directory has reported.
    pub(super) async fn prepare(&self) -> Result<(), AgentError> {
        self.ask_for_zone().await?;
        Box::pin(self.check_host_name()).await?;

        let has_measured = false;
        self.renew_epochs(has_measured).await?;
        Box::pin(self.ask_for_predecessor()).await
    }

    fn host(&self) -> String {
        self.configured_host.clone().unwrap_or_else(hostname)
    }

    pub(super) async fn renew_epochs(&self, has_measured: bool) -> Result<(), AgentError> {
        let host = self.host();
        self.with_meter(move |meter| meter.renew_epochs(&host, has_measured, now_ms())).await
    }

    /// Asks when the same watches were last reported. Without an answer, existing content counts as on a new host.
    async fn ask_for_predecessor(&self) -> Result<(), AgentError> {
        let question = with_lock(&self.meter, |meter| meter.predecessor_question(now_ms())).await?;
        let Some((hash, slaves)) = question else { return Ok(()) };

        // The answer is an age, so the two clocks need not agree.
        let mut reported_ms = None;
        for slave in slaves {
            let response = timeout(MAX_ANSWER_WAIT, self.connection.lock().await.watches_idle_ms(&slave, &hash)).await;
            let Ok(Ok(idle_ms)) = response else { return Ok(()) };
            reported_ms = reported_ms.max(idle_ms.map(|idle_ms| now_ms().saturating_sub(idle_ms)));
        }

        let Some(reported_ms) = reported_ms else { return Ok(()) };
        self.with_meter(move |meter| meter.follow_predecessor(reported_ms)).await
    }

    /// Takes the host name as the slave's id if that is safe, and otherwise leaves a notice for `status`. No report may be
    /// under way.
    pub(super) async fn check_host_name(&self) -> Result<(), AgentError> {
        let host = self.host();
        let name = host.clone();
        let differs = with_lock(&self.meter, move |meter| meter.differs_from_host(&name)).await?;

        let mut host_match = HostMatch::Keep;
        if differs && names_a_machine(&host) {
            let Some(identity) = self.ask_for_identity(Some(&host)).await? else { return Ok(()) };
            host_match = identity.host_match;
        }

        // A gate's entries are named after the slave, so a pipeline would no longer find its own.
        let has_gate = self.gate.is_some();
        self.with_meter(move |meter| {
            if host_match == HostMatch::Follow && meter.is_named_after_host() && !has_gate {
                meter.follow_host(&host, now_ms())?;
            }
            let slave = meter.state().slave.clone();
            let is_mismatch = host_match != HostMatch::Keep && slave != host;
            meter.notices.set_host_name(&slave, is_mismatch.then_some(host.as_str()), now_ms());
            Ok(())
        })
        .await
    }

    /// Sends an empty report if the slave has been idle, so that a host that runs `--once` from a timer does not look
    /// silent. A failure is not an error, because no usage is at stake.
    pub(super) async fn show_sign_of_life(&self) -> Result<(), AgentError> {
        let identity = self.ask_for_identity(None).await?;
        if identity.and_then(|identity| identity.idle_ms).is_none_or(|idle_ms| idle_ms < MAX_IDLE_MS) {
            return Ok(());
        }

        let flush_all = false;
        self.with_meter(move |meter| meter.seal(now_ms(), flush_all)).await?;
        if let Err(error) = self.send_all().await {
            tracing::debug!(%error, "cannot send an empty report");
        }
        Ok(())
    }

    /// Sends an empty report for each indexer, for the same reason, and the one that announces a new epoch.
    pub(super) async fn send_empty_reports(&self) -> Result<(), AgentError> {
        self.ask_for_forgotten_indexers().await?;
        self.with_meter(|meter| meter.seal_indexers(now_ms())).await?;
        if let Err(error) = self.send_all().await {
            tracing::debug!(%error, "cannot send empty reports");
        }
        Ok(())
    }

    /// Asks which idle indexers the cluster has forgotten. If it does not respond in time, the previous answer stays in
    /// effect.
    pub(super) async fn ask_for_forgotten_indexers(&self) -> Result<(), AgentError> {
        let idle = with_lock(&self.meter, |meter| meter.idle_indexers()).await?;
        let mut forgotten = BTreeSet::new();
        for indexers in idle.chunks(MAX_HEADROOM_SLAVES) {
            let response = timeout(MAX_ANSWER_WAIT, self.connection.lock().await.headroom(indexers)).await;
            let headroom = response.ok().and_then(Result::ok);
            let Some(unknown) = headroom.and_then(|headroom| headroom.unknown_slaves) else { return Ok(()) };
            forgotten.extend(unknown);
        }
        with_lock(&self.meter, move |meter| meter.forgotten_indexers = forgotten).await
    }

    /// Tells the cluster not to expect further reports from the agent's own slave. All files must have been measured.
    pub(super) async fn retire_slave(&self) -> Result<(), AgentError> {
        let (report, batch) = with_lock(&self.meter, |meter| (meter.retirement(now_ms()), meter.empty_batch())).await?;
        let Some(report) = report else { return Ok(()) };
        if let Err(error) = self.connection.lock().await.report(Reports::Ordinary(&[report]), &batch.left).await {
            tracing::warn!(%error, "cannot retire the slave; it will be listed as silent");
        }
        Ok(())
    }

    /// Returns `None` if the cluster does not respond in time.
    async fn ask_for_identity(&self, host: Option<&str>) -> Result<Option<SlaveIdentity>, AgentError> {
        let slave = with_lock(&self.meter, |meter| meter.state().slave.clone()).await?;
        let response = timeout(MAX_ANSWER_WAIT, self.connection.lock().await.identity(&slave, host)).await;
        Ok(response.ok().and_then(Result::ok))
    }
}
