//! The parts of `seat run` that depend on the operating system. Only Linux lets it track a job's orphans; other systems,
//! and emulators such as QEMU, fall back to a process group.

use std::fs::File;
use std::io;
use std::os::unix::process::CommandExt as _;
use std::path::PathBuf;
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};

use rustix::process::{self, Pid, Signal};

use super::processes;

/// True once [`adopt_orphans`] has succeeded.
static ADOPTS_ORPHANS: AtomicBool = AtomicBool::new(false);

/// Makes this process the parent of its orphaned descendants.
pub(super) fn adopt_orphans() -> io::Result<()> {
    become_subreaper()?;
    ADOPTS_ORPHANS.store(true, Ordering::Relaxed);
    Ok(())
}

#[cfg(target_os = "linux")]
fn become_subreaper() -> io::Result<()> {
    Ok(process::set_child_subreaper(Some(process::getpid()))?)
}

#[cfg(not(target_os = "linux"))]
fn become_subreaper() -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}

/// Arranges for this process to get SIGCHLD when `parent` exits.
pub(super) fn notify_when_orphaned(parent: Pid) -> io::Result<()> {
    #[cfg(target_os = "linux")]
    if process::set_parent_process_death_signal(Some(Signal::CHILD)).is_ok() {
        return Ok(());
    }
    let watch = move || {
        while process::getppid() == Some(parent) {
            std::thread::sleep(processes::POLL_INTERVAL);
        }
        process::kill_process(process::getpid(), Signal::CHILD)
    };
    std::thread::Builder::new().spawn(watch).map(drop)
}

/// Starts the program. Orphans that are not adopted can only be found through a process group, so in that case it
/// gets its own, unless it may need to read from a terminal.
pub(super) fn spawn_program(command: &mut Command) -> io::Result<Pid> {
    if !ADOPTS_ORPHANS.load(Ordering::Relaxed) && File::open("/dev/tty").is_err() {
        command.process_group(0);
    }
    command.spawn().map(|child| Pid::from_child(&child))
}

/// Signals the group that [`spawn_program`] has created, if any.
pub(super) fn signal_program_group(program: Pid, signal: Signal) {
    if !ADOPTS_ORPHANS.load(Ordering::Relaxed) {
        processes::signal_group(program, signal);
    }
}

/// Keeps SIGQUIT from making a helper process overwrite the program's core file.
#[cfg(target_os = "linux")]
pub(super) fn disable_core_dumps(pid: Pid) {
    let none = process::Rlimit { current: Some(0), maximum: Some(0) };
    processes::ignore_error(process::prlimit(Some(pid), process::Resource::Core, none));
}

#[cfg(not(target_os = "linux"))]
pub(super) fn disable_core_dumps(_: Pid) {}

/// Returns the path of this executable. On Linux it works even after an upgrade has replaced the file.
pub(super) fn own_program() -> io::Result<PathBuf> {
    if cfg!(target_os = "linux") { Ok("/proc/self/exe".into()) } else { std::env::current_exe() }
}
