//! Converts a watched path to an absolute path without `..` components.
//!
//! The result identifies the watch in the agent's state and appears in the file names in reports, so it must not depend
//! on the directory in which the agent was started.

use std::fs;
use std::path::{Component, Path, PathBuf};

use crate::config::WatchSettings;

/// Resolves a relative watch, and its relative exclusions, against the directory of the configuration file.
pub(super) fn make_absolute(watch: &mut WatchSettings, config_file: &Path) -> Result<(), String> {
    if watch.path.is_empty() || watch.path.starts_with('/') {
        return Ok(());
    }
    if watch.path.starts_with('~') {
        return Err("`~` is not expanded; use an absolute path".to_owned());
    }

    let directory = config_file.parent().filter(|parent| !parent.as_os_str().is_empty());
    let directory = canonicalize(directory.unwrap_or(Path::new(".")))?;
    let absolute = |path: &str| resolve_parents(&to_text(directory.join(path).components().collect())?);
    for pattern in watch.exclude.iter_mut().flatten() {
        if pattern.contains('/') && !pattern.starts_with(['/', '*']) {
            *pattern = absolute(pattern)?;
        }
    }
    watch.path = absolute(&watch.path)?;
    Ok(())
}

/// Resolves everything up to the last `..`. Symbolic links after it are kept, because they may change.
pub(super) fn resolve_parents(path: &str) -> Result<String, String> {
    let components: Vec<Component<'_>> = Path::new(path).components().collect();
    let Some(last) = components.iter().rposition(|component| *component == Component::ParentDir) else {
        return Ok(path.to_owned());
    };
    let (head, tail) = components.split_at(last + 1);
    let mut resolved = canonicalize(&head.iter().collect::<PathBuf>())?;
    resolved.extend(tail);
    to_text(resolved)
}

fn canonicalize(directory: &Path) -> Result<PathBuf, String> {
    fs::canonicalize(directory).map_err(|error| format!("cannot resolve {}: {error}", directory.display()))
}

fn to_text(path: PathBuf) -> Result<String, String> {
    path.into_os_string().into_string().map_err(|path| format!("{} is not valid UTF-8", path.display()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::AgentSettings;

    #[test]
    fn a_relative_watch_starts_at_the_configuration_file() {
        let folder = tempfile::tempdir().unwrap();
        let root = fs::canonicalize(folder.path()).unwrap();
        fs::create_dir(root.join("etc")).unwrap();
        let watch = |table: &str| {
            let file = root.join("etc/../etc/agent.toml");
            fs::write(&file, format!("state_dir = 'state'\n[[watch]]\n{table}")).unwrap();
            AgentSettings::read(&file).and_then(AgentSettings::decide).map(|mut config| config.watches.remove(0))
        };
        for (path, expected) in [("logs", "etc/logs"), ("./logs/*.log", "etc/logs/*.log"), ("../logs", "logs")] {
            assert_eq!(watch(&format!("path = '{path}'")).unwrap().name, root.join(expected).to_str().unwrap());
        }
        assert_eq!(watch("path = '/var/./log/'").unwrap().name, "/var/./log/", "the state knows it by this name");
        let logs = watch("path = '../logs'\nexclude = ['../logs/tmp/*']").unwrap();
        assert!(logs.covers(&root.join("logs/a")) && !logs.covers(&root.join("logs/tmp/a")));
        for table in ["", "path = '~/logs'", "path = '*/../logs'"] {
            assert!(watch(table).is_err(), "{table}");
        }
    }
}
