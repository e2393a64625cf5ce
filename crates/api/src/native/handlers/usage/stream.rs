//! Accepts usage reports as an NDJSON stream. Results are sent in order while further lines are still arriving.
//!
//! A task parses the body line by line, and submits each chunk of reports as one write. The response has a line for
//! each report or parse error, and a final line that says how the stream ended.
//!
//! A chunk ends at a number of lines, at the size of an ordinary request, or when the sender pauses, because it may be
//! waiting for the results.
//!
//! The stream pays for a chunk from the node's [memory limit](crate::memory_limit) before it submits it. The results keep
//! their part of those bytes until the client has read them.

use std::sync::Arc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use futures_util::stream;
use quartermaster_core::domain::slave::Report;
use quartermaster_replica::Unavailable;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tokio::time::{Instant, timeout, timeout_at};

use super::{submit, translate};
use crate::body::{Body, COST_PER_BYTE, check_encoding};
use crate::error::{ApiError, BadRequest};
use crate::memory_limit::{HeldBytes, SMALL_BYTES};
use crate::native::handlers::{Call, Result, bad_body};
use crate::native::{errors, schema};
use crate::request::Head;
use crate::response::Response;

/// Maximum number of reports in one write.
const MAX_CHUNK_REPORTS: usize = 1_000;
/// The lines that have arrived are submitted after this time without further input.
const MAX_PAUSE: Duration = Duration::from_millis(50);
/// Maximum number of buffered result lines, for clients that send the whole stream before they read the response.
const MAX_UNREAD_LINES: usize = 256_000;
/// The memory that a line needs in addition to its text, first as a parsed report and then as a result.
const LINE_BYTES: usize = 400;
/// Maximum time to wait for room within the memory limit.
const MAX_WAIT: Duration = Duration::from_secs(2);

/// Some lines of the response, with their part of [`MAX_UNREAD_LINES`] and of the memory limit.
type ResultLines = (Bytes, OwnedSemaphorePermit, HeldBytes);

/// Starts the response, and spawns a task that reads the stream and submits its reports in chunks.
pub(in crate::native) fn start(call: &mut Call) -> Result {
    check_encoding(&call.head)?;
    let mut body = call.body.take();

    let mut head = Head::clone(&call.head);
    // A stream becomes many writes, so one idempotency key cannot cover it. Reports are deduplicated individually
    // instead.
    head.headers.remove("idempotency-key");
    let task_call = Call {
        cx: call.cx.clone(),
        head: Arc::new(head),
        route: call.route,
        path_params: call.path_params.clone(),
        body: Body::from(Bytes::new()),
        caller: call.caller.clone(),
        credentials: call.credentials.clone(),
        view: None,
    };

    #[expect(clippy::disallowed_methods, reason = "`room` bounds the channel by lines")]
    let (results, receiver) = mpsc::unbounded_channel::<ResultLines>();
    let mut reports = ReportStream {
        call: task_call,
        results,
        room: Arc::new(Semaphore::new(MAX_UNREAD_LINES)),
        held_bytes: HeldBytes::new(&call.cx, &call.caller().actor.user, true),
        buffer: BytesMut::new(),
        line_number: 0,
        chunk: Vec::new(),
        chunk_bytes: 0,
        next_ms: call.view().state.settings.report_interval_ms,
    };

    let limits = call.cx.limits.clone();
    tokio::spawn(async move {
        let deadline = Instant::now() + limits.stream;
        let end = timeout_at(deadline, reports.run(&mut body)).await.unwrap_or(Err(BadRequest::TooSlow.into()));
        let is_overloaded = matches!(end, Err(ApiError::Unavailable(Unavailable::Overloaded { .. })));
        reports.finish(end).await;

        // A client that reads only after it has sent everything would otherwise never get to its results.
        if is_overloaded {
            body.set_deadline(deadline);
            body.discard(limits.stream_bytes).await;
        }
    });

    let chunks = stream::unfold(receiver, |mut receiver| async move {
        receiver.recv().await.map(|(text, _room, _share)| (Ok(text), receiver))
    });
    Ok(Response::stream("application/x-ndjson", Box::pin(chunks)))
}

/// A line of a stream: either a report or a parse error.
enum Line {
    Report(Box<Report>),
    Malformed(LineError),
}

struct LineError {
    line_number: u64,
    message: String,
}

/// The state of the task that reads a stream.
struct ReportStream {
    call: Call,
    results: mpsc::UnboundedSender<ResultLines>,
    room: Arc<Semaphore>,
    /// Pays for `buffer` and `chunk`.
    held_bytes: HeldBytes,
    /// The input that has not been parsed yet.
    buffer: BytesMut,
    line_number: u64,
    /// The lines that have been parsed, but not yet submitted.
    chunk: Vec<Line>,
    /// The size of those lines in the input.
    chunk_bytes: usize,
    /// The delay until the next report is due, at most one interval.
    next_ms: u64,
}

impl ReportStream {
    async fn run(&mut self, body: &mut Body) -> Result<()> {
        let mut total_bytes = 0;
        while let Some(chunk) = self.read(body).await? {
            // These are the byte-order marks of UTF-16.
            if total_bytes == 0 && matches!(*chunk, [0xff, 0xfe, ..] | [0xfe, 0xff, ..]) {
                return Err(bad_body("the stream must be UTF-8, not UTF-16"));
            }
            total_bytes += chunk.len();
            if total_bytes > self.call.cx.limits.stream_bytes {
                return Err(BadRequest::TooLarge { limit_bytes: self.call.cx.limits.stream_bytes }.into());
            }

            self.buffer.extend_from_slice(&chunk);
            if chunk.contains(&b'\n') {
                self.split().await?;
            }
            if self.buffer.len() > self.call.cx.limits.body_bytes {
                return Err(BadRequest::TooLarge { limit_bytes: self.call.cx.limits.body_bytes }.into());
            }
            self.pay().await?;
        }

        // The last line need not end with a newline.
        self.buffer.extend_from_slice(b"\n");
        self.split().await?;
        self.flush().await
    }

    /// Returns the next part of the input. If that takes a while, first submits what has been parsed.
    async fn read(&mut self, body: &mut Body) -> Result<Option<Bytes>> {
        let limit = self.call.cx.limits.chunk;
        if !self.chunk.is_empty() {
            body.set_deadline(Instant::now() + limit);
            match timeout(MAX_PAUSE, body.next()).await {
                Ok(next) => return Ok(next?),
                Err(_elapsed) => self.flush().await?,
            }
        }

        body.set_deadline(Instant::now() + limit);
        Ok(body.next().await?)
    }

    /// Removes all complete lines from `buffer` and parses them.
    async fn split(&mut self) -> Result<()> {
        while let Some(end) = memchr::memchr(b'\n', &self.buffer) {
            let line = self.buffer.split_to(end + 1);
            let line = line.trim_ascii();
            self.line_number += 1;
            if line.is_empty() {
                continue;
            }

            if !self.chunk.is_empty() && self.chunk_bytes + line.len() > self.call.cx.limits.body_bytes {
                self.flush().await?;
            }
            self.chunk_bytes += line.len();

            let line_number = self.line_number;
            let parsed = schema::read_bounded(line).map_err(ApiError::from);
            self.chunk.push(match parsed.and_then(|report| Ok(Report::from(&translate(&report)?))) {
                Ok(report) => Line::Report(Box::new(report)),
                Err(error) => {
                    Line::Malformed(LineError { line_number, message: errors::message(&self.call.head, &error) })
                }
            });
            if self.chunk.len() >= MAX_CHUNK_REPORTS {
                self.flush().await?;
            }
        }
        Ok(())
    }

    /// Pays for the input that the stream holds. That is free while it is small, together with the unread results.
    async fn pay(&mut self) -> Result<()> {
        let input = (self.buffer.len() + self.chunk_bytes) * COST_PER_BYTE + self.chunk.len() * LINE_BYTES;
        let unread = (MAX_UNREAD_LINES - self.room.available_permits()) * LINE_BYTES;
        let bytes = if input + unread > SMALL_BYTES { input } else { 0 };
        self.held_bytes.resize(bytes, &self.call.head, Instant::now() + MAX_WAIT).await
    }

    /// Submits the parsed lines and sends their results.
    async fn flush(&mut self) -> Result<()> {
        self.pay().await?;
        let chunk = std::mem::take(&mut self.chunk);
        let lines = chunk.len();
        self.chunk_bytes = 0;

        // This has an entry for every line, so that errors and results can be merged in their original order.
        let mut line_errors = Vec::new();
        let mut reports = Vec::new();
        for line in chunk {
            match line {
                Line::Report(report) => {
                    reports.push(*report);
                    line_errors.push(None);
                }
                Line::Malformed(error) => line_errors.push(Some(error)),
            }
        }

        // Each write gets its own deadline, because a stream can outlast that of an ordinary request.
        Arc::make_mut(&mut self.call.head).deadline = Instant::now() + self.call.cx.limits.chunk;
        // `submit` uses the body only to check an idempotency key. A stream has none, so a placeholder suffices.
        let body = format!("line {}", self.line_number);
        let head = Arc::clone(&self.call.head);
        let submitted = submit(&mut self.call, reports.into(), body.as_bytes(), |results, next_ms| {
            (result_lines(line_errors, results, head.record.get()), next_ms)
        });
        let (text, next_ms) = submitted.await?;

        self.next_ms = self.next_ms.min(next_ms.unwrap_or(u64::MAX));
        self.send(text, lines).await;
        self.pay().await
    }

    async fn send(&mut self, mut text: Vec<u8>, lines: usize) {
        text.shrink_to_fit();
        let held_bytes = self.held_bytes.split(text.len());
        let room = Arc::clone(&self.room).acquire_many_owned(lines as u32).await.expect("it is never closed");
        if self.results.send((text.into(), room, held_bytes)).is_err() {
            tracing::debug!(request = self.call.head.id_text(), "the client disconnected during a usage stream");
        }
    }

    /// Sends the final line: the delay until the next report, or the error that ended the stream. The status code has
    /// already been sent, so this is the only way to report an error.
    async fn finish(mut self, end: Result<()>) {
        let last = match end {
            Ok(()) => serde_json::json!({"next_report_in_ms": self.next_ms}),
            Err(error) => {
                let may_have_been_applied = matches!(&error, ApiError::Unavailable(error) if !error.surely_not_done());
                let message = errors::message(&self.call.head, &error);
                let mut numbers = serde_json::json!({"line": self.line_number});
                let mut code = "stream_ended";
                if let ApiError::Unavailable(Unavailable::Overloaded { retry_after_s }) = error {
                    (code, numbers["retry_after_s"]) = ("overloaded", retry_after_s.into());
                }
                serde_json::json!({"error": {
                    "code": code, "message": message, "numbers": numbers,
                    "hint": "resend the reports that have no result line; none will be counted twice",
                    "done": if may_have_been_applied { "unknown" } else { "no" },
                }})
            }
        };
        self.send(format!("{last}\n").into_bytes(), 0).await;
    }
}

/// Formats one result line for each input line: the report's result, or its parse error.
fn result_lines(lines: Vec<Option<LineError>>, results: Vec<schema::ReportResult<'_>>, record: Option<u64>) -> Vec<u8> {
    let mut results = results.into_iter().map(|result| schema::ReportResult { record, ..result });
    let mut text = Vec::new();
    for line in lines {
        let line = match line {
            Some(LineError { line_number: line, message }) => serde_json::to_string(&serde_json::json!({
                "line": line, "status": "refused", "pool": null, "reason": "malformed", "message": message,
                "sequence": null, "report_id": null,
            })),
            None => serde_json::to_string(&results.next()),
        };
        text.extend_from_slice(line.unwrap_or_else(|error| error.to_string()).as_bytes());
        text.push(b'\n');
    }
    text
}
