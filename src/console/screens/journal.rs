//! Journal: what happened, who did it, and why not?

use serde_json::Value;

use crate::console::api::{Fields as _, Result, plain};
use crate::console::list::{Filter, List, ROWS};
use crate::console::url::Url;
use crate::console::view::{Block, Cell, Link, Page, Section, Table, Tone, sentence, words};
use crate::console::visit::Visit;

pub(super) const HEADS: [&str; 6] = ["Record", "Time", "Who", "What", "Outcome", "Explanation"];
/// Most events of one record that are shown.
const EVENTS: usize = 20;
/// Where an event names what it is about, the best first.
const ABOUT: [&str; 12] = [
    "/license/label",
    "/key/label",
    "/token/user",
    "/type",
    "/slave",
    "/pool",
    "/user",
    "/role",
    "/group",
    "/name",
    "/day",
    "/license",
];

pub(super) async fn screen(visit: &Visit) -> Result<Page> {
    let has_bulk = visit.param("bulk") == "true";
    // people type a command as the page shows it
    let kind = visit.param("journal.kind").trim().to_lowercase().replace(' ', "_");
    let list = List {
        title: "Newest first",
        name: "journal",
        only: &[("audit", if has_bulk || !kind.is_empty() { "" } else { "true" }), ("kind", &kind)],
        filters: &[
            Filter::Typed("object", "About", "search"),
            Filter::Typed("actor", "Who", "text"),
            Filter::Typed("kind", "What", "text"),
            Filter::Choice("outcome", "Outcome", &["done", "refused", "repeated"]),
            Filter::Typed("from", "From", "datetime-local"),
            Filter::Typed("to", "To", "datetime-local"),
        ],
        heads: &HEADS,
        empty: "Nothing has happened yet.",
    };
    let toggle = if has_bulk { ("Hide reports and heartbeats", "") } else { ("Show reports and heartbeats", "true") };
    let page = Page::new("journal", "Journal")
        .links([Link::new(toggle.0, visit.here().with("bulk", toggle.1))])
        .links(visit.actions(&["signed-position"], ""));
    let before = list.param(visit, "after").parse().unwrap_or(u64::MAX);
    let url = Url::api("journal").with("brief", true).with("before", before).with("limit", ROWS);
    Ok(match visit.api.get(list.filtered(visit, url)).await {
        Ok(found) => {
            let next = if found.number("previous") > 1 { plain(&found["previous"]) } else { String::new() };
            page.section(list.with_rows(visit, rows(visit, &found), &next).links([list.export(
                visit,
                "JSON lines",
                "jsonl",
            )]))
        }
        Err(problem) => page.problem(problem).section(Section::new("").blocks(list.form(visit))),
    })
}

/// The records of a page of the journal, newest first.
pub(super) fn rows(visit: &Visit, page: &Value) -> Vec<Vec<Cell>> {
    let row = |record: &Value| {
        let seq = plain(&record["seq"]);
        let mut why = Link::new("Why?", visit.page("record").with("name", &seq));
        why.about = format!("record {seq}");
        vec![
            visit.named("record", &seq),
            visit.clock.time(record.text("time")),
            Cell::text(record.text("actor")).note(record["origin"].text("address")),
            Cell::text(words(record.text("command"))).note(about(record)),
            outcome(record),
            Cell::links(record["refusal"].is_object().then_some(why).into_iter().collect()),
        ]
    };
    page.list("records").iter().rev().map(row).collect()
}

fn about(record: &Value) -> &str {
    let named = ABOUT.iter().find_map(|path| record["events"][0].pointer(path)?.as_str());
    named.unwrap_or(record["asked"].text("object"))
}

fn outcome(record: &Value) -> Cell {
    match record.text("outcome") {
        "refused" => Cell::badge(Tone::Bad, "refused").note(sentence(record["refusal"].text("message"))),
        "repeated" => Cell::badge(Tone::Info, "repeated").note(format!("Answered by record {}", record["repeats"])),
        other => Cell::badge(Tone::Good, other).note(record["origin"].text("reason")),
    }
}

pub(super) async fn record(visit: &Visit) -> Result<Page> {
    let url = Url::api("journal").join(visit.name()?);
    // a record stays longer than the state that explains it
    let (record, why) = match visit.api.get(url.clone().with("explain", true)).await {
        Ok(mut record) => {
            let why = explanation(visit, &record["explanation"].take());
            (record, why)
        }
        Err(problem) => (visit.api.get(url).await?, vec![Section::new("Why").half().block(problem)]),
    };
    let (seq, origin) = (record.number("seq"), &record["origin"]);
    let facts = [
        ("Outcome", outcome(&record)),
        ("Time", visit.clock.time(record.text("time"))),
        (
            "Who",
            Cell::text(record.text("actor")).note(format!(
                "{} {}",
                record.text("credential"),
                plain(&record["token_id"])
            )),
        ),
        ("From", Cell::text(origin.text("address")).note(origin.text("client"))),
        ("Reason", Cell::text(origin.text("reason"))),
        ("Request", Cell::code(origin.text("request_id"))),
        ("Digest", Cell::code(record.text("digest"))),
    ];
    let neighbor = |label, seq: u64| Link::new(label, Url::page("record").with("name", seq));
    let mut page = Page::new("journal", &format!("Record {seq}: {}", words(record.text("command")).to_lowercase()))
        .lead(about(&record))
        .links((seq > 1).then(|| neighbor("Previous", seq - 1)))
        .links((seq < visit.api.cx.replica.status().applied_seq).then(|| neighbor("Next", seq + 1)))
        .links([Link::new("Everything as of then", Url::page("").with("at", seq))])
        .section(Section::new("Request").half().block(Block::facts(facts)));
    page.is_live = false;
    let events = record.list("events");
    let effects = events
        .iter()
        .take(EVENTS)
        .map(|event| Section::new(&words(event.text("event"))).half().block(fields(visit, event)));
    let more = (events.len() > EVENTS)
        .then(|| Block::text(format!("{} more events are in the export.", events.len() - EVENTS)));
    Ok(why.into_iter().chain(effects).chain(more.map(|more| Section::new("").block(more))).fold(page, Page::section))
}

fn explanation(visit: &Visit, why: &Value) -> Vec<Section> {
    let rule = Section::new("Why").half().block(Block::text(sentence(why.text("rule"))));
    let note = why["note"].as_str().map(|note| Block::text(sentence(note)));
    let mut sections = vec![rule.block(fields(visit, &why["numbers"])).blocks(note)];
    for (title, name) in [("It would have passed if", "would_pass_if"), ("Since then", "since")] {
        // each line continues the title, and may begin with a name
        let lines = why.list(name).iter().map(|line| Block::text(visit.clock.retell(&format!("… {}", plain(line)))));
        sections.extend((lines.len() > 0).then(|| Section::new(title).half().blocks(lines)));
    }
    for name in why["then"].as_object().into_iter().flat_map(|tables| tables.keys()) {
        let table = Table::of_objects(&visit.clock, why["then"].list(name));
        sections.push(Section::new(&format!("{} at that moment", words(name))).block(table.or("None.")));
    }
    sections
}

/// An object's fields, and those of the objects in it.
fn fields(visit: &Visit, object: &Value) -> Block {
    let outer = object.as_object().into_iter().flatten().filter(|(name, _)| *name != "event");
    let all = outer
        .flat_map(|field| field.1.as_object().map_or_else(|| vec![field], |inner| inner.iter().take(ROWS).collect()));
    Block::facts(all.map(|(name, value)| (words(name), Cell::field(&visit.clock, name, value))))
}
