//! Handlers for the journal: paging, filters, long polling and digests.
//!
//! A page is filled by reading chunks of records and filtering them. Its cursor, `next`, is the last position that was
//! examined, whether or not it matched. For example, if a request with `after=100` scans up to 900 and only record 250
//! matches, `next` is 900. When paging backwards with `before`, the cursor is `previous`.

pub(crate) mod audit;
mod changes;
pub(super) mod filter;
mod licenses;
mod properties;

use std::collections::BTreeMap;
use std::time::Duration;

use changes::Changes;
use filter::Filter;
use licenses::LicenseSearch;
use quartermaster_core::domain::command::CommandKind;
use quartermaster_core::domain::engine::record::{Record, StoredRecord};
use quartermaster_core::domain::state::State;
use quartermaster_presentation::refusal_messages::truncate;
use quartermaster_replica::{Consistency, Page, PageBack, Replica, Unavailable};
use serde::Serialize;
use serde_json::json;
use serde_json::value::{RawValue, to_raw_value};
use tokio::time::Instant;

use super::{Call, Result, missing};
use crate::error::BadRequest;
use crate::native::{as_of, errors, explain, journal_view, schema};
use crate::response::Response;
use crate::{consistency, shedding};

/// Default number of records on a page.
const DEFAULT_PAGE_SIZE: u64 = 100;
/// Maximum number of records on a page.
const MAX_PAGE_SIZE: u64 = 10_000;
/// Maximum number of records that one request scans when few match its filter. `next` continues from there.
const MAX_SCANNED_RECORDS: usize = 50_000;
/// A page ends once its JSON reaches this size. [`MAX_PAGE_SIZE`] records of typical size fit.
const MAX_PAGE_BYTES: usize = 8 << 20;
/// Like [`MAX_SCANNED_RECORDS`], in stored bytes.
const MAX_SCANNED_BYTES: usize = 256 << 20;
/// Number of records that are read from the journal at a time.
const CHUNK: usize = 1_000;
/// The events of a larger record are decoded only on demand, because closing a day can name 10,000 pools.
const LARGE_BYTES: usize = 1_024;
/// Maximum wait for the next record.
const MAX_WAIT_MS: u64 = 30_000;

/// A [`schema::JournalPage`] under construction. Its records are already serialized, so that its size is known.
#[derive(Default, Serialize)]
struct PageBuilder {
    cluster_id: String,
    records: Vec<Box<RawValue>>,
    next: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    previous: Option<u64>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    changes: BTreeMap<String, Vec<String>>,
    #[serde(skip)]
    limit: usize,
    #[serde(skip)]
    bytes: usize,
    #[serde(skip)]
    scanned: usize,
    #[serde(skip)]
    scanned_bytes: usize,
    #[serde(skip)]
    licenses: LicenseSearch,
}

impl PageBuilder {
    /// Adds a record if it matches the filter.
    async fn offer(&mut self, stored: &StoredRecord, filter: &Filter, state: &State, replica: &Replica) -> Result<()> {
        self.scanned += 1;
        self.scanned_bytes += stored.bytes.len();
        if let Some(record) = matching(stored, filter, state, &mut self.licenses, replica).await? {
            let json = to_raw_value(&record).map_err(|error| Unavailable::Internal(error.to_string()))?;
            self.bytes += json.get().len();
            self.records.push(json);
        }
        Ok(())
    }

    fn is_full(&self) -> bool {
        self.records.len() >= self.limit || self.bytes >= MAX_PAGE_BYTES
    }

    /// Returns true if the page is full or the scan limit has been reached.
    fn is_done(&self) -> bool {
        self.is_full() || self.scanned >= MAX_SCANNED_RECORDS || self.scanned_bytes >= MAX_SCANNED_BYTES
    }
}

/// Returns a page of the matching records after the position `after`. If there are none, waits up to `wait_ms` for one.
/// With `before`, returns the newest records before that position instead.
pub(in crate::native) async fn list(call: &mut Call) -> Result {
    let after = call.head.number("after")?.unwrap_or(0);
    let limit = match call.head.number("limit")?.unwrap_or(DEFAULT_PAGE_SIZE) {
        0 => MAX_PAGE_SIZE,
        limit => limit.min(MAX_PAGE_SIZE),
    };
    let wait_ms = call.head.number("wait_ms")?.unwrap_or(0);
    if wait_ms > MAX_WAIT_MS {
        return Err(BadRequest::BadQuery { name: "wait_ms", what: format!("must be at most {MAX_WAIT_MS}") }.into());
    }

    if wait_ms > 0 {
        shedding::admit_long_poll(call)?;
    }
    if let Some(refusal) = refuse_position(call, after)? {
        return Ok(refusal);
    }

    let cluster_id = call.view().state.cluster_id.to_string();
    let last = call.view().state.heads.seq;
    let filter = Filter::parse(call).await?;
    let next = after.max(filter.positions.start - 1);
    let mut page =
        PageBuilder { cluster_id, next, limit: usize::try_from(limit).unwrap_or(usize::MAX), ..PageBuilder::default() };
    if let Some(before) = call.head.number("before")? {
        page.next = before.saturating_sub(1).min(last);
        return newest(call, &filter, page).await;
    }

    // Read forwards, and wait for new records only while the page is empty. A query of the past (`?at=`) never waits.
    let until = Instant::now() + Duration::from_millis(if filter.past_state.is_some() { 0 } else { wait_ms });
    loop {
        let wait =
            if page.records.is_empty() { until.saturating_duration_since(Instant::now()) } else { Duration::ZERO };
        let read = read_next_chunk(call, &filter, &mut page, wait).await?;
        let waiting = page.records.is_empty() && Instant::now() < until && !call.cx.stopping.is_cancelled();
        if page.is_done() || (read == 0 && !waiting) {
            return Ok(Response::ok(&page));
        }
        if read == 0 {
            // The journal's wait can end early. The sleep keeps that from becoming a busy loop.
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }
}

/// Returns an error response if the caller's position does not belong to this journal. A restored journal ends earlier
/// and continues with different records.
fn refuse_position(call: &Call, after: u64) -> Result<Option<Response>> {
    let Some(requested_id) = call.head.param("cluster") else { return Ok(None) };
    let state = &call.view().state;
    let id = state.cluster_id.as_str();
    let last = state.heads.seq;
    if requested_id != id {
        return Ok(Some(errors::conflict(
            "another_cluster",
            format!("the position is from the journal of cluster {}, but this is cluster {id}", truncate(requested_id)),
            json!({"asked": truncate(requested_id), "cluster": id}),
            "the cluster was restored, or the address points to another cluster; choose a position in this journal",
        )));
    }

    // A stale state cannot tell where the journal ends.
    if after > last && consistency(&call.head)? == Consistency::Linearizable {
        return Ok(Some(errors::conflict(
            "beyond_the_end",
            format!("the journal ends at record {last}, before position {after}"),
            json!({"after": after, "last": last}),
            "use a position no later than the last record",
        )));
    }
    Ok(None)
}

/// Returns the newest records up to `page.next`, in order. After about [`MAX_SCANNED_RECORDS`] records,
/// `previous` continues the scan.
async fn newest(call: &Call, filter: &Filter, mut page: PageBuilder) -> Result {
    let wants_changes = call.head.flag("describe")?;
    let mut changes = Changes::default();
    let first = filter.positions.start;
    let mut previous = filter.positions.end.min(page.next + 1);

    while previous > first && !page.is_done() {
        let chunk = PageBack { before: previous, limit: CHUNK, audit_only: filter.is_audit_only };
        let stored = call.cx.replica.journal_back(chunk).await?;
        let view = call.cx.replica.view(Consistency::Stale, call.head.deadline).await?;
        if stored.is_empty() {
            previous = first;
        }
        for stored in &stored {
            if page.is_full() || previous <= first {
                break;
            }
            previous = stored.seq;
            let count_before = page.records.len();
            page.offer(stored, filter, &view.state, &call.cx.replica).await?;
            if wants_changes && page.records.len() > count_before {
                changes.add(stored, &view.state)?;
            }
        }
    }

    let view = call.cx.replica.view(Consistency::Stale, call.head.deadline).await?;
    page.changes = changes.describe(&call.cx.replica, &view.state).await?;
    page.records.reverse();
    // No record precedes position 1, so that value tells the client that there are no more pages.
    page.previous = Some(if previous > first { previous } else { 1 });
    Ok(Response::ok(&page))
}

/// Reads the next chunk after `page.next`, and returns the number of records read.
async fn read_next_chunk(call: &mut Call, filter: &Filter, page: &mut PageBuilder, wait: Duration) -> Result<usize> {
    // Release the view before waiting, or the state machine would have to copy whatever it modifies.
    call.view = None;

    let chunk = Page { after: page.next, limit: CHUNK };
    let last = filter.positions.end - 1;
    // If no record is returned, `searched_to` is the position up to which there is none, so the cursor can skip there.
    let (stored, searched_to) = if page.next >= last {
        (Vec::new(), last)
    } else {
        if !wait.is_zero() {
            call.cx.wait_for_record(page.next, wait).await?;
        }
        if filter.is_audit_only {
            call.cx.replica.audit_records(chunk).await?
        } else {
            (call.cx.replica.journal(chunk, Duration::ZERO).await?, page.next)
        }
    };
    if stored.is_empty() {
        page.next = page.next.max(searched_to.min(last));
    }

    let view = call.cx.replica.view(Consistency::Stale, call.head.deadline).await?;
    let state = &call.view.insert(view).state;
    let mut read = 0;
    for stored in &stored {
        if page.is_full() {
            break;
        }
        page.next = stored.seq.min(last);
        if stored.seq > last {
            break;
        }
        read += 1;
        page.offer(stored, filter, state, &call.cx.replica).await?;
    }
    Ok(read)
}

/// Returns the API form of a record if it matches the filter.
async fn matching(
    stored: &StoredRecord,
    filter: &Filter,
    state: &State,
    search: &mut LicenseSearch,
    replica: &Replica,
) -> Result<Option<schema::JournalRecord>> {
    let show = |record: &Record| journal_view::record(stored, record, filter.past_state.as_deref().unwrap_or(state));

    // Try to decide about a large record without decoding its events.
    let without_events =
        if stored.bytes.len() > LARGE_BYTES { Record::decode_without_events(&stored.bytes) } else { None };
    match &without_events {
        Some(without_events) if !filter.matches_header(without_events) => return Ok(None),
        Some(without_events) if filter.is_brief && filter.matches(without_events, &[], state) => {
            return Ok(Some(show(without_events)));
        }
        Some(_) | None => {}
    }

    let record = decode(stored)?;
    if !filter.matches_header(&record) {
        return Ok(None);
    }
    let licenses = search.of(&record, state, replica).await?;
    if !filter.matches(&record, &licenses, state) {
        return Ok(None);
    }

    // With `brief=true`, large records are shown without their events. The description of a monitored license server
    // may only be decodable in full, so its events are removed afterwards.
    let is_description = record.kind == CommandKind::DescribeSource;
    let mut converted = match &without_events {
        Some(without_events) if filter.is_brief => show(without_events),
        _ => show(&record),
    };
    if filter.is_brief && is_description && stored.bytes.len() > LARGE_BYTES {
        converted.events.clear();
    }
    licenses::set_display_name(&mut converted, &licenses);
    Ok(Some(converted))
}

pub(super) fn decode(stored: &StoredRecord) -> Result<Record> {
    Record::decode(&stored.bytes).map_err(|error| {
        tracing::error!(seq = stored.seq, %error, "cannot decode a journal record");
        Unavailable::Internal(format!("cannot decode journal record {}", stored.seq)).into()
    })
}

pub(in crate::native) async fn digest(call: &Call) -> Result {
    let state = &call.view().state;
    let seq = call.head.number("seq")?.unwrap_or(state.heads.seq);
    let digest =
        if seq == state.heads.seq { Some(state.journal_digest()) } else { call.cx.replica.digest_at(seq).await? };
    match digest {
        Some(digest) if !as_of::is_later(call, seq) => {
            Ok(Response::ok(&schema::Digest { seq, digest: hex::encode(digest) }))
        }
        _ => Err(missing("journal position", &seq.to_string())),
    }
}

/// Verifies the checksums of this node's next few database files. Here, `after` and `next` identify files, not records.
pub(in crate::native) async fn checksums(call: &mut Call) -> Result {
    // Holding the view would force the state machine to copy whatever it modifies.
    call.view = None;
    let from = call.head.number("after")?.map_or(0, |after| after.saturating_add(1));
    let (scrubbed, damaged_files) = call.cx.replica.scrub(from).await?;
    let next = scrubbed.next.map(|next| next.saturating_sub(1));
    Ok(Response::ok(&schema::Checksums { bytes: scrubbed.bytes, next, damaged_files }))
}

pub(in crate::native) async fn get(call: &mut Call) -> Result {
    let seq = call.number()?;
    let not_found = || missing("journal record", &seq.to_string());
    if seq == 0 || as_of::is_later(call, seq) {
        return Err(not_found());
    }

    let stored = call.cx.replica.journal(Page { after: seq - 1, limit: 1 }, Duration::ZERO).await?;
    let stored = stored.first().filter(|stored| stored.seq == seq).ok_or_else(not_found)?;
    let record = decode(stored)?;

    let mut converted = journal_view::record(stored, &record, &call.view().state);
    let licenses = LicenseSearch::default().of(&record, &call.view().state, &call.cx.replica).await?;
    licenses::set_display_name(&mut converted, &licenses);
    if call.head.flag("explain")? {
        converted.explanation = Some(explain::explain(call, stored, &record).await?);
    }
    Ok(Response::ok(&converted))
}
