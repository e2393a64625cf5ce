//! The *spool*, which is the agent's state on disk: how far each file is counted, and the usage reports that the
//! cluster has not acknowledged.
//!
//! It is a single file of *frames*, which are records with a checksum. The first frame holds a snapshot of the state,
//! and each later frame holds a group of changes (*steps*). Since all steps of a frame are written in one sync,
//! offsets, reports and acknowledgements stay consistent. When the file has grown enough, it is compacted into a new
//! snapshot.
//!
//! A frame is appended and synced before the next one begins, so a crash leaves at most one incomplete frame at the end
//! of the file. That frame is ignored. Any other error means that the file is damaged and the state is lost.
//!
//! Acknowledged reports that a backup may lack are stored beside the spool, in numbered files called *segments* (see
//! `kept`).

pub(crate) mod counters;
pub(crate) mod disk;
pub(crate) mod frames;
pub(crate) mod kept;
pub(crate) mod known_cluster;
pub(crate) mod origin;
pub(crate) mod seen;
pub(crate) mod state;

use std::collections::BTreeMap;
use std::fs::File;
use std::io;

use quartermaster_core::codec;
use rustix::fs::{FlockOperation, flock};
use serde::{Deserialize, Serialize};

use crate::error::AgentError;
use crate::machine::fresh_id;
use crate::spool::disk::Disk;
use crate::spool::state::{AgentState, Step};

/// The spool's file name.
const NAME: &str = "spool";
/// A damaged spool is kept under this name for investigation.
const DAMAGED: &str = "spool.damaged";
/// The slave's id, in a file of its own, so that it survives the loss of the spool.
const SLAVE: &str = "slave";
/// The file that an agent locks while it uses the directory.
const LOCK: &str = "lock";
/// The format number of a frame's body.
const FORMAT: u8 = 5;
/// Earlier releases gave a frame the lowest number that covered its steps. The layout is the same for all numbers.
const OLDEST_FORMAT: u8 = 1;
/// The file is compacted when it is larger than twice the state plus this many bytes.
const GROWTH: u64 = 1 << 20;
/// Compaction is skipped while more than this is pending, because the single resulting frame would be too large to
/// read.
const MAX_FRAME_WEIGHT: u64 = codec::MAX_VALUE_BYTES as u64 / 2;

/// Number of tracked files per frame when the whole state is written.
const FILES_PER_FRAME: usize = 10_000;

#[derive(Serialize, Deserialize)]
enum Frame {
    Whole(Box<AgentState>),
    Steps(Vec<Step>),
}

/// The agent's state, and the file that stores it.
#[derive(Debug)]
pub(crate) struct Spool {
    disk: Disk,
    state: AgentState,
    file: File,
    /// The end offset of the last complete frame.
    end: u64,
    /// The size against which growth is measured to trigger a compaction. It is the file's size after the last one, or
    /// the size of its first frame if the file was inherited from an earlier process.
    base: u64,
    /// True if a sync failed, so that the content on disk is unknown.
    unsure: bool,
    /// The time of the last write before this process opened the spool; `None` if the spool is new, or that is unknown.
    pub(crate) inherited_ms: Option<u64>,
    /// True if this process found the spool damaged or missing, and has replaced it.
    pub(crate) was_lost: bool,
    _lock: Lock,
}

/// The result of reading a spool.
enum SpoolContent {
    Intact(IntactSpool),
    Damaged(String),
}

/// The state in a spool, with the offsets at which its first and its last complete frame end.
struct IntactSpool {
    state: Box<AgentState>,
    base: u64,
    end: u64,
}

impl Spool {
    /// Opens the directory's spool, or creates one for `slave`. `generate_id` names a slave that has no id yet.
    pub(crate) fn open(disk: Disk, slave: Option<&str>, generate_id: impl Fn() -> String) -> Result<Spool, AgentError> {
        let lock = lock(&disk)?;
        let failed = |error: io::Error| cannot_use(&disk, &error);
        let saved_slave = disk.read(SLAVE).map_err(failed)?;
        let saved_slave = saved_slave.map(|bytes| String::from_utf8_lossy(&bytes).trim().to_owned());

        let loss = match disk.read(NAME).map_err(failed)? {
            // A saved id shows that there has been a spool.
            None => saved_slave.is_some().then(|| "the file is missing".to_owned()),
            Some(bytes) => match read(&bytes)? {
                SpoolContent::Intact(intact) => {
                    if bytes.len() as u64 > intact.end {
                        let ignored = bytes.len() as u64 - intact.end;
                        tracing::warn!(bytes = ignored, "ignoring an incomplete last write in the spool");
                    }
                    if saved_slave.as_deref() != Some(intact.state.slave.trim()) {
                        write_slave(&disk, &intact.state.slave).map_err(failed)?;
                    }
                    return Spool::resume(disk, lock, intact);
                }
                SpoolContent::Damaged(reason) => {
                    disk.rename(NAME, DAMAGED).map_err(failed)?;
                    Some(reason)
                }
            },
        };
        if let Some(reason) = &loss {
            tracing::error!(
                why = reason,
                "cannot recover the spool; starting a new epoch. Existing file content is treated as counted, and \
                 usage that was measured but not yet reported is lost"
            );
        }

        let slave = slave.map(str::to_owned).or(saved_slave).unwrap_or_else(generate_id);
        let state = AgentState::new(slave, fresh_id(), loss.is_some());
        let bytes = encode_state(&state);
        let file = disk.replace(NAME, &bytes).map_err(failed)?;
        write_slave(&disk, &state.slave).map_err(failed)?;

        let end = bytes.len() as u64;
        Ok(Spool {
            disk,
            state,
            file,
            end,
            base: end,
            unsure: false,
            inherited_ms: None,
            was_lost: loss.is_some(),
            _lock: lock,
        })
    }

    /// Continues with a spool that an earlier process has written.
    fn resume(disk: Disk, lock: Lock, intact: IntactSpool) -> Result<Spool, AgentError> {
        let IntactSpool { state, base, end } = intact;
        let file = disk.open(NAME).map_err(|error| cannot_use(&disk, &error))?;
        let newest_ms = state.sealed.back().map(|report| report.at_ms);
        let inherited_ms = disk.modified_ms(NAME).max(newest_ms);
        let mut spool =
            Spool { disk, state: *state, file, end, base, unsure: false, inherited_ms, was_lost: false, _lock: lock };

        // Version 0.1 did not record what it had sent, so any of its reports may have been.
        if spool.state.sent.is_none() {
            let sent = Step::Sent(spool.state.next - 1);
            spool.commit(vec![sent]).map_err(AgentError::new)?;
        }
        Ok(spool)
    }

    pub(crate) const fn state(&self) -> &AgentState {
        &self.state
    }

    pub(crate) const fn disk(&self) -> &Disk {
        &self.disk
    }

    /// Returns the number of bytes that are known to be on disk.
    #[cfg(test)]
    pub(crate) const fn synced(&self) -> u64 {
        self.end
    }

    /// Returns true if a sync failed, so that the agent must restart from what is on disk.
    pub(crate) const fn is_unsure(&self) -> bool {
        self.unsure
    }

    /// Writes some steps to disk and applies them, all or none. Returns when they are on disk; if it fails, none is
    /// applied.
    pub(crate) fn commit(&mut self, steps: Vec<Step>) -> io::Result<()> {
        if steps.is_empty() {
            return Ok(());
        }

        let steps = Frame::Steps(steps);
        let bytes = frame(&steps);
        self.disk.write_at(&self.file, &bytes, self.end)?;
        if let Err(error) = self.disk.sync(&self.file) {
            self.unsure = true;
            return Err(error);
        }

        self.end += bytes.len() as u64;
        if let Frame::Steps(steps) = steps {
            for step in steps {
                self.state.apply(step);
            }
        }
        self.compact()
    }

    /// Rewrites the file when most of it is obsolete.
    fn compact(&mut self) -> io::Result<()> {
        if self.end < self.base * 2 + GROWTH { Ok(()) } else { self.rewrite() }
    }

    /// Replaces the file with one that holds only the current state, unless too much is pending.
    pub(crate) fn rewrite(&mut self) -> io::Result<()> {
        if self.state.pending_weight() > MAX_FRAME_WEIGHT {
            return Ok(());
        }
        self.replace_file(&encode_state(&self.state))
    }

    /// Continues under another slave id; see [`AgentState::change_slave`]. No step does that, so the file is rewritten.
    pub(crate) fn change_slave(&mut self, slave: &str) -> io::Result<()> {
        if self.state.pending_weight() > MAX_FRAME_WEIGHT {
            return Err(io::Error::other("too many reports are pending; keep the old id until they have been sent"));
        }

        let mut state = self.state.clone();
        state.change_slave(slave.to_owned(), fresh_id());
        self.replace_file(&encode_state(&state))?;
        self.state = state;
        write_slave(&self.disk, slave)
    }

    fn replace_file(&mut self, bytes: &[u8]) -> io::Result<()> {
        match self.disk.replace(NAME, bytes) {
            Ok(file) => {
                self.file = file;
                self.end = bytes.len() as u64;
                self.base = bytes.len() as u64;
                Ok(())
            }
            Err(error) => {
                // It is now unknown which of the two files has the spool's name.
                self.unsure = true;
                Err(error)
            }
        }
    }
}

fn cannot_use(disk: &Disk, error: &io::Error) -> AgentError {
    AgentError::new(format!("cannot use {}: {error}", disk.path("").display()))
}

/// Returns true if no agent has used the directory yet.
pub(crate) fn is_new(disk: &Disk) -> bool {
    !disk.path(NAME).exists() && !disk.path(SLAVE).exists()
}

/// Returns the time of the last write to the spool.
pub(crate) fn modified_ms(disk: &Disk) -> Option<u64> {
    disk.modified_ms(NAME)
}

/// Reads the state of a directory without locking it, so that an agent may be using it; `None` if there is no spool.
pub(crate) fn peek(disk: &Disk) -> Result<Option<AgentState>, AgentError> {
    let bytes = disk.read(NAME).map_err(AgentError::new)?;
    match bytes.map(|bytes| read(&bytes)).transpose()? {
        None => Ok(None),
        Some(SpoolContent::Intact(intact)) => Ok(Some(*intact.state)),
        Some(SpoolContent::Damaged(reason)) => Err(AgentError::new(format!("the spool is damaged: {reason}"))),
    }
}

/// The exclusive lock on the state directory.
#[derive(Debug)]
struct Lock(File);

impl Drop for Lock {
    fn drop(&mut self) {
        // Closing the file is not enough while a child process that is just starting still shares the descriptor.
        if let Err(error) = flock(&self.0, FlockOperation::Unlock) {
            tracing::debug!(%error, "cannot unlock the state directory");
        }
    }
}

fn lock(disk: &Disk) -> Result<Lock, AgentError> {
    let failed = |error: &dyn std::fmt::Display| {
        AgentError::new(format!("cannot lock {}: {error}; is another agent using it?", disk.path(LOCK).display()))
    };
    let file = disk.open(LOCK).map_err(|error| failed(&error))?;
    flock(&file, FlockOperation::NonBlockingLockExclusive).map_err(|error| failed(&error))?;
    Ok(Lock(file))
}

fn write_slave(disk: &Disk, slave: &str) -> io::Result<()> {
    disk.replace(SLAVE, format!("{slave}\n").as_bytes()).map(drop)
}

/// Encodes the whole state. The first frame has the layout of version 0.1, so all later fields follow as steps. So do
/// the tracked files, which may be too many for one frame.
fn encode_state(state: &AgentState) -> Vec<u8> {
    let mut bytes = frame(&Frame::Whole(Box::new(AgentState { files: BTreeMap::new(), ..state.clone() })));
    let mut append_frame = |steps: Vec<Step>| bytes.extend_from_slice(&frame(&Frame::Steps(steps)));

    let files: Vec<_> = state.files.iter().collect();
    for chunk in files.chunks(FILES_PER_FRAME) {
        append_frame(chunk.iter().map(|(id, tracked)| Step::Tracked(**id, Box::new((*tracked).clone()))).collect());
    }

    for (owner, slave) in state.slaves() {
        let mut steps = Vec::new();
        if owner.is_some() {
            steps.push(Step::Other(Box::new(slave.clone())));
        }
        if let Some(sent) = slave.sent {
            steps.push(Step::Sent(sent).for_slave(owner));
        }
        append_frame(steps);
    }

    if !state.logs.is_empty() {
        append_frame(state.logs.iter().map(|(log, position)| Step::Read(*log, *position)).collect());
    }
    for (log, seen) in &state.seen {
        append_frame(vec![Step::Seen(*log, seen.clone())]);
    }
    for (watch, at_ms) in &state.cutoffs {
        append_frame(vec![Step::Cutoff(watch.clone(), *at_ms)]);
    }

    for (key, counter) in &state.counters {
        let step = counter.as_change().map(|change| Step::Scraped(key.clone(), change));
        append_frame(Vec::from_iter(step));
    }

    bytes
}

fn frame(frame: &Frame) -> Vec<u8> {
    frames::frame(FORMAT, frame)
}

/// Reads all frames. An unknown format number is an error, not damage: a newer agent wrote the file.
fn read(bytes: &[u8]) -> Result<SpoolContent, AgentError> {
    let mut offset = 0;
    let mut state_and_base: Option<(Box<AgentState>, u64)> = None;
    while let Some(body) = frames::body(bytes, offset) {
        // Accept every known format. For any other number, the decoder reports that another version wrote the frame.
        let format = body.first().map_or(FORMAT, |format| (*format).clamp(OLDEST_FORMAT, FORMAT));
        let frame = match codec::decode(format, body) {
            Ok(frame) => frame,
            Err(error @ codec::Malformed::Format { .. }) => {
                return Err(AgentError::new(format!("the spool was written by another version: {error}")));
            }
            Err(error) => return Ok(SpoolContent::Damaged(format!("at byte {offset}: {error}"))),
        };

        offset += frames::HEADER + body.len();
        match (frame, &mut state_and_base) {
            (Frame::Whole(state), None) => state_and_base = Some((state, offset as u64)),
            (Frame::Steps(steps), Some((state, _))) => steps.into_iter().for_each(|step| state.apply(step)),
            _ => return Ok(SpoolContent::Damaged(format!("unexpected frame before byte {offset}"))),
        }
    }

    let Some((state, base)) = state_and_base else {
        return Ok(SpoolContent::Damaged("its first frame is missing".to_owned()));
    };
    // A crash can only cut off the last frame. If an intact frame follows a broken one, the file is damaged.
    if frames::next_after(bytes, offset).is_some() {
        return Ok(SpoolContent::Damaged(format!("checksum mismatch at byte {offset}")));
    }
    Ok(SpoolContent::Intact(IntactSpool { state, base, end: offset as u64 }))
}
