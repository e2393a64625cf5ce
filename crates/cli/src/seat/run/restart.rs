//! Starts the later runs of a requeued program with the signals that `seat run` has inherited as ignored.
//!
//! By then, the supervisor handles those signals in order to forward them, so its children get their default actions.
//! Safe Rust cannot ignore a signal, but a shell can. However, a shell also drops or changes variables, such as exported
//! functions and `SHELLOPTS`. The environment therefore passes through it under other names:
//!
//! 1. The shell ignores the signals, and replaces itself with another `seat run`.
//! 2. That command finds the packed environment, and replaces itself with the program.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::process::Command;
use std::{env, io};

/// The prefixes of the numbered variables that contain the names and the values of the program's environment.
const NAME_PREFIX: &str = "QUARTERMASTER_RESTART_NAME_";
const VALUE_PREFIX: &str = "QUARTERMASTER_RESTART_VALUE_";

/// Returns a command that runs `program` with `signals` ignored.
pub(super) fn ignoring(signals: &[i32], program: &Command) -> io::Result<Command> {
    let mut own_program = env::current_exe()?;
    if !own_program.exists() {
        // An upgrade has replaced the file.
        own_program = format!("/proc/{}/exe", std::process::id()).into();
    }

    let numbers: Vec<String> = signals.iter().map(i32::to_string).collect();
    let mut shell = Command::new("/bin/sh");
    shell.arg("-c").arg(format!(r#"trap '' {}; exec "$0" seat run -- "$@""#, numbers.join(" ")));
    shell.arg(own_program).arg(program.get_program()).args(program.get_args());

    let mut variables: BTreeMap<OsString, OsString> = env::vars_os().collect();
    for (name, value) in program.get_envs() {
        variables.remove(name);
        variables.extend(value.map(|value| (name.to_owned(), value.to_owned())));
    }

    shell.env_clear().envs(env::var_os("LD_LIBRARY_PATH").map(|path| ("LD_LIBRARY_PATH", path)));
    for (index, (name, value)) in variables.iter().enumerate() {
        shell.env(format!("{NAME_PREFIX}{index}"), name).env(format!("{VALUE_PREFIX}{index}"), value);
    }
    Ok(shell)
}

/// Returns the program's environment if this process was started through [`ignoring`].
pub(super) fn packed_environment() -> Option<Vec<(OsString, OsString)>> {
    let variable =
        |index: usize| env::var_os(format!("{NAME_PREFIX}{index}")).zip(env::var_os(format!("{VALUE_PREFIX}{index}")));
    let variables: Vec<_> = (0..).map_while(variable).collect();
    (!variables.is_empty()).then_some(variables)
}
