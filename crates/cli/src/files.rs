//! File access for commands: reads have a size limit, and files with secrets are readable only by their owner.

use std::borrow::Cow;
use std::fs::{self, File};
use std::io::Read as _;
use std::path::{Path, PathBuf};

use quartermaster_system::durable::{self, PRIVATE, PUBLIC};
use quartermaster_types::text;

use super::Failure;

/// Maximum size of an input file, unless the command sets a lower limit.
pub(super) const MAX_INPUT_BYTES: usize = 64 << 20;

/// Returns the user's configuration directory for Quartermaster. As the XDG Base Directory Specification requires, a
/// variable with a relative or empty path is ignored.
pub(super) fn config_dir() -> Option<PathBuf> {
    let dir = |variable| std::env::var_os(variable).map(PathBuf::from).filter(|dir| dir.is_absolute());
    let config = dir("XDG_CONFIG_HOME").or_else(|| Some(dir("HOME")?.join(".config")))?;
    Some(config.join("quartermaster"))
}

/// Opens a file for reading.
pub fn open(path: &Path) -> Result<File, Failure> {
    let file = if path.is_dir() { Err(std::io::ErrorKind::IsADirectory.into()) } else { File::open(path) };
    file.map_err(|error| Failure::usage(format!("cannot read {}: {error}", path.display())))
}

/// Returns the directory that contains `file`.
pub fn parent(file: &Path) -> &Path {
    file.parent().filter(|dir| !dir.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

/// Reads a file, or standard input for `-`.
pub fn read(path: &Path, max_bytes: usize) -> Result<Vec<u8>, Failure> {
    let failed = |reason: String| Failure::usage(format!("{}: {reason}", path.display()));
    let mut bytes = Vec::new();
    let limit = max_bytes as u64 + 1;
    let read = if path == Path::new("-") {
        std::io::stdin().lock().take(limit).read_to_end(&mut bytes)
    } else {
        File::open(path).and_then(|file| file.take(limit).read_to_end(&mut bytes))
    };

    read.map_err(|error| failed(error.to_string()))?;
    if bytes.len() > max_bytes { Err(failed(format!("larger than {max_bytes} bytes"))) } else { Ok(bytes) }
}

/// Reads a text file, or standard input for `-`.
pub(super) fn read_text(path: &Path, max_bytes: usize) -> Result<String, Failure> {
    let text = text::decode(&read(path, max_bytes)?).map(Cow::into_owned);
    text.map_err(|error| Failure::usage(format!("{}: {error}", path.display())))
}

/// Reads a license, or a list of licenses.
pub(super) fn read_license(path: &Path, max_bytes: usize) -> Result<String, Failure> {
    let text = text::decode_padded(&read(path, max_bytes)?).map(Cow::into_owned);
    text.map_err(|error| Failure::usage(format!("{}: {error}", path.display())))
}

/// Reads certificates or a key.
pub(super) fn read_pem(path: &Path, max_bytes: usize) -> Result<String, Failure> {
    let text = text::decode_padded(&read(path, max_bytes)?).map(Cow::into_owned);
    text.map_err(|_not_text| Failure::usage(format!("{}: {}", path.display(), text::NOT_PEM)))
}

/// Refuses `-` as a file to write. The user means standard output, so a pipeline would silently receive nothing.
pub fn check_destination(path: &Path) -> Result<(), Failure> {
    if path == Path::new("-") {
        return Err(Failure::usage("cannot write this file to standard output").hint("give a file name instead of `-`"));
    }
    Ok(())
}

/// Creates a new file. If `private`, it is never readable by anyone but its owner.
pub fn write_new(path: &Path, bytes: &[u8], private: bool) -> Result<(), Failure> {
    check_destination(path)?;
    durable::create(path, bytes, if private { PRIVATE } else { PUBLIC }).map_err(|error| cannot_write(path, &error))
}

/// Atomically replaces a file with one that only its owner can read.
pub fn write_whole(path: &Path, bytes: &[u8]) -> Result<(), Failure> {
    durable::replace(path, bytes, PRIVATE).map_err(|error| cannot_write(path, &error))
}

/// Writes a file, overwriting any existing one.
pub(super) fn write(path: &Path, bytes: &[u8]) -> Result<(), Failure> {
    check_destination(path)?;
    fs::write(path, bytes).map_err(|error| cannot_write(path, &error))
}

/// Makes the entries of a directory durable.
pub(super) fn sync_dir(dir: &Path) -> Result<(), Failure> {
    durable::sync_dir(dir).map_err(|error| Failure::failed(format!("cannot sync {}: {error}", dir.display())))
}

pub fn cannot_write(path: &Path, error: &std::io::Error) -> Failure {
    Failure::usage(format!("cannot write {}: {error}", path.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_secret_is_private_and_never_overwritten() {
        use std::os::unix::fs::PermissionsExt as _;
        let dir = tempfile::tempdir().expect("a directory");
        let path = dir.path().join("key");
        write_new(&path, b"one", true).expect("written");
        assert_eq!(fs::metadata(&path).expect("there").permissions().mode() & 0o777, 0o600);
        assert!(write_new(&path, b"two", true).is_err());
        assert_eq!(read_text(&path, 3).expect("read"), "one");
        assert!(read(&path, 2).is_err());
    }
}
