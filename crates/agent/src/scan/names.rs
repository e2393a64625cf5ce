//! Recognizes the names that people and programs give to copies of a file.

use std::collections::BTreeSet;
use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::{OsStrExt as _, OsStringExt as _};
use std::path::{Path, PathBuf};

use jiff::civil::Date;

use crate::config::COMPRESSED_NAMES;

/// Maximum number of words of a name that are looked at.
const MAX_WORDS: usize = 12;
/// Minimum number of digits in a date, as in `2026-11`.
const MIN_DATE_DIGITS: usize = 6;
/// Maximum number of digits in the number of a worker, which may be its process id.
const MAX_WORKER_DIGITS: usize = 7;
/// The ways of writing a date that are recognized anywhere in a name, with their lengths.
const DATE_FORMATS: [(&str, usize); 4] = [("%Y%m%d", 8), ("%Y-%m-%d", 10), ("%Y_%m_%d", 10), ("%y%m%d", 6)];
/// A number that reads as a date in another year is more likely the id of a job or a host.
const LOG_YEARS: std::ops::Range<i16> = 2020..2100;
/// In every time zone, a day ends within this time after it has begun in UTC.
const MAX_DAY_END_MS: u64 = 36 * 3_600_000;

/// Returns the names that the original of a copy with this name may have, as `app.log` for `app.log.1`, `app.log~`,
/// `.app.log.Xa81bc`, `app-20261125.log` and `Copy of app.log`; and the name itself.
pub(crate) fn original_names(name: &[u8]) -> BTreeSet<Vec<u8>> {
    let is_separator = |byte: &u8| !byte.is_ascii_alphanumeric() && byte.is_ascii();
    let breaks: Vec<usize> = name.iter().enumerate().filter(|(_, byte)| is_separator(byte)).map(|(at, _)| at).collect();

    // Any run of consecutive words may be the original name.
    let begins = std::iter::once(0).chain(breaks.iter().map(|at| at + 1)).take(MAX_WORDS);
    let mut names = BTreeSet::from([name.to_vec()]);
    for begin in begins {
        let ends = breaks.iter().copied().chain([name.len()]).filter(|end| *end > begin);
        names.extend(ends.take(MAX_WORDS).map(|end| name[begin..end].to_vec()));
    }

    // So may the first words together with the extension.
    if let Some(dot) = name.iter().rposition(|byte| *byte == b'.') {
        let stems = breaks.iter().filter(|at| (1..dot).contains(*at)).take(MAX_WORDS);
        names.extend(stems.map(|at| [&name[..*at], &name[dot..]].concat()));
    }
    names
}

/// Strips a trailing number or date, which gives `app.log` for `app.log.1` and `app.log-20261125`. Any other name is
/// returned unchanged.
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
    let has_number_between = |before: &[u8], after: &[u8]| -> bool {
        let rest = name.strip_circumfix(before, after);
        rest.is_some_and(|rest| {
            rest.iter().any(u8::is_ascii_digit)
                && rest.iter().all(|byte| byte.is_ascii_digit() || b".-_T:".contains(byte))
        })
    };
    has_number_between(original, b"") || has_number_between(stem, extension)
}

/// Returns the names that a log can have had before rotation added a number or a date, either at the end or before the
/// extension. This is stricter than [`is_rotated_name`], because the name alone decides that a file is counted: `app2.log`
/// and `app-2.log` are usually other programs' logs.
pub(crate) fn names_before_rotation(name: &OsStr) -> Vec<OsString> {
    let name = name.as_bytes();
    let extension = name.iter().rposition(|byte| *byte == b'.').filter(|dot| !is_rotation_suffix(&name[*dot..]));

    // Try to cut out each run of digits and separators that ends at the end of the name, or at its extension.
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

/// Returns true for a number such as `.1`, and for a date such as `-20261125`.
fn is_rotation_suffix(suffix: &[u8]) -> bool {
    let digits = suffix.iter().filter(|byte| byte.is_ascii_digit()).count();
    let is_number = suffix[0] == b'.' && digits > 0 && digits == suffix.len() - 1;
    is_number || (b".-_".contains(&suffix[0]) && digits >= MIN_DATE_DIGITS)
}

/// How a file's name is derived from a log's.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Naming {
    /// As in `app.log.1` and `app-2026-11-25.log`. Only rotation makes such names.
    Usual,
    /// As in `app.1.log`, which may also be the live log of another worker.
    InnerNumber,
    /// An archive whose name has no rotation suffix, as in `app.log.gz` and `app-1.log.gz`. Such a name only suggests
    /// which log it came from.
    Loose,
}

impl Naming {
    /// Classifies a name, given one of its [`names_before_rotation`].
    pub(super) fn of(name: &OsStr, log: &OsStr) -> Naming {
        let name = name.as_bytes();
        let log = log.as_bytes();
        let Some(dot) = log.iter().rposition(|byte| *byte == b'.') else { return Naming::Usual };
        let inserted = name.strip_circumfix(&log[..=dot], &log[dot..]);
        let is_number =
            inserted.is_some_and(|text| text.len() <= MAX_WORKER_DIGITS && text.iter().all(u8::is_ascii_digit));
        if is_number && !name.starts_with(log) { Naming::InnerNumber } else { Naming::Usual }
    }
}

/// The rotated files in one directory whose names differ only in their digits and their compression.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Series(PathBuf);

impl Series {
    pub(super) fn of(path: &Path) -> Series {
        let mut name = file_name(&unpacked_path(path)).to_vec();
        name.retain(|byte| !byte.is_ascii_digit());
        Series(path.with_file_name(OsString::from_vec(name)))
    }
}

/// Returns an archive's name without its extension, or `None` for any other name.
pub(super) fn unpacked_name(name: &OsStr) -> Option<&OsStr> {
    let name = name.as_bytes();
    let dot = memchr::memrchr(b'.', name).filter(|dot| *dot > 0)?;
    let is_archive = COMPRESSED_NAMES.iter().any(|pattern| pattern.as_bytes()[1..] == name[dot..]);
    is_archive.then(|| OsStr::from_bytes(&name[..dot]))
}

pub(super) fn has_archive_name(path: &Path) -> bool {
    path.file_name().and_then(unpacked_name).is_some()
}

/// Returns a file's name without any date or rotation suffix, as `app.log` for `app-2026-11-25.log.1`.
pub(super) fn base_name(path: &Path) -> OsString {
    let mut name = path.file_name().unwrap_or_default().to_owned();
    while let Some(shorter) = names_before_rotation(&name).into_iter().min_by_key(|log| log.len()) {
        name = shorter;
    }
    DatedName::parse(&name).map_or(name, |dated| dated.log)
}

/// A name whose date is not a rotation suffix, such as `u_ex261231.log`.
pub(super) struct DatedName {
    /// The name that stands for the logs of all days, such as `u_exDATE.log`. No file has it.
    pub(super) log: OsString,
}

impl DatedName {
    pub(super) fn parse(name: &OsStr) -> Option<DatedName> {
        let bytes = name.as_bytes();
        let (start, _) = find_date(bytes)?;

        // A time or a number after the date is replaced with it.
        let mut runs = bytes[start..].split(|byte| !byte.is_ascii_digit() && !b".-_T:".contains(byte));
        let end = start + runs.next()?.iter().rposition(u8::is_ascii_digit)? + 1;
        let log = OsString::from_vec([&bytes[..start], b"DATE", &bytes[end..]].concat());
        names_before_rotation(name).is_empty().then_some(DatedName { log })
    }
}

/// Returns a time by which the day in a file's name has ended everywhere.
pub(super) fn day_end_ms(path: &Path) -> Option<u64> {
    let (_, date) = find_date(file_name(path))?;
    let start_ms = u64::try_from(date.duration_since(Date::constant(1970, 1, 1)).as_millis()).ok()?;
    Some(start_ms + MAX_DAY_END_MS)
}

/// Returns the first date in a name, with its offset.
fn find_date(name: &[u8]) -> Option<(usize, Date)> {
    let starts_number = |at: &usize| name[*at].is_ascii_digit() && (*at == 0 || !name[at - 1].is_ascii_digit());
    (0..name.len()).filter(starts_number).find_map(|at| Some((at, leading_date(&name[at..])?)))
}

fn leading_date(text: &[u8]) -> Option<Date> {
    let mut dates =
        DATE_FORMATS.iter().filter_map(|(format, length)| Date::strptime(format, text.get(..*length)?).ok());
    dates.find(|date| LOG_YEARS.contains(&date.year()))
}

/// Returns the path that a file has when it is not compressed.
pub(super) fn unpacked_path(path: &Path) -> PathBuf {
    path.file_name().and_then(unpacked_name).map_or_else(|| path.to_owned(), |name| path.with_file_name(name))
}

/// Returns the names of the logs that a rotated file or an archive may come from, the likeliest first.
pub(super) fn possible_logs(name: &OsStr) -> Vec<(OsString, Naming)> {
    let unpacked = unpacked_name(name);
    let plain = unpacked.unwrap_or(name);
    let mut names = names_before_rotation(plain);
    names.sort_by_key(|log| log.len());

    let mut logs: Vec<_> = names.into_iter().map(|log| (log.clone(), Naming::of(plain, &log))).collect();
    if unpacked.is_some() {
        logs.push((plain.to_owned(), Naming::Loose));
        logs.extend(without_counter(plain.as_bytes()).map(|log| (log, Naming::Loose)));
    }
    logs
}

/// Returns the logs of which only rotation can have made this file or archive.
pub(crate) fn usual_logs(path: &Path) -> impl Iterator<Item = PathBuf> {
    let logs = path.file_name().map_or_default(possible_logs).into_iter();
    logs.filter(|(_, naming)| *naming == Naming::Usual).map(|(log, _)| path.with_file_name(log))
}

/// Returns true if a word of a file's name says that it is a log, as in `job-17.log`, but not in `catalog.sql`.
pub(super) fn says_log(path: &Path) -> bool {
    const WORDS: [&str; 6] = ["log", "logs", "syslog", "maillog", "errorlog", "accesslog"];
    let mut words = file_name(path).split(|byte| !byte.is_ascii_alphabetic());
    words.any(|word| WORDS.iter().any(|log| word.eq_ignore_ascii_case(log.as_bytes())))
}

/// Returns `app.log` for `app-1.log`.
fn without_counter(name: &[u8]) -> Option<OsString> {
    let (stem, extension) = name.split_at(memchr::memrchr(b'.', name)?);
    let separator = stem.iter().rposition(|byte| !byte.is_ascii_digit())?;
    let has_counter = separator > 0 && separator + 1 < stem.len() && b"-_".contains(&stem[separator]);
    has_counter.then(|| OsString::from_vec([&stem[..separator], extension].concat()))
}

/// Returns the paths of the logs that a file may have been rotated from, in its directory or the one above.
pub(super) fn possible_log_paths(path: &Path) -> Vec<PathBuf> {
    let plain = unpacked_path(path);
    let mut names = names_before_rotation(plain.file_name().unwrap_or_default());
    names.extend(plain.file_name().and_then(DatedName::parse).map(|dated| dated.log));
    let directories = path.ancestors().skip(1).take(2);
    directories.flat_map(|directory| names.iter().map(|name| directory.join(name))).collect()
}

/// Returns true if rotation gives files and archives such a name.
pub(super) fn has_rotated_name(path: &Path) -> bool {
    path.file_name().is_some_and(|name| !possible_logs(name).is_empty())
}

/// Returns `app.log` for `app-2026-11-25.log`, which may be the file that a program currently writes to.
pub(super) fn dated_log_path(path: &Path) -> Option<PathBuf> {
    let name = path.file_name()?;
    let Some(log) = names_before_rotation(name).into_iter().min_by_key(|log| log.len()) else {
        return DatedName::parse(name).map(|dated| path.with_file_name(dated.log));
    };
    let has_inner_date = !name.as_bytes().starts_with(log.as_bytes()) && Naming::of(name, &log) == Naming::Usual;
    has_inner_date.then(|| path.with_file_name(log))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_shows_how_certainly_it_belongs_to_a_log() {
        for (name, expected) in [
            ("app.log.2", Some(Naming::Usual)),
            ("app.log-20261125.gz", Some(Naming::Usual)),
            ("app.20261125.log", Some(Naming::Usual)),
            ("app-2026-11-25-3.log.xz", Some(Naming::Usual)),
            ("app.2.log", Some(Naming::InnerNumber)),
            ("app.4194303.log.gz", Some(Naming::InnerNumber)),
            ("app.log.gz", Some(Naming::Loose)),
            ("app-2.log.gz", Some(Naming::Loose)),
            ("app-2.log", None),
            ("app.log.tar.gz", None),
        ] {
            let found = possible_logs(name.as_ref()).into_iter().find(|(log, _)| log == "app.log");
            assert_eq!(found.map(|(_, naming)| naming), expected, "{name}");
        }
    }

    #[test]
    fn a_date_is_recognized_but_an_id_or_an_address_is_not() {
        for (name, log) in [
            ("20261231.log", "DATE.log"),
            ("u_ex26123123_x.log", "u_exDATE_x.log"),
            ("2026_12_31.request.log", "DATE.request.log"),
            ("web2-2026-12-31T10-access.log", "web2-DATE-access.log"),
        ] {
            let dated = DatedName::parse(name.as_ref()).unwrap();
            assert_eq!(dated.log, log);
            assert_eq!(find_date(name.as_bytes()).unwrap().1, Date::constant(2026, 12, 31));
        }
        for name in ["job100101.log", "job261331.log", "9261231.log", "10.26.12.31-a.log", "app-20261231.log", ""] {
            assert!(DatedName::parse(name.as_ref()).is_none(), "{name}");
        }
    }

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
