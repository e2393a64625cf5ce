//! Writes feeds and other responses, as XML or JSON.

pub(super) mod entries;
pub(super) mod fields;
pub(super) mod json;
pub(super) mod stream;
pub(super) mod value;
pub(super) mod xml;

use hyper::StatusCode;
use quartermaster_core::domain::name::SlaveId;
use quartermaster_core::domain::pool::PoolUid;
use quartermaster_core::domain::state::State;
use quartermaster_core::domain::time::Moment;
use quartermaster_core::projection::pool;
use stream::{ChunkWriter, ReaderGone};
use value::{Entry, Feed, Value};

use super::params::Mode;
use crate::response::Response;

/// Returns the media type of a format.
pub(super) const fn media_type(mode: Mode) -> &'static str {
    match mode {
        Mode::Xml => "text/xml; charset=utf-8",
        Mode::Json => "application/json; charset=UTF-8",
    }
}

/// Returns a response that is complete in memory.
pub(super) fn response(mode: Mode, status: StatusCode, text: String) -> Response {
    with_headers(Response::of(status, media_type(mode), text))
}

/// Adds the headers that every response of this dialect has. They forbid caching.
pub(super) fn with_headers(reply: Response) -> Response {
    reply
        .with("cache-control", "no-store, max-age=0, must-revalidate, no-cache")
        .with("expires", "Fri, 30 Oct 1998 00:00:00 GMT")
}

/// Returns a moment as feeds write it: ISO 8601 with an offset, in whole seconds.
pub(super) fn updated(at: Moment) -> String {
    let text = at.to_string();
    format!("{}+00:00", text.get(.."YYYY-MM-DDTHH:MM:SS".len()).unwrap_or("1970-01-01T00:00:00"))
}

/// Writes the beginning of a feed.
pub(super) fn begin(mode: Mode, out: &mut String, feed: &Feed) {
    match mode {
        Mode::Xml => xml::begin(out, feed),
        Mode::Json => json::begin(out, feed),
    }
}

/// Writes the end of a feed.
pub(super) fn end(mode: Mode, out: &mut String, feed: &Feed) {
    match mode {
        Mode::Xml => xml::end(out),
        Mode::Json => json::end(out, feed),
    }
}

/// Writes the entry at position `index` of a feed.
pub(super) async fn entry(
    mode: Mode,
    writer: &mut ChunkWriter,
    feed: &Feed,
    entry: &Entry,
    index: usize,
    state: &State,
) -> Result<(), ReaderGone> {
    let content = match mode {
        Mode::Xml => {
            xml::begin_entry(&mut writer.text, feed, entry);
            xml::content_with_metadata(entry)
        }
        Mode::Json => {
            if index > 0 {
                writer.text.push(',');
            }
            json::begin_entry(&mut writer.text, feed, entry);
            let mut content = entry.content.clone();
            content.insert("eai:acl", Value::Nothing);
            content
        }
    };

    for (name, value) in &content {
        match value {
            Value::UsedBy(pool) => write_usage_by_slave(mode, writer, name, state, *pool).await?,
            Value::Text(_) | Value::Number(_) | Value::Flag(_) | Value::Nothing | Value::List(_) | Value::Dict(_) => {
                key(mode, &mut writer.text, name, value);
            }
        }
    }

    match mode {
        Mode::Xml => xml::end_entry(&mut writer.text),
        Mode::Json => json::end_entry(&mut writer.text),
    }
    writer.flush_if_full().await
}

/// Writes one key of an entry's content.
fn key(mode: Mode, out: &mut String, name: &str, value: &Value) {
    match mode {
        Mode::Xml => xml::key(out, name, value),
        Mode::Json => json::key(out, name, value),
    }
}

/// Returns today's usage of a pool by slave.
fn usage_by_slave(state: &State, pool: PoolUid) -> Box<dyn Iterator<Item = (SlaveId, u64)> + Send + '_> {
    let existing = state.pools.names.get(&pool).and_then(|name| state.pools.by_name.get(name));
    match existing {
        Some(pool) => Box::new(pool::slaves_used(state, pool, None).filter(|(_, bytes)| *bytes > 0)),
        None => Box::new(std::iter::empty()),
    }
}

/// Writes what each slave used of a pool today, one slave at a time.
async fn write_usage_by_slave(
    mode: Mode,
    writer: &mut ChunkWriter,
    name: &str,
    state: &State,
    pool: PoolUid,
) -> Result<(), ReaderGone> {
    let mut used = usage_by_slave(state, pool).peekable();
    if used.peek().is_none() {
        key(mode, &mut writer.text, name, &Value::Nothing);
        return Ok(());
    }

    match mode {
        Mode::Xml => xml::begin_dict(&mut writer.text, name),
        Mode::Json => json::begin_dict(&mut writer.text, name),
    }
    for (slave, bytes) in used {
        match mode {
            Mode::Xml => xml::pair(&mut writer.text, &slave, bytes),
            Mode::Json => json::pair(&mut writer.text, &slave, bytes),
        }
        writer.flush_if_full().await?;
    }
    match mode {
        Mode::Xml => xml::end_dict(&mut writer.text),
        Mode::Json => json::end_dict(&mut writer.text),
    }
    Ok(())
}

/// Returns a feed of one entry, or of none.
pub(super) async fn single(mode: Mode, feed: &Feed, entry: Option<&Entry>, state: &State) -> String {
    let mut writer = ChunkWriter::default();
    begin(mode, &mut writer.text, feed);
    if let Some(entry) = entry {
        // Writing to memory cannot fail: there is no reader that could disconnect.
        let written = self::entry(mode, &mut writer, feed, entry, 0, state).await;
        debug_assert!(written.is_ok(), "a writer without a reader takes everything");
    }
    end(mode, &mut writer.text, feed);
    writer.text
}
