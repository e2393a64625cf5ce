//! Pagination and streaming for lists. A complete list is streamed from a single state snapshot.
//!
//! A handler supplies a function that returns the rows after a given key, such as a pool's name. For a page, it is
//! called once, and the last key becomes the *cursor* that the client passes as `after`. For a stream, it is called
//! once per chunk.

use bytes::Bytes;
use futures_util::stream;
use quartermaster_core::projection::select::Search;
use quartermaster_replica::View;
use serde::Serialize;

use super::{Call, Result};
use crate::error::BadRequest;
use crate::native::schema::Page;
use crate::request::Head;
use crate::response::Response;

/// Default number of items on a page.
const DEFAULT_PAGE_SIZE: usize = 100;
/// Maximum number of items on a page.
const MAX_PAGE_SIZE: usize = 10_000;
/// Number of items per chunk of a streamed list.
const CHUNK: usize = 1_000;

/// Some rows of a list, and the cursor for the next ones.
pub(super) struct Rows<T> {
    pub(super) items: Vec<T>,
    pub(super) next: Option<String>,
}

impl<T> Rows<T> {
    /// Takes up to `limit` rows of an ordered iterator that begins after the cursor. `None` is a row that the filter
    /// excludes.
    pub(super) fn collect<K: ToString>(iterator: impl Iterator<Item = (K, Option<T>)>, limit: usize) -> Rows<T> {
        let mut rows = Rows { items: Vec::new(), next: None };
        let mut last = None;
        for (key, row) in iterator {
            let Some(row) = row else { continue };
            if rows.items.len() == limit {
                rows.next = last.map(|key: K| key.to_string());
                return rows;
            }
            rows.items.push(row);
            last = Some(key);
        }
        rows
    }
}

/// The query parameters of a list.
struct ListQuery {
    /// The page size, or `None` to stream the whole list.
    limit: Option<usize>,
    after: Option<String>,
}

fn list_query(head: &Head) -> Result<ListQuery> {
    let all = head.flag("all")?;
    let limit = match head.number("limit")? {
        Some(0) => None,
        Some(limit) => match usize::try_from(limit) {
            Ok(limit) if limit <= MAX_PAGE_SIZE => Some(limit),
            _ => {
                let what = format!("must be at most {MAX_PAGE_SIZE}, or 0 for all");
                return Err(BadRequest::BadQuery { name: "limit", what }.into());
            }
        },
        None if all => None,
        None => Some(DEFAULT_PAGE_SIZE),
    };
    Ok(ListQuery { limit, after: head.param("after").filter(|after| !after.is_empty()).map(position) })
}

/// Returns the `search` parameter.
pub(super) fn search(call: &Call) -> Search {
    Search::new(call.head.param("search").unwrap_or_default())
}

/// Returns the maximum number of rows if the `sort` parameter equals `order`, or `None` if the parameter is absent.
/// Fails for any other order, and for a cursor, because a sorted list has only one page.
pub(super) fn sorted(call: &Call, order: &str) -> Result<Option<usize>> {
    let Some(requested) = call.head.param("sort").filter(|requested| !requested.is_empty()) else { return Ok(None) };
    let query = list_query(&call.head)?;
    if requested != order {
        return Err(BadRequest::BadQuery { name: "sort", what: format!("the only supported order is {order}") }.into());
    }
    if query.after.is_some() {
        return Err(BadRequest::BadQuery { name: "after", what: "sorted lists cannot be paginated".to_owned() }.into());
    }
    Ok(Some(query.limit.unwrap_or(MAX_PAGE_SIZE)))
}

/// Responds with the first rows of a sorted list.
pub(super) fn top<T: Serialize>(items: impl Iterator<Item = T>, total: usize) -> Response {
    Response::ok(&Page { items: items.collect(), next: None, total: Some(total) })
}

/// Responds with a list that is always short. The conversion with `json!` sorts each item's fields by name.
pub(super) fn whole<T: Serialize>(items: Vec<T>) -> Response {
    Response::ok(&serde_json::json!(Page { total: Some(items.len()), items, next: None }))
}

/// The prefix of a cursor that is a hex-encoded name.
const HEX: &str = "0x";

/// Returns the cursor after the row with this key. It is alphanumeric, so it survives clients that do not URL-encode it.
pub(super) fn cursor(key: &str) -> String {
    let plain = key.bytes().all(|byte| byte.is_ascii_alphanumeric()) && !key.starts_with(HEX);
    if plain { key.to_owned() } else { format!("{HEX}{}", hex::encode(key.as_bytes())) }
}

/// Decodes a cursor. Text that is not a cursor is used as the key itself.
pub(super) fn position(cursor: &str) -> String {
    let key = cursor.strip_prefix(HEX).and_then(|digits| String::from_utf8(hex::decode(digits).ok()?).ok());
    key.unwrap_or_else(|| cursor.to_owned())
}

/// Responds with a page or a stream. `rows` returns the rows after a key. `total` is the length of the whole list, or
/// `None` if the handler has not counted it, as is usual for a filtered list.
pub(super) fn response<T: Serialize + 'static>(
    call: &Call,
    total: Option<usize>,
    rows: impl Fn(&View, Option<&str>, usize) -> Rows<T> + Send + Sync + 'static,
) -> Result {
    let query = list_query(&call.head)?;
    let view = call.view().clone();
    match query.limit {
        Some(limit) => {
            let Rows { items, next } = rows(&view, query.after.as_deref(), limit);
            Ok(Response::ok(&Page { items, next: next.as_deref().map(cursor), total }))
        }
        None => Ok(stream_list(view, query.after, total, rows)),
    }
}

/// The part of a streamed list that is sent next. The strings are the key after which the rows continue.
enum Step {
    Begin(Option<String>),
    More(String),
    End,
    Finished,
}

fn stream_list<T: Serialize + 'static>(
    view: View,
    after: Option<String>,
    total: Option<usize>,
    rows: impl Fn(&View, Option<&str>, usize) -> Rows<T> + Send + Sync + 'static,
) -> Response {
    let total = total.map_or_else(|| "null".to_owned(), |total| total.to_string());
    let chunks = stream::unfold(Step::Begin(after), move |step| {
        let chunk = match step {
            Step::Begin(after) => Some(chunk(&rows(&view, after.as_deref(), CHUNK), b"{\"items\":[")),
            Step::More(after) => Some(chunk(&rows(&view, Some(&after), CHUNK), b",")),
            Step::End => Some((Ok(Bytes::from(format!("],\"next\":null,\"total\":{total}}}\n"))), Step::Finished)),
            Step::Finished => None,
        };
        std::future::ready(chunk)
    });
    Response::stream("application/json", Box::pin(chunks))
}

/// Serializes rows after `prefix`, and returns them with the next step.
fn chunk<T: Serialize>(rows: &Rows<T>, prefix: &[u8]) -> (std::io::Result<Bytes>, Step) {
    let mut chunk = prefix.to_vec();
    for (index, item) in rows.items.iter().enumerate() {
        if index > 0 {
            chunk.push(b',');
        }
        if let Err(error) = serde_json::to_writer(&mut chunk, item) {
            return (Err(error.into()), Step::Finished);
        }
    }
    let next = rows.next.clone().map_or(Step::End, Step::More);
    (Ok(chunk.into()), next)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cursors_need_no_url_encoding() {
        for key in ["ann", "ann+1@corp", "4F2C-1", "a b&c=%41", "S\u{f6}hne", "0x61", "x"] {
            let cursor = cursor(key);
            assert!(cursor.bytes().all(|byte| byte.is_ascii_alphanumeric()), "{cursor}");
            assert_eq!(position(&cursor), key);
        }
        assert_eq!(position("ann+1@corp"), "ann+1@corp", "a name is a position, too");
        assert_eq!(position("0x6"), "0x6");
    }
}
