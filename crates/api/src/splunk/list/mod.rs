//! Lists of entries. The first pass over the rows counts them and checks their order; the second writes them.
//!
//! If the requested order differs from the stored order, the list is sorted in several passes, each of which buffers
//! and writes a limited number of rows. Memory use therefore depends on the page size, not on the length of the list.
//!
//! A row is converted to an entry when it is written into the feed.

pub(super) mod filter;
pub(super) mod query;
mod slave_page;
pub(super) mod sort;

use std::iter::Enumerate;

use futures_util::stream;
use quartermaster_replica::View;
use query::{ListQuery, SortMode};
use sort::{Key, Order, SortPass, number};
use tokio::sync::mpsc;

use super::params::Mode;
use super::render;
use super::render::entries::{RenderContext, Row};
use super::render::stream::{CHUNKS_WAITING, ChunkWriter, ReaderGone};
use super::render::value::{Feed, Value};
use super::routes::{Collection, Kind};
use crate::auth::Caller;
use crate::response::Response;

/// Number of rows that are read before yielding to other tasks.
const ROWS_PER_YIELD: usize = 500;
/// Maximum number of rows in a list that is buffered in memory.
const MAX_SHORT_ROWS: usize = 1_000;
/// Maximum number of rows that a sorting pass keeps, about three megabytes of names. Longer lists take several passes.
const MAX_KEPT_ROWS: usize = 20_000;

/// The page size in the response to a client that asked for all entries, as Splunk writes it. Clients divide by it.
const ALL_PER_PAGE: usize = 10_000_000;

/// A request for a list.
pub(super) struct ListRequest {
    /// The state to read.
    pub(super) view: View,
    /// The collection to list.
    pub(super) collection: &'static Collection,
    /// The authenticated caller.
    pub(super) caller: Caller,
    /// The filter, the order and the page.
    pub(super) query: ListQuery,
    /// The base URL of all links.
    pub(super) base: String,
    /// The format of the response.
    pub(super) mode: Mode,
}

/// Returns the response to a request for a list. A long list is streamed.
pub(super) async fn reply(request: ListRequest) -> Response {
    let mode = request.mode;
    if is_short(&request) {
        let mut writer = ChunkWriter::default();
        return match write(&request, &mut writer).await {
            // This writer only collects text in memory, so it has no reader that could disconnect.
            Ok(()) | Err(ReaderGone) => render::response(mode, hyper::StatusCode::OK, writer.text),
        };
    }

    let (sender, receiver) = mpsc::channel(CHUNKS_WAITING);
    tokio::spawn(async move {
        let mut writer = ChunkWriter::to(sender);
        let written = write(&request, &mut writer).await;
        if written.is_err() || writer.flush().await.is_err() {
            tracing::debug!(list = request.collection.path, "the client disconnected before the end of a list");
        }
    });
    let chunks =
        stream::unfold(receiver, |mut receiver| async move { receiver.recv().await.map(|chunk| (chunk, receiver)) });
    render::with_headers(Response::stream(render::media_type(mode), Box::pin(chunks)))
}

/// Returns true if the response is small enough to be built in memory.
fn is_short(request: &ListRequest) -> bool {
    let state = &request.view.state;
    let context = RenderContext::new(state, request.collection, &request.caller);
    let rows = request.query.count.unwrap_or(usize::MAX).min(context.size());
    // A pool's entry lists each slave that used it, so the slaves count toward the size of the response.
    let used_by = if request.collection.kind == Kind::Pools { state.slaves.len() } else { 0 };
    rows.saturating_add(used_by) <= MAX_SHORT_ROWS
}

/// The rows that match a query, in the order of the state.
struct Rows<'a> {
    context: &'a RenderContext<'a>,
    query: &'a ListQuery,
    all: Enumerate<Box<dyn Iterator<Item = Row<'a>> + Send + 'a>>,
}

impl<'a> Rows<'a> {
    fn new(context: &'a RenderContext<'a>, query: &'a ListQuery) -> Rows<'a> {
        Rows { context, query, all: context.walk().enumerate() }
    }

    /// Returns the next row, with its index in the state. The rows that do not match also count toward yielding, or a
    /// search that finds little would block its thread.
    async fn next(&mut self) -> Option<(usize, Row<'a>)> {
        for (index, row) in &mut self.all {
            yield_periodically(index).await;
            if matches(self.context, self.query, &row) {
                return Some((index, row));
            }
        }
        None
    }
}

/// Lets other tasks run after every [`ROWS_PER_YIELD`] rows.
async fn yield_periodically(index: usize) {
    if index % ROWS_PER_YIELD == ROWS_PER_YIELD - 1 {
        tokio::task::yield_now().await;
    }
}

async fn write(request: &ListRequest, writer: &mut ChunkWriter) -> Result<(), ReaderGone> {
    let context = RenderContext::new(&request.view.state, request.collection, &request.caller);
    let query = &request.query;
    let slaves = slave_page::select(&context, query).await;
    let (total, order) = match &slaves {
        Some((total, _)) => (*total, None),
        None => count_and_check_order(&context, query).await,
    };
    let mut feed = feed(&context, request.base.clone(), total);
    feed.per_page = query.count.unwrap_or(ALL_PER_PAGE);
    feed.offset = query.offset;

    render::begin(request.mode, &mut writer.text, &feed);
    let mut page = PageWriter { context: &context, query, mode: request.mode, feed: &feed, writer, written: 0 };
    match (slaves, order) {
        (Some((_, rows)), _) => {
            for row in &rows {
                page.write_entry(row).await?;
            }
        }
        (None, None) => page.write_in_stored_order().await?,
        (None, Some(order)) => page.write_sorted(&order, MAX_KEPT_ROWS).await?,
    }
    render::end(request.mode, &mut writer.text, &feed);
    Ok(())
}

/// The page that is being written.
struct PageWriter<'a> {
    context: &'a RenderContext<'a>,
    query: &'a ListQuery,
    mode: Mode,
    feed: &'a Feed,
    writer: &'a mut ChunkWriter,
    written: usize,
}

impl PageWriter<'_> {
    async fn write_entry(&mut self, row: &Row<'_>) -> Result<(), ReaderGone> {
        let mut entry = self.context.entry(row);
        self.query.search.use_new_names(&mut entry.content);
        self.query.keep_fields(&mut entry.content);
        render::entry(self.mode, self.writer, self.feed, &entry, self.written, self.context.state).await?;
        yield_periodically(self.written).await;
        self.written += 1;
        Ok(())
    }

    /// Returns the number of matching rows up to the end of the page.
    fn end(&self) -> usize {
        self.query.offset.saturating_add(self.query.count.unwrap_or(usize::MAX)).min(self.feed.total)
    }

    async fn write_in_stored_order(&mut self) -> Result<(), ReaderGone> {
        let mut rows = Rows::new(self.context, self.query);
        for position in 0..self.end() {
            let Some((_, row)) = rows.next().await else { break };
            if position >= self.query.offset {
                self.write_entry(&row).await?;
            }
        }
        Ok(())
    }

    /// Writes the rows in an order that is not that of the state. Each pass keeps the next `capacity` of them.
    async fn write_sorted(&mut self, order: &Order, capacity: usize) -> Result<(), ReaderGone> {
        let context = self.context;
        let query = self.query;
        let end = self.end();

        // The rows before the page must be sorted too, but they are not written.
        let mut sorted_count = 0;
        let mut after = None;
        while sorted_count < end {
            let mut pass = SortPass::new(after, capacity.min(end - sorted_count));
            let mut rows = Rows::new(context, query);
            while let Some((index, row)) = rows.next().await {
                pass.offer((key(context, query, order, &row), index), row);
            }
            let (batch, last) = pass.finish();
            debug_assert!(!batch.is_empty(), "the state does not change, so the rows that were counted are there");
            if batch.is_empty() {
                return Ok(());
            }
            after = last;

            for row in &batch {
                if sorted_count >= query.offset {
                    self.write_entry(row).await?;
                }
                sorted_count += 1;
            }
        }
        Ok(())
    }
}

/// Returns the feed of a collection with `total` entries.
pub(super) fn feed(context: &RenderContext<'_>, base: String, total: usize) -> Feed {
    Feed {
        title: context.collection.title,
        base,
        path: format!("/services/{}", context.collection.path),
        updated: render::updated(context.state.now),
        links: context.collection.feed_links().to_vec(),
        total,
        per_page: 30,
        offset: 0,
    }
}

fn matches(context: &RenderContext<'_>, query: &ListQuery, row: &Row<'_>) -> bool {
    query.search.matches_everything() || query.search.matches(&context.name(row), &context.content(row))
}

/// Returns the text that a row is sorted by.
fn sorted_by(context: &RenderContext<'_>, query: &ListQuery, row: &Row<'_>) -> String {
    match &query.sort_key {
        None => context.name(row).to_string(),
        Some(key) => context.content(row).get(key.as_str()).map_or_default(Value::sorted_by),
    }
}

fn key(context: &RenderContext<'_>, query: &ListQuery, order: &Order, row: &Row<'_>) -> Key {
    order.key(&sorted_by(context, query, row))
}

/// Returns the number of matching rows, and the requested order unless they are already in it.
async fn count_and_check_order(context: &RenderContext<'_>, query: &ListQuery) -> (usize, Option<Order>) {
    // Lists are sorted by name by default. A message's name is an opaque id, so messages are sorted only on request.
    let keeps_stored_order = context.collection.kind == Kind::Messages && !query.ordered;
    let all_numbers = query.sort_mode == SortMode::Auto && !keeps_stored_order && are_numbers(context, query).await;
    let order = Order::new(query, all_numbers);

    let mut total = 0;
    let mut in_order = true;
    let mut last: Option<Key> = None;
    let mut rows = Rows::new(context, query);
    while let Some((_, row)) = rows.next().await {
        if in_order && !keeps_stored_order {
            let key = key(context, query, &order, &row);
            in_order = last.is_none_or(|last| last <= key);
            last = Some(key);
        }
        total += 1;
    }
    (total, (!in_order).then_some(order))
}

/// Returns true if the sort key of every matching row is a number.
async fn are_numbers(context: &RenderContext<'_>, query: &ListQuery) -> bool {
    let mut rows = Rows::new(context, query);
    while let Some((_, row)) = rows.next().await {
        if number(&sorted_by(context, query, &row)).is_none() {
            return false;
        }
    }
    true
}
