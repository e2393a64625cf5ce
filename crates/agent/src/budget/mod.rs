//! Tracks how much of their quotas the agent's pools have used, and operates the gate: a file and a command that tell a
//! log pipeline which teams are open, near or closed.
//!
//! The gate fails open. A state lasts only until the end of the license day in which the cluster reported it.
//!
//! A team's entry passes through three stages. It is computed from the `record` of the cluster's last response, is
//! `published` once it is in the file, and is `confirmed` once the command has succeeded with it.
//!
//! That response is the headroom, with the pool of each slave, and each pool's usage and quota. `record.announced` is
//! the stored form of the last stage. It has `None` for a team from the start of the command until its success, so that
//! the command runs again after a crash.

pub(crate) mod command;
mod file;
pub(crate) mod record;

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::path::Path;

use quartermaster_client::ClientError;
use quartermaster_core::domain::gate::agent::MAX_GATES;
use quartermaster_core::domain::name::is_name;
use quartermaster_types::api::{self as api, EnforcedGate, Headroom, MAX_HEADROOM_SLAVES, QuotaState, Timestamp};
use quartermaster_types::quantity::{exact, human};

use crate::budget::record::{Entries, GateState, Record};
use crate::config::gate::GateConfig;
use crate::error::AgentError;
use crate::meter::teams::MAX_TEAMS;
use crate::spool::disk::Disk;

/// The file in the state directory that is the command's standard input.
const COMMAND_INPUT: &str = "gate-changes";
/// Pending usage of at least the quota divided by this is reported early, so that a burst cannot skip the state `near`.
const BURST_DIVISOR: u64 = 100;

#[derive(Debug)]
pub(crate) struct Budget {
    disk: Disk,
    gate: Option<GateConfig>,
    /// The `@HOST` at the end of the names of the teams' slaves; `None` if no counter has teams.
    team_suffix: Option<String>,
    record: Record,
    /// The record as it is on disk.
    saved: Record,
    /// The entries that the gate's file has.
    published: Entries,
    /// The entries that the command last succeeded with, apart from open ones.
    confirmed: Entries,
    /// The pool states that this process has logged.
    logged: BTreeMap<String, QuotaState>,
}

impl Budget {
    /// Loads the stored state and brings the gate's file up to date. `team_host` is the host in the teams' slaves.
    pub(crate) fn open(
        disk: Disk,
        gate: Option<GateConfig>,
        team_host: Option<&str>,
        now_ms: u64,
    ) -> Result<Budget, AgentError> {
        let directory = gate.as_ref().and_then(|gate| gate.file.as_deref()).and_then(Path::parent);
        if let Some(directory) = directory.filter(|directory| !directory.is_dir()) {
            return Err(AgentError::config(format!(
                "gate: directory {} not found: create it, and allow the agent to write to it",
                directory.display()
            )));
        }

        let saved = Record::read(&disk);
        let thresholds = gate.as_ref().map(|gate| gate.thresholds);
        let mut record = Record { thresholds, check_problem: None, file_problem: None, ..saved.clone() };
        if gate.as_ref().is_none_or(|gate| gate.command.is_empty()) {
            record.announced = BTreeMap::new();
            record.command_problem = None;
        }

        let team_suffix = team_host.map(|host| format!("@{host}"));
        let confirmed = record.announced.iter().filter_map(|(team, entry)| Some((team.clone(), (*entry)?))).collect();
        let mut budget = Budget {
            disk,
            gate,
            team_suffix,
            record,
            saved,
            published: Entries::new(),
            confirmed,
            logged: BTreeMap::new(),
        };
        budget.refresh(now_ms);
        Ok(budget)
    }

    /// Returns the first reason why the gate is not working, if any.
    pub(crate) fn problem(&self) -> Option<&String> {
        let Record { check_problem, file_problem, command_problem, .. } = &self.record;
        [check_problem, file_problem, command_problem].into_iter().flatten().next()
    }

    /// Returns true if the gate's file cannot be written, or its command fails.
    pub(crate) const fn has_local_problem(&self) -> bool {
        self.record.file_problem.is_some() || self.record.command_problem.is_some()
    }

    /// Returns the gates that are not open, one for each pool. A state counts only once the file has been written and
    /// the command has succeeded.
    pub(crate) fn enforced(&self) -> Vec<EnforcedGate> {
        let has_command = self.gate.as_ref().is_some_and(|gate| !gate.command.is_empty());
        let entries = if has_command { &self.confirmed } else { &self.published };

        let mut gates = Vec::new();
        let mut pools = BTreeSet::new();
        // Closed gates come first, so that truncating the list to `MAX_GATES` drops the near ones first.
        for (wanted, state) in [(GateState::Closed, api::GateState::Closed), (GateState::Near, api::GateState::Near)] {
            for (team, entry) in entries.iter().filter(|(_, entry)| entry.state == wanted) {
                if let Some((pool, slave)) = self.record.teams.get(team).zip(self.record.slaves.get(team))
                    && pools.insert(pool)
                {
                    let until = Timestamp::from_millis(entry.until.saturating_mul(1_000));
                    gates.push(EnforcedGate { pool: pool.clone(), slave: slave.clone(), state, until });
                }
            }
        }
        gates.truncate(MAX_GATES);
        gates
    }

    /// Returns the slaves to ask the cluster about, most important first. `known` has the agent's slaves with their
    /// pending bytes, and starts with the most recently active ones.
    pub(crate) fn slaves_to_check(&self, known: &[(String, u64)], unconfirmed: &[String]) -> Vec<String> {
        // A closed team has no usage, so it looks idle. It must stay in the file nevertheless.
        let closed = self.published.iter().filter(|(_, entry)| entry.state == GateState::Closed);
        let closed = closed.filter_map(|(team, _)| self.record.slaves.get(team));

        let known = known.iter().map(|(slave, _)| slave);
        // `known` is chained twice: its most active slaves come first, and the rest last. Duplicates are dropped below.
        let ranked = known.clone().take(MAX_TEAMS).chain(unconfirmed).chain(closed).chain(known);
        let mut seen = BTreeSet::new();
        ranked.filter(|slave| seen.insert(*slave)).take(MAX_HEADROOM_SLAVES).cloned().collect()
    }

    /// Returns the slaves that the cluster has not looked up yet, but whose pattern `TEAM@*` belongs to a pool with a
    /// closed gate. They must be looked up, because `TEAM@HOST` may be assigned to another pool.
    pub(crate) fn unconfirmed(&self, headroom: &Headroom) -> Vec<String> {
        let closed =
            self.pattern_slaves(headroom).filter(|(_, pool)| self.state_of(headroom, pool) == GateState::Closed);
        closed.map(|(slave, _)| slave).filter(|slave| !headroom.slaves.contains_key(slave)).collect()
    }

    /// Processes the cluster's response. `pending` has each slave's unreported bytes. Returns true if the gates depend
    /// on these bytes, so that they should be reported now.
    pub(crate) fn update(&mut self, headroom: Headroom, pending: &BTreeMap<String, u64>, now_ms: u64) -> bool {
        let is_urgent = self.is_urgent(&headroom, pending);

        // The slaves that the cluster has looked up come last, so that they override the patterns.
        let assigned = headroom.slaves.iter().filter_map(|(slave, pool)| Some((slave.clone(), pool.as_ref()?)));
        let mut pool_by_team = BTreeMap::new();
        let mut slave_by_team = BTreeMap::new();
        for (slave, pool) in self.pattern_slaves(&headroom).chain(assigned) {
            let team = self.team_of(&slave).to_owned();
            pool_by_team.insert(team.clone(), pool.clone());
            slave_by_team.insert(team, slave);
        }

        let usage = |pool: &String| Some((pool.clone(), *headroom.pools.get(pool)?));
        self.record.pools = pool_by_team.values().filter_map(usage).collect();
        self.record.teams = pool_by_team;
        self.record.slaves = slave_by_team;
        self.record.checked_ms = Some(now_ms);
        self.record.day_ends = headroom.day_ends;
        self.record.expires_ms =
            now_ms.saturating_add(headroom.day_ends.millis().saturating_sub(headroom.now.millis()));

        let denied = headroom.denied.first().map(|slave| {
            format!("this user may not report for {} of the agent's slaves, such as {slave}", headroom.denied.len())
        });
        self.set_check_problem(denied);
        self.log_pools();
        self.refresh(now_ms);
        is_urgent
    }

    /// Records that the cluster did not provide the pools' usage. The last states remain until the day ends.
    pub(crate) fn check_failed(&mut self, error: &ClientError) {
        self.set_check_problem(Some(error.to_string()));
        self.save();
    }

    /// Writes the gate's file if it is out of date, for example because the day has ended.
    pub(crate) fn refresh(&mut self, now_ms: u64) {
        let entries = self.record.entries(now_ms);
        let problem = self.write_file(&entries).err();
        if problem.is_none() {
            for (team, entry) in &entries {
                if self.published.get(team).copied().unwrap_or_default().state != entry.state {
                    tracing::info!(team, pool = self.record.teams.get(team), "the gate is {}", entry.state);
                }
            }
            self.published = entries;
        } else if problem != self.record.file_problem {
            tracing::error!(why = problem, "cannot update the gate's file; will retry");
        }

        self.record.file_problem = problem;
        self.save();
    }

    /// Writes the gate's file, if one is configured.
    fn write_file(&self, entries: &Entries) -> Result<(), String> {
        let Some(gate) = &self.gate else { return Ok(()) };
        let Some(path) = gate.file.as_deref() else { return Ok(()) };
        file::write(path, &file::render(entries, gate.format))
            .map_err(|error| format!("cannot write {}: {error}", path.display()))
    }

    /// Returns the entries that the command has not been told about yet.
    pub(crate) fn changes(&self) -> Entries {
        // The command may reload the file, so it waits until the file is up to date.
        if self.record.file_problem.is_some() {
            return Entries::new();
        }

        let announced = &self.record.announced;
        let mut changes = Entries::new();
        for team in self.published.keys().chain(announced.keys()) {
            // A team that is not listed is open. `None` in `announced` means that the command has started but not
            // succeeded, so it must run again.
            let entry = self.published.get(team).copied().unwrap_or_default();
            let announcement = announced.get(team).copied().unwrap_or(Some(Default::default()));
            if announcement != Some(entry) {
                changes.insert(team.clone(), entry);
            }
        }
        changes
    }

    /// Records that the command is about to run, and returns its standard input.
    pub(crate) fn begin_command(&mut self, changes: &Entries) -> Result<File, String> {
        self.record.announced.extend(changes.keys().map(|team| (team.clone(), None)));
        self.save();
        let written = self.disk.replace_unsynced(COMMAND_INPUT, file::csv_rows(changes).as_bytes());
        let input = written.and_then(|()| File::open(self.disk.path(COMMAND_INPUT)));
        input.map_err(|error| format!("cannot write {}: {error}", self.disk.path(COMMAND_INPUT).display()))
    }

    /// Records the command's result.
    pub(crate) fn end_command(&mut self, changes: Entries, result: Result<(), String>) {
        match &result {
            Ok(()) => {
                tracing::info!(changes = changes.len(), "the gate's command succeeded");
                self.confirmed.extend(changes.clone());
                self.confirmed.retain(|_, entry| entry.state != GateState::Open);
                self.record.announced.extend(changes.into_iter().map(|(team, entry)| (team, Some(entry))));
                self.record.announced.retain(|_, entry| entry.is_none_or(|entry| entry.state != GateState::Open));
            }
            Err(reason) => tracing::error!(why = reason, "the gate's command failed; will retry"),
        }

        self.record.command_problem = result.err();
        self.save();
    }

    fn team_of<'a>(&self, slave: &'a str) -> &'a str {
        self.team_suffix.as_deref().and_then(|suffix| slave.strip_suffix(suffix)).unwrap_or(slave)
    }

    /// Returns a slave and a pool for each pattern of the form `TEAM@*`, because a team may have used up its quota on
    /// other machines before it first appears on this one.
    fn pattern_slaves<'a>(&self, headroom: &'a Headroom) -> impl Iterator<Item = (String, &'a String)> {
        let suffix = if self.gate.is_some() { self.team_suffix.as_ref() } else { None };
        headroom.patterns.iter().filter_map(move |(pattern, pool)| {
            let team = pattern.strip_suffix("@*")?;
            let slave = format!("{team}{}", suffix?);
            is_name(&slave).then_some((slave, pool))
        })
    }

    fn state_of(&self, headroom: &Headroom, name: &str) -> GateState {
        let known = self.gate.as_ref().zip(headroom.pools.get(name));
        known.map_or(GateState::Open, |(gate, pool)| GateState::of(name, pool, gate.thresholds))
    }

    /// Returns true if a slave's unreported bytes may change the state of its gate.
    fn is_urgent(&self, headroom: &Headroom, pending: &BTreeMap<String, u64>) -> bool {
        if self.gate.is_none() {
            return false;
        }

        pending.iter().filter(|(_, bytes)| **bytes > 0).any(|(slave, bytes)| {
            let Some(Some(name)) = headroom.slaves.get(slave) else { return false };
            let Some(pool) = headroom.pools.get(name) else { return false };
            let Some(budget) = record::budget(name, pool) else { return false };
            match self.state_of(headroom, name) {
                GateState::Open => *bytes >= budget / BURST_DIVISOR,
                GateState::Near => true,
                GateState::Closed => false,
            }
        })
    }

    fn set_check_problem(&mut self, problem: Option<String>) {
        match &problem {
            same if *same == self.record.check_problem => {}
            // Without a gate, nothing depends on the quotas, and failed reports have their own message.
            reason if self.gate.is_none() => {
                tracing::debug!(why = reason, "the result of checking the quotas has changed")
            }
            Some(reason) => {
                tracing::warn!(why = reason, "cannot check the quotas; gates keep their state until the day ends")
            }
            None => tracing::info!("the quotas can be checked again"),
        }
        self.record.check_problem = problem;
    }

    fn log_pools(&mut self) {
        let resets = self.record.day_ends.to_string();
        for (pool, usage) in &self.record.pools {
            if self.logged.get(pool).copied().unwrap_or(QuotaState::Ok) == usage.state {
                continue;
            }
            let used = human(usage.used_bytes);
            let quota = exact(usage.quota_bytes);
            match usage.state {
                QuotaState::Near => tracing::warn!(pool, used, quota, resets, "the pool is near its quota"),
                QuotaState::Over => tracing::warn!(pool, used, quota, resets, "the pool is over its quota"),
                _ => tracing::info!(pool, used, quota, resets, "the pool is within its quota again"),
            }
        }
        self.logged = self.record.pools.iter().map(|(pool, usage)| (pool.clone(), usage.state)).collect();
    }

    /// Stores the record if it has changed. After a failure, the next call tries again.
    fn save(&mut self) {
        if self.record == self.saved {
            return;
        }

        let bytes = serde_json::to_vec(&self.record).unwrap_or_default();
        // Without a gate, the record only serves `agent status`, so it need not be synced to disk.
        let written = match self.gate {
            Some(_) => self.disk.replace(record::NAME, &bytes).map(drop),
            None => self.disk.replace_unsynced(record::NAME, &bytes),
        };
        match written {
            Ok(()) => self.saved.clone_from(&self.record),
            Err(error) => tracing::debug!(%error, "cannot save the quotas"),
        }
    }
}
