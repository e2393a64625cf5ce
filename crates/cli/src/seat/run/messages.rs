//! The supervisor's messages. A separate thread writes them, because a full pipe or a paused terminal must not keep the
//! supervisor from renewing a seat or stopping the job.

use std::io::{self, Write};
use std::process::{Command, Stdio};
use std::sync::mpsc::{SyncSender, sync_channel};
use std::thread::{self, JoinHandle};

use parking_lot::Mutex;
use rustix::termios::{self, LocalModes};

use crate::print;

/// Maximum number of messages that wait to be written. Further ones are dropped.
const MAX_QUEUED_MESSAGES: usize = 64;

/// The thread that writes the messages, started by the first one.
static WRITER: Mutex<Option<Writer>> = Mutex::new(None);

struct Writer {
    sender: SyncSender<String>,
    thread: JoinHandle<()>,
}

/// Prints a line to standard error without blocking.
pub(super) fn say(text: &str) {
    enqueue(format!("quartermaster: {}\n", print::plain(text)));
}

/// Prints the warnings that the client logs while it renews a seat, such as a rejected proof.
pub(super) fn show_client_warnings() {
    let lines = tracing_subscriber::fmt().with_env_filter("quartermaster_client::seat=warn").with_writer(|| LogLines);
    drop(lines.with_ansi(false).without_time().log_internal_errors(false).try_init());
}

/// Waits until all messages have been written.
pub(super) fn flush() {
    let writer = WRITER.lock().take();
    if let Some(Writer { sender, thread }) = writer {
        drop(sender);
        drop(thread.join());
    }
}

fn enqueue(line: String) {
    let mut writer = WRITER.lock();
    if writer.is_none() {
        let (sender, lines) = sync_channel::<String>(MAX_QUEUED_MESSAGES);
        let thread = thread::Builder::new().spawn(move || lines.iter().for_each(|line| write(&line)));
        *writer = thread.ok().map(|thread| Writer { sender, thread });
    }
    if let Some(Writer { sender, .. }) = writer.as_ref() {
        drop(sender.try_send(line));
    }
}

fn write(line: &str) {
    if termios::tcgetattr(io::stderr()).is_ok_and(|terminal| terminal.local_modes.contains(LocalModes::TOSTOP)) {
        // After `stty tostop`, a write from a background group stops the writer, unless it ignores SIGTTOU. The
        // supervisor is in such a group, and safe Rust has no way to ignore a signal.
        let script = r#"trap '' TTOU; printf %s "$1" >&2"#;
        drop(Command::new("/bin/sh").args(["-c", script, "sh", line]).stdin(Stdio::null()).status());
    } else {
        // Unlike `eprint!`, this does not panic when the terminal is gone.
        drop(io::stderr().write_all(line.as_bytes()));
    }
}

/// Passes the client's log lines to the writing thread.
struct LogLines;

impl Write for LogLines {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        enqueue(String::from_utf8_lossy(line).into_owned());
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
