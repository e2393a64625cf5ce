//! The parts of `seat run` that depend on the operating system. Only Linux lets it adopt a job's orphans; other systems,
//! and emulators such as QEMU, fall back to a process group and to polling.

use std::fs::File;
use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::process::CommandExt as _;
use std::path::PathBuf;
use std::process::Command;
use std::sync::LazyLock;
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

pub(super) fn adopts_orphans() -> bool {
    ADOPTS_ORPHANS.load(Ordering::Relaxed)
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

/// Returns true if the program must start in a process group of its own. If orphans cannot be adopted, such a group is
/// the way to find them. It is not used when there is a terminal, because only the foreground group can read from that.
pub(super) fn needs_own_group() -> bool {
    // The terminal can go away at any time, and all callers must get the same result.
    static HAS_TERMINAL: LazyLock<bool> = LazyLock::new(|| File::open("/dev/tty").is_ok());
    !adopts_orphans() && !*HAS_TERMINAL
}

pub(super) fn spawn_program(command: &mut Command) -> io::Result<Pid> {
    if needs_own_group() {
        command.process_group(0);
    }
    command.spawn().map(|child| Pid::from_child(&child))
}

/// Starts to record reads and writes of the pipe on standard input, without taking anything from it. The result becomes
/// readable at the first one. Only Linux can do that, and only for the pipe's owner.
#[cfg(target_os = "linux")]
pub(super) fn watch_input_pipe() -> Option<OwnedFd> {
    use std::io::{Read as _, Write as _};
    use std::os::fd::AsRawFd as _;

    use rustix::fs::inotify::{self, CreateFlags, WatchFlags};

    let watch = |descriptor: i32| {
        let events = inotify::init(CreateFlags::CLOEXEC).ok()?;
        let flags = WatchFlags::ACCESS | WatchFlags::MODIFY;
        inotify::add_watch(&events, format!("/proc/self/fd/{descriptor}"), flags).ok()?;
        Some(events)
    };

    // A sandbox may accept the watch and never report anything, so try it on a pipe of our own.
    let (mut reader, mut writer) = io::pipe().ok()?;
    let trial = watch(reader.as_raw_fd())?;
    writer.write_all(b"x").and_then(|()| reader.read_exact(&mut [0])).ok()?;
    if rustix::io::ioctl_fionread(&trial).ok()? == 0 {
        return None;
    }
    watch(io::stdin().as_raw_fd())
}

#[cfg(not(target_os = "linux"))]
pub(super) fn watch_input_pipe() -> Option<OwnedFd> {
    None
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
