//! The result of a command, and assertions about it.

use std::{fmt, process};

use serde_json::Value;

/// The result of a command. Assertions can be chained, and show the command and its output if they fail.
pub struct Output {
    command: String,
    raw: process::Output,
}

impl Output {
    /// Panics if the command has panicked, because a test that expects a failure would otherwise pass.
    #[track_caller]
    pub(crate) fn new(command: String, raw: process::Output) -> Output {
        let output = Output { command, raw };
        assert!(!output.stderr().contains("panicked at"), "the command panicked: {output:?}");
        output
    }

    /// Returns the exit code, or `None` if a signal ended the process.
    pub fn code(&self) -> Option<i32> {
        self.raw.status.code()
    }

    #[must_use]
    pub fn is_success(&self) -> bool {
        self.raw.status.success()
    }

    /// Turns a failure into an error, so that [`crate::wait_for`] can retry the command.
    pub fn into_result(self) -> Result<Output, String> {
        if self.is_success() { Ok(self) } else { Err(format!("{self:?}")) }
    }

    pub fn stdout(&self) -> String {
        String::from_utf8_lossy(&self.raw.stdout).into_owned()
    }

    pub fn stderr(&self) -> String {
        String::from_utf8_lossy(&self.raw.stderr).into_owned()
    }

    /// Returns standard output followed by standard error.
    pub fn text(&self) -> String {
        self.stdout() + &self.stderr()
    }

    /// Parses standard output, and panics if it is not JSON.
    #[track_caller]
    pub fn json(&self) -> Value {
        match serde_json::from_slice(&self.raw.stdout) {
            Ok(value) => value,
            Err(error) => panic!("invalid JSON ({error}): {self:?}"),
        }
    }

    #[track_caller]
    pub fn succeeds(&self) -> &Output {
        self.exits(0)
    }

    #[track_caller]
    pub fn fails(&self) -> &Output {
        assert!(!self.is_success(), "expected a failure: {self:?}");
        self
    }

    #[track_caller]
    pub fn exits(&self, code: i32) -> &Output {
        assert!(self.code() == Some(code), "expected exit code {code}: {self:?}");
        self
    }

    /// Asserts that either stream contains the text.
    #[track_caller]
    pub fn prints(&self, expected: &str) -> &Output {
        assert!(self.text().contains(expected), "expected {expected:?}: {self:?}");
        self
    }

    /// Like [`Output::prints`], but treats each run of whitespace as one space, so that column widths do not matter.
    #[track_caller]
    pub fn prints_words(&self, expected: &str) -> &Output {
        let words = self.text().split_whitespace().collect::<Vec<_>>().join(" ");
        assert!(words.contains(expected), "expected {expected:?}: {self:?}");
        self
    }

    #[track_caller]
    pub fn prints_to_stdout(&self, expected: &str) -> &Output {
        assert!(self.stdout().contains(expected), "expected {expected:?} on stdout: {self:?}");
        self
    }

    #[track_caller]
    pub fn prints_to_stderr(&self, expected: &str) -> &Output {
        assert!(self.stderr().contains(expected), "expected {expected:?} on stderr: {self:?}");
        self
    }

    /// Asserts that neither stream contains the text.
    #[track_caller]
    pub fn does_not_print(&self, unwanted: &str) -> &Output {
        assert!(!self.text().contains(unwanted), "did not expect {unwanted:?}: {self:?}");
        self
    }
}

impl fmt::Debug for Output {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "`{}` ended with {}", self.command, self.raw.status)?;
        write!(f, "--- stdout\n{}--- stderr\n{}", self.stdout(), self.stderr())
    }
}

#[track_caller]
pub fn assert_contains(text: &str, expected: &str) {
    assert!(text.contains(expected), "expected {expected:?} in: {text}");
}
