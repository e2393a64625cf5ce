//! The Journal screen and the page of a single record, with its explanation.
//!
//! A record's *explanation* shows the rule and the figures that decided it.

use std::time::Duration;

use quartermaster_core::domain::command::CommandKind;
use quartermaster_presentation::explanation::with_display_names;
use quartermaster_presentation::refusal_messages::for_people;
use quartermaster_types::api::{Event, Explanation, JournalPage, JournalRecord, Origin, TokenKind};
use serde_json::{Map, Value, json};
use tokio::time::Instant;

use crate::api::{Problem, Result, plain};
use crate::forms::ActionId;
use crate::list::{Filter, List, ROWS};
use crate::url::Url;
use crate::view::{Block, Cell, Link, Page, Prose, Section, Table, Tone, sentence, words};
use crate::visit::Visit;

pub(super) const HEADS: [&str; 6] = ["Record", "Time", "User", "Action", "Details", "Explanation"];
/// Maximum number of events shown for one record.
const MAX_EVENTS: usize = 20;
/// The JSON field that holds an event's type.
const TAG: &str = "event";
/// How long a search continues by itself while it has found nothing.
const MAX_SEARCH_TIME: Duration = Duration::from_secs(5);
/// How long it continues to fill the page once it has found something.
const MAX_FILL_TIME: Duration = Duration::from_secs(1);

pub(super) async fn screen(visit: &Visit) -> Result<Page> {
    // Usage reports and heartbeats (bulk records) would crowd out all others (audit records), so they are hidden by
    // default.
    let shows_bulk = visit.param("bulk") == "true";
    let list = List {
        title: "Newest first",
        name: "journal",
        fixed_params: &[("audit", if shows_bulk { "" } else { "true" })],
        filters: &[
            Filter::Typed("search", "User or action", "search"),
            Filter::Typed("object", "Object name", "text"),
            Filter::Choice("outcome", "Outcome", &["done", "refused", "repeated"]),
            Filter::Typed("from", "From", "datetime-local"),
            Filter::Typed("to", "To", "datetime-local"),
        ],
        heads: &HEADS,
        empty: "The journal is empty.",
        ..List::default()
    };

    let toggle = if shows_bulk {
        Link::new("Hide reports and heartbeats", visit.here().with("bulk", ""))
    } else {
        Link::new("Show reports and heartbeats", visit.here().with("bulk", "true"))
    };
    let mut page =
        Page::new("journal", "Journal").links([toggle]).links(visit.actions(&[ActionId::SignedPosition], ""));

    // Every list calls its cursor `after`, but this one runs backward, so the API gets it as `before`. The first page
    // starts at the journal's end, for which `u64::MAX` stands.
    let before = list.param(visit, "after").parse().unwrap_or(u64::MAX);
    let url = list.filtered(visit, Url::api("journal").with("brief", true).with("describe", true));
    let is_search = ["search", "object"].into_iter().any(|name| !list.param(visit, name).is_empty());
    let results = match search(visit, &url, before, is_search).await {
        Ok(results) => results,
        Err(problem) => return Ok(page.problem(problem).section(Section::new("").blocks(list.form(visit)))),
    };

    // A live page refreshes itself every few seconds, which is too often for a long search.
    page.is_live = !results.is_long;
    let next = if results.position > 1 { results.position.to_string() } else { String::new() };
    let extent = if results.is_long { Some(Block::text(extent(visit, results.position).await)) } else { None };
    let section = list.with_rows(visit, results.rows, &next).links([list.export(visit, "JSON lines", "jsonl")]);
    Ok(page.section(section.blocks(extent)))
}

/// The result of a search, which goes from new records to old ones.
struct SearchResult {
    rows: Vec<Vec<Cell>>,
    /// The earliest record that was searched; 1 at the start of the journal.
    position: u64,
    /// True if a request neither filled the page nor reached the start.
    is_long: bool,
}

/// Searches until the page is full, the journal ends, or the time is up. One request scans only a limited number of
/// records, and on a busy cluster none of them may match.
async fn search(visit: &Visit, url: &Url, before: u64, is_search: bool) -> Result<SearchResult> {
    let started = Instant::now();
    let mut results = SearchResult { rows: Vec::new(), position: before, is_long: false };
    loop {
        let limit = ROWS - results.rows.len();
        let mut page: JournalPage =
            visit.api.get(url.clone().with("before", results.position).with("limit", limit)).await?;
        let has_stopped_early = page.records.len() < limit;
        // The cluster's own extensions of leases are hidden like heartbeats, unless the user searches for something.
        if visit.param("bulk") != "true" && !is_search {
            page.records.retain(|record| !extends_seats(record));
        }
        results.rows.extend(rows(visit, &page));
        results.position = page.previous.unwrap_or(1);
        if results.rows.len() >= ROWS || results.position <= 1 {
            return Ok(results);
        }

        results.is_long |= has_stopped_early;
        let time_limit = if results.rows.is_empty() { MAX_SEARCH_TIME } else { MAX_FILL_TIME };
        if started.elapsed() >= time_limit {
            return Ok(results);
        }
    }
}

/// Says how far back a search has looked.
async fn extent(visit: &Visit, position: u64) -> String {
    if position <= 1 {
        return "Searched back to the start of the journal.".to_owned();
    }

    let url = Url::api("journal").with("brief", true).with("before", position.saturating_add(1)).with("limit", 1);
    let page = visit.api.get::<JournalPage>(url).await.ok();
    match page.as_ref().and_then(|page| page.records.first()) {
        Some(record) => format!("Searched back to {}, record {position}.", visit.clock.minute(record.time)),
        None => format!("Searched back to record {position}."),
    }
}

/// Returns a row for each record of a page of the journal, newest first.
pub(super) fn rows(visit: &Visit, page: &JournalPage) -> Vec<Vec<Cell>> {
    page.records.iter().rev().map(|record| row(visit, page, record)).collect()
}

fn extends_seats(record: &JournalRecord) -> bool {
    record.command == CommandKind::ExtendSeats.name()
}

fn row(visit: &Visit, page: &JournalPage, record: &JournalRecord) -> Vec<Cell> {
    let seq = record.seq.to_string();
    let mut explanation_link = Link::new("Why?", visit.page("record").with("name", &seq));
    // Screen readers announce this name, to tell links with the same label apart.
    explanation_link.object = format!("record {seq}");

    // A refused or repeated request has changed nothing, so its details show the outcome instead.
    let action = Cell::text(command_label(record));
    let (action, details) = if record.refusal.is_some() || record.repeats.is_some() {
        (action.note(object_name(record)), outcome(visit, record))
    } else if extends_seats(record) {
        (action, Cell::text("Leases were extended after an outage of the cluster"))
    } else {
        let text = page.changes.get(&seq).map_or_else(|| object_name(record).to_owned(), |lines| lines.join(" · "));
        (action, Cell::text(visit.clock.localize(&text)).note(origin(record).reason))
    };

    vec![
        visit.named("record", &seq),
        visit.clock.time(record.time),
        Cell::text(&record.actor).note(origin(record).address),
        action,
        details,
        Cell::links(record.refusal.is_some().then_some(explanation_link).into_iter().collect()),
    ]
}

/// Returns the origin of a record's request, or an empty one if it was not recorded.
fn origin(record: &JournalRecord) -> Origin {
    record.origin.clone().unwrap_or_default()
}

fn object_name(record: &JournalRecord) -> &str {
    record.display_name.as_deref().or(record.about.as_deref()).unwrap_or_default()
}

/// Returns a readable name for the record's command.
fn command_label(record: &JournalRecord) -> String {
    match record.events.first() {
        Some(Event::TokenPut { token }) if token.kind == TokenKind::Session => "Sign-in".to_owned(),
        _ if record.command == "sign_in" => "Sign-in".to_owned(),
        _ => words(&record.command),
    }
}

fn outcome(visit: &Visit, record: &JournalRecord) -> Cell {
    let badge = |tone| Cell::badge(tone, record.outcome.as_str());
    match (&record.refusal, record.repeats) {
        (Some(refusal), _) => {
            let message = for_people(refusal.refusal(), &refusal.message);
            badge(Tone::Bad).prose_note(Prose::refusal(&sentence(&visit.clock.localize(&message)), &refusal.numbers))
        }
        (None, Some(first)) => badge(Tone::Info).note(format!("Repeat of record {first}")),
        (None, None) => badge(Tone::Good).note(origin(record).reason),
    }
}

pub(super) async fn record(visit: &Visit) -> Result<Page> {
    // Anything but a number could select another route of the journal, such as `digest`.
    let seq: u64 = visit.name()?.parse().map_err(|_no_number| Problem::no_page())?;
    let url = Url::api("journal").join(&seq.to_string());

    // A record is retained longer than the state that explains it, so show it even if the explanation fails.
    let (record, explanation) =
        match visit.api.get::<JournalRecord>(url.clone().with("explain", true).with("plain", true)).await {
            Ok(mut record) => {
                let explanation = explanation_sections(visit, &record.explanation.take().unwrap_or_default());
                (record, explanation)
            }
            Err(problem) => (visit.api.get(url).await?, vec![Section::new("Why").half().block(problem)]),
        };

    let seq = record.seq;
    let origin = origin(&record);
    let token = record.token_id.map_or_default(|id| id.to_string());
    let facts = [
        ("Outcome", outcome(visit, &record)),
        ("Time", visit.clock.time(record.time)),
        ("User", Cell::text(&record.actor).note(format!("{} {token}", record.credential))),
        ("From", Cell::text(&origin.address).note(&origin.client)),
        ("Reason", Cell::text(&origin.reason)),
        ("Request", Cell::code(&origin.request_id)),
        ("Digest", Cell::code(&record.digest)),
    ];

    let neighbor = |label, seq: u64| Link::new(label, Url::page("record").with("name", seq));
    let mut page = Page::new("journal", &format!("Record {seq}: {}", command_label(&record).to_lowercase()))
        .lead(object_name(&record))
        .links((seq > 1).then(|| neighbor("Previous", seq - 1)))
        .links((seq < visit.api.cx.replica.status().applied_seq).then(|| neighbor("Next", seq + 1)))
        .links([Link::new("View the cluster at this point", Url::page("").with("at", seq))])
        .section(Section::new("Request").half().block(Block::facts(facts)));
    page.is_live = false;
    Ok(explanation.into_iter().chain(event_sections(visit, &record.events)).fold(page, Page::section))
}

/// Returns a section for each of a record's first events.
fn event_sections(visit: &Visit, events: &[Event]) -> Vec<Section> {
    let mut sections = Vec::new();
    for event in events.iter().take(MAX_EVENTS) {
        let Value::Object(event) = json!(event) else { continue };
        let title = words(&plain(&event[TAG]));

        // A list of objects, such as the days of a correction, gets a table of its own.
        let (lists, facts): (Map<_, _>, Map<_, _>) = event.into_iter().partition(|(_, value)| value[0].is_object());
        sections.push(Section::new(&title).half().block(fields(visit, &facts.into())));
        for (name, rows) in lists.iter().filter_map(|(name, list)| Some((name, list.as_array()?))) {
            let table = Table::of_objects(&visit.clock, &rows[..rows.len().min(ROWS)]);
            let more = (rows.len() > ROWS).then(|| format!("The export contains {} more.", rows.len() - ROWS));
            sections.push(Section::new(&words(name)).block(Block::Table(table)).blocks(more.map(Block::text)));
        }
    }

    if events.len() > MAX_EVENTS {
        let note = format!("The export contains {} more events.", events.len() - MAX_EVENTS);
        sections.push(Section::new("").block(Block::text(note)));
    }
    sections
}

fn explanation_sections(visit: &Visit, explanation: &Explanation) -> Vec<Section> {
    let rule = Section::new("Why").half().block(Block::Text(Prose::fixed(&sentence(&explanation.rule))));
    let note = explanation.note.as_ref().map(|note| Block::text(sentence(note)));
    let mut sections = vec![rule.block(fields(visit, &json!(explanation.numbers))).blocks(note)];

    for (title, lines) in [("It would have succeeded", &explanation.would_pass_if), ("Since then", &explanation.since)]
    {
        if lines.is_empty() {
            continue;
        }
        // Each line completes the sentence that the title begins. It is not capitalized, as it may start with a name.
        let lines = lines.iter().map(|line| Block::text(format!("… {line}")));
        sections.push(Section::new(title).half().blocks(lines));
    }

    for (name, rows) in &explanation.then {
        let table = Table::of_objects(&visit.clock, &with_display_names(rows));
        sections.push(Section::new(&format!("{} at that time", words(name))).block(table.or("None.")));
    }
    sections
}

/// Lists an object's fields. A nested object is replaced with its own fields.
fn fields(visit: &Visit, object: &Value) -> Block {
    let mut flattened: Vec<(&String, &Value)> = Vec::new();
    for (name, value) in object.as_object().into_iter().flatten().filter(|(name, _)| *name != TAG) {
        match value.as_object() {
            Some(inner) => flattened.extend(inner.iter().take(ROWS)),
            None => flattened.push((name, value)),
        }
    }

    // The API's `kept` is called "Reserved" on every other screen.
    let label = |name: &str| words(if name == "kept" { "reserved" } else { name });
    Block::facts(
        flattened.into_iter().map(|(name, value)| (label(name.as_str()), Cell::field(&visit.clock, name, value))),
    )
}
