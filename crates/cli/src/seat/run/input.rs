//! Gives a requeued program the same input again. On what is left of it, the program might do nothing and succeed.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs;
use std::io::{IsTerminal as _, stdin};
use std::os::unix::fs::FileTypeExt as _;

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::fs::{OFlags, SeekFrom, seek, tell};
use rustix::io::{Errno, ioctl_fionread};

const PIPE: &str = "its standard input is a pipe, which cannot be read twice; redirect it from a file or /dev/null";

/// The state of a program's input before it starts.
pub(super) struct Input {
    standard: Standard,
    /// An argument that names a pipe, as `<(command)` does.
    piped_argument: Option<String>,
    other_offsets: BTreeMap<u32, u64>,
}

enum Standard {
    File {
        offset: u64,
    },
    /// A person types it again, or it cannot be read at all.
    NothingToRestore,
    /// Nobody can write to it any more, so its length shows whether anything was read.
    ClosedPipe {
        bytes: u64,
    },
    OpenPipe,
}

impl Input {
    pub(super) fn mark(arguments: &[OsString]) -> Input {
        let is_pipe = |path: &str| {
            // Standard input has its own check, and the other two streams are outputs.
            !path.starts_with("/dev/std") && fs::metadata(path).is_ok_and(|file| file.file_type().is_fifo())
        };
        let mut paths = arguments.iter().filter_map(|argument| argument.to_str()?.rsplit('=').next());
        let piped_argument = paths.find(|path| is_pipe(path)).map(str::to_owned);
        Input { standard: Standard::mark(), piped_argument, other_offsets: other_offsets() }
    }

    /// Fails with the reason if the input can never be restored.
    pub(super) fn check(&self) -> Result<(), String> {
        match (&self.standard, &self.piped_argument) {
            (Standard::OpenPipe, _) => Err(PIPE.to_owned()),
            (_, Some(path)) => Err(format!("its argument {path} is a pipe, which cannot be read twice; use a file")),
            (_, None) => Ok(()),
        }
    }

    /// Restores the input, or fails with the reason why some of it may be lost.
    pub(super) fn rewind(&self) -> Result<(), String> {
        self.check()?;
        match self.standard {
            Standard::File { offset } => {
                seek(stdin(), SeekFrom::Start(offset)).map_err(|error| format!("cannot rewind its input: {error}"))?;
            }
            Standard::ClosedPipe { bytes } if ioctl_fionread(stdin()) != Ok(bytes) => return Err(PIPE.to_owned()),
            _ => {}
        }

        let now = other_offsets();
        match self.other_offsets.iter().find(|(descriptor, offset)| now.get(descriptor) != Some(offset)) {
            Some((descriptor, _)) => {
                Err(format!("it has read from file descriptor {descriptor}; pass the file's name"))
            }
            None => Ok(()),
        }
    }
}

impl Standard {
    fn mark() -> Standard {
        let input = stdin();
        match tell(&input) {
            _ if input.is_terminal() => return Standard::NothingToRestore,
            Ok(offset) => return Standard::File { offset },
            Err(Errno::BADF) => return Standard::NothingToRestore,
            Err(_) => {}
        }

        let mut pipe = [PollFd::new(&input, PollFlags::IN)];
        if poll(&mut pipe, Some(&Timespec::default())).is_err() {
            return Standard::OpenPipe;
        }
        let events = pipe[0].revents();
        match ioctl_fionread(&input) {
            // A socket at its end is readable, but has no bytes.
            Ok(bytes) if events.contains(PollFlags::HUP) || (events.contains(PollFlags::IN) && bytes == 0) => {
                Standard::ClosedPipe { bytes }
            }
            _ => Standard::OpenPipe,
        }
    }
}

/// Returns the offsets of the other read-only files that a program inherits. Without `/proc`, none are found.
fn other_offsets() -> BTreeMap<u32, u64> {
    let offset = |entry: fs::DirEntry| {
        let descriptor: u32 = entry.file_name().to_str()?.parse().ok()?;
        let info = fs::read_to_string(entry.path()).ok()?;
        let field = |name| info.lines().find_map(|line| line.strip_prefix(name)).map(str::trim);
        let flags = OFlags::from_bits_retain(u32::from_str_radix(field("flags:")?, 8).ok()?);
        if descriptor == 0 || flags.intersects(OFlags::CLOEXEC | OFlags::WRONLY | OFlags::RDWR) {
            return None;
        }
        Some((descriptor, field("pos:")?.parse().ok()?))
    };
    fs::read_dir("/proc/self/fdinfo").into_iter().flatten().flatten().filter_map(offset).collect()
}
