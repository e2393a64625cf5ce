//! Gives a requeued program the same input again. If it got only the input that its first run has left unread, it might
//! do nothing and still succeed.
//!
//! [`Input::mark`] records the position of each input before the program starts. [`Input::rewind`] seeks back if
//! standard input is a file. No other input can be rewound, so it fails if the program may have consumed any.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs;
use std::io::{IsTerminal as _, stdin};
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::fs::FileTypeExt as _;

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::fs::{FileType, Mode, OFlags, SeekFrom, fstat, open, seek, tell};
use rustix::io::{Errno, ioctl_fionread};

use super::platform;

const PIPE: &str = "its standard input is a pipe, which cannot be read twice; redirect it from a file or /dev/null";

/// The state of a program's input before it starts.
pub(super) struct Input {
    standard: Position,
    /// An inotify descriptor that gets an event when standard input is read or written. It is only set if standard
    /// input is an open, empty pipe that can be watched.
    traffic: Option<OwnedFd>,
    /// An argument that names a pipe, as `<(command)` does.
    piped_argument: Option<String>,
    /// The other inherited inputs, by file descriptor.
    others: BTreeMap<u32, Position>,
}

/// How far a file descriptor has been read.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Position {
    File {
        offset: u64,
    },
    /// A terminal, at which a person can type the input again, or a descriptor that is closed.
    NothingToRestore,
    /// A pipe without a writer. The number of unread bytes shows whether anything was read.
    ClosedPipe {
        bytes: u64,
    },
    /// A pipe that may still be written to, with the number of its unread bytes.
    OpenPipe {
        bytes: u64,
    },
}

impl Input {
    pub(super) fn mark(arguments: &[OsString]) -> Input {
        let is_pipe = |path: &str| {
            // Standard input has its own check, and the other two streams are outputs.
            !path.starts_with("/dev/std") && fs::metadata(path).is_ok_and(|file| file.file_type().is_fifo())
        };
        let mut paths = arguments.iter().filter_map(|argument| argument.to_str()?.rsplit('=').next());
        let piped_argument = paths.find(|path| is_pipe(path)).map(str::to_owned);

        // A pipe that is empty before and after the run may still have carried data in between, so it is watched for
        // reads and writes. That does not work for a socket, because `recv` causes no inotify event.
        let standard = Position::of_standard_input();
        let is_fifo = fstat(stdin()).is_ok_and(|file| FileType::from_raw_mode(file.st_mode) == FileType::Fifo);
        let is_empty_pipe = is_fifo && standard == Position::OpenPipe { bytes: 0 };
        let traffic = if is_empty_pipe { platform::watch_input_pipe() } else { None };
        Input { standard, traffic, piped_argument, others: other_positions() }
    }

    /// Fails with the reason if it is already clear that the input cannot be restored.
    pub(super) fn check(&self) -> Result<(), String> {
        match (&self.standard, &self.piped_argument) {
            (Position::OpenPipe { .. }, _) if !self.has_pipe_stayed_empty() => Err(PIPE.to_owned()),
            (_, Some(path)) => Err(format!("its argument {path} is a pipe, which cannot be read twice; use a file")),
            (_, None) => Ok(()),
        }
    }

    /// Returns true if standard input is a pipe that is known to have carried no data since this `Input` was created.
    fn has_pipe_stayed_empty(&self) -> bool {
        let Some(traffic) = &self.traffic else { return false };
        // FIONREAD returns the number of unread bytes. The pipe must be empty, and the watch must have no events.
        ioctl_fionread(stdin()) == Ok(0) && ioctl_fionread(traffic) == Ok(0)
    }

    /// Restores the input, or fails with the reason why some of it may be lost.
    pub(super) fn rewind(&self) -> Result<(), String> {
        self.check()?;
        match self.standard {
            Position::File { offset } => {
                seek(stdin(), SeekFrom::Start(offset)).map_err(|error| format!("cannot rewind its input: {error}"))?;
            }
            Position::ClosedPipe { bytes } if ioctl_fionread(stdin()) != Ok(bytes) => return Err(PIPE.to_owned()),
            _ => {}
        }

        // The other descriptors are not rewound, so they must be unchanged. An open pipe with data may have been read
        // and refilled. An empty one is accepted, because programs often leak idle pipes to their children.
        let now = other_positions();
        for (descriptor, before) in &self.others {
            if now.get(descriptor) != Some(before) || matches!(before, Position::OpenPipe { bytes: 1.. }) {
                return Err(format!("it may have read from file descriptor {descriptor}; pass the name of a file"));
            }
        }
        Ok(())
    }
}

impl Position {
    fn of_standard_input() -> Position {
        match tell(stdin()) {
            _ if stdin().is_terminal() => Position::NothingToRestore,
            Ok(offset) => Position::File { offset },
            Err(Errno::BADF) => Position::NothingToRestore,
            Err(_) => Position::of_pipe(&stdin()),
        }
    }

    fn of_pipe(pipe: &impl AsFd) -> Position {
        let mut polled = [PollFd::new(pipe, PollFlags::IN)];
        let result = poll(&mut polled, Some(&Timespec::default())).and_then(|_| ioctl_fionread(pipe));
        // If the pipe cannot be examined, assume the worst: that it is open and has data.
        let Ok(bytes) = result else { return Position::OpenPipe { bytes: u64::MAX } };

        // A socket at its end is readable, but has no bytes.
        let events = polled[0].revents();
        if events.contains(PollFlags::HUP) || (events.contains(PollFlags::IN) && bytes == 0) {
            return Position::ClosedPipe { bytes };
        }
        Position::OpenPipe { bytes }
    }
}

/// Returns the other read-only file descriptors that a program inherits. Without `/proc`, none are found.
fn other_positions() -> BTreeMap<u32, Position> {
    let make_flags = std::env::var("MAKEFLAGS").unwrap_or_default();
    let Ok(entries) = fs::read_dir("/proc/self/fdinfo") else { return BTreeMap::new() };
    entries.flatten().filter_map(|entry| inherited_input(&entry, &make_flags)).collect()
}

/// Returns the descriptor and the position for an entry of `/proc/self/fdinfo`, unless it is not an input of the
/// program.
fn inherited_input(entry: &fs::DirEntry, make_flags: &str) -> Option<(u32, Position)> {
    let descriptor: u32 = entry.file_name().to_str()?.parse().ok()?;
    let info = fs::read_to_string(entry.path()).ok()?;
    let field = |name| info.lines().find_map(|line| line.strip_prefix(name)).map(str::trim);
    let flags = OFlags::from_bits_retain(u32::from_str_radix(field("flags:")?, 8).ok()?);

    // `make -j` passes its job slots around in a pipe, as in `--jobserver-auth=3,4`.
    let is_jobserver = make_flags.contains(&format!("={descriptor},"));
    if descriptor == 0 || is_jobserver || flags.intersects(OFlags::CLOEXEC | OFlags::WRONLY | OFlags::RDWR) {
        return None;
    }

    let path = format!("/proc/self/fd/{descriptor}");
    if !fs::metadata(&path).ok()?.file_type().is_fifo() {
        return Some((descriptor, Position::File { offset: field("pos:")?.parse().ok()? }));
    }
    let pipe = open(&path, OFlags::NONBLOCK | OFlags::CLOEXEC, Mode::empty()).ok()?;
    Some((descriptor, Position::of_pipe(&pipe)))
}
