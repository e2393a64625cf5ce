//! Reads license files by name. The `name` argument of `POST licenser/licenses` is a path on the server, and is accepted
//! only inside a folder that the operator configures.
//!
//! Missing, forbidden and unreadable files all give the same error, so that clients cannot probe the disk.

use std::ffi::{OsStr, OsString};
use std::fs::File;
use std::io::Read as _;
use std::os::fd::OwnedFd;
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Component, Path, PathBuf};

use quartermaster_types::text;
use rustix::fs::{CWD, FileType, Mode, OFlags, fstat, openat, readlinkat};
use rustix::io::Errno;

/// The maximum number of symbolic links in one path, as on Linux.
const MAX_LINKS: usize = 40;

/// The file cannot be read, whatever the reason.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct UnreadableFile;

/// Reads a text file in the folder, up to a maximum size.
pub(super) fn read(folder: &Path, name: &str, max_bytes: usize) -> Result<String, UnreadableFile> {
    let path = relative_path(folder, name).ok_or(UnreadableFile)?;
    // Without `NONBLOCK`, opening a named pipe would hang.
    let flags = OFlags::RDONLY | OFlags::CLOEXEC | OFlags::NONBLOCK | OFlags::NOCTTY;
    let file = open_below(folder, &path, flags).map_err(|error| {
        tracing::info!(%error, ?path, "cannot open a file in the license folder");
        UnreadableFile
    })?;

    let metadata = fstat(&file).map_err(|_io| UnreadableFile)?;
    let is_small_enough = usize::try_from(metadata.st_size).is_ok_and(|bytes| bytes <= max_bytes);
    if FileType::from_raw_mode(metadata.st_mode) != FileType::RegularFile || !is_small_enough {
        return Err(UnreadableFile);
    }

    let mut bytes = Vec::new();
    // The file may have grown since the check, so limit the read too.
    let mut bounded = File::from(file).take(max_bytes as u64 + 1);
    bounded.read_to_end(&mut bytes).map_err(|_io| UnreadableFile)?;
    let text = text::decode_padded(&bytes).map_err(|_not_text| UnreadableFile)?;
    if bytes.len() > max_bytes { Err(UnreadableFile) } else { Ok(text.into_owned()) }
}

/// Opens the path one component at a time, so that it cannot escape the folder even if files change concurrently.
/// `openat2` does this in one call, but only on Linux, and systemd's `RestrictSUIDSGID` forbids it.
///
/// Links are resolved here rather than by the kernel, and only while they stay in the folder. Every file in a
/// Kubernetes Secret or ConfigMap volume is such a link.
fn open_below(folder: &Path, path: &Path, flags: OFlags) -> rustix::io::Result<OwnedFd> {
    let root = openat(CWD, folder, flags | OFlags::DIRECTORY, Mode::empty())?;

    // `opened` holds the components below `root` that lead to the current position, so `..` pops one. `remaining` is a
    // stack with the next component on top, and a link pushes the components of its target.
    let mut opened: Vec<OwnedFd> = Vec::new();
    let mut remaining: Vec<OsString> = path.iter().rev().map(OsStr::to_owned).collect();
    let mut links = 0;
    while let Some(name) = remaining.pop() {
        let parent = opened.last().unwrap_or(&root);
        if name == ".." {
            opened.pop().ok_or(Errno::XDEV)?;
        } else if let Ok(target) = readlinkat(parent, name.as_os_str(), Vec::new()) {
            links += 1;
            if links > MAX_LINKS {
                return Err(Errno::LOOP);
            }

            let mut target = Path::new(OsStr::from_bytes(target.as_bytes()));
            if target.is_absolute() {
                target = target.strip_prefix(folder).map_err(|_outside| Errno::XDEV)?;
                opened.clear();
            }
            remaining.extend(target.iter().rev().filter(|part| *part != ".").map(OsStr::to_owned));
        } else {
            let next = openat(parent, name.as_os_str(), flags | OFlags::NOFOLLOW, Mode::empty())?;
            opened.push(next);
        }
    }
    opened.pop().ok_or(Errno::ISDIR)
}

/// Returns the path relative to the folder, for a relative name or an absolute one inside the folder. Names with `..`
/// have none. A URL is treated as a relative path, at which there is no file.
fn relative_path(folder: &Path, name: &str) -> Option<PathBuf> {
    let path = Path::new(name);
    let path = if path.is_absolute() { path.strip_prefix(folder).ok()? } else { path };
    let is_plain = path.components().all(|part| matches!(part, Component::Normal(_)));
    (is_plain && path.file_name().is_some()).then(|| path.to_owned())
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::symlink;

    use super::*;

    #[test]
    fn links_are_followed_only_while_they_stay_in_the_folder() {
        let root = tempfile::tempdir().expect("a directory");
        let folder = root.path().join("volume");
        let version = folder.join("..2026_12_27_04_00_00.123");
        fs::create_dir_all(version.join("sub")).expect("made");
        fs::write(version.join("a.lic"), "text").expect("written");
        fs::write(root.path().join("a.lic"), "secret").expect("written");
        let link = |name: &str, target: &Path| symlink(target, folder.join(name)).expect("linked");
        // The layout of a Secret volume.
        link("..data", Path::new("..2026_12_27_04_00_00.123"));
        link("a.lic", Path::new("..data/a.lic"));
        link("sub", Path::new("..data/sub"));

        link("sub/parent", Path::new("./../a.lic"));
        link("sub/absolute", &folder.join("a.lic"));
        link("here", Path::new("."));
        for name in ["a.lic", "..data/a.lic", "sub/parent", "sub/absolute", "here/a.lic"] {
            assert_eq!(read(&folder, name, 100).as_deref(), Ok("text"), "{name}");
        }
        for (name, target) in [
            ("sub/relative", PathBuf::from("../../../a.lic")),
            ("outside", root.path().join("a.lic")),
            ("through", folder.join("../a.lic")),
            ("from-here", PathBuf::from("here/../a.lic")),
            ("dot", PathBuf::from("./../a.lic")),
            ("out-and-back", PathBuf::from("../volume/a.lic")),
            ("chain", PathBuf::from("outside")),
            ("loop", PathBuf::from("loop")),
            ("dangling", PathBuf::from("nothing")),
        ] {
            link(name, &target);
            assert_eq!(read(&folder, name, 100), Err(UnreadableFile), "{name}");
        }
    }

    #[test]
    fn only_regular_files_below_the_folder_are_read() {
        let root = tempfile::tempdir().expect("a directory");
        let folder = root.path().join("drop");
        fs::create_dir_all(folder.join("sub")).expect("made");
        fs::write(folder.join("a.lic"), "text").expect("written");
        fs::write(folder.join("sub/b.lic"), "more").expect("written");
        fs::write(folder.join("huge.lic"), "x".repeat(101)).expect("written");
        fs::write(root.path().join("secret"), "secret").expect("written");
        symlink("../secret", folder.join("link.lic")).expect("linked");
        symlink("..", folder.join("up")).expect("linked");
        rustix::fs::mknodat(CWD, folder.join("pipe"), FileType::Fifo, Mode::RUSR, 0).expect("made");
        let read = |name: &str| read(&folder, name, 100);
        assert_eq!(read("a.lic").as_deref(), Ok("text"));
        assert_eq!(read("sub/b.lic").as_deref(), Ok("more"));
        assert_eq!(read(&folder.join("a.lic").to_string_lossy()).as_deref(), Ok("text"));
        for name in [
            "../secret",
            "sub/../../secret",
            "link.lic",
            "up/secret",
            "pipe",
            "sub",
            "",
            ".",
            "/etc/passwd",
            "nothing",
            "huge.lic",
            "file:///etc/passwd",
            "http://127.0.0.1/a.lic",
            "a.lic\0",
        ] {
            assert_eq!(read(name), Err(UnreadableFile), "{name}");
        }
        let elsewhere = root.path().join("drop2");
        fs::create_dir(&elsewhere).expect("made");
        assert_eq!(super::read(&elsewhere, &folder.join("a.lic").to_string_lossy(), 100), Err(UnreadableFile));
    }
}
