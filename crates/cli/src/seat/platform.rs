//! What `seat run` needs of the system. Only Linux lets it follow a job's orphans; elsewhere it has the process group.

use std::io;
use std::path::PathBuf;

use rustix::process::{self, Pid, Signal};

/// Makes this process the parent of its descendants' orphans.
pub(super) fn adopt_orphans() -> io::Result<()> {
    #[cfg(target_os = "linux")]
    process::set_child_subreaper(Some(process::getpid()))?;
    Ok(())
}

/// Has this process get a signal when its parent ends.
pub(super) fn signal_when_orphaned(parent: Pid, signal: Option<Signal>) -> io::Result<()> {
    #[cfg(target_os = "linux")]
    if process::set_parent_process_death_signal(signal).is_ok() {
        return Ok(());
    }
    let watch = move || {
        while process::getppid() == Some(parent) {
            std::thread::sleep(super::job::POLL_INTERVAL);
        }
        signal.map(|signal| process::kill_process(process::getpid(), signal))
    };
    std::thread::Builder::new().spawn(watch).map(drop)
}

/// This program; on Linux also after an upgrade has replaced its file.
pub(super) fn own_program() -> io::Result<PathBuf> {
    if cfg!(target_os = "linux") { Ok("/proc/self/exe".into()) } else { std::env::current_exe() }
}
