//! What systemd is told: that the service has started, and the level of each log line.

use std::io::{self, Write};

use sd_notify::NotifyState;
use tracing::{Level, Metadata};
use tracing_subscriber::fmt::MakeWriter;

/// Ends `systemctl start`. Without systemd, it does nothing.
pub fn notify_ready() {
    if let Err(error) = sd_notify::notify(false, &[NotifyState::Ready]) {
        tracing::warn!(%error, "cannot tell systemd that the service has started");
    }
}

/// Standard error. If that is the journal, each line begins with its priority, as in sd-daemon(3).
pub(super) struct Stderr {
    is_journal: bool,
}

pub(super) struct Line(&'static str);

impl Stderr {
    /// Children inherit the variable, so it counts only if it names this very stream.
    pub(super) fn new() -> Stderr {
        let stream = rustix::fs::fstat(io::stderr()).map(|about| format!("{}:{}", about.st_dev, about.st_ino));
        Stderr { is_journal: stream.is_ok_and(|stream| std::env::var("JOURNAL_STREAM") == Ok(stream)) }
    }
}

impl MakeWriter<'_> for Stderr {
    type Writer = Line;

    fn make_writer(&self) -> Line {
        Line("")
    }

    fn make_writer_for(&self, event: &Metadata<'_>) -> Line {
        Line(match *event.level() {
            _ if !self.is_journal => "",
            Level::ERROR => "<3>",
            Level::WARN => "<4>",
            Level::INFO => "<6>",
            _ => "<7>",
        })
    }
}

impl Write for Line {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let mut stderr = io::stderr().lock();
        stderr.write_all(std::mem::take(&mut self.0).as_bytes())?;
        stderr.write_all(bytes).map(|()| bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        io::stderr().flush()
    }
}
