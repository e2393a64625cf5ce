//! Integration with systemd: the readiness notification and the priority of log lines.

use std::io::{self, IsTerminal as _, Write};

use quartermaster_types::text::escape_controls;
use sd_notify::NotifyState;
use tracing::{Level, Metadata};
use tracing_subscriber::fmt::MakeWriter;

/// Tells systemd that the service has started, which lets `systemctl start` return. Does nothing without systemd.
pub fn notify_ready() {
    if let Err(error) = sd_notify::notify(&[NotifyState::Ready]) {
        tracing::warn!(%error, "cannot notify systemd that the service has started");
    }
}

/// A writer for standard error. If that is systemd's journal, each line starts with its priority, as in sd-daemon(3).
pub(super) struct Stderr {
    is_journal: bool,
    has_colors: bool,
}

/// The writer for one log line.
pub(super) struct Line {
    /// Empty after the first write.
    priority: &'static str,
    has_colors: bool,
}

impl Stderr {
    /// Detects the journal. Child processes inherit `JOURNAL_STREAM`, so it must match this process's actual stream.
    pub(super) fn new() -> Stderr {
        let stream = rustix::fs::fstat(io::stderr()).map(|stat| format!("{}:{}", stat.st_dev, stat.st_ino));
        let is_journal = stream.is_ok_and(|stream| std::env::var("JOURNAL_STREAM") == Ok(stream));
        Stderr { is_journal, has_colors: io::stderr().is_terminal() }
    }
}

impl MakeWriter<'_> for Stderr {
    type Writer = Line;

    fn make_writer(&self) -> Line {
        Line { priority: "", has_colors: self.has_colors }
    }

    fn make_writer_for(&self, event: &Metadata<'_>) -> Line {
        let priority = match *event.level() {
            _ if !self.is_journal => "",
            Level::ERROR => "<3>",
            Level::WARN => "<4>",
            Level::INFO => "<6>",
            _ => "<7>",
        };
        Line { priority, has_colors: self.has_colors }
    }
}

/// Escapes control characters, which file and user names may contain, but keeps the formatter's color codes.
fn escaped(line: &str, has_colors: bool) -> String {
    let is_color = |chunk: &str| {
        let code =
            chunk.strip_prefix('[').map(|code| code.trim_start_matches(|c: char| c.is_ascii_digit() || c == ';'));
        has_colors && code.is_some_and(|rest| rest.starts_with('m'))
    };

    // Every chunk but the first followed an escape character. A color code looks like `[1;31m`.
    let mut chunks = line.split('\u{1b}');
    let mut output = escape_controls(chunks.next().unwrap_or_default()).into_owned();
    for chunk in chunks {
        output.push_str(if is_color(chunk) { "\u{1b}" } else { "\\u001b" });
        output.push_str(&escape_controls(chunk));
    }
    output
}

impl Write for Line {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let text = escaped(&String::from_utf8_lossy(bytes), self.has_colors);
        super::stderr::write(format!("{}{text}", std::mem::take(&mut self.priority)));
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_log_line_keeps_its_colors_but_no_other_control() {
        let line = "\u{1b}[2mfile\u{1b}[0m=\u{1b}[2J\u{9b}\r\n";
        assert_eq!(escaped(line, true), "\u{1b}[2mfile\u{1b}[0m=\\u001b[2J\\u009b\\u000d\n");
        assert!(!escaped(line, false).contains('\u{1b}'));
    }
}
