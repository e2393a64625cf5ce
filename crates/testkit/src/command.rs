//! Child processes that do not depend on the caller's environment.

use std::ffi::OsStr;
use std::fs::{self, File};
use std::io::{BufRead, BufReader, Read, Write as _};
use std::path::Path;
use std::process::{self, Child, ChildStdout, Stdio};

use rustix::process::{Pid, Signal, kill_process};

use crate::environment::reset_umask;
use crate::prerequisites::{check_program, faketime_library};
use crate::wait::with_timeout;
use crate::{Output, threads, wait_for};

/// A builder for a child process. Tests use it instead of [`std::process::Command`].
#[must_use = "a command does nothing until it is run or spawned"]
pub struct Command(process::Command);

impl Command {
    /// Returns a command that inherits only `PATH`, and `QM_REQUEST_THREADS` for the tools that start nodes. It has no
    /// input and no home directory, and its output is captured.
    pub fn new(program: impl AsRef<OsStr>) -> Command {
        reset_umask();
        check_program(program.as_ref());

        let mut command = process::Command::new(program);
        command.env_clear().env("PATH", std::env::var_os("PATH").unwrap_or_default());
        command.envs(std::env::var_os(threads::VARIABLE).map(|forced| (threads::VARIABLE, forced)));
        command.envs([("TZ", "UTC"), ("LC_ALL", "C.UTF-8"), ("PYTHONDONTWRITEBYTECODE", "1")]);
        command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
        Command(command)
    }

    /// Returns a command that runs a shell script. Further arguments become `$0`, `$1` and so on.
    pub fn shell(script: impl AsRef<OsStr>) -> Command {
        Command::new("sh").arg("-c").arg(script)
    }

    /// Adds one argument as it is.
    pub fn arg(mut self, argument: impl AsRef<OsStr>) -> Command {
        self.0.arg(argument);
        self
    }

    /// Adds the arguments in a line. Spaces separate them, except within single quotes.
    pub fn args(mut self, line: impl AsRef<str>) -> Command {
        self.0.args(split_line(line.as_ref()));
        self
    }

    pub fn env(self, name: &str, value: impl AsRef<OsStr>) -> Command {
        self.envs(&[(name, value)])
    }

    pub fn envs(mut self, variables: &[(&str, impl AsRef<OsStr>)]) -> Command {
        for (name, value) in variables {
            self.0.env(name, value);
        }
        self
    }

    pub fn current_dir(mut self, directory: impl AsRef<Path>) -> Command {
        self.0.current_dir(directory);
        self
    }

    /// Shifts the wall clock by an offset such as `+2d`.
    pub fn clock_offset(self, offset: &str) -> Command {
        self.with_faketime().env("FAKETIME", offset)
    }

    /// Shifts the wall clock by the offset in a file, which may change while the process runs.
    pub fn clock_offset_file(self, file: &Path) -> Command {
        self.with_faketime().env("FAKETIME_TIMESTAMP_FILE", file).env("FAKETIME_NO_CACHE", "1")
    }

    fn with_faketime(self) -> Command {
        self.env("LD_PRELOAD", faketime_library()).env("FAKETIME_DONT_FAKE_MONOTONIC", "1")
    }

    pub fn stdin(mut self, input: impl Into<Stdio>) -> Command {
        self.0.stdin(input);
        self
    }

    pub fn stdout(mut self, output: impl Into<Stdio>) -> Command {
        self.0.stdout(output);
        self
    }

    /// Appends both output streams to a file.
    pub fn log_to(mut self, path: impl AsRef<Path>) -> Command {
        let open = || File::options().create(true).append(true).open(&path).expect("cannot open the log file");
        self.0.stdout(open()).stderr(open());
        self
    }

    /// Runs the command until it exits. Kills it and panics after [`crate::TIMEOUT`].
    #[track_caller]
    pub fn run(self) -> Output {
        let (command, child) = self.start();
        let pid = Pid::from_child(&child);

        let Some(raw) = with_timeout(|| child.wait_with_output()) else {
            kill_process(pid, Signal::KILL).expect("cannot kill the process");
            panic!("`{command}` timed out");
        };
        Output::new(command, raw.expect("cannot read the output"))
    }

    /// Starts the command in the background. Use [`Command::log_to`] if it prints more than a pipe can hold.
    #[track_caller]
    pub fn spawn(self) -> Process {
        let (command, mut child) = self.start();
        Process { command, stdout: child.stdout.take().map(BufReader::new), child }
    }

    /// Returns the command line, for use in messages, and the new process.
    #[track_caller]
    fn start(mut self) -> (String, Child) {
        let words = std::iter::once(self.0.get_program()).chain(self.0.get_args());
        let line = words.map(OsStr::to_string_lossy).collect::<Vec<_>>().join(" ");

        match self.0.spawn() {
            Ok(child) => (line, child),
            Err(error) => panic!("cannot run `{line}`: {error}"),
        }
    }
}

fn split_line(line: &str) -> Vec<String> {
    let mut words = Vec::new();
    let mut word: Option<String> = None;
    let mut is_quoted = false;
    for character in line.chars() {
        match character {
            '\'' => {
                is_quoted = !is_quoted;
                // An empty pair of quotes is an argument, too.
                word.get_or_insert_default();
            }
            ' ' if !is_quoted => words.extend(word.take()),
            _ => word.get_or_insert_default().push(character),
        }
    }

    assert!(!is_quoted, "unclosed quote in `{line}`");
    words.extend(word);
    words
}

/// A background process, which is killed when this is dropped.
#[must_use = "dropping a process kills it"]
pub struct Process {
    command: String,
    child: Child,
    stdout: Option<BufReader<ChildStdout>>,
}

impl Process {
    pub fn id(&self) -> u32 {
        self.child.id()
    }

    pub fn signal(&self, signal: Signal) {
        kill_process(Pid::from_child(&self.child), signal).expect("cannot send the signal");
    }

    pub fn is_running(&mut self) -> bool {
        self.child.try_wait().expect("cannot get the exit status").is_none()
    }

    /// Waits until a node or an agent has written the lines that it has logged so far.
    ///
    /// A thread of its own writes them, and a request waits only briefly for it. On a busy machine, a response can
    /// therefore arrive before its line. That thread sleeps only if it has nothing to write, or if its pipe is full.
    #[track_caller]
    pub fn wait_for_logged_lines(&self) {
        wait_for("the log is written", || {
            let threads = fs::read_dir(format!("/proc/{}/task", self.id())).into_iter().flatten().flatten();
            let mut states = threads.filter_map(|thread| fs::read_to_string(thread.path().join("stat")).ok());
            states.find(|state| state.contains("(stderr) R") || state.contains("(stderr) D")).map_or(Ok(()), Err)
        });
    }

    pub fn write_line(&mut self, line: &str) {
        let input = self.child.stdin.as_mut().expect("standard input is not piped");
        input.write_all(format!("{line}\n").as_bytes()).expect("cannot write to the process");
    }

    /// Returns the next line of standard output, without its line break. Panics if there is none.
    #[track_caller]
    pub fn read_line(&mut self) -> String {
        let mut pipe = self.stdout.take().expect("standard output is not piped");
        let Some((line, pipe)) = with_timeout(move || (pipe.by_ref().lines().next(), pipe)) else {
            panic!("timed out waiting for a line from `{}`", self.command);
        };
        self.stdout = Some(pipe);

        match line {
            Some(line) => line.expect("cannot read from the process"),
            None => panic!("expected another line: {:?}", self.wait()),
        }
    }

    /// Waits until the process exits by itself. Its standard input stays open meanwhile.
    #[track_caller]
    pub fn wait(&mut self) -> Output {
        let status = wait_for("the process exits", || {
            self.child.try_wait().expect("cannot get the exit status").ok_or_else(|| self.command.clone())
        });

        let stdout = read_to_end(self.stdout.take());
        let stderr = read_to_end(self.child.stderr.take());
        Output::new(self.command.clone(), process::Output { status, stdout, stderr })
    }
}

/// Reads the rest of a pipe, which the children of an ended process may still hold open.
#[track_caller]
fn read_to_end(pipe: Option<impl Read + Send + 'static>) -> Vec<u8> {
    let Some(mut pipe) = pipe else { return Vec::new() };
    let read = with_timeout(move || {
        let mut bytes = Vec::new();
        pipe.read_to_end(&mut bytes).map(|_| bytes)
    });
    read.expect("timed out reading the output").expect("cannot read the output")
}

impl Drop for Process {
    fn drop(&mut self) {
        // Errors are ignored, because a second panic in a failing test would abort all other tests.
        drop(self.child.kill());
        drop(self.child.wait());
    }
}
