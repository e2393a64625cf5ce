//! Reads license files by name. The `name` argument of `POST licenser/licenses` is a path on the server, and is accepted
//! only inside a folder that the operator configures.
//!
//! Missing, forbidden and unreadable files all give the same error, so that clients cannot probe the disk.

use std::fs::File;
use std::io::Read as _;
use std::os::fd::OwnedFd;
use std::path::{Component, Path, PathBuf};

use quartermaster_types::text;
use rustix::fs::{CWD, FileType, Mode, OFlags, fstat, openat};

/// The file cannot be read, whatever the reason.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct NotThere;

/// Reads a text file in the folder, up to a maximum size.
pub(super) fn read(folder: &Path, name: &str, most: usize) -> Result<String, NotThere> {
    let path = inside(folder, name).ok_or(NotThere)?;
    let open = OFlags::RDONLY | OFlags::CLOEXEC | OFlags::NONBLOCK | OFlags::NOCTTY;
    let file = open_below(folder, &path, open).map_err(|error| {
        tracing::info!(%error, ?path, "cannot open a file in the license folder");
        NotThere
    })?;
    let about = fstat(&file).map_err(|_io| NotThere)?;
    let is_small_enough = usize::try_from(about.st_size).is_ok_and(|bytes| bytes <= most);
    if FileType::from_raw_mode(about.st_mode) != FileType::RegularFile || !is_small_enough {
        return Err(NotThere);
    }
    let mut bytes = Vec::new();
    // The file may have grown since the check, so limit the read too.
    let mut bounded = File::from(file).take(most as u64 + 1);
    bounded.read_to_end(&mut bytes).map_err(|_io| NotThere)?;
    let text = text::decode(&bytes).map_err(|_not_text| NotThere)?;
    if bytes.len() > most { Err(NotThere) } else { Ok(text.into_owned()) }
}

/// Opens the path one component at a time without following links, so that it cannot escape the folder even if files
/// change concurrently. `openat2` does this in one call, but only on Linux, and systemd's `RestrictSUIDSGID` forbids it.
fn open_below(folder: &Path, path: &Path, flags: OFlags) -> rustix::io::Result<OwnedFd> {
    let folder = openat(CWD, folder, flags | OFlags::DIRECTORY, Mode::empty())?;
    path.iter().try_fold(folder, |above, name| openat(&above, name, flags | OFlags::NOFOLLOW, Mode::empty()))
}

/// The path relative to the folder, for a relative name or an absolute one inside the folder. Names with `..` have
/// none. A URL is treated as a relative path, at which there is no file.
fn inside(folder: &Path, name: &str) -> Option<PathBuf> {
    let path = Path::new(name);
    let path = if path.is_absolute() { path.strip_prefix(folder).ok()? } else { path };
    let plain = path.components().all(|part| matches!(part, Component::Normal(_)));
    (plain && path.file_name().is_some()).then(|| path.to_owned())
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::symlink;

    use super::*;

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
            assert_eq!(read(name), Err(NotThere), "{name}");
        }
        let elsewhere = root.path().join("drop2");
        fs::create_dir(&elsewhere).expect("made");
        assert_eq!(super::read(&elsewhere, &folder.join("a.lic").to_string_lossy(), 100), Err(NotThere));
    }
}
