//! Prompts on the terminal: secrets without echo, and confirmations. Without a terminal a command fails instead.

use std::io::{IsTerminal as _, Write as _};
use std::path::Path;

use quartermaster_api::auth::token::PREFIX;
use quartermaster_client::Secret;
use rustix::termios::{LocalModes, OptionalActions, Termios, tcgetattr, tcsetattr};

use super::{Failure, files};

/// Largest file that is read as a secret, in bytes, so that a wrong file name does not fill the memory.
const SECRET_BYTES: usize = 16 << 10;
/// Every token is longer than this.
const TOKEN_CHARS: usize = 40;

/// The secret in a file, `-` for standard input.
pub(super) fn read_secret(path: &Path, what: &str) -> Result<Secret, Failure> {
    // The usual error would repeat the name.
    if path.to_str().is_some_and(|name| name.starts_with(PREFIX) && name.len() > TOKEN_CHARS) && !path.exists() {
        return Err(Failure::usage(format!("the name of the {what} file looks like a token"))
            .hint("write it to a file, and name that"));
    }
    let text = files::read_text(path, SECRET_BYTES)?;
    if text.trim().is_empty() {
        return Err(Failure::usage(format!("no {what} from {}: it is empty", path.display())));
    }
    Ok(Secret::new(&text))
}

/// A new secret from a file, or else from a prompt. The prompt asks twice, so that a typing error locks nobody out.
pub(super) fn new_secret(path: Option<&Path>, what: &str, flag: &str) -> Result<Secret, Failure> {
    if let Some(path) = path {
        let is_missing = path != Path::new("-") && !path.exists();
        let hint = "this file is read, not created: write one first, such as by `openssl rand -hex 16`";
        return read_secret(path, what).map_err(|failure| if is_missing { failure.hint(hint) } else { failure });
    }
    let first = prompt_secret(&format!("new {what}: "), flag)?;
    let second = prompt_secret(&format!("new {what} again: "), flag)?;
    if first == second { Ok(first) } else { Err(Failure::usage("the two entries are not the same")) }
}

/// A random password that is shown to nobody.
pub(super) fn unknown_password() -> Secret {
    Secret::new(&uuid::Uuid::new_v4().to_string())
}

/// Asks for a secret on the terminal. `flag` is the option to use instead when there is no terminal.
pub(super) fn prompt_secret(prompt: &str, flag: &str) -> Result<Secret, Failure> {
    let stdin = std::io::stdin();
    if !stdin.is_terminal() {
        return Err(Failure::usage("there is no terminal to ask for the password").hint(format!("give {flag}")));
    }
    let failed = |error: std::io::Error| Failure::failed(format!("the terminal cannot be read: {error}"));
    write(prompt).map_err(failed)?;
    let echo_off = EchoOff::begin().map_err(failed)?;
    let mut line = String::new();
    let read = stdin.read_line(&mut line);
    drop(echo_off);
    write("\n").map_err(failed)?;
    read.map_err(failed)?;
    if line.trim().is_empty() { Err(Failure::usage("nothing was typed")) } else { Ok(Secret::new(&line)) }
}

/// Asks for confirmation, unless `yes` is set.
pub(super) fn confirm(question: &str, yes: bool) -> Result<(), Failure> {
    if yes {
        return Ok(());
    }
    let no_terminal = || Failure::usage(format!("not done: {question}")).hint("add --yes to skip the confirmation");
    match line(&format!("{} [y/N] ", super::print::plain(question)))?.ok_or_else(no_terminal)?.to_lowercase().as_str() {
        "y" | "yes" => Ok(()),
        _ => Err(Failure::usage("not done")),
    }
}

/// Asks for a line; `None` without a terminal.
pub(super) fn line(prompt: &str) -> Result<Option<String>, Failure> {
    let (stdin, mut line) = (std::io::stdin(), String::new());
    if !stdin.is_terminal() {
        return Ok(None);
    }
    let read = write(prompt).and_then(|()| stdin.read_line(&mut line));
    read.map_err(|error| Failure::failed(format!("the terminal cannot be read: {error}")))?;
    Ok(Some(line.trim().to_owned()))
}

/// Whether somebody would see a question, and can answer it.
pub(super) fn is_terminal() -> bool {
    std::io::stdin().is_terminal() && std::io::stderr().is_terminal()
}

fn write(text: &str) -> std::io::Result<()> {
    let mut out = std::io::stderr().lock();
    out.write_all(text.as_bytes())?;
    out.flush()
}

/// Turns off the terminal's echo until dropped.
struct EchoOff {
    original: Termios,
}

impl EchoOff {
    fn begin() -> std::io::Result<EchoOff> {
        let original = tcgetattr(std::io::stdin())?;
        let mut without_echo = original.clone();
        without_echo.local_modes.remove(LocalModes::ECHO);
        tcsetattr(std::io::stdin(), OptionalActions::Now, &without_echo)?;
        Ok(EchoOff { original })
    }
}

impl Drop for EchoOff {
    fn drop(&mut self) {
        if tcsetattr(std::io::stdin(), OptionalActions::Now, &self.original).is_err() {
            super::print::say("the terminal's echo is still off: type `stty echo`");
        }
    }
}
