//! Path patterns that select files: `/var/log/app.log`, a directory, `/home/*/logs/**/*.log`, `/var/log/{a,b}/*.log`.
//!
//! `*`, `?` and `[…]` match within one path component, `**` matches any number of directories. If a pattern matches a
//! directory, it selects everything below it. A path that exists literally takes precedence over the expansion of
//! `[…]` and `{…}`.

use std::ffi::OsStr;
use std::fs::{self, Metadata};
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Component, Path, PathBuf};

use crate::config::glob::{Glob, PatternError, expand, has_brackets};

/// One component of a pattern.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Part {
    /// Matches exactly this name.
    Name(Vec<u8>),
    /// A name with `*`, `?` or `[…]`.
    Wild(Glob),
    /// `**`: zero or more directories.
    Deep,
}

/// A pattern for whole paths.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Pattern {
    /// The components as they are written: only `*` and `?` are special.
    pub(crate) written: Vec<Part>,
    /// The shell expansion of `[…]` and `{…}`; empty if there are none.
    pub(crate) expanded: Vec<Vec<Part>>,
}

impl Pattern {
    /// Parses a pattern. It must be absolute, so that a source's name does not depend on where the agent was started.
    pub(crate) fn parse(text: &str) -> Result<Pattern, PatternError> {
        let written = parts(text, Glob::as_written)?;
        let expanded = if has_brackets(text) { expand(text)? } else { Vec::new() };
        let expanded = expanded.iter().map(|text| parts(text, Glob::as_expanded)).collect::<Result<_, _>>()?;
        Ok(Pattern { written, expanded })
    }

    /// Returns the directories that exist and hold all matching files. For `/srv/*/app.log`, that is `/srv`.
    pub(crate) fn directories(&self) -> impl Iterator<Item = Metadata> {
        [&self.written].into_iter().chain(&self.expanded).filter_map(|parts| {
            let names = parts.iter().map_while(|part| if let Part::Name(name) = part { Some(name) } else { None });
            let path: PathBuf =
                [OsStr::new("/")].into_iter().chain(names.map(|name| OsStr::from_bytes(name))).collect();
            let directory = |path: &Path| fs::metadata(path).ok().filter(Metadata::is_dir);
            directory(&path).or_else(|| directory(path.parent()?))
        })
    }

    /// Returns true if the pattern selects a file by its name, and not just by its directory or by `*`.
    pub(crate) fn names(&self, path: &Path) -> bool {
        let ends_in_star = self.written.last() == Some(&Part::Wild(Glob::as_written("*")));
        !ends_in_star && self.covers(path) && !path.parent().is_some_and(|directory| self.covers(directory))
    }

    /// Returns true if the pattern matches this path or a directory above it.
    pub(crate) fn covers(&self, path: &Path) -> bool {
        let names: Vec<&[u8]> = path
            .components()
            .filter_map(|part| if let Component::Normal(name) = part { Some(name.as_bytes()) } else { None })
            .collect();
        covers(&self.written, &names) || self.expanded.iter().any(|parts| covers(parts, &names))
    }
}

fn parts(text: &str, glob: impl Fn(&str) -> Glob) -> Result<Vec<Part>, PatternError> {
    let path = Path::new(text);
    if !path.is_absolute() {
        return Err(PatternError::Relative(text.to_owned()));
    }

    let mut parts = Vec::new();
    for component in path.components() {
        match component {
            Component::RootDir | Component::CurDir => {}
            Component::Normal(name) if name == "**" => parts.push(Part::Deep),
            Component::Normal(name) => {
                let glob = glob(&name.to_string_lossy());
                parts.push(glob.only_name().map_or(Part::Wild(glob), Part::Name));
            }
            Component::ParentDir | Component::Prefix(_) => return Err(PatternError::Parent(text.to_owned())),
        }
    }
    Ok(parts)
}

fn covers(parts: &[Part], names: &[&[u8]]) -> bool {
    let Some((part, rest)) = parts.split_first() else { return true };
    match part {
        Part::Deep => (0..=names.len()).any(|skipped| covers(rest, &names[skipped..])),
        Part::Name(_) | Part::Wild(_) => names
            .split_first()
            .is_some_and(|(name, names)| part.matches(OsStr::from_bytes(name)) && covers(rest, names)),
    }
}

impl Part {
    /// Returns true if one name matches.
    pub(crate) fn matches(&self, name: &OsStr) -> bool {
        match self {
            Part::Name(exact) => exact == name.as_bytes(),
            Part::Wild(glob) => glob.matches(name.as_bytes()),
            Part::Deep => true,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pattern_matches_files_and_directory_contents() {
        for (pattern, path, covered) in [
            ("/var/log", "/var/log/a/b.log", true),
            ("/var/log", "/var/logs/b.log", false),
            ("/var/log/*.log", "/var/log/b.log", true),
            ("/var/log/*.log", "/var/log/a/b.log", false),
            ("/var/**/*.log", "/var/b.log", true),
            ("/var/**/*.log", "/var/a/b/c.log", true),
            ("/var/**/*.log", "/var/a/b/c.txt", false),
            ("/home/*/logs", "/home/me/logs/x", true),
            ("/var/{log,spool/x}/*.txt", "/var/spool/x/a.txt", true),
            ("/var/{log,spool/x}/*.txt", "/var/spool/a.txt", false),
            ("/srv/app[0-9]/log", "/srv/app7/log/a", true),
            ("/srv/app[0-9]/log", "/srv/app[0-9]/log/a", true),
        ] {
            assert_eq!(Pattern::parse(pattern).map(|found| found.covers(Path::new(path))), Ok(covered), "{pattern}");
        }
        assert!(Pattern::parse("log/*.log").is_err() && Pattern::parse("/a/../b").is_err());
        assert!(Pattern::parse("/a/{b,../c}").is_err());
    }

    #[test]
    fn a_directory_or_a_star_does_not_name_a_file() {
        let names = |pattern| Pattern::parse(pattern).unwrap().names(Path::new("/srv/app1/app.pcap"));
        assert!(
            ["/srv/app1/app.pcap", "/srv/*/*.pcap", "/srv/**/*.{log,pcap}", "/srv/app1/app*"].into_iter().all(names)
        );
        assert!(!["/srv", "/srv/app*", "/srv/app1/*", "/srv/**", "/srv/**/*", "/srv/*/*.log"].into_iter().any(names));
    }
}
