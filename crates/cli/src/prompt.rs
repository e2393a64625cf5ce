//! Terminal prompts for secrets and confirmations. Without a terminal, the command fails instead of prompting.

use std::io::{IsTerminal as _, Write as _};
use std::path::Path;

use quartermaster_client::Secret;
use quartermaster_presentation::credentials::TOKEN_PREFIX;
use rustix::termios::{LocalModes, OptionalActions, Termios, tcgetattr, tcsetattr};

use super::{Failure, files};

/// Maximum size of a file with a secret, so that naming the wrong file cannot exhaust memory.
const MAX_SECRET_BYTES: usize = 16 << 10;
/// The start of every JWT, which is `{"` in base64.
const JWT_PREFIX: &str = "eyJ";
/// A lower bound on the length of a token.
const MIN_TOKEN_CHARS: usize = 40;

/// Reads a secret from a file, or from standard input for `-`. `noun` names it in messages, such as "password".
pub fn read_secret(path: &Path, noun: &str) -> Result<Secret, Failure> {
    // The usual "file not found" error would print the token.
    let is_token =
        |name: &str| (name.starts_with(TOKEN_PREFIX) || name.starts_with(JWT_PREFIX)) && name.len() > MIN_TOKEN_CHARS;
    if path.to_str().is_some_and(is_token) && !path.exists() {
        return Err(Failure::usage(format!("the path given for the {noun} file looks like a token"))
            .hint("write the token to a file and pass that file's path"));
    }

    let text = files::read_text(path, MAX_SECRET_BYTES)?;
    if text.trim().is_empty() {
        return Err(Failure::usage(format!("cannot read the {noun}: {} is empty", path.display())));
    }
    Ok(Secret::new(&text))
}

/// Reads a new secret from a file, or prompts for it twice so that a typo cannot lock the user out.
pub fn new_secret(path: Option<&Path>, noun: &str, flag: &str) -> Result<Secret, Failure> {
    if let Some(path) = path {
        let is_missing = path != Path::new("-") && !path.exists();
        let hint = "create the file first, for example with `openssl rand -hex 16 > FILE`";
        return read_secret(path, noun).map_err(|failure| if is_missing { failure.hint(hint) } else { failure });
    }
    let first = prompt_secret(&format!("new {noun}: "), flag)?;
    let second = prompt_secret(&format!("confirm new {noun}: "), flag)?;
    if first == second { Ok(first) } else { Err(Failure::usage("the passwords do not match")) }
}

/// Returns a random password that is never shown.
pub(super) fn unknown_password() -> Secret {
    Secret::new(&format!("{}{}", quartermaster_presentation::credentials::DISCARDED, uuid::Uuid::new_v4()))
}

/// Prompts for a secret. `flag` is the option to suggest if there is no terminal.
pub(super) fn prompt_secret(prompt: &str, flag: &str) -> Result<Secret, Failure> {
    let stdin = std::io::stdin();
    if !stdin.is_terminal() {
        return Err(Failure::usage("cannot prompt for the password without a terminal").hint(format!("use {flag}")));
    }

    let failed = |error: std::io::Error| Failure::failed(format!("cannot read from the terminal: {error}"));
    write(prompt).map_err(failed)?;
    let echo_off = EchoOff::begin().map_err(failed)?;
    let mut line = String::new();
    let read = stdin.read_line(&mut line);
    drop(echo_off);
    write("\n").map_err(failed)?;
    read.map_err(failed)?;
    if line.trim().is_empty() { Err(Failure::usage("no password entered")) } else { Ok(Secret::new(&line)) }
}

/// Prompts for confirmation, unless `yes` is set.
pub(super) fn confirm(question: &str, yes: bool) -> Result<(), Failure> {
    if yes {
        return Ok(());
    }

    let Some(answer) = line(&format!("{} [y/N] ", super::print::plain(question)))? else {
        return Err(
            Failure::usage(format!("confirmation required: {question}")).hint("add --yes to skip the confirmation")
        );
    };
    match answer.to_lowercase().as_str() {
        "y" | "yes" => Ok(()),
        _ => Err(Failure::usage("canceled")),
    }
}

/// Prompts for a line of input. Returns `None` if there is no terminal.
pub(super) fn line(prompt: &str) -> Result<Option<String>, Failure> {
    let stdin = std::io::stdin();
    if !stdin.is_terminal() {
        return Ok(None);
    }

    let mut line = String::new();
    let read = write(prompt).and_then(|()| stdin.read_line(&mut line));
    read.map_err(|error| Failure::failed(format!("cannot read from the terminal: {error}")))?;
    Ok(Some(line.trim().to_owned()))
}

/// True if a user can see a prompt and respond to it.
pub(super) fn is_terminal() -> bool {
    std::io::stdin().is_terminal() && std::io::stderr().is_terminal()
}

/// True if no standard stream is a terminal, as under cron or in a CI job.
pub(super) fn is_unattended() -> bool {
    !(std::io::stdin().is_terminal() || std::io::stdout().is_terminal() || std::io::stderr().is_terminal())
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
            super::print::say("cannot restore the terminal's echo; run `stty echo`");
        }
    }
}
