//! The manual, for the links in alerts and dashboards. It needs neither a login nor a majority.

use hyper::StatusCode;
use pulldown_cmark::{Event, Options, Parser, Tag, TagEnd};

use super::api::{Problem, Result};
use super::assets;
use crate::api::reply::Reply;

macro_rules! pages {
    ($($name:literal)*) => { &[$(($name, include_str!(concat!("../../docs/", $name)))),*] };
}

const PAGES: &[(&str, &str)] = pages!(
    "agent.md" "api.md" "architecture.md" "audit.md" "cli.md"
    "configuration.md" "console.md" "containers.md" "design.md" "development.md"
    "dialects/elastic.md" "dialects/immuta.md" "dialects/nuix.md" "dialects/redis.md" "dialects/splunk.md"
    "forecast.md" "formats.md" "guarantees.md" "install.md" "journal.md"
    "kubernetes.md" "licensing.md" "monitoring.md" "operations.md" "performance.md"
    "reporting.md" "seats.md" "security.md" "sizing.md" "sources.md"
    "upgrading.md" "vendors.md" "what-if.md"
);

pub(super) fn serve(name: &str) -> Result<Reply> {
    let (_, text) = PAGES.iter().find(|(known, _)| *known == name).ok_or_else(Problem::no_page)?;
    let mut events: Vec<Event<'_>> = Parser::new_ext(text, Options::ENABLE_TABLES).collect();
    for at in 0..events.len() {
        if let [Event::Start(Tag::Heading { id, .. }), rest @ ..] = &mut events[at..] {
            *id = Some(anchor(rest).into());
        }
    }
    let style = assets::address("console.css");
    let mut html = format!(
        "<!doctype html><html lang=\"en\"><meta charset=\"utf-8\"><meta name=\"viewport\" content=\"width=device-width\">\
         <title>Quartermaster manual</title><link rel=\"stylesheet\" href=\"{style}\"><main class=\"manual\">"
    );
    pulldown_cmark::html::push_html(&mut html, events.into_iter());
    Ok(Reply::of(StatusCode::OK, "text/html; charset=utf-8", html + "</main></html>"))
}

/// The anchor of the heading that these events are in, as the pages' own links spell it.
fn anchor(events: &[Event<'_>]) -> String {
    let heading = events.iter().take_while(|event| !matches!(event, Event::End(TagEnd::Heading(_))));
    let texts = heading
        .filter_map(|event| if let Event::Text(text) | Event::Code(text) = event { Some(&**text) } else { None });
    let kept = texts.flat_map(str::chars).filter(|letter| letter.is_alphanumeric() || " -_".contains(*letter));
    kept.collect::<String>().to_lowercase().replace(' ', "-")
}
