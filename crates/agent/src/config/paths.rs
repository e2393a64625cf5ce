//! Resolves the relative paths in a configuration file against that file, so that nothing depends on the directory in
//! which the agent was started.
//!
//! A watched path also loses its `..` components, because it identifies the watch in the agent's state and appears in
//! the file names in reports.

use std::fs;
use std::path::{Component, Path, PathBuf};

use crate::config::{AgentSettings, WatchSettings};
use crate::spool;
use crate::spool::disk::Disk;

/// Resolves the state directory, and the files with credentials and certificates.
pub(super) fn make_files_absolute(settings: &mut AgentSettings, config_file: &Path) -> Result<(), String> {
    let AgentSettings { state_dir, ca, password_file, token_file, id_token_file, counter, source, .. } = settings;
    let mut files = vec![state_dir, ca, password_file, token_file, id_token_file];
    for it in counter {
        files.extend([&mut it.ca, &mut it.client_cert, &mut it.client_key, &mut it.password_file, &mut it.token_file]);
    }
    for it in source {
        files.extend([&mut it.ca, &mut it.client_cert, &mut it.client_key, &mut it.password_file, &mut it.token_file]);
        files.push(&mut it.api_key_file);
    }

    // `-` stands for standard input.
    for file in files.into_iter().flatten().filter(|file| file.is_relative() && file.as_os_str() != "-") {
        *file = directory_of(config_file)?.join(&*file).components().collect();
    }
    Ok(())
}

/// Fails if a relative `state_dir` leads to another agent's state from the current directory. The operator probably
/// means that one, and its pending reports would never be sent.
pub(super) fn check_no_other_state(written: &Path, state_dir: &Path) -> Result<(), String> {
    let Ok(other) = fs::canonicalize(written) else { return Ok(()) };
    if spool::is_new(&Disk::new(&other)) || fs::canonicalize(state_dir).is_ok_and(|own| own == other) {
        return Ok(());
    }
    Err(format!(
        "state_dir is relative to the configuration file and means {}, but there is another state in {}: set \
         state_dir to the absolute path of the one to use",
        state_dir.display(),
        other.display()
    ))
}

/// Resolves a relative watch, and its relative exclusions, against the directory of the configuration file.
pub(super) fn make_absolute(watch: &mut WatchSettings, config_file: &Path) -> Result<(), String> {
    if watch.path.is_empty() || watch.path.starts_with('/') {
        return Ok(());
    }
    if watch.path.starts_with('~') {
        return Err("`~` is not expanded; use an absolute path".to_owned());
    }

    let directory = directory_of(config_file)?;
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

fn directory_of(config_file: &Path) -> Result<PathBuf, String> {
    let directory = config_file.parent().filter(|parent| !parent.as_os_str().is_empty());
    canonicalize(directory.unwrap_or(Path::new(".")))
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

    #[test]
    fn relative_files_start_at_the_configuration_file() {
        let folder = tempfile::tempdir().unwrap();
        let root = fs::canonicalize(folder.path()).unwrap();
        let text = "state_dir = './state'\nca = '/etc/ca.pem'\npassword_file = '-'\ntoken_file = 'keys/token'\n\
                    [[counter]]\nurl = 'u'\nmetric = 'm'\nclient_key = 'key.pem'\n\
                    [[source]]\nname = 'n'\nkind = 'elastic'\napi_key_file = 'api.key'";
        fs::write(root.join("agent.toml"), text).unwrap();

        let read = AgentSettings::read(&root.join("agent.toml")).unwrap();
        let files = [&read.state_dir, &read.token_file, &read.counter[0].client_key, &read.source[0].api_key_file];
        assert_eq!(
            files.map(Clone::clone),
            ["state", "keys/token", "key.pem", "api.key"].map(|it| Some(root.join(it)))
        );
        assert_eq!((read.ca, read.password_file), (Some("/etc/ca.pem".into()), Some("-".into())));
    }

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
