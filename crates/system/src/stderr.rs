//! Writes to standard error on a thread of its own, so that a reader that stops reading cannot stop the process.
//!
//! While the reader keeps up, a caller waits until its line is written, so a crash loses nothing. After one timeout,
//! the output is *stalled*, and nobody waits until the queue is empty again. Lines are dropped while it is full.

use std::backtrace::{Backtrace, BacktraceStatus};
use std::io::{self, Write};
use std::panic::PanicHookInfo;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::sync::{Arc, OnceLock};
use std::thread;
use std::time::Duration;

use parking_lot::{Condvar, Mutex};

/// Maximum number of lines that wait to be written. They take a few megabytes.
const MAX_QUEUED_LINES: usize = 10_000;
/// Maximum time that a caller waits for its line. The caller may be a leader, so this is far below an election timeout.
const MAX_LINE_WAIT: Duration = Duration::from_millis(50);
/// Maximum time that an exiting process waits for the remaining lines.
const MAX_EXIT_WAIT: Duration = Duration::from_secs(2);

/// Only nodes and agents have a queue. Other commands must not lose output to a slow reader, such as a pager.
static QUEUE: OnceLock<Arc<Queue>> = OnceLock::new();

/// Sends all further text through the queue, including the messages of panics.
pub(super) fn start_queue() -> io::Result<()> {
    let queue = Queue::start(io::stderr(), MAX_QUEUED_LINES)?;
    if QUEUE.set(queue).is_ok() {
        std::panic::set_hook(Box::new(|panic| write(describe_panic(panic))));
    }
    Ok(())
}

/// Writes text in one piece. Errors are ignored, because there is nowhere to report them.
pub fn write(text: String) {
    match QUEUE.get() {
        Some(queue) => queue.push(text),
        None => drop(io::stderr().write_all(text.as_bytes())),
    }
}

/// Returns the number of lines that were dropped since the process started.
#[must_use]
pub fn dropped_lines() -> u64 {
    QUEUE.get().map_or(0, |queue| queue.progress.lock().dropped)
}

/// Waits briefly for the queued lines when it is dropped. `main` holds one, which also covers a panic.
pub struct FlushGuard;

impl Drop for FlushGuard {
    fn drop(&mut self) {
        if let Some(queue) = QUEUE.get() {
            queue.flush(MAX_EXIT_WAIT);
        }
    }
}

/// Returns what Rust's own hook would print.
fn describe_panic(panic: &PanicHookInfo<'_>) -> String {
    let text = format!("thread '{}' {panic}\n", thread::current().name().unwrap_or("<unnamed>"));
    let backtrace = Backtrace::capture();
    if backtrace.status() == BacktraceStatus::Captured { format!("{text}stack backtrace:\n{backtrace}") } else { text }
}

struct Queue {
    sender: SyncSender<String>,
    progress: Mutex<Progress>,
    /// Notified after each write.
    has_written: Condvar,
}

/// The numbers of lines since the start.
#[derive(Default)]
struct Progress {
    queued: u64,
    written: u64,
    dropped: u64,
    is_stalled: bool,
}

impl Queue {
    fn start(output: impl Write + Send + 'static, capacity: usize) -> io::Result<Arc<Queue>> {
        let (sender, lines) = sync_channel(capacity);
        let queue = Arc::new(Queue { sender, progress: Mutex::default(), has_written: Condvar::new() });
        let writer = Arc::clone(&queue);
        thread::Builder::new().name("stderr".to_owned()).spawn(move || writer.write_lines(&lines, output, capacity))?;
        Ok(queue)
    }

    fn push(&self, line: String) {
        // Sending under the lock gives each line the number of its place in the queue.
        let mut progress = self.progress.lock();
        if self.sender.try_send(line).is_err() {
            progress.dropped += 1;
            progress.is_stalled = true;
            return;
        }
        progress.queued += 1;

        let number = progress.queued;
        let must_wait = |progress: &mut Progress| progress.written < number && !progress.is_stalled;
        self.has_written.wait_while_for(&mut progress, must_wait, MAX_LINE_WAIT);
        progress.is_stalled |= progress.written < number;
    }

    fn flush(&self, timeout: Duration) {
        let mut progress = self.progress.lock();
        self.has_written.wait_while_for(&mut progress, |progress| progress.written < progress.queued, timeout);
    }

    fn write_lines(&self, lines: &Receiver<String>, mut output: impl Write, capacity: usize) {
        let mut reported = 0;
        for line in lines {
            drop(output.write_all(line.as_bytes()));

            let mut progress = self.progress.lock();
            progress.written += 1;
            let waiting = progress.queued - progress.written;
            progress.is_stalled &= waiting > 0;
            let dropped = progress.dropped;
            drop(progress);
            self.has_written.notify_all();

            // The report goes through the queue too, so it needs room.
            if dropped > reported && waiting <= capacity as u64 / 2 {
                tracing::error!(lines = dropped - reported, "dropped log lines, because standard error was not read");
                reported = dropped;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Announces each write, and then blocks until the test receives its text.
    struct Reader(SyncSender<String>);

    impl Write for Reader {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            for text in [String::new(), String::from_utf8_lossy(bytes).into_owned()] {
                self.0.send(text).map_err(io::Error::other)?;
            }
            Ok(bytes.len())
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    #[test]
    fn a_panic_goes_through_the_queue() {
        // The queue and the hook are global, so the test runs itself in another process.
        const IS_CHILD: &str = "QM_PANICKING_CHILD";
        if std::env::var_os(IS_CHILD).is_some() {
            let _flush = FlushGuard;
            start_queue().unwrap();
            write("the last line\n".to_owned());
            panic!("an example");
        }

        // The test harness captures what Rust's own hook prints, so only the queue writes to standard error.
        let mut child = std::process::Command::new(std::env::current_exe().unwrap());
        let output = child.arg("a_panic_goes_through_the_queue").env(IS_CHILD, "1").output().unwrap();
        let text = String::from_utf8_lossy(&output.stderr);
        assert!(text.starts_with("the last line\nthread '"), "{text}");
        assert!(text.contains("' panicked at ") && text.contains("an example"), "{text}");
    }

    #[test]
    fn lines_stay_in_order_and_are_only_dropped_while_the_queue_is_full() {
        let (sender, receiver) = sync_channel(0);
        let queue = Queue::start(Reader(sender), 3).unwrap();
        let receive = |count| receiver.iter().take(count).collect::<String>();

        // The thread holds the first line, and the queue holds three more.
        queue.push("a".to_owned());
        assert_eq!(receive(1), "");
        for line in ["b", "c", "d", "e", "f"] {
            queue.push(line.to_owned());
        }
        assert_eq!(queue.progress.lock().dropped, 2);

        assert_eq!(receive(2), "a");
        queue.push("g".to_owned());
        assert_eq!(receive(7), "bcdg");

        queue.flush(Duration::MAX);
        let progress = queue.progress.lock();
        assert_eq!((progress.written, progress.dropped, progress.is_stalled), (5, 2, false));
    }
}
