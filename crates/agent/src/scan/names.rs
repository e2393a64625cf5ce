//! Recognizes the names that people and programs give to copies of a file.

use std::collections::BTreeSet;
use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::{OsStrExt as _, OsStringExt as _};
use std::path::{Path, PathBuf};

/// Maximum number of words of a name that are looked at.
const MAX_WORDS: usize = 12;
/// Minimum number of digits in a date, as in `2026-11`.
const MIN_DATE_DIGITS: usize = 6;

/// Returns the names that the original of a copy with this name may have, as `app.log` for `app.log.1`, `app.log~`,
/// `.app.log.Xa81bc`, `app-20261125.log` and `Copy of app.log`; and the name itself.
pub(crate) fn original_names(name: &[u8]) -> BTreeSet<Vec<u8>> {
    let ends = |byte: &u8| !byte.is_ascii_alphanumeric() && byte.is_ascii();
    let breaks: Vec<usize> = name.iter().enumerate().filter(|(_, byte)| ends(byte)).map(|(at, _)| at).collect();
    let begins = std::iter::once(0).chain(breaks.iter().map(|at| at + 1)).take(MAX_WORDS);
    let mut names = BTreeSet::from([name.to_vec()]);
    for begin in begins {
        let ends = breaks.iter().copied().chain([name.len()]).filter(|end| *end > begin);
        names.extend(ends.take(MAX_WORDS).map(|end| name[begin..end].to_vec()));
    }
    if let Some(dot) = name.iter().rposition(|byte| *byte == b'.') {
        let stems = breaks.iter().filter(|at| (1..dot).contains(*at)).take(MAX_WORDS);
        names.extend(stems.map(|at| [&name[..*at], &name[dot..]].concat()));
    }
    names
}

/// Returns the log that was rotated to this name, as `app.log` for `app.log.1` and `app.log-20261125`; else the name
/// itself.
fn rotated_log(name: &[u8]) -> &[u8] {
    let end = name.iter().rposition(|byte| !byte.is_ascii_digit() && !b".-_T:".contains(byte)).map_or(0, |at| at + 1);
    if end > 0 && name[end..].iter().any(u8::is_ascii_digit) { &name[..end] } else { name }
}

/// Returns the path of the log that was rotated to this one.
pub(crate) fn rotated_log_path(path: &Path) -> PathBuf {
    path.with_file_name(OsStr::from_bytes(rotated_log(file_name(path))))
}

pub(crate) fn file_name(path: &Path) -> &[u8] {
    path.file_name().unwrap_or_default().as_bytes()
}

/// Returns true if log rotation gives this path's name to a copy of `log`.
pub(crate) fn is_rotated(path: &Path, log: &Path) -> bool {
    is_rotated_name(file_name(path), file_name(log))
}

/// Returns true if log rotation gives this name to `original`, as `app.log.1`, `app.log-20261125` and
/// `app-20261125.log`.
fn is_rotated_name(name: &[u8], original: &[u8]) -> bool {
    let dot = original.iter().rposition(|byte| *byte == b'.').filter(|dot| *dot > 0).unwrap_or(original.len());
    let (stem, extension) = original.split_at(dot);
    let between = |before: &[u8], after: &[u8]| -> bool {
        let rest = name.strip_prefix(before).and_then(|rest| rest.strip_suffix(after));
        rest.is_some_and(|rest| {
            rest.iter().any(u8::is_ascii_digit)
                && rest.iter().all(|byte| byte.is_ascii_digit() || b".-_T:".contains(byte))
        })
    };
    between(original, b"") || between(stem, extension)
}

/// Returns the names that a log can have had before rotation added a number or a date, either at the end or before the
/// extension. This is stricter than [`is_rotated_name`], because the name alone decides that a file is counted: `app2.log`
/// and `app-2.log` are usually other programs' logs.
pub(crate) fn names_before_rotation(name: &OsStr) -> Vec<OsString> {
    let name = name.as_bytes();
    let extension = name.iter().rposition(|byte| *byte == b'.').filter(|dot| !is_rotation_suffix(&name[*dot..]));

    let mut names = Vec::new();
    for end in std::iter::once(name.len()).chain(extension) {
        for start in (1..end).rev().take_while(|at| name[*at].is_ascii_digit() || b".-_T:".contains(&name[*at])) {
            if is_rotation_suffix(&name[start..end]) {
                names.push(OsString::from_vec([&name[..start], &name[end..]].concat()));
            }
        }
    }
    names
}

fn is_rotation_suffix(suffix: &[u8]) -> bool {
    let digits = suffix.iter().filter(|byte| byte.is_ascii_digit()).count();
    let is_number = suffix[0] == b'.' && digits > 0 && digits == suffix.len() - 1;
    is_number || (b".-_".contains(&suffix[0]) && digits >= MIN_DATE_DIGITS)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_copy_is_named_after_its_original() {
        for (name, original, after) in [
            ("app.log.1", "app.log", true),
            ("app.log-20261125", "app.log", true),
            ("app-20261125.log", "app.log", true),
            ("app.log", "app.log", true),
            ("app.log~", "app.log", true),
            ("#app.log#", "app.log", true),
            (".app.log.Xa81bc", "app.log", true),
            ("Copy of app.log", "app.log", true),
            ("app.log", "app.log.1", false),
            ("worker-10.log", "worker-1.log", false),
            ("worker-1.log", "worker-10.log", false),
            ("other.log", "app.log", false),
            (".bashrc.old", "bashrc", true),
        ] {
            assert_eq!(original_names(name.as_bytes()).contains(original.as_bytes()), after, "{name} {original}");
        }
        let long = "a.".repeat(127);
        assert!(original_names(long.as_bytes()).len() < 300);
    }

    #[test]
    fn a_rotated_log_is_found_by_its_name() {
        for name in ["app.log", "app.log.1", "app.log-20261125", "app.log-2026-11-25T10:00.2"] {
            assert_eq!(rotated_log(name.as_bytes()), b"app.log", "{name}");
        }
        for name in ["worker-1.log", "app.log-", "1", "2026-11-25"] {
            assert_eq!(rotated_log(name.as_bytes()), name.as_bytes());
        }
    }

    #[test]
    fn only_a_number_after_a_dot_or_a_date_makes_a_rotated_name() {
        let is_rotated = |name: &str, log: &str| names_before_rotation(name.as_ref()).contains(&log.into());
        for name in ["app.log.12", "app.1.log", "app.log-20261125", "app.log.2026-11-25_10", "app-2026-11-25.3.log"] {
            assert!(is_rotated(name, "app.log"), "{name}");
        }
        for name in ["app.log", "app2.log", "app-2.log", "app-8080.log", "app.log2", "app.log.", "app.log.1.gz"] {
            assert!(!is_rotated(name, "app.log"), "{name}");
        }
        assert!(is_rotated("10.0.0.1.2", "10.0.0.1") && !is_rotated("10.0.0.12", "10.0.0.1"));
    }

    #[test]
    fn rotation_adds_numbers_to_a_name() {
        for (name, rotated) in [
            ("app.log.1", true),
            ("app.log-20261125", true),
            ("app-2026-11-25.log", true),
            ("app.log~", false),
            ("app.log.old", false),
            ("app.log", false),
            ("app2.log.x", false),
        ] {
            assert_eq!(is_rotated_name(name.as_bytes(), b"app.log"), rotated, "{name}");
        }
        assert!(is_rotated_name(b"syslog.1", b"syslog") && !is_rotated_name(b"1", b".log"));
    }
}
